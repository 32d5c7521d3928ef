#!/bin/bash
# Test: timing, 20 s
# Neither a new root CA nor an upgrade of the followers causes an election. Without a majority, a command says so at once.
set -uo pipefail
LAB=${LAB:-steady}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

count_elections() { cat "$run_dir"/n*/agent.log | grep -c '"event":"leading"'; }
runs_next_release() { [ "/proc/$(<"$run_dir/$1/run/manager.pid")/exe" -ef "$next_release/swarm-managerd" ] && ctl "$1" node ls; }

start_lab 3 3
next_release=$(<"$run_dir/bin")/next # see upgrade.sh
leader=$(current_leader n1) elections=$(count_elections)
followers=$(printf '%s\n' n1 n2 n3 | grep -vx "$leader")
check "the logs record the first election" test "$elections" -ge 1
check "the CA is rotated" output_matches "3 of 3 nodes" ctl n1 ca rotate
check "that caused no election" output_is "$elections" count_elections

for node in $followers; do check "$node is upgraded" "$lab_script" upgrade "$node" "$next_release"; done
for node in $followers; do check "the manager of $node restarts" within 60 runs_next_release "$node"; done
check "the leader, with the old release, commits a write" ctl "$leader" config create after /etc/hostname
check "the upgrades caused no election" output_is "$elections" count_elections

for node in $followers; do "$lab_script" kill "$node" all; done
check "the last manager misses the others" within 20 output_matches "n[123], n[123]" ctl "$leader" cluster recover --dry-run
check "a command says so within three seconds" \
	output_matches "no majority" timeout "$(scaled_time_limit 3)" "$lab_script" ctl "$leader" node ls
finish_test
