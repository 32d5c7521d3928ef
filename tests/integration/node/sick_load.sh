#!/bin/bash
# Test: slow, 1300 s
# A slow node is not a sick one. For MINUTES (20), the nodes' disk and processors are kept busy, with the default timers.
# No check may find a fault, and no task may move. tests/machines/failover does the same to a synchronous standby.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-sickload} TEST_TIER=journey
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/node/sick/site.sh
. "$integration_dir/node/sick/site.sh"
duration_s=$((${MINUTES:-20} * 60))
filler=/var/lib/swarm-lab/$LAB/filler

list_tasks() { laptop stack ps shop --format '{{.ID}} {{.Node}} {{.DesiredState}}' | sort; }
repeat() { # COMMAND
	timeout "$duration_s" sh -c "while :; do $1; done" &
	load_pids+=($!)
}

start_lab 3 3
open_site n1
start_judges n2
tasks=$(list_tasks)
load_pids=()
for ((i = 0; i < 2 * cores; i++)); do repeat :; done
repeat "dd if=/dev/zero of=$filler.1 bs=1M count=2000 conv=fsync status=none"
repeat "dd if=/dev/zero of=$filler.2 bs=1M count=2000 status=none"
repeat "dd if=/dev/zero of=$filler.3 bs=4K count=10000 oflag=dsync status=none"
background_pids+=("${load_pids[@]}")
wait "${load_pids[@]}"
echo "-- load averages: $(cut -d ' ' -f 1-3 /proc/loadavg)"

check "no task has moved" output_is "$tasks" list_tasks
check "no alert was posted" output_is "" cat posts
check "nothing needs attention" laptop status
stop_visitor
check "no visit has failed" output_is 0 grep -c failed visits
check_writer n2
finish_test
