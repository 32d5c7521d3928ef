#!/bin/bash
# Test: functional, 30 s
# In this test, containers fill the disks of three managers. When only one disk is full, the other nodes must work as
# usual. When all disks are full, it must still be possible to remove services. Error messages must say which node is
# full and which task filled it. Set MANAGERS=1 to test a single node.
set -uo pipefail
LAB=${LAB:-fulldisk}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
n_managers=${MANAGERS:-3}

state_dir() { echo "/var/lib/swarm-lab/$LAB/$1"; }
for i in $(seq "$n_managers"); do
	mkdir -p "$(state_dir "n$i")"
	mount -t tmpfs -o size=250m,mode=711 state "$(state_dir "n$i")"
done
free_kib() { df --output=avail -k "$(state_dir "$1")" | tail -n 1; }
is_full() { local n; for n; do [ "$(free_kib "$n")" -lt 4 ] || return 1; done; }
has_room() { local n; for n; do [ "$(free_kib "$n")" -gt 90000 ] || return 1; done; }
start_disk_filler() { # NAME ARGS...: creates a service whose tasks keep filling the disk
	ctl n1 service create -q -d --name "$1" --stop-grace-period 100ms "${@:2}" busybox \
		sh -c 'cat /dev/zero >/big; while :; do cat /dev/zero >>/big; sleep 0.1; done' >/dev/null
}

start_lab "$n_managers" "$n_managers"
all_nodes=$(seq -f 'n%g' "$n_managers")
ctl n1 service create -q -d --name steady busybox sleep 100000 >/dev/null
check "an unrelated service is running" within 10 has_running_tasks n1 steady 1

echo "== one disk is full"
start_disk_filler greedy --constraint node.hostname==n1
check "a task fills the disk on n1" within 20 is_full n1
check "the node reports its full disk" within 3 \
	output_matches "disk on node n1 is full: task greedy[.]1 takes up" ctl n1 node inspect n1
check "node df works there, and names the container" output_matches "^n1 +container +greedy[.]1[.].*MB" ctl n1 node df n1
if [ "$n_managers" -gt 1 ]; then
	check "the cluster still accepts writes" \
		ctl n1 service create -q -d --name more busybox sleep 100000
	check "a new task runs" within 10 has_running_tasks n1 more 1
	ctl n1 service rm more >/dev/null
fi

echo "== all disks are full"
[ "$n_managers" = 1 ] || start_disk_filler everywhere --mode global
# shellcheck disable=SC2086
check "tasks fill all disks" within 30 is_full $all_nodes
new_service_is_refused() {
	output_matches "disk on node n[1-3] is full: task (greedy|everywhere)" \
		ctl n1 service create -q -d --name more busybox sleep 100000
}
check "a new service is refused, and the error names the node and the task" within 5 new_service_is_refused
[ "$n_managers" = 1 ] || check "the global service that filled all disks can be removed" \
	ctl n1 service rm everywhere
check "the service that filled n1's disk is removed" \
	ctl n1 service rm greedy
# shellcheck disable=SC2086
check "space is freed afterward" within 15 has_room $all_nodes
check "a new service is accepted" within 5 ctl n1 service create -q -d --name again busybox sleep 100000
check "the new service is running" within 10 has_running_tasks n1 again 1
check "the unrelated service is still running" has_running_tasks n1 steady 1

finish_test
