#!/bin/bash
# Test: functional, 60 s
# Two of three managers are lost. A single command on the third manager recovers the cluster.
# The variable ROUNDS (default: 1) sets the number of repetitions.
set -uo pipefail
LAB=${LAB:-recover}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

cat >"$work_dir/stack.yml" <<'YML'
services:
  web:
    image: busybox
    command: sh -c 'mkdir /www; echo here >/www/index.html; exec httpd -f -p 80 -h /www'
    ports: ["8080:80"]
    deploy: { replicas: 4, placement: { max_replicas_per_node: 1 } }
YML
port_answers_on() { # NODE...: succeeds if each node answers on its published port
	local node
	for node; do on_node "$node" curl -fsS -m 3 "http://192.168.77.${node#n}:8080/" | grep -q here || return; done
}
count_managers() { ctl n1 node ls --format '{{.ManagerStatus}}' | grep -ciwE 'leader|reachable'; }
surviving_containers() { for n in n1 n4; do list_containers $n; done; }

start_lab 4 3
check "a service is deployed with one task on each node" ctl n1 stack deploy -c "$work_dir/stack.yml" shop
check "a secret is created" ctl n1 secret create key "$work_dir/stack.yml"
token=$(ctl n1 join-token -q worker)
check "recovery is refused while a majority of managers is up" \
	output_matches "majority" not ctl n1 cluster recover --force

for round in $(seq "${ROUNDS:-1}"); do
	echo "== round $round: two managers are gone"
	check "the published port answers on every node" within 15 port_answers_on n1 n2 n3 n4
	surviving_containers >"$work_dir/before"
	for n in n2 n3; do "$lab_script" kill $n all; done
	check "a dry run of 'cluster recover' lists the missing managers" \
		within 20 output_matches "n[23], n[23]" ctl n1 cluster recover --dry-run
	check "an ordinary command fails, names the missing managers, and says what to do" \
		output_matches 'no majority: n[23] and n[23] are not answering.*cluster recover' \
		not ctl n1 node ls
	check "'cluster recover' does nothing unless it is confirmed" \
		output_matches "nothing was changed" not ctl n1 cluster recover </dev/null
	check "with --force, the manager recovers the cluster on its own" ctl n1 cluster recover --force
	check "n1 is the only manager" output_is 1 count_managers
	check "the join token is unchanged" output_is "$token" ctl n1 join-token -q worker
	check "the secrets are kept" output_matches key ctl n1 secret ls
	check "all containers on the surviving nodes kept running" \
		output_is "$(cat "$work_dir/before")" surviving_containers
	check "the port answers on the surviving nodes" within 15 port_answers_on n1 n4
	check "an event records the recovery" output_matches "recover" ctl n1 events --since 10m --until 0s

	echo "== round $round: the two missing managers come back"
	for n in n2 n3; do "$lab_script" start $n; done
	for n in n2 n3; do check "$n rejoins as a worker" within 30 node_is $n ready; done
	check "n1 is still the only manager" output_is 1 count_managers
	check "the surviving nodes still run the same containers" \
		output_is "$(cat "$work_dir/before")" surviving_containers
	check "n2 and n3 are promoted" ctl n1 node promote n2 n3
	check "there are three managers again" within 30 output_is 3 count_managers
	check "four tasks are running" within 40 has_running_tasks n1 shop_web 4
done
finish_test
