#!/bin/bash
# Test: functional, 60 s
# Tests how managers join and leave the Raft group. The group's record of a manager's Raft ID can become outdated, for
# example when the manager loses its state. The cluster must then recover by itself.
# ROUNDS (default: 2) sets how many times the leader is demoted and promoted again.
#
# These helpers come from lib.sh:
#   start_lab NODES MANAGERS    starts the "lab", a cluster of nodes n1, n2, ... on this host
#   ctl NODE ARGUMENT...        runs swarmctl on the node
#   check TITLE COMMAND...      passes if the command succeeds
#   within SECONDS COMMAND...   retries the command until it succeeds
#   output_is TEXT COMMAND...   succeeds if the command prints exactly this text
set -uo pipefail
LAB=${LAB:-members}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

state_root=/var/lib/swarm-lab/$LAB # contains one state directory per node
raft_id() { cat "$state_root/$1/manager/raft-id"; }
count_live_managers() { ctl "$1" node ls --format '{{.ManagerStatus}}' | grep -cE '^(Leader|Reachable)'; }
all_are_serving() { # NODE...: given N nodes, succeeds if each of them reports N live managers
	local n
	for n; do output_is $# count_live_managers "$n" || return; done
}
count_joins() { grep -c '"joined the Raft group"' "$run_dir/$1/agent.log"; }
has_joined_since() { [ "$(count_joins "$1")" -gt "$2" ]; } # NODE EARLIER-JOIN-COUNT
# rejoins_after NODE COMMAND...: succeeds if the command makes the node rejoin the Raft group as a voter.
rejoins_after() {
	local joins_before
	joins_before=$(count_joins "$1")
	"${@:2}" && within 60 has_joined_since "$1" "$joins_before"
}
demote_and_promote() { ctl "$2" node demote "$1" && within 60 ctl "$2" node promote "$1"; } # NODE VIA-NODE
find_leader() { leader_node=$(current_leader "$1") && [ -n "$leader_node" ]; }

start_lab 3 3
check "three managers are serving" within 30 all_are_serving n1 n2 n3

echo "== a manager loses its state"
"$lab_script" kill n3 all
rm -r "$state_root/n3/manager"
check "n3 joins as a new member" rejoins_after n3 "$lab_script" start n3
check "all managers are serving" within 30 all_are_serving n1 n2 n3

echo "== a manager is demoted, promoted again, and then restarted with its old state"
"$lab_script" kill n3 all
cp -a "$state_root/n3/manager" "$work_dir/old-state"
check "n3 restarts" rejoins_after n3 "$lab_script" start n3
check "n3 is demoted and promoted" rejoins_after n3 demote_and_promote n3 n1
"$lab_script" kill n3 all
rm -r "$state_root/n3/manager"
cp -a "$work_dir/old-state" "$state_root/n3/manager"
check "n3 joins again with its outdated state" rejoins_after n3 "$lab_script" start n3
check "n3 discards its old Raft ID" within 60 output_differs "$(cat "$work_dir/old-state/raft-id")" raft_id n3
check "all managers are serving" within 60 all_are_serving n1 n2 n3
check "the old Raft log is deleted" within 60 test ! -e "$state_root/n3/manager/raft.removed"

echo "== the leader is demoted and immediately promoted again"
for round in $(seq "${ROUNDS:-2}"); do
	within 30 find_leader n1
	if [ "$leader_node" = n1 ]; then other_node=n2; else other_node=n1; fi
	check "round $round: $leader_node rejoins" \
		rejoins_after "$leader_node" demote_and_promote "$leader_node" $other_node
	check "all managers are serving" within 60 all_are_serving n1 n2 n3
	[ $has_failed = 0 ] || break
done

echo "== two of five managers die, including the leader"
"$lab_script" down
start_lab 5 5
within 30 find_leader n1
if [ "$leader_node" = n5 ]; then dead_nodes=(n5 n4); else dead_nodes=(n5 "$leader_node"); fi
read -ra live_nodes < <(printf 'n%s\n' 1 2 3 4 5 | grep -vx -e "${dead_nodes[0]}" -e "${dead_nodes[1]}" | xargs)
for n in "${dead_nodes[@]}"; do "$lab_script" kill "$n" all; done
for n in "${dead_nodes[@]}"; do check "$n is demoted" within 60 ctl "${live_nodes[0]}" node demote "$n"; done
check "both dead managers have left the Raft group" \
	within 60 output_lacks unreachable ctl "${live_nodes[0]}" node ls
"$lab_script" kill "${live_nodes[2]}" all
check "the remaining three managers tolerate the loss of one more" \
	within 60 ctl "${live_nodes[0]}" config create test-config /etc/hostname
finish_test
