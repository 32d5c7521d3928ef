# What hostile.sh and timing/floods.sh share. Source it after ../lib.sh.
# shellcheck shell=bash disable=SC2034,SC2154

node_ip() { echo "192.168.77.$1"; }
run_outside_cluster=(nsenter --net="/run/netns/swl-$LAB")
hostile_py=(/usr/bin/python3 "$integration_dir/hostile.py") # its first argument names the attack; see its docstring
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

copy_keys() { # NODE...: into $work_dir/NODE
	local node
	for node; do mkdir "$work_dir/$node" && cp "/var/lib/swarm-lab/$LAB/$node/identity/"*.pem "$work_dir/$node/"; done
}
agents_are_alive() { local n; for n in 1 2 3; do ! process_has_exited "$(<"$run_dir/n$n/agent.pid")" || return; done; }
count_node_down_events() { ctl n1 events --since 1h --until now --filter type=node --format '{{json .}}' | grep -E '"n[123]"' | grep -ci down; }
check_undisturbed() { # ATTACKER
	check "$1: none of n1, n2 and n3 went down" output_is 0 count_node_down_events
	check "no agent has died" agents_are_alive
}

printf '\0\0\0\0\0' >"$work_dir/empty" # an empty gRPC message
# managers_answer WORKER: succeeds if n1, n2 and n3 answer a new connection. A worker's call gets PERMISSION_DENIED.
managers_answer() {
	local i
	for i in 1 2 3; do
		within 10 output_matches '^grpc-status: 7' on_node "$1" curl -sk -m 3 --http2 -o /dev/null -D - \
			--cert "$work_dir/$1/cert.pem" --key "$work_dir/$1/key.pem" -H 'content-type: application/grpc' -H 'te: trailers' \
			--data-binary "@$work_dir/empty" "https://$(node_ip $i):2377/swarm.v1.Control/ClusterGet" || return
	done
}
