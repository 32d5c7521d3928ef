# Helpers for the tests that deploy stack.yml on a cluster of virtual machines (see deploy/vms).
# shellcheck shell=bash disable=SC2016,SC2034

# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/../integration/lib.sh"
trap 'rm -rf "$work_dir"; [ -n "${KEEP:-}" ] || vms down' EXIT
timeout_s=600
previous_commit=606cefb16 # release 0.6
previous_version=0.5.0~previous

# gather_both_releases DIRECTORY: fills it with this release and the previous one. Builds those that $PACKAGES lacks.
gather_both_releases() {
	if [ -n "${PACKAGES:-}" ]; then cp -rT "$PACKAGES" "$1"; else "$repo_dir/deploy/package" "$1"; fi || return
	[ -e "$1/swarm-node_${previous_version}_amd64.deb" ] ||
		"$repo_dir/deploy/package" --commit $previous_commit --version $previous_version "$1"
}

# Controls the machines. `vms outside COMMAND...` runs a command on this host, with access to the machines' network.
vms() { timeout 3600 "$repo_dir/deploy/vms" "$@"; }
on_node() { vms exec "$@"; } # NODE COMMAND...: runs the command on that machine
ctl() { vms ctl "$@"; } # NODE ARGUMENT...: runs swarmctl on that machine
address_of() { vms status | awk -v m="$1" '$1 == m { print $2 }'; }
# eventually COMMAND...: retries the command until it succeeds. It polls slowly, because each attempt takes CPU time
# away from the emulated machines.
eventually() {
	local deadline=$((SECONDS + timeout_s))
	until "$@" >/dev/null 2>&1; do
		[ $SECONDS -lt $deadline ] || { "$@"; return; }
		sleep 3
	done
}
in_parallel() { # "NODE..." FUNCTION [ARGUMENT...]: calls FUNCTION NODE ARGUMENT... for all nodes at once
	local n pid pids=() rc=0
	for n in $1; do
		"$2" "$n" "${@:3}" &
		pids+=($!)
	done
	for pid in "${pids[@]}"; do wait "$pid" || rc=1; done
	return $rc
}

# count_nodes NODE PATTERN: runs `node ls` on NODE, and counts the "STATUS MANAGER-STATUS" lines that match PATTERN.
count_nodes() { ctl "$1" node ls --format '{{.Status}} {{.ManagerStatus}}' | grep -cE "$2"; }
serves_page() { # NODE...: succeeds if each node serves the stack's web page; sends one request per argument
	local n
	for n; do output_is hello vms outside curl -fsS -m 20 "http://$(address_of "$n"):8080/" || return; done
}
cluster_is_healthy() {
	output_is 3 count_nodes n1 'Ready (Leader|Reachable)' &&
		has_running_tasks n1 shop_web 3 && has_running_tasks n1 shop_store 3 && serves_page n1 n2 n3
}
# container_pids NODE...: prints the PID of each container's main process. Fails if a node has no container.
container_pids() {
	local n
	for n; do on_node "$n" sh -c 'pgrep -P "$(pgrep -d, -x swarm-shim)"' || return; done
}
save_pids() { saved_pids=$(container_pids "$@"); }
# A failed request is recorded with its start and duration. That tells a wrong answer from a machine that was too slow:
# a container gives up on a name after 25 s, if the agent has not returned.
start_requests() { # NODE
	touch "$work_dir/keep-requesting"
	vms outside bash -c 'while [ -e "$1" ]; do
			start=$EPOCHSECONDS
			page=$(curl -fsS -m 60 "$2" 2>&1)
			[ "$page" = hello ] || page+=" (sent at $(date -ud "@$start" +%T), took $((EPOCHSECONDS - start)) s)"
			echo "$page"
			sleep 0.2
		done' bash "$work_dir/keep-requesting" "http://$(address_of "$1"):8080/" >"$work_dir/responses" 2>&1 &
	requests_pid=$!
}
stop_requests() {
	rm "$work_dir/keep-requesting"
	wait "$requests_pid"
	check "none of the $(wc -l <"$work_dir/responses") requests failed" output_is hello sort -u "$work_dir/responses"
}
