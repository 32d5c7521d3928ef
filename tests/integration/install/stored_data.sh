#!/bin/bash
# Test: functional, 200 s
# Usage: stored_data.sh [ARCHIVE...]
# Boots a node from what each earlier release has stored (stored/lib.sh), reads everything, deploys the same files again,
# and restores the backups. Swarm's programs get the archive's date from libfaketime, so nothing in it ever expires.
set -uo pipefail
LAB=${LAB:-stored}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/install/stored/lib.sh
. "$integration_dir/install/stored/lib.sh"
[ "$(uname -m)" = x86_64 ] || { echo "skipped: the archives' images are for x86-64"; exit 77; }
[ $# -gt 0 ] || set -- "$archives_dir"/*.tar.xz

root_ctl() { on_node n1 timeout 300 env "${clock[@]}" "$(<"$run_dir/bin")/swarmctl" --run-dir "$run_dir/n1/run" "$@"; }
has_all_objects() { output_is "" comm -23 "$archive/found" <(list_objects "$@" | sort); } # CLIENT...
app_has() { within 60 output_is "$2" ann exec "$1_app" sh -c "echo \$(cat $3)"; } # PROJECT TEXT FILES
running_task() { ann service ps -q --filter desired-state=running "$1_app"; }                  # PROJECT
boot() { SWARM_AGENT_ENV=${clock[*]} "$lab_script" reboot n1; }
power_off_and_remove() { "$lab_script" kill n1 all && rm -rf "$@"; } # PATH...

unpack() { # FILE
	power_off_and_remove "$node_dir"/* "$srv_dir/vault" "$archive" && mkdir "$archive" &&
		tar -xJf "$1" --xattrs --xattrs-include='*' -C "$archive" --exclude n1 --anchored &&
		tar -xJf "$1" --xattrs --xattrs-include='*' -C "${node_dir%/*}" n1 || return
	[ ! -d "$archive/vault" ] || cp -a "$archive/vault" "$srv_dir"
	clock=("LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1)" FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1
		"FAKETIME=$(printf %+d $(($(<"$archive/date") + 600 - $(date +%s))))")
}

project_has() { grep -q "$2" "$archive/projects/$1/compose.yml"; } # NAME PATTERN
check_left_behind() { # NAME
	check "the volume that its last deploy has left behind is whole" output_is behind cat "$node_dir/volumes/$1_before/_data/row"
	if [ "$1" = r4abf6aa ]; then # release 0.4 stored nothing about what a deploy left behind
		check "it can be carried by name" ann volume carry "$1_before" "$1_after"
		check "the service then has it" app_has "$1" behind /left/row
	else
		check "--carry-data would copy it" output_matches "cop(y|ies).*$1_before" deploy_project "$1" --carry-data --dry-run
	fi
}

check_project() { # NAME
	local task
	check "$1 has its image, secret, config and volume" app_has "$1" "baked sesame hello named" "/note /run/secrets/password /greeting /data/row"
	check "the log of its first run is kept" within 30 output_matches "run 1 of $1" ann service logs "$1_app"
	! project_has "$1" after:/left || check_left_behind "$1"
	task=$(running_task "$1")
	check "its file deploys again" deploy_project "$1"
	# The unnumbered release did not pin the digest of a built image.
	[ "$1" = r200292e ] || check "that replaces no task" output_is "${task:-none}" running_task "$1"
	check "the volume is still there" app_has "$1" named /data/row
	# Before release 0.2, an anonymous volume went with its task, so the boot has given the service a new one.
	project_has "$1" x-backup || return 0
	check "so are the anonymous one, the sent files and its own" app_has "$1" "unnamed sent own" "/unnamed/row /files/sent /files/row"
	check "its volume's backup is restored" ann volume restore "$1_data" --as "$1-copy" --node n1
	check "that has the data" output_is named cat "$node_dir/volumes/$1-copy/_data/row"
}

check_cluster_backup() {
	check "the node loses its cluster" power_off_and_remove "$node_dir"/{identity,manager,tasks}
	check "it boots" boot
	check "the cluster's backup is restored" root_ctl init --skip-check clock --advertise-addr 192.168.77.1 \
		--from-backup "$archive/backup" --passphrase-file "$archive/passphrase"
	check "the old context finds every object" within 30 has_all_objects ann
	check "the cluster takes changes" ann config create restored "$archive/found"
}

# The stacks that can't start cause the exit status.
check_kept_cluster() { # PROJECT
	check "the node loses everything" power_off_and_remove "$node_dir"/* "$srv_dir/vault"
	cp -a "$archive/vault" "$srv_dir"
	check "it boots" boot
	check "the cluster returns from its target" exits_with 0,1 root_ctl init --skip-check clock --advertise-addr 192.168.77.1 \
		--from-target /srv/vault --password-file "$archive/passphrase" --timeout 5s
	check "with the project's image, secret and data" \
		app_has "$1" "baked sesame named own" "/note /run/secrets/password /data/row /files/row"
}

start_lab 1 1 --empty
supply_tools
for file; do
	echo "== ${file##*/}"
	check "it is unpacked" unpack "$file"
	check "the node boots" boot
	check "the old context finds every object" within 60 has_all_objects ann
	check "the format is at least 0.6" within 30 output_matches '^0\.[6-9]$' ann cluster inspect --format '{{.FormatVersion}}'
	check "the cluster has its setting" output_matches 'limit": 7' ann cluster inspect
	check "the node has its label" output_matches rack-7 ann node inspect n1
	for project in "$archive"/projects/*; do check_project "${project##*/}"; done
	[ ! -e "$archive/backup" ] || check_cluster_backup
	kept=$(cd "$archive/projects" && grep -l x-swarm-backup -- */compose.yml | tail -n 1)
	[ -z "$kept" ] || check_kept_cluster "${kept%/*}"
done
finish_test
