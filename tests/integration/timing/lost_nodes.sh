#!/bin/bash
# Test: timing, 25 s
# Tests how soon a silent node counts as down, and that commands don't wait long for it.
set -uo pipefail
LAB=${LAB:-lostnode}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

ctl_for() { timeout "$(scaled_time_limit "$1")" "$lab_script" ctl n1 "${@:2}"; } # SECONDS ARGS...
runs_on() { output_is "$1" nodes_of_service web && has_running_tasks n1 web 1; }

start_lab 2 1
ctl n1 node update --availability pause n1 >/dev/null
check "a task starts on the worker" ctl n1 service create -q --init --name web -p 8080:80 --update-monitor 0s busybox httpd -f
ctl n1 node update --availability active n1 >/dev/null

echo "== the heartbeat period changes"
check "a long period is configured" ctl n1 update --dispatcher-heartbeat 20s
# After this, the last heartbeat is older than the four short periods that make a node down.
check "the node stays ready between heartbeats" throughout 3 node_is n2 ready
check "a short period is configured" ctl n1 update --dispatcher-heartbeat 500ms
check "the change does not mark the node as down" throughout 2 node_is n2 ready

echo "== a host loses power"
"$lab_script" kill n2 all
ctl_for 15 net check web >"$work_dir/probes" 2>&1 &
net_check_pid=$!
ctl_for 25 logs web >/dev/null 2>&1 &
logs_pid=$!
check "it is down within three seconds" within 3 node_is n2 down
check "its task moves without the minute that a restarting agent gets" within 15 runs_on n1
check "'net check' has not waited long" exits_with 1 wait $net_check_pid
check "it names the node" output_matches "node n2 (did not answer|is down)" cat "$work_dir/probes"
check "'logs' has not waited long" wait $logs_pid
finish_test
