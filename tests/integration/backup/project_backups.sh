#!/bin/bash
# Test: functional, 180 s
# `stack backup` and `stack restore`, on a project with a past and beside a neighbor. project_instant.sh judges the instant,
# and tests/sim/project_sim.c kills nodes at each step.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-projback}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
mkdir -p "$work_dir/shop" "$work_dir/vault" && cd "$work_dir/shop" || exit
echo secret >"$work_dir/password"

cat >compose.yml <<'YML'
x-swarm-backup: {to: vault, cron: "${CRON:-@yearly}", keep: {last: "${KEEP:-100}"}}
x-app: &app {image: busybox, init: true, command: sleep 1d, network_mode: none}
services:
  db: {<<: *app, volumes: ["${DB:-data}:/data"], deploy: {placement: {constraints: [node.hostname == n2]}}}
  queue: {<<: *app, volumes: [/data]}
  web: {<<: *app, depends_on: [db], volumes: ["media:/data"]}
  logs: {<<: *app, volumes: ["logs:/data"]}
volumes:
  data: {}
  renamed: {}
  media: {name: "${MEDIA:-pictures}"}
  logs: {x-backup: {to: cheap, cron: "@yearly"}}
YML
write_all() { # STACK TEXT
	local service
	for service in db queue web logs; do laptop exec "$1_$service" sh -c "echo $2 >/data/note" || return; done
}
read_all() { # STACK: prints each different text once
	local service
	for service in db queue web logs; do laptop exec "$1_$service" cat /data/note; done 2>&1 | uniq
}
last_backup() { laptop stack backups --from vault -q | tail -n 1; }
count_scheduled() { laptop stack backups --from vault | grep -c scheduled; }
has_scheduled() { [ "$(count_scheduled)" -ge "$1" ]; }
neighbor_task() { laptop service ps -q blog; }
plain_restic() { restic -r "$work_dir/vault" --password-file "$work_dir/password" --no-cache "$@"; }

# While the file "prune" exists, the next restore finds the repository rewritten, as after a prune by another manager.
mkdir "$work_dir/bin"
cat >"$work_dir/bin/restic" <<SCRIPT
#!/bin/sh
if [ "\$1 \$2" = "restore --quiet" ] && rm "$work_dir/prune" 2>/dev/null; then
	# This needs the repository to itself, and a save of the cluster may hold a lock just now.
	for _ in \$(seq 60); do $(command -v restic) rebuild-index --quiet --read-all-packs 2>/dev/null && break; sleep 1; done
	echo "The specified key does not exist." >&2
	exit 1
fi
# While the file "hold" exists, a restore looks unfinished: its notes have other content, and there is a file too many.
if [ "\$1 \$2" = "restore --quiet" ] && [ -e "$work_dir/hold" ]; then
	$(command -v restic) "\$@" || exit
	notes=\$(find "\${4#--target=}" -name note)
	for note in \$notes; do cp "\$note" "\$note.whole" && echo early >"\$note"; done
	while [ -e "$work_dir/hold" ]; do sleep 0.2; done
	for note in \$notes; do cat "\$note.whole" >"\$note" && rm "\$note.whole"; done
	exit 0
fi
[ "\$1" != backup ] || ! rm "$work_dir/hang" 2>/dev/null || exec sleep 1d
exec $(command -v restic) "\$@"
SCRIPT
chmod +x "$work_dir/bin/restic"
export SWARM_AGENT_ENV="PATH=$work_dir/bin:$PATH"

mount -t tmpfs -o size=40m vault "$work_dir/vault"
trap 'umount -l "$work_dir/vault"; clean_up' EXIT
start_lab 2 1
create_target() { ctl n1 backup-target create "$1" "$work_dir/$1" --password-file "$work_dir/password" "${@:2}"; }
check "a target keeps the cluster" create_target vault --keep-cluster
check "another does not" create_target cheap
check "a neighbor runs" laptop service create -q --name blog --init --mount src=blog,dst=/data busybox sleep 1d
neighbor=$(neighbor_task)
check "a project that does not exist has no backup" output_matches "there is no stack shop" not laptop stack backup
check "the project is deployed" laptop up -d
check "status names data without a backup" output_matches "There is no backup yet of .*" laptop status
check "there is nothing to restore" output_matches "has no backup of shop" not laptop stack restore shop

echo "== a backup and a restore"
check "it writes" write_all shop first
check "one command backs it all up" output_matches "in cheap holds shop_logs" laptop stack backup
check "the list says what each holds" output_matches "all but shop_logs, of one instant" laptop stack backups
first=$(last_backup)
check "the volume commands see the backup" output_matches "$first" laptop volume backups shop_data
check "so does plain restic" output_is first plain_restic dump "$first" "/var/lib/swarm-lab/$LAB/n1/volumes/.mirrors/pictures/_data/note"
check "it writes again" write_all shop second
check "a dry run names the data" output_matches "/data of shop_queue on n" laptop stack restore --dry-run
check "a time chooses the last backup up to it" output_matches "$first" laptop stack restore --dry-run --at "$(date -d tomorrow '+%F %H:%M')"
check "there is none from long ago" output_matches "no .*backup" not laptop stack restore shop --at "2001-01-02 14:00"
check "none of this changes anything" output_is second read_all shop
touch "$work_dir/hold"
check "the restore is begun" laptop stack restore shop -d
check "a worker gets the data while it is being unpacked" within 30 \
	output_is early cat "/var/lib/swarm-lab/$LAB/n2/volumes/.restored/shop_data/_data/note"
check "but no task does" output_is second read_all shop
laptop stack restore shop >"$work_dir/follower" 2>&1 &
follower=$!
check "its repetition follows it" within 30 grep -q "being restored already" "$work_dir/follower"
rm "$work_dir/hold"
check "to its end" wait $follower
check "nothing that was sent too early is left" output_is note laptop exec shop_db ls /data
check "all data is back" output_is first read_all shop
check "what it replaced is kept" output_is second cat "/var/lib/swarm-lab/$LAB/n2/volumes/shop_data.kept-1/_data/note"

echo "== a restore that fails replaces nothing"
check "it writes" write_all shop third
tasks=$(laptop stack ps -q shop)
check "the restore is begun" laptop stack restore shop -d
check "and canceled" laptop stack restore --cancel
mv "$work_dir/cheap/data" "$work_dir/cheap.data"
check "one of the targets has lost its files" output_matches "nothing of shop was replaced: restic" not laptop stack restore shop
mv "$work_dir/cheap.data" "$work_dir/cheap/data"
check "no task has stopped" output_is "$tasks" laptop stack ps -q shop
check "the data is as it was" output_is third read_all shop

echo "== a copy"
touch "$work_dir/prune"
check "it is restored" laptop stack restore --as staging
cp "$work_dir/out" "$work_dir/copied"
check "it names what the copy must override" grep "give the volume pictures the name staging_pictures" "$work_dir/copied"
check "a prune has got in its way, and cost only time" test ! -e "$work_dir/prune"
check "the copy is deployed, and not taken for a rename" output_lacks "same project" env MEDIA=staging_pictures "$lab_script" laptop up -d -p staging
check "it has the data, even in its anonymous volume" output_is first read_all staging
check "the original is untouched" output_is third read_all shop
check "the copy has backups of its own" laptop stack backup staging
check "which are not the original's" output_is "$first" last_backup
check "the copy goes" env MEDIA=staging_pictures "$lab_script" laptop down -v -p staging

echo "== a volume was renamed since"
export DB=renamed
check "the project gets it" laptop up -d --yes
check "the data goes to where it is used now" output_matches "shop_data as shop_renamed" laptop stack restore shop
check "all data is back" output_is first read_all shop
check "status does not advise a carry over it" output_matches "Next step: swarmctl stack data shop" despite_alerts laptop status
check "it writes" write_all shop fourth
unset DB
check "the release comes back on request" output_matches "release of that backup is deployed" laptop stack restore shop --release --yes
check "with its volume" output_matches '"shop_data"' laptop service inspect shop_db --format '{{json .Spec.TaskTemplate.ContainerSpec.Mounts}}'
check "and its data" output_is first read_all shop
check "it is the release of the file" output_matches "No changes" laptop stack plan

echo "== down -v"
check "the data is deleted" laptop down -v
check "it is restored while the project is down" output_matches "swarmctl up -d" laptop stack restore shop --from vault --yes
check "without the data of the other target" output_lacks '^shop_logs$' laptop volume ls -q
check "the project is deployed" laptop up -d
check "and has its data" output_is first eval "read_all shop | head -n 1"
check "even in the anonymous volume" output_is first laptop exec shop_queue cat /data/note

check "the data is deleted again" laptop down -v
check "the project comes back without its file" env -C / "$lab_script" laptop stack restore shop --from vault --release --yes
check "with its data" output_is first laptop exec shop_queue cat /data/note

echo "== data that has started empty"
check "the data is deleted" laptop down -v
check "the project starts empty" env CRON='*/3 * * * * *' "$lab_script" laptop up -d
check "the schedule is followed" within 120 has_scheduled 3
check "the schedule is ended" laptop up -d
check "a restore names both" output_matches "has started empty.*--snapshot $first.* for the earlier data" not laptop stack restore shop
check "the list marks the empty start" output_matches "started empty: .*shop_data" laptop stack backups --from vault
check "the earlier data is restored" laptop stack restore shop --snapshot "$first" --yes
check "all of it" output_is first read_all shop

echo "== a full target"
# A scheduled backup that the restore has interrupted begins again, and would itself remove what "keep" no longer asks for.
check "a backup by hand comes after any scheduled one" laptop stack backup
check "the project keeps fewer" env KEEP=1 "$lab_script" laptop up -d
check "the data outgrows it" laptop exec shop_db sh -c 'head -c 60000000 /dev/urandom >/data/big'
check "the backup fails" output_matches "no space left" not laptop stack backup
check "the target can be pruned" output_matches "Removed [1-9][0-9]* backups" env KEEP=1 "$lab_script" laptop backup-target prune vault
check "a backup by hand stays" output_matches "$first" laptop stack backups
check "the data shrinks" laptop exec shop_db rm /data/big
touch "$work_dir/hang"
check "and is backed up again, although restic hangs at first" laptop stack backup
check "as it has" test ! -e "$work_dir/hang"

echo "== a project's key"
check "the key is made" ctl n1 operator create ci --project shop -o "$work_dir/ci.ctx"
ci() { ctl n1 --context "$work_dir/ci.ctx" "$@"; }
check "it backs its project up" output_matches "Snapshot" ci stack backup shop
check "it lists the backups" output_matches "one instant" ci stack backups shop
check "but no other project's" output_matches "staging|outside" not ci stack backups staging --from vault
check "it can't remove any" output_matches "limited to its projects" not ci backup-target prune vault
check "the neighbor was never restarted" output_is "$neighbor" neighbor_task

finish_test
