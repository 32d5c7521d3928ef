#!/bin/bash
# Measures how the time to start tasks grows with the size of their overlay network, on one node.
# REPLICAS (default 1000) and SERVICES (default 300) set the large sizes. Each is compared with a tenth of it.
set -uo pipefail
LAB=${LAB:-scale}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(dirname "$(readlink -f "$0")")")/integration/lib.sh"
replicas=${REPLICAS:-1000} services=${SERVICES:-300}
declare -A ms

now_ms() { echo $((${EPOCHREALTIME/[.,]/} / 1000)); }
print_row() { printf '%-58s %12s   %s\n' "$1" "$2" "${3:-}"; }
print_ratio() { print_row "$1" "$(awk "BEGIN { printf \"%.2f\", ${ms[$2]} / ${ms[$3]} }")" "<= $4"; } # LABEL KEY KEY TARGET
timed() { # KEY COMMAND...
	local start
	start=$(now_ms)
	"${@:2}" >"$work_dir/out" 2>&1 || record_failure "$1: $(tail -n 3 "$work_dir/out")"
	ms[$1]=$(($(now_ms) - start))
}
measure() { timed "$1" "${@:3}" && print_row "$2" "${ms[$1]} ms"; } # KEY LABEL COMMAND...
create() { ctl n1 service create -q --update-monitor 0s --init --name "$1" --replicas "$2" "${@:3}" busybox sleep 9999; }
deploy() { # N_SERVICES
	{
		echo "networks: {net: {external: true}}"
		echo "services:"
		seq -f "  s%.0f: {image: busybox, command: sleep 9999, init: true, networks: [net], deploy: {update_config: {monitor: 0s}}}" "$1"
	} >"$work_dir/stack.yml"
	ctl n1 stack deploy -q -c "$work_dir/stack.yml" s
}
create_each() { # N_SERVICES OPTION...
	local i
	for ((i = 1; i < $1; i++)); do create "s$i" 1 -d "${@:2}" || return; done
	create last 1 "${@:2}" && within 600 output_lacks '0/1' ctl n1 service ls
}
measure_one_more() { # KEY LABEL: the median of five
	local i times=()
	for i in 1 2 3 4 5; do
		timed "$1" create "one$i" 1 --network net
		times+=("${ms[$1]}")
	done
	ms[$1]=$(printf '%s\n' "${times[@]}" | sort -n | sed -n 3p)
	print_row "$2" "${ms[$1]} ms"
}
# The kernel frees namespaces in the background, which would slow the next measurement.
remove_all() {
	local names
	mapfile -t names < <(ctl n1 service ls -q)
	ctl n1 service rm "${names[@]}" >/dev/null
	within 600 output_is gate ls "$run_dir/n1/run/net/netns" || record_failure "namespaces were left behind"
	sleep 3
}

start_lab 1 1
echo
ctl n1 image pull -q busybox >/dev/null
ctl n1 network create -d overlay net >/dev/null
measure_one_more alone "one task on an empty node"
remove_all
measure few "$((replicas / 10)) tasks on an overlay" create many $((replicas / 10)) --network net
remove_all
measure bare "$replicas tasks without a network" create many "$replicas"
remove_all
measure many "$replicas tasks on an overlay" create many "$replicas" --network net
measure_one_more beside "one more task"
print_row "the agent's peak memory" \
	"$(awk '/^VmHWM/ { printf "%.0f MiB", $2 / 1024 }' "/proc/$(cat "$run_dir/n1/agent.pid")/status")" "<= 64 MiB"
remove_all
print_ratio "ten times the tasks" many few 15
print_ratio "with the overlay, to without" many bare 1.5
print_ratio "one more task, to one on an empty node" beside alone 3

echo
measure few "$((services / 10)) services on an overlay" create_each $((services / 10)) --network net
remove_all
measure bare "$services services without a network" create_each "$services"
remove_all
measure many "$services services on an overlay" create_each "$services" --network net
remove_all
print_ratio "ten times the services" many few 15
print_ratio "with the overlay, to without" many bare 1.5

echo
measure few "a Compose file with $((services / 10)) services" deploy $((services / 10))
remove_all
measure many "a Compose file with $services services" deploy "$services"
remove_all
print_ratio "ten times the services" many few 15
finish_test
