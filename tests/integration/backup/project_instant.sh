#!/bin/bash
# Test: functional, 130 s
# Test project_instant_many: slow, 400 s: 20
# Usage: project_instant.sh [BACKUPS]
# PostgreSQL on one node and an uploads folder on another, under a writer that adds and deletes both rows and files.
# Whichever backup is restored, each row must have its file. The writer itself judges that, whenever it starts.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-instant}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/docker/gallery.sh
. "$integration_dir/docker/gallery.sh"
n_backups=${1:-2}

mkdir -p "$work_dir/outside" "$work_dir/gallery/uploads" && cd "$work_dir/gallery" || exit
echo secret >"$work_dir/password"
cat >compose.yml <<YML
x-swarm-backup: {to: vault, cron: "@yearly", instant: "\${INSTANT:-project}"}
x-common: &common
  image: postgres:lab
  init: true
  environment: {PATH: "/bin:$pg_dir/bin", PGDATA: /var/lib/postgresql/data/main, PGHOST: db, PGUSER: postgres}
services:
  db:
    <<: *common
    user: postgres
    command: server
    stop_signal: SIGINT
    healthcheck: {test: "psql -h 127.0.0.1 -c 'SELECT 1'", interval: 5s, start_period: 2m, start_interval: 300ms}
    volumes: ["rows:/var/lib/postgresql/data"]
    deploy: {placement: {constraints: [node.hostname == n2]}}
  web:
    <<: *common
    command: writer
    restart: "no"
    depends_on: {db: {condition: service_healthy}}
    volumes: ["./uploads:/uploads", {type: bind, source: $work_dir/outside, target: /outside, x-shared: true}]
    deploy: {placement: {constraints: [node.hostname == n3]}}
volumes: {rows: {}}
YML

start_lab 3 1
check "the image is there" ctl n1 image import "$work_dir/image.tar" postgres:lab
check "the target is set up" laptop backup-target create vault "$work_dir/vault" --password-file "$work_dir/password"
check "the project is deployed" laptop up -d
check "it writes" within 30 has_written
check "its folder is known to have data" within 60 lists_uploads

for ((i = 1; i <= n_backups; i++)); do
	check "backup $i" laptop stack backup
	sed -n 's/^The longest pause of a task was \(.*\) s\.$/\1/p' "$work_dir/out" >>"$work_dir/pauses"
done
check "all are of one instant" output_is "$n_backups" eval "laptop stack backups | grep -c 'all data, of one instant'"
check "each has frozen a task" output_is "$n_backups" grep -c . "$work_dir/pauses"
echo "the longest pause was $(sort -n "$work_dir/pauses" | tail -n 1) s"

n_starts=1
for snapshot in $(laptop stack backups -q); do
	check "$snapshot is restored" output_matches "The data of gallery is restored" laptop stack restore gallery --snapshot "$snapshot"
	n_starts=$((n_starts + 1))
	# The writer is not restarted if it fails, so it must have waited for the database.
	check "the writer has started once, after the database" within 20 has_verdicts "$n_starts"
	check "each row has its file" output_matches "^(50|51) rows, 0 without a file" last_verdict
done

echo "== a node that is slow to freeze"
# Restored data gets a backup by itself after five minutes, and that one would meet the lock in place of ours.
check "the restored data is backed up" laptop stack backup
# n3 can't begin a pause while its lock is held.
exec 8>>"$run_dir/n3/run/pause"
flock 8
laptop stack backup >"$work_dir/slow" 2>&1 8>&- &
backup_pid=$!
check "the database is frozen" within 30 exits_with 1 nothing_is_frozen
check "and thawed within x-max-pause, although n3 has not answered" within 5 nothing_is_frozen
exec 8>&-
check "the backup is made all the same" wait $backup_pid
check "the command says what it lacks" output_matches "not backed up at one instant" cat "$work_dir/slow"
check "so does the list" output_matches "all data, not of one instant" laptop stack backups
check "and status" output_matches "gallery has a backup that is not of one instant" despite_alerts laptop status
check "the file opts out" env INSTANT=node "$lab_script" laptop up -d
check "which draws no warning" output_lacks "one instant" laptop stack backup
check "nor an alert" output_lacks "one instant" laptop status

echo "== the judge can tell backups of two instants"
check "the rows are backed up" laptop volume backup gallery_rows
check "and then the files" laptop volume backup gallery:./uploads
check "the writer is stopped" laptop compose stop web
check "the rows are restored" laptop volume restore gallery_rows
check "and the files" laptop volume restore gallery:./uploads
check "the writer starts" laptop up -d
check "it finds rows without a file" within 20 output_matches "rows, [1-9][0-9]* without a file" last_verdict

echo "== a node that is down"
"$lab_script" kill n3 all
check "n3 is down" within 30 node_is n3 down
check "the rest is backed up" output_matches "holds gallery_rows as of" not laptop stack backup
check "the list says what is absent" output_matches "all but gallery:./uploads" laptop stack backups
check "nothing is frozen" nothing_is_frozen

finish_test
