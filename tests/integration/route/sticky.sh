#!/bin/bash
# Test: functional, 50 s
# Tests that a sticky route's cookie leads to one task from every node, for as long as that task serves.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-sticky}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/route/http/lib.sh
. "$integration_dir/route/http/lib.sh"

visit() { # NODE COUNT [CURL-OPTION...]: prints each task that has answered, with any cookie that it came with
	fetch "$1" "http://app.test/[1-$2]" --no-globoff --fail -w '%header{set-cookie}\n' "${@:3}" |
		paste - - | awk '{ sub(/;/, "", $4); print $4 == "" ? $1 : $1 " " $4 }' | sort -u
}
finds_sessions() { # COUNT: saves a line "TASK COOKIE" for each task
	visit n1 60 >"$work_dir/sessions" && output_is "$1" grep -c ' swarm_[0-9a-f]*=[0-9a-f]\{16\}$' "$work_dir/sessions" &&
		output_is "$(cat "$work_dir/sessions")" visit n2 60
}
sessions_hold() { # NODE...
	local node task cookie
	for node; do
		while read -r task cookie; do
			output_is "$task" visit "$node" 4 -b "a=1; $cookie; z=2" || return
			output_is "$task" visit "$node" 4 -b "$cookie" -d body || return
		done <"$work_dir/sessions"
	done
}
gets_new_session() { # COOKIE
	visit n1 1 -b "$1" >"$work_dir/sessions" && grep swarm_ "$work_dir/sessions" &&
		output_lacks "$1\$" cat "$work_dir/sessions"
}
cookie_of() { fetch n2 "$1" -k -o /dev/null -w '%header{set-cookie}' | sed 's/=[0-9a-f]\{16\};/=X;/'; } # URL
session_on() { # NODE: prints the cookie of one of its tasks
	local task
	task=$(ctl n1 service ps s_app --filter desired-state=running --filter "node=$1" -q | head -n 1)
	grep "^$(ctl n1 exec "$task" hostname) " "$work_dir/sessions" | cut -d ' ' -f 2
}

start_lab 2 1
check "Traefik's labels are turned on" ctl n1 update --http-labels on
check "the stack is deployed" deploy s <<'YML'
  app:
    <<: *web
    deploy: { replicas: 3 }
    x-http:
      - { host: "app.test:80", certificate: none, sticky: true }
      - { host: "own.test:80", sticky: true, cookie: { name: own, samesite: strict, maxage: 60 } }
      - { host: "loose.test:80", certificate: none }
  labeled:
    <<: *web
    labels:
      traefik.enable: "true"
      traefik.http.routers.r.rule: Host(`labeled.test`)
      traefik.http.services.s.loadbalancer.server.port: 80
      traefik.http.services.s.loadbalancer.sticky.cookie.name: srv
YML
check "the internal CA exists" within 10 trust_cluster
check "new visitors are spread over the tasks, and both nodes give the same cookies" within 30 finds_sessions 3
check "each cookie leads to its task, and is not set again" sessions_hold n1 n2
check "a cookie has its route's settings" \
	within 15 output_is "own=X; Path=/; Max-Age=60; HttpOnly; Secure; SameSite=Strict" cookie_of https://own.test/
check "Traefik's label sets a cookie" within 15 output_is "srv=X; Path=/" cookie_of http://labeled.test/
check "another route of the service sets none" output_lacks '[Cc]ookie' fetch n1 http://loose.test/ -i --fail

pid=$(proxy_pid n2)
kill -9 "$pid"
check "the proxy dies" within 10 test ! -e "/proc/$pid/fd/3"
check "sessions outlast the proxy" sessions_hold n2
"$lab_script" kill n2 agent
"$lab_script" start n2
check "sessions outlast the agent" sessions_hold n2
check "a replica is added" ctl n1 service scale s_app=4
check "sessions outlast that" sessions_hold n1 n2

cookie=$(session_on n2)
check "a cookie that names no task is replaced" gets_new_session "${cookie%=*}=f3ff8000"
check "n2 is drained" ctl n1 node update --availability drain n2
check "a visitor whose task is gone gets another" within 60 gets_new_session "$cookie"
check "all tasks have moved" within 60 output_is n1 nodes_of_service s_app
keeps_new_session() { gets_new_session "$cookie" && sessions_hold n1 n2; }
check "the visitor stays with the new task" within 30 keeps_new_session
finish_test
