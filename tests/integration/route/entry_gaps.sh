#!/bin/bash
# Test entry_gaps_hook: slow, 90 s: hook
# Test entry_gaps_keepalived: slow, 200 s: keepalived
# Measures how long a visitor who knows only the entry address gets no answer, while nodes lose power or shut down.
# It uses the default timers, and so needs a quiet host.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-eg${1:0:6}}
TEST_TIER=timing
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/route/entry/lib.sh
. "$integration_dir/route/entry/lib.sh"

way=$1

start_keepalived() { # NODE: edits the packaged file as its comments say
	local peers
	mapfile -t peers < <(seq 3 | grep -vx "${1#n}")
	sed "s/192.0.2.100/$address/; s/192.0.2.2/192.168.77.${peers[0]}/; s/192.0.2.3/192.168.77.${peers[1]}/
		s|/run/swarm/|$run_dir/$1/run/|" "$repo_dir/deploy/keepalived/keepalived.conf" >"$run_dir/$1/keepalived.conf"
	on_node "$1" setsid -f keepalived --dont-fork --log-console --no-syslog --vrrp -f "$run_dir/$1/keepalived.conf" \
		--pid "$run_dir/$1/run/keepalived.pid" --vrrp_pid "$run_dir/$1/run/vrrp.pid" >"$run_dir/$1/keepalived.log" 2>&1
	within 30 grep -q "Entering BACKUP" "$run_dir/$1/keepalived.log"
}
keepalived_holders() {
	local node
	for node in n1 n2 n3; do
		if on_node "$node" ip -o addr show to "$address" | grep -q .; then echo $node; fi
	done
}
holder() { if [ "$way" = hook ]; then entry_node; else keepalived_holders; fi; }
boot() { # NODE
	"$lab_script" reboot "$1" && within 60 fetch "$1" http://app.test/ -f -m 2 && within 60 has_running_tasks "$1" s_web 3 || return
	[ "$way" = hook ] || start_keepalived "$1"
}
leader_holds_entry() { # if not, there is a new election
	local leader
	leader=$(current_leader n1)
	[ "$leader" != "$(holder)" ] || return 0
	[ "$(ctl n1 node ls | grep -c Reachable)" != 2 ] || "$lab_script" kill "$leader" manager
	return 1
}
start_visitor() {
	nsenter --net="/run/netns/swl-$LAB" python3 "$integration_dir/route/entry/visitor.py" "$address" >"$work_dir/gap" &
	visitor=$!
	background_pids+=("$visitor")
	check "the site answers" throughout 1 visit
}
check_gap() { # LIMIT-MS
	kill "$visitor"
	wait "$visitor"
	check "the longest gap, $(<"$work_dir/gap") ms, is within $1" test "$(<"$work_dir/gap")" -le "$1"
}
cut_power() {
	local victim
	victim=$(holder)
	echo "== $victim has the entry, and loses power; $(current_leader n1) leads"
	start_visitor
	"$lab_script" kill "$victim" all
	check "answers resume" within 30 visit
	check_gap 10000
	check "$victim boots" boot "$victim"
	check "and does not take the entry back" throughout 4 output_differs "$victim" holder
}

[ "$way" = hook ] || "$repo_dir/deploy/install-deps" vrrp
start_lab 3 3
check "the site has only a published port" deploy_site 'deploy: { mode: global }'
if [ "$way" = hook ]; then
	check "the hook is deployed" deploy_hook
	check "and set" ctl n1 update --entry-hook ops_move --entry-address "$address"
	for node in n1 n2 n3; do check "$node has its image" within 30 has_hook_image $node; done
else
	address=192.168.77.100
	for node in n1 n2 n3; do check "keepalived finds $node ready" start_keepalived $node; done
fi
check "the port answers at the address" within 30 visit 8080
check "the site gets a route" deploy_routed_site 'deploy: { mode: global }'
check "the registry goes down" outside ip link set preg down
cut_power
check "the entry node becomes the leader" within 120 leader_holds_entry
check "the managers are complete" within 30 output_lacks Unreachable ctl n1 node ls
cut_power

echo "== all nodes shut down in turn"
start_visitor
for node in n1 n2 n3; do
	check "$node stops its tasks" ctl $node host stop-tasks
	check "by then, another node has the entry" output_differs $node holder
	check "$node boots" boot $node
done
check_gap 1000
finish_test
