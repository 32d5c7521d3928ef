#!/bin/bash
# Test: functional, 30 s
# Tests Compose's rules at run time: services that complete, migrations, hooks, names and the Docker socket.
set -uo pipefail
LAB=${LAB:-comrules}
here=$(dirname "$(readlink -f "$0")")
# shellcheck source=tests/integration/lib.sh
. "$here/../lib.sh"
"$repo_dir/deploy/install-deps" clients || { echo "skipped: Docker's CLI can't be installed"; exit 77; }

deploy() { ctl n1 stack deploy --rules compose -c "$work_dir/compose.yml" p; }
edit() { sed -i "$1" "$work_dir/compose.yml"; }
run_in() { ctl n1 exec "p_$1" sh -c "$2"; } # SERVICE SCRIPT
task_of() { ctl n1 service ps -q --filter desired-state=running "p_$1"; }
journal() { run_in web 'xargs </j/log'; }
fails_with() { ! deploy >"$work_dir/log" 2>&1 && grep -q "$1" "$work_dir/log" || ! cat "$work_dir/log"; }
up_on_one_line() { ctl n1 up -d -p p -f "$work_dir/compose.yml" 2>&1 | tr '\n' ' '; }
docker_on() { timeout 60 docker -H "unix://$run_dir/$1/run/docker.sock" "${@:2}"; } # NODE ARGUMENT...
seen_by() { ctl n1 exec "$1" /docker ps -f name=far --format '{{.Names}} {{.Ports}}'; } # TASK

cat >"$work_dir/compose.yml" <<'YML'
x-base: &base { image: busybox, init: true, deploy: { update_config: { monitor: 0s }, rollback_config: { monitor: 0s } } }
services:
  once: { <<: *base, command: "true" }
  never: { <<: *base, command: "true", restart: "no" }
  migrate: { image: busybox, volumes: [journal:/j], command: "sh -c 'test ! -e /j/broken && echo migrate-v1 >>/j/log'" }
  web:
    <<: *base
    command: sleep 100000
    environment: { TOPIC: "{{ .Id }} {{{x}}}" }
    volumes: [journal:/j]
    networks: { default: { interface_name: lan }, back: { priority: -1 } }
    depends_on: { migrate: { condition: service_completed_successfully } }
    post_start: [{ command: "sh -c 'echo start-$$V >>log'", working_dir: /j, environment: [V=v1] }]
    pre_stop: [{ command: "sh -c 'echo stop >>/j/log'" }]
  app.db:
    image: busybox
    init: true
    command: httpd -f -h /tmp
    healthcheck: { test: wget -qO- app.db/id, interval: 2s, retries: 100 }
    post_start: [{ command: "sh -c 'id -u >/tmp/id'", user: "70", x-timeout: 1m }]
volumes: { journal: }
networks: { back: }
YML
start_lab 2 1
check "a project with services that exit is deployed" deploy
check "they don't count as missing" output_matches 'Both tasks' ctl n1 status
check "they are listed as completed" output_matches 'p_once .*1 completed' ctl n1 service ls
check "braces are plain text" output_is '{{ .Id }} {{{x}}}' run_in web "env | sed -n s/^TOPIC=//p"
check "a name with a dot resolves, and a hook has its own user" output_is 70 run_in web 'wget -qO- app.db/id'
check "the named interface has the default route" output_matches 'default .* dev lan' run_in web 'ip route'

web_task=$(task_of web)
run_in web 'touch /j/broken'
edit s/v1/v2/
check "a failed migration fails the deploy" fails_with 'depends on service p_migrate, which failed'
check "its dependent is untouched" output_is "$web_task" task_of web
run_in web 'rm /j/broken'
check "the same file runs the migration again" deploy
check "before its dependent is updated" output_is 'migrate-v1 start-v1 migrate-v2 stop start-v2' journal

db_task=$(task_of app.db)
edit 's/id -u/sleep 1000/; s/x-timeout: 1m/x-timeout: 1s/'
check "a hook that hangs fails the deploy" fails_with 'post_start hook 1 (sh) did not finish'
check "the running version is untouched" output_is "$db_task" task_of app.db

edit 's/restart: "no"/privileged: true/'
check "a missing grant is named" fails_with 'add "allow = privileged" to .* on n1'
edit 's/^  once: .*/  once: { build: { dockerfile_inline: "FROM busybox\\nRUN false" }, pid: host }/'
check "all are named, before a build" output_matches 'pid-host.*2 services need privileges' not up_on_one_line

cat >"$work_dir/socket.yml" <<YML
x-client: &client
  image: nginx # only supplies the C library
  entrypoint: sleep 100000
  stop_signal: SIGKILL
  volumes: [/var/run/docker.sock:/var/run/docker.sock, "$(readlink -f "$(command -v docker)"):/docker:ro"]
services:
  tool: *client
  agent: { <<: *client, deploy: { mode: global, placement: { constraints: [node.hostname == n1] } } }
  far:
    build: { dockerfile_inline: "FROM busybox\nEXPOSE 80" }
    command: sleep 100000
    stop_signal: SIGKILL
    deploy: { placement: { constraints: [node.hostname == n2] } }
YML
check "a project that reads the Docker socket is deployed" ctl n1 up -d -p s -f "$work_dir/socket.yml"
check "its tool sees another node's container, with the image's port" output_is 's-far-1 80/tcp' seen_by s_tool
check "a global service does not" output_is '' seen_by s_agent.n1
check "a worker finds its container by Compose's name" docker_on n2 exec s-far-1 true
check "filters still know the task's name" output_is s-far-1 ctl n2 ps -f name=s_far --format '{{.Names}}'
check "the manager's socket stops it" docker_on n1 stop s-far-1
check "it has exited when that returns" output_is exited docker_on n2 inspect -f '{{.State.Status}}' s-far-1
check "its removal is forbidden, which Compose does not take for success" output_matches '^403$' \
	on_node n1 curl -so /dev/null -w '%{http_code}' -X DELETE --unix-socket "$run_dir/n1/run/docker.sock" http://d/containers/s-far-1
check "a container takes a service's mounts, joins its network, and needs no grant for SELinux" docker_on n1 \
	run --rm --volumes-from s-tool-1 --network s_default --security-opt label=disable busybox test -f /docker
finish_test
