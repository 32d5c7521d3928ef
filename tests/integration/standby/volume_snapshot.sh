#!/bin/bash
# Test: functional, 40 s
# Restores a volume's node from a snapshot of its disk, as a provider's "restore backup" button does. Its mirrors have
# later writes, which must survive. tests/sim/volume_sim.c has many more orders of these events.
set -uo pipefail
LAB=${LAB:-snapshot}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/data/volume/lib.sh
. "$integration_dir/data/volume/lib.sh"

take_snapshot() { # NODE
	"$lab_script" kill "$1" all
	cp -a "$(state_of "$1")" "$work_dir/snapshot"
	"$lab_script" reboot "$1"
	check "$1 goes on after its snapshot" within 60 is_writing_on "$1"
}
restore_snapshot() { # NODE
	"$lab_script" kill "$1" all
	mv "$(state_of "$1")" "$(state_of "$1").lost"
	mv "$work_dir/snapshot" "$(state_of "$1")"
	"$lab_script" reboot "$1"
}

start_lab 2 1
echo "a long password" >"$work_dir/password"
check "a backup target is created" laptop backup-target create local "$work_dir/repository" --password-file "$work_dir/password"
write_project 'x-backup: {to: local, cron: "30 2 29 2 *"}'
ask node update --availability pause n1 >/dev/null
check "the project is deployed" laptop up -d
ask node update --availability active n1 >/dev/null
check "it is backed up" within 30 ask volume backup shop_data

echo "== a worker goes back, and the mirror that backups read is newer"
take_snapshot n2
check "a file is written" in_db 'echo first >/more/late'
check "it is backed up" ask volume backup shop_data
restore_snapshot n2
n_starts=$(grep -c start "$acks/log")
check "status offers the choice" within 60 output_matches "n1 has later writes.*volume promote.*volume adopt .* n2" not ask status
# The scheduler holds the task back, or the node does if it got the task before its report reached the manager.
check "the task waits for it" within 30 output_matches "gone back in time on (n2|this node)" ask service ps --no-trunc shop_db
check "a backup is refused" output_matches "gone back in time" not ask volume backup shop_data
check "so is a move" output_matches "gone back in time" not ask volume move shop_data n1
check "the task has not started" output_is "$n_starts" grep -c start "$acks/log"
check "there is an event" output_matches "went_back" ask events --since 1h --until 0s
check "the newer copy is chosen" ask volume promote --yes shop_data
check "the task has the file" within 30 output_is first in_db 'cat /more/late'
check "the older copy is kept" within 30 output_is n2 volume_column Nodes shop_data.kept-1

echo "== the only manager goes back, and its standby is newer"
write_project "x-standby: {every: 1s}"
check "a standby takes the place of the backups" laptop up -d --yes
mirror=$(state_of n2)/volumes/.mirrors/shop_data
check "it is complete" within 30 output_matches '^n2, [0-9]+ s old' volume_column Standby
take_snapshot n1
check "a file is written" in_db 'echo second >/data/late'
check "the standby gets it" within 60 output_is second cat "$mirror/_data/late"
restore_snapshot n1
check "status offers the choice" within 60 output_matches "n2 has later writes" not ask status
check "the task waits for it" within 30 output_is 0 count_containers n1
check "the standby still has the file" output_is second cat "$mirror/_data/late"
check "the older copy is chosen" ask volume adopt --yes shop_data n1
check "the task goes on without the file" within 30 in_db 'test ! -e /data/late'
check "the newer copy is kept" within 30 output_is second cat "$(state_of n2)/volumes/shop_data.kept-2/_data/late"
check "there is a standby again" within 30 test -s "$mirror/state"

echo "== the standby loses the record of an update that it may have begun to apply"
"$lab_script" kill n2 agent
for group in "$(state_of n2)"/volume-groups/*; do printf '\377' >"$group/commit"; done
"$lab_script" start n2
check "its mirror is kept" within 30 test -s "$(state_of n2)/volumes/shop_data.kept-3/_data/log"
check "and a new one is made" within 30 test -s "$mirror/state"

echo "== an update comes due while the standby's node is leaving"
check "it has a task that is slow to stop" ask service create --name slow --constraint node.hostname==n2 \
	--stop-grace-period 4s busybox sleep 1d
check "its agent survives" output_matches "Node left" ctl n2 leave --force

finish_test
