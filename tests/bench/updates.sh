#!/bin/bash
# Counts how many requests to a published port fail while a service is updated or scaled, and while a node is drained.
# Also measures how long updates take. The requests are spread over all nodes, and each uses a new connection. The
# service has a health check, since without one a task would get connections before its server is listening.
# UPDATES (default 100) is the number of updates, and RATE (default 1000) is the number of requests per second.
# CLIENT_PORTS narrows the clients' range of source ports; with "20000 22000", each port is reused within seconds.
# Each line of output shows what is measured, the result, and the target, if there is one.
#
# These helpers come from integration/lib.sh:
#   start_lab NODES MANAGERS    starts the "lab", a cluster of nodes n1, n2, ... on this host
#   ctl NODE ARGUMENT...        runs swarmctl on the node
#   within SECONDS COMMAND...   retries the command until it succeeds
#   has_running_tasks NODE SERVICE COUNT
#                               succeeds if NODE reports that the service has COUNT running tasks
set -uo pipefail
LAB=${LAB:-rollouts}
. "$(dirname "$(dirname "$(readlink -f "$0")")")/integration/lib.sh"
n_updates=${UPDATES:-100} requests_per_s=${RATE:-1000}

now_ms() { echo $(($(date +%s%N) / 1000000)); }
print_row() { printf '%-64s %14s   %s\n' "$1" "$2" "${3:-}"; }

print_stack_file() { # REPLICAS ORDER
	cat <<YML
services:
  web:
    image: nginx
    ports: ["8080:80"]
    healthcheck: { test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1/"], interval: 2s, start_period: 10s, start_interval: 100ms }
    deploy:
      replicas: $1
      update_config: { order: $2, monitor: 100ms }
YML
}

# Reports client connections that stay open for two seconds; a request normally takes milliseconds. To show where the
# reply was lost, prints the connection's conntrack entries on each node and in each node's "gate" (the network
# namespace that handles traffic to published ports).
report_stalled_connections() {
	local n conn port
	local -A old_counts=() counts # connection -> number of consecutive polls that have seen it
	while [ -e "$work_dir/watching" ]; do
		counts=()
		for conn in $(nsenter --net="/run/netns/swl-$LAB" \
			ss -Htan state connected exclude time-wait '( dport = :8080 )' | awk '{ print $4 ">" $5 }'); do
			counts[$conn]=$((${old_counts[$conn]:-0} + 1))
			[ "${counts[$conn]}" = 5 ] || continue
			port=${conn%%>*} port=${port##*:}
			echo "     stalled: $conn"
			for n in n1 n2 n3; do
				on_node $n conntrack -L 2>/dev/null | grep "port=$port " | sed "s/^/       $n: /"
				on_node $n nsenter --net="$run_dir/$n/run/net/netns/gate" conntrack -L 2>/dev/null |
					grep "port=$port " | sed "s/^/       $n, gate: /"
			done
		done
		old_counts=()
		for conn in "${!counts[@]}"; do old_counts[$conn]=${counts[$conn]}; done
		sleep 0.5
	done
}

client_pids=()
start_clients() {
	local n
	client_pids=()
	for n in 1 2 3; do
		nsenter --net="/run/netns/swl-$LAB" hey -z 3600s -c 10 -q $((requests_per_s / 30)) -disable-keepalive -t 10 \
			"http://192.168.77.$n:8080/" >"$work_dir/hey$n" 2>&1 &
		client_pids+=($!)
	done
	touch "$work_dir/watching"
	report_stalled_connections >"$work_dir/stalled" 2>/dev/null &
	watcher_pid=$!
	sleep 1
}
# stop_clients LABEL: reports how many requests failed. The load generator, hey, does not count requests that are in
# flight when it is stopped.
stop_clients() {
	local pid
	sleep 1
	for pid in "${client_pids[@]}"; do kill -INT "$pid" && wait "$pid"; done
	rm "$work_dir/watching"
	wait "$watcher_pid"
	print_row "$1" "$(awk '
		FNR == 1 { in_errors = 0 }
		/responses$/ { total += $2; if ($1 != "[200]") failed += $2 }
		/^Error distribution/ { in_errors = 1 }
		in_errors && /^  \[/ { gsub(/[][]/, "", $1); failed += $1; total += $1 }
		END { printf "%d of %d", failed, total }' "$work_dir"/hey?)" "target: 0 failed"
	grep -h -A5 '^Error distribution' "$work_dir"/hey? | grep '^  \[' | sort | uniq -c | sed 's/^/     /'
	cat "$work_dir/stalled"
}

start_lab 3 3
nsenter --net="/run/netns/swl-$LAB" sysctl -qw net.ipv4.ip_local_port_range="${CLIENT_PORTS:-1024 65535}" net.ipv4.tcp_tw_reuse=1
echo
for scenario in "3 stop-first" "1 start-first"; do
	# shellcheck disable=SC2086
	print_stack_file $scenario >"$work_dir/s.yml"
	ctl n1 stack deploy -q -c "$work_dir/s.yml" s >/dev/null || record_failure "the deploy failed"
	within 10 has_running_tasks n1 s_web "${scenario% *}"
	start_clients
	start_ms=$(now_ms)
	for ((i = 1; i <= n_updates; i++)); do
		ctl n1 service update -q --env-add "N=$i" s_web >/dev/null 2>"$work_dir/err" ||
			{ echo "     update $i: $(tail -n 1 "$work_dir/err")"; }
	done
	stop_clients "$n_updates updates, replicas=${scenario% *}, ${scenario#* } ($(($(now_ms) - start_ms)) ms)"
done

print_stack_file 3 start-first >"$work_dir/s.yml"
ctl n1 stack deploy -q -c "$work_dir/s.yml" s >/dev/null
start_clients
for n in 6 3 9 1 3; do ctl n1 service scale s_web=$n >/dev/null || record_failure "scaling to $n failed"; done
stop_clients "scaling to 6, 3, 9, 1 and 3 replicas"
start_clients
ctl n1 node update --availability drain --wait n2 >/dev/null 2>&1
within 20 output_is "" \
	sh -c "'$lab_script' ctl n1 service ps s_web --filter desired-state=running --format '{{.Node}}' | grep -x n2"
stop_clients "draining a node"
ctl n1 node update --availability active n2 >/dev/null 2>&1
ctl n1 stack rm s >/dev/null

cat >"$work_dir/t.yml" <<'YML'
services:
  web:
    image: busybox
    command: sh -c 'trap "exit 0" TERM; sleep 100000 & wait'
    networks: [x]
    deploy: { replicas: 20, update_config: { monitor: 0s } }
networks: { x: }
YML
ctl n1 stack deploy -q -c "$work_dir/t.yml" t >/dev/null
for parallelism in 1 5; do
	start_ms=$(now_ms)
	ctl n1 service update -q --update-parallelism $parallelism --env-add "P=$parallelism" t_web >/dev/null 2>&1
	print_row "update of 20 replicas on an overlay, parallelism $parallelism" "$(($(now_ms) - start_ms)) ms" \
		"$([ $parallelism = 1 ] && echo '<= 4000 ms')"
done
ctl n1 stack rm t >/dev/null
finish_test
