#!/bin/bash
# Test: functional, 80 s
# Test reboots_full: slow, 200 s: 10
# Reboots individual nodes, and sometimes all nodes at once. Only the contents of their disks survive. After each
# reboot, every published port must answer on every node, virtual IPs and DNS names must work everywhere, and volumes
# must have kept their data.
# Usage: reboots.sh [ROUNDS]. With an argument, the seed is random; set SEED to repeat such a run.
set -uo pipefail
LAB=${LAB:-boots${1:-}}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
rounds=${1:-2}
RANDOM=${SEED:=$(($# ? RANDOM : 1))}

cat >"$work_dir/stack.yml" <<'YML'
services:
  web:
    image: busybox
    command: sh -c 'hostname > /tmp/index.html; httpd -f -p 80 -h /tmp'
    networks: [net]
    ports: [ "8080:80" ]
    stop_grace_period: 100ms
    deploy: { replicas: 4, restart_policy: { delay: 100ms } }
  per_node:
    image: busybox
    command: sh -c 'date +%s%N >>/data/starts; cp /data/starts /tmp/index.html; httpd -f -p 80 -h /tmp'
    networks: [net]
    volumes: [ "data:/data" ]
    ports: [ { target: 80, published: 8081, mode: host } ]
    stop_grace_period: 100ms
    deploy: { mode: global, restart_policy: { delay: 100ms } }
networks:
  net:
volumes:
  data:
YML

fetch() { nsenter --net="/run/netns/swl-$LAB" curl -sf -m 2 "$@"; }
in_task_netns() { # NODE COMMAND...: runs the command in the network namespace of the node's global task
	local node=$1 ns
	ns=$(task_netns "$1" t_per_node)
	shift
	on_node "$node" nsenter --net="${ns:-/none}" "$@"
}
node_network_works() { # NODE: succeeds if the node's ports answer, and its global task can use DNS and virtual IPs
	local i=${1#n}
	fetch "http://192.168.77.$i:8080/" && fetch "http://192.168.77.$i:8081/" &&
		in_task_netns "$1" curl -sf -m 2 "http://$(in_task_netns "$1" busybox nslookup web 127.0.0.11 |
			awk '/^Address/ { a = $NF } END { print a }')/" &&
		[ "$(in_task_netns "$1" busybox nslookup tasks.web 127.0.0.11 | grep -c '^Address.* 10\.')" = 4 ]
}
network_works_everywhere() { node_network_works n1 && node_network_works n2 && node_network_works n3; }
# count_starts NODE: prints how many times the node's global task has started, as recorded in its volume.
count_starts() { fetch -m 30 "http://192.168.77.${1#n}:8081/" | wc -l; }

start_lab 3 3
check "'stack deploy' converges" ctl n1 stack deploy -c "$work_dir/stack.yml" t
check "networking works on all nodes" within 10 network_works_everywhere

echo "== a host is stopped and started"
starts_before=$(count_starts n2)
check "'host stop' succeeds" ctl n2 host stop
check "'host stop' also succeeds a second time" ctl n2 host stop
check "no container is left on the host" output_is 0 count_containers n2
check "the host's manager has stopped" test ! -e "$run_dir/n2/run/manager.pid"
check "the manager's state is kept" test -s "/var/lib/swarm-lab/$LAB/n2/manager/raft-id"
"$lab_script" kill n2 agent
"$lab_script" start n2
check "networking works on all nodes again" within 60 network_works_everywhere
check "the volume on n2 has kept its data" within 30 eval '[ "$(count_starts n2)" -gt "$starts_before" ]'

echo "== restarted containers rejoin their networks"
task_pid() { # prints the pid of the init process of the global task on n1
	local id
	id=$(ctl n1 service ps t_per_node --no-trunc --filter desired-state=running --format '{{.Node}} {{.ID}}' |
		awk '$1 == "n1" { print $2; exit }')
	list_containers n1 | awk -v id="$id" '$1 == id { print $2 }'
}
has_new_process() { # OLD_PID: succeeds if the task has a new process, outside the host's network namespace
	local new_pid
	new_pid=$(task_pid)
	[ -n "$new_pid" ] && [ "$new_pid" != "$1" ] &&
		[ "$(readlink "/proc/$new_pid/ns/net")" != "$(on_node n1 readlink /proc/self/ns/net)" ]
}
pid=$(task_pid)
"$lab_script" kill n1 agent
"$lab_script" start n1
kill -9 "$pid"
check "the restarted agent brings back a container that crashes" within 15 has_new_process "$pid"
check "networking works on n1" within 15 node_network_works n1
pid=$(task_pid)
"$lab_script" kill n1 agent
kill -9 "$pid"
within 5 not kill -0 "$pid"
"$lab_script" reboot n1
check "a container that exited before a reboot is restarted" within 30 has_new_process "$pid"
check "networking works on all nodes" within 30 network_works_everywhere

echo "== two managers reboot while the manager that created the cluster is down"
"$lab_script" kill n1 all
"$lab_script" reboot n2 n3
check "the two managers elect a leader" within 30 output_matches 'n[23]' current_leader n2
"$lab_script" reboot n1
check "networking works on all nodes" within 30 network_works_everywhere

echo "== $rounds rounds, SEED=$SEED"
slowest_seconds=0
for round in $(seq "$rounds"); do
	victims=n$((RANDOM % 3 + 1))
	((round % 5 == 0 || round == rounds)) && victims="n1 n2 n3"
	starts_before=$(count_starts "${victims%% *}")
	# shellcheck disable=SC2086
	"$lab_script" reboot $victims || { record_failure "round $round: $victims failed to reboot"; break; }
	start_s=$SECONDS
	check "round $round: networking works on all nodes after a reboot of $victims" \
		within 60 network_works_everywhere
	[ $((SECONDS - start_s)) -gt $slowest_seconds ] && slowest_seconds=$((SECONDS - start_s))
	check "round $round: the volume has kept its data" test "$(count_starts "${victims%% *}")" -gt "$starts_before"
	[ $has_failed = 0 ] || break
done
echo "slowest recovery: $slowest_seconds s"
finish_test
