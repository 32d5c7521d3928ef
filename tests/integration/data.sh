#!/bin/bash
# Test: functional, 80 s
# Tests how local volumes affect placement. A task must run on the node that has its data, or else wait and report why.
set -uo pipefail
LAB=${LAB:-data}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

start_lab 3 1
task_node() { ctl n1 service ps "$1" --filter desired-state=running --format '{{.Node}}' | head -n 1; }
# The tasks append a row to /data/rows each time they start. The number of rows shows whether the data has survived.
count_rows() { ctl n1 exec "$1" cat /data/rows 2>/dev/null | wc -l; }
cat >"$work_dir/s.yml" <<'Y'
services:
  db:
    image: busybox
    init: true
    command: ["sh", "-c", "date >>/data/rows; sleep 1000000"]
    volumes: [db:/data]
    deploy: {placement: {constraints: ["node.role == worker"]}}
  reader: {image: busybox, init: true, command: sleep 1000000, volumes: ["db:/data:ro"], deploy: {placement: {constraints: ["node.role == worker"]}}}
  scratch:
    image: busybox
    init: true
    command: ["sh", "-c", "date >>/data/rows; sleep 1000000"]
    volumes: [scratch:/data]
    deploy: {placement: {constraints: ["node.role == worker"]}}
volumes:
  db:
  scratch: {x-cache: true}
Y
check "the stack is deployed" ctl n1 stack deploy -c "$work_dir/s.yml" s
data_node=$(task_node s_db)
check "services that share a volume are on one node" output_is "$data_node" task_node s_reader
check "the database has a row" within 5 output_is 1 count_rows s_db

echo "== a volume shared by two services"
cat >"$work_dir/two.yml" <<'Y'
services:
  writer: {image: busybox, init: true, command: sleep 1000000, volumes: ["files:/files"], deploy: {replicas: 3}}
  reader: {image: busybox, init: true, command: sleep 1000000, volumes: ["files:/files:ro"], depends_on: [writer]}
volumes: {files: }
Y
check "the stack is deployed" ctl n1 stack deploy -c "$work_dir/two.yml" two
check "all tasks of both services are on one node" \
	output_is 1 sh -c "'$lab_script' ctl n1 stack ps two --filter desired-state=running --format '{{.Node}}' | sort -u | wc -l"
check "the stack is removed" ctl n1 stack rm two

echo "== the database's node goes down"
"$lab_script" kill "$data_node" all
check "the node is down" within 15 node_is "$data_node" down
waiting_message="its volume .s_db. is on $data_node, which has been down since .* UTC."
waiting_message+=" To start with an empty volume elsewhere, run: swarmctl volume forget s_db"
check "'service ps' shows what the task is waiting for" \
	within 10 output_matches "$waiting_message" ctl n1 service ps --no-trunc s_db
check "'swarmctl explain' gives the same reason" output_matches "$waiting_message" ctl n1 explain s_db
check "a service whose volume is only a cache (x-cache) moves to another node" within 15 has_running_tasks n1 s_scratch 1
"$lab_script" start "$data_node"
# The old task counts as running for a moment, until the new agent has reported its exit. Only the row shows a new start.
check "the database runs again when its node returns, with its old row and a new one" within 30 output_is 2 count_rows s_db
check "the database is running on its original node" within 5 output_is "$data_node" task_node s_db

echo "== removing a stack keeps its data"
check "the stack is removed" ctl n1 stack rm s
check "the stack is deployed again" ctl n1 stack deploy -c "$work_dir/s.yml" s
check "the database is running where its data is" output_is "$data_node" task_node s_db
check "the database has three rows" within 5 output_is 3 count_rows s_db
check "'volume inspect' shows the node" output_matches "\"Node\": \"$data_node\"" ctl n1 volume inspect s_db
check "'volume inspect' shows the last task that used the volume" \
	output_matches '"LastUsedBy": "s_(db|reader).1"' ctl n1 volume inspect s_db

echo "== the node is drained"
check "the drain command lists the tasks that will have to wait" \
	output_matches "s_(db|reader).1 keeps its data in volume .s_db. on this node, so it will wait" \
	ctl n1 node update --availability drain "$data_node"
check "no containers are running on the node" within 30 output_is 0 count_containers "$data_node"
check "the task waits and reports why" within 30 output_matches "is drained and does not accept tasks" \
	ctl n1 service ps --no-trunc s_db
ctl n1 node update --availability active "$data_node" >/dev/null 2>&1
check "the task runs again once the node is active" within 30 has_running_tasks n1 s_db 1
check "the database has four rows" within 5 output_is 4 count_rows s_db

echo "== giving up the data on a dead node"
"$lab_script" kill "$data_node" all
check "the node is down" within 15 node_is "$data_node" down
check "the task waits, and its status suggests 'volume forget'" \
	within 10 output_matches "swarmctl volume forget" ctl n1 service ps --no-trunc s_db
check "'node rm' lists the volumes that are in use" \
	output_matches "has volumes that are in use: s_db" ctl n1 node rm "$data_node"
check "'volume forget' succeeds" ctl n1 volume forget s_db
check "the database starts on another node" within 20 has_running_tasks n1 s_db 1
check "its volume starts empty" within 5 output_is 1 count_rows s_db

echo "== one volume per slot"
check "a service starts with one volume per slot" ctl n1 service create --init --name q --replicas 3 --mount 'type=volume,source=q-{{.Task.Slot}},target=/data' busybox sh -c 'date >>/data/rows; sleep 1000000'
placement_before=$(ctl n1 service ps q --filter desired-state=running --format '{{.Name}} {{.Node}}' | sort)
ctl n1 service scale q=0 >/dev/null
check "the service is scaled down and up again" ctl n1 service scale q=3
check "each slot is on the same node as before" output_is "$placement_before" \
	sh -c "'$lab_script' ctl n1 service ps q --filter desired-state=running --format '{{.Name}} {{.Node}}' | sort"
check "slot 2 has kept its data" within 5 output_is 2 count_rows q.2

echo "== anonymous volumes"
check "a task with an anonymous volume starts" ctl n1 service create --init --name anon --mount type=volume,target=/x busybox sleep 1000000
check "the volume is listed" output_matches "^local +anon-" ctl n1 volume ls
check "the service is removed" ctl n1 service rm anon
check "the volume is removed" within 10 output_lacks "^local +anon-" ctl n1 volume ls
finish_test
