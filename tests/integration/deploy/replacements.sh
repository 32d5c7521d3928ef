#!/bin/bash
# Test: functional, 170 s
# Each cause of a planned replacement, once, while visitors come by route, by published port and by name. The programs
# take four seconds to listen. tests/sim/cluster_replacements.c has the whole table.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-replace}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
cd "$work_dir" || exit

mkdir shop && cd shop || exit
cat >compose.yml <<'YML'
x-slow: &slow
  image: busybox
  init: true
  environment: [V]
  command: sh -c 'sleep 4; [ $$V != bad ] || exit 3; hostname >/tmp/index.html; exec httpd -f -h /tmp'
  secrets: [key]
  depends_on: {db: {condition: service_started, restart: true}}
  x-rebalance: ${REBALANCE:-never}
  deploy: &deploy
    replicas: 2
    placement: {constraints: ["node.labels.${POOL:-a} == yes"]}
services:
  db: {image: busybox, init: true, command: sleep 1d, environment: [DB]}
  routed: {<<: *slow, x-http: {host: web.test, port: 80, certificate: none}}
  published: {<<: *slow, ports: ["8080:80"]}
  named:
    <<: *slow
    expose: [80]
    deploy: {<<: *deploy, update_config: {order: start-first, failure_action: rollback}}
  visitor: {image: busybox, init: true, command: sleep 1d, deploy: {placement: {constraints: [node.hostname == n1]}}}
secrets: {key: {external: true}}
YML
services=(shop_routed shop_published shop_named)

start_visitor() { # NAME NETNS ADDRESS PORT
	touch "$work_dir/visit.$1"
	HOST_HEADER=web.test on_node n1 nsenter --net="$2" python3 "$integration_dir/load.py" 8 1000 "$3" "$4" \
		"$work_dir/visit.$1" >"$work_dir/visit.$1.out" 2>&1 &
	background_pids+=($!)
}
lost_nothing() { rm "$work_dir/visit.$1" && within 30 output_matches '^[1-9][0-9]* requests, 0 failed' cat "$work_dir/visit.$1.out"; }
tasks_of() { ctl n1 service ps -q --filter desired-state=running "$1" | sort; }
has_settled() { has_running_tasks n1 "$1" 2 && [ "$(tasks_of "$1" | wc -l)" = 2 ] && output_differs "$2" tasks_of "$1"; }
replaces() { # COMMAND...: runs it, and waits until each service has had a task replaced
	local -A before
	local service
	for service in "${services[@]}"; do before[$service]=$(tasks_of "$service"); done
	"$@" || return
	for service in "${services[@]}"; do within 60 has_settled "$service" "${before[$service]}" || return; done
}
for_services() { # ARGS...: runs swarmctl for all of them at once
	local service pids=() pid
	for service in "${services[@]}"; do ctl n1 "$@" "$service" & pids+=($!); done
	for pid in "${pids[@]}"; do wait "$pid" || return; done
}
label() { ctl n1 node update --label-add "$2" "$1"; }
all_run_on() { local s; for s in "${services[@]}"; do within 60 output_is "$1" nodes_of_service "$s" || return; done; }

start_lab 3 1
export V=1 DB=1
label n2 a=yes >/dev/null
ctl n1 secret create key - <<<one >/dev/null
SWARM_MONITOR=5s check "the project is deployed" laptop up -d
check "the name answers" within 30 ctl n1 exec shop_visitor wget -qO- http://named/
start_visitor route "/run/netns/swl-$LAB" 192.168.77.1 80
start_visitor port "/run/netns/swl-$LAB" 192.168.77.1 8080
start_visitor name "$(task_netns n1 shop_visitor)" \
	"$(ctl n1 exec shop_visitor nslookup -type=a named | awk '/^Address: / { print $2 }')" 80

V=2 check "a deploy" replaces laptop up -d
check "a rollback of the stack" replaces laptop stack rollback
V=bad check "an automatic rollback" exits_with 6 laptop up -d
check "a changed secret" replaces eval 'ctl n1 secret update key - <<<two && laptop up -d'
DB=2
check "a replaced dependency" replaces laptop up -d
check "a rollback of each service" replaces for_services service rollback
label n3 a=yes >/dev/null
check "a drain" replaces ctl n1 node update --availability drain --wait n2
ctl n1 node update --availability active n2 >/dev/null
check "a rebalance" replaces for_services rebalance
check "a changed label" replaces label n3 a=no
label n3 b=yes >/dev/null
export POOL=b REBALANCE=on-join
check "a changed constraint" replaces laptop up -d
check "has moved all tasks" all_run_on n3
check "a node that becomes available" replaces label n2 b=yes
for way in route port name; do check "no request by $way is lost" lost_nothing $way; done
cat "$work_dir"/visit.*.out
cd /
finish_test
