#!/bin/bash
# Test: functional, 170 s
# Tests upgrades and downgrades of a cluster under a steady load. The nodes are upgraded one by one, then downgraded all
# at once, and then upgraded again. Finally, the test upgrades the cluster's data format. After that, a downgrade is
# impossible.
# The old and new releases are both built from this source tree. To simulate a new feature, the new release pretends
# that changing the placement strategy requires format version 0.8 (see proto/format_version.c).
set -uo pipefail
LAB=${LAB:-upgrade}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

cat >"$work_dir/stack.yml" <<'YML'
services:
  web:
    image: busybox
    command: sh -c 'mkdir /www; echo here >/www/index.html; exec httpd -f -p 80 -h /www'
    ports: ["8080:80"]
    deploy: { replicas: 4, placement: { max_replicas_per_node: 1 } }
YML
release_of() { ctl n1 node ls --format '{{.Hostname}} {{.EngineVersion}}' | awk -v n="$1" '$1 == n { print $2 }'; }
manager_pid() { cat "$run_dir/$1/run/manager.pid"; }
# runs_release NODE DIR: succeeds if the node's manager is running DIR/swarm-managerd and responds.
runs_release() { output_is "$2/swarm-managerd" readlink "/proc/$(manager_pid "$1")/exe" && ctl "$1" node ls; }
cluster_format_version() { ctl n1 cluster inspect --format '{{.FormatVersion}}'; }
inspect_cluster() { ctl n1 cluster inspect; }
write_is_replicated() { # NAME: creates a config with that name, and succeeds once every manager lists it
	local n
	ctl n1 config create "$1" "$work_dir/stack.yml" || return
	for n in n1 n2 n3; do within 5 output_matches "$1" ctl $n config ls || return; done
}
install_release() { "$lab_script" upgrade "$1" "$2"; } # NODE DIR
install_on_nodes() { # DIR NODE...: installs on all these nodes at once
	local n pids=()
	for n in "${@:2}"; do install_release "$n" "$1" & pids+=($!); done
	wait "${pids[@]}"
}
# max_managers_down TIME: prints the largest number of managers that have been down at once since TIME.
max_managers_down() {
	sed -nE 's/.*"time":"([^"]+)".*"program":"(agent","event":"restarting the manager|manager","event":"manager started)".*/\1 \2/p' \
		"$run_dir"/n[123]/agent.log | sort |
		awk -v since="$1" '
			$1 > since { down += /restarting/ ? 1 : -1; if (down < 0) down = 0; if (down > peak) peak = down }
			END { print peak + 0 }'
}
now() { date -u +%FT%T.%3NZ; }

start_lab 4 3
old_release=$(cat "$run_dir/bin") new_release=$(cat "$run_dir/bin")/next # directories with each release's programs
[ -x "$new_release/swarm-agentd" ] || # start_lab does not build the new release
	(cd "$repo_dir" && cmake --build --preset release --target next-swarm-managerd next-swarm-agentd next-swarmctl) >"$work_dir/build" ||
	{ tail "$work_dir/build"; exit 1; }
check "a service is deployed with one task on each node" ctl n1 stack deploy -c "$work_dir/stack.yml" shop
check "the cluster starts with format version 0.7" output_is 0.7 cluster_format_version
touch "$work_dir/load"
# Send 10 requests a second to a manager (n1) and to a worker (n4), until $work_dir/load is removed.
for n in 1 4; do
	nsenter --net="/run/netns/swl-$LAB" python3 "$integration_dir/load.py" 10 1800 192.168.77.$n 8080 "$work_dir/load" >"$work_dir/load.$n" 2>&1 &
	background_pids+=($!)
	eval "load_pid_$n=$!"
done
containers_before=$(list_containers)

echo "== upgrade one node at a time"
first_leader=$(current_leader)
check "a worker is upgraded" install_release n4 "$new_release"
check "the worker reports the new release" within 10 output_is 0.8.0 release_of n4
for n in n1 n2 n3; do
	[ "$n" != "$first_leader" ] || continue
	check "manager $n is upgraded" install_release "$n" "$new_release"
	check "it restarts with the new release" within 60 runs_release "$n" "$new_release"
done
check "writes reach the managers of both releases" write_is_replicated old-leader
check "'cluster inspect' lists the nodes with an older release" \
	within 10 output_matches "\"$first_leader \(0.7.0\)\"" inspect_cluster
check "the data format can't be upgraded yet" \
	output_matches "the newest that all nodes support" not ctl n1 update --data-format-upgrade now
check "the last manager, $first_leader, is upgraded" install_release "$first_leader" "$new_release"
check "it is running the new release, too" within 60 runs_release "$first_leader" "$new_release"
check "new writes reach all managers" write_is_replicated new-leader
check "all nodes support the next format version" within 10 output_matches '"NextFormatVersion": "0.8"' inspect_cluster

echo "== a manager with the old release follows a leader with the new release"
follower=n1
[ "$(current_leader)" != n1 ] || follower=n2
check "$follower is downgraded" install_release $follower "$old_release"
check "it is running the old release" within 60 runs_release $follower "$old_release"
check "it receives the leader's writes" write_is_replicated old-follower
check "the next format version is no longer available" \
	within 10 output_lacks '"NextFormatVersion"' inspect_cluster
check "a change that the old release would not understand is refused" \
	output_matches "placement needs format version 0.8" \
	not ctl n1 update --placement-strategy binpack

echo "== a release whose manager does not start"
mkdir "$work_dir/broken"
cp -L "$new_release"/* "$work_dir/broken" # the agent looks for the other programs in its own directory
printf '#!/bin/sh\nexit 1\n' >"$work_dir/broken/swarm-managerd"
chmod 755 "$work_dir" "$work_dir/broken" "$work_dir/broken/swarm-managerd"
followers=() leader_node=$(current_leader)
for n in n1 n2 n3; do [ "$n" = "$leader_node" ] || followers+=($n); done
check "the broken release is installed on two managers" install_on_nodes "$work_dir/broken" "${followers[@]}"
count_postponed_restarts() { # prints how many followers have postponed their restart
	local n
	for n in "${followers[@]}"; do grep -E 'restarting the manager|manager restart postponed' "$run_dir/$n/agent.log" | tail -n 1; done | grep -c 'too few of the other managers'
}
check "after the first manager fails to start, the second postpones its restart" \
	within 30 output_is 1 count_postponed_restarts
check "the cluster still works" ctl "$leader_node" config create during-outage "$work_dir/stack.yml"
check "both managers can be downgraded" install_on_nodes "$old_release" "${followers[@]}"
for n in "${followers[@]}"; do check "$n is running the old release" within 60 runs_release $n "$old_release"; done
check "new writes reach all managers" write_is_replicated recovered

echo "== downgrade all at once, before the data format is upgraded"
start_time=$(now)
check "all nodes are downgraded" install_on_nodes "$old_release" n1 n2 n3 n4
for n in n1 n2 n3; do check "$n is running the old release" within 90 runs_release $n "$old_release"; done
check "only one manager was down at a time" output_is 1 max_managers_down "$start_time"
check "new writes reach all managers" write_is_replicated all-old

echo "== upgrade all at once"
start_time=$(now)
check "all nodes are upgraded" install_on_nodes "$new_release" n1 n2 n3 n4
for n in n1 n2 n3; do check "$n is running the new release" within 90 runs_release $n "$new_release"; done
check "only one manager was down at a time" output_is 1 max_managers_down "$start_time"
check "a format upgrade is scheduled" within 10 output_matches '"FormatUpgradeAt"' inspect_cluster
check "the cluster still uses format version 0.7" output_is 0.7 cluster_format_version
check "automatic format upgrades are turned off" ctl n1 update --data-format-upgrade hold
check "the upgrade is no longer scheduled" output_lacks '"FormatUpgradeAt"' inspect_cluster
check "automatic format upgrades are turned on" ctl n1 update --data-format-upgrade auto
check "the upgrade is scheduled again" output_matches '"FormatUpgradeAt"' inspect_cluster
check "the data format is upgraded by hand" ctl n1 update --data-format-upgrade now
check "the cluster uses format version 0.8" output_is 0.8 cluster_format_version
check "an event reports the new format version" \
	output_matches 'upgrade.*older than 0.8' ctl n1 events --since 10m --until 0s
check "the placement strategy can now be changed" ctl n1 update --placement-strategy binpack
check "new writes reach all managers" write_is_replicated all-new

echo "== nothing was lost"
check "no container was restarted" output_is "$containers_before" list_containers
check "no manager's state has diverged" output_lacks diverged ctl n1 events --since 1h --until 0s
rm "$work_dir/load"
for n in 1 4; do
	eval "wait \$load_pid_$n"
	rc=$?
	check "no request was lost at n$n: $(head -n 1 "$work_dir/load.$n")" test $rc = 0
	sed -n '2,$p' "$work_dir/load.$n" | sed 's/^/     /'
done

echo "== downgrading is no longer possible"
agent_log_tail() { tail -n 30 "$run_dir/$1/agent.log"; }
follower=n1
leader_node=$(current_leader)
[ "$leader_node" != n1 ] || follower=n2
check "$follower is downgraded" install_release $follower "$old_release"
# A manager normally restarts only with the leader's approval, but the leader now refuses nodes with the old release.
check "its manager restarts without approval, and logs which release it needs" within 90 output_matches \
	'fatal error.*needs release 0.8: upgrade this manager|can.t start.*needs release 0.8' \
	agent_log_tail $follower
check "its agent logs the required release too" \
	within 20 output_matches 'needs release 0.8 or later on all nodes: upgrade this node' agent_log_tail $follower
check "the node's message says so" within 90 output_matches 'needs release 0.8 or later' ctl "$leader_node" node inspect $follower
check "$follower is upgraded again" install_release $follower "$new_release"
check "the node is ready" within 60 node_is $follower ready n3 # asks n3 for the node's state
check "new writes reach all managers again" within 60 write_is_replicated upgraded-again
token=$(ctl n1 join-token -q worker)
check "a worker leaves" ctl n4 leave
check "it is downgraded" install_release n4 "$old_release"
check "it can't rejoin with the old release" \
	output_matches 'needs release 0.8 or later on all nodes' not ctl n4 join --token "$token" 192.168.77.1:2377
finish_test
