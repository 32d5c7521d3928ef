#!/bin/bash
# Checks that familiar Docker command lines also work with swarmctl. Runs each line of cli_compat.txt with swarmctl
# and with the docker CLI, which must be version 23 or later.
set -uo pipefail
LAB=${LAB:-compat}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
. "$integration_dir/api/lib.sh"

# ---- helpers for the lines of cli_compat.txt ----

node=n1
registry=192.168.77.250:5001
# docker ARG...: runs either swarmctl or the real docker CLI on $node, depending on $tool.
docker() { if [ "$tool" = docker ]; then via_node $node docker_cli "$@"; else ctl $node "$@"; fi; }
on_spare_node() { node=n5 "$@"; } # n5 is not part of the cluster
# quiet COMMAND...: runs the command, and prints its output only if it fails.
quiet() { "$@" >"$work_dir/quiet" 2>&1 || { cat "$work_dir/quiet"; return 1; }; }
# So that the two tools don't interfere, each works on its own service, named "swarmctl" or "docker". The next two
# functions apply a jq filter to that service.
service_field() { api "/services/$tool" | jq -cS "$1"; }
container_field() { service_field ".Spec.TaskTemplate.ContainerSpec$1"; }
create_service() {
	quiet docker service create -q --update-monitor 10ms --rollback-monitor 10ms --stop-signal KILL "$@"
}
update_service() { quiet docker service update -q "$@" "$tool"; }
# detect_change QUERY COMMAND...: runs the shell command QUERY before and after COMMAND, and prints "changed" if the two
# outputs differ.
detect_change() {
	local before
	before=$(eval "$1") && quiet "${@:2}" && [ "$(eval "$1")" != "$before" ] && echo changed
}
push_new_image() {
	printf 'FROM busybox\nLABEL v=%s\n' "$(date +%s%N)" | quiet docker_cli build -t $registry/app - &&
		quiet docker_cli push $registry/app && quiet docker_cli rmi $registry/app
}
# try_interactive_shell ARG...: runs the tool in a terminal, with arguments that start a shell. drive_terminal.py then
# types a command that calculates 6 * 7. Prints 42 if the shell answers correctly.
try_interactive_shell() {
	local program=("$docker_path")
	[ "$tool" = docker ] || program=("$lab_script" ctl n1)
	timeout 300 python3 "$integration_dir/drive_terminal.py" $'expect / #\ntype echo $((6 * 7))\\n\nexpect 42\ntype exit\\n' \
		"${program[@]}" "$@" && echo 42
}
run_tool_until_it_prints() { # ARG...: runs $tool until it has printed something, then kills it and prints that output
	local program=("$docker_path")
	[ "$tool" = docker ] || program=("$(cat "$run_dir/bin")/swarmctl" --run-dir "$run_dir/n1/run")
	"${program[@]}" "$@" >"$work_dir/$tool.$1" &
	within 60 test -s "$work_dir/$tool.$1"
	kill $! && cat "$work_dir/$tool.$1"
}

# ---- running the lines ----

run_line() { (tool=$1 && eval "$2") </dev/null; } # TOOL LINE
join_lines() { tr -s ' \t\n' ' ' | sed 's/^ //; s/ $//'; }
normalized_output() { run_line "$@" | tr -s ' \t' ' ' | mask_ages | sort | join_lines; }
# An age such as "13 seconds ago" may grow between the two commands, so only its format is checked.
mask_ages() { sed -E 's/([0-9]+ seconds?|About a minute|[0-9]+ minutes|Less than a second) ago/AGE/g'; }
outputs_are_equal() { # LINE
	local swarmctl_out docker_out
	swarmctl_out=$(normalized_output swarmctl "$1") && docker_out=$(normalized_output docker "$1") &&
		[ -n "$swarmctl_out" ] && output_is "$docker_out" echo "$swarmctl_out"
}
# line_output_matches TOOL LINE [!]PATTERN: runs LINE, and checks that it succeeds and that its output matches PATTERN.
# With "!" before the pattern, LINE is expected to fail instead.
line_output_matches() {
	local out failure_mark= # becomes "!" if the line fails
	out=$(run_line "$1" "$2" 2>&1 | join_lines) || failure_mark='!'
	[ "$failure_mark${3#!}" = "$3" ] && grep -qE -- "${3#!}" <<<"$out" && return
	echo "$1: expected $3, got: $failure_mark${out:0:900}"
	return 1
}
outputs_match_patterns() { # LINE "PATTERN[ => DOCKER_PATTERN]"
	local rc=0
	line_output_matches swarmctl "$1" "${2% => *}" || rc=1
	line_output_matches docker "$1" "${2#* => }" && return $rc
}

export SWARM_AGENT_OPTIONS="--insecure-registry $registry"
start_lab 5 3 --empty
start_private_registry $registry gordon horse # user and password
cd "$work_dir" || exit 1
echo hello >page
mkdir app
printf 'FROM busybox\nLABEL built=yes\n' >app/Dockerfile
cat >shop.yml <<'YML'
version: "3.9"
services:
  web:
    image: busybox
    command: sh -c 'seq 5; exec sleep 100000'
    stop_signal: SIGKILL
    environment: { A: b }
    ports: ["7070:80"]
    secrets: [key]
    volumes: ["data:/data"]
    deploy: { placement: { constraints: [node.hostname == n1] } }
  all: { image: busybox, command: sleep 100000, stop_signal: SIGKILL, deploy: { mode: global } }
secrets: { key: { file: page } }
volumes: { data: {} }
YML
for s in a b; do
	echo "{ version: '3.9', services: { $s: { image: '$registry/app', deploy: { replicas: 0 } } } }" >$s.yml
done

# The commands in cli_compat.txt are numbered. Each line begins with a command's number, or with "-" for a setup step.
while read -r number line; do
	case $number in
	"" | "#") ;;
	-) check "(setup) $line" run_line swarmctl "$line" ;;
	*) if [[ $line == *" => "* ]]; then
		check "$number ${line%% => *}" outputs_match_patterns "${line%% => *}" "${line#* => }"
	else
		check "$number $line" within 5 outputs_are_equal "$line"
	fi ;;
	esac
done <"$integration_dir/api/cli_compat.txt"
check "cli_compat.txt covers all 180 numbered commands" \
	output_is "$(seq 180)" sort -nu <(grep -oE '^[0-9,]+' "$integration_dir/api/cli_compat.txt" | tr , '\n')
check_swarm_dockerd_never_crashed
finish_test
