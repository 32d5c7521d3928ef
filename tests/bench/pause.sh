#!/bin/bash
# Measures how long a backup freezes a task that keeps writing to one file: on ext4 with GB (default 4) gigabytes, and
# on xfs with 200 MB and with 5 GB. Each figure is the median of five backups.
# shellcheck disable=SC2016
set -uo pipefail
LAB=${LAB:-bpause}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(dirname "$(readlink -f "$0")")")/integration/lib.sh"
gb=${GB:-4} n_runs=5
state=/var/lib/swarm-lab/$LAB/n1
mkdir "$work_dir/big" && cd "$work_dir/big" || exit

# Ten times a second, the task changes a block somewhere in the file.
cat >writer <<'SH'
touch /data/file
while sleep 0.1; do
	n_blocks=$(($(stat -c %s /data/file) / 4096))
	[ $n_blocks = 0 ] || date +%s%N | dd of=/data/file bs=4096 seek=$((RANDOM * 97 % n_blocks)) conv=notrunc 2>/dev/null
done
SH
cat >compose.yml <<YML
services:
  db: {image: busybox, init: true, command: sh /writer, volumes: [data:/data, "./writer:/writer:ro"]}
volumes:
  data: {x-max-pause: 10m}
x-swarm-backup: {to: vault, cron: "@yearly"}
YML
head -c 50M /dev/urandom >"$work_dir/chunk"

slowly() { timeout 3600 "$lab_script" laptop "$@" >"$work_dir/out" 2>&1 || { cat "$work_dir/out" >&2; exit 1; }; }
median() { sort -n | sed -n "$(((n_runs + 1) / 2))p"; }
pause_of_one_backup() { # prints milliseconds
	slowly stack backup
	sed -n 's/.*longest pause of a task was \(.*\) s\./\1/p' "$work_dir/out" | awk '{ printf "%.0f\n", $1 * 1000 }'
}
# The file repeats one chunk, which spares restic and the disk. A scan reads it all the same.
measure() { # MEGABYTES
	rm -rf "$work_dir/vault"
	start_lab 1 1 >&2
	make_cheap_repository "$work_dir/vault" "$work_dir/password"
	slowly backup-target create vault "$work_dir/vault" --password-file "$work_dir/password"
	slowly up -d
	for ((i = 0; i < $1 / 50; i++)); do cat "$work_dir/chunk"; done | head -c "${1}MB" |
		dd of="$state/volumes/big_data/_data/file" bs=1M conv=notrunc status=none
	sync
	slowly stack backup
	for ((i = 0; i < n_runs; i++)); do pause_of_one_backup; done | tee "$work_dir/pauses" | median
	echo "  pauses: $(xargs <"$work_dir/pauses") ms; forecast: $(ctl n1 stack data big 2>&1 | grep -o 'for [0-9.]* s')" >&2
	"$lab_script" down >&2
}
on_xfs() { # MEGABYTES
	truncate -s 16G "$work_dir/disk" && mkfs.xfs -qf "$work_dir/disk" && mkdir -p "$state" &&
		mount -o loop "$work_dir/disk" "$state" || exit
	measure "$1"
	rm "$work_dir/disk"
}

pause_ms=$(measure $((gb * 1000))) || exit
echo "ext4, $gb GB: $pause_ms ms; 5 s allow $((5000 * gb / pause_ms)) GB"
small_ms=$(on_xfs 200) && large_ms=$(on_xfs 5000) || exit
awk "BEGIN { printf \"xfs, 5 GB: $large_ms ms, which is %.2f times the $small_ms ms of 200 MB\\n\", $large_ms / $small_ms }"
