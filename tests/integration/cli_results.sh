#!/bin/bash
# Test: functional, 60 s
# Test cli_results_full: slow, 150 s: 60
# Checks that swarmctl's output is complete and correct, and that its exit status is 0 only on success.
# The argument (default: 12) sets how many times `swarmctl run` is repeated.
set -uo pipefail
LAB=${LAB:-result${1-}}
n_runs=${1:-12}
# Before swarmctl reports success, it watches new tasks for a while (the monitoring period). Most tests shorten that wait,
# but the first section here does not.
SWARM_MONITOR= # use the default period
. "$(dirname "$(readlink -f "$0")")/lib.sh"
fails_with() { # PATTERN COMMAND...: expects the command to fail with matching output
	local pattern=$1 out
	shift
	out=$("$@" 2>&1) && { echo "exit status 0: $out"; return 1; }
	grep -qE -- "$pattern" <<<"$out" || { echo "expected /$pattern/, got: $out"; return 1; }
}

start_lab 3 2 # n2 is a follower, n3 a worker

echo "== a service counts as converged only if its tasks stay up"
crash_script='echo reached the database; sleep 1; echo lost it; exit 3'
check "if the task exits after a second, 'service create' fails and prints the task's last output" \
	fails_with "^    lost it" ctl n1 service create --name crash busybox sh -c "$crash_script"
printf 'services:\n  web: {image: busybox, command: ["sh", "-c", "sleep 1; exit 3"]}\n' >"$work_dir/crash.yml"
check "the first deploy of a stack also fails if its task exits after a second" \
	fails_with "non-zero exit .3." ctl n1 stack deploy -c "$work_dir/crash.yml" crash
ctl n1 service create --name stable --init --update-monitor 15s busybox sleep 1000000 >"$work_dir/stable"
check "a stable service is reported as running, then as converged" \
	output_is "running converged" sh -c "grep -oE 'running|converged' '$work_dir/stable' | uniq | paste -sd' '"
check "in between, it is watched" grep "Watching for early failures" "$work_dir/stable"
check "scaling up does not wait for the monitoring period" output_lacks "Watching for early failures" ctl n1 service scale stable=3
SWARM_MONITOR=1s

echo "== 'swarmctl run' prints its task's output"
count_lost_outputs() { # NODE RUNS
	local i n_lost=0
	for ((i = 0; i < $2; i++)); do [ "$(ctl "$1" run --rm busybox echo hi)" = hi ] || n_lost=$((n_lost + 1)); done
	echo $n_lost
}
for node in n1 n2 n2; do count_lost_outputs $node $((n_runs / 3)) >"$work_dir/lost.$node.$RANDOM" & done
wait $(jobs -p)
check "none of $n_runs runs lost its output" output_is 0 awk '{ n += $1 } END { print n }' "$work_dir"/lost.*
long_line_script='seq 20000 | tr "\n" " "'
output_digest() { ctl n1 run --rm busybox sh -c "$1" | cksum; }
check "a line of 100 kB without a newline arrives unchanged" \
	output_is "$(sh -c "$long_line_script" | cksum)" output_digest "$long_line_script"

echo "== removing several objects at once"
check "'service rm' reports which of the three services does not exist" \
	fails_with "no such service: nope" ctl n1 service rm stable nope crash
check "the other two are removed anyway" output_is crash_web ctl n1 service ls --format '{{.Name}}'
check "removing a missing stack succeeds" output_matches "Nothing found in stack: nope" ctl n1 stack rm nope crash

echo "== a worker is asked to deploy"
printf 'services: { built: { image: built, build: { dockerfile_inline: "FROM busybox" } } }\n' >"$work_dir/built.yml"
check "the error says where to deploy" fails_with "not a manager: run this command on" \
	ctl n3 stack deploy --build -c "$work_dir/built.yml" built
check "the worker has built nothing" output_lacks built ctl n3 image ls

echo "== an agent that exits after accepting one connection"
mkdir -p "$work_dir/run"
cat >"$work_dir/accept_once.py" <<'E'
import socket, sys
s = socket.socket(socket.AF_UNIX)
s.bind(sys.argv[1])
s.listen()
s.accept()
E
python3 "$work_dir/accept_once.py" "$work_dir/run/agent.sock" &
within 60 output_matches LISTEN ss -Hlx src "$work_dir/run/agent.sock"
check "'image pull' fails instead of waiting for the agent to return" \
	fails_with "no connection to" \
	timeout 300 "$(cat "$run_dir/bin")/swarmctl" --run-dir "$work_dir/run" image pull busybox

echo "== output formats"
check "'ls --format' refuses an unknown field" fails_with 'can.t evaluate field Foo' ctl n1 node ls --format '{{.Foo}}'
check "'inspect --format' refuses an unknown field" \
	fails_with 'can.t evaluate field Foo' ctl n1 node inspect n1 --format '{{.Spec.Foo}}'
check "an unset field prints nothing" output_is "" ctl n1 node inspect n1 --format '{{.Status.Message}}'
for node in n1 n2; do
	check "'node ls' on $node marks $node with an asterisk" \
		output_is $node sh -c "'$lab_script' ctl $node node ls | awk '\$2 == \"*\" { print \$3 }'"
done

echo "== host-mode ports without a published port number"
for name in one two; do
	check "service $name is created" ctl n1 service create --name $name --constraint node.hostname==n3 \
		--publish target=80,mode=host busybox httpd -f -p 80
done
host_port() { # SERVICE
	ctl n1 service ps "$1" --filter desired-state=running --format '{{.Ports}}' |
		sed -nE 's/^\*:([0-9]+)->80\/tcp$/\1/p'
}
check "each service gets its own ephemeral port" \
	test "$(host_port one)" -ge 32768 -a "$(host_port two)" -ge 32768 -a "$(host_port one)" != "$(host_port two)"
check "the second service answers on its port" \
	within 10 output_matches 404 on_node n1 curl -s "http://192.168.77.3:$(host_port two)/"
check "the host's port 80 is free" exits_with 7 on_node n1 curl -s --max-time 60 "http://192.168.77.3/"
check "'net check' does not report an ephemeral port as a failure" ctl n1 net check two

echo "== logs of a task that never stops writing"
check "the service is created" ctl n1 service create -d --init --limit-cpu 0.05 --name chatty busybox yes "$(printf '%0200d' 0) y"
check "it writes" within 20 output_matches ' y$' ctl n1 service logs --tail 1 chatty
check "'logs --tail 3' prints three lines and exits" \
	output_is 3 eval "ctl n1 service logs --tail 3 chatty | wc -l"
check "without --tail, 'logs' prints the existing lines and exits" \
	eval "ctl n1 service logs chatty >/dev/null"
check "the service is removed" ctl n1 service rm chatty

echo "== the last manager"
check "n2 is demoted" ctl n1 node demote n2
check "'leave' is refused, because it would erase the cluster" \
	fails_with "last manager.*erases all.* 2 services" ctl n1 leave
check "the node is still in the cluster" node_is n1 ready
finish_test
