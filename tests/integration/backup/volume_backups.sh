#!/bin/bash
# Test: functional, 210 s
# Backs up a volume with restic and restores it. At the end all nodes are destroyed, and the application
# is brought back by the commands in docs/operate/recovery.md. S3 is tested if rclone can serve it.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-volback}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/data/volume/lib.sh
. "$integration_dir/data/volume/lib.sh"

start_lab 3 1
repository=$work_dir/repository
printf 'open sesame\r\n' >password
echo other >wrong

echo "== targets"
write_project "x-backup: {to: offsite}"
check "a stack can't name a missing target" output_matches "no backup target offsite" not laptop up -d
check "a target needs a password" output_matches "password-file" not laptop backup-target create offsite "$repository"
check "a worker can't run restic" output_matches "n2 is not a manager" \
	not laptop backup-target create offsite "$repository" --password-file password --node n2
check "other kinds of repository are refused" output_matches "expected an absolute path" \
	not laptop backup-target create offsite rclone:x --password-file password
check "a host name is no option for ssh" output_matches "expected sftp:USER@HOST" \
	not laptop backup-target create offsite sftp:-oProxyCommand=x:/y --password-file password
check "a directory is set up and tested" output_matches "n1 wrote and read a test backup" \
	laptop backup-target create offsite "$repository" --password-file password
check "another password is refused" output_matches "wrong password" \
	not laptop backup-target create second "$repository" --password-file wrong
check "it is listed" output_is "offsite $repository n1" ask backup-target ls --format '{{.Name}} {{.Repository}} {{.Node}}'

echo "== a backup and a restore"
ask node update --availability pause n1 >/dev/null
check "the project is deployed on a worker" laptop up -d
ask node update --availability active n1 >/dev/null
check "it writes" within 10 is_writing
in_db 'echo first >/data/note && chown 70:71 /data && chmod 750 /data'
check "it is backed up" output_matches "Snapshot [0-9a-f]{8} in offsite holds shop_data, shop:./more" ask volume backup shop_data
check "the backup's age is shown" output_matches '^[0-9]+ s ago' volume_column LastBackup
check "no worker has the password" exits_with 1 grep -rqF "open sesame" "$(state_of n2)" "$(state_of n3)" "$run_dir"/n[23]/run/
check "a target in use can't be removed" output_matches "is backed up to offsite" not ask backup-target rm offsite
check "plain restic restores it" restic -r "$repository" --password-file password --no-cache restore latest --target "$work_dir/plain"
check "with its files" output_is first cat "$work_dir/plain/$(state_of n1)/volumes/.mirrors/shop_data/_data/note"
in_db 'echo second >/data/note'
check "there is no backup from long ago" output_matches "no such backup" not ask volume restore shop_data --at 2001-01-01
check "it is restored under another name" ask volume restore shop_data --as copy
check "a task finds that volume" output_matches first ask run --rm --mount src=copy,dst=/copy busybox cat /copy/note
check "the original is untouched" output_is second in_db 'cat /data/note'
home=$(db_node)
check "it is restored in place" output_matches "are on $home" ask volume restore shop_data
check "the task has the old data, and its owner" output_is "first 70:71 750" in_db 'echo $(cat /data/note) $(stat -c "%u:%g %a" /data)'
check "its program has begun to write" within 10 is_writing
check "it is of one instant" started_from_one_instant
check "the replaced data is kept" output_is second cat "$(state_of "$home")/volumes/shop_data.kept-1/_data/note"

echo "== a target that is away"
check "the target goes away" unplug_repository "$repository"
check "the backup fails clearly" output_matches "not backed up to offsite: restic.*no such file" not ask volume backup shop_data
check "no repository is made in its place" test ! -e "$repository/config"
write_project 'x-backup: {to: offsite, cron: "*/2 * * * * *", keep: {last: 1}}'
laptop up -d >/dev/null
check "status reports the missed backup" within 30 output_matches "shop_data has had no backup for" ask status
check "the target returns" plug_repository "$repository"
newest() { ask volume backups shop_data --format '{{.Kind}} {{.ID}}' | sed -n 's/^scheduled //p'; }
check "the schedule is followed" within 60 output_matches . newest
is_replaced() { output_matches . newest && output_lacks "$1" newest; }
check "old scheduled backups are removed" within 120 is_replaced "$(newest | head -n 1)"
write_project 'x-backup: {to: offsite, cron: "*/2 * * * * *"}'
laptop up -d >/dev/null
has_three() { [ "$(newest | wc -l)" -ge 3 ]; }
check "by default, all of the last day's stay" within 60 has_three

echo "== a damaged repository"
restic_here() { restic -r "$repository" --password-file password --no-cache "$@"; }
pack=$(restic_here find --no-lock --show-pack-id --blob "$(echo first | sha256sum | cut -c 1-64)" | sed -n 's/.*belongs to pack //p' | head -n 1)
pack_file=$repository/data/${pack:0:2}/$pack
cp "$pack_file" good-pack
printf 'rust' | dd of="$pack_file" bs=1 seek=20 conv=notrunc status=none
# The marker counts the checks, and so selects the tenth that the next one reads.
marker=$(echo "$(state_of n1)"/restic/checked-*)
printf %d $((0x${pack:0:2} % 10)) >"$marker"
touch -d '8 days ago' "$marker"
check "the weekly check finds it" within 60 output_matches "backup target offsite is damaged" ask status
write_project "x-backup: {to: offsite}"
laptop up -d >/dev/null
check "a backup fails while it lasts" within 60 output_matches "may not restore, because offsite is damaged" not ask volume backup shop_data
check "the alert says how to repair it" output_matches "restic repair packs" ask status
if restic repair --help >/dev/null 2>&1; then
	restic_here repair packs "$pack" >/dev/null 2>&1
	restic_here repair snapshots --forget >/dev/null
else
	cp good-pack "$pack_file"
fi
check "after a repair, a backup succeeds" output_matches "Snapshot .* holds" ask volume backup shop_data
check "that ends the alert" output_lacks "is damaged" despite_alerts ask status
check "the manual one stays" output_matches manual ask volume backups shop_data
check "the alert has ended" output_lacks "has had no backup" despite_alerts ask status

echo "== a killed agent"
count_manual() { ask volume backups shop_data | grep -c manual; }
n_manual=$(count_manual)
check "a backup is started" within 60 ask volume backup -d shop_data
"$lab_script" kill n1 agent
"$lab_script" start n1
check "it ends all the same" within 90 output_is $((n_manual + 1)) count_manual
check "nothing is frozen" nothing_is_frozen

outside() { nsenter --net="/run/netns/swl-$LAB" "$@"; }
round_trip() { # TARGET
	within 60 ask volume backup shop_data --to "$1" && ask volume restore shop_data --from "$1" --as "from-$1" --node n1 &&
		output_is first cat "$(state_of n1)/volumes/from-$1/_data/note"
}
if [ -x /usr/sbin/sshd ]; then
	echo "== SFTP"
	for key in host_key user_key; do ssh-keygen -q -t ed25519 -N '' -f "$work_dir/$key"; done
	mkdir -p /run/sshd
	nsenter --net="/run/netns/swl-$LAB" /usr/sbin/sshd -D -f /dev/null -p 2222 -h "$work_dir/host_key" -o StrictModes=no \
		-o "AuthorizedKeysFile=$work_dir/user_key.pub" -o PidFile=none -o "Subsystem=sftp internal-sftp" &
	background_pids+=($!)
	for key in host_key user_key; do echo "[192.168.77.254]:2222 $(<"$work_dir/$key.pub")" >"$key.known"; done
	create_sftp() { ask backup-target create sftp "sftp://root@192.168.77.254:2222/$work_dir/sftp" --password-file "$PWD/password" --ssh-key "$work_dir/user_key" --known-hosts "$PWD/$1.known"; }
	check "a server with another host key is refused" within 10 output_matches "host key|identification has changed" not create_sftp user_key
	check "the target is set up" create_sftp host_key
	check "a backup comes back from it" round_trip sftp
fi
if output_matches auth-key rclone serve s3 --help >/dev/null; then
	echo "== S3"
	mkdir -p "$work_dir/s3"
	nsenter --net="/run/netns/swl-$LAB" rclone serve s3 -q --addr 192.168.77.254:9000 --auth-key key-name,key-secret "$work_dir/s3" &
	background_pids+=($!)
	within 10 outside curl -s 192.168.77.254:9000
	printf '# the bucket\r\nexport AWS_ACCESS_KEY_ID=key-name\r\nAWS_SECRET_ACCESS_KEY = "key-secret"\r\n' >s3.env
	sed s/key-secret/wrong/ s3.env >wrong.env
	check "a wrong key is named" output_matches "restic init failed.*signature" \
		not laptop backup-target create s3 s3:http://192.168.77.254:9000/bucket --password-file password --credentials wrong.env
	check "the target is set up in a new bucket" laptop backup-target create s3 s3:http://192.168.77.254:9000/bucket --password-file password --credentials s3.env
	check "a backup comes back from it" round_trip s3
fi

echo "== all nodes are destroyed"
echo phrase >"$work_dir/passphrase"
in_db 'echo last >/data/note'
check "the volume is backed up" within 60 ask volume backup shop_data --to offsite
check "so is the cluster" ctl n1 cluster backup --passphrase-file "$work_dir/passphrase" "$work_dir/cluster.backup"
for node in n1 n2 n3; do
	"$lab_script" kill $node all
	find "$(state_of $node)" -mindepth 1 -delete
done
"$lab_script" reboot n1
while read -r command; do
	command=${command%%#*}
	command=${command/ cluster.backup --passphrase-file pass/ $work_dir/cluster.backup --passphrase-file $work_dir/passphrase}
	[[ $command != *restore* ]] || within 60 output_is 1 eval "ctl n1 node ls | grep -c Ready"
	# shellcheck disable=SC2086
	check "$command" ctl n1 ${command#swarmctl }
done < <(sed -n '/^### Restore the projects too/,/^#/s/^    \(swarmctl .*\)/\1/p' "$repo_dir/docs/operate/recovery.md" | grep -v 'swarmctl up')
check "the application is back" within 30 is_writing_on n1
check "with its data" output_is last in_db 'cat /data/note'
check "which is of one instant" started_from_one_instant

echo "== the restored cluster is a new origin"
in_db 'echo after >/data/note'
check "it makes a backup" within 60 ask volume backup shop_data
origins=$(ask volume backups shop_data --format '{{.Origin}}' | uniq | xargs)
original=${origins%% *}
check "the list has both" output_matches "^$original $original-[0-9a-z]{5} .this cluster.$" echo "$origins"
check "a restore does not guess" output_matches "from several clusters: $original-.*, $original. Choose" not ask volume restore shop_data
check "it takes the origin that is named" output_matches "from the cluster $original" ask volume restore shop_data --origin "$original"
check "with that data" output_is last in_db 'cat /data/note'

finish_test
