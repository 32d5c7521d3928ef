#!/bin/bash
# Benchmarks a cluster of three managers: deployment and removal times, memory use, write throughput and failover.
# Each line of output shows a measurement. Some lines also show the design target.
#
# These helpers come from integration/lib.sh:
#   start_lab NODES MANAGERS    starts the "lab", a cluster of nodes n1, n2, ... on this host
#   ctl NODE ARGUMENT...        runs swarmctl on the node
#   within SECONDS COMMAND...   retries the command until it succeeds
set -uo pipefail
LAB=${LAB:-bench}
. "$(dirname "$(dirname "$(readlink -f "$0")")")/integration/lib.sh"
runtime=${RUNTIME:-crun}
n_runs=${RUNS:-3}

now_ms() { echo $(($(date +%s%N) / 1000000)); }
elapsed_ms() { # COMMAND...
	local start_ms
	start_ms=$(now_ms)
	"$@" >/dev/null 2>&1 || echo "     $* failed" >&2
	echo $(($(now_ms) - start_ms))
}
median() { sort -n | awk '{ v[NR] = $1 } END { print v[int((NR + 1) / 2)] }'; }
print_row() { printf '%-58s %12s   %s\n' "$1" "$2" "${3:-}"; }
format_rss() { awk '/^VmRSS/ { s += $2 } END { printf "%.1f MiB", s / 1024 }' /proc/"$1"/status; }
# Prints the total memory use of several processes, counting shared pages once. Dirty pages are counted for every
# process. The clean pages of a mapped file are shared, so only the largest per-process count is added.
combined_memory() { # PID...
	local p
	for p; do sed "s/^/$p /" "/proc/$p/smaps"; done | awk '
		$2 ~ /^[0-9a-f]+-[0-9a-f]+$/ { file = $7 ~ /^\// ? $7 : "" }
		$2 == "Rss:" { rss = $3 }
		$2 == "Private_Dirty:" && file == "" { total += rss }
		$2 == "Private_Dirty:" && file != "" { total += $3; clean[file, $1] += rss - $3; files[file]; pids[$1] }
		END {
			for (path in files) {
				max_clean = 0
				for (p in pids) if (clean[path, p] > max_clean) max_clean = clean[path, p]
				total += max_clean
			}
			printf "%.1f MiB", total / 1024
		}'
}
pss_kib() { awk '/^Pss:/ { s += $2 } END { print s }' "$@" 2>/dev/null; }

print_stack_file() { # REPLICAS NETWORK [NETWORK-OPTIONS]
	cat <<YML
services:
  web:
    image: busybox
    command: sh -c 'trap "exit 0" TERM; sleep 100000 & wait'
    networks: [$2]
    deploy: { replicas: $1, update_config: { monitor: 0s } }
networks:
  $2: ${3:-}
YML
}

# As a baseline, calls the OCI runtime directly to start COUNT containers, two at a time, and then to delete them.
run_bare_runtime() { # COUNT
	local bundle n=$1 i status=0
	bundle=$(mktemp -d)
	mkdir -p "$bundle/rootfs/bin" "$bundle/rootfs/proc" "$bundle/rootfs/dev" "$bundle/rootfs/sys"
	cp /bin/busybox "$bundle/rootfs/bin/"
	ln -s busybox "$bundle/rootfs/bin/sleep"
	(cd "$bundle" && "$runtime" spec &&
		jq '.process.args = ["/bin/sleep", "100000"] | .process.terminal = false' config.json >edited &&
		mv edited config.json)
	xargs -a <(seq "$n") -P 2 -I{} \
		"$runtime" run -d -b "$bundle" --pid-file "$bundle/pid{}" "bench-$$-{}" >/dev/null 2>&1 || status=1
	for ((i = 1; i <= n; i++)); do "$runtime" delete -f "bench-$$-$i" 2>/dev/null; done
	rm -rf "$bundle"
	return $status
}

start_lab 3 3
echo
pids=("$(cat "$run_dir/n1/agent.pid")" "$(cat "$run_dir/n1/run/manager.pid")")
print_row "memory when idle: agent" "$(format_rss "${pids[0]}")"
print_row "memory when idle: manager (leader)" "$(format_rss "${pids[1]}")"
print_row "memory when idle: both, shared pages counted once" "$(combined_memory "${pids[@]}")" \
	"<= 20 MiB"

for n in 1 10 100; do
	for mode in overlay host; do
		print_stack_file $n net >"$work_dir/s.yml"
		[ $mode = overlay ] || sed -i '/networks/,$d' "$work_dir/s.yml"
		[ $mode = overlay ] ||
			printf '    network_mode: host\n    deploy: { replicas: %s, update_config: { monitor: 0s } }\n' \
				$n >>"$work_dir/s.yml"
		: >"$work_dir/deploy_ms" && : >"$work_dir/rm_ms"
		for ((i = 0; i < n_runs; i++)); do
			elapsed_ms ctl n1 stack deploy -q -c "$work_dir/s.yml" s >>"$work_dir/deploy_ms"
			elapsed_ms ctl n1 stack rm s >>"$work_dir/rm_ms"
		done
		target=
		[ $mode$n = overlay1 ] && target="<= 150 ms"
		[ $mode$n = overlay100 ] && target="<= 2500 ms"
		print_row "stack deploy, replicas=$n, $mode: until all are running" \
			"$(median <"$work_dir/deploy_ms") ms" "$target"
		[ $mode$n = overlay1 ] && target="<= 300 ms"
		[ $mode$n = overlay100 ] && target="<= 2000 ms"
		print_row "stack rm, replicas=$n, $mode: until nothing is left" "$(median <"$work_dir/rm_ms") ms" "$target"
	done
	print_row "$runtime alone, containers=$n: run and delete" "$(elapsed_ms run_bare_runtime $n) ms"
done

print_stack_file 100 net >"$work_dir/s.yml"
pss_before_kib=$(pss_kib /proc/"$(cat "$run_dir/n1/agent.pid")"/smaps_rollup)
ctl n1 stack deploy -q -c "$work_dir/s.yml" s >/dev/null
pss_after_kib=$(pss_kib /proc/"$(cat "$run_dir/n1/agent.pid")"/smaps_rollup)
n_containers=$(count_containers n1)
shim_pss_kib=$(for p in /proc/[0-9]*; do
	[ "$(cat "$p/comm" 2>/dev/null)" = swarm-shim ] && cat "$p/smaps_rollup"
done 2>/dev/null | awk '/^Pss:/ { s += $2; n++ } END { if (n) printf "%.2f", s / n }')
print_row "memory per container: swarm-shim (PSS)" "$shim_pss_kib KiB" "shim + agent <= 307 KiB"
print_row "memory per container: agent, $n_containers containers" \
	"$(((pss_after_kib - pss_before_kib) / (n_containers > 0 ? n_containers : 1))) KiB"
cpu_ms() { awk '{ ns += $1 } END { printf "%d", ns / 1e6 }' "/proc/$1"/task/*/schedstat; } # PID
agent_pid=$(cat "$run_dir/n1/agent.pid") manager_pid=$(cat "$run_dir/n1/run/manager.pid")
cpu_before_ms=$(($(cpu_ms "$agent_pid") + $(cpu_ms "$manager_pid")))
sleep 10
print_row "idle CPU of manager + agent, $n_containers containers, 10 s" \
	"$(awk -v t=$(($(cpu_ms "$agent_pid") + $(cpu_ms "$manager_pid") - cpu_before_ms)) \
		'BEGIN { printf "%.2f %%", t / 100 }')" \
	"<= 1 % with 1,000 containers"

sed -i 's/replicas: 100/replicas: 20/' "$work_dir/s.yml"
ctl n1 stack deploy -q -c "$work_dir/s.yml" s >/dev/null
start_ms=$(now_ms)
"$lab_script" kill n3 all
until [ "$(ctl n1 service ps s_web --filter desired-state=running --format '{{.Node}} {{.CurrentState}}' 2>/dev/null | grep -v '^n3 ' | grep -ci running)" = 20 ]; do sleep 0.05; done
print_row "node killed: time until all 20 tasks are running again" \
	"$(($(now_ms) - start_ms)) ms" "<= 5000 ms"
"$lab_script" start n3
within 20 node_is n3 ready
ctl n1 stack rm s >/dev/null

echo
manager_socket() { echo "$run_dir/$1/run/manager.sock"; }
leader_node=$(current_leader)
for in_flight in 1 64 1024; do
	print_row "services created through the leader, $in_flight in flight" \
		"$("$repo_dir/build/release/bin/bench_writes" $in_flight 3 "$(manager_socket "$leader_node")" |
			sed 's/.*failed, //; s/, longest.*//')" \
		"$([ $in_flight = 64 ] && echo '>= 5,000/s')"
done
follower=$([ "$leader_node" = n1 ] && echo n2 || echo n1)
print_row "services created through a follower, 64 in flight" \
	"$("$repo_dir/build/release/bin/bench_writes" 64 3 "$(manager_socket $follower)" |
		sed 's/.*failed, //; s/, longest.*//')"

for ((i = 0; i < n_runs; i++)); do
	leader_node=$(current_leader n1 || current_leader n2)
	follower_sockets=$(for n in n1 n2 n3; do [ $n = "$leader_node" ] || manager_socket $n; done)
	# shellcheck disable=SC2086
	"$repo_dir/build/release/bin/bench_writes" 2 3 $follower_sockets >"$work_dir/gap" &
	sleep 1
	"$lab_script" kill "$leader_node" manager
	wait $!
	sed 's/.*longest gap //; s/ ms//' "$work_dir/gap"
	within 20 ctl "$leader_node" node ls
	within 20 output_is 3 sh -c "'$lab_script' ctl n1 node ls --format '{{.ManagerStatus}}' | grep -ciwE 'leader|reachable'" >/dev/null
done | median >"$work_dir/out"
print_row "leader's process killed: longest time without a write" "$(cat "$work_dir/out") ms" \
	"< 50 ms"
for ((i = 0; i < n_runs; i++)); do
	leader_node=$(current_leader n1 || current_leader n2)
	follower_sockets=$(for n in n1 n2 n3; do [ $n = "$leader_node" ] || manager_socket $n; done)
	# shellcheck disable=SC2086
	"$repo_dir/build/release/bin/bench_writes" 2 6 $follower_sockets >"$work_dir/gap" &
	sleep 1
	"$lab_script" cut "$leader_node" # disconnects the node from the network
	wait $!
	"$lab_script" heal
	sed 's/.*longest gap //; s/ ms//' "$work_dir/gap"
	within 20 output_is 3 sh -c "'$lab_script' ctl n1 node ls --format '{{.ManagerStatus}}' | grep -ciwE 'leader|reachable'" >/dev/null
done | median >"$work_dir/out"
print_row "leader's host cut off: longest time without a write" "$(cat "$work_dir/out") ms" "< 1000 ms"
finish_test
