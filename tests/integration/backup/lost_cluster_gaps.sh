#!/bin/bash
# Test: functional, 110 s
# "init --from-target" when not all is well: it is interrupted, one project has no backup, one needs a lost node, and two
# were deployed after the state was saved. The repository is a directory that has moved, and the command runs on the host.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-lostgaps}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

start_lab 2 1 --empty
cd "$work_dir" || exit
echo 'open sesame' >pw

deploy() { # PROJECT VERSION [SERVICE-LINE] [TOP-LEVEL-LINE]
	mkdir -p "$1"
	cat >"$1/compose.yaml" <<YML
services:
  app:
    image: busybox
    init: true
    command: sleep 1000
    environment: {VERSION: "$2"}
    volumes: [data:/data]
    ${3:-}
volumes: {data: {}}
${4:-}
YML
	ctl n1 up -d --wait-timeout 60 -f "$1/compose.yaml" && ctl n1 exec "$1_app" sh -c "echo $2 >/data/note"
}
backed_up='x-swarm-backup: {to: offsite}'
state_is_saved() { output_matches '^saved .* UTC$' ctl n1 backup-target ls --format '{{.Cluster}}'; }
in_repository() { restic -r moved --password-file pw --no-cache "$@"; }
list_states() { restic -r "$1" --password-file pw --no-cache --no-lock snapshots --tag part=state | grep -oE '^[0-9a-f]{8}\b' | sort; }
restore() { ctl n2 init --skip-check clock --from-target "$work_dir/moved" --password-file pw --timeout 60s; }
# shellcheck disable=SC2016 # the container's shell expands it
version_and_note() { ctl n2 exec "$1_app" sh -c 'echo $VERSION $(cat /data/note)'; }

check "a cluster is created" ctl n1 init --skip-check clock
check "its node has a label" ctl n1 node update --label-add disk=ssd n1
check "a target keeps it" ctl n1 backup-target create offsite "$work_dir/repository" --password-file pw --keep-cluster
check "a project is deployed" deploy shop 1 "" "$backed_up"
check "one has no backup" deploy bare 1
check "one needs the label" deploy picky 1 "deploy: {placement: {constraints: [node.labels.disk==ssd]}}" "$backed_up"
check "that one is backed up" within 60 ctl n1 stack backup picky
check "the state is saved" within 60 state_is_saved
list_states repository >early_states
check "the first gets another release" deploy shop 2 "" "$backed_up"
check "a new one is deployed" deploy late 1 "" "$backed_up"
for project in shop late; do check "$project is backed up" within 60 ctl n1 stack backup $project; done
check "their releases are saved" within 60 state_is_saved
"$lab_script" kill n1 all
mv repository moved
in_repository unlock --remove-all >/dev/null
# shellcheck disable=SC2046
check "the later states are lost" in_repository forget $(list_states moved | comm -23 - early_states)
[ $has_failed = 0 ] || finish_test

echo "== an interruption"
nsenter --target "$(<"$run_dir/n2/holder")" --net --mount --uts --wdns="$PWD" -- "$(<"$run_dir/bin")/swarmctl" \
	--run-dir "$run_dir/n2/run" init --skip-check clock --from-target "$work_dir/moved" --password-file pw >first.out 2>&1 &
first_pid=$!
background_pids+=($!)
check "the first attempt begins to restore data" within 60 grep -q "^Restoring snapshot" first.out
kill -9 $first_pid
wait $first_pid 2>/dev/null
check "nothing has started" output_is 0 count_containers n2

echo "== what is missing"
check "the next attempt goes on, and exits with 1" exits_with 1 restore
cp out second.out
check "a project has the release and the data of its last backup" output_is "2 2" version_and_note shop
check "so has one that the state did not know" output_is "1 1" version_and_note late
check "only those two run" output_is 2 count_containers n2
check "the list has the volume" grep "The volume bare_data of bare_app has no backup" second.out
check "and the constraint" grep 'picky_app has the constraint "node.labels.disk==ssd"' second.out
check "status names the stopped project" output_matches "bare is stopped, because its data is not back" ctl n2 status

echo "== the next steps"
check "the volume is given up" ctl n2 volume forget bare_data
check "its project is started" ctl n2 cluster start bare
check "the new node gets the label" ctl n2 node update --label-add disk=ssd n2
check "now nothing is missing" restore
check "the project that needed the label has its data" output_is "1 1" version_and_note picky
check "all four run" output_is 4 count_containers n2

finish_test
