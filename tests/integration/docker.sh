#!/bin/bash
# Test: functional, 120 s
# Checks that Docker Swarm and this project's cluster ("our" cluster) can share hosts without interfering with each
# other. The Docker services publish their ports in host mode, because Docker's routing mesh needs IPVS, which not every
# kernel has.
set -uo pipefail
LAB=${LAB:-docker}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
. "$integration_dir/docker/lib.sh"
outside_ip=192.168.77.254
echo_py=(/usr/bin/python3 -S "$integration_dir/echo.py") # -S starts faster

ask_from_outside() { run_outside "${echo_py[@]}" ask tcp "$@"; } # HOST PORT
start_echo_server() { # NODE NETNS NAME PORT: starts an echo.py server in that network namespace
	on_node "$1" nsenter --net="$2" "${echo_py[@]}" serve "$3" "$4" >/dev/null 2>&1 &
	background_pids+=($!)
}

# docker_netns NODE SERVICE: finds the Docker service's task on NODE, and prints the path of its network namespace.
docker_netns() {
	echo "/proc/$(run_docker "$1" inspect -f '{{.State.Pid}}' \
		"$(run_docker "$1" ps -q --filter name="$2".)")/ns/net"
}
# docker_address NODE SERVICE NETWORK: prints the overlay address of the Docker service's task on NODE.
docker_address() { run_docker "$1" inspect -f "{{.NetworkSettings.Networks.$3.IPAddress}}" "$(run_docker "$1" ps -q --filter name="$2".)"; }
create_docker_service() { # NAME NETWORK PORT: starts a task on each node, and runs echo.py in it
	run_docker n1 network create -d overlay "$2" &&
		run_docker n1 service create -d --stop-signal KILL --name "$1" --mode global --network "$2" --endpoint-mode dnsrr \
			--publish "mode=host,published=$3,target=9000" "$registry/library/busybox" sleep 100000 &&
		within 60 docker_has_running_tasks "$1" 2 &&
		for n in n1 n2; do start_echo_server $n "$(docker_netns $n "$1")" "$1" 9000; done
}
# docker_service_works SERVICE NETWORK PORT: checks, on each node, that the published port is reachable, that the task
# can reach a server outside the cluster, and that the task can reach its counterpart on the other node.
docker_service_works() {
	local n other_node
	for n in n1 n2; do
		other_node=$([ $n = n1 ] && echo n2 || echo n1)
		output_matches "^$1 " ask_from_outside "192.168.77.${n#n}" "$3" &&
			output_matches '^outside ' on_node $n nsenter --net="$(docker_netns $n "$1")" \
				"${echo_py[@]}" ask tcp $outside_ip 7000 &&
			output_matches "^$1 " on_node $n nsenter --net="$(docker_netns $n "$1")" \
				"${echo_py[@]}" ask tcp "$(docker_address $other_node "$1" "$2")" 9000 || return 1
	done
}
# Checks the same three things as docker_service_works, for our stack.
our_stack_works() {
	local n server_address
	server_address=$(on_node n2 nsenter --net="$(task_netns n2 t_server)" ip -o -4 addr show dev eth0 |
		awk '{ sub("/.*", "", $4); print $4 }')
	for n in n1 n2; do output_matches "^server $outside_ip " ask_from_outside "192.168.77.${n#n}" 9000 || return 1; done
	output_matches '^outside ' on_node n1 nsenter --net="$(task_netns n1 t_client)" "${echo_py[@]}" \
		ask tcp $outside_ip 7000 &&
		output_matches '^server ' \
		on_node n1 nsenter --net="$(task_netns n1 t_client)" "${echo_py[@]}" ask tcp \
		"$server_address" 9000
}

start_lab 2 2 --empty # two nodes that have not formed a cluster yet
# Start a server outside both clusters, for the tasks to connect to. Calling nsenter directly, instead of run_outside,
# makes $! the server's own PID.
nsenter --net="/run/netns/swl-$LAB" "${echo_py[@]}" serve outside 7000 >/dev/null 2>&1 &
background_pids+=($!)

echo "== Docker starts first"
for n in n1 n2; do check "dockerd starts on $n" start_docker $n; done
check "Docker creates its swarm" run_docker n1 swarm init --advertise-addr 192.168.77.1
check "a second node joins Docker's swarm" run_docker n2 swarm join --advertise-addr 192.168.77.2 --token "$(run_docker n1 swarm join-token -q worker)" 192.168.77.1:2377
# The Docker services are named "first" and "second", and their networks "one" and "two".
check "Docker starts a service" create_docker_service first one 8000
check "Docker's service works" within 20 docker_service_works first one 8000

echo "== our cluster starts second"
# shellcheck disable=SC2086
check "our manager listens on port 2387, because Docker uses 2377" \
	output_matches 'join --token [^ ]+ 192.168.77.1:2387' ctl n1 init $SWARM_INIT_OPTIONS --advertise-addr 192.168.77.1
check "a second node joins our cluster" ctl n2 join --advertise-addr 192.168.77.2 --token "$(ctl n1 join-token -q manager)" 192.168.77.1:2387
cat >"$work_dir/stack.yml" <<'YML'
services:
  server: { image: busybox, init: true, command: sleep 100000, ports: [ "9000:9000" ], deploy: { placement: { constraints: [node.hostname == n2] } } }
  client: { image: busybox, init: true, command: sleep 100000, deploy: { placement: { constraints: [node.hostname == n1] } } }
YML
check "a stack is deployed" ctl n1 stack deploy -c "$work_dir/stack.yml" t
start_echo_server n2 "$(task_netns n2 t_server)" server 9000
check "our stack works" within 10 our_stack_works
check "Docker's service still works" within 10 docker_service_works first one 8000
check "Docker creates a second network and service" create_docker_service second two 8001
check "the new network works" within 20 docker_service_works second two 8001
check "a Docker task reaches our published port on the same host" output_matches '^server 192.168.77.1 ' \
	on_node n1 nsenter --net="$(docker_netns n1 first)" "${echo_py[@]}" ask tcp 192.168.77.1 9000
check "no agent reports that its egress subnet conflicts with an interface" \
	exits_with 1 grep -h 'egress-subnet' "$run_dir/n1/agent.log" "$run_dir/n2/agent.log"

echo "== a service moves from Docker to our cluster"
cat >"$work_dir/move.yml" <<'YML'
services:
  web:
    image: busybox
    init: true
    command: httpd -f -p 9000 -h /
    ports: [ "8000:9000" ]
    healthcheck: { test: "wget -q -O /dev/null http://127.0.0.1:9000/bin/busybox", start_interval: 100ms, start_period: 5m }
    deploy: { replicas: 0 }
YML
cat >"$work_dir/clients.py" <<'PY'
"""Sends requests to the two nodes in turn until a file appears, then prints the request and failure counts."""
import os, socket, sys, time
sent = failed = 0
end = time.monotonic() + 300
while not os.path.exists(sys.argv[1]) and time.monotonic() < end:
    sent += 1
    try:
        with socket.create_connection((f"192.168.77.{1 + sent % 2}", 8000), timeout=30) as s:
            s.sendall(b"GET / HTTP/1.0\r\n\r\n")
            failed += not s.recv(1)
    except OSError:
        failed += 1
    time.sleep(0.02)
print(sent, "requests,", failed, "failed")
PY
check "our service is deployed with 0 replicas on the port that Docker publishes" \
	ctl n1 stack deploy -c "$work_dir/move.yml" m
check "Docker's service still answers on that port" within 5 docker_service_works first one 8000
run_outside python3 "$work_dir/clients.py" "$work_dir/moved" >"$work_dir/clients" 2>&1 &
clients_pid=$!
check "our service is scaled to two tasks" ctl n1 service scale m_web=2
for n in 1 2; do
	check "our service answers on that port of n$n" within 5 run_outside curl -fsI -m 20 "http://192.168.77.$n:8000/bin/busybox"
done
touch "$work_dir/moved"
wait $clients_pid
check "every request was answered: $(cat "$work_dir/clients")" grep -q ' 0 failed' "$work_dir/clients"
check "our service is removed" ctl n1 stack rm m
check "Docker's service answers again" within 10 docker_service_works first one 8000

echo "== our agents restart"
for n in n1 n2; do
	check "the agent on $n is killed" "$lab_script" kill $n agent
	"$lab_script" start $n
done
check "our stack works" within 20 our_stack_works
check "Docker's service works" within 10 docker_service_works second two 8001

echo "== our nodes leave"
for n in n2 n1; do check "$n leaves" ctl $n leave --force; done
check "Docker's service works" within 10 docker_service_works first one 8000
stop_docker
finish_test
