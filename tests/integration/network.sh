#!/bin/bash
# Test: threads, 60 s
# Checks that containers on different nodes can reach each other by name over an overlay network, and that outsiders
# can't reach them. Also checks that control-plane traffic can't be read on the wire.
set -uo pipefail
LAB=${LAB:-network}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
start_lab 3 1

cat >"$work_dir/stack.yml" <<'YML'
services:
  server:
    image: busybox
    command: sh -c 'mkdir /www; hostname > /www/index.html; httpd -f -p 80 -h /www'
    stop_signal: KILL
    networks: { net: { aliases: [shop] } }
    deploy: { replicas: 2, placement: { constraints: [node.hostname == n2] } }
  client:
    image: busybox
    command: sleep 100000
    init: true
    networks: [net]
    deploy: { placement: { constraints: [node.hostname == n3] } }
  stranger:
    image: busybox
    command: sleep 100000
    init: true
    networks: [other]
    deploy: { placement: { constraints: [node.hostname == n3] } }
  both:
    image: busybox
    command: sleep 100000
    init: true
    networks: [net, other]
    deploy: { placement: { constraints: [node.hostname == n1] } }
secrets:
  top: { content: "verysecretword" }
networks:
  net:
  other:
    internal: true
YML

# in_task NODE SERVICE COMMAND...: runs the command in the namespaces of the service's container. It uses `timeout`
# because busybox's wget crashes when given its own timeout option, -T.
in_task() {
	local node=$1 id pid
	id=$(ctl n1 service ps "$2" --filter desired-state=running --no-trunc -q | head -n 1)
	pid=$(list_containers "$node" | awk -v id="$id" '$1 == id { print $2 }')
	[ -n "$pid" ] || { echo "no container of $2 on $node"; return 1; }
	shift 2
	timeout 30 nsenter --target "$pid" --net --mount --uts --ipc -- /bin/busybox "$@"
}

nsenter --net="/run/netns/swl-$LAB" tcpdump -i any -w "$work_dir/wire.pcap" -U 2>/dev/null &
tcpdump_pid=$!
check "the stack is deployed" ctl n1 stack deploy -c "$work_dir/stack.yml" shop
ctl n1 secret create word - <<<"verysecretword" >/dev/null
check "a service's short name resolves" within 10 in_task n3 shop_client nslookup server 127.0.0.11
check "the service's full name resolves" within 5 in_task n3 shop_client nslookup shop_server 127.0.0.11
check "an alias resolves" within 5 in_task n3 shop_client nslookup shop 127.0.0.11
check "tasks.server resolves to both tasks" within 5 output_is 2 \
	bash -c "$(declare -f in_task ctl list_containers); lab_script=$lab_script run_dir=$run_dir
	in_task n3 shop_client nslookup tasks.server 127.0.0.11 | grep -c 'Address.*10\\.'"
check "a task's host name resolves" \
	sh -c "'$lab_script' ctl n1 exec shop_client nslookup \$('$lab_script' ctl n1 exec shop_server.1 hostname | tr -d '\r') 127.0.0.11"
check "a name of the form SERVICE.NETWORK resolves" \
	output_matches "Address.*10\." ctl n1 exec shop_client nslookup shop_server.shop_net 127.0.0.11
check "non-root users may listen on port 80" \
	output_is 0 ctl n1 exec shop_client cat /proc/sys/net/ipv4/ip_unprivileged_port_start
check "looking up an unknown name fails at once" \
	output_matches "NXDOMAIN|can't resolve|can't find" in_task n3 shop_client nslookup nosuchname 127.0.0.11
check "a request crosses the overlay to another node" \
	within 10 output_matches "[0-9a-z]{12}" in_task n3 shop_client wget -q -O- http://server/
check "a container that is on two networks reaches the service" \
	within 10 output_matches "[0-9a-z]{12}" in_task n1 shop_both wget -q -O- http://server/
server_ip=$(in_task n3 shop_client nslookup tasks.server 127.0.0.11 | awk '/^Address/ && $NF ~ /^10\./ { print $NF; exit }')
check "the service's name does not resolve on another network" \
	output_matches "NXDOMAIN|can't resolve|can't find" in_task n3 shop_stranger nslookup server 127.0.0.11
# Make sure that in_task works here, so that the next check does not pass for the wrong reason.
check "the task on the other network can run commands" in_task n3 shop_stranger true
check "a server task's address is unreachable from another network" \
	output_matches "Network is unreachable" not in_task n3 shop_stranger wget -q -O- "http://$server_ip/"
check "that address is unreachable even from the host that runs the server" \
	exits_with 7,28 "$lab_script" exec n2 curl -sf --max-time 2 "http://$server_ip/"
check "a task on an internal network can't reach the outside" \
	output_matches "Network is unreachable" not in_task n3 shop_stranger ping -c 1 -W 1 192.168.77.254
check "a task on an ordinary network can reach the outside" in_task n3 shop_client ping -c 1 -W 20 192.168.77.254
check "a ping of 60,000 bytes gets through" in_task n3 shop_client ping -c 1 -W 20 -s 60000 "$server_ip"

check "a reverse lookup gives the names of the task and its network" \
	output_matches "shop_server\.[12]\.[0-9a-z]+\.shop_net" ctl n1 exec shop_client nslookup "$server_ip" 127.0.0.11

echo "== the host's resolver changes while the agent runs"
cat >"$work_dir/dns.py" <<'PY'
"""A name server that answers every query of type A with 192.0.2.77."""
import socket
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind(("192.168.77.3", 53))
while True:
    query, client = s.recvfrom(512)
    name_end = query.index(b"\0", 12) + 1
    is_address_query = query[name_end:name_end + 2] == b"\0\1"
    answer = b"\xc0\x0c\0\1\0\1\0\0\0\5\0\4" + socket.inet_aton("192.0.2.77") if is_address_query else b""
    header = query[:2] + b"\x81\x80\0\1" + bytes([0, is_address_query]) + b"\0\0\0\0"
    s.sendto(header + query[12:name_end + 4] + answer, client)
PY
on_node n3 python3 "$work_dir/dns.py" &
background_pids+=($!)
check "an external name does not resolve yet" \
	output_matches "can.t find|no servers|timed out|can.t resolve" not in_task n3 shop_client nslookup www.example.test 127.0.0.11
echo "nameserver 192.168.77.3" >"$work_dir/resolv.conf"
on_node n3 mount --bind "$work_dir/resolv.conf" /etc/resolv.conf
check "the new name server is used" \
	within 10 output_matches 192.0.2.77 in_task n3 shop_client nslookup www.example.test 127.0.0.11
on_node n3 umount /etc/resolv.conf

echo "== the agent restarts"
network_ns=$(find "$run_dir"/n3/run/net -name 'n-*' -o -name 'net-*' 2>/dev/null | head -n 1)
check "the agent is killed and restarted" sh -c "'$lab_script' kill n3 agent; '$lab_script' start n3"
check "names still resolve" within 10 in_task n3 shop_client nslookup server 127.0.0.11
check "requests still get through" within 10 in_task n3 shop_client wget -q -O- http://server/
echo "     ${network_ns:+namespace of the network: ${network_ns##*/}}"

kill $tcpdump_pid
wait $tcpdump_pid 2>/dev/null
check "the capture contains cluster traffic" \
	sh -c "tcpdump -nn -r '$work_dir/wire.pcap' 'tcp port 2377' 2>/dev/null | head -n 50 | grep -q 2377"
# Leave out registry traffic and overlay traffic. The latter is plaintext unless the network is encrypted.
tcpdump -r "$work_dir/wire.pcap" -w "$work_dir/control.pcap" 'not udp port 4789 and not tcp port 5000' 2>/dev/null
check "no secret, name or token is visible on the wire" \
	exits_with 1 grep -qaE 'verysecretword|shop_server|SWMTKN|swarm\.v1' "$work_dir/control.pcap"
check "the stack is removed" ctl n1 stack rm shop
echo "== a task with a fixed address moves to its client's node, and away again"
deploy_with_fixed_address() { # NODE
	cat >"$work_dir/fixed.yml" <<YML
services:
  web:
    image: busybox
    command: sh -c 'echo hello >/tmp/index.html; httpd -f -p 80 -h /tmp'
    stop_signal: KILL
    healthcheck: { test: wget -q -O /dev/null http://127.0.0.1/, start_interval: 100ms, start_period: 1h }
    networks: { net: { ipv4_address: 10.77.0.10 } }
    deploy: { placement: { constraints: [ "node.hostname == $1" ] } }
  client:
    image: busybox
    command: sleep 100000
    networks: [net]
    deploy: { placement: { constraints: [ node.hostname == n1 ] } }
networks:
  net: { ipam: { config: [ { subnet: 10.77.0.0/24 } ] } }
YML
	ctl n1 stack deploy -c "$work_dir/fixed.yml" fixed
}
fetch_from_fixed_address() { on_node n1 nsenter --net="$(task_netns n1 fixed_client)" curl -s -m 10 http://10.77.0.10/; }
for node in n2 n1 n3; do
	check "a task with a fixed address starts on $node" deploy_with_fixed_address $node
	check "the address answers the first request" output_is hello fetch_from_fixed_address
done
finish_test
