# Shell functions shared by deploy/ and tests/. Set `repo_dir` to the project's root before sourcing this file.
# shellcheck shell=bash
# shellcheck disable=SC2154

# shellcheck source=deploy/lib/output.sh
. "${BASH_SOURCE[0]%/*}/output.sh"

# rerun_as_root ARGUMENT...: reruns the script with these arguments under sudo, unless the user is root.
rerun_as_root() {
	[ "$EUID" != 0 ] || return 0
	command -v sudo >/dev/null || die "must be run as root"
	local name variables=()
	for name in TMPDIR SW_WERROR DEBIAN_{,SECURITY_,ARCHIVE_}MIRROR LAB SWARM_BIN; do
		[ -z "${!name:-}" ] || variables+=("$name=${!name}")
	done
	exec sudo env "${variables[@]}" "$0" "$@"
}

# Drops the variables with which the manual has users choose a lab, a cluster or a project. Otherwise every test would
# take the lab that LAB names, and a command meant for a lab could reach a real cluster.
forget_users_settings() {
	local name
	for name in LAB "${!LAB_@}" "${!SWARM_@}" "${!DOCKER_@}" "${!COMPOSE_@}"; do
		[[ $name =~ ^SWARM_(BIN|IN_CHROOT|SLOWDOWN|TEST_CASES)$ ]] || unset "$name"
	done
	PATH=${PATH//\/usr\/libexec\/swarm-compose:/}
}

# build_release [TARGET...]: brings build/release up to date. By default that includes the tests.
build_release() {
	mkdir -p "$repo_dir/build"
	# shellcheck disable=SC2016 # the inner shell expands its own arguments
	run_build "$repo_dir/build/release.log" sh -c 'cd "$1" && shift && cmake --preset release -DSW_STOCK_TOOLS=ON &&
		cmake --build --preset release --target "$@"' sh "$repo_dir" "${@:-all}"
}

# Builds whatever is out of date, and prints the programs' directory.
# If SWARM_BIN is set, prints that directory and builds nothing.
build_programs() {
	if [ -n "${SWARM_BIN:-}" ]; then
		echo "$SWARM_BIN"
		return
	fi
	build_release swarm-agentd swarm-managerd swarmctl swarm-shim swarm-tar swarm-dockerd
	echo "$repo_dir/build/release/bin"
}

# scaled_time_limit TIME: prints a time limit, adjusted for the system load. Time limits are chosen for an idle machine.
# If the load average exceeds the number of processors, the limit is multiplied by the load per processor. The result is
# also multiplied by SWARM_SLOWDOWN, which is for machines that are slow even when their load is low.
scaled_time_limit() {
	local load cores=${cores:-$(nproc)}
	IFS=. read -r load _ </proc/loadavg
	echo $(($1 * (load > cores ? load : cores) * ${SWARM_SLOWDOWN:-1} / cores))
}

# wait_for SECONDS WHAT COMMAND...: retries the command until it succeeds. Gives up after SECONDS, adjusted for the
# system load. WHAT describes the condition in the error message.
wait_for() {
	local start_time=$SECONDS limit=$1 what=$2
	shift 2
	until "$@" >/dev/null 2>&1; do
		[ $((SECONDS - start_time)) -le "$limit" ] || [ $((SECONDS - start_time)) -le "$(scaled_time_limit "$limit")" ] ||
			{ echo "timed out waiting for $what" >&2; return 1; }
		sleep 0.05
	done
}

# process_has_exited PID: succeeds if all threads of the process have exited, even if it has not been reaped yet.
process_has_exited() { ! grep -qs '^State:.[^ZX]' "/proc/$1"/task/*/status; }

# host_apt_options: prints this host's settings that must also apply in a system that mmdebstrap makes. Those are a
# proxy, and whether to trust the dates of a mirror.
host_apt_options() { apt-config dump Acquire | grep -E 'Check-|Proxy ' || echo '#'; }

# free_mib DIR: prints how much room the directory's file system has.
free_mib() { echo $(($(stat -f -c '%a * %S' "$1") >> 20)); }
