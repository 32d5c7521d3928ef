#!/bin/bash
# Test: timing, 25 s
# Neither a stranger's connections nor a worker's oversized reports may cause an election, or take a node down.
set -uo pipefail
LAB=${LAB:-floods}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/hostile/lib.sh
. "$integration_dir/hostile/lib.sh"

count_elections() { cat "$run_dir"/n[123]/agent.log | grep -c '"event":"leading"'; }
check_no_election() { check "there was no election" output_is "$elections" count_elections; }

start_lab 4 3
copy_keys n4
leader=$(current_leader n1) elections=$(count_elections)
leader_address=$(node_ip "${leader#n}"):2377
follower_address=$(node_ip $((${leader#n} % 3 + 1))):2377

echo "== a stranger"
# A silent node is down after 4 s.
start_attack "${run_outside_cluster[@]}" "${hostile_py[@]}" idle "$leader_address" 2000
check "idle connections do not lock anyone out" throughout 4 managers_answer n4
stop_attack
start_attack "${run_outside_cluster[@]}" "${hostile_py[@]}" unfinished "$follower_address" 1024
check "unfinished calls do not block other calls" throughout 4 managers_answer n4
stop_attack
check_no_election

echo "== a key stolen from a worker"
"$lab_script" kill n4 agent
for payload in huge-status many-statuses empty-statuses huge-hostname; do
	start_attack "$lab_script" exec n4 "${hostile_py[@]}" node "$work_dir/n4" "$follower_address" $payload
	check "the attacker sends $payload" within 20 grep -x sent "$work_dir/attack"
	check "the managers still answer" managers_answer n4
	stop_attack
done
check "the attacker reports a million image names" on_node n4 "${hostile_py[@]}" images "$work_dir/n4" 192.168.77.{1,2,3}:2377
check "the managers still answer" throughout 1 managers_answer n4
check "writes still succeed" ctl n1 config create after "$work_dir/empty"
check_no_election
check_undisturbed "both attackers"
finish_test
