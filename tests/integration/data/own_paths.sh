#!/bin/bash
# Test: functional, 40 s
# Backs up, moves and restores a project whose folder a node already has, at the absolute path of the laptop's checkout.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-ownpath}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/data/volume/lib.sh
. "$integration_dir/data/volume/lib.sh"

start_lab 2 1
own=/srv/laptop$PWD/more
echo secret >password
on_node n2 sh -c "mkdir -p $own && echo node >$own/origin"
write_project "x-backup: {to: offsite}"
check "a target is set up" laptop backup-target create offsite "$work_dir/repository" --password-file password
ask node update --availability pause n1 >/dev/null
check "the project is deployed on n2" laptop up -d
ask node update --availability active n1 >/dev/null
check "its task mounts the node's own path" output_is node in_db 'cat /more/origin'

echo "== a backup"
in_db 'echo first | tee /data/note >/more/note'
check "the volume and the folder are backed up" output_matches "holds shop_data, shop:./more" ask volume backup shop_data
check "the task was not replaced for that" output_is 1 grep -c start "$acks/log"
check "it still writes to the node's own path" within 5 eval 'in_db "echo second | tee /data/note >/more/note" &&
	output_is second on_node n2 cat "$own/note"'
check "status is clean" ask status

echo "== a move"
check "the data moves" ask volume move shop_data n1
check "the task writes there" within 10 is_writing_on n1
check "no write was lost" no_write_was_lost
check "it has the folder's files" output_is "node second" in_db 'echo $(cat /more/origin /more/note)'
check "n2 does not take its empty directory for a mirror" output_is "" find "$(state_of n2)/projects" -name _data -empty
check "the node's own path is left as it was" output_is second on_node n2 cat "$own/note"

echo "== a restore"
check "the data moves back" ask volume move shop_data n2
check "the restore says where the later writes stay" output_matches "n2 has a folder of its own at $own," ask volume restore shop_data
check "the task has its files" within 10 output_is "first node first" in_db 'echo $(cat /data/note /more/origin /more/note)'
check "its program has begun to write" within 10 is_writing
check "they are of one instant" started_from_one_instant
check "the node's own path is untouched" output_is second on_node n2 cat "$own/note"
finish_test
