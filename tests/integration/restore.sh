#!/bin/bash
# All managers are gone, and a new machine restores the cluster from a backup.
set -uo pipefail
LAB=${LAB:-trestore}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

cat >"$work/stack.yml" <<'YML'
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
echo "correct horse" >"$work/passphrase"
echo "wrong horse" >"$work/wrong-passphrase"
# run_backup NODE FILE [PASSPHRASE-FILE [OPTION...]]
run_backup() { ctl "$1" cluster backup --passphrase-file "${3:-$work/passphrase}" "${@:4}" "$2"; }

start_lab 4 2
check "a stack runs on the workers" ctl n1 stack deploy -c "$work/stack.yml" shop
check "a secret is created" ctl n1 secret create key "$work/passphrase"
token=$(ctl n1 join-token -q worker)

echo "== a backup"
check "any manager can make a backup" says "4 nodes, 1 stack, 2 services, 1 secret," run_backup n2 "$work/backup"
check "the file is readable only by its owner" is 600 stat -c %a "$work/backup"
check "a worker can't make a backup" says "manager" not run_backup n3 "$work/none"
check "--check describes the backup" says "saved .* ago" run_backup n3 "$work/backup" "$work/passphrase" --check
check "a wrong passphrase is refused" \
	says "passphrase is wrong" not run_backup n3 "$work/backup" "$work/wrong-passphrase" --check
head -c 2000 "$work/backup" >"$work/truncated"
check "a truncated file is refused" says "damaged" not run_backup n3 "$work/truncated" "$work/passphrase" --check
mkdir "$work/small-disk"
on n1 mount -t tmpfs -o size=4k none "$work/small-disk"
on n1 cp "$work/truncated" "$work/small-disk/backup"
check "a full disk is reported" says "no space left" not run_backup n1 "$work/small-disk/backup"
check "the file that the backup would have replaced is intact" on n1 cmp "$work/truncated" "$work/small-disk/backup"
on n1 umount "$work/small-disk"
check "a secret is created after the backup" ctl n1 secret create late "$work/passphrase"
check "a restore is refused while the cluster is running" \
	says "still responds" not ctl n1 init --from-backup "$work/backup" --passphrase-file "$work/passphrase"
check "a cluster member refuses to restore a backup, even with --force" \
	not ctl n1 init --from-backup "$work/backup" --passphrase-file "$work/passphrase" --force
check "no decrypted data is left behind" is "" find "$run/n1" -name restore

echo "== all managers are gone"
containers_before=$(containers n3; containers n4)
check "two containers run" is 2 count_containers
"$lab" kill n2 all
"$lab" kill n1 all
rm -rf "/var/lib/swarm-lab/$LAB/n1"/* # a new machine with the old address
"$lab" start n1
check "the new machine restores the cluster" \
	says "now a manager" ctl n1 init --from-backup "$work/backup" --passphrase-file "$work/passphrase" \
	--advertise-addr 192.168.77.1
check "the join token is restored" is "$token" ctl n1 join-token -q worker
check "only the secret from before the backup is restored" is key ctl n1 secret ls --format '{{.Name}}'
check "the first worker finds the new manager" within 30 node_is n3 ready
check "the second worker finds the new manager too" within 30 node_is n4 ready
check "the workers' tasks run" within 10 has_running_tasks n1 shop_web 2
check "the containers are the same" is "$containers_before" eval 'containers n3; containers n4'
check "no decrypted data is left behind" is "" find "$run/n1" "/var/lib/swarm-lab/$LAB/n1" -name restore
check "the restored cluster accepts changes" ctl n1 service scale shop_web=3

echo "== an old manager comes back"
"$lab" start n2
check "the old manager rejoins as a worker" within 30 node_is n2 ready
check "the old manager can be promoted" ctl n1 node promote n2
check "n2 is a manager again" within 30 says '^(reachable|leader)' manager_state n2
finish
