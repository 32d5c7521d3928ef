#!/bin/bash
# Measures the throughput and latency of plain and encrypted overlay networks between two nodes, and compares them with
# veth and a hand-built VXLAN. Also measures connections per second to a task: directly, through its service's virtual
# IP, and through its published port on each node. SECONDS_EACH (default 3) sets the length of each measurement. Each
# line of output shows what is measured, the result, and the goal, if there is one.
#
# These helpers come from integration/lib.sh:
#   start_lab NODES MANAGERS    starts the "lab", a cluster of nodes n1, n2, ... on this host
#   ctl NODE ARGUMENT...        runs swarmctl on the node
#   within SECONDS COMMAND...   retries the command until it succeeds
set -uo pipefail
LAB=${LAB:-benchnet}
. "$(dirname "$(dirname "$(readlink -f "$0")")")/integration/lib.sh"
# Install the packages in the sections "lab" and "peer" of deploy/packages.list.
"$repo_dir/deploy/install-deps" lab peer || { echo "skipped: the required packages can't be installed"; exit 77; }
duration_s=${SECONDS_EACH:-3}

print_row() { printf '%-64s %18s   %s\n' "$1" "$2" "${3:-}"; }
in_netns() { local node=$1 ns=$2; shift 2; on_node "$node" nsenter --net="$ns" "$@"; } # NODE NETNS COMMAND...
format_gbit_per_s() { awk -v b="$1" 'BEGIN { printf "%.2f Gbit/s", b / 1e9 }'; }
iperf_is_listening() { "$@" ss -ltn | grep -q :5201; }
# measure LABEL GOAL ADDRESS SERVER-COMMAND-PREFIX -- CLIENT-COMMAND-PREFIX
# Measures throughput and round-trip time to ADDRESS. The prefixes, such as "on_node n2", say where each side runs.
measure() {
	local label=$1 goal=$2 address=$3 server_prefix=() client_prefix bits_per_s rtt_ms
	shift 3
	while [ "$1" != -- ]; do server_prefix+=("$1"); shift; done
	shift
	client_prefix=("$@")
	"${server_prefix[@]}" iperf3 -s -1 >/dev/null 2>&1 &
	within 5 iperf_is_listening "${server_prefix[@]}"
	bits_per_s=$("${client_prefix[@]}" iperf3 -c "$address" -t "$duration_s" -J 2>/dev/null |
		jq '.end.sum_received.bits_per_second // 0')
	wait $!
	rtt_ms=$("${client_prefix[@]}" ping -q -i 0.01 -c 200 "$address" 2>/dev/null |
		sed -n 's|.*= [0-9.]*/\([0-9.]*\)/.*|\1|p')
	print_row "$label" "$(format_gbit_per_s "$bits_per_s")" "round trip ${rtt_ms:-?} ms   $goal"
}
connection_rate() { # COMMAND-PREFIX... URL: prints the rate of sequential connections
	local url=${!#}
	"${@:1:$#-1}" hey -z "${duration_s}s" -c 1 -disable-keepalive "$url" |
		awk '/Requests\/sec/ { printf "%.0f/s, %.1f us each", $2, 1e6 / $2 }'
}

start_lab 2 1
cat >"$work_dir/s.yml" <<'YML'
services:
  server:
    image: nginx
    ports: ["8080:80"]
    networks: [plain, encrypted]
    deploy: { placement: { constraints: [node.hostname == n2] } }
  client:
    image: busybox
    command: sleep 100000
    init: true
    networks: [plain, encrypted]
    deploy: { placement: { constraints: [node.hostname == n1] } }
networks:
  plain:
  encrypted: { driver_opts: { encrypted: "" } }
YML
ctl n1 stack deploy -q -c "$work_dir/s.yml" s >/dev/null || record_failure "the deploy failed"
client_ns=$(task_netns n1 s_client) server_ns=$(task_netns n2 s_server)
server_addresses=$(in_netns n2 "$server_ns" ip -o -4 addr show | sed -n 's/.* inet \(10\.[0-9.]*\)\/.*/\1/p')

echo
measure "plain veth" "" 192.168.77.2 on_node n2 -- on_node n1
on_node n1 ip link add vx0 mtu 1450 type vxlan id 4242 remote 192.168.77.2 dstport 4799 dev eth0
on_node n2 ip link add vx0 mtu 1450 type vxlan id 4242 remote 192.168.77.1 dstport 4799 dev eth0
on_node n1 ip addr add 10.99.99.1/24 dev vx0 && on_node n1 ip link set vx0 up
on_node n2 ip addr add 10.99.99.2/24 dev vx0 && on_node n2 ip link set vx0 up
measure "the kernel's VXLAN, set up by hand" "" 10.99.99.2 on_node n2 -- on_node n1
on_node n1 ip link del vx0
on_node n2 ip link del vx0
for address in $server_addresses; do
	mtu=$(in_netns n1 "$client_ns" tracepath -n "$address" 2>/dev/null |
		sed -n 's/.*pmtu \([0-9]*\).*/\1/p' | head -n 1)
	measure "overlay network, MTU ${mtu:-?}, task to task ($address)" \
		">= 0.98 of the kernel's VXLAN, unless encrypted" \
		"$address" in_netns n2 "$server_ns" -- in_netns n1 "$client_ns"
done

echo
# Find the task's address and the service's virtual IP on the unencrypted network (the one with the larger MTU).
interface_for_address() { in_netns n1 "$client_ns" ip -o route get "$1" | sed 's/.* dev \([^ ]*\).*/\1/'; }
is_unencrypted() { in_netns n1 "$client_ns" ip -o link show "$(interface_for_address "$1")" | grep -q 'mtu 1450'; }
task_address=$(for address in $server_addresses; do is_unencrypted "$address" && echo "$address"; done | head -n 1)
vip=$(ctl n1 service inspect s_server | grep -oE '10\.[0-9]+\.[0-9]+\.[0-9]+' | sort -u |
	grep -vxF "$server_addresses" |
	while read -r ip; do
		is_unencrypted "$ip" && in_netns n1 "$client_ns" curl -s -m 1 -o /dev/null "http://$ip/" && echo "$ip"
	done | head -n 1)
# Disable TIME_WAIT. Otherwise old connections would collide with new ones, and delay them by milliseconds.
in_netns n2 "$server_ns" sh -c 'echo 0 >/proc/sys/net/ipv4/tcp_max_tw_buckets'
print_row "connections: directly to the task" "$(connection_rate in_netns n1 "$client_ns" "http://$task_address/")"
print_row "connections: to the service's virtual IP" \
	"$(connection_rate in_netns n1 "$client_ns" "http://$vip/")" "<= 7 us slower than a direct connection"
print_row "connections: to the published port on the task's node" \
	"$(connection_rate nsenter --net="/run/netns/swl-$LAB" http://192.168.77.2:8080/)"
print_row "connections: to the published port on the other node" \
	"$(connection_rate nsenter --net="/run/netns/swl-$LAB" http://192.168.77.1:8080/)"
ctl n1 stack rm s >/dev/null
finish_test
