#!/bin/bash
# Test: functional, 130 s
# A backup target refuses connections while commands need it. A short outage must change no result, and a lasting one
# must be named. S3 is tested if rclone can serve it.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-tgtaway}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/data/volume/lib.sh
. "$integration_dir/data/volume/lib.sh"

PATH=$repo_dir/build/rclone/bin:$PATH
server=192.168.77.254
outside() { nsenter --net="/run/netns/swl-$LAB" "$@"; }
serve() {
	nsenter --net="/run/netns/swl-$LAB" "$@" &
	background_pids+=($!)
}
is_listening() { output_matches ":$1 " outside ss -ltn; }
refuse() {
	outside nft 'table inet away { chain in { type filter hook input priority 0;
		tcp dport { 2222, 9000 } reject with tcp reset; }; }'
}
accept() { outside nft delete table inet away; }

declare -A pids
begin() { # NAME ARGS...: runs a command in the background, with its output in NAME.out
	ask "${@:2}" >"$work_dir/$1.out" 2>&1 &
	pids[$1]=$!
}
ends_with() { # NAME STATUS PATTERN
	wait "${pids[$1]}"
	local status=$?
	output_matches "$3" cat "$work_dir/$1.out" && output_is "$2" echo "$status"
}

# While the directory "flaky" exists, this restic fails the first attempt at each step.
mkdir "$work_dir/bin"
cat >"$work_dir/bin/restic" <<SCRIPT
#!/bin/sh
step=$work_dir/flaky/\$(echo "\$*" | cksum | tr -d ' ')
if [ -d "$work_dir/flaky" ] && [ "\$2" != --help ] && ! rm "\$step" 2>/dev/null; then
	touch "\$step"
	echo "Fatal: unable to open config file: dial tcp: connect: connection refused" >&2
	exit 1
fi
exec $(command -v restic) "\$@"
SCRIPT
chmod +x "$work_dir/bin/restic"
export SWARM_AGENT_ENV="PATH=$work_dir/bin:$PATH"

start_lab 1 1
echo secret >password
for key in host_key user_key; do
	ssh-keygen -q -t ed25519 -N '' -f "$work_dir/$key"
	echo "[$server]:2222 $(<"$work_dir/$key.pub")" >"$work_dir/$key.known"
done
mkdir -p /run/sshd "$work_dir/s3"
serve /usr/sbin/sshd -D -f /dev/null -p 2222 -h "$work_dir/host_key" -o StrictModes=no \
	-o "AuthorizedKeysFile=$work_dir/user_key.pub" -o PidFile=none -o "Subsystem=sftp internal-sftp"
check "the SFTP server listens" within 10 is_listening 2222
create() { ask backup-target create "$@" --password-file "$PWD/password"; }
create_sftp() { # KEY HOST-KEY
	create sftp "sftp://root@$server:2222/$work_dir/sftp" --ssh-key "$work_dir/$1" --known-hosts "$work_dir/$2.known"
}

echo "== refusals that are final"
check "a wrong login is named" output_matches "restic init failed: .*Permission denied" not create_sftp host_key host_key
check "so is a wrong host key" output_matches "restic init failed: .*identification has changed" not create_sftp user_key user_key

check "the SFTP target is set up" create_sftp user_key host_key
targets=(sftp)
if output_matches auth-key rclone serve s3 --help >/dev/null; then
	serve rclone serve s3 -q --addr $server:9000 --auth-key name,secret "$work_dir/s3"
	check "the S3 server listens" within 10 is_listening 9000
	printf 'AWS_ACCESS_KEY_ID=name\nAWS_SECRET_ACCESS_KEY=secret\n' >s3.env
	check "the S3 target is set up" create s3 s3:http://$server:9000/bucket --credentials "$PWD/s3.env"
	targets+=(s3)
fi
write_project "x-backup: {to: sftp}"
check "the project is deployed" laptop up -d

echo "== a short outage"
refuse
begin backup volume backup shop_data
for target in "${targets[@]}"; do begin "$target" volume backups shop_data --from "$target"; done
check "a list says what it waits for" within 20 grep "Still waiting for the backup target" "$work_dir/sftp.out"
accept
check "the backup succeeds" ends_with backup 0 "Snapshot .* in sftp holds shop_data"
for target in "${targets[@]}"; do check "$target: the list arrives" ends_with "$target" 0 "^ID +TIME"; done

refuse
begin restore volume restore shop_data --as copy
begin project stack backup shop --to sftp
sleep 5
accept
check "the restore succeeds" ends_with restore 0 copy
check "the project's backup succeeds" ends_with project 0 shop

echo "== a lasting outage"
refuse
begin backup volume backup shop_data
for target in "${targets[@]}"; do begin "$target" volume backups shop_data --from "$target"; done
check "the backup names the target and its answer" \
	ends_with backup 1 "not backed up to sftp: the target is not available: .*$server port 2222: Connection refused"
for target in "${targets[@]}"; do
	check "$target: so does the list" ends_with "$target" 1 "the target is not available: .*$server.*connection refused"
done
accept

echo "== an outage at every step"
mkdir "$work_dir/flaky"
check "a target is set up" create kept "$work_dir/kept" --keep-cluster
check "the cluster's state is saved" within 60 output_matches '^kept saved' ask backup-target ls --format '{{.Name}} {{.Cluster}}'
check "and is read back" output_matches " 1 stack" "$(cat "$run_dir/bin")/saved_driver" "$run_dir/n1/run" state "$work_dir/kept" secret
check "a volume is backed up" output_matches "Snapshot .* in kept holds" ask volume backup shop_data --to kept
check "and restored" ask volume restore shop_data --from kept --as second
check "the target is pruned" ask backup-target prune kept
finish_test
