#!/bin/bash
# Test: functional, 90 s
# Test audit_expiry: slow, 150 s: expiry
# What operators do is on record after 5,000 events and a change of leader. A context is renewed without a gap, and its
# commands end when it does. With "expiry", the test also waits for a context to expire.
set -uo pipefail
LAB=${LAB:-audit${1:+x}}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
start_lab 3 3
cd "$work_dir" || exit 1

swarmctl=$(cat "$run_dir/bin")/swarmctl
as() { # NAME ARGS...: uses the file NAME.ctx
	HOME=$work_dir timeout 300 nsenter --net="/run/netns/swl-$LAB" "$swarmctl" --context "./$1.ctx" "${@:2}"
}
trail() { ctl n2 audit --since 7d --format '{{.Manager}} {{.Operator}} {{.Method}} {{.Result}} {{.Object}}' "$@"; }
count_lines() { trail --until now | grep -cxF "$1"; }
past_events() { ctl n2 events --since 1h --until now; }
cat >compose.yaml <<'YML'
name: shop
services:
  web:
    image: busybox
    command: sh -c 'echo hello; exec sleep 100000'
    init: true
    environment: [PASSWORD=hunter2]
YML

echo "== operators act"
check "ann gets a context for n2" ctl n1 operator create --address 192.168.77.2 -o ann.ctx ann
check "n2 knows it" within 30 as ann node ls
check "she deploys" as ann up -d
check "runs a command" as ann exec shop_web touch /hunter2
check "copies a file" as ann cp shop_web:/hunter2 copy
check "reads the managers' token" as ann join-token manager
check "creates an operator" as ann operator create --read-only --address 192.168.77.3 -o wall.ctx wall
check "and changes a setting" as ann update --task-history-limit 3
check "n3 knows the viewer" within 30 as wall node ls
check "who may not read the trail" output_matches "is read-only" not as wall audit
check "nor renew itself" output_matches "is read-only" not as wall operator renew wall
check "a handler refuses ann" output_matches "only root on a manager" not as ann cluster recover --force
check "the new operator is an event" output_matches 'operator create .* wall \(by ann\)' past_events
check "and so is the setting" output_matches 'cluster update .*: task_history_limit \(by ann\)' past_events

commands=("compose events" "compose wait web" "compose logs -f" "up --attach web" "port-forward shop_web 0:80"
	"exec shop_web tail -f /etc/passwd" "events --since 1h")
start_commands() { # NAME
	local i
	for i in "${!commands[@]}"; do
		# shellcheck disable=SC2086 # several words
		{ as "$1" ${commands[i]}; echo "ended with $?"; } >"$1.$i" 2>&1 </dev/null &
		background_pids+=($!)
	done
	for i in 2 3 4 5 6; do check "'${commands[i]}' runs" within 30 test -s "$1.$i"; done
	check "none has ended" output_lacks "ended with" cat "$1".[0-9]
}
check_commands_end() { # NAME REASON
	local i
	for i in "${!commands[@]}"; do
		check "'${commands[i]}' fails" within 90 output_matches "^ended with [14]$" cat "$1.$i"
		check "and says why" output_matches "$2" cat "$1.$i"
	done
}

echo "== a context's life"
start_commands ann
check "it is renewed" as ann operator renew --address 192.168.77.2 -o new.ctx ann
check "the new file works" within 30 as new node ls
check "and so does the old one" as ann node ls
check "whose commands go on" output_lacks "ended with" cat ann.[0-9]
check "ann is removed" ctl n1 operator rm ann
check_commands_end ann "operator ann was revoked"
check "the new file is refused too" output_matches "operator ann was revoked" not as new node ls
if [ "${1-}" = expiry ]; then
	check "a short-lived context is made" ctl n1 operator create --lifetime 40s -o ci.ctx ci
	start_commands ci
	check "it warns" within 40 output_matches 'context expires at .*operator renew ci' as ci node ls
	check_commands_end ci "context has expired: .*operator renew ci"
	check "later commands name the remedy" output_matches 'expired at .*operator renew ci' not as ci node ls
	check "which works" ctl n1 operator renew -o ci.ctx ci
	check "for that context" within 30 as ci node ls
	check "the expiry is on record" output_matches 'ci Connect refused \(expired\)' trail
fi

echo "== 5,000 events, and another leader"
make_events() { # each deploy changes 100 services
	local round
	{
		echo services:
		# shellcheck disable=SC2016 # swarmctl expands it
		printf '  s%d: {image: busybox, deploy: {replicas: 0, labels: ["round=$ROUND"]}}\n' {1..100}
	} >noise.yml
	for round in {1..50}; do
		ROUND=$round ctl n1 stack deploy --detach --resolve-image never -c noise.yml noise || return
	done
}
check "the events are made" make_events
check "they push ann's out" within 30 output_lacks "by ann" past_events
old_leader=$(current_leader n1)
survivor=n$((${old_leader#n} % 3 + 1))
"$lab_script" kill "$old_leader" all
check "another manager leads" within 60 output_differs "$old_leader" current_leader "$survivor"
check "'audit' names the missing one" output_matches "manager $old_leader may be missing" not ctl "$survivor" audit
"$lab_script" start "$old_leader"
check "until it is back" within 60 trail
for line in "n2 ann Copy started shop_web.1" "n2 ann JoinTokenGet ok (MANAGER)" "n2 ann ClusterUpdate ok " \
	"n2 ann OperatorIssue ok (read_only) wall" "n2 ann OperatorIssue ok (renew) ann" "n3 wall Audit refused " \
	"n1 root OperatorRemove ok ann"; do
	check "on record, once: $line" output_is 1 count_lines "$line"
done
check "and both of ann's commands" output_is 2 count_lines "n2 ann Exec started shop_web.1"
for pattern in "n2 ann StackApply ok shop" "n2 ann Recover refused" "n2 ann Connect refused .revoked" "$old_leader +gap"; do
	check "on record: $pattern" output_matches "^$pattern" trail --operator ann
done
check "only the first manager records a call" output_lacks "^n[13] ann" trail
check "--operator leaves out the others" output_lacks " (root|wall) " trail --operator ann
check "no argument, variable or token is there" output_lacks "hunter2|SWMTKN" ctl n3 audit --format json
check "the manager's log has a copy" grep -q '"event":"audit","operator":"ann","address":"192.168.77.254"' "$run_dir/n2/agent.log"
finish_test
