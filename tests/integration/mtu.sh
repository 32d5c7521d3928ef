#!/bin/bash
# Test: functional, 40 s
# Checks that full-size packets arrive in both directions, even if the nodes' links have different MTUs. The nodes share
# one switch, which drops packets that exceed a port's MTU.
set -uo pipefail
LAB=${LAB:-mtu}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

declare -A link_mtu=([n1]=9000 [n2]=1500 [n3]=1400)
smallest_mtu=1400
declare -A netns # of each node's task

apply_mtu() { # NODE...: applies link_mtu to each node's eth0 and to its switch port
	local n
	for n; do
		ip -n "swl-$LAB" link set "p$n" mtu "${link_mtu[$n]}" || return 1
		on_node $n ip link set eth0 mtu "${link_mtu[$n]}" || return 1
	done
}
restart_agents() {
	local n
	for n in n1 n2 n3; do "$lab_script" kill $n agent; "$lab_script" start $n; done
}
# Each node runs one task of the service t_all, which is the service "all" in the stack "t".
task_mtu() { # NODE INTERFACE: prints the MTU of that interface in the node's task
	on_node "$1" nsenter --net="${netns[$1]}" ip -o link show dev "$2" |
		sed -n 's/.* mtu \([0-9]*\) .*/\1/p'
}
# task_address NODE INTERFACE: prints the address of that interface in the node's task.
task_address() { on_node "$1" nsenter --net="${netns[$1]}" ip -o -4 addr show dev "$2" | awk '{ sub("/.*", "", $4); print $4 }'; }
send_echo_request() { # NODE tcp|udp HOST BYTES: sends that many bytes from the node's task to the echo server on HOST
	on_node "$1" nsenter --net="${netns[$1]}" python3 "$integration_dir/echo.py" ask "$2" "$3" 9000 0 "$4"
}
bulk_transfer() { # NODE HOST: exchanges 64 KiB in each direction between the node's task and HOST
	on_node "$1" nsenter --net="${netns[$1]}" python3 -c '
import socket, sys
s = socket.create_connection((sys.argv[1], 9001), 5)
s.settimeout(5)
s.sendall(b"x" * 65536)
s.shutdown(socket.SHUT_WR)
n_received = 0
while data := s.recv(65536):
    n_received += len(data)
sys.exit(n_received != 65536)' "$2"
}
cat >"$work_dir/bulk_echo.py" <<'PY'
import socket
s = socket.create_server(("0.0.0.0", 9001))
while True:
    c, _ = s.accept()
    data = b""
    while part := c.recv(65536):
        data += part
    c.sendall(data)
    c.close()
PY

cat >"$work_dir/stack.yml" <<'YML'
services:
  all:
    image: busybox
    command: sleep 100000
    networks: [net, secure]
    ports: [ { target: 9000, published: 9000 }, { target: 9000, published: 9000, protocol: udp } ]
    deploy: { mode: global }
networks:
  net:
  secure: { driver_opts: { encrypted: "" } }
YML

start_lab 3 1
check "the nodes get MTUs of 9,000, 1,500 and 1,400" apply_mtu n1 n2 n3
restart_agents
check "the nodes are ready" \
	within 20 bash -c "[ \"\$($lab_script ctl n1 node ls --format '{{.Status}}' | grep -ci ready)\" = 3 ]"
check "'stack deploy' converges" ctl n1 stack deploy -c "$work_dir/stack.yml" t
for n in n1 n2 n3; do
	netns[$n]=$(task_netns $n t_all)
	for server in "$integration_dir/echo.py serve $n 9000" "$work_dir/bulk_echo.py"; do
		# shellcheck disable=SC2086
		on_node $n nsenter --net="${netns[$n]}" python3 $server >/dev/null 2>&1 &
		background_pids+=($!)
	done
done
egress_mtu() { # NODE: prints the distinct MTUs of the tasks' links to the gate
	on_node "$1" nsenter --net="$run_dir/$1/run/net/netns/gate" ip link show master gw0 | grep -oP ' mtu \K\d+' | sort -u
}
# check_mtu SMALLEST-MTU: checks that the MTU of every task's interfaces is SMALLEST-MTU minus the tunnel overhead.
# VXLAN adds 50 bytes to each packet, and WireGuard adds another 80.
check_mtu() {
	local n
	for n in n1 n2 n3; do
		check "$n: the overlay uses the smallest MTU" within 5 output_is $(($1 - 50)) task_mtu $n eth0
		check "$n: the encrypted network uses the smallest MTU" within 5 output_is $(($1 - 80 - 50)) task_mtu $n eth1
		check "$n: egress uses the smallest MTU" within 5 output_is $(($1 - 50)) egress_mtu $n
	done
}
check_mtu $smallest_mtu
for from in n1 n2 n3; do
	for to in n1 n2 n3; do
		[ $from = $to ] && continue
		for interface in eth0 eth1; do
			address=$(task_address $to $interface)
			check "$from to $to over $interface: 64 KiB of TCP data passes both ways" \
				within 5 bulk_transfer $from "$address"
			check "$from to $to over $interface: a datagram of 8,000 bytes passes both ways" \
				within 8 output_matches "^$to .* 8000" send_echo_request $from udp "$address" 8000
		done
	done
done
check_published_port() {
	local n
	for n in 1 2 3; do
		check "a datagram of 8,000 bytes passes through the published port on n$n" \
			within 12 output_matches " 8000" nsenter --net="/run/netns/swl-$LAB" python3 "$integration_dir/echo.py" ask udp 192.168.77.$n 9000 0 8000
	done
}
check_published_port

echo "== the MTU shrinks, then grows, while tasks run"
link_mtu[n2]=1350
check "n2's MTU drops to 1,350" apply_mtu n2
check_mtu 1350
check "n1 to n2: 64 KiB of TCP data passes both ways" within 5 bulk_transfer n1 "$(task_address n2 eth0)"
check "n3 to n2, encrypted: 64 KiB of TCP data passes both ways" within 5 bulk_transfer n3 "$(task_address n2 eth1)"
check "n3 to n2: a datagram of 8,000 bytes passes" \
	within 8 output_matches "^n2 .* 8000" send_echo_request n3 udp "$(task_address n2 eth0)" 8000
check_published_port
link_mtu[n2]=1500
check "n2's MTU is 1,500 again" apply_mtu n2
check_mtu $smallest_mtu
check "n1 to n2: 64 KiB of TCP data passes both ways" within 5 bulk_transfer n1 "$(task_address n2 eth0)"
check_published_port
finish_test
