#!/bin/bash
# Test: functional, 10 s
# Starts many replicas on one node. The agent must not crash, the first containers must be running before the last ones
# are created, and the cost per container must stay constant.
# Usage: many.sh [REPLICAS]. For timings, see tests/bench/thousand.sh.
set -uo pipefail
LAB=${LAB:-many}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
replicas=${1:-250}
# The agent holds four descriptors per container: one for the container itself, two for its DNS resolver, and one for
# its shim, which is the container's parent process.
FDS_PER_CONTAINER=4
SPARE_FDS=60 # descriptors for images, databases and connections

count_descriptors() { find "/proc/$agent_pid/fd" -type l 2>/dev/null | wc -l; }
# Each task has a sandbox, which is its network namespace.
count_sandboxes() { ls -d "$run_dir"/n1/run/net/netns/s-* 2>/dev/null | wc -l; }
# Prints the largest number of network namespaces in the mount table of any shim.
max_namespaces_per_shim() {
	local pid
	for pid in $(pgrep -P "$agent_pid" -x swarm-shim); do grep -c '/net/netns/' "/proc/$pid/mountinfo"; done |
		sort -n | tail -n 1
}
at_most() { [ "$1" -le "$2" ] || { echo "expected at most $2, found $1"; return 1; }; }
descriptors_at_most() { at_most "$(count_descriptors)" "$1"; }
count_running_replicas() { ctl n1 service ls --format '{{.Replicas}}' | cut -d/ -f1; }
any_running() { [ "$(count_running_replicas)" -ge 1 ]; }

start_lab 1 1
agent_pid=$(cat "$run_dir/n1/agent.pid")
fds_before=$(count_descriptors)
ctl n1 service create -q -d --name many --replicas "$replicas" busybox \
	sh -c 'trap "exit 0" TERM; sleep 100000 & wait' >/dev/null
check "the first tasks are running" within 20 any_running
check "at most two thirds of the tasks have a sandbox by then" \
	at_most "$(count_sandboxes)" $((replicas * 2 / 3))
check "all $replicas replicas are running" within 120 output_is "$replicas" count_running_replicas
check "the agent has not restarted" output_is "$agent_pid" pgrep -F "$run_dir/n1/agent.pid" -f swarm-agentd
check "the agent uses at most $FDS_PER_CONTAINER descriptors per container" \
	descriptors_at_most $((fds_before + FDS_PER_CONTAINER * replicas + SPARE_FDS))
check "a shim mounts only its own network namespace" output_is 1 max_namespaces_per_shim
check "the service is removed" ctl n1 service rm many
check "the tasks' sandboxes are gone" within 60 output_is 0 count_sandboxes
check "the agent has closed the tasks' descriptors" within 20 descriptors_at_most $((fds_before + SPARE_FDS))
finish_test
