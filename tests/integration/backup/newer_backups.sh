#!/bin/bash
# Test: functional, 70 s
# A folder becomes a volume after the cluster's backup was made. All nodes are lost, and "init --from-backup" runs over
# ssh. The restored cluster must find the volume's backup in the target, and must not start the volume empty unasked.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-newer}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/install/ssh/servers.sh
. "$integration_dir/install/ssh/servers.sh"
# shellcheck source=tests/integration/install/ssh/lost.sh
. "$integration_dir/install/ssh/lost.sh"

mkdir pkgs
write_project() { # SOURCE [TOP-LEVEL-LINE]
	cat >pkgs/compose.yaml <<YML
x-swarm-backup: {to: offsite}
services:
  app: {image: busybox, init: true, command: sleep 1000, volumes: ["$1:/storage"]}
${2:-}
YML
}
packages() { client exec pkgs_app ls /storage | xargs; }
echo phrase >passphrase

check "a cluster is created" init --dispatcher-heartbeat 3s root@n1
check "it gets a target" client backup-target create offsite "$work_dir/repository" --password-file pw
write_project ./storage
check "the project keeps its data in a folder" up pkgs
check "a package is published" client exec pkgs_app touch /storage/old
check "the project is backed up" within 60 client stack backup pkgs
check "so is the cluster" client cluster backup --passphrase-file passphrase cluster.backup
write_project storage "volumes: {storage: {}}"
check "the folder becomes a volume" up pkgs --carry-data
check "another package is published" client exec pkgs_app touch /storage/new
check "the project is backed up again" within 60 client stack backup pkgs

echo "== all nodes are lost"
destroy n1
mv repository repository.away
check "a wrong passphrase" output_matches "passphrase is wrong" not init root@n2 --from-backup cluster.backup --passphrase-file pw
check "nothing was installed" test ! -e n2-bin/swarmctl
check "the cluster is restored over ssh" init root@n2 --from-backup cluster.backup --passphrase-file passphrase
check "it is not paused" output_lacks "is paused" status
check "status says that the target can't be read" within 30 output_matches "backups in offsite can't be listed" status
mv repository.away repository
check "it then names the newer backup" within 90 output_matches "The backup of pkgs_storage is" status
check "with its command" output_matches "swarmctl stack restore pkgs" status
check "a deploy has the risk" output_matches "newer-backup: pkgs_app would start with an empty pkgs_storage" \
	not up pkgs --refuse-risks
check "the advice is followed" client stack restore --yes pkgs
check "every package is back" within 30 output_is "new old" packages
check "status no longer names the backup" within 10 output_lacks "newer backup" status
check "the project is deployed as it was last" up pkgs --carry-data
check "it still has every package" output_is "new old" packages

finish_test
