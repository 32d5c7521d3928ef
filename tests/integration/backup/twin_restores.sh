#!/bin/bash
# Test: functional, 60 s
# Gives `stack restore` and `volume restore` the same pasts, and expects the same results.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-twins}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

write_file() { # PROJECT MOUNTS
	cat >compose.yml <<YML
name: $1
services:
  db: {image: busybox, init: true, command: sleep 1d, volumes: [$2]}
  other: {image: busybox, init: true, command: sleep 1d}
volumes: {data: {}, later: {}}
YML
}
in_db() { laptop compose exec -T db sh -c "$1"; }
other_task() { laptop service ps -q "${1}_other"; }

start_lab 1 1
echo secret >"$work_dir/password"
make_cheap_repository "$work_dir/vault" "$work_dir/password"
check "a target is set up" laptop backup-target create vault "$work_dir/vault" --password-file "$work_dir/password"

for kind in stack volume; do
	echo "== $kind restore"
	project=by$kind
	mkdir "$work_dir/$project" && cd "$work_dir/$project" || exit
	restore=(stack restore --yes "$project")
	[ $kind = volume ] && restore=(volume restore --yes "${project}_data")
	write_file "$project" '"data:/data"'
	check "the project is deployed" laptop up -d
	check "it writes" in_db 'echo first >/data/note'
	check "it is backed up" laptop stack backup
	write_file "$project" '"data:/data", "later:/later"'
	check "it gets a second volume" laptop up -d
	check "it writes to both" in_db 'echo second >/data/note; echo newer >/later/note'
	before=$(other_task "$project")
	check "the restore names that volume" output_matches "lacks ${project}_later, which stays as it is now" laptop "${restore[@]}"
	check "and leaves it alone" output_is "first newer" in_db 'echo $(cat /data/note /later/note)'
	[ $kind = volume ] && check "a service without that data has not stopped" output_is "$before" other_task "$project"

	write_file "$project" '"data:/data"'
	check "the data is deleted" laptop down -v
	check "it is restored" laptop "${restore[@]}"
	check "the project starts" laptop up -d
	check "with its data" output_is first in_db 'cat /data/note'
	check "whose backup is known" output_matches "${project}_data .* ago" laptop stack data "$project"
	check "the project is taken down" laptop down
done

finish_test
