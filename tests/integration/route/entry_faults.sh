#!/bin/bash
# Test entry_readiness: slow, 120 s: readiness
# Test entry_stays: slow, 150 s: stays
# Test entry_provider: slow, 200 s: provider
# Tests which faults make a node unready, what must not move the entry, and a provider that misbehaves.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-ef${1:0:6}}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/route/entry/lib.sh
. "$integration_dir/route/entry/lib.sh"

all_readiness() { echo "$(readiness n1) $(readiness n2) $(readiness n3)"; }
start_hook() {
	check "the hook is deployed" deploy_hook
	check "and set" ctl n1 update --entry-hook ops_move --entry-address "$address"
	check "visitors arrive" within 30 visit
	check "status agrees with the provider" within 10 status_agrees
}
exclude() { ctl "$1" node update --label-add swarm.entry=off "$1" >/dev/null; }
include() { ctl "$1" node update --label-rm swarm.entry "$1" >/dev/null; }
replace_leader() {
	local leader
	within 30 output_matches n current_leader && leader=$(current_leader n1) && "$lab_script" kill "$leader" manager
}

test_readiness() {
	local node
	check "all nodes are ready" within 10 output_is "200 200 200" all_readiness
	on_node n3 nft 'table ip wall { chain c { type filter hook input priority 0; udp dport 4789 drop; }; }'
	check "a node without a task and without VXLAN is not" within 30 output_is "200 200 503" all_readiness
	on_node n3 nft delete table ip wall
	check "until that is mended" within 30 output_is 200 readiness n3
	ctl n3 host stop-tasks >/dev/null &
	check "nor is a node that shuts down" within 10 output_is "200 200 503" all_readiness
	check "which gives the balancer time" throughout 15 kill -0 $!
	check "and then goes on" wait $!
	"$lab_script" reboot n3
	check "it is ready after the reboot" within 30 output_is 200 readiness n3
	for node in n2 n3; do
		on_node "$node" nft 'table ip wall { chain c { type filter hook input priority 0; tcp dport 2377 drop; tcp sport 2377 drop; }; }'
	done
	check "the managers lose their quorum" within 30 output_matches "no leader" ctl n1 status
	check "all nodes stay ready" throughout 20 output_is "200 200 200" all_readiness
	"$lab_script" kill n2 agent
	check "also one whose agent is down" throughout 5 output_is 200 readiness n2
}

test_stays() {
	local node
	start_hook
	check "the hook runs once, while the entry node's first minute passes" throughout 45 output_is 1 count_calls
	check "a release crashes" ctl n1 service update -d --update-failure-action continue --update-order stop-first \
		--args "sh -c 'sleep 2; exit 1'" s_web
	check "and takes the site down" within 30 exits_with 22,28 visit
	check "that moves nothing" throughout 30 output_is 1 count_calls
	check "and all nodes are ready" output_is "200 200 200" all_readiness
	check "it is rolled back" ctl n1 service rollback -d s_web
	for node in n1 n2 n3; do
		check "$node is upgraded" "$lab_script" upgrade "$node" "$(<"$run_dir/bin")/next"
	done
	check "that moves nothing either" throughout 25 output_is 1 count_calls
	check "the site answers" within 30 visit

	echo "correct horse" >"$work_dir/passphrase"
	check "a backup is made" within 30 ctl n1 cluster backup --passphrase-file "$work_dir/passphrase" "$work_dir/backup"
	for node in n1 n2 n3; do "$lab_script" kill "$node" all; done
	rm -rf "/var/lib/swarm-lab/$LAB/n1"/*
	"$lab_script" reboot n1
	check "and restored" ctl n1 init --from-backup "$work_dir/backup" --passphrase-file "$work_dir/passphrase" --advertise-addr 192.168.77.1
	check "the new node gets its label" within 30 ctl n1 node update --label-add swarm.entry.id=192.168.77.1 \
		"$(ctl n1 info --format '{{.Swarm.NodeID}}')"
	check "status says that the hook is paused" within 10 output_matches "entry hook is paused" ctl n1 status
	check "the restored cluster makes no call" throughout 10 output_is 1 count_calls
	check "until the hook is resumed" ctl n1 update --entry-pause off
	check "then it does" within 30 output_is 2 count_calls
	check "and gets the visitors" within 60 visit
}

test_provider() {
	local mode old n_calls confirmed
	start_hook
	for mode in fail hang late; do
		echo "== the provider's mode is: $mode"
		old=$(entry_node) n_calls=$(count_calls)
		echo "$mode" >"$work_dir/mode"
		exclude "$old"
		check "the hook calls it" within 30 output_differs "$n_calls" count_calls
		check "the leader dies" replace_leader
		if [ "$mode" = fail ]; then
			check "that becomes an alert" within 60 output_matches "alert.*entry hook fails" ctl n1 events --since 5m --until 0s
			rm "$work_dir/mode"
		fi
		check "the visitors are moved after all" within 90 output_differs "$old" entry_node
		check "to the node that status names" within 30 status_agrees
		check "the old node becomes a candidate again" within 30 include "$old"
	done
	confirmed=$(entry_node)
	touch "$work_dir/release"
	check "the late request leads the visitors astray" within 10 output_differs "$confirmed" entry_node
	check "the hook leads them back" within 70 output_is "$confirmed" entry_node
	check "as status says" status_agrees
}

start_lab 3 3
check "the site is deployed" deploy_routed_site 'deploy: { placement: { constraints: [node.hostname==n1] } }'
check "the argument names a test" declare -F "test_$1"
"test_$1"
finish_test
