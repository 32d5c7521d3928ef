#!/bin/bash
# Test: functional, 40 s
# Deploys that overlap take effect in the order in which they began. Each slow deploy's build waits for a file that
# the test creates. The slow ones go through n2 and the others through n3, so at least one of them asks a follower.
set -uo pipefail
LAB=${LAB:-order}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

write_release() { # NAME: a checkout whose images are built once gates/NAME exists
	mkdir "$1"
	cat >"$1/Dockerfile" <<DOCKERFILE
FROM busybox
RUN until wget -qO /release http://192.168.77.1:8099/$1; do sleep 0.2; done
DOCKERFILE
	cat >"$1/compose.yaml" <<'YML'
name: shop
x-app: &app {command: sleep 1000, stop_signal: KILL}
services:
  db: {<<: *app, image: busybox}
  web: {<<: *app, build: ., depends_on: [db]}
  api: {<<: *app, build: ., depends_on: [db]}
YML
}
open_gate() { echo "$1" >"gates/$1"; }
up() { # RELEASE [SERVICE]: deploys at once
	[ -d "$1" ] || write_release "$1"
	open_gate "$1"
	ctl n3 up -d -f "$1/compose.yaml" "${@:2}"
}
begin_slow_up() { # RELEASE [SERVICE]: returns once its build is waiting
	write_release "$1"
	# shellcheck disable=SC2016 # the inner shell expands these
	on_node n2 sh -c 'echo $$ >slow.pid; exec "$@"' - "$(<"$run_dir/bin")/swarmctl" --run-dir "$run_dir/n2/run" \
		up -d -f "$1/compose.yaml" "${@:2}" >slow.log 2>&1 &
	slow_job=$!
	background_pids+=("$slow_job")
	within 60 grep -q "GET /$1 " gates.log
}
end_slow_up() { # RELEASE: lets its build finish, and leaves the deploy's exit status in slow_status
	open_gate "$1"
	slow_status=0
	timeout 120 tail --pid="$slow_job" -s 0.1 -f /dev/null || kill "$(<slow.pid)"
	wait "$slow_job" || slow_status=$?
}
runs() { within 20 output_is "$2" ctl n1 exec "shop_$1" cat /release; } # SERVICE RELEASE

start_lab 3 3
cd "$work_dir" && mkdir gates || exit 1
on_node n1 timeout 900 python3 -u -m http.server -d gates -b 192.168.77.1 8099 >gates.log 2>&1 &
background_pids+=($!)
check "the first release is deployed" up r1

echo "== a slow deploy is overtaken"
check "release 2 begins to build" begin_slow_up r2 web
check "release 3 is deployed meanwhile" up r3
end_slow_up r2
check "release 2 fails" [ "$slow_status" = 1 ]
check "it says why" output_matches "overtaken.*shop_web.*nothing was changed" cat slow.log
check "release 3 runs" runs web r3
check "the image's name still leads to release 3" output_is r3 ctl n1 run --rm shop-web cat /release

echo "== a return to what runs overtakes too"
check "release 4 begins to build" begin_slow_up r4 web
check "release 3 is deployed again" output_matches "No changes" up r3
end_slow_up r4
check "release 4 fails" [ "$slow_status" = 1 ]
check "release 3 still runs" runs web r3

echo "== two services with one dependency"
check "a deploy of web begins to build" begin_slow_up r5 web
check "api is deployed meanwhile" up r6 api
end_slow_up r5
check "the deploy of web succeeds" [ "$slow_status" = 0 ]
check "web runs its release" runs web r5
check "api runs its release" runs api r6

echo "== a service that is stopped meanwhile stays stopped"
check "a deploy begins to build" begin_slow_up late web
check "the database is stopped" ctl n3 compose -f r1/compose.yaml stop db
end_slow_up late
check "the deploy fails" [ "$slow_status" = 1 ]
check "it says why" output_matches "overtaken: a stop .*shop_db.*run the command again" cat slow.log
check "the database does not run" output_is "" ctl n3 compose -f r1/compose.yaml ps -q --status running db
check "the same command then succeeds" up late web
check "and starts it" ctl n1 exec shop_db true

echo "== a killed client holds nothing"
check "release 7 begins to build" begin_slow_up r7 web
kill -KILL "$(<slow.pid)"
check "release 8 is deployed" up r8
check "it runs" runs web r8
finish_test
