#!/bin/bash
# Test: functional, 90 s
# Test chaos_full: slow, 300 s: 100
# Usage: chaos.sh [ACTIONS [SEED]]. Without arguments, the seed is fixed.
# Clients keep sending requests to several services, and each service answers with its own name. Meanwhile, the test
# scales, updates, removes and recreates the services. It also kills agents, managers and nodes, and cuts network
# links. No request may ever be answered by the wrong service, and none may fail once the cluster has recovered.
set -uo pipefail
LAB=${LAB:-chaos${1:+all}}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
n_actions=${1:-16} seed=${2:-$(($# ? $$ : 1))}
RANDOM=$seed
node_count=4 service_names=(ant bee cat)

# The `deploy` function generates the stack file from these arrays, which are indexed by service name.
declare -A replicas version is_removed
for s in "${service_names[@]}"; do replicas[$s]=2 version[$s]=1 is_removed[$s]=; done
deploy() { # NODE TIMEOUT-SECONDS DEPLOY-OPTION: writes the stack file, and deploys it from that node
	local s i=0
	{
		echo "services:"
		for s in "${service_names[@]}"; do
			i=$((i + 1))
			[ -z "${is_removed[$s]}" ] || continue
			cat <<YML
  $s:
    image: busybox
    command: sh -c 'echo $s >/tmp/index.html; httpd -p 80 -h /tmp; trap "exit 0" TERM; sleep 100000 & wait'
    environment: ["VERSION=${version[$s]}"]
    healthcheck: { test: wget -q -O /dev/null http://127.0.0.1/, interval: 20s, start_interval: 300ms, start_period: 5m }
    networks: { net: { aliases: [$s] } }
    ports: ["$((8100 + i)):80"]
    deploy: { replicas: ${replicas[$s]}, update_config: { order: $([ $((i % 2)) = 0 ] && echo start-first || echo stop-first), monitor: 0s } }
YML
		done
		echo "networks: { net: { } }"
	} >"$work_dir/stack.yml"
	timeout "${2:-15}" "$lab_script" ctl "$1" stack deploy -q $3 --prune -c "$work_dir/stack.yml" c
}
service_ports() { local s i=0; for s in "${service_names[@]}"; do i=$((i + 1)); echo "$s=$((8100 + i))"; done; }

client_pids=()
start_clients() { # FILE: starts three clients, which write to FILE.1, FILE.2 and FILE.3
	local i
	for i in 1 2 3; do
		# shellcheck disable=SC2046
		/usr/bin/python3 "$integration_dir/chaos_client.py" "$run_dir" "/run/netns/swl-$LAB" $node_count \
			$(service_ports) >"$1.$i" 2>&1 &
		client_pids+=($!)
	done
	background_pids+=("${client_pids[@]}")
}
stop_clients() { kill "${client_pids[@]}"; wait "${client_pids[@]}" 2>/dev/null; client_pids=(); }

# At most one node is down or cut off at a time, so that the managers keep their quorum.
fault='' fault_ends_at=0 # the current fault ("kill NODE" or "cut NODE"), and the value of $SECONDS when it ends
inject_fault() { # kill|cut NODE
	while [ $SECONDS -lt $fault_ends_at ]; do sleep 1; done
	heal
	case $1 in
	kill) "$lab_script" kill "$2" all ;;
	cut) "$lab_script" cut "$2" ;;
	esac
	fault="$1 $2" fault_ends_at=$((SECONDS + 1 + RANDOM % 10))
}
# Ends the current fault. Before a killed node is started, its agent is killed once more, in case random_action has
# restarted that agent in the meantime.
heal() {
	case $fault in
	kill*) "$lab_script" kill "${fault#kill }" agent && "$lab_script" start "${fault#kill }" ;;
	cut*) "$lab_script" heal ;;
	esac
	fault=
}
random_action() { # NUMBER: the first ten actions are one of each kind
	local s=${service_names[RANDOM % ${#service_names[@]}]} node=n$((1 + RANDOM % node_count)) deploy_node
	deploy_node=n$((1 + RANDOM % 3))
	case $((($1 < 10 ? $1 * 3 : RANDOM) % 10)) in
	0 | 1) replicas[$s]=$((1 + RANDOM % 5)) && deploy "$deploy_node" 15 -d ;;
	2 | 3) version[$s]=$((${version[$s]} + 1)) && deploy "$deploy_node" 15 -d ;;
	4) is_removed[$s]=1 && deploy "$deploy_node" 15 -d ;;
	5) for s in "${service_names[@]}"; do is_removed[$s]=; done && deploy "$deploy_node" 15 -d ;;
	6) "$lab_script" kill "$node" agent && "$lab_script" start "$node" ;;
	7) "$lab_script" kill "$node" manager ;;
	8) inject_fault kill "$node" ;;
	9) inject_fault cut "$node" ;;
	esac
}

start_lab $node_count 3
check "the stack is deployed" deploy n1 300 ""
echo "== $n_actions actions, seed $seed"
check "nodes count as down before the longer faults end" ctl n1 update --dispatcher-heartbeat 1s
start_clients "$work_dir/chaos"
for ((action = 0; action < n_actions; action++)); do
	random_action $action >>"$work_dir/actions" 2>&1
	[ -z "$fault" ] || [ $SECONDS -lt $fault_ends_at ] || heal >>"$work_dir/actions" 2>&1
	sleep "0.$((RANDOM % 10))" # the next action runs at a random moment
done
stop_clients
heal >>"$work_dir/actions" 2>&1
record_pass "$n_actions actions ran, $(cat "$work_dir"/chaos.* |
	awk '/ requests$/ { n += $1 } / error / { e++ } END { print n " requests, " e + 0 " without an answer" }')"
check "no answer came from the wrong service" \
	output_is "" grep -h ' wrong ' "$work_dir"/chaos.1 "$work_dir"/chaos.2 "$work_dir"/chaos.3

echo "== after recovery"
for s in "${service_names[@]}"; do is_removed[$s]='' replicas[$s]=3; done
all_nodes_ready() { output_is $node_count sh -c "'$lab_script' ctl n1 node ls --format '{{.Status}}' | grep -c Ready"; }
# shellcheck disable=SC2086
check "the timers are patient again" within 30 ctl n1 update $SWARM_INIT_OPTIONS
check "all nodes are back" within 30 all_nodes_ready
# The node that was killed last may report its dead containers only now, and that rightly pauses their update.
converge() {
	local s
	deploy n1 300 "" >"$work_dir/deployed" 2>&1 && return
	cat "$work_dir/deployed"
	grep -q 'update paused: .* lost: ' "$work_dir/deployed" || return
	for s in "${service_names[@]}"; do version[$s]=$((${version[$s]} + 1)); done
	deploy n1 300 ""
}
check "the stack converges" converge
for s in "${service_names[@]}"; do check "service $s is running" within 10 has_running_tasks n1 "c_$s" 3; done
TIMEOUT_S=30 start_clients "$work_dir/recovered"
sleep 10 # no request may fail during this time
stop_clients
check "every request is answered" \
	output_is "" grep -h ' error \| wrong ' "$work_dir"/recovered.1 "$work_dir"/recovered.2 "$work_dir"/recovered.3
check "requests were sent" grep '^[1-9][0-9]* requests$' "$work_dir"/recovered.*
finish_test
