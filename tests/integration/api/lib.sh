# Helpers for the Docker API tests; source this file after ../lib.sh.
# To test another version of the docker CLI, set DOCKER to its path.
# shellcheck shell=bash
"$repo_dir/deploy/install-deps" build run lab clients ||
	{ echo "skipped: Docker's clients can't be installed"; exit 77; }
docker_path=${DOCKER:-$(command -v docker)}
export DOCKER_CONFIG=$work_dir/docker DOCKER_HOST=unix://$run_dir/n1/run/docker.sock \
	DOCKER_BUILDKIT=0 PYTHONDONTWRITEBYTECODE=1
unset DOCKER_CONTEXT DOCKER_API_VERSION DOCKER_TLS_VERIFY

# docker_cli ARG...: runs the docker CLI. Like all clients here, it talks to n1 unless via_node selects another node.
docker_cli() { timeout 300 "$docker_path" "$@"; }
via_node() { DOCKER_HOST=unix://$run_dir/$1/run/docker.sock "${@:2}"; } # NODE COMMAND...
# api PATH [CURL_OPTION...]: sends a request to the Docker API, and prints the response's body.
api() { curl -sS -m 120 --unix-socket "${DOCKER_HOST#unix://}" "http://docker$1" "${@:2}"; }
# http_status PATH [CURL_OPTION...]: like `api`, but prints the response's status code.
http_status() { api "$@" -o /dev/null -w '%{http_code}'; }
via_read_only_socket() { DOCKER_HOST=${DOCKER_HOST%.sock}-ro.sock "$@"; } # COMMAND...
# python_client NAME [ARG...]: runs a function from clients.py under Debian's Python, which has docker-py.
python_client() { timeout 300 /usr/bin/python3 "$integration_dir/api/clients.py" "$@"; }
outside_cluster() { nsenter --net="/run/netns/swl-$LAB" "$@"; } # COMMAND...: runs the command as an external client
join_swarm() { # NODE ROLE
	via_node "$1" docker_cli swarm join --token "$(docker_cli swarm join-token -q "$2")" 192.168.77.1:2377
}
sorted() { "$@" | sort | xargs; } # COMMAND...: prints the command's output sorted, on one line
count_lines() { "$@" | wc -l; } # COMMAND...
fails_with() { # PATTERN COMMAND...: succeeds if the command fails with a matching message
	local out
	out=$("${@:2}" 2>&1) && { echo "expected a failure, got: $out"; return 1; }
	output_matches "$1" echo "$out"
}
swarm_dockerd_pid() { pgrep -f "swarm-dockerd --run-dir $run_dir/$1/run "; } # NODE
# Prints the log lines that report a crash. Status 137 does not count: it means that a test killed the process.
crash_log_lines() {
	grep -hE 'swarm-dockerd exited|Sanitizer|runtime error' "$run_dir"/n*/agent.log | grep -v '"status":137'
}
check_swarm_dockerd_never_crashed() { check "swarm-dockerd never crashed" output_is "" crash_log_lines; }
