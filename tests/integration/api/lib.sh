# Helpers for the Docker API tests; source this file after ../lib.sh. To test another CLI, set DOCKER to its path.
# shellcheck shell=bash
"$top/deploy/install-deps" build run lab clients || { echo "skipped: Docker's clients can't be installed"; exit 77; }
docker=${DOCKER:-$(command -v docker)}
export DOCKER_CONFIG=$work/docker DOCKER_HOST=unix://$run/n1/run/docker.sock DOCKER_BUILDKIT=0 PYTHONDONTWRITEBYTECODE=1
unset DOCKER_CONTEXT DOCKER_API_VERSION DOCKER_TLS_VERIFY

# d ARG...: runs the docker CLI. Like all clients here, it talks to n1 unless `at` selects another node.
d() { timeout 300 "$docker" "$@"; }
at() { DOCKER_HOST=unix://$run/$1/run/docker.sock "${@:2}"; } # NODE COMMAND...
# api PATH [CURL_OPTION...]: prints the response's body. `status` takes the same arguments, and prints the HTTP status.
api() { curl -sS -m 120 --unix-socket "${DOCKER_HOST#unix://}" "http://docker$1" "${@:2}"; }
status() { api "$@" -o /dev/null -w '%{http_code}'; }
read_only() { DOCKER_HOST=${DOCKER_HOST%.sock}-ro.sock "$@"; } # COMMAND...: runs it with the read-only socket
# client NAME [ARG...]: runs a function from clients.py. It uses Debian's Python, for which docker-py is installed.
client() { timeout 300 /usr/bin/python3 "$here/api/clients.py" "$@"; }
outside() { nsenter --net="/run/netns/swl-$LAB" "$@"; } # COMMAND...: runs it outside the cluster
join() { at "$1" d swarm join --token "$(d swarm join-token -q "$2")" 192.168.77.1:2377; } # NODE ROLE
sorted() { "$@" | sort | xargs; } # COMMAND...: prints its output sorted, on one line
lines() { "$@" | wc -l; } # COMMAND...: counts the lines of its output
exits() { "${@:2}"; is "$1" echo $?; } # STATUS COMMAND...: succeeds if it exits with that status
refused() { # PATTERN COMMAND...: succeeds if it fails with a matching message
	local out
	out=$("${@:2}" 2>&1) && { echo "expected a failure, got: $out"; return 1; }
	says "$1" echo "$out"
}
dockerd_pid() { pgrep -f "swarm-dockerd --run-dir $run/$1/run "; }
# Prints the log lines about crashes. Status 137 means that a test killed the process, so those lines are left out.
crashes() { grep -hE 'swarm-dockerd exited|Sanitizer|runtime error' "$run"/n*/agent.log | grep -v '"status":137'; }
never_crashed() { check "swarm-dockerd never crashed" is "" crashes; }
