#!/bin/bash
# Test: functional, 70 s
# "before: deploy" on real nodes: with a project's key, with the previous release's client, with a target that is away, for
# "compose run", and along with a carry. tests/unit/test_deploy_backups.c has the leader's rules.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-depbkp}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
old_bin=$("$integration_dir/build-release" 606cefb16) || exit
mkdir -p "$work_dir"/shop/image && cd "$work_dir/shop" || exit
printf 'FROM busybox\nCOPY version /\n' >image/Dockerfile
echo 1 >image/version
write_project() { # REST-OF-KEY
	cat >compose.yml <<YML
x-swarm-backup: {to: vault, cron: "@yearly", keep: {last: 1}$1}
x-app: &app {init: true, command: sleep 1d, network_mode: none}
services:
  db: {<<: *app, image: busybox, volumes: ["\${VOLUME:-rows}:/data"]}
  migrate: {image: busybox, network_mode: none, command: "\${MIGRATION:-true}"}
  web:
    <<: *app
    build: image
    environment: ["RELEASE=\${RELEASE:-1}"]
    volumes: ["files:/data"]
    depends_on: {migrate: {condition: service_completed_successfully}}
volumes: {rows: {}, rows2: {}, files: {}}
YML
}
with_key() { SWARM_CONTEXT=$work_dir/ci.ctx timeout 300 nsenter --net="/run/netns/swl-$LAB" "$@"; }
ci() { with_key "$(<"$run_dir/bin")/swarmctl" "$@"; }
old() { with_key "$old_bin/swarmctl" "$@"; }
said() { output_matches "$1" cat "$work_dir/said"; } # PATTERN
hear() { "$@" >"$work_dir/said" 2>&1 || { local status=$?; cat "$work_dir/said"; return "$status"; }; }
count_extras() { laptop stack backups shop --format '{{.Kind}}' | grep -c extra; }
last_save() { laptop backup-target ls --format '{{.Cluster}}'; }
is_saved() { output_matches '^saved .* UTC$' last_save; }
is_saved_after() { is_saved && output_differs "$1" last_save; } # EARLIER-SAVE
release_is() { output_is "$1" laptop exec shop_web sh -c 'echo $RELEASE'; }

start_lab 2 1
make_cheap_repository "$work_dir/vault" "$work_dir/password"
check "there is a target" ctl n1 backup-target create vault "$work_dir/vault" --password-file "$work_dir/password" --keep-cluster
write_project ", before: deploy"
check "a project without data takes no backup" output_lacks "Backing up" laptop up -d
check "it gets a row" laptop exec shop_db sh -c 'echo first >/data/row'
check "and a file" laptop exec shop_web sh -c 'echo first >/data/file'
check "and a key" laptop operator create ci --project shop -o "$work_dir/ci.ctx"

echo "== a project's key"
export RELEASE=2
check "a plan names the backup" output_matches "would be backed up to vault first" ci up --dry-run
check "the key deploys" hear ci up -d
check "and learns the entry" said "This deploy is d1 in the history of shop, with the backup [0-9a-f]{8} in vault"
snapshot=$(grep -oP 'with the backup \K\w+' "$work_dir/said")
check "the snapshot is extra, and of the release before" output_matches "^$snapshot extra 1 all data, of one instant" \
	laptop stack backups shop --format '{{.ID}} {{.Kind}} {{.Generation}} {{.Holds}}'
check "an unchanged deploy takes none" output_lacks "Backing up" ci up -d
check "nor does scaling" output_lacks "Backing up" ci compose scale web=0
check "nor scaling back" output_lacks "Backing up" ci up -d
MIGRATION=false RELEASE=3 check "a migration fails" hear exits_with 6 ci up -d
check "the key is told of the rollback" said "To roll back, run: swarmctl stack rollback shop$"
check "and of the undo" said "To undo, a full operator can run: swarmctl stack undo shop d2$"
check "the rollback names that entry too" output_matches "a full operator can run: swarmctl stack undo shop d2" ci stack rollback shop
check "keep has removed neither backup" output_is 2 count_extras
write_project ""
check "the key can't end the protection" output_matches "a backup before each deploy" not ci up -d

write_project ", before: deploy"
RELEASE=4 check "the previous release's client knows of the backup" output_matches "would be backed up to vault first" old up --dry-run

echo "== a target that is away"
export RELEASE=5
check "the target goes away" unplug_repository "$work_dir/vault"
check "the deploy fails, even with --yes" hear exits_with 1 ci up -d --yes
check "it names the option" said "nothing was deployed, because the backup before it has failed.*add --no-backup"
check "nothing was deployed" release_is 2
check "--no-backup deploys" output_lacks "This deploy is" ci up -d --no-backup
check "the release runs" release_is 5
check "the target returns" plug_repository "$work_dir/vault"

echo "== compose run"
check "the deployed image takes no backup" output_lacks "Backing up" ci compose run --rm --no-deps web true
echo 2 >image/version
check "the cluster's state is saved" within 90 is_saved
saved=$(last_save)
check "a command in a new image fails" hear exits_with 9 laptop compose run --rm --no-deps --build web sh -c 'exit 9'
check "it has an entry" said "This run is d3 "
check "which can be undone" said "To undo, run: swarmctl stack undo shop d3$"
check "the entry alone has the state saved again" within 60 is_saved_after "$saved"

echo "== a carry"
export VOLUME=rows2
check "a deploy carries data" hear laptop up -d --carry-data
check "with one entry for both" said "This deploy is d4 "
check "the row has come along" output_is first laptop exec shop_db cat /data/row
RELEASE=6 check "so the next entry follows it" output_matches "This deploy is d5 " laptop up -d
check "a service's update only warns" output_matches "no backup was taken first" laptop service update -d --env-add A=1 shop_web
cd /
finish_test
