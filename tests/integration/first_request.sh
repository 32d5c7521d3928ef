#!/bin/bash
# Test: functional, 30 s
# Test first_request_latency: timing, 10 s: 3 900
# Test first_request_full: slow, 60 s: 25
# Checks that a service is reachable as soon as its deployment has converged. Existing tasks connect to the service by
# name, and an outside client connects to its published port on every node.
# Usage: first_request.sh [DEPLOYS [MAX-LATENCY-MS]]. An idle machine meets a limit of 100.
set -uo pipefail
LAB=${LAB:-first${1-}}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
n_deploys=${1:-5}
# Lost packets fail the test even without a limit, because the client (request_client.py) reports them as errors.
max_latency_ms=${2-}
export SWARM_MONITOR=0s # a deploy that lingers would hide a network that is late

cat >"$work_dir/caller.yml" <<'YML'
services:
  client: { image: busybox, command: sleep 100000, stop_grace_period: 0s, networks: [shop], deploy: { mode: global } }
networks:
  shop: { name: shop, attachable: true }
YML
# With this health check, the task does not count as running until its server is listening.
cat >"$work_dir/stack.yml" <<'YML'
services:
  web:
    image: busybox
    command: sh -c 'echo hello >/tmp/index.html; exec httpd -f -p 80 -h /tmp'
    healthcheck: { test: wget -q -O /dev/null http://127.0.0.1/, start_interval: 50ms, start_period: 5m }
    ports: ["8080:80"]
    networks: [shop]
    stop_grace_period: 0s
    deploy: { update_config: { monitor: 0s } }
networks:
  shop: { name: shop, external: true }
YML

# Starts the clients ahead of time, so that no process has to start between a deploy and its first request. Clients 1,
# 2 and 3 run in tasks on n1, n2 and n3. Client 4 connects to the published port from outside the cluster.
# Requests are written to file descriptors 11 to 14, and results are read from 21 to 24.
start_clients() {
	local n ns
	mkfifo "$work_dir"/{in,out}{1,2,3,4}
	for n in 1 2 3; do
		ns=$(task_netns n$n caller_client)
		on_node n$n nsenter --net="$ns" /usr/bin/python3 "$integration_dir/request_client.py" \
			<"$work_dir/in$n" >"$work_dir/out$n" &
		background_pids+=($!)
	done
	nsenter --net="/run/netns/swl-$LAB" /usr/bin/python3 "$integration_dir/request_client.py" <"$work_dir/in4" >"$work_dir/out4" &
	background_pids+=($!)
	exec 11>"$work_dir/in1" 12>"$work_dir/in2" 13>"$work_dir/in3" 14>"$work_dir/in4"
	exec 21<"$work_dir/out1" 22<"$work_dir/out2" 23<"$work_dir/out3" 24<"$work_dir/out4"
}
record_result() { # DESCRIPTION MILLISECONDS-OR-ERROR
	if [[ $2 =~ ^[0-9]+$ ]] && [ "$2" -le "${max_latency_ms:-$2}" ]; then
		echo "$2" >>"$work_dir/latencies"
	else
		echo "deploy $deploy_number: $1: $2" >>"$work_dir/failures"
	fi
}
deploy_and_send_requests() {
	local n reply
	ctl n1 stack deploy -q -c "$work_dir/stack.yml" s || return 1
	echo web 80 | tee /dev/fd/11 /dev/fd/12 /dev/fd/13 >/dev/null
	for n in 1 2 3; do
		echo "192.168.77.$n 8080" >&14
		read -r reply <&24
		record_result "request to the published port of n$n" "$reply"
		read -r reply <&$((20 + n))
		record_result "request by service name from n$n" "$reply"
	done
	ctl n1 stack rm s
}

start_lab 3 3
ctl n1 stack deploy -q -c "$work_dir/caller.yml" caller
start_clients
: >"$work_dir/latencies"
: >"$work_dir/failures"
for ((deploy_number = 1; deploy_number <= n_deploys; deploy_number++)); do
	deploy_and_send_requests >"$work_dir/out" 2>&1 ||
		{ record_failure "deploy $deploy_number"; cat "$work_dir/out"; break; }
done
exec 11>&- 12>&- 13>&- 14>&- # the clients exit
sort -n "$work_dir/latencies" | awk '{ ms[NR] = $1; n_slow += $1 > 100 } END {
	if (NR) printf "%d answered: median %d ms, longest %d ms, %d slower than 100 ms\n",
		NR, ms[int((NR + 1) / 2)], ms[NR], n_slow
}'
check "$n_deploys deploys: each first request is answered${max_latency_ms:+ within $max_latency_ms ms}" \
	output_is "" cat "$work_dir/failures"
finish_test
