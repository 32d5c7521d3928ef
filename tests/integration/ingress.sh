#!/bin/bash
# Test: functional, 150 s
# Tests published ports, checking both what the client sees and what the task sees. The client is outside the
# three-node cluster. The tasks run echo.py, which replies with a server name and the client's address.
set -uo pipefail
LAB=${LAB:-ingress}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
client_ip=192.168.77.254 client_ip6=fd77::254 # node n1 has 192.168.77.1 and fd77::1, and so on

run_outside() { nsenter --net="/run/netns/swl-$LAB" "$@"; }
ask_from_outside() { # tcp|udp HOST PORT [SOURCE-PORT [BYTES]]
	run_outside python3 "$integration_dir/echo.py" ask "$@"
}
is_refused() { output_is ConnectionRefusedError ask_from_outside tcp "$@"; } # HOST PORT
is_unreachable() { output_matches '^(ConnectionRefused|Timeout)Error$' ask_from_outside tcp "$@"; } # HOST PORT
# Right after a crash, `service ps` may still show the old task, so each call makes sure that the current one has a server.
remote_answers_via_every_node() {
	local n listeners
	listeners=$(on_node n2 nsenter --net="$(task_netns n2 t_remote)" ss -Hltn 'sport = 9000') || return
	[ -n "$listeners" ] || start_echo_server n2 t_remote remote 9000
	for n in 1 2 3; do
		output_matches "^remote $client_ip " ask_from_outside tcp 192.168.77.$n 9000 || return
		output_matches "^remote $client_ip6 " ask_from_outside tcp fd77::$n 9000 || return
	done
}
# start_echo_server NODE SERVICE NAME PORT: starts echo.py in the task's network namespace. Its answers begin with NAME.
start_echo_server() {
	local ns
	ns=$(task_netns "$1" "$2")
	on_node "$1" nsenter --net="$ns" python3 "$integration_dir/echo.py" serve "$3" "$4" >/dev/null 2>&1 &
	background_pids+=($!)
}
export -f ctl run_outside ask_from_outside on_node task_netns within
export lab_script integration_dir LAB work_dir run_dir

cat >"$work_dir/stack.yml" <<'YML'
version: "3.9"
services:
  remote:
    image: busybox
    command: sleep 100000
    networks: [net]
    ports: [ "9000:9000", "9001:9000/udp" ]
    deploy: { placement: { constraints: [node.hostname == n2] } }
  all:
    image: busybox
    command: sleep 100000
    networks: [net]
    ports:
      - { target: 9000, published: 9100, protocol: tcp, mode: ingress }
      - { target: 9000, published: 9100, protocol: udp, mode: ingress }
    deploy: { mode: global }
  bound:
    image: busybox
    command: sleep 100000
    networks: [net]
    ports: [ "127.0.0.1:5432:9000", "192.168.77.1:5433:9000" ]
    deploy: { placement: { constraints: [node.hostname == n2] } }
  bound6:
    image: busybox
    command: sleep 100000
    networks: [net]
    ports: [ "[fd77::1]:5434:9000" ]
    deploy: { placement: { constraints: [node.hostname == n2] } }
  iface:
    image: busybox
    command: sleep 100000
    networks: [net]
    ports:
      - { target: 9000, published: 9700, x-interface: eth0 }
      - { target: 9000, published: 9701, x-interface: eth9 }
      - { target: 9000, published: 9702, x-interface: eth0, host_ip: 192.168.77.3 }
      - { target: 9000, published: 9703, x-interface: eth0, mode: host }
    deploy: { placement: { constraints: [node.hostname == n2] } }
  host:
    image: busybox
    command: sleep 100000
    ports:
      - { target: 9000, published: 9300, mode: host }
      - { target: 9000, published: 9301, mode: host, host_ip: 127.0.0.1 }
    deploy: { placement: { constraints: [node.hostname == n3] } }
  auto:
    image: busybox
    command: sleep 100000
    ports: [ "9000" ]
    deploy: { placement: { constraints: [node.hostname == n3] } }
  empty:
    image: busybox
    command: sleep 100000
    ports: [ "9500:9000", "9500:9000/udp" ]
    deploy: { replicas: 0 }
networks:
  net:
YML

echo "== deploying the stack"
start_lab 3 3
add_ipv6_addresses() {
	local n
	for n in 1 2 3; do on_node n$n ip -6 address add fd77::$n/64 dev eth0 nodad || return 1; done
	run_outside ip -6 address add $client_ip6/64 \
		dev "$(run_outside ip -o -4 addr show | awk -v a="$client_ip" 'index($4, a "/") { print $2 }')" nodad
}
check "the nodes and the client get IPv6 addresses" add_ipv6_addresses
check "'stack deploy' converges" ctl n1 stack deploy -c "$work_dir/stack.yml" t
start_echo_server n2 t_remote remote 9000
for n in n1 n2 n3; do start_echo_server $n t_all $n 9000; done
start_echo_server n2 t_bound bound 9000
start_echo_server n2 t_bound6 bound6 9000
start_echo_server n2 t_iface iface 9000
start_echo_server n3 t_host host 9000
start_echo_server n3 t_auto auto 9000

echo "== the task sees the client's address"
for n in 1 2 3; do
	check "TCP via n$n reaches a task on n2" \
		within 5 bash -c "ask_from_outside tcp 192.168.77.$n 9000 | grep -q '^remote $client_ip '"
	check "UDP via n$n reaches a task on n2 through a remapped port" \
		within 5 bash -c "ask_from_outside udp 192.168.77.$n 9001 | grep -q '^remote $client_ip '"
done
for n in 1 2 3; do
	check "TCP over IPv6 via n$n reaches a task on n2" \
		within 5 bash -c "ask_from_outside tcp fd77::$n 9000 | grep -q '^remote $client_ip6 '"
	check "UDP over IPv6 via n$n reaches a task on n2 through a remapped port" \
		within 5 bash -c "ask_from_outside udp fd77::$n 9001 | grep -q '^remote $client_ip6 '"
done
check "the client's port is preserved over IPv6" bash -c \
	"ask_from_outside tcp fd77::1 9000 40003 | grep -q '^remote $client_ip6 40003 ' &&
	ask_from_outside udp fd77::1 9001 40004 | grep -q '^remote $client_ip6 40004 '"
check "the client's port is preserved" bash -c \
	"ask_from_outside tcp 192.168.77.1 9000 40001 | grep -q '^remote $client_ip 40001 ' &&
	ask_from_outside udp 192.168.77.1 9001 40002 | grep -q '^remote $client_ip 40002 '"
# tally_answers PROTOCOL [HOST]: sends six requests, and prints how many answers came from each node. For example,
# "2n1 2n2 2n3 " means two answers each from n1, n2 and n3.
tally_answers() {
	for i in 1 2 3 4 5 6; do ask_from_outside "$1" "${2:-192.168.77.1}" 9100 | cut -d' ' -f1; done |
		sort | uniq -c | awk '{ print $1 $2 }' | tr '\n' ' '
}
export -f tally_answers
check "TCP: every task of a service answers in turn" within 5 bash -c "[ \"\$(tally_answers tcp)\" = '2n1 2n2 2n3 ' ]"
check "UDP: every task of a service answers in turn" within 5 bash -c "[ \"\$(tally_answers udp)\" = '2n1 2n2 2n3 ' ]"
check "TCP over IPv6: every task of a service answers in turn" \
	within 5 bash -c "[ \"\$(tally_answers tcp fd77::1)\" = '2n1 2n2 2n3 ' ]"
check "UDP over IPv6: every task of a service answers in turn" \
	within 5 bash -c "[ \"\$(tally_answers udp fd77::1)\" = '2n1 2n2 2n3 ' ]"

echo "== simultaneous connections from one client port to three nodes"
hold_connection() { run_outside python3 "$integration_dir/echo.py" hold "$@"; }
cat >"$work_dir/three_connections.py" <<'PY'
import socket, sys
node_prefix, client_address, wildcard_address = sys.argv[1:]
connections = []
for i in (1, 2, 3):
    s = socket.socket(socket.AF_INET6 if ":" in node_prefix else socket.AF_INET)
    s.settimeout(3)
    s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
    s.bind((wildcard_address, 21000))  # outside the kernel's ephemeral range
    s.connect((f"{node_prefix}{i}", 9000))
    connections.append(s)
for _ in range(3):
    for s in connections:
        s.sendall(b"x")
        answer = s.recv(200).decode().split()
        assert answer[0] == "remote" and answer[1] == client_address, answer
print("three")
PY
check "all three connections work and keep the client's address" \
	run_outside python3 "$work_dir/three_connections.py" 192.168.77. $client_ip 0.0.0.0
check "IPv6: all three connections work and keep the client's address" \
	run_outside python3 "$work_dir/three_connections.py" fd77:: $client_ip6 ::

echo "== connections from nodes and containers"
for a in 127.0.0.1 192.168.77.1 192.168.77.2; do
	check "n1 connects to $a" \
		bash -c "on_node n1 python3 $integration_dir/echo.py ask tcp $a 9000 | grep -q '^remote 192.168.77.1 '"
done
check "n2, which runs the task, connects via n1" \
	bash -c "on_node n2 python3 $integration_dir/echo.py ask tcp 192.168.77.1 9000 | grep -q '^remote 192.168.77.2 '"
check "n1 connects to its own IPv6 address" \
	bash -c "on_node n1 python3 $integration_dir/echo.py ask tcp fd77::1 9000 | grep -q '^remote fd77::1 '"
check "n1 connects to another node over IPv6" \
	bash -c "on_node n1 python3 $integration_dir/echo.py ask tcp fd77::2 9000 | grep -q '^remote fd77::1 '"
check "n2, which runs the task, connects via n1 over IPv6" \
	bash -c "on_node n2 python3 $integration_dir/echo.py ask tcp fd77::1 9000 | grep -q '^remote fd77::2 '"
check "a connection to [::1] is refused at once, so that clients using 'localhost' fall back to 127.0.0.1" \
	bash -c "on_node n1 python3 $integration_dir/echo.py ask tcp ::1 9000 | grep -q Refused"
check "n2 reaches its own port over UDP" \
	bash -c "on_node n2 python3 $integration_dir/echo.py ask udp 192.168.77.2 9001 | grep -q '^remote 192.168.77.2 '"
container_netns=$(task_netns n1 t_all)
check "a container connects to its own node's port" \
	bash -c "on_node n1 nsenter --net=$container_netns python3 $integration_dir/echo.py ask tcp 192.168.77.1 9100 |
	grep -q '^n[123] '"
check "a container connects to another node's port" bash -c \
	"on_node n1 nsenter --net=$container_netns python3 $integration_dir/echo.py ask tcp 192.168.77.3 9000 |
	grep -q '^remote 192.168.77.1 '"

check "a container connects to its own node's port over IPv6" \
	bash -c \
	"on_node n1 nsenter --net=$container_netns python3 $integration_dir/echo.py ask tcp fd77::1 9100 |
	grep -q '^n[123] '"
check "a container connects to another node's port over IPv6" bash -c \
	"on_node n1 nsenter --net=$container_netns python3 $integration_dir/echo.py ask tcp fd77::3 9000 |
	grep -q '^remote fd77::1 '"

echo "== restricted and unpublished ports"
check "127.0.0.1:5432 answers on the node" \
	bash -c "on_node n1 python3 $integration_dir/echo.py ask tcp 127.0.0.1 5432 | grep -q ^bound"
check "127.0.0.1:5432 is unreachable from outside" is_refused 192.168.77.1 5432
check "a port bound to one node's address answers from outside" \
	bash -c "ask_from_outside tcp 192.168.77.1 5433 | grep -q '^bound $client_ip '"
check "the port is closed on another node" is_refused 192.168.77.2 5433
check "a port bound to one node's IPv6 address answers from outside" \
	bash -c "ask_from_outside tcp fd77::1 5434 | grep -q '^bound6 $client_ip6 '"
check "the port refuses connections to another node, and connections over IPv4" \
	bash -c "ask_from_outside tcp fd77::2 5434 | grep -q Refused &&
	ask_from_outside tcp 192.168.77.1 5434 | grep -q Refused"
check "a port bound to an interface answers over IPv4 and IPv6" \
	bash -c "ask_from_outside tcp 192.168.77.1 9700 | grep -q '^iface $client_ip ' &&
	ask_from_outside tcp fd77::3 9700 | grep -q '^iface $client_ip6 '"
check "a port bound to one interface is closed on the others" \
	output_matches Refused on_node n1 python3 "$integration_dir/echo.py" ask tcp 127.0.0.1 9700
check "a port bound to a nonexistent interface stays closed" \
	output_matches Refused ask_from_outside tcp 192.168.77.1 9701
check "a port can be bound to both an interface and an address" \
	bash -c "ask_from_outside tcp 192.168.77.3 9702 | grep -q '^iface $client_ip ' &&
	ask_from_outside tcp 192.168.77.1 9702 | grep -q Refused"
check "a host-mode port can be bound to an interface" \
	bash -c "ask_from_outside tcp 192.168.77.2 9703 | grep -q '^iface $client_ip ' &&
	ask_from_outside tcp 192.168.77.1 9703 | grep -q Refused"
run_outside ip route add 198.18.0.0/15 via 192.168.77.1
run_outside ip route add 172.18.0.0/16 via 192.168.77.1
internal_ipv6_prefix=fd6e:86b3:4c05:: # see overlay/model/addr.h
run_outside ip -6 route add $internal_ipv6_prefix/48 via fd77::1
for target in {,"$internal_ipv6_prefix"}{198.18.0.1,172.18.0.2}/9000 198.18.0.1/5432 ${internal_ipv6_prefix}198.18.0.1/5434; do
	check "the internal address ${target%/*} is not reachable from outside at port ${target#*/}" \
		is_unreachable "${target%/*}" "${target#*/}"
done
check "a connection to an unpublished port is refused" \
	bash -c "ask_from_outside tcp 192.168.77.1 9999 | grep -q Refused"

echo "== host mode and automatically assigned ports"
check "a host-mode port answers on the task's node" \
	bash -c "ask_from_outside tcp 192.168.77.3 9300 | grep -q '^host $client_ip '"
check "a host-mode port answers over IPv6" bash -c "ask_from_outside tcp fd77::3 9300 | grep -q '^host $client_ip6 '"
check "a host-mode port is closed on other nodes" bash -c "ask_from_outside tcp 192.168.77.1 9300 | grep -q Refused"
check "a host-mode port can be restricted to 127.0.0.1" \
	bash -c "on_node n3 python3 $integration_dir/echo.py ask tcp 127.0.0.1 9301 | grep -q ^host &&
	ask_from_outside tcp 192.168.77.3 9301 | grep -q Refused"
assigned_port=$(ctl n1 service ls --format '{{.Name}} {{.Ports}}' | sed -n 's/^t_auto .*:\([0-9]*\)->.*/\1/p')
check "the assigned port is 30000 or higher" test "${assigned_port:-0}" -ge 30000
check "the assigned port answers on another node" \
	bash -c "ask_from_outside tcp 192.168.77.1 ${assigned_port:-1} | grep -q '^auto $client_ip '"

echo "== a service without tasks"
check "TCP is refused at once" bash -c "ask_from_outside tcp 192.168.77.1 9500 | grep -q Refused"
check "UDP is refused at once" bash -c "ask_from_outside udp 192.168.77.1 9500 | grep -q Refused"
check "TCP and UDP are refused at once over IPv6" \
	bash -c "ask_from_outside tcp fd77::1 9500 | grep -q Refused &&
	ask_from_outside udp fd77::1 9500 | grep -q Refused"
check "the routing mesh refuses connections if the task is not listening" bash -c \
	"ctl n1 service create -q --name closed -p 9600:9777 --constraint node.hostname==n2 busybox sleep 100000 &&
	within 10 bash -c \"ask_from_outside tcp 192.168.77.1 9600 | grep -q Refused\" &&
	ask_from_outside tcp 192.168.77.1 9600 | grep -q Refused && ask_from_outside tcp fd77::1 9600 | grep -q Refused"

echo "== 'swarmctl net check' probes the published ports"
net_check() { ctl n1 net check "$@"; }
fails_with() { # PATTERN COMMAND...: succeeds if the command exits with 1 and its output matches the pattern
	local pattern=$1 out status
	shift
	out=$("$@" 2>&1)
	status=$?
	[ $status = 1 ] && grep -qE -- "$pattern" <<<"$out" ||
		{ echo "expected status 1 and /$pattern/, got $status: $out"; return 1; }
}
working_services="t_remote t_all t_bound t_bound6 t_iface t_host t_auto t_empty"
# shellcheck disable=SC2086
record_probes() { net_check $working_services | tee "$work_dir/probes"; }
check "all probes pass" within 10 record_probes
check "a TCP port is probed" \
	output_matches '^t_remote +9000/tcp +\* +\* +ok on 3 nodes, slowest [0-9.]+ ms$' cat "$work_dir/probes"
check "a UDP port is probed with an empty datagram" \
	output_matches '^t_remote +9001/udp +\* +\* +ok on 3 nodes' cat "$work_dir/probes"
check "a host-mode port is probed on the task's node only" \
	output_matches '^t_host +9300/tcp .* ok on 1 node,' cat "$work_dir/probes"
check "a port bound to one address is probed" \
	output_matches '^t_bound +192.168.77.1:5433/tcp .* ok on 1 node,' cat "$work_dir/probes"
check "a port bound to 127.0.0.1 is probed on every node" \
	output_matches '^t_bound +127.0.0.1:5432/tcp .* ok on 3 nodes,' cat "$work_dir/probes"
check "a port bound to an IPv6 address is probed" \
	output_matches '^t_bound6 +\[fd77::1\]:5434/tcp .* ok on 1 node,' cat "$work_dir/probes"
check "a port bound to an interface is not probed" \
	output_matches '^t_iface +9700/tcp +- +- +not probed: it is published on one interface only' cat "$work_dir/probes"
check "the port of a service without tasks is not probed" \
	output_matches '^t_empty +9500/tcp +- +- +no running task, and none is expected' cat "$work_dir/probes"
check "--all lists every probe: each node probes itself and one other node" within 10 bash -c \
	"[ \"\$(ctl n1 net check --all t_remote |
	grep -cE '^t_remote +9000/tcp +n[123] +n[123] +ok in [0-9.]+ ms')\" = 6 ]"
check "refused probes are listed" fails_with '^closed +9600/tcp +n1 +n1 +refused' net_check closed
check "failed probes are counted" fails_with 'net check: 6 of 6 probes failed' net_check closed
on_node n2 nft -f - <<'NFT'
table ip blocker {
	chain in { type filter hook prerouting priority -310; iifname "eth0" tcp dport 9000 drop; }
}
NFT
# shellcheck disable=SC2086
check "a firewall in front of one node is reported" \
	fails_with '^t_remote +9000/tcp +n[13] +n2 +no answer within 1 s' net_check $working_services
# shellcheck disable=SC2086
check "the other probes pass" within 10 fails_with 'net check: 1 of [0-9]+ probes failed$' net_check $working_services
on_node n2 nft delete table ip blocker
# shellcheck disable=SC2086
check "all probes pass without the firewall" within 10 net_check $working_services
check "'net check' also works through another manager" within 10 ctl n3 net check t_remote
check "an unknown service is reported" fails_with 'no_such_service' net_check no_such_service

echo "== a UDP client with a fixed source port reaches new tasks and their replacements"
for a in 192.168.77.3 fd77::3; do
	for p in 9800 9801; do ask_from_outside udp $a $p 42000; done
done >/dev/null 2>&1
create_options="--detach --constraint node.hostname==n3 --stop-grace-period 1s --update-monitor 0s"
# shellcheck disable=SC2086
check "two services publish ports that the client is already sending to" bash -c \
	"ctl n1 service create --name late1 $create_options \
		--publish published=9800,target=9000,protocol=udp,mode=host busybox sleep 100000 &&
	ctl n1 service create --name late2 $create_options \
		--publish published=9801,target=9000,protocol=udp busybox sleep 100000"
for s in late1 late2; do check "service $s is running" within 10 has_running_tasks n1 $s 1; done
check_udp_reply() { # TITLE SERVER-NAME PORT
	check "$1" within 5 bash -c \
		"ask_from_outside udp 192.168.77.3 $3 42000 | grep -q '^$2 $client_ip 42000 ' &&
		ask_from_outside udp fd77::3 $3 42000 | grep -q '^$2 $client_ip6 42000 '"
}
start_echo_server n3 late1 first 9000
start_echo_server n3 late2 first 9000
check_udp_reply "the task replies in host mode" first 9800
check_udp_reply "the task replies in ingress mode" first 9801
for s in late1 late2; do ctl n1 service update -q --env-add A=1 $s >/dev/null; done
start_echo_server n3 late1 second 9000
start_echo_server n3 late2 second 9000
check_udp_reply "the replacement task replies in host mode" second 9800
check_udp_reply "the replacement task replies in ingress mode" second 9801

echo "== packet sizes"
for bytes in 1400 8000; do
	check "a datagram of $bytes bytes passes both ways" \
		within 4 bash -c "ask_from_outside udp 192.168.77.1 9001 0 $bytes | grep -qw $bytes"
	check "a datagram of $bytes bytes passes both ways over IPv6" \
		within 8 bash -c "ask_from_outside udp fd77::1 9001 0 $bytes | grep -qw $bytes"
done

cat >"$work_dir/path_mtu.py" <<'PY'
import socket, sys, time
is_ipv6 = ":" in sys.argv[1]
s = socket.socket(socket.AF_INET6 if is_ipv6 else socket.AF_INET, socket.SOCK_DGRAM)
# Forbid fragmentation: set IPV6_MTU_DISCOVER or IP_MTU_DISCOVER to PMTUDISC_DO.
s.setsockopt(*((socket.IPPROTO_IPV6, 23, 2) if is_ipv6 else (socket.IPPROTO_IP, 10, 2)))
s.connect((sys.argv[1], 9001))
try:
    for _ in range(50):
        s.send(b"x" * 1440)
        time.sleep(0.1)
except OSError as e:
    print(type(e).__name__, e.errno)
PY
for a in 192.168.77.1 fd77::1; do
	check "a client that sends to $a learns the smaller path MTU" \
		bash -c "run_outside python3 $work_dir/path_mtu.py $a | grep -q 'OSError 90'" # EMSGSIZE
done

echo "== agents and nodes die"
for n in n1 n2 n3; do "$lab_script" kill $n agent; "$lab_script" start $n; done
for n in 1 2 3; do
	check "n$n answers right after its agent has restarted" bash -c \
		"ask_from_outside tcp 192.168.77.$n 9000 | grep -q '^remote $client_ip ' &&
		ask_from_outside tcp fd77::$n 9000 | grep -q '^remote $client_ip6 '"
done
# The coprocess LONG_LIVED keeps one connection open. For each line of input, it sends a request and prints the answer.
coproc LONG_LIVED { hold_connection tcp 192.168.77.1 9000; }
echo >&"${LONG_LIVED[1]}"
read -r -t 60 line <&"${LONG_LIVED[0]}"
check "a long-lived connection is opened" test "${line%% *}" = remote
for n in n1 n2 n3; do "$lab_script" kill $n agent; "$lab_script" start $n; done
# Publish a new port as a marker. Once an agent has a rule for it, we know that the agent has rewritten all its rules.
ctl n1 service create -q -d --name marker --constraint node.hostname==n1 --stop-signal KILL -p 9377:9000 busybox sleep 100000 >/dev/null
for n in n1 n2 n3; do
	check "the restarted agent on $n has written its rules" \
		within 30 output_matches '\b9377\b' on_node $n nft list ruleset
done
ctl n1 service rm marker >/dev/null
echo >&"${LONG_LIVED[1]}"
read -r -t 60 line <&"${LONG_LIVED[0]}"
check "the connection survives the restart of all agents" test "${line%% *}" = remote
"$lab_script" cut n2
check "n2, which runs the task, is the only node that is down" \
	within 30 bash -c "ctl n1 node ls --format '{{.Hostname}} {{.Status}}' | grep -i down | tr '\n' ' ' | grep -qix 'n2 down '"
check "'net check' reports the dead node" fails_with '^- +- +n2 +- +node n2 is down' net_check
# This check is retried, because probes are routed to n2 until its tasks are removed from the load-balancing rules.
check "'net check' probes the other nodes" \
	within 5 fails_with '^t_all +9100/tcp +\* +\* +ok on 2 nodes' net_check t_all
echo >&"${LONG_LIVED[1]}"
read -r -t 60 line <&"${LONG_LIVED[0]}"
check "a connection to a task on a dead node is reset (got: $line)" test "$line" = ConnectionResetError
"$lab_script" heal
check "n2 is back" within 15 bash -c "ctl n1 node ls --format '{{.Hostname}} {{.Status}}' | grep -qi 'n2 ready'"
check "the task on n2 is running again" within 20 bash -c "[ \"\$(ctl n1 service ps t_remote --filter desired-state=running --format '{{.Node}} {{.CurrentState}}' | grep -c 'n2 Running')\" = 1 ]"
check "the port answers again via every node" within 20 remote_answers_via_every_node

echo "== everything is killed"
for n in n1 n2 n3; do "$lab_script" kill $n all; done
for n in n1 n2 n3; do "$lab_script" start $n; done
check "the tasks are back" within 40 bash -c "[ \"\$(ctl n1 service ps t_remote --filter desired-state=running --format '{{.CurrentState}}' | grep -c ^Running)\" = 1 ]"
check "the port answers via every node" within 20 remote_answers_via_every_node

echo "== an agent hangs"
agent_pid=$(cat "$run_dir/n2/agent.pid")
kill -STOP "$agent_pid"
check "'net check' names the node whose agent hangs" \
	fails_with '^- +- +n2 +- +node n2 (did not answer|is down)' net_check t_all
check "the other nodes still run their probes" fails_with '^t_all +9100/tcp +n1 +n1 ' net_check --all t_all
kill -CONT "$agent_pid"

finish_test
