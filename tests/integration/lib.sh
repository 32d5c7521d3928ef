# Helpers for the integration tests, which run on a lab: a cluster of nodes n1, n2, ... on this host (see deploy/lab).
# A test sets LAB to its lab's name, sources this file, calls `start_lab`, runs its checks, and ends with `finish_test`.
# The lab is taken down no matter how the test exits.
# A check has a title and a command. The command is usually built from the wrappers below, such as `within` and
# `output_is`. For example, this check passes if count_containers prints 20 within 10 seconds:
#	check "20 containers are running" within 10 output_is 20 count_containers
#
# Node nN has the address 192.168.77.N. The network namespace swl-$LAB holds the lab's switch, and serves as a client
# outside the cluster (192.168.77.254). The namespace swl-$LAB-reg holds the registry (192.168.77.250).
# shellcheck shell=bash

repo_dir=$(dirname "$(dirname "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")")") # the root of the repository
. "$repo_dir/deploy/lib/common.sh"
cores=$(nproc) # the number of CPU cores, for scaled_time_limit
export LAB cores
unset CI # the tests play a person at a terminal, whom swarmctl asks nothing while this is set
# The tier in a script's header chooses the timers (see tests/README.md). SWARM_MONITOR is how long a deploy watches each
# new task, and extra_wait_s is added to each limit of `within`.
export TEST_TIER=${TEST_TIER:-$(sed -nE '/^# Test( \w+)?: (\w+),.*/ { s//\2/p; q }' "$0")}
export extra_wait_s=0
case $TEST_TIER in
journey) extra_wait_s=30 ;;
timing) ;;
functional | threads | slow)
	# On a busy host, the default timers would take a slow node for a dead one. Here, a node is down after 12 s.
	export SWARM_MONITOR=${SWARM_MONITOR-1s} SWARM_ELECTION_TIMEOUT_MS=1500
	export SWARM_INIT_OPTIONS="--dispatcher-heartbeat 3s"
	extra_wait_s=30
	;;
*) export SWARM_MONITOR=${SWARM_MONITOR-0s} ;; # benchmarks would measure this wait
esac
lab_script=$repo_dir/deploy/lab
run_dir=/run/swarm-lab/$LAB # the lab's sockets, pids and logs, in one directory per node
[ "$(id -u)" = 0 ] || { echo "skipped: not root"; exit 77; }
[ ! -e "$run_dir" ] || "$lab_script" down # in case an earlier run of this test was killed
work_dir=$(mktemp -d)
has_failed=0 # becomes 1 when a check fails
n_checks=0
background_pids=() # these processes are killed when the test ends
integration_dir=$repo_dir/tests/integration
PATH=$integration_dir/path:$PATH # Debian's python3: that of a version manager takes several times as long to start

clean_up() {
	local node pid
	[ $has_failed = 0 ] || for node in $(cd "$run_dir" 2>/dev/null && ls -d n[0-9]* 2>/dev/null || true); do
		echo "--- log of $node"
		tail -n 8 "$run_dir/$node/agent.log"
	done
	for pid in $(pgrep -P $$); do # kill only our own children, because a recorded pid may have been reused
		[[ " ${background_pids[*]} " != *" $pid "* ]] || kill "$pid" 2>/dev/null
	done
	"$lab_script" down >/dev/null 2>&1
	rm -rf "$work_dir"
}
trap clean_up EXIT

make_cheap_repository() { # DIR PASSWORD-FILE: writes both. restic then needs no half second to open the repository
	PYTHONPATH=$repo_dir/tests/combinations python3 -B -c 'import pathlib, sys
from obedient import repository
repository.create(pathlib.Path(sys.argv[1]))
print(repository.PASSWORD)' "$1" >"$2"
}
# unplug_repository PATH, plug_repository PATH: make a backup repository unreachable, and bring it back. Moving it away
# is not enough, because a restic that is writing would create the path again. A dangling link takes its place instead.
unplug_repository() {
	within 10 output_is "" find "$1" -path '*/locks/*' >/dev/null # a restic that is cut off retries for a minute
	ln -s "$1.nowhere" "$1.away"
	exchange_paths "$1" "$1.away"
}
plug_repository() { exchange_paths "$1" "$1.away" && rm "$1.away"; }
exchange_paths() { # PATH PATH: swaps them in one step
	python3 -c 'import ctypes, sys
AT_FDCWD, RENAME_EXCHANGE = -100, 2
sys.exit(ctypes.CDLL(None).renameat2(AT_FDCWD, sys.argv[1].encode(), AT_FDCWD, sys.argv[2].encode(), RENAME_EXCHANGE))' "$1" "$2"
}
use_current_restic() { # instead of the system's; call it before start_lab
	[ -x "$repo_dir/build/restic/bin/restic" ] || { echo "skipped: no current restic in build/restic"; exit 77; }
	PATH=$repo_dir/build/restic/bin:$PATH
}
use_traefik() { # sets $traefik and $compose to current programs, which Debian 12 lacks
	[ -x "$repo_dir/build/traefik/bin/traefik" ] ||
		micromamba create -qy -p "$repo_dir/build/traefik" --override-channels -c conda-forge traefik docker-compose ||
		{ echo "skipped: micromamba can't install Traefik"; exit 77; }
	# shellcheck disable=SC2034 # for the caller
	traefik=$repo_dir/build/traefik/bin/traefik compose=$repo_dir/build/traefik/bin/docker-compose
}
start_lab() { # NODES MANAGERS [OPTION...]: NODES is the total number of nodes, including the managers
	echo "== starting the lab (nodes: $1, managers: $2)"
	"$lab_script" up --nodes "$1" --managers "$2" "${@:3}" ||
		{ echo "FAIL the lab did not start"; has_failed=1; exit 1; }
}
# Lists anything that remains after the lab has been taken down. The list should be empty.
list_leftovers() { # CGROUP-PREFIX...
	local prefix
	ip netns list 2>/dev/null | grep -E "^swl-$LAB( |\$|-)"
	ip -o link show "swl-$LAB" 2>/dev/null
	nft list tables | grep -w "swl_$LAB"
	grep -F "/swarm-lab/$LAB/" /proc/self/mountinfo
	ls -d "$run_dir" "/var/lib/swarm-lab/$LAB" 2>/dev/null
	for prefix; do ls -d /sys/fs/cgroup/*/"$prefix" /sys/fs/cgroup/"$prefix" 2>/dev/null; done
	pgrep -af "/swarm-lab/$LAB/" | grep -v "^$$ "
	true
}
finish_test() {
	local prefixes
	check "no event loop was blocked by disk or network I/O" \
		output_is "" grep -hs 'blocking call on the event loop' "$run_dir"/n*/agent.log
	check "no data race was detected" \
		output_is "" grep -hs 'WARNING: ThreadSanitizer' "$run_dir"/n*/agent.log # in ThreadSanitizer builds
	grep -hs -m 1 -A 60 'WARNING: ThreadSanitizer' "$run_dir"/n*/agent.log
	[ $has_failed = 0 ] || exit 1 # the trap shows logs and takes the lab down
	prefixes=$(cat "$run_dir"/n*/run/cgroup 2>/dev/null | tr '\n' ' ')
	"$lab_script" down
	# shellcheck disable=SC2086
	check "nothing is left behind" within 5 output_is "" list_leftovers $prefixes
	if [ $has_failed = 0 ]; then echo "$n_checks checks passed"; else echo "some of the $n_checks checks failed"; fi
	exit $has_failed
}

# `record_pass TITLE` and `record_failure TITLE` count a check and print its result.
record_pass() { n_checks=$((n_checks + 1)); printf 'ok   %s\n' "$*"; }
record_failure() { n_checks=$((n_checks + 1)); printf 'FAIL %s\n' "$*"; has_failed=1; }
check() { # TITLE COMMAND...: passes if the command succeeds; its output is left in $work_dir/out
	local title=$1
	shift
	if "$@" >"$work_dir/out" 2>&1; then
		record_pass "$title"
	else
		record_failure "$title"
		sed 's/^/     /' "$work_dir/out" | tail -n 8
	fi
}
readonly -f record_pass record_failure check # a test that accidentally redefined one of these might always pass
export -f scaled_time_limit
within() { # SECONDS COMMAND...: retries the command until it succeeds, for up to SECONDS (longer on a busy machine)
	local start_s=$((SECONDS + extra_wait_s)) limit_s=$1 pause_ms=100
	shift
	until "$@" >/dev/null 2>&1; do
		if ((SECONDS - start_s > limit_s)) && ((SECONDS - start_s > $(scaled_time_limit "$limit_s"))); then
			"$@" # one last run, to show its output
			return
		fi
		sleep ${pause_ms}e-3
		((pause_ms > 800)) || pause_ms=$((pause_ms * 5 / 4)) # poll less often during a long wait, to save CPU time
	done
}
# throughout SECONDS COMMAND...: succeeds if the command keeps succeeding for that long. Use it to check that something
# does not happen.
throughout() {
	local end=$((SECONDS + $1))
	shift
	while "$@"; do
		[ $SECONDS -le $end ] || return 0
		sleep 0.5
	done
	return 1
}
not() { ! "$@"; }
# output_matches PATTERN COMMAND...: succeeds if the command's stdout or stderr matches the pattern, ignoring case.
# The command's exit status is ignored. To require a failure as well, write `output_matches PATTERN not COMMAND...`.
output_matches() {
	local pattern=$1 out
	shift
	out=$("$@" 2>&1) || [ "$1" != not ] || { echo "expected the command to fail, but it succeeded: $out"; return 1; }
	grep -qiE -- "$pattern" <<<"$out" || { echo "expected /$pattern/, got: $out"; return 1; }
}
output_lacks() { # PATTERN COMMAND...: succeeds if the command does, and nothing that it prints matches the pattern
	local pattern=$1 out
	shift
	out=$("$@" 2>&1) || { echo "the command exited with $?: $out"; return 1; }
	! grep -qiE -- "$pattern" <<<"$out" || { echo "expected no /$pattern/, got: $out"; return 1; }
}
despite_alerts() { "$@" || [ $? = 1 ]; } # COMMAND...: `status` exits with 1 if it shows any alert
output_is() { # EXPECTED COMMAND...: succeeds if the command prints exactly this text
	local expected=$1 out
	shift
	out=$("$@" 2>&1)
	[ "$out" = "$expected" ] || { echo "expected $expected, got: $out"; return 1; }
}
output_differs() { # OLD COMMAND...: succeeds if the command does, and prints something, but not the old text
	local old=$1 out
	shift
	[ -n "$old" ] || { echo "there is no old value to compare with"; return 1; }
	out=$("$@") || { echo "the command exited with $?: $out"; return 1; }
	[[ -n $out && $out != "$old" ]] || { echo "expected a value other than $old, got: $out"; return 1; }
}
exits_with() { # STATUS[,STATUS...] COMMAND...: succeeds if the command exits with one of these statuses
	local expected=$1 status=0
	shift
	"$@" || status=$?
	[[ ,$expected, == *,$status,* ]] || { echo "expected the exit status $expected, got $status"; return 1; }
}
# ctl NODE ARGS...: runs swarmctl on the node. It does what `lab ctl` does, whose shell would cost more than swarmctl.
ctl() {
	local dir=/run/swarm-lab/$LAB/$1 holder bin
	read -r holder <"$dir/holder" || return
	read -r bin 2>/dev/null <"$dir/bin" || read -r bin <"$dir/../bin"
	timeout 300 nsenter --target "$holder" --net --mount --uts --wdns="$PWD" -- "$bin/swarmctl" --run-dir "$dir/run" "${@:2}"
}
laptop() { timeout 300 "$lab_script" laptop "$@"; } # ARGS...: runs swarmctl outside the cluster, through a context
on_node() { "$lab_script" exec "$@"; } # NODE COMMAND...: runs the command in the node's namespaces

# ---- querying the cluster ----

count_running() { # NODE SERVICE: asks the node how many of the service's tasks are running in the cluster
	ctl "$1" service ps "$2" --filter desired-state=running --format '{{.CurrentState}}' 2>/dev/null | grep -ci '^running'
}
has_running_tasks() { # NODE SERVICE COUNT: succeeds if exactly COUNT tasks are running
	output_is "$3" count_running "$1" "$2"
}
# current_leader [VIA-NODE]: prints the leader's hostname. VIA-NODE is the node to ask (n1 by default).
current_leader() {
	ctl "${1:-n1}" node ls --format '{{.Hostname}} {{.ManagerStatus}}' 2>/dev/null | awk '$2 == "Leader" { print $1 }'
}
# node_state NODE [VIA-NODE]: prints the state of NODE, such as "ready" or "down".
node_state() { ctl "${2:-n1}" node ls --format '{{.Hostname}} {{.Status}}' | awk -v n="$1" '$1 == n { print tolower($2) }'; }
node_is() { output_is "$2" node_state "$1" "${3:-n1}"; } # NODE STATE [VIA-NODE]
# manager_state NODE: prints "leader", "reachable" or "unreachable" for a manager, and nothing for a worker.
manager_state() { ctl n1 node ls --format '{{.Hostname}} {{.ManagerStatus}}' | awk -v n="$1" '$1 == n { print tolower($2) }'; }
# nodes_of_service SERVICE: lists the nodes on which the service has a task that should be running.
nodes_of_service() { ctl n1 service ps "$1" --filter desired-state=running --format '{{.Node}}' | sort -u; }

# ---- querying the hosts ----

# task_netns NODE SERVICE: prints the network namespace of the service's first task on the node.
task_netns() {
	local id
	id=$(ctl n1 service ps "$2" --no-trunc --filter desired-state=running --format '{{.Node}} {{.ID}}' |
		awk -v n="$1" '$1 == n { print $2; exit }')
	ls -d "$run_dir/$1/run/net/netns/s-$id"-* 2>/dev/null | head -n 1
}

# list_containers [NODE]: prints "TASK-ID INIT-PID" for each live container in the nodes' cgroups. It avoids forking
# once per container, because a thousand forks would steal CPU time from the processes being measured.
list_containers() {
	local node prefix cgroup init_pid pid member containers_dir dir id
	local -A task_ids=() # by the container's ID, which names its cgroup from release 0.3 on
	for node in ${1:-$(cd "$run_dir" && ls -d n[0-9]*)}; do
		prefix=$(cat "$run_dir/$node/run/cgroup" 2>/dev/null) || continue
		containers_dir=/var/lib/swarm-lab/$LAB/$node/containers/containers
		for dir in "$containers_dir"/*/containers/*; do
			id=${dir#"$containers_dir"/}
			task_ids[${dir##*/}]=${id%%/*}
		done
		for cgroup in /sys/fs/cgroup/pids/"$prefix"/* /sys/fs/cgroup/"$prefix"/*; do
			[ -d "$cgroup" ] || continue
			# Use the recorded init pid if that process is in the cgroup, or else the first pid listed.
			pid='' init_pid='' id=${task_ids[${cgroup##*/}]-${cgroup##*/}}
			[[ ! $id =~ ^[0-9a-f]{64}- ]] || id=${id#*-} # a later run of a project's container
			read -r init_pid 2>/dev/null <"$containers_dir/$id/pid"
			while read -r member; do
				if [ -z "$pid" ] || [ "$member" = "$init_pid" ]; then pid=$member; fi
			done 2>/dev/null <"$cgroup/cgroup.procs"
			[ -n "$pid" ] && echo "$id $pid"
		done
	done | sort
}
count_containers() { list_containers "$@" | wc -l; }
nothing_is_frozen() {
	local prefix
	for prefix in "$run_dir"/n*/run/cgroup; do
		[[ $(grep -sxh -e FROZEN -e FREEZING -e 1 "/sys/fs/cgroup/freezer/$(<"$prefix")"/*/freezer.state \
			"/sys/fs/cgroup/$(<"$prefix")"/*/cgroup.freeze) = "" ]] || return
	done
}

start_private_registry() { # ADDRESS USER PASSWORD: starts a second registry, which requires a password
	mkdir "$work_dir/blobs"
	perl -le 'print shift, ":", crypt(shift, q($2y$05$abcdefghijklmnopqrstuu))' "$2" "$3" >"$work_dir/htpasswd"
	cat >"$work_dir/registry.yml" <<YML
version: 0.1
log: { level: warn }
storage: { filesystem: { rootdirectory: $work_dir/blobs } }
auth: { htpasswd: { realm: the lab, path: $work_dir/htpasswd } }
http: { addr: "$1" }
YML
	nsenter --net="/run/netns/swl-$LAB-reg" docker-registry serve \
		"$work_dir/registry.yml" >"$work_dir/registry.log" 2>&1 &
	background_pids+=($!)
}
