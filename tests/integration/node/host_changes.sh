#!/bin/bash
# Test: functional, 110 s
# A cluster with one manager survives what happens to its hosts: a clock that is set back, a new address for the
# manager, and a new host name. Where a node can't come back by itself, `status` says why.
set -uo pipefail
LAB=${LAB:-hostchg}
export SWARM_ADVERTISE=eth0
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
ldd "${SWARM_BIN:-$repo_dir/build/release/bin}/swarm-agentd" 2>/dev/null | grep -qE 'lib[at]san' &&
	{ echo "skipped: libfaketime can't be preloaded into a build with sanitizers"; exit 77; }

clock() { echo "LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1) FAKETIME=$1 FAKETIME_DONT_FAKE_MONOTONIC=1"; }
tasks_on() { ctl n1 service ps web --filter desired-state=running --filter "node=$1" -q; }
runs_new_tasks() { ctl n1 service update -q --force web && has_running_tasks n1 web "$1"; }

SWARM_AGENT_ENV=$(clock +5h) start_lab 3 1
check "a service is created while all clocks are ahead" ctl n1 service create -q --name web --mode global \
	--update-parallelism 0 --update-monitor 1s --init busybox sleep 100000

echo "== two of the three clocks are corrected"
"$lab_script" reboot n1 n2
check "the log names the clock" within 10 grep -q "certificate is not valid before .* clocks" "$run_dir/n1/agent.log"
check "the tasks come back" within 30 has_running_tasks n1 web 3
check "an update does not wait for the old time" runs_new_tasks 3
check "a node leaves" ctl n3 leave
"$lab_script" reboot n3
check "it is removed" within 20 ctl n1 node rm --force n3
join_n3() { ctl n3 join --advertise-addr eth0 --token "$(ctl n1 join-token -q worker)" "$@" 192.168.77.1:2377; }
SWARM_AGENT_ENV=$(clock -2d) "$lab_script" reboot n3
check "a host whose clock is behind is told so" output_matches "clock is [0-9]+ s behind" join_n3
check "also if it skips that check" output_matches "not yet valid .* check the hosts' clocks" join_n3 --skip-check clock
"$lab_script" reboot n3
check "a host with the right time joins" join_n3

echo "== a worker's clock falls behind"
SWARM_AGENT_ENV=$(clock -2d) "$lab_script" reboot n2
check "status names the clock" within 40 output_matches "check the hosts' clocks" ctl n1 status
check "so does explain" output_matches "check the hosts' clocks" ctl n1 explain n2
"$lab_script" reboot n2
check "with the right time, it is back" within 30 has_running_tasks n1 web 3

echo "== the only manager moves"
task_before=$(tasks_on n2)
on_node n3 nft 'add table ip t; add chain ip t c { type filter hook input priority 0; }; add rule ip t c tcp dport 2378 drop'
"$lab_script" move n1=11
check "a worker finds it" within 30 grep -q "attached.*192.168.77.11:2377" "$run_dir/n2/agent.log"
check "for a worker that can't be called, status has the command" \
	within 60 output_matches 'swarmctl rejoin 192.168.77.11:2377' ctl n1 status
check "the first worker has kept its task" output_is "$task_before" tasks_on n2
check "the command is accepted" ctl n3 rejoin 192.168.77.11:2377
check "all tasks run" within 30 has_running_tasks n1 web 3

echo "== a host is renamed"
on_node n2 hostname second
check "the new name shows" within 15 node_is second ready
finish_test
