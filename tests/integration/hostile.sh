#!/bin/bash
# Test: functional, 80 s
# Simulates four attackers: a hostile container, a former manager, a thief with a worker's key, and a man in the middle
# during a join. No attack may succeed, or take another node down. timing/floods.sh has the attacks on the leader's role.
# n4 is the manager that is demoted and removed; n5 is the worker whose key is stolen.
set -uo pipefail
LAB=${LAB:-hostile}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
. "$integration_dir/hostile/lib.sh"

start_lab 5 4
copy_keys n1 n4 n5
check "a service is created" ctl n1 service create -q --name web --init --replicas 3 --update-parallelism 0 --update-monitor 100ms --constraint node.hostname!=n5 --constraint node.hostname!=n4 \
	busybox sh -c 'echo hello >/tmp/index.html; exec httpd -f -p 80 -h /tmp'
check "a container for the attacker starts" ctl n1 service create -q --name box --constraint node.hostname==n2 busybox sleep 100000

echo "== attacks from a container"
from_container=("$lab_script" exec n2 nsenter --net="$(task_netns n2 box)" "${hostile_py[@]}")
start_attack "${from_container[@]}" idle "$(node_ip 1):2377" 2000
check "idle connections do not lock anyone out" managers_answer n5
stop_attack
start_attack "${from_container[@]}" idle "$(node_ip 3):2378" 1200
check "ports can still be published while an agent is flooded with idle connections" \
	ctl n1 service update -q --publish-add 8080:80 web
check "and withdrawn" ctl n1 service update -q --publish-rm 80 web
stop_attack
start_attack "${from_container[@]}" unfinished "$(node_ip 2):2377" 1024
check "unfinished calls do not block other calls" managers_answer n5
stop_attack
check_undisturbed "a container"

echo "== the key of a demoted or removed manager"
encode_config_request() { # NAME: prints a ConfigCreate request, in hex
	printf '0a%02x0a%02x%s1a0178' $((${#1} + 5)) ${#1} "$(printf '%s' "$1" | od -An -tx1 | tr -d ' \n')"
}
# create_config_as NODE MANAGER-NUMBER NAME: asks that manager to create a config. The call uses NODE's key, and claims
# to be forwarded on behalf of an operator.
create_config_as() {
	"${run_outside_cluster[@]}" "${hostile_py[@]}" forward "$work_dir/$1" "$(node_ip "$2"):2377" \
		/swarm.v1.Control/ConfigCreate "$(encode_config_request "$3")"
}
n1_creates_a_config() { # only the leader takes a forwarded call
	for i in 1 2 3 4; do create_config_as n1 $i good; done
	output_is good ctl n1 config ls --format '{{.Name}}'
}
check "a current manager's key can create a config on behalf of an operator" within 10 n1_creates_a_config
check "n4 is demoted" ctl n1 node demote n4
check "n4 is no longer a Raft member" within 20 output_is "" manager_state n4
for i in 1 2 3; do create_config_as n4 $i "demoted$i"; done
"$lab_script" kill n4 all
check "n4 is removed" ctl n1 node rm --force n4
for i in 1 2 3; do create_config_as n4 $i "removed$i"; done
check "none of the calls made with n4's key created a config" \
	output_is good ctl n1 config ls --format '{{.Name}}'
check_undisturbed "a former manager"

echo "== a key stolen from a worker"
"$lab_script" kill n5 agent
task_ids=$(ctl n1 service ps web --no-trunc -q --filter desired-state=running)
pose_as_n5=("$lab_script" exec n5 "${hostile_py[@]}" node "$work_dir/n5" "$(node_ip 2):2377")
start_attack "${pose_as_n5[@]}" no-payload # only opens a session, under the hostname "stolen"
check "the attacker opens a session as n5" \
	within 10 output_matches '^stolen Ready' ctl n1 node ls --format '{{.Hostname}} {{.Status}}'
stop_attack
# shellcheck disable=SC2086
start_attack "${pose_as_n5[@]}" tasks $task_ids
check "the attacker sends its reports" within 20 grep -x sent "$work_dir/attack"
check "writes succeed while the attacker reports other nodes' tasks as failed" \
	ctl n1 service update -q --label-add a=b web
check "those tasks are unchanged" \
	output_is "$task_ids" ctl n1 service ps web --no-trunc -q --filter desired-state=running
stop_attack
start_attack "${pose_as_n5[@]}" address "$(node_ip 1)"
check "the attacker's claim to another node's address is refused" \
	within 10 output_matches "$(node_ip 1) belongs to node" ctl n1 node inspect "$(ctl n1 node ls --format '{{.ID}} {{.Hostname}}' | awk '$2 == "stolen" { print $1 }')"
check "the node that owns the address stays up" node_is n1 ready
stop_attack
check_undisturbed "a thief with a worker's key"

echo "== a man in the middle during a join"
cluster_id=$(openssl x509 -in "$work_dir/n1/cert.pem" -noout -subject -nameopt multiline | awk '/organizationName/ { print $3 }')
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj "/O=$cluster_id/OU=swarm-manager/CN=0000000000001" \
	-keyout "$work_dir/key" -out "$work_dir/impostor.pem" 2>/dev/null
cat "$work_dir/key" >>"$work_dir/impostor.pem"
"$lab_script" start n4
check "n4 has left the cluster" within 15 output_matches '^Swarm: inactive' ctl n4 info
start_attack "$lab_script" exec n5 "${hostile_py[@]}" impostor "$(node_ip 5):7777" "$work_dir/n1/ca.pem" \
	"$work_dir/impostor.pem"
check "joining through an impostor is refused" \
	output_matches 'not in the cluster' ctl n4 join --skip-check managers --token "$(ctl n1 join-token -q manager)" --advertise-addr "$(node_ip 4)" "$(node_ip 5):7777"
check "the impostor never sees the token" exits_with 1 grep SWMTKN "$work_dir/attack"
stop_attack
finish_test
