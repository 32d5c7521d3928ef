#!/bin/bash
# Test: functional, 90 s
# Test lost_cluster_states_current_restic: functional, 90 s: current-restic
# A cluster with autolock keeps its state in an SFTP target, along with a folder whose name is too long for a file name.
# "init --from-target" brings it back, falls back from a damaged state, and takes an older state on request.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-states${1:+2}}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
[ "${1:-}" != current-restic ] || use_current_restic
mkdir -p "$work_dir/shop" /run/sshd && cd "$work_dir/shop" || exit
export SWARM_MONITOR=0s

server=192.168.77.254
repository=sftp://root@$server:2222/$work_dir/repository
keys=(--password-file "$work_dir/password" --ssh-key "$work_dir/user_key" --known-hosts "$work_dir/known")
cat >compose.yml <<'YML'
x-swarm-backup: {to: far, cron: "@yearly"}
services:
  web:
    image: busybox
    init: true
    command: sleep 1d
    network_mode: none
    volumes: ["./загрузки пользователей и их документы за год:/data"]
YML
is_listening() { output_matches ":2222 " nsenter --net="/run/netns/swl-$LAB" ss -ltn; }
state_is_saved() { output_matches '^saved .* UTC$' ctl n1 backup-target ls --format '{{.Cluster}}'; }
list_packs() { find "$work_dir/repository/data" -type f | sort; }
add_config() { # NAME: ends once a state has it
	local before
	before=$(ctl n1 backup-target ls --format '{{.Cluster}}')
	ctl n1 config create "$1" "$work_dir/password" &&
		within 60 output_lacks "$before" ctl n1 backup-target ls --format '{{.Cluster}}' && within 60 state_is_saved
}
list_configs() { ctl n1 config ls --format '{{.Name}}' | sort | xargs; }
lose_everything() { "$lab_script" kill n1 all && rm -rf "/var/lib/swarm-lab/$LAB/n1"/* && "$lab_script" reboot n1; }
restore() { ctl n1 init --advertise-addr 192.168.77.1 --from-target "$repository" "${keys[@]}" "$@"; }

start_lab 1 1
echo secret >"$work_dir/password"
for key in host_key user_key; do ssh-keygen -q -t ed25519 -N '' -f "$work_dir/$key"; done
echo "[$server]:2222 $(<"$work_dir/host_key.pub")" >"$work_dir/known"
nsenter --net="/run/netns/swl-$LAB" /usr/sbin/sshd -D -f /dev/null -p 2222 -h "$work_dir/host_key" -o StrictModes=no \
	-o "AuthorizedKeysFile=$work_dir/user_key.pub" -o PidFile=none -o "Subsystem=sftp internal-sftp" &
background_pids+=($!)
check "the SFTP server listens" within 10 is_listening

echo "== production"
check "autolock is turned on" ctl n1 update --autolock
unlock_key=$(ctl n1 unlock-key -q)
check "a target keeps the cluster" ctl n1 backup-target create far "$repository" "${keys[@]}" --keep-cluster
check "the project is deployed" laptop up -d
check "it writes to its folder" ctl n1 exec shop_web sh -c 'echo written >/data/file'
check "it is backed up" within 30 output_matches "holds .*документы за год" ctl n1 stack backup shop
check "a project without services exists" laptop compose -p tools run --rm web true
check "the state is saved" within 60 state_is_saved
first_time=$(ctl n1 backup-target ls --format '{{.Cluster}}')
check "a second state is saved" add_config second
list_packs >"$work_dir/packs"
check "a third one is saved" add_config third
[ $has_failed = 0 ] || finish_test

echo "== the newest state is damaged"
check "the server is lost" lose_everything
for pack in $(list_packs | comm -13 "$work_dir/packs" -); do
	chmod u+w "$pack" && printf damage | dd of="$pack" bs=1 seek=20 conv=notrunc status=none
done
check "a missing repository is named" output_matches "found no repository" not restore --from-target "${repository}2"
check "the command falls back, and says so" output_matches "using the older state of" restore --timeout 60s
check "that state is the second" output_is second list_configs
check "the folder is back" output_is written ctl n1 exec shop_web cat /data/file
check "the unlock key is the same" output_is "$unlock_key" ctl n1 unlock-key -q
"$lab_script" kill n1 all
"$lab_script" reboot n1 >/dev/null
check "a restart locks the manager" within 20 output_matches locked not ctl n1 node ls
check "the key unlocks it" ctl n1 unlock <<<"$unlock_key"
check "the project runs again" within 60 output_is written ctl n1 exec shop_web cat /data/file

echo "== an older state is chosen"
check "the server is lost" lose_everything
check "too early a time lists the states" output_matches "but those of 20" not restore --state-at 2001-01-01
check "the first state is restored" restore --state-at "${first_time#saved }" --no-start
check "it has no config" output_is "" list_configs
finish_test
