#!/bin/bash
# Test: journey, 110 s
# A service that keeps writing is moved to another node with its data, backed up, and restored after a mistake.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-database}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/data/volume/lib.sh
. "$integration_dir/data/volume/lib.sh"

start_lab 2 1
echo "a long password" >"$work_dir/password"
check "a backup target is created" \
	laptop backup-target create offsite "$work_dir/repository" --password-file "$work_dir/password"
write_project 'x-backup: {to: offsite, cron: "30 2 29 2 *"}'
check "the project is deployed" laptop up -d
check "it gets an order" in_db 'echo tea >/data/order'

echo "== a move"
target=$(another_node "$(db_node)")
check "the volume moves" laptop volume move shop_data "$target"
check "the service writes there" within 10 is_writing_on "$target"
check "no write was lost" no_write_was_lost

echo "== a backup and a restore"
check "the volume is backed up" laptop volume backup shop_data
check "the order is deleted" in_db 'rm /data/order'
check "the backup is restored" laptop volume restore shop_data
check "the order is back" output_is tea in_db 'cat /data/order'
check "the program writes again" within 10 is_writing
check "the volume and the folder are of one instant" started_from_one_instant
cd /
finish_test
