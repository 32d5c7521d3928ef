#!/bin/bash
# Measures what "before: deploy" adds to a deploy of a project with GIB (default 2) gibibytes, of which little has changed.
# shellcheck disable=SC2016
set -uo pipefail
LAB=${LAB:-bdepbkp}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(dirname "$(readlink -f "$0")")")/integration/lib.sh"
gib=${GIB:-2} n_rounds=5
state=/var/lib/swarm-lab/$LAB
rows=$state/n2/volumes/big_rows/_data files=$state/n1/volumes/big_files/_data
mkdir "$work_dir/big" && cd "$work_dir/big" || exit
echo secret >"$work_dir/password"
cat >compose.yml <<'YML'
x-swarm-backup: {to: vault, cron: "@yearly", before: deploy}
x-app: &app {image: busybox, init: true, command: sleep 1d}
services:
  db: {<<: *app, volumes: ["rows:/data"], deploy: {placement: {constraints: [node.hostname == n2]}}}
  web: {<<: *app, volumes: ["files:/data"], deploy: {placement: {constraints: [node.hostname == n1]}}}
  worker: {<<: *app, environment: ["RELEASE=${RELEASE:-0}"]}
volumes: {rows: {}, files: {}}
YML

now_ms() { echo $((${EPOCHREALTIME/[.,]/} / 1000)); }
slowly() { timeout 3600 "$lab_script" laptop "$@" >"$work_dir/out" 2>&1 || { cat "$work_dir/out" >&2; exit 1; }; }
time_ms() { # COMMAND...
	local start
	start=$(now_ms)
	"$@" || exit
	echo $(($(now_ms) - start))
}
random_bytes() { openssl enc -aes-128-ctr -pbkdf2 -k "$1" </dev/zero 2>/dev/null | head -c "$2"; } # SEED COUNT
median() { sort -n | sed -n "$(((n_rounds + 1) / 2))p"; }
# The command ends once the leader has applied the deploy, so the start of the tasks is no part of the figure.
time_deploy() { RELEASE=$(now_ms) time_ms slowly stack deploy -d -c compose.yml big "$@"; }
write_pages() { # FILE...: changes 1 MiB in each, and adds an upload
	local file
	for file; do
		random_bytes "$(now_ms)" 1M | dd of="$file" bs=1M seek=$((RANDOM % 8)) conv=notrunc iflag=fullblock status=none
	done
	random_bytes "$(now_ms)" 256K >"$files/new-$(now_ms)"
}
measure() { # TITLE FILE...
	local round with_ms
	for ((round = 0; round < n_rounds; round++)); do
		write_pages "${@:2}"
		sync
		sleep 3 # the last deploy's task has started by then
		time_deploy || exit
		grep -q "This deploy is d" "$work_dir/out" || { echo "no backup was taken" >&2; exit 1; }
	done >"$work_dir/times"
	with_ms=$(median <"$work_dir/times")
	echo "$1: the backup adds $((with_ms - plain_ms)) ms (the deploys took $(sort -n "$work_dir/times" | paste -sd' ') ms)"
}

start_lab 2 1
slowly backup-target create vault "$work_dir/vault" --password-file "$work_dir/password"
slowly up -d
# Four fifths are in large files, as a database has them, and the rest in files of 256 KiB.
random_bytes rows $((gib * 4 * 1024 / 5))M | split -b 1G - "$rows/table-"
random_bytes log 16M >"$rows/log"
random_bytes files $((gib * 1024 / 5))M | split -a 4 -b 256K - "$files/upload-"
echo "the first backup of $gib GiB: $(time_ms slowly stack backup) ms"
plain_ms=$(for ((i = 0; i < n_rounds; i++)); do time_deploy --no-backup; done | median)
echo "a deploy without a backup: $plain_ms ms"
measure "a log of 16 MiB has changed" "$rows/log"
measure "a table of 1 GiB has changed too" "$rows/log" "$rows/table-aa"
