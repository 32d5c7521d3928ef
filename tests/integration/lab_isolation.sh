#!/bin/bash
# Test: functional, 30 s
# Tests that the lab's nodes and its laptop are as separate as real machines. Otherwise other tests would miss lost data.
set -uo pipefail
LAB=${LAB:-isolate}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/lib.sh"

boot_id() { on_node "$1" cat /proc/sys/kernel/random/boot_id; }

start_lab 3 3
cd "$work_dir" || exit
mkdir data
touch data/from-laptop
cat >compose.yml <<'YML'
services:
  db:
    image: busybox
    command: sh -c 'touch /data/from-task; exec sleep 1000'
    volumes: [{ type: bind, source: ./data, target: /data, x-shared: true, bind: { create_host_path: true } }]
    deploy: { placement: { constraints: [node.hostname == n2] } }
YML
data_dir=/srv/laptop$(pwd -P)/data
check "the laptop deploys a project" laptop stack deploy -c compose.yml app
check "the task's node has only the task's file" within 10 output_is from-task on_node n2 ls "$data_dir"
check "the laptop has only its own file" output_is from-laptop ls data
check "another node has neither" output_is "" on_node n3 ls /srv

first_boot=$(boot_id n2)
on_node n2 touch /srv/kept
check "each node has its own boot ID" output_differs "$first_boot" boot_id n3
check "a node reboots" "$lab_script" reboot n2
check "its boot ID has changed" output_differs "$first_boot" boot_id n2
check "its /srv is kept" on_node n2 test -e /srv/kept
check "the node that issued the context dies" "$lab_script" kill n1 all
check "the laptop still works" within 60 laptop config create after compose.yml
cd /
finish_test
