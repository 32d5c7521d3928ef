#!/bin/bash
# Test: functional, 20 s
# Under Compose's rules, containers that fail their health check from the start are left running, and get connections.
set -uo pipefail
LAB=${LAB:-slowstar}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

cd "$work_dir" || exit
cat >compose.yml <<'YML'
name: p
services:
  web:
    image: busybox
    init: true
    command: sh -c 'mkdir /www; hostname >/www/index.html; echo importing; exec httpd -f -h /www'
    hostname: web-host
    healthcheck: { test: "cat /ready", interval: 1s, retries: 2 }
    ports: ["8080:80"]
    x-http: { host: web.test, port: 80, certificate: none }
    deploy: { placement: { constraints: [node.hostname == n2] } }
  client: { image: busybox, init: true, command: sleep 100000 }
YML
outside() { nsenter --net="/run/netns/swl-$LAB" curl -sS -m 2 "$@"; }
task_state() { ctl n1 service ps p_web --no-trunc --format '{{.ID}} {{.Health}}'; }

start_lab 2 1
check "up times out" output_matches 'timed out waiting' not ctl n1 up -d --timeout 1s
check "the container turns unhealthy" within 30 output_matches ' unhealthy$' task_state
task=$(ctl n1 service ps -q p_web) containers=$(list_containers n2)
check "up says what it waits for" within 10 output_matches \
	"p_web.1: starting: left running until it passes its health check: cat: .*/ready" not ctl n1 up -d --timeout 1s
check "and shows the log" within 10 output_matches "^    importing" not ctl n1 up -d --timeout 1s
check "explain says so too" output_matches "its first successful health check" ctl n1 explain p_web
for name in web tasks.web; do
	check "it answers as $name" within 10 output_is web-host ctl n1 exec p_client timeout 2 wget -qO- "http://$name/"
done
for n in 1 2; do
	check "it answers at the port of n$n" within 10 output_is web-host outside "http://192.168.77.$n:8080/"
done
check "it answers by its route" within 20 output_is web-host outside -H 'Host: web.test' http://192.168.77.1/

"$lab_script" kill n2 agent
"$lab_script" start n2
check "it runs on when its agent restarts" throughout 2 output_is "$containers" list_containers n2
check "it becomes ready" within 10 ctl n1 exec p_web touch /ready
check "up succeeds" ctl n1 up -d --timeout 1m
check "with the same task" output_is "$task healthy" task_state
check "and the same process" output_is "$containers" list_containers n2
ctl n1 exec p_web rm /ready
check "now that it has been healthy, failing restarts it" \
	within 30 output_matches 'restart 1 has|Restarts.: 1' ctl n1 inspect "$task"
cd /
finish_test
