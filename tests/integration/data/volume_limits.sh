#!/bin/bash
# Test: functional, 230 s
# Standbys, moves, backups and restores on small, full and faulty disks, and with pauses that are too long.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-vollimit}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/data/volume/lib.sh
. "$integration_dir/data/volume/lib.sh"

mkdir -p "$(state_of n1)" "$(state_of n2)" "$(state_of n3)"
truncate -s 200M "$work_dir/disk"
mkfs.ext4 -q -b 4096 "$work_dir/disk"
mount -o loop "$work_dir/disk" "$(state_of n2)" || { echo "skipped: this host can't mount a file"; exit 77; }
mount -t tmpfs -o size=200m,mode=711 state "$(state_of n1)"
mount -t tmpfs -o size=100m,mode=711 state "$(state_of n3)"
start_lab 3 1
live=$(state_of n2)/volumes/shop_data/_data
mirror=$(state_of n3)/volumes/.mirrors/shop_data

ask node update --availability pause n1 >/dev/null
ask node update --availability pause n3 >/dev/null
write_project "x-standby: {every: 1s}"
check "the project is deployed" laptop up -d
check "it writes on n2" within 20 is_writing_on n2
in_db 'mkdir /data/z && echo a good photo >/data/z/photo && head -c 30000000 /dev/urandom >/data/z/big'
ask node update --availability active n3 >/dev/null
check "n3 has a standby" within 30 test -s "$mirror/state"

echo "== commands during pauses"
# It takes this many for a pause to begin just as one of them is starting.
exec_often() { on_node n1 sh -c 'seq 1000 | xargs -P 30 -I N "$0" --run-dir "$1" exec shop_db true' "$(<"$run_dir/bin")/swarmctl" "$run_dir/n1/run"; }
check "none finds the container frozen" exec_often
echo secret >password
check "a target is created" laptop backup-target create far "$work_dir/repository" --password-file password

echo "== a disk changes a file"
sync -f "$live"
printf 'a BAD! photo' | dd of="$work_dir/disk" bs=4096 conv=notrunc status=none \
	seek="$(filefrag -v -b4096 "$live/z/photo" | awk '$1 == "0:" { print $4 + 0 }')"
# The kernel keeps a page that is busy, although it is asked to drop it.
read_from_disk() { dd if="$live/z/photo" iflag=nocache count=0 status=none && in_db 'cat /data/z/photo'; }
check "the task reads the damage" within 10 output_is "a BAD! photo" read_from_disk
# The weekly comparison becomes due if CopyState.compared_ms is 1. An update that is under way overwrites that.
compare() { printf '\x40\x01' >>"$mirror/state" && extra_wait_s=0 within 2 grep -q BAD "$mirror/_data/z/photo"; }
check "the comparison finds it" within 20 compare
check "status names the file" within 5 output_matches 'content of "z/photo" changed without a write' ask status
aside=$(ask volume ls -q | grep differed)
check "the good version is in a volume" output_matches "a good photo" ask run --rm --mount "src=$aside,dst=/old" busybox cat /old/z/photo
check "which holds nothing else" output_is ./z/photo eval "cd $(state_of n3)/volumes/$aside/_data && find . -type f"
check "the volume can be removed" within 10 ask volume rm "$aside"
check "that ends the alert" within 10 output_lacks "differed" despite_alerts ask status

echo "== a standby with room for one update"
in_db 'mv /data/z /data/a'
check "a renamed directory arrives" within 20 cmp "$live/a/big" "$mirror/_data/a/big"
# The file must appear whole. Caught half written, it would arrive in two updates, and each would fit.
head -c 35000000 /dev/urandom >"$(state_of n2)/new"
mv "$(state_of n2)/new" "$live/new"
check "an update that can't be applied is refused" within 20 grep -q "too full for the data: it lacks" "$run_dir/n3/agent.log"
in_db 'rm /data/new /data/a/big'
check "the standby catches up" within 30 test ! -e "$mirror/_data/a/big"

echo "== a move onto a standby whose pause is too long"
# The first update may still succeed, if n3 hears of the limit before n2 does.
write_project "x-standby: {every: 1s}, x-max-pause: 1ms"
laptop up -d >/dev/null
check "an update fails" within 20 grep -q "x-max-pause" "$run_dir/n3/agent.log"
write_project "x-standby: {every: 1h}, x-max-pause: 1ms"
laptop up -d >/dev/null
check "the task goes on through the last attempt" throughout 5 is_writing
in_db 'head -c 20000000 /dev/urandom >/data/new'
cp "$live/new" new
received() { on_node n3 awk '$1 == "eth0:" { print $2 }' /proc/net/dev; }
before=$(received)
check "the volume moves" ask volume move shop_data n3
check "the changes were sent once" test $(($(received) - before)) -lt 30000000 -a $(($(received) - before)) -gt 20000000
check "they have arrived" cmp new "$(state_of n3)/volumes/shop_data/_data/new"
check "no write was lost" no_write_was_lost

echo "== a full disk"
write_project
laptop up -d --yes >/dev/null
ask service create -q --name idle --constraint node.hostname==n3 --stop-grace-period 100ms \
	--mount src=idle,dst=/data busybox sh -c '[ -e /data/note ] || { echo kept >/data/note && truncate -s 250M /data/sparse; }; exec sleep 1000' >/dev/null
ask service update -q --constraint-rm node.hostname==n3 idle >/dev/null
filler=$(state_of n3)/filler
cat /dev/zero >"$filler" 2>/dev/null
truncate -s -2M "$filler"
check "a busy volume is backed up with 2 MB free" output_matches "Snapshot .* holds shop_data" ask volume backup shop_data
ask service scale shop_db=0 >/dev/null
cat /dev/zero >>"$filler" 2>/dev/null
check "a volume is first backed up with nothing free" output_matches "Snapshot .* holds idle" ask volume backup idle
cat /dev/zero >>"$filler" 2>/dev/null
touch "$work_dir/filling"
while [ -e "$work_dir/filling" ]; do cat /dev/zero >>"$filler" 2>/dev/null; sleep 0.1; done &
background_pids+=($!)
check "it is moved away, while something takes all room" output_matches "idle is on n2" ask volume move idle n2
rm "$work_dir/filling"
check "with its data" output_is kept ask exec idle cat /data/note

echo "== a restore that is larger than the manager's disk"
if output_matches -sparse restic restore --help >/dev/null; then
	check "a sparse file fits" output_matches "idle is on n2" ask volume restore idle
else
	check "it is refused" output_matches "needs room for at least 26[0-9.]+ MB, and can spare" not ask volume restore idle
fi
check "the task has its data" output_is kept ask exec idle cat /data/note

finish_test
