#!/bin/bash
# Test: functional, 50 s
# Tests the virtual IPs (VIPs) of services: name resolution, load balancing and refused connections. No request
# may be lost while tasks are being replaced. The stack is named v, so its services are v_web, v_client and so on.
set -uo pipefail
LAB=${LAB:-vip}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

in_task_netns() { # NODE SERVICE COMMAND...: runs the command in the network namespace of the service's task on NODE
	local node=$1 ns
	ns=$(task_netns "$1" "$2")
	shift 2
	on_node "$node" nsenter --net="$ns" "$@"
}
# resolve NAME: prints the addresses that the client on n1 gets for the name
resolve() {
	in_task_netns n1 v_client python3 - "$1" <<'PY'
import socket, struct, sys
name = sys.argv[1]
header = struct.pack(">6H", 7, 0x100, 1, 0, 0, 0)  # ID 7, recursion desired, one question
labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
query = header + labels + b"\0" + struct.pack(">2H", 1, 1)  # type A, class IN
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.settimeout(30)
s.sendto(query, ("127.0.0.11", 53))
reply = s.recv(4096)
n_records = struct.unpack(">H", reply[6:8])[0]
offset = len(query)
for _ in range(n_records):
    record_type, _, ttl, size = struct.unpack(">HHIH", reply[offset + 2:offset + 12])
    assert ttl <= 5, ttl
    if record_type == 1:
        print(socket.inet_ntoa(reply[offset + 12:offset + 16]))
    offset += 12 + size
PY
}
export -f ctl on_node task_netns in_task_netns resolve within
export lab_script integration_dir LAB work_dir run_dir

deploy_version() { # VERSION UPDATE_ORDER REPLICAS
	cat >"$work_dir/stack.yml" <<YML
services:
  web:
    image: busybox
    command: sh -c 'hostname > /tmp/index.html; httpd -p 80 -h /tmp; trap "sleep 1; exit 0" TERM; sleep 100000 & wait'
    environment: [ "VERSION=$1" ]
    healthcheck: { test: wget -q -O /dev/null http://127.0.0.1/, interval: 1h, start_interval: 300ms, start_period: 1h }
    networks: { net: { aliases: [ shopfront ] } }
    ports: [ "8080:80" ]
    deploy: { replicas: $3, update_config: { order: $2, parallelism: 1, monitor: 0s } }
  dnsrr:
    image: busybox
    command: sleep 100000
    init: true
    networks: [net]
    deploy: { replicas: 2, endpoint_mode: dnsrr }
  echo:
    image: busybox
    command: sleep 100000
    init: true
    networks: [net]
    deploy: { replicas: 2, placement: { max_replicas_per_node: 1, constraints: [ "node.hostname != n1" ] } }
  taskless:
    image: busybox
    command: sleep 100000
    init: true
    networks: [net]
    deploy: { replicas: 0 }
  client:
    image: busybox
    command: sleep 100000
    init: true
    networks: [net]
    deploy: { mode: global }
networks:
  net:
YML
	ctl n1 stack deploy -c "$work_dir/stack.yml" v
}

echo "== deploying the stack"
start_lab 3 1
check "'stack deploy' converges" deploy_version 0 start-first 3

echo "== names"
vip=$(resolve web)
check "a service's name resolves to one address" test "$(echo "$vip" | wc -l)" = 1
check "its full name and its alias resolve to the same address" bash -c "[ \"\$(resolve v_web)\" = $vip ] && [ \"\$(resolve shopfront)\" = $vip ]"
check "tasks.web resolves to every task" test "$(resolve tasks.web | sort -u | wc -l)" = 3
check "a dnsrr service's name resolves to every task" test "$(resolve dnsrr | sort -u | wc -l)" = 2

echo "== load balancing"
requests_per_task() { # sends nine requests, and prints how many each task has answered
	in_task_netns n1 v_client curl -s -m 30 "http://$vip/?[1-9]" |
		sort | uniq -c | awk '{ printf "%s ", $1 }'
}
check "requests are spread evenly" within 5 output_is "3 3 3 " requests_per_task
check "a task reaches itself through the virtual IP" bash -c "[ \"\$(for i in 1 2 3 4 5 6; do in_task_netns \$(ctl n1 service ps v_web --filter desired-state=running --format '{{.Node}}' | head -n 1) v_web curl -s -m 30 http://$vip/; done | sort -u | wc -l)\" = 3 ]"
in_router() { on_node n1 nsenter --net="$(echo "$run_dir"/n1/run/net/netns/n-*)" "$@"; } # the network's namespace
# These two functions print conntrack timeouts, in seconds. The timeout for idle connections must stay at the kernel's
# default of five days.
idle_conn_timeout() { in_router sysctl -n net.netfilter.nf_conntrack_tcp_timeout_established; }
closed_conn_timeout() { in_router sysctl -n net.netfilter.nf_conntrack_tcp_timeout_time_wait; }
check "conntrack forgets a closed connection after a second" output_is 1 closed_conn_timeout
check "conntrack keeps an idle connection for days (got $(idle_conn_timeout) s)" test "$(idle_conn_timeout)" -ge 432000
taskless_vip=$(resolve taskless)
check "TCP to a service without tasks is refused at once" \
	bash -c "in_task_netns n1 v_client python3 $integration_dir/echo.py ask tcp $taskless_vip 80 | grep -q Refused"
check "UDP to a service without tasks is refused at once" \
	bash -c "in_task_netns n1 v_client python3 $integration_dir/echo.py ask udp $taskless_vip 80 |
		grep -qE 'Refused|Permission'"

echo "== no request is lost"
start_load() { # NAME HOST PORT WRAPPER...: runs load.py under the wrapper command until stop_load is called
	touch "$work_dir/load.$1"
	# At more than 50 requests a second, httpd's backlog of 9 connections would overflow on a busy machine.
	"${@:4}" python3 "$integration_dir/load.py" 50 300 "$2" "$3" "$work_dir/load.$1" >"$work_dir/load.$1.out" 2>&1 &
	background_pids+=($!)
	eval "load_pid_$1=$!"
}
stop_load() { rm -f "$work_dir/load.$1"; eval "wait \$load_pid_$1"; }
client_ns=$(task_netns n1 v_client)
start_load vip "$vip" 80 "$lab_script" exec n1 nsenter --net="$client_ns"
start_load port 192.168.77.1 8080 nsenter --net="/run/netns/swl-$LAB"
check "a start-first update converges" deploy_version 1 start-first 3
check "a stop-first update converges" deploy_version 2 stop-first 3
check "the service is scaled up" ctl n1 service scale v_web=4
check "the service is scaled down" ctl n1 service scale v_web=2
check "a node is drained" bash -c "ctl n1 node update --availability drain n3 && within 20 bash -c \"! ctl n1 service ps v_web --filter desired-state=running --format '{{.Node}}' | grep -qx n3\" && within 20 bash -c \"[ \\\$(ctl n1 service ps v_web --filter desired-state=running --format '{{.CurrentState}}' | grep -c ^Running) = 2 ]\""
ctl n1 node update --availability active n3 >/dev/null
check "the service is scaled down to one replica" ctl n1 service scale v_web=1
stop_load vip
rc=$?
check "no request was lost through the virtual IP: $(head -n 1 "$work_dir/load.vip.out")" test $rc = 0
sed -n '2,$p' "$work_dir/load.vip.out" | sed 's/^/     /'
stop_load port
rc=$?
check "no request was lost through the published port: $(head -n 1 "$work_dir/load.port.out")" test $rc = 0
sed -n '2,$p' "$work_dir/load.port.out" | sed 's/^/     /'

echo "== a UDP sender switches to the remaining task when its current task is removed"
echo_tasks_are_running() {
	[ "$(ctl n1 service ps v_echo --filter desired-state=running --format '{{.Node}} {{.CurrentState}}' |
		grep -c Running)" = 2 ]
}
within 20 echo_tasks_are_running
for n in n2 n3; do
	ns=$(task_netns $n v_echo)
	on_node $n nsenter --net="$ns" python3 "$integration_dir/echo.py" serve $n 9000 >/dev/null 2>&1 &
	background_pids+=($!)
	within 10 output_matches ':9000' on_node $n nsenter --net="$ns" ss -Hlnu
done
echo_vip=$(resolve echo)
# A sender keeps one socket open (echo.py's "hold" mode). For each line of input, it sends a datagram and prints the
# reply, which begins with the name of the node that answered.
run_sender() { on_node n1 nsenter --net="$client_ns" python3 "$integration_dir/echo.py" hold udp "$echo_vip" 9000; }
coproc FIRST { run_sender; }
first_in=${FIRST[1]} first_out=${FIRST[0]}
mkfifo "$work_dir/second_in" "$work_dir/second_out"
run_sender <"$work_dir/second_in" >"$work_dir/second_out" &
background_pids+=($!)
exec 8>"$work_dir/second_in" 9<"$work_dir/second_out"
query_first_sender() { echo >&"$first_in" && read -r -t 60 line <&"$first_out" && echo "${line%% *}"; }
query_second_sender() { echo >&8 && read -r -t 60 line <&9 && echo "${line%% *}"; }
for i in 1 2 3 4 5 6; do
	first_node=$(query_first_sender) second_node=$(query_second_sender)
	[ "$first_node" = "$second_node" ] || break
	# The round-robin balancer also serves other clients, so both senders may get the same task. Try a new sender.
	exec 8>&- 9<&-
	run_sender <"$work_dir/second_in" >"$work_dir/second_out" &
	background_pids+=($!)
	exec 8>"$work_dir/second_in" 9<"$work_dir/second_out"
done
check "two senders reach different tasks (got $first_node $second_node)" \
	test "$(printf '%s\n' "$first_node" "$second_node" | sort | tr '\n' ' ')" = "n2 n3 "
ctl n1 service scale v_echo=1 >/dev/null
survivor=$(ctl n1 service ps v_echo --filter desired-state=running --format '{{.Node}}')
both_reach_survivor() { [ "$(query_first_sender) $(query_second_sender)" = "$survivor $survivor" ]; }
check "both senders reach the remaining task" within 3 both_reach_survivor

finish_test
