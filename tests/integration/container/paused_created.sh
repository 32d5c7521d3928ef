#!/bin/bash
# Test: slow, 60 s
# Created and paused containers, through restarts of their agent, a move of their volume and a drain.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-paused}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
mkdir -p "$work_dir/shop" && cd "$work_dir/shop" || exit

cat >compose.yml <<YML
x-base: &base {image: busybox, init: true, command: sleep 1d}
services:
  db:
    <<: *base
    volumes: [data:/data]
    pre_start: [{command: sh -c 'echo ran >>/data/log'}]
  web: *base
  side: {<<: *base, network_mode: "service:web"}
volumes: {data: }
YML
shows() { within 30 output_is "$2" laptop compose ps -a --format '{{.State}} {{.Node}}' "$1"; } # SERVICE TEXT
set_node() { laptop node update --availability "$2" "$1" >/dev/null; }
restart_agent() { "$lab_script" kill n2 agent && "$lab_script" start n2; }

start_lab 2 1
set_node n1 pause
check "the containers are created" laptop compose create
restart_agent
check "a new agent starts none" shows db "created n2"
check "start does" laptop compose start
check "also the sidecar" shows side "running n2"
set_node n1 active

check "they are paused" laptop compose pause
restart_agent
check "a new agent thaws one on request" laptop compose unpause side
check "and no other" shows db "paused n2"
check "explain says so" output_matches 'has a paused container' laptop explain shop_db
check "up succeeds" laptop up -d db
check "and ends the pause" shows db "running n2"

check "it is paused again" laptop compose pause db
check "its volume moves" laptop volume move shop_data n1
check "its successor runs" shows db "running n1"
check "the hook has run once" output_is ran laptop compose exec -T db cat /data/log
check "the node of a paused container is drained" laptop node update --availability drain --wait n2
check "that successor runs too" shows web "running n1"

check "a container is created anew" laptop compose create --force-recreate db
set_node n2 active
check "its volume moves as well" laptop volume move shop_data n2
check "up starts it" laptop up -d
check "where the data is" shows db "running n2"
check "after its hook" output_is 2 laptop compose exec -T db grep -c ran /data/log
check "the project is taken down" laptop compose down -v
finish_test
