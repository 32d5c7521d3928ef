#!/bin/bash
# Test: functional, 70 s
# An undo goes to its end without its command, and nothing else changes the project meanwhile.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-onechg}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
mkdir -p "$work_dir/shop" && cd "$work_dir/shop" || exit
export SWARM_MONITOR=0s

printf 'FROM busybox\nVOLUME /cache\n' >Dockerfile
write_project() { # NAME-OF-THE-CACHE
	cat >compose.yml <<YML
x-swarm-backup: {to: vault, cron: "@yearly", before: deploy}
x-app: &app {init: true, command: sleep 1d, network_mode: none}
services:
  db: {<<: *app, image: busybox, volumes: ["rows:/data"], environment: ["RELEASE=\${RELEASE:-1}"]}
  $1: {<<: *app, build: .}
  import: {image: busybox, network_mode: none, profiles: [tools], stop_grace_period: 1h, volumes: ["rows:/data"]}
volumes: {rows: {}}
YML
}
write() { ctl n1 exec shop_db sh -c "echo $1 >>/data/rows"; }
state() { ctl n1 exec shop_db sh -c 'echo $RELEASE $(cat /data/rows)'; }
is_refused() { output_matches "nothing was changed, because the undo of d1 is replacing the data of shop" exits_with 1 "$@"; }

start_lab 1 1
make_cheap_repository "$work_dir/vault" "$work_dir/password"
check "there is a target" ctl n1 backup-target create vault "$work_dir/vault" --password-file "$work_dir/password"
write_project cache
check "the project is deployed" laptop up -d
check "it writes" write good
check "also to an anonymous volume" ctl n1 exec shop_cache sh -c 'echo warm >/cache/entry'
write_project renamed
RELEASE=2 check "a release renames that service" laptop up -d --remove-orphans --yes
check "it writes too" write bad
check "and so does the new service" ctl n1 exec shop_renamed sh -c 'echo hot >/cache/entry'
# As process 1, the shell ignores SIGTERM. So the undo waits for it until the file "end" is there.
RELEASE=2 check "an import begins" laptop compose run -d import sh -c 'until [ -e /data/end ]; do sleep 0.2; done'
[ $has_failed = 0 ] || finish_test

echo "== the command is killed"
SWARM_RUN_DIR=$run_dir/n1/run "$(<"$run_dir/bin")/swarmctl" stack undo --yes shop d1 >"$work_dir/undo" 2>&1 &
command_pid=$!
check "the undo begins" within 60 output_matches "The undo has begun" cat "$work_dir/undo"
kill -9 $command_pid
check "explain names it" output_matches "The data of shop is being replaced" despite_alerts ctl n1 explain shop

echo "== other commands"
RELEASE=3 check "a deploy is refused" is_refused laptop up -d
RELEASE=3 check "also without its backup" is_refused laptop up -d --no-backup
RELEASE=2 check "and if it would change nothing" is_refused laptop up -d
check "so is a rollback" is_refused laptop stack rollback --yes shop
check "an update" is_refused laptop service update --env-add A=1 shop_db
RELEASE=2 check "a one-off command" is_refused laptop compose run --rm import true
check "and down" is_refused laptop down
check "a neighbor is deployed" laptop service create -d --name blog busybox sleep 1d

echo "== the end"
check "the manager is killed" "$lab_script" kill n1 manager
check "the undo waits for the import" within 60 output_matches "stopped for the switch" despite_alerts ctl n1 explain shop
touch "/var/lib/swarm-lab/$LAB/n1/volumes/shop_rows/_data/end"
check "the earlier release has the earlier data" within 90 output_is "1 good" state
check "and the renamed service its anonymous volume" within 30 output_is warm ctl n1 exec shop_cache cat /cache/entry
check "the undo is undone" laptop stack undo --yes shop d2
check "which returns the other anonymous volume" within 30 output_is hot ctl n1 exec shop_renamed cat /cache/entry
RELEASE=3 check "a deploy works again" laptop up -d --remove-orphans --yes
cd /
finish_test
