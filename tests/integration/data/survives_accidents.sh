#!/bin/bash
# Test: functional, 100 s
# A project that has been renamed and rolled back keeps its data from three accidents: a write below a read-only mount,
# the umask of another checkout, and backups with wrong dates.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-spared}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
mkdir "$work_dir/shop" && cd "$work_dir/shop" || exit

write_project() { # FOLDER [VOLUME-SETTINGS]
	cat >compose.yml <<YML
x-app: &app {image: busybox, init: true, restart: always, command: sleep 1d}
services:
  app: {<<: *app, volumes: ["data:/data", "./$1:/storage"]}
  viewer:
    <<: *app
    volumes:
      - /srv/media:/m:ro
      - {type: bind, source: /srv/media, target: /writable, read_only: true, bind: {recursive: writable}}
      - media:/volume:ro
      - /srv/plain:/plain:ro
      - {type: tmpfs, target: /plain/new}
      - /dev:/dev:ro
  owner: {<<: *app, volumes: ["/srv/media:/m"]}
  borrower: {<<: *app, volumes_from: ["owner:ro", viewer]}
volumes:
  data: {${2:-}}
  media: {driver_opts: {type: none, o: rbind, device: /srv/media}}
YML
}
up() { laptop up -d "$@"; }
inside() { ctl n1 exec "shop_$1" sh -c "$2"; } # SERVICE SCRIPT
is_refused() { output_matches 'read-only file system' not "$@"; } # COMMAND...
docker_api() { curl -sS -m 60 --unix-socket "$run_dir/n1/run/docker.sock" "http://docker$1" "${@:2}"; } # PATH [OPTION...]

start_lab 1 1
on_node n1 sh -c 'mkdir -p /srv/media/disk /srv/plain && mount -t tmpfs disk /srv/media/disk && touch /srv/media/disk/photo'
echo secret >../password
check "a backup target is made" laptop backup-target create offsite "$work_dir/repository" --password-file ../password

echo "== a past"
mkdir -m 777 first storage
touch {first,storage}/.gitkeep
write_project first
check "the project is deployed" up
check "it writes" inside app 'touch /storage/upload'
check "a new task finds that write" up --force-recreate
write_project storage
check "its folder is renamed" up --carry-data
chmod 775 storage
check "another checkout is deployed" up
check "the folder has its file and its mode" output_is "777 upload" inside app 'echo $(stat -c %a /storage) $(ls /storage)'
check "the program sets a mode" inside app 'chmod 700 /storage'
check "the project is rolled back" laptop stack rollback shop
check "that mode stays" output_is 700 inside app 'stat -c %a /storage'

echo "== read-only mounts"
check "a disk below one can't be written" is_refused inside viewer 'rm /m/disk/photo'
check "nor one below a volume" is_refused inside viewer 'rm /volume/disk/photo'
check "nor through volumes_from" is_refused inside borrower 'rm /m/disk/photo'
check "unless it is declared writable" inside viewer 'touch /writable/disk/one'
check "which volumes_from inherits" inside borrower 'touch /writable/disk/two'
check "and which leaves the top read-only" is_refused inside viewer 'touch /writable/one'
check "a neighbor that mounts it for writing still writes" inside owner 'touch /m/disk/three'
check "a mount point is still made inside a read-only mount" inside viewer 'touch /plain/new/file'
check "--mount covers the disk" is_refused ctl n1 run --rm --mount type=bind,src=/srv/media,dst=/m,ro busybox rm /m/disk/photo
check "unless it is told not to" \
	ctl n1 run --rm --mount type=bind,src=/srv/media,dst=/m,ro,bind-recursive=writable busybox touch /m/disk/four
check "a container is created through the Docker socket" docker_api '/containers/create?name=plain' -f --json '{
	"Image": "busybox", "Cmd": ["sh", "-c", "rm /m/disk/photo; touch /w/disk/five"], "HostConfig": {"Binds": ["/srv/media:/m:ro"],
	"Mounts": [{"Type": "bind", "Source": "/srv/media", "Target": "/w", "ReadOnly": true,
		"BindOptions": {"ReadOnlyNonRecursive": true}}]}}'
check "it starts" docker_api /containers/plain/start -f -X POST
check "it ends" output_matches '"StatusCode": ?0' docker_api /containers/plain/wait -X POST
check "a copy into it is refused too" output_matches "can't create" not ctl n1 cp compose.yml plain:/m/disk/
check "the disk has what was allowed, and its photo" output_is "five four one photo three two" \
	on_node n1 sh -c 'ls /srv/media/disk | xargs'

echo "== a backup from the future"
backups() { ctl n1 volume backups shop_data --format "$1"; } # FORMAT
# Writes what release 0.4 did when the volume's node was a day ahead.
write_future_backup() {
	local origin time_s=$(($(date +%s) + 86400)) keys=(shop_data shop%2Ffiles%2Fstorage) dirs
	dirs=("${keys[@]/#/$work_dir/future/.mirrors/}")
	dirs=("${dirs[@]/%//_data}")
	mkdir -p "${dirs[@]}" && echo stale >"${dirs[0]}/rows" && origin=$(backups '{{.Origin}}') &&
		TZ=UTC restic -r "$work_dir/repository" --password-file ../password --no-cache backup -q --host "${origin%% *}" \
			--time "$(date -ud "@$time_s" '+%F %T')" --tag "instant=${time_s}000,scheduled" "${keys[@]/#/--tag=volume=}" "${dirs[@]}"
}
has_one_scheduled_from_the_past() {
	local times
	times=$(backups '{{.Kind}} {{.Time}}' | sed -n 's/^scheduled //p')
	[[ $times = ????-??-??\ ??:??:??\ UTC ]] && (($(date -d "$times" +%s) <= $(date +%s)))
}
check "the volume is backed up" ctl n1 volume backup shop_data
check "and again, with a wrong date" write_future_backup
inside app 'echo fresh >/data/rows'
write_project storage 'x-backup: {to: offsite, cron: "*/5 * * * * *", keep: {last: 1}}'
check "a schedule begins" up
check "its backup replaces the one from the future" within 30 has_one_scheduled_from_the_past
write_project storage
check "the schedule ends" up --yes
check "a restore succeeds" within 30 ctl n1 volume restore shop_data
check "it brings back the later data" within 30 output_is fresh inside app 'cat /data/rows'

echo "== the cluster is lost"
check "another wrong date is in the repository" write_future_backup
inside app 'echo last >/data/rows'
check "a last backup is made" within 30 ctl n1 volume backup shop_data
"$lab_script" down
# The new node's clock is behind every backup, unless sanitizers keep libfaketime out.
clock="LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1) FAKETIME=-3d FAKETIME_DONT_FAKE_MONOTONIC=1"
! ldd "${SWARM_BIN:-$repo_dir/build/release/bin}/swarm-agentd" | grep -E 'lib[at]san' >/dev/null || clock=
SWARM_AGENT_ENV=$clock start_lab 1 1
rows_of() { cat "/var/lib/swarm-lab/$LAB/n1/volumes/$1/_data/rows"; } # VOLUME
check "a new cluster opens the repository" \
	ctl n1 backup-target create offsite "$work_dir/repository" --password-file "$work_dir/password"
check "it restores the volume" ctl n1 volume restore shop_data
check "from the last backup" output_is last rows_of shop_data
check "it makes a backup of its own" ctl n1 volume backup shop_data
check "which ends the list" output_matches 'this cluster' eval "backups '{{.Origin}}' | tail -n 1"

cd /
finish_test
