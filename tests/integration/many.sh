#!/bin/bash
# Test: functional, 20 s
# Test many_full: slow, 60 s: 250
# Starts many replicas on one node. The agent must not crash, the first containers must be running before the last ones
# are created, and the cost per container must stay constant.
# Usage: many.sh [REPLICAS]. For timings, see tests/bench/scale.sh.
set -uo pipefail
LAB=${LAB:-many${1:-}}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
replicas=${1:-$((60 + 10 * cores))} # more than SPARE_FDS, and several times as many as the agent starts at once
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
count_sandboxes_at_first_start() {
	local time
	time=$(ctl n1 service logs --raw -t many | sed -n '1s/ .*//p') && [ -n "$time" ] || return
	find "$run_dir/n1/run/net/netns" -name 's-*' ! -newermt "$time" | grep -c . | grep -vx 0
}

start_lab 1 1
agent_pid=$(cat "$run_dir/n1/agent.pid")
fds_before=$(count_descriptors)
ctl n1 service create -q -d --name many --replicas "$replicas" busybox \
	sh -c 'trap "exit 0" TERM; echo up; sleep 100000 & wait' >/dev/null
check "all $replicas replicas are running" within 120 output_is "$replicas" count_running_replicas
check "at most two thirds of the tasks had a sandbox when the first one ran" \
	at_most "$(count_sandboxes_at_first_start)" $((replicas * 2 / 3))
check "the agent has not restarted" output_is "$agent_pid" pgrep -F "$run_dir/n1/agent.pid" -f swarm-agentd
check "the agent uses at most $FDS_PER_CONTAINER descriptors per container" \
	descriptors_at_most $((fds_before + FDS_PER_CONTAINER * replicas + SPARE_FDS))
check "a shim mounts only its own network namespace" output_is 1 max_namespaces_per_shim
check "the service is removed" ctl n1 service rm many
check "the tasks' sandboxes are gone" within 60 output_is 0 count_sandboxes
check "the agent has closed the tasks' descriptors" within 20 descriptors_at_most $((fds_before + SPARE_FDS))
finish_test
