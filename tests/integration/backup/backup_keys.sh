#!/bin/bash
# Test: functional, 90 s
# An S3 key that is wrong, or that may not delete. Swarm must report what the target has done, also where restic exits
# with 0. It needs rclone's S3 server and a current restic:
#
#   micromamba create -p build/rclone -c conda-forge rclone
#   micromamba create -p build/restic -c conda-forge restic
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-bkpkeys}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/data/volume/lib.sh
. "$integration_dir/data/volume/lib.sh"

use_current_restic
PATH=$repo_dir/build/rclone/bin:$PATH
output_matches auth-key rclone serve s3 --help >/dev/null || { echo "skipped: no rclone that serves S3"; exit 77; }
server=192.168.77.254
repository=s3:http://$server:9001/bucket
serve() {
	nsenter --net="/run/netns/swl-$LAB" "$@" 2>>"$work_dir/servers.log" &
	background_pids+=($!)
}
is_listening() { output_matches ":$1 " nsenter --net="/run/netns/swl-$LAB" ss -ltn; }
may_delete() { echo "$1" >"$work_dir/policy"; } # PATTERN
create() { ask backup-target create far "$repository" --replace --password-file "$PWD/password" --credentials "$PWD/s3.env"; }
count_scheduled() { ask volume backups shop_data --format '{{.Kind}}' | grep -c scheduled; }

start_lab 1 1
mkdir "$work_dir/s3"
serve rclone serve s3 -q --addr $server:9000 --auth-key 'name,correct horse' "$work_dir/s3"
serve python3 "$integration_dir/data/volume/s3_policy.py" $server 9001 9000 "$work_dir/policy"
check "the server listens" within 10 is_listening 9000
check "so does its policy" within 10 is_listening 9001
echo secret >password
printf 'AWS_ACCESS_KEY_ID=name\nAWS_SECRET_ACCESS_KEY="correct horse"\n' >s3.env

echo "== a key that may delete only locks"
may_delete /locks/
check "the test says so" output_matches "does not let this key delete" create
check "so does status, which exits with 0" output_matches "far does not let its key delete" ask status
write_project 'x-backup: {to: far, cron: "*/10 * * * * *", keep: {last: 1}}'
check "the project is deployed" laptop up -d
check "backups succeed, and stay" within 90 output_matches '^[2-9]' count_scheduled
write_project 'x-backup: {to: far, cron: "@yearly", keep: {last: 1}}'
check "the schedule is slowed" laptop up -d
check "prune claims nothing" output_matches "no room was freed in far: the target does not let" not ask backup-target prune far
check "status has no other entry" output_lacks "need attention" ask status
check "there was no alert" output_lacks "alert.*far" ask events --since 1h --until now

echo "== a key that may delete nothing"
may_delete '^$'
check "prune claims nothing" output_matches "no room was freed" not ask backup-target prune far
check "the test says so" output_matches "does not let this key delete" create
check "a backup succeeds beside the locks that stay" output_matches "Snapshot .* holds" ask volume backup shop_data
check "it can be restored" ask volume restore shop_data --as copy

echo "== a key that may delete"
may_delete .
check "the test has no remark" output_lacks "does not let" create
check "nor has status" output_lacks "does not let" ask status
check "prune removes the old backups" output_matches "Removed [1-9]" ask backup-target prune far
check "they are gone" output_is 1 count_scheduled

echo "== init --from-target says what the target has said"
check "the node leaves" ctl n1 leave --force
restore() { ctl n1 init --password-file "$PWD/password" --from-target "$@"; }
sed s/horse/mule/ s3.env >wrong.env
check "a wrong key" output_matches "init: the target refuses the key" not restore "$repository" --credentials "$PWD/wrong.env"
check "a missing bucket" output_matches "found no repository" not restore "${repository}2" --credentials "$PWD/s3.env"
finish_test
