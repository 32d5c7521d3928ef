#!/bin/bash
# Test: functional, 150 s
# Tests failures in the middle of an operation: a node dies during an update, a leader dies during a deploy, a service
# loses its only node, or managers stall. Also tests reusing the name and the port of a service
# that is still being removed.
set -uo pipefail
LAB=${LAB:-failures}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

port_answers_on() { # NODE: succeeds if the published port answers on that node
	nsenter --net="/run/netns/swl-$LAB" curl -s -m 10 "http://192.168.77.${1#n}:8080/" | grep -q nginx
}
count_updated_tasks() { # prints how many of the web service's running tasks did not exist before the update
	ctl n1 service ps shop_web --no-trunc --filter desired-state=running --format '{{.ID}} {{.CurrentState}}' |
		awk '$2 == "Running" { print $1 }' | sort | comm -23 - "$work_dir/tasks_before_update" | wc -l
}
update_state() { ctl n1 service inspect shop_web --format '{{.UpdateStatus.State}}'; }
prints_at_least() { [ "$("${@:2}")" -ge "$1" ]; } # NUMBER COMMAND...

cat >"$work_dir/shop.yml" <<'YML'
services:
  web:
    image: nginx
    ports: ["8080:80"]
    healthcheck: { test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1/"], interval: 1h, start_interval: 300ms, start_period: 1h }
    deploy:
      replicas: 4
      update_config: { parallelism: 1, delay: 3s, monitor: 200ms, failure_action: pause }
YML

start_lab 3 3
check "the stack is deployed" ctl n1 stack deploy -c "$work_dir/shop.yml" shop
check "the stack's service answers" within 10 port_answers_on n1

echo "== a node dies in the middle of an update"
ctl n1 service ps shop_web --no-trunc -q --filter desired-state=running | sort >"$work_dir/tasks_before_update"
check "the update begins" ctl n1 service update -d -q --env-add N=2 shop_web
check "at least one task is updated" within 20 prints_at_least 1 count_updated_tasks
"$lab_script" kill n3 all
check "the service keeps answering" within 30 port_answers_on n1
check "the node is marked as down" within 15 node_is n3 down
check "the update completes" within 60 output_matches "completed" update_state
check "four tasks are running" within 20 has_running_tasks n1 shop_web 4
check "all four are updated" within 10 output_is 4 count_updated_tasks
check "no task is on the dead node" output_lacks n3 nodes_of_service shop_web
check "the service answers on n1" within 5 port_answers_on n1
check "the service answers on n2" within 5 port_answers_on n2
"$lab_script" start n3
check "the node comes back" within 20 node_is n3 ready

echo "== a leader dies in the middle of a deploy"
{
	echo services:
	for i in $(seq 6); do echo "  s$i: { image: busybox, command: sleep 100000, init: true }"; done
} >"$work_dir/big.yml"
leader_node=$(current_leader)
other_node=$([ "$leader_node" = n1 ] && echo n2 || echo n1)
ctl "$other_node" stack deploy -c "$work_dir/big.yml" big >"$work_dir/deploy" 2>&1 &
deploy_pid=$!
within 5 output_matches '^big$' ctl "$other_node" stack ls --format '{{.Name}}' >/dev/null
"$lab_script" kill "$leader_node" manager
wait $deploy_pid
rc=$?
check "the deploy command succeeds anyway ($(tail -n 1 "$work_dir/deploy"))" test $rc = 0
check "all 6 services exist" output_is 6 sh -c "'$lab_script' ctl $other_node stack services big -q | wc -l"
check "a repeated deploy converges" ctl "$other_node" stack deploy -c "$work_dir/big.yml" big
check "no service is duplicated" output_is 6 sh -c "'$lab_script' ctl $other_node stack services big -q | wc -l"
check "there is a leader" \
	within 20 sh -c "[ -n \"\$('$lab_script' ctl $other_node node ls --format '{{.ManagerStatus}}' | grep Leader)\" ]"
check "the second stack is removed" ctl "$other_node" stack rm big

echo "== a service's only node is cut off"
check "a service is pinned to one node" \
	ctl n1 service create -q --init --name pinned --constraint node.hostname==n3 --replicas 2 busybox sleep 100000
"$lab_script" cut n3
check "the node is down" within 15 node_is n3 down
check "'swarmctl explain' shows what the service is waiting for" \
	within 10 output_matches 'node.hostname==n3|not available' ctl n1 explain pinned
check "other services still answer" within 10 port_answers_on n1
"$lab_script" heal
check "the service recovers when its node returns" within 30 has_running_tasks n1 pinned 2
check "no task is duplicated" \
	within 20 output_is 2 sh -c "'$lab_script' ctl n1 service ps pinned -q --filter desired-state=running | wc -l"
ctl n1 service rm pinned >/dev/null

echo "== managers stall as if their machines were paused; no task may be rescheduled"
# pause_managers SECONDS NODE...: suspends the nodes' managers for that long. To prove anything, that must be longer
# than the 12 s after which a silent node is down.
pause_managers() {
	local node seconds=$1 pids=()
	shift
	for node; do pids+=("$(cat "$run_dir/$node/run/manager.pid")"); done
	kill -STOP "${pids[@]}"
	sleep "$seconds"
	kill -CONT "${pids[@]}"
}
has_leader() { [ -n "$(current_leader)" ]; }
count_node_down_events() { ctl n1 events --since 1h --until 0s | grep -c 'node down'; }
web_task_ids() { ctl n1 service ps shop_web -q --no-trunc --filter desired-state=running | sort; }
check "all web tasks are running" within 20 has_running_tasks n1 shop_web 4
tasks_before=$(web_task_ids) down_events_before=$(count_node_down_events)
leader_node=$(current_leader)
follower=$([ "$leader_node" = n2 ] && echo n3 || echo n2)
pause_managers 15 "$follower"
check "there is a leader after a follower stalls" within 10 has_leader
pause_managers 15 "$leader_node"
check "there is a leader after the leader stalls" within 10 has_leader
pause_managers 15 n1 n2 n3
check "there is a leader after every manager stalls" within 10 has_leader
check "a manager logs that it stalled" output_matches "event loop stalled" cat "$run_dir/n1/agent.log"
check "no node was marked as down" output_is "$down_events_before" count_node_down_events
check "no task was replaced" output_is "$tasks_before" web_task_ids
check "the service answers" port_answers_on n1
ctl n1 stack rm shop >/dev/null

echo "== reusing names and ports during removal"
http_get_succeeds() { # NODE PORT
	nsenter --net="/run/netns/swl-$LAB" curl -sf -m 5 -o /dev/null "http://192.168.77.${1#n}:$2/"
}
create_lingering_service() { # NAME SECONDS OPTION...: the task exits only when it is killed
	ctl n1 service create -d --name "$1" --stop-grace-period "$2s" "${@:3}" busybox sh -c 'trap "" TERM; sleep 100000'
}
check "a network is created" ctl n1 network create -d overlay backend
check "a service that is slow to stop is created" \
	create_lingering_service slow 1000 --publish 8085:80 --network backend
check "another service that is slow to stop is created" create_lingering_service stuck 1000
check "the service 'slow' is running" within 10 has_running_tasks n1 slow 1
check "the service 'stuck' is running" within 10 has_running_tasks n1 stuck 1
slow_pid=$(list_containers | awk -v id="$(ctl n1 service ps slow -q --no-trunc)" '$1 == id { print $2 }')
ctl n1 service rm stuck >/dev/null 2>&1 &
background_pids+=($!)
within 5 output_matches "being removed" ctl n1 explain stuck >/dev/null
# This command blocks, because the name "stuck" stays taken as long as the old service's task is running. Its result is
# checked at the end.
create_lingering_service stuck 1 >"$work_dir/stuck" 2>&1 &
blocked_command_pid=$!
ctl n1 service rm slow >/dev/null 2>&1 &
background_pids+=($!)
within 5 output_matches "being removed" ctl n1 explain slow >/dev/null
check "a new service can take the port of a service that is still being removed" \
	ctl n1 service create -d --name successor --publish 8085:80 nginx
check "the new service answers on that port" within 4 http_get_succeeds n2 8085
check "the old service is still being removed" output_matches "being removed" ctl n1 explain slow
kill -9 "$slow_pid"
check "the old service's name can be reused once its task is gone" create_lingering_service slow 1 --network backend
check "the service that took the port is running" within 20 has_running_tasks n1 successor 1
check "the service that reuses the name is running" within 10 has_running_tasks n1 slow 1
ctl n1 service rm slow >/dev/null 2>&1 &
background_pids+=($!)
check "a network can be removed once its last service is gone" within 20 ctl n1 network rm backend
check "creating a service fails if its name is not freed in time" exits_with 1 wait $blocked_command_pid
check "the timeout error names the service" \
	output_matches "timed out: service stuck is still being removed" cat "$work_dir/stuck"
finish_test
