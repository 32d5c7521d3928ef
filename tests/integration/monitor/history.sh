#!/bin/bash
# Test: functional, 70 s
# History, with a sample every second: figures, marks, alerts and metrics, and what faults do to them.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-history}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
export SWARM_AGENT_ENV=SWARM_HISTORY_INTERVAL=1
state_dir=/var/lib/swarm-lab/$LAB

create() { # NAME NODE OPTION... COMMAND...
	ctl n1 service create -d --init --name "$1" --constraint "node.hostname==$2" "${@:3}" >/dev/null
}
history_has() { # NAME JQ-FILTER [SINCE]
	ctl n1 top --since "${3-$began}" --format json "$1" >"$work_dir/history" && jq -e "$2" "$work_dir/history" && return
	cat "$work_dir/history"
	return 1
}
status() { despite_alerts ctl n1 status; }
metrics() { on_node "$1" curl -sf http://127.0.0.1:9323/metrics; }
request() { on_node n1 curl -s -o /dev/null -w '%{http_code}\n' -H "Host: $1" "http://192.168.77.1${2-/}" "${@:3}"; }
ask_for_ever() { while request "$1" '/[1-100]' --rate 50/s >/dev/null; [ -e "$work_dir/asking" ]; do :; done; }

mkdir -p "$state_dir/n3"
mount -t tmpfs -o size=100m,mode=711 state "$state_dir/n3"
start_lab 3 1
began=$(date +%s)
touch "$work_dir/asking"

create web n2 --http web.test:80,certificate=none busybox sh -c 'echo hello >/index.html; httpd -f -h /'
create broken n1 --http broken.test:80,certificate=none,wait=false --replicas 0 busybox httpd -f
create leak n2 --limit-memory 32m busybox sh -c '[ -e /x ] && exec sleep 1000; touch /x; exec tail /dev/zero'
create pool n2 --limit-memory 32m busybox sh -c 'tail /dev/zero; exec sleep 1000'
create tight n2 --limit-memory 64m --mount type=tmpfs,dst=/t busybox \
	sh -c 'for i in $(seq 58); do head -c 1048576 /dev/zero >>/t/x; done; exec sleep 1000'
create brief n1 --restart-condition none busybox sh -c 'i=0; while [ $((i += 1)) -lt 100000 ]; do :; done'
ctl n1 service create -d --name undead --constraint node.hostname==n1 --stop-grace-period 0s --health-interval 200ms \
	--health-cmd 'usleep 100000 & usleep 100000 & exit 0' busybox sleep 1000 >/dev/null
create calm n3 busybox sleep 1000
ask_for_ever broken.test &
background_pids+=($!)

echo "== figures and marks"
check "the route answers" within 60 output_is 200 request web.test
check "a service has its memory" within 30 history_has web '.Series.memory | max > 0'
check "and its traffic" within 30 eval 'request web.test; history_has web ".Series.sent | max > 0"'
check "a route has its requests, and the deploy of its service" within 30 history_has web.test \
	'(.Series.requests | add > 0) and (.Series | has("latency_p95")) and .Marks[0].Text == "web was created by root"'
check "a node has its figures" within 30 history_has n2 '.Kind == "node" and (.Series.disk_free | max > 0)'
check "a kill between two samples shows as a peak, a restart and a mark" within 60 history_has leak \
	'(.Series.task_memory | max > 30e6) and (.Series.restarts | add == 1) and
	 any(.Marks[]; .Text == "leak.1 exited: out of memory (exit status 137), on n2")'
check "a kill that the container survives is a mark too" within 60 history_has pool \
	'any(.Marks[]; .Text == "a process in pool.1 was killed: out of memory, on n2") and (.Series.restarts | add == 0)'
check "the CPU time of a short task counts, and afterward it is zero" within 60 history_has brief \
	'.Series.cpu | max > 0 and (map(values) | last == 0)'
check "the chart lists the kill" output_matches '^  X .*out of memory' ctl n1 top --since "$began" leak
check "/metrics has the services" within 30 output_matches '^swarm_service_restarts_total\{service="leak"\} 1$' metrics n2
check "and their limits" within 30 output_matches '^swarm_service_task_memory_limit_bytes\{service="tight"\} 67108864$' metrics n2

echo "== alerts"
check "a service near its limit is listed" within 90 output_matches '^tight is near its memory limit' status
check "so is a route with errors" within 90 output_matches '^broken.test answers many requests with errors' status
check "explain has the first" output_matches '^    On n2, a task' ctl n1 explain tight
check "and the second, whose figures are dated" within 30 output_matches '^    On n[0-9], .* before this began\.$' ctl n1 explain broken
check "a service that collects no children is listed" within 90 output_matches '^Notice: undead has many zombie processes' status
check "with the remedy" output_matches 'init: true' status
check "which is applied" ctl n1 service update -d --init undead
check "and ends the notice" within 30 output_lacks zombie status
check "the service goes" ctl n1 service rm undead
check "the alerts become marks" within 60 history_has tight 'any(.Marks[]; .Text == "tight is near its memory limit" and .End == "")'
check "also on the route" within 60 history_has broken.test 'any(.Marks[]; .Kind == "alert" and (.Text | test("errors")))'
rm "$work_dir/asking"
check "the limit is raised" ctl n1 service update -d --limit-memory 256m tight
check "the service is removed" ctl n1 service rm leak

echo "== stacks and rollbacks"
cat >"$work_dir/stack.yml" <<'EOF'
services:
  app:
    image: busybox
    init: true
    command: sleep 1000
    deploy: {placement: {constraints: [node.hostname==n1]}, update_config: {failure_action: rollback, monitor: 60s}}
EOF
for stack in p p_st; do
	check "$stack is deployed" ctl n1 stack deploy -d -c "$work_dir/stack.yml" "$stack"
	check "and recorded" within 60 history_has "${stack}_app" '.Series.memory | max > 0'
done
check "an update that will fail begins" ctl n1 service update -d --args 'sh -c "sleep 3; exit 1"' p_app
check "its rollback is marked at its own time" within 90 history_has p_app \
	'.Marks | map(select(.Kind == "deploy")) | .[2].Text == "p_app was rolled back" and .[2].Time > .[1].Time'
check "the stacks are removed" ctl n1 stack rm p p_st
check "and gone" within 60 output_lacks '^p_' ctl n1 service ls --format '{{.Name}}'
check "a stack has only its own services" output_is p_app ctl n1 top --since "$began" --format '{{.Name}}' p
check "a service has its routes" output_is web.test ctl n1 top --since "$began" --routes --format '{{.Name}}' web

echo "== a full disk"
check "the task on n3 runs" within 60 has_running_tasks n1 calm 1
check "and is recorded" within 30 history_has calm '.Series.memory | max > 0'
task=$(ctl n1 service ps calm --format '{{.ID}}')
fill_and_look() { # the agent gives some space back when it finds the disk full
	cat /dev/zero >>"$state_dir/n3/all"
	grep 'failed to record history.*full' "$run_dir/n3/agent.log"
}
check "the failure is logged" within 60 fill_and_look
rm "$state_dir/n3/all"
freed=$(($(date +%s) + 1))
check "recording goes on" within 60 history_has calm '.Series.memory | max > 0' "$freed"
check "the task was not replaced" output_is "$task" ctl n1 service ps calm --format '{{.ID}}'
check "and has not exited" history_has calm '.Marks | all(.Kind != "exit")'

echo "== the alerts end"
check "both are over" within 90 output_lacks 'memory limit$|requests with errors' status
check "the mark has an end, and the update is one mark" within 60 history_has tight \
	'any(.Marks[]; (.Text | test("near its")) and .End != "") and (.Marks | map(select(.Kind == "deploy")) | length == 2)'
check "a removed service keeps its history" history_has leak '.Series.task_memory | max > 30e6'
kept_marks() { # the manager's node has the marks in its own file
	cp "$state_dir"/n1/history.db* "$work_dir" && python3 -c 'import sqlite3, sys
for row in sqlite3.connect(sys.argv[1]).execute("SELECT kind, text, end_ms > 0 FROM marks"): print(*row)' "$work_dir/history.db"
}
check "the end of the alert is stored" within 30 output_matches '^alert tight is near its memory limit 1' kept_marks
check "so are the deploys" within 30 output_matches '^deploy leak was created' kept_marks

echo "== an agent is killed, and its file is damaged"
"$lab_script" kill n2 agent
killed=$(($(date +%s) + 1))
check "the node is named" within 30 output_matches 'n2 (is down|did not answer)' ctl n1 top --since "$began"
check "the other nodes go on" within 60 history_has n1 '.Series.memory | map(values) | length >= 3' "$killed"
restarted=$(date +%s)
"$lab_script" start n2
check "n2 records again" within 90 history_has web '.Series.memory | max > 0' "$((restarted + 1))"
check "what came before is kept, and the exit is still one mark" history_has leak \
	'(.Series.task_memory | max > 30e6) and (.Marks | map(select(.Kind == "exit") | .Text | test("n2$")) == [true])'
check "the time between is a gap" output_is '[null]' \
	eval 'ctl n1 top --since $killed --until $restarted --format json web.test 2>/dev/null | jq -c ".Series.requests // [null] | unique"'
"$lab_script" kill n2 agent
rm -f "$state_dir/n2/history.db-wal"
head -c 5000 /dev/urandom >"$state_dir/n2/history.db"
"$lab_script" start n2
check "the file is set aside" within 60 grep -q 'set a damaged history file aside' "$run_dir/n2/agent.log"
check "and recording goes on" within 90 history_has n2 '.Series.memory | max > 0 and first == null'
check "the loss is named" output_matches 'n2 recorded nothing during a part' ctl n1 top --since "$began"
finish_test
