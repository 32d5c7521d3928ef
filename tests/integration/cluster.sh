#!/bin/bash
# Test: functional, 110 s
# Test cluster_full: slow, 200 s: 20
# Everyday operations and failures on a cluster of 3 managers and 2 workers. The argument (default: 3) says how many
# leaders are killed during writes. timing/recovery.sh checks how soon the cluster gets over such failures.
set -uo pipefail
LAB=${LAB:-clust${1-}}
n_kills=${1:-3}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

cat >"$work_dir/stack.yml" <<'YML'
version: "3.9"
services:
  web:
    image: busybox
    command: sh -c 'trap "exit 0" TERM; echo started on $$(hostname); sleep 100000 & wait'
    stop_grace_period: 2s
    networks: [net]
    deploy: { replicas: 5 }
networks:
  net:
YML

start_lab 5 3
check "there are five nodes" output_is 5 sh -c "'$lab_script' ctl n1 node ls -q | wc -l"
check "'stack deploy' converges" ctl n2 stack deploy -c "$work_dir/stack.yml" shop
check "5 replicas are running" within 10 has_running_tasks n1 shop_web 5
check "redeploying the same file changes nothing" \
	output_matches "no changes" ctl n1 stack deploy -c "$work_dir/stack.yml" shop
check "the logs include every task" \
	within 10 output_is 5 sh -c "'$lab_script' ctl n1 service logs shop_web 2>&1 | grep -c 'started on'"

echo "== agents are killed"
list_containers >"$work_dir/before"
check "5 containers are running" output_is 5 count_containers
for n in n1 n4 n5; do "$lab_script" kill $n agent; done
for n in n1 n4 n5; do "$lab_script" start $n; done
check "the last node to restart is ready again" within 15 node_is n5 ready
check "all tasks are running" within 10 has_running_tasks n1 shop_web 5
check "every container has kept its pid" output_is "$(cat "$work_dir/before")" list_containers
check "the logs still include every task" \
	within 10 output_is 5 sh -c "'$lab_script' ctl n1 service logs shop_web 2>&1 | grep -c 'started on'"

echo "== a worker is cut off"
"$lab_script" cut n4
check "the worker is marked as down" within 10 node_is n4 down
check "its tasks are running elsewhere" \
	within 15 sh -c "! '$lab_script' ctl n1 service ps shop_web --filter desired-state=running --format '{{.Node}} {{.CurrentState}}' | grep -v '^n4 ' | grep -vqi running && [ \$('$lab_script' ctl n1 service ps shop_web --filter desired-state=running --format '{{.Node}}' | grep -vc '^n4\$') = 5 ]"
"$lab_script" heal
check "the worker is ready again" within 15 node_is n4 ready
check "no duplicate containers remain" within 15 output_is 5 count_containers
check "all tasks are running" within 10 has_running_tasks n1 shop_web 5

echo "== draining and pausing nodes"
check "a node is drained" ctl n1 node update --availability drain n5
check "nothing is running on the drained node" within 20 output_is 0 count_containers n5
check "all tasks are running elsewhere" within 20 has_running_tasks n1 shop_web 5
check "another node is paused" ctl n1 node update --availability pause n4
n_on_paused_node=$(count_containers n4)
check "the service is scaled up" ctl n1 service scale shop_web=9
check "no new task starts on a paused node" output_is "$n_on_paused_node" count_containers n4
check "no new task starts on a drained node" output_is 0 count_containers n5
check "the service is scaled down" ctl n1 service scale shop_web=5
for n in n4 n5; do ctl n1 node update --availability active $n >/dev/null; done

echo "== leaders are killed during writes"
keep_writing() { # creates secrets through each manager in turn, and prints the names of the acknowledged ones
	local i=0
	while [ -e "$work_dir/keep-writing" ]; do
		i=$((i + 1))
		ctl n$((i % 3 + 1)) secret create chaos$i "$work_dir/stack.yml" >/dev/null 2>&1 && echo chaos$i
		sleep 0.05
	done
}
count_writes() { wc -l <"$work_dir/acked"; }
has_writes() { [ "$(count_writes)" -ge "$1" ]; }
kill_leader() { "$lab_script" kill "$(current_leader)" manager; }
touch "$work_dir/keep-writing"
keep_writing >"$work_dir/acked" &
writer_pid=$!
for _ in $(seq "$n_kills"); do
	check "the leader is killed" within 20 kill_leader
	check "writes continue" within 20 has_writes $(($(count_writes) + 5))
done
rm "$work_dir/keep-writing"
wait $writer_pid
within 15 ctl n1 node ls >/dev/null
ctl n1 secret ls --format '{{.Name}}' | sort >"$work_dir/stored"
check "no acknowledged write is lost" \
	output_is "" sh -c "sort '$work_dir/acked' | comm -23 - '$work_dir/stored'"
check "all tasks are running" within 15 has_running_tasks n1 shop_web 5
check "there are as many containers as tasks" within 15 output_is 5 count_containers

echo "== everything is killed"
for n in n1 n2 n3 n4 n5; do "$lab_script" kill $n all; done
check "nothing is running" within 10 output_is 0 count_containers
for n in n1 n2 n3 n4 n5; do "$lab_script" start $n; done
check "everything is running again" within 40 has_running_tasks n1 shop_web 5
check "there are as many containers as tasks" within 15 output_is 5 count_containers
check "acknowledged writes have survived" within 10 output_is "" \
	sh -c "'$lab_script' ctl n1 secret ls --format '{{.Name}}' | sort >'$work_dir/stored'
		sort '$work_dir/acked' | comm -23 - '$work_dir/stored'"

echo "== nodes are promoted, demoted and removed, and one rejoins"
check "a worker becomes a manager" ctl n1 node promote n4
check "the new manager is a Raft member" within 20 output_matches '^(reachable|leader)' manager_state n4
check "the new manager accepts API calls" within 10 ctl n4 node ls
check "the new manager becomes a worker again" ctl n1 node demote n4
check "the worker is no longer a Raft member" within 20 output_is "" manager_state n4
old_leader=$(current_leader)
other_manager=$([ "$old_leader" = n1 ] && echo n2 || echo n1)
check "the leader can be demoted" ctl $other_manager node demote "$old_leader"
check "another manager becomes the leader" \
	within 10 output_matches "^n[^${old_leader#n}]\$" current_leader $other_manager
check "the former leader is promoted again" ctl $other_manager node promote "$old_leader"
check "there are three managers again" within 20 output_is 3 \
	sh -c "'$lab_script' ctl $other_manager node ls --format '{{.ManagerStatus}}' | grep -cwiE 'leader|reachable'"
check "n1 accepts API calls" within 10 ctl n1 node ls
check "'node rm' refuses to remove a running node" within 10 output_matches "down|leave|force" ctl n1 node rm n5
check "a node leaves" ctl n5 leave
check "the node is removed" within 15 ctl n1 node rm n5
check "nothing is running on the node" within 10 output_is 0 count_containers n5
check "a mistyped token is refused with an explanation" \
	output_matches token ctl n5 join --token SWMTKN-1-x 192.168.77.1:2377
old_token=$(ctl n1 join-token -q worker)
check "the worker join token is rotated" ctl n1 join-token --rotate -q worker
check "the old token is refused with an explanation" output_matches "token" \
	ctl n5 join --token "$old_token" 192.168.77.1:2377
check "the node joins again" ctl n5 join --token "$(ctl n1 join-token -q worker)" --advertise-addr 192.168.77.5 192.168.77.1:2377
check "the node is ready" within 15 node_is n5 ready
check "a node is removed by force" ctl n1 node rm --force n4
check "its containers are gone" within 15 output_is 0 count_containers n4
check "all tasks are running elsewhere" within 15 has_running_tasks n1 shop_web 5

echo "== a manager is stopped while it is joining"
cat >"$work_dir/silent_server.py" <<'E' # accepts a connection, and never answers
import socket, sys, time
s = socket.create_server(("127.0.0.1", 2399))
c = s.accept()
open(sys.argv[1], "w").close()
time.sleep(120)
E
python3 "$work_dir/silent_server.py" "$work_dir/connected" &
background_pids+=($!)
# Starts a manager that sends its join request to silent_server.py. Stops the manager while it is waiting for an answer,
# and prints its exit status.
stop_joining_manager() {
	local pid
	mkdir -p "$work_dir/joiner"
	"$(cat "$run_dir/bin")/swarm-managerd" --state-dir "$work_dir/joiner" --socket "$work_dir/joiner.sock" \
		--identity-dir "/var/lib/swarm-lab/$LAB/n1/identity" --listen 127.0.0.1:2398 --join 127.0.0.1:2399 \
		>"$work_dir/joiner.log" 2>&1 &
	pid=$!
	within 60 test -e "$work_dir/connected"
	kill "$pid"
	wait "$pid"
	echo $?
}
check "the manager exits cleanly" output_is 0 stop_joining_manager

echo "== removing the stack"
check "'stack rm' waits until everything is gone" ctl n1 stack rm shop
check "no container is left" output_is 0 count_containers
finish_test
