#!/bin/bash
# Test: slow, 300 s
# Tests that a container which this release started keeps its connections when its node returns to release 2b36ae86,
# and when the node is upgraded again.
set -uo pipefail
LAB=${LAB:-downgr}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
old_release=$("$integration_dir/build-release" 2b36ae86) && new_release=$(build_programs) || exit

runs_new_manager() { [ "/proc/$(<"$run_dir/n1/run/manager.pid")/exe" -ef "$new_release/swarm-managerd" ]; }
deploy() { ctl n1 stack deploy --rules compose -c "$work_dir/compose.yml" app; }
default_interface() { on_node n2 nsenter --net="$(task_netns n2 app_web)" ip -j -4 route show default | jq -r '.[].dev'; }
has_answers() { [ "$(wc -l <"$work_dir/answers.$1")" -ge "$2" ]; } # NODE-NUMBER COUNT
check_connections() { # WHEN
	local n
	for n in 1 2; do
		check "$1, the connection through n$n is tried" within 30 has_answers $n $(($(wc -l <"$work_dir/answers.$n") + 3))
		check "every request on it was answered" output_is web sh -c "cut -d' ' -f1 '$work_dir/answers.$n' | sort -u"
	done
}
switch_worker() { # RELEASE: returns once the new agent has set up the node's networks
	"$lab_script" upgrade n2 "$1" &&
		timeout 60 "$lab_script" ctl n1 run --network app_default --constraint node.hostname==n2 busybox true
}
cat >"$work_dir/compose.yml" <<'YML'
services:
  web:
    image: busybox
    command: sleep 100000
    init: true
    ports: ["9000:9000"]
    deploy: { update_config: { monitor: 0s }, placement: { constraints: [node.hostname == n2] } }
networks: { default: { attachable: true } }
YML

SWARM_BIN=$old_release start_lab 2 1
for n in n2 n1; do check "$n is upgraded" "$lab_script" upgrade $n "$new_release"; done
check "the manager restarts" within 90 runs_new_manager
check "all nodes support a newer format" within 30 output_matches NextFormatVersion ctl n1 cluster inspect

echo "== format 0.1"
check "a Compose file deploys, with a warning about its route" output_matches 'default route.*format version 0.2' deploy
check "the default route is where release 0.1 puts it" output_is eth1 default_interface
"$lab_script" exec n2 nsenter --net="$(task_netns n2 app_web)" python3 "$integration_dir/echo.py" serve web 9000 &>/dev/null &
server_pid=$!
background_pids+=("$server_pid")
touch "$work_dir/holding" "$work_dir"/answers.{1,2}
client_pids=()
for n in 1 2; do
	client=(nsenter --net="/run/netns/swl-$LAB" python3 "$integration_dir/echo.py")
	check "n$n publishes the port" within 30 "${client[@]}" ask tcp 192.168.77.$n 9000
	while [ -e "$work_dir/holding" ]; do echo && sleep 0.2; done |
		"${client[@]}" hold tcp 192.168.77.$n 9000 >"$work_dir/answers.$n" 2>&1 &
	client_pids+=($!)
done
background_pids+=("${client_pids[@]}")
check_connections "at first"
check "the worker is downgraded" switch_worker "$old_release"
check_connections "after the downgrade"
check "the worker is upgraded again" switch_worker "$new_release"
check_connections "after the upgrade"

echo "== the newest format"
check "the format is upgraded" within 30 ctl n1 update --data-format-upgrade now
check "the agent restarts" switch_worker "$new_release"
check "the running container keeps its route" output_is eth1 default_interface
check_connections "in the new format"
rm "$work_dir/holding"
kill "$server_pid" "${client_pids[@]}"
check "the file deploys again" deploy
cp "$work_dir/out" "$work_dir/deployed"
check "there is no warning" exits_with 1 grep 'default route' "$work_dir/deployed"
check "the task is replaced" ctl n1 service update -q --force app_web
check "the new container's default route is on eth0" output_is eth0 default_interface
finish_test
