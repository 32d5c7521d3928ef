#!/bin/bash
# Measures the Docker API: swarm-dockerd's memory use, the time to list many tasks, and the time to list many services.
# For comparison, the services are also listed with Docker's own daemon.
# SERVICES (default 1000) and TASKS (default 10000) set how many services and tasks are created.
# Each line of output shows what is measured, the result, and the target, if there is one.
#
# These helpers come from integration/lib.sh and integration/api/lib.sh:
#   start_lab NODES MANAGERS    starts the "lab", a cluster of nodes n1, n2, ... on this host
#   ctl NODE ARGUMENT...        runs swarmctl on the node
#   within SECONDS COMMAND...   retries the command until it succeeds
#   api PATH [CURL-OPTION...]   sends a request to the Docker API
set -uo pipefail
LAB=${LAB:-benchapi}
. "$(dirname "$(dirname "$(readlink -f "$0")")")/integration/lib.sh"
. "$integration_dir/api/lib.sh"
n_services=${SERVICES:-1000} n_tasks=${TASKS:-10000}

print_row() { printf '%-58s %12s   %s\n' "$1" "$2" "${3:-}"; }
median_ms() { # COMMAND...
	local start_ns
	for _ in 1 2 3 4 5; do
		start_ns=$(date +%s%N)
		"$@" >/dev/null || echo "$* failed" >&2
		echo "$((($(date +%s%N) - start_ns) / 1000000)) ms"
	done | sort -n | sed -n 3p
}
swarm_dockerd_memory() { # FIELD: prints a memory figure from /proc, such as VmRSS
	awk -v key="$1:" '$1 == key { printf "%.1f MiB", $2 / 1024 }' \
		"/proc/$(swarm_dockerd_pid n1)/"{status,smaps_rollup}
}
measure_service_ls() { # DAEMON-NAME: creates the services, and measures how long it takes to list them
	api "/services/create?n=[1-$n_services]" -H 'Content-Type: application/json' \
		-d '{"Mode":{"Replicated":{"Replicas":0}},"TaskTemplate":{"ContainerSpec":{"Image":"busybox"}}}' >/dev/null
	print_row "docker service ls, $(count_lines docker_cli service ls -q) services: $1" \
		"$(median_ms docker_cli service ls)"
}

start_lab 2 1 --empty
ctl n1 init --skip-check clock >/dev/null
docker_cli info >/dev/null
print_row "swarm-dockerd when idle: its share of memory (PSS)" "$(swarm_dockerd_memory Pss)" "<= 4 MiB"
print_row "swarm-dockerd when idle: including shared pages (RSS)" "$(swarm_dockerd_memory VmRSS)"

# No node matches the constraint, so no containers are started.
docker_cli network create -d overlay --subnet 10.64.0.0/16 net >/dev/null
docker_cli service create -d --name many --replicas "$n_tasks" --network net -e A=1 --constraint node.hostname==none \
	busybox sleep 1 >/dev/null
count_pending() { count_lines ctl n1 service ps -q -f current-state=pending many; }
within 120 output_is "$n_tasks" count_pending
print_row "GET /tasks, $(api /tasks | jq length) tasks" "$(median_ms api /tasks)" "<= 1000 ms"
print_row "swarm-dockerd's peak memory" "$(swarm_dockerd_memory VmHWM)" "<= 60 MiB"
ctl n1 service rm many >/dev/null
measure_service_ls swarm

export DOCKER_HOST=unix://$work_dir/docker.sock
on_node n2 setsid dockerd --data-root "$work_dir/data" --exec-root "$work_dir/exec" --pidfile "$work_dir/pid" -H "$DOCKER_HOST" >/dev/null 2>&1 </dev/null &
within 60 docker_cli swarm init --advertise-addr 192.168.77.2 &&
	measure_service_ls "Docker $(docker_cli version -f '{{.Server.Version}}')"
kill "$(cat "$work_dir/pid")"
within 60 test ! -e "$work_dir/pid"
finish_test
