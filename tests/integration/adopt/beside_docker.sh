#!/bin/bash
# Test: functional, 30 s
# Tests `init` and plain deploys on a host where a real Docker runs a project. tests/data/commands/beside_docker.txt has
# the other commands and cases.
set -uo pipefail
LAB=${LAB:-beside}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/adopt/lib.sh
. "$integration_dir/adopt/lib.sh"

visit() { run_outside curl -sf -m 20 http://192.168.77.1:8080/; }

start_lab 1 1 --empty
require "dockerd starts" start_docker n1
mkdir -p "$(project_dir n1 shop)/data" "$work_dir/shop"
cd "$work_dir/shop" || exit 1
tee "$(project_dir n1 shop)/compose.yml" >compose.yml <<'YML'
services:
  web: {image: busybox, init: true, command: httpd -f -h /www, ports: ["8080:80"], volumes: ["./data:/www"]}
YML
echo orders >"$(project_dir n1 shop)/data/index.html"
require "Compose starts the shop" compose n1 shop up -d
# shellcheck disable=SC2086
check "init names the project" output_matches 'projects on this host: shop' \
	ctl n1 init $SWARM_INIT_OPTIONS --skip-check clock --advertise-addr 192.168.77.1
require "the node is ready" within 30 node_is n1 ready

check "a plan under another name warns of the port" \
	output_matches "other_web takes port 8080/tcp from Docker's container shop-web-1 on n1" laptop up --dry-run -p other
check "up from a laptop is refused" output_matches 'Docker on n1 runs shop.*swarmctl adopt shop' not laptop up -d
check "nothing is deployed" output_is "" ctl n1 service ls -q
check "visitors still get the data" within 5 output_is orders visit

kill -STOP "$(<"$run_dir/n1/docker/pid")"
check "a hung Docker gets a warning" output_matches "can't check for Docker's projects" laptop up --dry-run
kill -CONT "$(<"$run_dir/n1/docker/pid")"

check "--beside-docker warns of the port" output_matches 'shop_web takes port 8080' laptop up -d --beside-docker
check "the next up needs no option" output_lacks Docker laptop up -d
check "both shops go down" eval 'laptop down && compose n1 shop stop'
check "a stopped project is no obstacle" output_lacks Docker laptop up --dry-run
stop_docker
finish_test
