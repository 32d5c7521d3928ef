#!/bin/bash
# Starts a thousand containers of one service on one node, then adds a hundred stacks, each with a network and a
# port. Measures time and memory use, to show whether any cost grows faster than the number of containers.
# The environment variables REPLICAS (default 1000) and STACKS (default 100) set those two numbers. If NETWORK is set,
# the service joins that network.
# Each line of output shows what is measured, the result, and the target, if there is one.
#
# These helpers come from integration/lib.sh:
#   start_lab NODES MANAGERS    starts the "lab", a cluster of nodes n1, n2, ... on this host
#   ctl NODE ARGUMENT...        runs swarmctl on the node
set -uo pipefail
LAB=${LAB:-thousand}
. "$(dirname "$(dirname "$(readlink -f "$0")")")/integration/lib.sh"
replicas=${REPLICAS:-1000} stacks=${STACKS:-100}

now_ms() { echo $(($(date +%s%N) / 1000000)); }
print_row() { printf '%-58s %12s   %s\n' "$1" "$2" "${3:-}"; }
cpu_ms() { awk '{ print ($14 + $15) * 10 }' "/proc/$1/stat"; } # PID
sum_running_replicas() { # PATTERN
	ctl n1 service ls --format '{{.Name}} {{.Replicas}}' 2>/dev/null |
		awk -v n="$1" '$1 ~ n { split($2, r, "/"); s += r[1] } END { print s + 0 }'
}
# wait_until_running PATTERN COUNT: waits until the matching services have COUNT running tasks, then prints the current
# time. Each poll costs as much CPU time as starting a container, so polls are infrequent.
wait_until_running() {
	until [ "$(sum_running_replicas "$1")" -ge "$2" ]; do sleep "$([ "$2" = 1 ] && echo 0.02 || echo 0.5)"; done
	now_ms
}

start_lab 1 1
echo
ctl n1 image pull -q busybox >/dev/null 2>&1
agent_pid=$(cat "$run_dir/n1/agent.pid") manager_pid=$(cat "$run_dir/n1/run/manager.pid")
agent_cpu_before=$(cpu_ms "$agent_pid") manager_cpu_before=$(cpu_ms "$manager_pid")
start_ms=$(now_ms)
ctl n1 service create -q -d --name many --replicas "$replicas" ${NETWORK:+--network "$NETWORK"} busybox \
	sh -c 'trap "exit 0" TERM; sleep 100000 & wait' >/dev/null
print_row "$replicas containers of one service: the first is running" \
	"$(($(wait_until_running many 1) - start_ms)) ms" "<= 500 ms"
print_row "all are running" "$(($(wait_until_running many "$replicas") - start_ms)) ms" \
	"<= 25000 ms on 2 cores"
print_row "CPU time: agent, manager" \
	"$(($(cpu_ms "$agent_pid") - agent_cpu_before)), $(($(cpu_ms "$manager_pid") - manager_cpu_before)) ms"
print_row "the agent's open file descriptors" "$(find "/proc/$agent_pid/fd" -type l | wc -l)"
print_row "the agent's memory use" "$(awk '/^VmRSS/ { printf "%.0f MiB", $2 / 1024 }' "/proc/$agent_pid/status")"

for ((i = 1; i <= stacks; i++)); do
	cat >"$work_dir/s$i.yml" <<YML
services:
  web:
    image: busybox
    command: sh -c 'trap "exit 0" TERM; sleep 100000 & wait'
    ports: ["$((20000 + i)):80"]
    deploy: { update_config: { monitor: 0s } }
YML
done
start_ms=$(now_ms)
for ((i = 1; i <= stacks; i++)); do ctl n1 stack deploy -q -d -c "$work_dir/s$i.yml" "s$i" >/dev/null; done
print_row "$stacks stacks with a network and a port each: all running" \
	"$(($(wait_until_running '^s[0-9]+_web' "$stacks") - start_ms)) ms"
if [ "$stacks" != 0 ]; then
	start_ms=$(now_ms)
	ctl n1 stack rm $(seq -f 's%.0f' "$stacks") >/dev/null
	print_row "the $stacks stacks are removed" "$(($(now_ms) - start_ms)) ms"
fi
start_ms=$(now_ms)
ctl n1 service rm many >/dev/null
until [ "$(count_containers n1)" = 0 ]; do sleep 0.1; done
print_row "the $replicas containers are removed" "$(($(now_ms) - start_ms)) ms" "<= 8000 ms"
finish_test
