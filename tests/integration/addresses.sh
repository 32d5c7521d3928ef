#!/bin/bash
# Test: functional, 40 s
# Tests subnets and addresses chosen by the user, and the errors for invalid ones. Also tests internal and bridge
# networks, and the network modes "host" and "none".
#
# These helpers come from lib.sh:
#   start_lab NODES MANAGERS    starts the "lab", a cluster of nodes n1, n2, ... on this host
#   ctl NODE ARGUMENT...        runs swarmctl on the node
#   check TITLE COMMAND...      passes if the command succeeds
set -uo pipefail
LAB=${LAB:-address}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
start_lab 2 1

deploy() { # NAME: reads a stack file from standard input and deploys it
	cat >"$work_dir/$1.yml"
	ctl n1 stack deploy -c "$work_dir/$1.yml" "$1"
}
# in_task_netns NODE SERVICE COMMAND...: runs the command in the network namespace of the service's task on the node.
in_task_netns() {
	local node=$1 ns
	ns=$(task_netns "$1" "$2")
	shift 2
	"$lab_script" exec "$node" nsenter --net="$ns" "$@"
}
task_address() { in_task_netns "$1" "$2" ip -o -4 addr show dev eth0 | awk '{ print $4 }'; } # NODE SERVICE

echo "== subnets"
check "a stack with its own subnet is deployed" deploy subnet <<'YML'
services:
  fixed:
    image: busybox
    command: sleep 100000
    init: true
    networks: { net: { ipv4_address: 10.77.0.50 } }
    deploy: { replicas: 2 }
  dynamic:
    image: busybox
    command: sleep 100000
    init: true
    networks: [net]
    deploy: { placement: { constraints: [node.hostname == n1] } }
networks:
  net: { ipam: { config: [ { subnet: 10.77.0.0/24, gateway: 10.77.0.254 } ] }, driver_opts: { com.docker.network.driver.mtu: "1300" } }
YML
fixed_addresses() { for n in n1 n2; do task_address $n subnet_fixed; done | sort | tr '\n' ' '; }
check "one replica gets the requested address, and the other gets the next address" \
	output_is "10.77.0.50/24 10.77.0.51/24 " fixed_addresses
check "a task without a fixed address gets one in the subnet" \
	output_matches '^10\.77\.0\.' task_address n1 subnet_dynamic
check "the network has the requested MTU" \
	output_matches 'mtu 1300 ' in_task_netns n1 subnet_dynamic ip -o link show eth0
check "scaling to more tasks than the subnet can hold is refused" \
	output_matches "10.77.0" not ctl n1 service scale -d subnet_fixed=300
check "the service is updated" ctl n1 service update --force subnet_fixed
check "the addresses are unchanged" within 10 output_is "10.77.0.50/24 10.77.0.51/24 " fixed_addresses

echo "== subnets that the hosts use"
check "an overlap with a node's routes is refused" \
	output_matches 'overlaps the route to 192.168.77.0/24 on node n' \
	not ctl n1 network create --subnet 192.168.0.0/16 invalid
check "an overlap with the egress subnet is refused" \
	output_matches 'overlaps the route to 172.18.0.0/16' not ctl n1 network create --subnet 172.18.4.0/24 invalid

echo "== kinds of networks: internal, bridge, host and none"
check "a stack that uses all four kinds is deployed" deploy kinds <<'YML'
services:
  internal: { image: busybox, command: sleep 100000, networks: [internal_net], deploy: { mode: global } }
  bridged: { image: busybox, command: sleep 100000, networks: [bridge_net], deploy: { mode: global } }
  host: { image: busybox, command: sleep 100000, network_mode: host, deploy: { placement: { constraints: [node.hostname == n1] } } }
  none: { image: busybox, command: sleep 100000, network_mode: none, deploy: { placement: { constraints: [node.hostname == n1] } } }
networks:
  internal_net: { internal: true }
  bridge_net: { driver: bridge }
YML
check "internal: there is no egress route" \
	output_matches "Network is unreachable" not in_task_netns n1 kinds_internal ip route get 192.168.77.254
connect_to_n2() { # SERVICE SECONDS: no task listens, so a task that can be reached refuses the connection
	in_task_netns n1 "$1" curl -sv --noproxy '*' -m "$2" "http://$(task_address n2 "$1" | cut -d/ -f1):9/"
}
check "internal: the other node's task is reachable" output_matches "Connection refused" not connect_to_n2 kinds_internal 60
check "bridge: the other node's task is unreachable" \
	output_matches "timed out|timeout|No route to host" not connect_to_n2 kinds_bridged 3
check "bridge: there is an egress route" in_task_netns n1 kinds_bridged ip route get 192.168.77.254
task_pid() { list_containers "$1" | awk -v id="$2" 'index($1, id) { print $2; exit }'; } # NODE TASK-ID
host_task_id=$(ctl n1 service ps kinds_host --no-trunc -q | head -n 1)
none_task_id=$(ctl n1 service ps kinds_none --no-trunc -q | head -n 1)
check "host: the task shares the node's network" \
	test "$(stat -Lc %i "/proc/$(task_pid n1 "$host_task_id")/ns/net")" = "$(stat -Lc %i "/run/netns/swl-$LAB-n1")"
check "none: the task has only a loopback interface" \
	test "$(nsenter --net="/proc/$(task_pid n1 "$none_task_id")/ns/net" ls /proc/net/dev >/dev/null &&
		nsenter --net="/proc/$(task_pid n1 "$none_task_id")/ns/net" ip -o link | wc -l)" = 1
finish_test
