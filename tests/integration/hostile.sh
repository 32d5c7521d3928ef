#!/bin/bash
# Test: functional, 100 s
# Simulates five attackers: a stranger on the network, a hostile container, a former manager, a thief with a worker's
# key, and a man in the middle during a join. No attack may succeed, take another node down, or make the leader lose
# its role.
# n4 is the manager that is demoted and removed; n5 is the worker whose key is stolen.
set -uo pipefail
LAB=${LAB:-hostile}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

node_ip() { echo "192.168.77.$1"; }
run_outside_cluster=(nsenter --net="/run/netns/swl-$LAB")
hostile_py=(python3 "$integration_dir/hostile.py") # its first argument names the attack; see its docstring
# Starts an attack that lasts until `stop_attack`, and waits for its first output. Don't pass a shell function:
# it would run in a subshell, and `stop_attack` would kill only the subshell.
start_attack() { # PROGRAM ARGUMENTS...
	rm -f "$work_dir/attack" # otherwise the previous attack's output would end the wait
	"$@" >"$work_dir/attack" 2>&1 &
	attack_pid=$!
	background_pids+=("$attack_pid")
	within 20 test -s "$work_dir/attack" || cat "$work_dir/attack"
}
stop_attack() {
	kill "$attack_pid" 2>/dev/null || { record_failure "the attack ended early"; cat "$work_dir/attack"; }
	wait "$attack_pid" 2>/dev/null
}

count_elections() { cat "$run_dir"/n[1234]/agent.log | grep -c '"event":"leading"'; }
# Succeeds if there has been no election since `record_baseline`.
# A busy machine may cause an occasional election by itself, whereas an effective attack causes one every time.
# After an election, this function therefore repeats the attacks by calling $attack_function, and fails only if a
# second election follows.
leader_is_unchanged() {
	output_is "$elections_before" count_elections && return
	echo "there was an election; the longest scheduling delay on this machine was $(cat "$work_dir/max-delay") ms"
	[ -n "$attack_function" ] || return
	elections_before=$(count_elections)
	$attack_function
	output_is "$elections_before" count_elections
}
record_baseline() { # saves the number of elections and the agents' pids, for `check_undisturbed` to compare
	elections_before=$(count_elections)
	agent_pids_before=$(cat "$run_dir"/n[123]/agent.pid)
}
count_node_down_events() { ctl n1 events --since 10m --until now --filter type=node --format '{{json .}}' | grep -E '"n[123]"' | grep -ci down; }
check_undisturbed() { # ATTACKER [ATTACK-FUNCTION]: checks that the attacks have not disturbed the cluster
	attack_function=${2:-}
	check "$1: the leader is unchanged" leader_is_unchanged
	check "none of n1, n2 and n3 went down" output_is 0 count_node_down_events
	check "no agent has died" \
		output_is "$agent_pids_before" \
		sh -c "cat $run_dir/n[123]/agent.pid | xargs -n 1 sh -c 'kill -0 \$0 && echo \$0'"
}
# manager_answers NODE-NUMBER: succeeds if that manager answers a call from n5. Because n5 is only a worker, the
# expected answer is PERMISSION_DENIED.
manager_answers() {
	output_matches '^grpc-status: 7' "$lab_script" exec n5 curl -sk -m 3 --http2 --cert "$work_dir/n5/cert.pem" --key "$work_dir/n5/key.pem" -X POST \
		-H 'content-type: application/grpc' -H 'te: trailers' --data-binary "@$work_dir/empty" -o /dev/null -D - \
		"https://$(node_ip "$1"):2377/swarm.v1.Control/ClusterGet"
}
# Succeeds if all managers keep answering for 5 s. That is long enough for a silent node to be marked as down.
managers_keep_answering() {
	local deadline=$((SECONDS + 5)) i
	while [ $SECONDS -lt $deadline ]; do
		for i in 1 2 3; do within 10 manager_answers $i || return 1; done # the machine may be busy
	done
}

echo 0 >"$work_dir/max-delay"
python3 "$integration_dir/scheduling_delay.py" "$work_dir/max-delay" & # records the longest scheduling delay
background_pids+=($!)
start_lab 5 4
printf '\0\0\0\0\0' >"$work_dir/empty" # an empty gRPC message
for i in 1 4 5; do mkdir "$work_dir/n$i" && cp "/var/lib/swarm-lab/$LAB/n$i/identity/"*.pem "$work_dir/n$i/"; done
check "a service is created" ctl n1 service create -q --name web --init --replicas 3 --update-parallelism 0 --update-monitor 100ms --constraint node.hostname!=n5 --constraint node.hostname!=n4 \
	busybox sh -c 'echo hello >/tmp/index.html; exec httpd -f -p 80 -h /tmp'
check "a container for the attacker starts" ctl n1 service create -q --name box --constraint node.hostname==n2 busybox sleep 100000
record_baseline

echo "== attacks from a stranger and from a container"
run_stranger_attacks() {
	for launcher in "${run_outside_cluster[*]}" "$lab_script exec n2 nsenter --net=$(task_netns n2 box)"; do
		# shellcheck disable=SC2086
		start_attack $launcher "${hostile_py[@]}" idle "$(node_ip 1):2377" 2000
		check "idle connections do not lock anyone out" managers_keep_answering
		stop_attack
		# shellcheck disable=SC2086
		start_attack $launcher "${hostile_py[@]}" idle "$(node_ip 3):2378" 1200
		check "ports can still be published while an agent is flooded with idle connections" \
			within 15 ctl n1 service update -q --publish-add 8080:80 web
		check "and withdrawn" within 15 ctl n1 service update -q --publish-rm 80 web
		stop_attack
		# shellcheck disable=SC2086
		start_attack $launcher "${hostile_py[@]}" unfinished "$(node_ip 2):2377" 1024
		check "unfinished calls do not block other calls" managers_keep_answering
		stop_attack
	done
}
run_stranger_attacks
check_undisturbed "a stranger" run_stranger_attacks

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
n4_state=$(manager_state n4)
check "n4 is demoted" ctl n1 node demote n4
check "n4 is no longer a Raft member" within 20 output_is "" manager_state n4
[ "${n4_state,,}" != leader ] || record_baseline # demoting the leader causes an election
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
send_oversized_payloads() {
	for payload in huge-status many-statuses empty-statuses huge-hostname; do
		start_attack "${pose_as_n5[@]}" $payload
		check "managers still answer when the attacker sends an oversized payload: $payload" \
			managers_keep_answering
		stop_attack
	done
}
send_oversized_payloads
# shellcheck disable=SC2086
start_attack "${pose_as_n5[@]}" tasks $task_ids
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
report_many_images() {
	on_node n5 "${hostile_py[@]}" images "$work_dir/n5" "$(node_ip 1):2377" "$(node_ip 2):2377" "$(node_ip 3):2377"
	check "managers still answer after the attacker reports a million image names" managers_keep_answering
}
report_many_images
check "writes still succeed" ctl n1 config create after "$work_dir/empty"
run_worker_attacks() { send_oversized_payloads && report_many_images; }
check_undisturbed "a thief with a worker's key" run_worker_attacks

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
check "the impostor never sees the token" not grep SWMTKN "$work_dir/attack"
stop_attack
finish_test
