#!/bin/bash
# Test: functional, 30 s
# Autolock: the keys on a manager's disk are encrypted, and the manager waits for the unlock key after a reboot.
# The unlock key protects the disk key (identity/disk-key), which in turn protects the manager's other keys.
set -uo pipefail
LAB=${LAB:-autolock}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

state_root=/var/lib/swarm-lab/$LAB # contains one state directory per node
is_encrypted() { [ "$(head -c 7 "$state_root/$1" | tr -d '\0')" = SWLOCK1 ]; } # NODE/FILE
has_encrypted_keys() { # NODE
	is_encrypted "$1/identity/disk-key" && is_encrypted "$1/identity/key.pem" && is_encrypted "$1/manager/raft/key"
}
unlock() { ctl "$1" unlock <<<"$2"; } # NODE KEY
# reaches_state NODE STATE: waits until `info` reports the state. "attached" means connected to a manager.
reaches_state() { within 120 output_matches "^State: $2" ctl "$1" info; }
# can_list_secrets NODE: waits until the manager lists the test's secret, which shows that the manager is unlocked.
can_list_secrets() { within 120 output_is password ctl "$1" secret ls --format '{{.Name}}'; }

start_lab 2 1
check "a secret is created" ctl n1 secret create password - <<<hunter2
check "there is no unlock key at first" output_matches "no unlock key" not ctl n1 unlock-key
check "turning autolock on prints the unlock key" output_matches 'SWMKEY-1-[A-Za-z0-9+/]{43}$' ctl n1 update --autolock
unlock_key=$(ctl n1 unlock-key -q)
check "the manager encrypts its keys" within 120 has_encrypted_keys n1
check "the CA is rotated" ctl n1 ca rotate
check "the manager's disk holds no key in plaintext" \
	output_is "" grep -rlF -e "PRIVATE KEY" -e SWMKEY -e hunter2 "$state_root/n1"
check "'cluster inspect' does not show the unlock key" output_lacks SWMKEY ctl n1 cluster inspect

echo "== restarts"
"$lab_script" kill n1 all
"$lab_script" start n1
check "without a reboot, the restarted daemons need no unlock key" can_list_secrets n1
"$lab_script" reboot n1 n2
check "a reboot locks the manager" reaches_state n1 locked
check "commands explain how to unlock the manager" output_matches 'swarmctl unlock' not ctl n1 node ls
check "'init' does not overwrite the locked manager's state" output_matches 'swarmctl unlock' not ctl n1 init
check "/healthz reports that the manager is locked" \
	within 60 output_matches locked on_node n1 curl -s http://127.0.0.1:9323/healthz
check "a wrong key is refused" output_matches "invalid key" not unlock n1 "${unlock_key}x"
check "the right key is accepted" unlock n1 "$unlock_key"
check "the cluster's state is intact" can_list_secrets n1
check "the worker reconnects without an unlock key" reaches_state n2 attached

echo "== a new unlock key"
cp "$state_root/n1/identity/disk-key" "$work_dir/old-disk-key"
new_unlock_key=$(ctl n1 unlock-key --rotate -q)
check "the disk key is re-encrypted with the new unlock key" \
	within 120 exits_with 1 cmp "$state_root/n1/identity/disk-key" "$work_dir/old-disk-key"
"$lab_script" reboot n1
check "the manager is locked" reaches_state n1 locked
check "the old key is refused" output_matches "invalid key" not unlock n1 "$unlock_key"
check "the new key is accepted" unlock n1 "$new_unlock_key"

echo "== promotion and demotion"
check "n2 is promoted" within 120 ctl n1 node promote n2
check "n2 encrypts its keys" within 120 has_encrypted_keys n2
check "n2 is a Raft member" within 120 output_matches '^(reachable|leader)' manager_state n2
check "n2 is demoted" within 120 ctl n1 node demote n2
check "n2 discards its disk key" within 120 test ! -e "$state_root/n2/identity/disk-key"

echo "== turning autolock off"
check "autolock is turned off" within 120 ctl n1 update --autolock=false
check "the disk key is no longer encrypted" within 120 exits_with 1 grep -q SWLOCK1 "$state_root/n1/identity/disk-key"
"$lab_script" reboot n1 n2
check "the manager starts without an unlock key" can_list_secrets n1
check "the former manager starts without an unlock key" reaches_state n2 attached

echo "== the unlock key is lost"
check "autolock is on again" ctl n1 update --autolock
check "the keys on disk are encrypted again" within 120 has_encrypted_keys n1
"$lab_script" reboot n1
check "the manager is locked" reaches_state n1 locked
check "the manager does not leave the cluster without --force" output_matches "force" not ctl n1 leave
check "the manager leaves when forced" ctl n1 leave --force
check "the node can create a new cluster" output_matches SWMKEY-1- ctl n1 init --autolock
check "the new keys are encrypted" within 120 has_encrypted_keys n1
finish_test
