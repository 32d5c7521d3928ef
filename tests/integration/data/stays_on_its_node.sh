#!/bin/bash
# Test: functional, 70 s
# Tests host directories, anonymous volumes and bridge networks on nodes that share no files (docs/operate/data.md).
# shellcheck disable=SC2317 # `check` calls the functions
set -uo pipefail
LAB=${LAB:-kinds}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

start_lab 2 1
cd "$work_dir" || exit 1
cat >compose.yaml <<'Y'
x-app: &app
  image: busybox
  init: true
  command: [sh, -c, "echo row >>/data/rows; exec httpd -f -h /data"]
  environment: ["DEPLOY=${DEPLOY:-}"]
services:
  created: {<<: *app, volumes: ["./my data/:/data"], networks: [back]}
  client: {image: busybox, init: true, command: sleep 1000000, networks: [back]}
  existing: {<<: *app, volumes: ["bound:/data"], command: httpd -f -h /data}
  anonymous: {<<: *app, volumes: [/data]}
  movable: {<<: *app, volumes: [/data], deploy: {replicas: 1}}
  memory: {<<: *app, volumes: ["/srv/memory:/data"]}
  shared: {<<: *app, volumes: [{type: bind, source: /srv/synced, target: /data, x-shared: true}]}
networks:
  back: {driver: bridge}
volumes:
  bound: {driver_opts: {type: none, o: bind, device: /srv/bound}}
Y
stack=s
deploy() { DEPLOY=$1 "$lab_script" laptop stack deploy "${@:2}" "$stack"; }
count_rows() { ctl n1 exec "${stack}_$1" grep -c row /data/rows; }
has_rows() { within 30 output_is "$2" count_rows "$1"; }
set_availability() { ctl n1 node update --availability "$2" "$1"; }
for node in n1 n2; do
	on_node $node sh -c 'mkdir /srv/bound /srv/memory /srv/db /srv/conf && echo row | tee /srv/conf/rows >/srv/bound/rows && mount -t tmpfs none /srv/memory'
done

check "n1 is paused, so that all data starts on n2" set_availability n1 pause
check "the stack is deployed without a warning" output_is "" deploy 1 --quiet
check "n1 is active again" set_availability n1 active
check "the stack is updated" deploy 2
check "an existing directory draws its task" output_is n2 nodes_of_service s_existing
for service in created anonymous movable; do
	check "$service has kept its data" has_rows $service 2
done
for service in memory shared; do
	check "$service was free to move" output_is n1 nodes_of_service s_$service
done
check "the client is replaced" ctl n1 service update --force s_client
check "it still reaches its server over the bridge" within 10 ctl n1 exec s_client timeout 30 wget -qO- http://created/rows

echo "== the node is drained"
check "the drain says what will be left behind" \
	output_matches 'directory "/srv/bound" on this node, and will move without it' set_availability n2 drain
check "a created directory holds its task" within 30 output_matches "volume forget 's:./my data'" ctl n1 explain s_created
check "an anonymous volume holds its task" within 30 output_matches "its anonymous volume .* is on n2" ctl n1 explain s_anonymous
check "the task with an existing directory moves" has_rows existing 1
check "the task with a deploy section moves" has_rows movable 1
check "'status' names the directory" output_matches 'directory "/srv/bound" is still on n2' ctl n1 status
check "'status' names the volume" output_matches 's_movable left data behind' ctl n1 status
check "there is an event" output_matches 'left_behind.*s_existing.1 moved to n1' ctl n1 events --since 1h --until 0s
check "the notice about the directory can be dismissed" ctl n1 volume forget /srv/bound/
check "it is gone" output_lacks /srv/bound despite_alerts ctl n1 status
check "task history is turned off, so that no old container protects a volume" ctl n1 update --task-history-limit 1
check "a prune removes the volume that was left behind" within 30 output_matches '^anon-' ctl n1 volume prune
check "that notice is gone too" output_lacks 'left data behind' despite_alerts ctl n1 status
check "n2 is active again" set_availability n2 active
check "the directory is intact" has_rows created 3
check "the prune has spared the volume that a task was waiting for" has_rows anonymous 3

echo "== renewing anonymous volumes"
check "the stack is deployed with --renew-anon-volumes" deploy 2 --renew-anon-volumes
check "the volume is new" has_rows anonymous 1
check "other services are untouched" has_rows created 3
check "the next deploy changes nothing" output_matches "no changes" deploy 2

echo "== a stack's rules"
check "the first stack is removed" ctl n1 stack rm s
stack=t
cat >compose.yaml <<'Y'
version: "3.8"
x-app: &app
  image: busybox
  stop_signal: KILL
  command: [sh, -c, "echo row >>/data/rows; exec sleep 1d"]
  environment: ["DEPLOY=${DEPLOY:-}"]
services:
  anonymous: {<<: *app, volumes: [/data]}
  folder: {<<: *app, volumes: ["/srv/db:/data"]}
  named: {<<: *app, volumes: ["rows:/data"]}
  scratch: {<<: *app, volumes: [/data], deploy: {labels: [swarm.anonymous-volumes=discard]}}
  unwritten: {<<: *app, volumes: [/data, "/srv/conf:/conf"], command: sleep 1d}
  unused: {<<: *app, volumes: ["nothing:/data"], command: sleep 1d}
volumes: {rows: , nothing: }
Y
waits_for() { within 30 output_matches "$2" ctl n1 explain "t_$1"; } # SERVICE PATTERN
is_noticed() { output_matches 'anon-[a-z0-9]+-[0-9]{5,} .*t_anonymous' ctl n1 stack data t; }
runs_on_n1() { output_is n1 nodes_of_service "t_$1" && has_running_tasks n1 "t_$1" 1; }
check "n1 is paused again" set_availability n1 pause
check "the stack is deployed" deploy 1
check "its written volume is noticed" within 20 is_noticed
check "it is removed" ctl n1 stack rm t
check "which is no risk to its next deploy" deploy 1 --refuse-risks
check "n1 is active" set_availability n1 active
check "the written volume is noticed" within 20 is_noticed
check "the stack is updated" deploy 2
check "which keeps a written anonymous volume" has_rows anonymous 2
check "unless its label says otherwise" has_rows scratch 1
check "the drain says that a written folder waits" output_matches '"/srv/db" on this node, so it will wait' set_availability n2 drain
check "it does" waits_for folder 'volume forget /srv/db'
check "and so does the anonymous volume" waits_for anonymous "its anonymous volume .* is on n2"
for service in scratch unwritten; do
	check "$service moves" within 30 runs_on_n1 $service
done

echo "== the node is removed"
check "it leaves" ctl n2 leave --force
check "and is removed by force" ctl n1 node rm --force n2
check "a volume without files holds no task" within 30 runs_on_n1 unused
for service in named folder anonymous; do
	check "$service goes on waiting" waits_for $service 'was on a node that has been removed'
	advice=$(ctl n1 explain "t_$service" | grep -o 'volume forget [^ ]*' | head -1)
	check "'status' says how to give its data up" within 30 output_matches "$advice" not ctl n1 status
	# shellcheck disable=SC2086
	check "which is done" ctl n1 $advice
	check "so it starts empty" has_rows $service 1
done
finish_test
