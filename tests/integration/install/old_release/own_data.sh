# The project "own" for old_release.sh, with data that needs care: a
# backup that is dated in the future, a read-only mount with a disk below it, and a folder that a container has written to.
# It needs the backup target of shop.sh.
# shellcheck shell=bash
# shellcheck disable=SC2154 # set by ../../lib.sh

up_own() { (cd own && laptop up -d); }
in_own() { laptop exec own_app sh -c "$1"; } # SCRIPT
own_restic() { TZ=UTC restic -r "$work_dir/repository" --password-file "$work_dir/passphrase" --no-cache "$@"; }
own_tasks() { laptop service ps -q --filter desired-state=running own_app; }
back_up_own() { in_own "echo $1 >/data/rows" && laptop volume backup own_data; } # ROW
restores_own() { # ROW
	laptop volume restore own_data --as "own-$1" --node n1 &&
		output_is "$1" cat "/var/lib/swarm-lab/$LAB/n1/volumes/own-$1/_data/rows"
}
# Writes what release 0.4 did when the volume's node was a year ahead.
write_future_backup() {
	local origin time_s=$(($(date +%s) + 365 * 86400)) dir=$work_dir/future/.mirrors/own_data/_data
	origin=$(laptop volume backups own_data --format '{{.Origin}}') && mkdir -p "$dir" && echo stale >"$dir/rows" &&
		own_restic backup -q --host "${origin%% *}" --time "$(date -ud "@$time_s" '+%F %T')" \
			--tag "instant=${time_s}000,scheduled,volume=own_data" "$dir"
}
mount_own_disk() { on_node n1 sh -c 'mkdir -p /srv/own/disk && mount -t tmpfs disk /srv/own/disk && touch /srv/own/disk/photo'; }

create_own_data() {
	mkdir -p own/storage
	touch own/storage/.gitkeep
	chmod 777 own/storage
	cat >own/compose.yml <<'YML'
services:
  app:
    image: busybox
    command: sleep 100000
    init: true
    volumes: ["data:/data", "./storage:/storage", "/srv/own:/media:ro"]
    deploy: { update_config: { monitor: 0s }, placement: { constraints: [node.hostname == n1] } }
volumes: { data: {} }
YML
	check "a disk is mounted below a host path" mount_own_disk
	check "a project with its own data is deployed" up_own
	check "it writes to its folder" in_own 'touch /storage/upload'
	check "it is backed up" back_up_own old
	check "the repository gets a backup from the future" write_future_backup
}

# Call this with the new swarmctl, and before n1 reboots, which unmounts the disk.
check_own_data() {
	local tasks
	tasks=$(own_tasks)
	check "the project with its own data deploys" up_own
	check "its task stays" output_is "$tasks" own_tasks
	check "the old release's last backup is restored, not the one from the future" restores_own old
	chmod 755 own/storage
	check "another checkout deploys" up_own
	check "the folder keeps its mode" output_is 777 in_own 'stat -c %a /storage'
	check "the read-only mount now covers the disk" output_matches 'Read-only file system' not in_own 'rm /media/disk/photo'
	check "a new backup is made" back_up_own new
	check "that one is restored" restores_own new
	check "the disk is unmounted" on_node n1 umount /srv/own/disk
}
