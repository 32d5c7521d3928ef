#!/bin/bash
# Test: functional, 110 s
# A table of mode × restart policy × fault. In each cell, `up`, `status`, `explain`, `service ls`, `compose ps` and the
# metrics must tell the same story. Then: verdicts that history must not spoil.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-verdicts}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
cd "$work_dir" || exit

declare -A policies=(
	[no]='restart_policy: {condition: none}'
	[twice]='restart_policy: {condition: on-failure, max_attempts: 2}'
	[window]='restart_policy: {condition: on-failure, max_attempts: 1, window: 1h}'
	[always]='restart_policy: {condition: any}'
)
declare -A faults=(
	[none]='command: sleep 1d'
	[done]='command: "true"'
	[exit]='command: sh -c "echo FATAL; exit 7"'
	[checked]='command: sh -c "sleep 1; echo FATAL; exit 7", healthcheck: {test: "false", interval: 1h}'
	[deaf]='command: httpd -f -p 3000, ports: ["8000"]'
)
# The columns: modes, policies, faults | exit status of up | title in status | running/wanted | state of the container
table="
replicated,global no,always          none         | 0 |                        | 1/1 | running
replicated,global always             deaf         | 0 | does not answer        | 1/1 | running
replicated        no,twice           done         | 0 |                        | 0/1 | exited
global            no,twice           done         | 0 |                        | 0/0 | exited
replicated,global no,twice,window    exit,checked | 1 | has failed             | 0/1 | exited
replicated,global always             exit,checked | 1 | keeps failing          | 0/1 | restarting
replicated-job,global-job no,always  done         | 0 |                        | 0/0 | exited
replicated-job,global-job no,twice   exit         | 1 | failed in its last run | 0/0 | exited
one-off           always             none         | 0 |                        | 1/1 | running
"

for_each_cell() { # FUNCTION: calls it with the cell in variables
	local axes status finding counts state modes some_policies some_faults mode policy fault project
	while IFS='|' read -r axes status finding counts state <&3; do
		read -r modes some_policies some_faults <<<"$axes"
		read -r finding <<<"$finding"
		read -r status counts state <<<"$status $counts $state"
		for mode in ${modes//,/ }; do for policy in ${some_policies//,/ }; do for fault in ${some_faults//,/ }; do
			project=$mode-$policy-$fault
			"$1"
		done; done; done
	done 3<<<"$table"
}
in_project() { (cd "$project" && ctl n1 "$@"); }
deploy() {
	# A crash must be seen within the monitor period, even on a busy host.
	[[ $fault != exit ]] || local -x SWARM_MONITOR=60s
	in_project up -d --timeout 200s || return
	[ "$mode" = one-off ] || return 0
	exits_with 1 in_project compose run -T app false && in_project up -d
}
start_deploy() {
	mkdir "$project"
	echo "services: {app: {image: busybox, init: true, ${faults[$fault]},
  deploy: {mode: ${mode/one-off/replicated}, ${policies[$policy]}}}}" >"$project/compose.yml"
	{ deploy >"$project/up.out" 2>&1; echo $? >"$project/up.status"; } &
	deploy_pids+=($!)
}

title_in() { sed -nE "s/^ *${project}_app[a-z0-9_]* ([a-z ]*[a-z]).*/\1/p" | head -n 1; }
metric() { sed -n "s/^swarm_service_replicas{service=\"${project}_app\",kind=\"$1\"} //p" metrics; }
all_agree() {
	local desired=${counts#*/}
	[ "$fault" != "done" ] || desired=0
	output_is "$finding" title_in < <(ctl n1 status --format json | jq -r '.Problems[].Title') &&
		ctl n1 explain "${project}_app" >explained && output_is "$finding" title_in <explained &&
		output_matches ": ${counts/\// of } tasks? running" cat explained &&
		output_matches "^${project}_app $counts" ctl n1 service ls --format '{{.Name}} {{.Replicas}}' &&
		output_matches "^$project.app[-.][a-z0-9.]+ $state$" in_project compose ps -a --format '{{.Name}} {{.State}}' &&
		on_node n1 curl -sf http://127.0.0.1:9323/metrics >metrics || return
	[ -z "$finding" ] || grep -q "^swarm_alert{.*title=\"${project}_app $finding\"" metrics || { echo "no alert"; return 1; }
	[[ $mode == *job ]] || output_is "${counts%/*}/$desired" echo "$(metric running)/$(metric desired)"
}
check_cell() {
	check "$project: up exits with $status" eval 'cat "$project/up.out"; output_is "$status" cat "$project/up.status"'
	[ "$status" = 0 ] || check "$project: and shows the program's output" output_matches '^    FATAL' cat "$project/up.out"
	check "$project: all say $counts, $state${finding:+, $finding}" within 60 all_agree
}

SWARM_AGENT_ENV=SWARM_HISTORY_INTERVAL=1 start_lab 1 1
deploy_pids=()
for_each_cell start_deploy
wait "${deploy_pids[@]}"
for_each_cell check_cell
check "the projects are removed" eval 'ctl n1 stack rm $(ctl n1 stack ls --format "{{.Name}}")'

echo "== old crashes"
project=old
mkdir old && cat >old/compose.yml <<'YML'
services:
  app:
    image: busybox
    init: true
    restart: always
    mem_limit: 32m
    memswap_limit: 32m
    environment: [V]
    volumes: [runs:/runs]
    command: sh -c 'echo >>/runs/log; [ $$(wc -l </runs/log) -gt 3 ] && exec sleep 1d'
volumes: {runs: }
YML
export V=1
SWARM_MONITOR=60s check "three crashes fail the deploy" exits_with 1 in_project up -d
check "the fourth run recovers" within 60 output_matches '^The only task is running' ctl n1 status
check "it is restarted" in_project compose restart
check "which is no failure" throughout 2 ctl n1 status
check "it is stopped" in_project compose stop
check "and up starts it" in_project up -d

echo "== a one-off command that fails"
V=2 check "release 2 is deployed" in_project up -d
V=2 check "the command fails" exits_with 1 in_project compose run -T app false
V=3 check "release 3 is deployed" in_project up -d
check "no release counts as failed" output_lacks fail in_project stack history
check "the rollback succeeds" in_project stack rollback
check "and goes to release 2" output_is 2 ctl n1 exec old_app sh -c 'echo $V'

echo "== a child that is killed for memory"
check "the kernel kills it" exits_with 137 ctl n1 exec old_app sh -c 'head -c 200000000 /dev/zero | tail'
for command in status "explain old_app"; do
	# shellcheck disable=SC2086
	check "$command says so" within 20 output_matches "killed a process in a container" ctl n1 $command
done
cd /
finish_test
