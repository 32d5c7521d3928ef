#!/bin/bash
# Test: functional, 70 s
# Changes a service while a node is cut off from the cluster. Soon after the node reconnects, its DNS records and
# virtual IPs must match the managers' state. If the node was marked as down meanwhile, it must get new tasks.
# CUTS lists how long the node is cut off in each round, in seconds (for example, CUTS="5 60").
set -uo pipefail
LAB=${LAB:-cutoff}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

cat >"$work_dir/stack.yml" <<'YML'
services:
  web:
    image: busybox
    command: sh -c 'hostname > /tmp/index.html; httpd -f -p 80 -h /tmp'
    stop_grace_period: 100ms
    networks: [net]
    deploy: { replicas: 3, placement: { constraints: [ "node.hostname != n3" ] }, update_config: { monitor: 0s } }
  client:
    image: busybox
    command: sleep 100000
    networks: [net]
    deploy: { mode: global, restart_policy: { delay: 100ms } }
networks:
  net:
YML

# in_client_netns NODE COMMAND...: runs the command in the network namespace of that node's client task.
in_client_netns() { on_node "$1" nsenter --net="$(task_netns "$1" t_client)" "${@:2}"; }
resolved_addresses() { # NODE NAME
	in_client_netns "$1" busybox nslookup "$2" 127.0.0.11 2>/dev/null |
		awk '/^Address/ && $NF !~ /127.0.0.11/ { print $NF }' | sort
}
task_addresses() { # prints the addresses of web's running tasks, according to the managers
	# shellcheck disable=SC2046
	ctl n1 task inspect $(ctl n1 service ps t_web -q --no-trunc --filter desired-state=running) |
		jq -r '.[].NetworksAttachments[0].Addresses[0] // empty | split("/")[0]' | sort
}
dns_is_current() {
	local addresses
	addresses=$(task_addresses) && [ -n "$addresses" ] && output_is "$addresses" resolved_addresses n3 tasks.web
}
# Succeeds if every request to the virtual IP (VIP) is answered, and every task answers at least one request.
vip_reaches_all_tasks() {
	local vip responders
	vip=$(resolved_addresses n3 web)
	responders=$(in_client_netns n3 curl -sf --fail-early -m 5 "http://$vip/?[1-10]" | sort -u) &&
		[ "$(wc -l <<<"$responders")" = "$(task_addresses | wc -l)" ]
}
client_exists() { [ -n "$(task_netns n3 t_client)" ]; }

start_lab 3 1
check "'stack deploy' converges" ctl n1 stack deploy -c "$work_dir/stack.yml" t
check "n3's DNS records match the managers' list of tasks" within 5 dns_is_current
for cut_seconds in ${CUTS:-2 20}; do
	"$lab_script" cut n3
	reconnect_at=$((SECONDS + cut_seconds))
	for replicas in 1 5 2 4; do
		ctl n1 service scale -d t_web=$replicas >/dev/null ||
			record_failure "the service could not be scaled to $replicas"
	done
	ctl n1 service update --force t_web >/dev/null || record_failure "the tasks could not be replaced"
	update_seconds=$((SECONDS - reconnect_at + cut_seconds))
	while [ $SECONDS -lt $reconnect_at ]; do sleep 1; done
	[ "$cut_seconds" -lt 20 ] || check "n3 is down" within 30 node_is n3 down
	"$lab_script" heal
	check "n3 is back" within 10 node_is n3 ready
	echo "   the update took $update_seconds s during the partition"
	check "cut off for $cut_seconds s: n3 has a client task" within 15 client_exists
	check "cut off for $cut_seconds s: n3's DNS records are current" within 5 dns_is_current
	check "cut off for $cut_seconds s: the virtual IP reaches every task" within 5 vip_reaches_all_tasks
done
finish_test
