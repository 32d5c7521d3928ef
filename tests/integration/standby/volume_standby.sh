#!/bin/bash
# Test: functional, 150 s
# Keeps a standby of a volume that a task writes to, and promotes it after a node or a disk is lost.
# Also freezes tasks on each kind of file system, and kills the agent while they are frozen.
# shellcheck disable=SC2016,SC2119,SC2317
set -uo pipefail
LAB=${LAB:-standby}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/data/volume/lib.sh
. "$integration_dir/data/volume/lib.sh"

start_lab 3 3
standby_node() { volume_column Standby | cut -d, -f1; }
standby_is_fresh() { output_matches '^n[1-3], [0-3] s old' volume_column Standby; }
mirror_of() { echo "$(state_of "$1")/volumes/.mirrors/shop_data/_data"; }

echo "== refusals"
write_project "x-standby: {promote: auto}"
check "automatic promotion" output_matches 'compose.yml:9.*only a standby with "sync: true" fails over' not laptop up -d
write_project "x-standby: {}, driver_opts: {type: tmpfs, device: tmpfs}"
check "a volume with options" output_matches "shop_data: can't have a backup or a standby: it has a driver" not laptop up -d
write_project "x-standby: {}"
sed -i 's/restart: always/deploy: {replicas: 2}/' compose.yml
check "replicas with one name for their volumes" output_matches 'NAME-\{\{.Task.Slot\}\}' not laptop up -d

echo "== a standby"
write_project
check "the project is deployed" laptop up -d
check "a promotion needs a standby" output_matches "no complete standby" not ask volume promote shop_data
write_project "x-standby: {every: 1s}"
check "the plan shows the new standby" output_matches "backups or standbys" laptop stack plan --rules compose shop
check "it is added" laptop up -d
check "no task was replaced for that" output_is 1 grep -c start "$acks/log"
check "its age is shown" within 20 standby_is_fresh
check "so is the pause" output_matches '^[0-9]+[.][0-9]+ s$' volume_column LastPause
check "explain names it" output_matches "standby on n[1-3], [0-9]+ s old" ask explain shop_db
home=$(db_node) standby=$(standby_node)
check "the metrics give its time" output_matches '^swarm_volume_standby_timestamp_seconds\{volume="shop_data"\} 1' \
	on_node "$(current_leader)" curl -s localhost:9323/metrics
check "another node can't fetch the volume" output_matches "has%20not%20been%20told%20to%20send" \
	on_node "$(another_node "$home" "$standby")" /usr/bin/python3 "$integration_dir/data/volume/steal.py" \
	"$(state_of "$(another_node "$home" "$standby")")/identity" "192.168.77.${home#n}" "$(state_of "$home")"/volume-groups/*/duty
check "while the node is up, a promotion is a move" output_matches "are on $standby; shop_db.1 was down" ask volume promote shop_data
check "it loses no write" no_write_was_lost
check "the old node becomes the standby" within 20 eval 'standby_is_fresh && output_is "$home" standby_node'

echo "== a lost node"
home=$(db_node) standby=$(standby_node)
dead_node=$home
"$lab_script" kill "$home" all
check "the task waits, and says what to do" within 30 output_matches "volume promote shop_data.*volume forget" ask explain shop_db
check "a promotion asks first" output_matches "lacks all writes after .* Promote $standby. .y/N.|nothing was promoted" \
	not ask volume promote shop_data </dev/null
check "the standby is promoted" ask volume promote --yes shop_data
check "the task writes there" within 10 is_writing_on "$standby"
check "it found one instant of both places" started_from_one_instant
"$lab_script" reboot "$home"
dead_node=
check "the old node keeps what it had" within 30 output_is "$home" volume_column Nodes shop_data.kept-2
check "its directory too" within 5 test -s "$(state_of "$home")/projects/shop/files/more.kept-2/log"
check "there is a standby again" within 30 standby_is_fresh

echo "== a replaced disk"
home=$(db_node) standby=$(standby_node)
"$lab_script" kill "$home" all
rm -rf "$(state_of "$home")/volumes"
n_starts=$(grep -c start "$acks/log")
"$lab_script" reboot "$home"
check "status names the loss" within 30 output_matches "shop_data is not usable on $home" ask status
check "no task starts with an empty volume" throughout 3 output_is "$n_starts" grep -c start "$acks/log"
check "the standby is not overwritten" test -s "$(mirror_of "$standby")/log"
check "it is promoted" ask volume promote --yes shop_data
check "the task writes there" within 10 is_writing_on "$standby"
check "it found one instant of both places" started_from_one_instant
check "there is a standby again" within 30 standby_is_fresh

echo "== a damaged standby"
home=$(db_node) standby=$(standby_node)
rm "$(mirror_of "$standby")/log"
check "it is repaired" within 30 test -s "$(mirror_of "$standby")/log"

echo "== pauses"
in_db 'head -c 200000000 /dev/urandom >/data/big'
ask exec shop_db sh -c '(touch /data/scribble; while [ -e /data/scribble ]; do date 1<>/data/big; sleep 0.1; done) >/dev/null 2>&1 &'
write_project "x-standby: {every: 1s}, x-max-pause: 1ms"
laptop up -d >/dev/null
check "a pause that would be too long is reported" within 60 output_matches "x-max-pause" grep -h "failed to look after" "$run_dir/$standby/agent.log"
check "the task goes on" within 10 is_writing
write_project "x-standby: {every: 1s}, x-max-pause: 60s"
laptop up -d >/dev/null
agent_pid() { cat "$run_dir/$home/agent.pid"; }
# Stops the agent while the task is frozen, so that the freeze lasts.
catch_freeze() {
	local end=$((SECONDS + 120))
	while [ "$SECONDS" -lt "$end" ]; do
		nothing_is_frozen >/dev/null && sleep 0.02 && continue
		kill -STOP "$(agent_pid)"
		sleep 0.1 # a thaw that was under way has ended by now
		nothing_is_frozen >/dev/null || return 0
		kill -CONT "$(agent_pid)"
	done
	false
}
check "the task is frozen" catch_freeze
"$lab_script" kill "$home" agent
extra_wait_s=0 check "it is thawed when the agent dies" within 3 nothing_is_frozen
"$lab_script" start "$home"
check "the task is frozen again" catch_freeze
kill -KILL "$(pgrep -P "$(agent_pid)" -f 'swarm-shim freeze')"
"$lab_script" kill "$home" agent
"$lab_script" start "$home"
check "if the shim dies too, the next agent thaws it" within 10 is_writing
check "the task is frozen once more" catch_freeze
kill -CONT "$(agent_pid)"
check "a command waits for the pause to end" in_db true
in_db 'rm /data/scribble && sleep 0.3 && rm /data/big'

for type in xfs btrfs; do
	echo "== $type"
	target=$(another_node "$(db_node)" "$(standby_node)")
	truncate -s 400M "$work_dir/$type"
	if ! "mkfs.$type" -q "$work_dir/$type" >/dev/null || ! on_node "$target" mount -o loop "$work_dir/$type" "$(state_of "$target")/volumes"; then
		echo "skipped: this host can't mount $type"
		continue
	fi
	check "the volume moves there" ask volume move shop_data "$target"
	[ $type = xfs ] || check "it is a subvolume" output_is 256 on_node "$target" stat -c %i "$(state_of "$target")/volumes/shop_data/_data"
	in_db 'cd /data && head -c 20000000 /dev/urandom >large && touch /data/scribble &&
		(i=0; while [ -e scribble ]; do i=$((i + 1)); for at in 0 1200; do echo $i | dd of=large bs=16k seek=$at conv=notrunc; done; done) >/dev/null 2>&1 &'
	large=$(mirror_of "$(standby_node)")/large
	check "the standby gets a file that keeps changing" within 30 output_matches '^[0-9]+$' on_node "$(standby_node)" head -n 1 "$large"
	check "the standby is promoted by force" ask volume promote --force --yes shop_data
	check "it holds one instant of that file" in_db 'cd /data && a=$(head -n 1 large) b=$(dd if=large bs=16k skip=1200 | head -n 1) &&
		echo "$a $b" && [ "$a" -gt 0 ] && [ $((a - b)) -ge 0 ] && [ $((a - b)) -le 1 ] && rm large scribble'
	check "there is a standby again" within 60 standby_is_fresh
done
check "no task is frozen for long" within 5 nothing_is_frozen
write_project
check "a deploy that ends the standby stops" output_matches "lost-protection: this ends the standby of shop_data" exits_with 7 laptop up -d
check "until it has a yes" laptop up -d --yes

finish_test
