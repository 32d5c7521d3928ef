#!/bin/bash
# Test: functional, 70 s
# Tests that logs outlive their tasks, and that they are merged, searched, limited and deleted.
set -uo pipefail
LAB=${LAB:-logs}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
state_dir=/var/lib/swarm-lab/$LAB
mkdir -p "$state_dir/n2"
mount -t tmpfs -o size=400m,mode=711 state "$state_dir/n2"
start_lab 2 1
mkdir "$work_dir/shop" && cd "$work_dir/shop" || exit

cat >compose.yaml <<'YML'
x-quick: &quick { image: busybox, stop_signal: KILL }
services:
  web:
    <<: *quick
    command: sh -c 'echo "begin $V"; echo "Error $V"; exec sleep 100000'
    deploy: { placement: { constraints: ["node.hostname == $NODE"] } }
  mute:
    <<: *quick
    command: sh -c 'echo unheard; exec sleep 100000'
    logging: { driver: none }
YML
export V=0 NODE=n1
logs() { ctl n1 service logs --raw "$@" | xargs; }
count_kept() { find "$state_dir"/n?/logs/"$1"@* -name log 2>/dev/null | wc -l; }
deploy() { # VERSION NODE
	V=$1 NODE=$2 laptop up -d && within 20 output_matches "Error $1" logs shop_web
}

echo "== over updates, on two nodes"
check "release 1 runs on n1" deploy 1 n1
check "release 2 runs on n2" deploy 2 n2
check "release 3 runs on n1" deploy 3 n1
check "the lines are in order" output_is "begin 1 Error 1 begin 2 Error 2 begin 3 Error 3" logs shop_web
check "--tail counts all tasks together" output_is "Error 2 begin 3 Error 3" logs --tail 3 shop_web
check "--grep comes before --tail" output_is "Error 2 Error 3" logs --grep error -i --tail 2 shop_web
check "compose logs shows the current release" output_is $'begin 3\nError 3' laptop compose logs --no-log-prefix --tail 5
time=$(ctl n1 service logs --raw -t --grep "Error 2" shop_web | cut -d' ' -f1)
check "--until takes a printed time" output_is "Error 2" logs --until "$time" --tail 1 shop_web

echo "== over down, a kill and a reboot"
check "down" laptop down
"$lab_script" kill n2 agent # perhaps while it moves a log
"$lab_script" start n2
"$lab_script" reboot n1
check "all three logs are kept" within 30 output_is 3 count_kept shop_web
check "they are read by the service's name" \
	within 30 output_is "Error 1 Error 2 Error 3" logs --since 1d --grep Error shop_web
check "and by the stack's" output_matches '^shop_web.1.[a-z0-9]+@n2 +\| Error 2$' ctl n1 stack logs shop
check "and by the project's" output_is "web-1  | Error 3" laptop compose logs --since yesterday --tail 1
check "the driver none has kept nothing" \
	within 30 output_matches "no such task or service: shop_mute" not ctl n1 service logs shop_mute
ctl n1 service logs --raw --follow --tail 1 shop_web >"$work_dir/followed" 2>&1 &
background_pids+=($!)
check "a removed service can be followed" within 20 output_is "Error 3" xargs -a "$work_dir/followed"
check "release 4 runs on n2" deploy 4 n2
check "the new service continues the log" within 20 output_is "Error 3 begin 4 Error 4" xargs -a "$work_dir/followed"

timeout 300 "$lab_script" laptop compose logs --follow >"$work_dir/project" 2>&1 &
background_pids+=($!)
check "the project is followed" within 20 grep -q "Error 4" "$work_dir/project"
cat >>compose.yaml <<'YML'
  late:
    <<: *quick
    command: sh -c 'echo newcomer; exec sleep 100000'
YML
check "a service is added" deploy 4 n2
check "and followed too" within 20 grep -q "late-1 .* newcomer" "$work_dir/project"
check "down" laptop down
check "release 5 runs on n2" deploy 5 n2
check "the project is still followed" within 20 grep -q "Error 5" "$work_dir/project"
check "a replica is read by its name" output_matches newcomer logs shop_late.1
check "the driver none is pointed out" output_matches 'log driver "none"' ctl n1 service logs shop_mute

"$lab_script" kill n2 agent
rm "$state_dir"/n2/tasks/*
"$lab_script" start n2
check "a container that has lost its task's record keeps its log" within 30 output_is 5 count_kept shop_web
check "the task runs again" within 60 output_matches "Error 5 .*Error 5" logs shop_web

echo "== a container that fails, and runs again"
ctl n1 service create -q -d --name flaky --stop-signal KILL busybox sh -c 'echo starting; sleep 2; echo FATAL; exit 3' >/dev/null
last_output() { ctl n1 status | grep "Last output"; true; }
check "status shows the line before the exit" within 120 output_matches FATAL last_output
check "and never the next run's" throughout 6 output_lacks starting last_output
ctl n1 service rm flaky >/dev/null

echo "== a flood, and a disk that runs out of space"
ctl n1 service create -q -d --name flood --constraint node.hostname==n2 --stop-signal KILL --log-opt max-size=4m \
	--log-opt max-file=5 busybox sh -c "yes $(printf '%01000d' 0) | head -n 30000; echo last; exec sleep 100000" >/dev/null
check "the flood ends" within 30 output_is last logs --tail 1 flood
check "its rotation is reported" output_matches "node n2 has dropped lines up to 20" logs --grep last flood
ctl n1 service rm flood >/dev/null
check "its log is kept" within 30 output_is 1 count_kept flood
free_kib() { df -k --output=avail "$state_dir/n2" | tail -n 1; }
# Logs give way below 40 MiB.
fallocate -l $(($(free_kib) - 34 * 1024))KiB "$state_dir/n2/ballast"
has_room() { [ "$(free_kib)" -ge $((39 * 1024)) ]; }
check "old logs make room" within 30 has_room
check "the flood keeps its end" output_is last logs --tail 1 flood
check "the other service keeps everything" output_matches "^Error 1 Error 2 Error 3 Error 4" logs --grep Error shop_web
rm "$state_dir/n2/ballast"

echo "== down -v"
check "down" laptop down
"$lab_script" kill n2 agent
check "logs names a node that can't be asked" output_matches "node n2 .*logs that it has retained are missing" logs shop_web
check "and does not deny that a service existed" output_matches "nodes that answered have no logs" not ctl n1 service logs shop_x
check "down -v names it too" output_matches "node n2 may still have logs of shop" laptop down -v
SWARM_AGENT_OPTIONS="--log-max-size 1m" "$lab_script" start n2
check "down -v again, once the node is back" within 30 output_matches "Deleted logs of shop" laptop down -v
check "then nothing is left to delete" within 30 output_lacks "may still have|Deleted" laptop down -v
check "the logs are gone" within 30 output_matches "no such stack: shop" not ctl n1 stack logs shop
check "from the disks too" within 30 output_is 0 count_kept shop_web
check "a lower limit applies to what is kept" within 30 output_is 0 count_kept flood
check "and that is reported" output_matches "node n2 has dropped lines" logs flood
check "a node that leaves" ctl n2 leave
check "forgets the logs" within 30 output_is "" ls "$state_dir/n2/logs"
finish_test
