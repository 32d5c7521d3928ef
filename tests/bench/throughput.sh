#!/bin/bash
# Usage: throughput.sh [OLD_BIN_DIR]
# Compares the throughput of an overlay network with that of the previous release (default: 606cefb16). One cluster has two
# nodes of each release. Their runs alternate, and each row shows the medians of ROUNDS (default 7) runs of a second.
set -uo pipefail
LAB=${LAB:-through}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(dirname "$(readlink -f "$0")")")/integration/lib.sh"
"$repo_dir/deploy/install-deps" lab peer || { echo "skipped: the required packages can't be installed"; exit 77; }
old_release=${1:-$("$integration_dir/build-release" 606cefb16)} && new_release=$(build_programs) || exit

declare -A netns
in_task() { on_node "${1%-*}" nsenter --net="${netns[$1]}" "${@:2}"; } # SERVICE COMMAND...
resolve() { in_task n1-a busybox nslookup "$1" 127.0.0.11 | awk '/^Address/ && $NF ~ /^10\./ { print $NF; exit }'; }
run() { in_task "$1" iperf3 -c "$(resolve "$2")" -t 1 -J | jq '.end.sum_received.bits_per_second / 1e9'; } # CLIENT NAME
median() { printf '%s\n' "$@" | sort -g | sed -n "$((($# + 1) / 2))p"; }
compare() { # LABEL OLD_NAME NEW_NAME
	local i old=() new=()
	for ((i = 0; i < ${ROUNDS:-7}; i++)); do old+=("$(run n1-a "$2")") new+=("$(run n3-a "$3")"); done
	awk -v label="$1" -v old="$(median "${old[@]}")" -v new="$(median "${new[@]}")" \
		'BEGIN { printf "%-36s %5.2f, now %5.2f Gbit/s: %.2f   >= 0.9\n", label, old, new, new / old }'
}

SWARM_BIN=$old_release start_lab 4 1
for n in n3 n4; do check "$n is upgraded" "$lab_script" upgrade $n "$new_release"; done
ctl n1 network create -d overlay net >/dev/null
for name in n1-a n1-b n2-b n3-a n3-b n4-b; do
	check "$name starts" ctl n1 service create -q --update-monitor 0s --init --name $name --network net \
		--constraint "node.hostname==${name%-*}" busybox sleep 9999
	netns[$name]=$(task_netns "${name%-*}" $name)
	"$lab_script" exec "${name%-*}" nsenter --net="${netns[$name]}" iperf3 -s &>/dev/null &
	background_pids+=($!) && disown
	within 10 output_matches :5201 in_task $name ss -ltn
done
echo
compare "two nodes, task to task" tasks.n2-b tasks.n4-b
compare "one node, task to task" tasks.n1-b tasks.n3-b
compare "two nodes, through a virtual IP" n2-b n4-b
compare "one node, through a virtual IP" n1-b n3-b
finish_test
