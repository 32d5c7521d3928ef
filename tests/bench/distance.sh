#!/bin/bash
# Measures write latency and counts elections when the round-trip time between managers is 240 ms.
# Each line of output shows what is measured, the result, and the target, if there is one.
#
# These helpers come from integration/lib.sh:
#   start_lab NODES MANAGERS    starts the "lab", a cluster of nodes n1, n2, ... on this host
#   ctl NODE ARGUMENT...        runs swarmctl on the node
#   check TITLE COMMAND...      passes if the command succeeds
#   within SECONDS COMMAND...   retries the command until it succeeds
set -uo pipefail
LAB=${LAB:-distance}
. "$(dirname "$(dirname "$(readlink -f "$0")")")/integration/lib.sh"
n_writes=${WRITES:-200}

print_row() { printf '%-64s %14s   %s\n' "$1" "$2" "${3:-}"; }
count_elections() { cat "$run_dir"/n*/agent.log | grep -c '"event":"leading"'; }
latency_sum_and_count() { # NODE
	on_node "$1" curl -s http://127.0.0.1:9323/metrics | awk '/latency_seconds_(sum|count)/ { printf "%s ", $2 }'
}
connect_time_s() { on_node n1 curl -s -o /dev/null -w '%{time_connect}\n' http://192.168.77.2:2377; }

start_lab 3 3
# Each node's link delays packets by 60 ms. A packet crosses two links, so a round trip takes 240 ms.
for n in n1 n2 n3; do check "$n gets a slow link" "$lab_script" slow $n 60; done
check "the cluster accepts a write over the slow links" within 60 ctl n1 config create first "$0"
print_row "round trip" \
	"$({ connect_time_s; connect_time_s; connect_time_s; } | sort -n |
		awk 'NR == 1 { printf "%.0f ms", $1 * 1000 }')"
leader_node=$(current_leader) elections_before=$(count_elections) start_s=$SECONDS
latency_before=$(latency_sum_and_count "$leader_node")
for ((i = 0; i < n_writes; i++)); do ctl "$leader_node" config create "c$i" "$0" >/dev/null; done
print_row "time to commit a write, mean of $n_writes writes" \
	"$(awk '{ printf "%.0f ms", ($3 - $1) / ($4 - $2) * 1000 }' \
		<<<"$latency_before $(latency_sum_and_count "$leader_node")")" \
	"one round trip"
print_row "elections in those $((SECONDS - start_s)) s" $(($(count_elections) - elections_before)) 0
finish_test
