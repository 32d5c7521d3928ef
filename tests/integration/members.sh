#!/bin/bash
# A manager's Raft ID can differ from the one that the Raft group has on record, for example after it loses its state.
# The cluster must recover from each such case by itself.
# ROUNDS (default: 4) sets how many times the leader is demoted and promoted again.
set -uo pipefail
LAB=${LAB:-imembers}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

state=/var/lib/swarm-lab/$LAB
raft_id() { cat "$state/$1/manager/raft-id"; }
count_members() { ctl "$1" node ls --format '{{.ManagerStatus}}' | grep -cE '^(Leader|Reachable)'; }
all_are_serving() { # NODE...: succeeds if each node reports as many live managers as there are arguments
	local n
	for n; do is $# count_members "$n" || return; done
}
count_joins() { grep -c '"joined the Raft group"' "$run/$1/agent.log"; }
has_joined_since() { [ "$(count_joins "$1")" -gt "$2" ]; } # NODE COUNT
# rejoins NODE COMMAND...: succeeds if the command makes the node rejoin the Raft group as a voter.
rejoins() {
	local before
	before=$(count_joins "$1")
	"${@:2}" && within 60 has_joined_since "$1" "$before"
}
demote_and_promote() { ctl "$2" node demote "$1" && within 60 ctl "$2" node promote "$1"; } # NODE VIA-NODE
find_leader() { leader_node=$(leader "$1") && [ -n "$leader_node" ]; }

start 3 3
check "three managers are serving" within 30 all_are_serving n1 n2 n3

echo "== a manager loses its state"
"$lab" kill n3 all
rm -r "$state/n3/manager"
check "it joins as a new member" rejoins n3 "$lab" start n3
check "all managers are serving" within 30 all_are_serving n1 n2 n3

echo "== a manager still has the state from before its demotion"
"$lab" kill n3 all
cp -a "$state/n3/manager" "$work/old-state"
check "it restarts" rejoins n3 "$lab" start n3
check "it is demoted and promoted" rejoins n3 demote_and_promote n3 n1
"$lab" kill n3 all
rm -r "$state/n3/manager"
cp -a "$work/old-state" "$state/n3/manager"
check "it joins again" rejoins n3 "$lab" start n3
check "it discards its old ID" within 60 not is "$(cat "$work/old-state/raft-id")" raft_id n3
check "all managers are serving" within 60 all_are_serving n1 n2 n3
check "the old log is deleted" within 60 not test -e "$state/n3/manager/raft.removed"

echo "== the leader is demoted and immediately promoted again"
for round in $(seq "${ROUNDS:-4}"); do
	within 30 find_leader n1
	if [ "$leader_node" = n1 ]; then other=n2; else other=n1; fi
	check "round $round: $leader_node rejoins" rejoins "$leader_node" demote_and_promote "$leader_node" $other
	check "all managers are serving" within 60 all_are_serving n1 n2 n3
	[ $failed = 0 ] || break
done

echo "== two of five managers die, including the leader"
"$lab" down
start 5 5
within 30 find_leader n1
if [ "$leader_node" = n5 ]; then dead=(n5 n4); else dead=(n5 "$leader_node"); fi
read -ra alive < <(printf 'n%s\n' 1 2 3 4 5 | grep -vx -e "${dead[0]}" -e "${dead[1]}" | xargs)
for n in "${dead[@]}"; do "$lab" kill "$n" all; done
for n in "${dead[@]}"; do check "$n is demoted" within 60 ctl "${alive[0]}" node demote "$n"; done
check "both have left the Raft group" within 60 not says unreachable ctl "${alive[0]}" node ls
"$lab" kill "${alive[2]}" all
check "the group survives another failure" within 60 ctl "${alive[0]}" config create after /etc/hostname
finish
