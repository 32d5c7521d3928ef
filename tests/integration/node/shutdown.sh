#!/bin/bash
# Test: functional, 50 s
# Cuts a node off, shuts it down in order, and takes its power away (docs/operate/reboots.md).
set -uo pipefail
LAB=${LAB:-shutdown}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

# db and app write their starts and stops to one file on n2. db is healthy while the file "open" exists.
cat >"$work_dir/stack.yml" <<'YML'
x-pinned: &pinned
  image: busybox
  volumes: [ "/srv:/srv" ]
  stop_signal: SIGUSR1
  command:
    - sh
    - -c
    - >-
      trap 'echo stop-$$NAME | tee -a /srv/history; exit 0' USR1; echo start-$$NAME >>/srv/history;
      echo $$NAME >/tmp/index.html; httpd -f -p 80 -h /tmp & wait
  deploy:
    placement: { constraints: [ node.hostname == n2 ] }
    restart_policy: { condition: on-failure, max_attempts: 1 }
services:
  db:
    <<: *pinned
    environment: { NAME: db }
    ports: [ "8081:80" ]
    healthcheck: { test: test -e /srv/open, interval: 1s, retries: 10000 }
  app:
    <<: *pinned
    environment: { NAME: app }
    depends_on: { db: { condition: service_healthy } }
  web:
    image: busybox
    init: true
    command: sh -c 'echo web >/tmp/index.html; exec httpd -f -p 80 -h /tmp'
    ports: [ "8080:80" ]
    # Under a stack file's rules, a task without a health check gets requests before it listens.
    healthcheck: { test: wget -qO- http://127.0.0.1/, interval: 1s, retries: 10000 }
    deploy: { replicas: 2 }
YML

fetch() { nsenter --net="/run/netns/swl-$LAB" curl -sSf -m 10 "http://192.168.77.1:$1/"; }
history_is() { output_is "$1" on_node n2 xargs -a /srv/history; }
clear_history() { on_node n2 truncate -s 0 /srv/history; }
check_comeback() {
	check "app says that it waits for db" \
		within 30 output_matches "waiting for service t_db to be healthy" ctl n1 service ps --no-trunc t_app
	check "'explain' says so too" output_matches "waiting for service t_db" ctl n1 explain t_app
	check "only db has started" within 30 history_is start-db
	on_node n2 touch /srv/open
	check "app starts once db is healthy" within 30 history_is "start-db start-app"
	check "app is running" within 30 has_running_tasks n1 t_app 1
	check "'service ps' names the reboot" output_matches "node rebooted" ctl n1 service ps t_db
	check "no task has failed or completed" output_lacks "Failed|Complete" ctl n1 stack ps t
}

start_lab 2 1
on_node n2 touch /srv/open
check "'stack deploy' converges" ctl n1 stack deploy -c "$work_dir/stack.yml" t

echo "== n2 shuts down"
check "web has a replica on n2" output_matches n2 nodes_of_service t_web
check "db and app have started" within 10 history_is "start-db start-app"
clear_history
until [ -e "$work_dir/enough" ]; do fetch 8080; sleep 0.05; done >"$work_dir/responses" 2>&1 &
background_pids+=($!)
check "requests are answered" within 10 test -s "$work_dir/responses"
check "'host stop-tasks' succeeds" ctl n2 host stop-tasks
check "the tasks got their own signal, app first" history_is "stop-app stop-db"
check "web's replica has moved" within 30 has_running_tasks n1 t_web 2
touch "$work_dir/enough"
wait "${background_pids[-1]}"
check "none of $(wc -l <"$work_dir/responses") requests failed" output_is web sort -u "$work_dir/responses"
on_node n2 rm /srv/open /srv/history
"$lab_script" reboot n2
check_comeback
check "the old task's log is kept" output_matches stop-db ctl n1 service logs t_db

echo "== n2 is cut off"
clear_history
"$lab_script" cut n2
check "n2 is down" within 30 node_is n2 down
check "db no longer counts as running" within 10 has_running_tasks n1 t_db 0
"$lab_script" heal
check "db's port answers on n1 again" within 30 output_is db fetch 8081
check "web reaches db by name" within 10 output_is db ctl n1 exec t_web.1 wget -qO- http://db/
check "app is running" within 10 has_running_tasks n1 t_app 1
check "nothing was stopped or started" history_is ""

echo "== n2 loses power for longer than the node timeout"
on_node n2 rm /srv/open
"$lab_script" cut n2
check "n2 is down" within 30 node_is n2 down
"$lab_script" reboot n2
"$lab_script" heal
check_comeback
finish_test
