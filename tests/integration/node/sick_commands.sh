#!/bin/bash
# Test: functional, 130 s
# What an operator does while a disk hangs. Each command must get around that node, or name it; and the advice must work.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-sickcmd}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/node/sick/faults.sh
. "$integration_dir/node/sick/faults.sh"
victim=n2
mkdir -p "$work_dir/shop/conf" && cd "$work_dir/shop" || exit

cat >compose.yml <<'YML'
x-app: &app {stop_signal: SIGKILL, stop_grace_period: 1s, command: sleep 1d, environment: [RELEASE]}
services:
  web: {<<: *app, build: ., volumes: [./conf:/conf:ro]}
  db: {<<: *app, image: busybox, restart: always, stop_grace_period: 10m, volumes: [data:/data]}
  cache: {<<: *app, image: busybox, restart: always, volumes: [scraps:/data]}
  idle: {<<: *app, image: busybox, deploy: {mode: global}}
volumes:
  data: {x-standby: {every: 2s}}
  scraps: {}
YML
edit() { printf 'FROM busybox\nRUN echo begun && sleep %s\n' "$1" >Dockerfile && echo "$1" >conf/file; } # SECONDS
set_others() { for node in n1 n3; do laptop node update --availability "$1" $node >/dev/null; done; }
has_mirror() { grep -rqs precious "/var/lib/swarm-lab/$LAB"/n[13]/volume* && output_matches ' s old' laptop volume ls; }

mount_disk
trap 'fsfreeze -u "$disk" 2>/dev/null; clean_up' EXIT
start_lab 3 3
set_others pause
edit 0
check "everything is built and started on n2" laptop up -d
check "the database has data" laptop compose exec -T db sh -c 'echo precious >/data/row'
set_others active
check "so has its standby" within 30 has_mirror
check "a service with tasks is no entry hook" output_matches "has tasks of its own" not laptop update --entry-hook shop_web

edit 600
laptop compose build >../build.log 2>&1 &
background_pids+=($!)
check "a build is under way" within 10 grep '^#.. *begun' ../build.log
break_disk_hangs
check "it ends with the cause" within 60 grep "the disk of node n2 has failed" ../build.log
edit 0.1
check "the next deploy builds, and sends its files, elsewhere" laptop up -d --timeout 150s web
check "they have arrived" output_is 0.1 laptop compose exec -T web cat /conf/file

check "explain names the disk" output_matches "cannot write to its disk" laptop explain shop_db
check "a move is refused" output_matches "disk of its node, n2, has failed" not laptop volume move shop_data
check "status offers the standby" output_matches "swarmctl volume promote shop_data" laptop status
check "which is promoted" output_matches "The disk of n2 has failed" laptop volume promote --yes shop_data
check "the database runs elsewhere" within 30 output_matches '^n[13]$' nodes_of_service shop_db
check "with its data" within 30 output_is precious laptop compose exec -T db cat /data/row

RELEASE=2 check "an update that needs the disk does not succeed" \
	output_matches "cannot write to its disk.*volume forget" not laptop up -d --timeout 15s cache
check "its advice is accepted" laptop volume forget shop_scraps
check "and helps" within 30 output_is 2 laptop compose exec -T cache sh -c 'echo $RELEASE'
check "the project can be taken down" laptop compose down
repair_disk_hangs
check "the node has removed its containers" within 30 output_is 0 count_containers
finish_test
