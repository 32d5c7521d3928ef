#!/bin/bash
# Test: functional, 160 s
# Test address_change_full: slow, 200 s: 4
# Tests that the cluster recovers when hosts "move" (change their addresses), as happens with DHCP. First the managers
# move one at a time, while writes continue. Then two managers swap addresses, and a host moves without a reboot.
# In the last two sections, all nodes move at once. They find each other again either through a host name given with
# --manager, or through `swarmctl rejoin`.
set -uo pipefail
LAB=${LAB:-moved${1-}}
export SWARM_ADVERTISE=eth0 # deploy/lab passes this to init and join as the address to advertise
. "$(dirname "$(readlink -f "$0")")/lib.sh"

count_reachable_managers() { # NODE: prints how many managers the node considers reachable
	ctl "$1" node ls --format '{{.Hostname}} {{.ManagerStatus}}' | grep -cwiE 'leader|reachable'
}
is_listed_at() { # NODE LAST-OCTET [VIA-NODE]: succeeds if the cluster lists the node at that address
	output_matches "\"Addr\": \"192.168.77.$2\"" ctl "${3:-n1}" node inspect "$1" &&
		output_matches "\"Addr\": \"192.168.77.$2:2377\"" ctl "${3:-n1}" node inspect "$1"
}
move_without_reboot() { # NODE LAST-OCTET: changes the address and restarts the agent; peers are not notified
	on_node "$1" ip -4 addr flush dev eth0
	on_node "$1" ip addr add "192.168.77.$2/24" dev eth0
	on_node "$1" ip route replace default via 192.168.77.254
	"$lab_script" kill "$1" agent
	echo "$2" >"$run_dir/$1/last-octet"
	"$lab_script" start "$1"
}
n_writes=0
write_succeeds() { # NODE: creates a config through the node; the write may have to wait for an election
	n_writes=$((n_writes + 1))
	echo $n_writes >"$work_dir/config"
	ctl "$1" config create "c$n_writes" "$work_dir/config"
}
all_nodes_are_ready() { output_is 4 eval "ctl n1 node ls --format '{{.Status}}' | grep -c Ready"; }

start_lab 4 3
check "a service is created" ctl n1 service create -q --name web --init --replicas 2 --publish 8080:80 busybox \
	sh -c 'hostname >/tmp/index.html; exec httpd -f -p 80 -h /tmp'

echo "== nodes move one by one"
for i in 1 2 3; do
	"$lab_script" move n$i=$((i + 10))
	check "n$i has moved" within 20 is_listed_at n$i $((i + 10)) n$((i % 3 + 1))
	check "all managers are reachable" within 15 output_is 3 count_reachable_managers n$((i % 3 + 1))
	check "a write succeeds" write_succeeds n$i
done
check "the worker moves too" "$lab_script" move n4=14
check "all nodes are ready" within 15 all_nodes_are_ready

echo "== two managers swap their addresses"
"$lab_script" move n1=12 n2=11
check "the cluster has n1's new address" within 20 is_listed_at n1 12 n3
check "the cluster has n2's new address" within 20 is_listed_at n2 11 n3
check "all managers are reachable" within 15 output_is 3 count_reachable_managers n3
check "a write succeeds" write_succeeds n1

echo "== a host changes its address without a reboot"
move_without_reboot n3 33
check "both the agent and the manager use the new address" within 20 is_listed_at n3 33
check "all managers are reachable" within 15 output_is 3 count_reachable_managers n1
check "a write succeeds" write_succeeds n3
check "all nodes are ready" within 15 all_nodes_are_ready

echo "== a worker moves, and then the leader changes"
# A manager may still have a session that uses the worker's old address. The new leader must not restore that address.
# The worker picks its manager at random, so the test is repeated as often as the script's argument says.
for octet in $(seq 34 $((33 + ${1:-1}))); do
	move_without_reboot n4 $octet
	has_new_address=(output_matches "\"Addr\": \"192.168.77.$octet\"" ctl n1 node inspect n4)
	check "the worker has moved" within 20 "${has_new_address[@]}"
	"$lab_script" kill "$(current_leader)" manager
	check "a write succeeds" within 20 write_succeeds n1
	check "all managers are reachable" within 15 output_is 3 count_reachable_managers n1
	check "the worker keeps its new address" within 5 "${has_new_address[@]}"
done

echo "== all nodes move at once and find a manager by name"
echo "192.168.77.42 swarm.example.org" >>"$run_dir/hosts" # the address that n2 is about to get
SWARM_AGENT_OPTIONS="--manager swarm.example.org" "$lab_script" move n1=41 n2=42 n3=43 n4=44
for i in 1 2 3; do check "n$i has moved" within 30 is_listed_at n$i 4$i n$i; done
check "a write succeeds" write_succeeds n1
check "all nodes are ready" within 20 all_nodes_are_ready

echo "== all nodes move at once and rejoin manually"
"$lab_script" move n1=51 n2=52 n3=53 n4=54
for i in 1 3 4; do check "n$i is told n2's new address" ctl n$i rejoin 192.168.77.52; done
for i in 1 2 3; do check "n$i has moved" within 30 is_listed_at n$i 5$i n$i; done
check "a write succeeds" write_succeeds n3
check "all nodes are ready" within 20 all_nodes_are_ready
check "the service is running" within 30 has_running_tasks n1 web 2
finish_test
