#!/bin/bash
# Test: functional, 40 s
# Runs each example in the help of the daily commands, as it is printed there, and then checks the first screen.
set -uo pipefail
LAB=${LAB:-examples}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

swarmctl() { ctl n1 "$@"; }
on_terminal() { # LINE: runs swarmctl on a terminal of 24 lines and 80 columns
	SWARM_RUN_DIR=$run_dir/n1/run script -qec "stty rows 24 cols 80; $(cat "$run_dir/bin")/swarmctl $1" /dev/null </dev/null |
		tr -d '\r'
}
list_examples() {
	local command
	swarmctl --help | sed -nE '/^Daily Commands:/,/^$/ s/^  (([a-z]+ )+) .*/\1/p' | while read -r command; do
		# shellcheck disable=SC2086 # a command may have two words
		swarmctl $command --help | sed -n '/^Examples:/,/^$/ s/^  swarmctl //p'
	done
}
run_example() { echo "$1" >>"$work_dir/tried" && eval "swarmctl $1"; } # LINE
example_prints() { # PATTERN LINE: the example must also succeed
	run_example "$2" >"$work_dir/printed" 2>&1 || { cat "$work_dir/printed"; return 1; }
	output_matches "$1" cat "$work_dir/printed"
}
check_example() { check "$1" example_prints "$2" "$1"; } # LINE PATTERN
await_example() { check "$1" within 30 example_prints "$2" "$1"; } # the same for what takes a moment to be true
follow_example() { run_example "$1" | grep -m 1 "$2"; return "${PIPESTATUS[1]}"; } # LINE PATTERN: it ends with its reader
release_is() { output_matches "^RELEASE=$1$" swarmctl compose exec -T web env; }
deploy_release() { echo "RELEASE=$1" >.env && swarmctl up -d; }

start_lab 1 1
mkdir -p "$work_dir/shop/app" && cd "$work_dir/shop" || exit 1
cat >app/tool <<'SH'
#!/bin/sh
echo "$0 ran with: $*"
SH
printf 'FROM busybox\nCOPY --chmod=755 tool /migrate\nCOPY --chmod=755 tool /bin/pg_dump\n' >app/Dockerfile
echo RELEASE=1 >.env
cat >compose.yaml <<'YAML'
x-app: &app {build: app, image: shop-app, init: true}
services:
  web:
    <<: *app
    command: sh -c 'echo an error; while echo a request; do sleep 1; done'
    environment: [RELEASE]
  db: {<<: *app, command: sleep 999, volumes: ["data:/data"]}
  seed: {<<: *app, command: "true", restart: "no"}
volumes: {data: {}}
YAML

check_example 'up -d' 'shop_web .*converged'
check "a second release is deployed" deploy_release 2
echo RELEASE=3 >.env
check_example 'up --dry-run' 'shop_web'
check "that has changed nothing" release_is 2
check_example 'up -d --force-recreate web' 'Updating service shop_web'
await_example 'status' 'tasks are running'
await_example 'status --format json' '"TotalProblems":0'
check_example 'compose ps' 'shop-web-1 .* Up '
await_example 'compose ps --all' 'shop-seed-1 .* Exited \(0\)'
check "logs are followed" follow_example 'compose logs -f -n 20 web' 'a request'
await_example 'compose logs --since 1h --grep error' 'an error'
check_example 'compose exec web sh' '^RELEASE=3' <<<env
check "a dump is made" run_example 'compose exec -T db pg_dump -U shop >shop.sql' </dev/null
check "it is here" output_is '/bin/pg_dump ran with: -U shop' cat shop.sql
check_example 'compose run --rm web ./migrate' 'migrate ran' </dev/null
check_example 'compose run --rm --no-deps web sh' '^RELEASE=3' <<<env
check_example 'explain web' 'shop_web'
check_example 'explain cluster' 'cluster'
await_example 'top' 'shop_db\.1 +n1'
await_example 'top --sort memory web' 'shop_web\.1 +n1'
check_example 'top --since 12h' 'shop_web|Nothing was recorded' # the first sample may still be to come

echo "== on a terminal"
on_terminal "" >"$work_dir/screen"
check "the first screen has the daily commands" grep -E '^  stack rollback +Go back' "$work_dir/screen"
check "it leaves a line for the prompt" test "$(wc -l <"$work_dir/screen")" -lt 24
check "no line of it wraps" test "$(wc -L <"$work_dir/screen")" -le 80
check "a script still gets all commands" output_matches 'dial-stdio' swarmctl
NO_COLOR='' TERM=xterm check "the list has the node, and color" output_matches $'web .* n1 .*\e\\[32mUp ' on_terminal 'compose ps'
NO_COLOR=1 TERM=xterm check "NO_COLOR turns that off" output_lacks $'\e' on_terminal 'compose ps'

echo "== going back"
check "a fourth release is deployed" deploy_release 4
check_example 'stack rollback --dry-run' 'shop_web'
check "that has changed nothing either" release_is 4
check_example 'stack rollback' 'Returning to generation 3'
check "the third release runs" within 30 release_is 3
check_example 'stack rollback shop 2' 'Returning to generation 2'
check "the second release runs" within 30 release_is 2
check_example 'down' 'shop'
check "the data is kept" output_matches shop_data swarmctl volume ls
check_example 'down --volumes' 'shop_data'
check "the data is gone" within 30 output_lacks shop_data swarmctl volume ls

check "these are the examples in the help" diff <(list_examples | sort) <(sort -u "$work_dir/tried")
finish_test
