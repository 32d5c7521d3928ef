#!/bin/bash
# Test: functional, 60 s
# All managers are gone, and a new machine restores the cluster from a backup.
set -uo pipefail
LAB=${LAB:-restore}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

cat >"$work_dir/stack.yml" <<'YML'
services:
  web:
    image: busybox
    command: sleep 100000
    deploy: { replicas: 2, placement: { constraints: [node.role == worker] } }
  idle:
    image: busybox
    command: sleep 100000
    deploy: { replicas: 0 }
YML
echo "correct horse" >"$work_dir/passphrase"
echo "wrong horse" >"$work_dir/wrong-passphrase"
# run_backup NODE FILE [PASSPHRASE-FILE [OPTION...]]
run_backup() { ctl "$1" cluster backup --passphrase-file "${3:-$work_dir/passphrase}" "${@:4}" "$2"; }

start_lab 4 2
check "a stack is running on the workers" ctl n1 stack deploy -c "$work_dir/stack.yml" shop
check "a secret is created" ctl n1 secret create key "$work_dir/passphrase"
token=$(ctl n1 join-token -q worker)

echo "== making and checking a backup"
check "the second manager makes a backup" \
	output_matches "4 nodes, 1 stack, 2 services, 1 secret," run_backup n2 "$work_dir/backup"
check "the file is readable only by its owner" output_is 600 stat -c %a "$work_dir/backup"
check "a worker can't make a backup" output_matches "manager" not run_backup n3 "$work_dir/none"
check "--check describes the backup" \
	output_matches "saved .* ago" run_backup n3 "$work_dir/backup" "$work_dir/passphrase" --check
check "a wrong passphrase is refused" \
	output_matches "passphrase is wrong" not run_backup n3 "$work_dir/backup" "$work_dir/wrong-passphrase" --check
head -c 2000 "$work_dir/backup" >"$work_dir/truncated"
check "a truncated file is refused" \
	output_matches "damaged" not run_backup n3 "$work_dir/truncated" "$work_dir/passphrase" --check
mkdir "$work_dir/small-disk"
on_node n1 mount -t tmpfs -o size=4k none "$work_dir/small-disk"
on_node n1 cp "$work_dir/truncated" "$work_dir/small-disk/backup"
check "a full disk is reported" output_matches "no space left" not run_backup n1 "$work_dir/small-disk/backup"
check "the failed backup leaves the existing file intact" \
	on_node n1 cmp "$work_dir/truncated" "$work_dir/small-disk/backup"
on_node n1 umount "$work_dir/small-disk"
check "a secret is created after the backup" ctl n1 secret create late "$work_dir/passphrase"
check "a restore is refused while the cluster is running" \
	output_matches "still responds" \
	not ctl n1 init --from-backup "$work_dir/backup" --passphrase-file "$work_dir/passphrase"
check "a cluster member refuses to restore a backup, even with --force" \
	output_matches "already" \
	not ctl n1 init --from-backup "$work_dir/backup" --passphrase-file "$work_dir/passphrase" --force
check "no decrypted data is left behind" output_is "" find "$run_dir/n1" -name restore

echo "== all managers are gone"
containers_before=$(list_containers n3; list_containers n4)
check "two containers are running" output_is 2 count_containers
"$lab_script" kill n2 all
"$lab_script" kill n1 all
rm -rf "/var/lib/swarm-lab/$LAB/n1"/* # a new machine with the old address
"$lab_script" start n1
check "the new machine restores the cluster" \
	output_matches "now a manager" \
	ctl n1 init --from-backup "$work_dir/backup" --passphrase-file "$work_dir/passphrase" \
	--advertise-addr 192.168.77.1
check "the join token is restored" output_is "$token" ctl n1 join-token -q worker
check "the restored cluster has only the secret that was created before the backup" \
	output_is key ctl n1 secret ls --format '{{.Name}}'
check "the first worker finds the new manager" within 30 node_is n3 ready
check "the second worker finds the new manager too" within 30 node_is n4 ready
check "the workers' tasks are running" within 10 has_running_tasks n1 shop_web 2
check "no container was replaced" output_is "$containers_before" eval 'list_containers n3; list_containers n4'
check "no decrypted data is left behind" output_is "" find "$run_dir/n1" "/var/lib/swarm-lab/$LAB/n1" -name restore
check "the restored cluster accepts changes" ctl n1 service scale shop_web=3

echo "== an old manager comes back"
"$lab_script" start n2
check "the old manager rejoins as a worker" within 30 node_is n2 ready
check "the old manager can be promoted" ctl n1 node promote n2
check "n2 is a manager again" within 30 output_matches '^(reachable|leader)' manager_state n2
finish_test
