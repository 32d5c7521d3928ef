#!/bin/bash
# Test: functional, 60 s
# Checks that if the agent is killed during a pull, the next pull resumes where the first one stopped. The registry,
# bad_registry.py, has the repositories "resumable", "norange" and "twolayers". Each has an 8 MiB layer, whose first
# download stalls halfway through. The layer holds one file, named "noise". In addition, "norange" ignores Range
# headers, and "twolayers" has a small layer before the large one.
set -uo pipefail
LAB=${LAB:-resume}
registry=192.168.77.250:5001
export SWARM_AGENT_OPTIONS="--insecure-registry $registry"
. "$(dirname "$(readlink -f "$0")")/lib.sh"
start_lab 1 1
store=/var/lib/swarm-lab/$LAB/n1/images # holds unpacked layers in l/, and partly downloaded layers (blobs) in part/

nsenter --net="/run/netns/swl-$LAB-reg" python3 "$integration_dir/bad_registry.py" 192.168.77.250 5001 &
background_pids+=($!)
# query_registry PATH: fetches a path from the registry. These paths are special (the "x" is just a placeholder):
#   size/REPO/x    returns the size of the repository's first layer
#   sent/REPO/x    returns the number of bytes sent so far
#   reset/REPO/x   sets that number back to zero
query_registry() { nsenter --net="/run/netns/swl-$LAB-reg" curl -sf "http://$registry/v2/$1"; }
within 60 query_registry "" || exit 1

partial_blobs() { ls "$store/part" 2>/dev/null; }
partial_size_is() { output_is "$1" stat -c %s "$store"/part/*; }
half_blob_bytes=$((4 << 20))
interrupt_pull() { # REPOSITORY: kills the agent in the middle of a blob, and restarts it
	ctl n1 image pull "$registry/$1:1" >"$work_dir/client" 2>&1 &
	local pull_pid=$!
	check "$1: half of the blob has been downloaded" within 20 partial_size_is $half_blob_bytes
	"$lab_script" kill n1 agent
	wait $pull_pid
	"$lab_script" start n1 >/dev/null 2>&1 || record_failure "the agent failed to restart"
}
layer_is_intact() { cmp <(cat "$store"/l/*/noise) "$work_dir/expected"; }
write_expected_file() { # REPOSITORY: writes the file that bad_registry.py puts in the repository's large layer
	python3 -c 'import hashlib, sys
name = sys.argv[1].encode()
sys.stdout.buffer.write(b"".join(hashlib.sha256(b"%s %d" % (name, i)).digest() for i in range(1 << 18)))' \
		"$1" >"$work_dir/expected"
}
remove_image() { ctl n1 image rm "$registry/$1:1" >/dev/null; }

echo "== a registry with Range support"
write_expected_file resumable
interrupt_pull resumable
check "the partial blob survives the agent's restart" partial_size_is $half_blob_bytes
check "the pull resumes" ctl n1 image pull $registry/resumable:1
check "no byte was sent twice" output_is "$(query_registry size/resumable/x)" query_registry sent/resumable/x
check "the content is correct" layer_is_intact
check "the partial blob is gone" output_is "" partial_blobs
remove_image resumable

echo "== a registry without Range support"
write_expected_file norange
interrupt_pull norange
check "the pull works" ctl n1 image pull $registry/norange:1
check "the whole blob was sent again" \
	output_is "$((half_blob_bytes + $(query_registry size/norange/x)))" query_registry sent/norange/x
check "the content is correct" layer_is_intact
check "the partial blob is gone" output_is "" partial_blobs
remove_image norange

echo "== a corrupt partial blob"
query_registry reset/resumable/x >/dev/null
write_expected_file resumable
interrupt_pull resumable
printf 'xxxx' | dd of="$(ls "$store"/part/*)" conv=notrunc bs=1 seek=2000000 2>/dev/null
check "the pull works" ctl n1 image pull $registry/resumable:1
check "the content is correct" layer_is_intact
check "the partial blob is gone" output_is "" partial_blobs
remove_image resumable

echo "== completed layers"
count_layers() { ls "$store/l" | wc -l; }
query_store() { # SQL
	python3 -c 'import sqlite3, sys
db = sqlite3.connect(sys.argv[1])
print(db.execute(sys.argv[2]).fetchone() or "")
db.commit()' "$store/images.db" "$1"
}
# Changing the boot ID in the store's database makes it look as if the host has crashed.
fake_host_crash() { query_store "UPDATE sync_state SET boot_id = 'another'" >/dev/null; }
check "an unrelated image is pulled" ctl n1 image pull busybox
n_other_layers=$(count_layers)
interrupt_pull twolayers
check "the layer that was already complete survives the agent's restart" \
	output_is $((n_other_layers + 1)) count_layers
mkdir "$work_dir/ctx"
printf 'FROM scratch\nADD Dockerfile /\nCOPY missing-file /\n' >"$work_dir/ctx/Dockerfile"
check "a build fails at its second step" output_matches "missing-file" not ctl n1 image build "$work_dir/ctx"
check "the layer of its first step is kept" output_is $((n_other_layers + 2)) count_layers
check "the unrelated image is removed" ctl n1 image rm busybox
check "untagged images are pruned" ctl n1 image prune
check "the layers of the unfinished pull and build are still kept" output_is 2 count_layers
"$lab_script" kill n1 agent
fake_host_crash
"$lab_script" start n1 >/dev/null 2>&1 || record_failure "the agent failed to restart"
check "those layers are dropped after a host crash, as they may not have been synced" output_is 0 count_layers
check "cached build steps are dropped too" \
	output_is "(0,)" query_store "SELECT count(*) FROM steps WHERE layer IS NOT NULL"
check "the interrupted pull is repeated, and succeeds" ctl n1 image pull $registry/twolayers:1
printf 'FROM scratch\nADD Dockerfile /\n' >"$work_dir/ctx/Dockerfile"
check "a build completes" ctl n1 image build -q -t complete:1 "$work_dir/ctx"
"$lab_script" kill n1 agent
fake_host_crash
"$lab_script" start n1 >/dev/null 2>&1 || record_failure "the agent failed to restart"
check "the layers of complete images survive a host crash" output_is 3 count_layers
check "the completed build's cached step survives too" \
	output_is "(1,)" query_store "SELECT count(*) FROM steps WHERE layer IS NOT NULL"
remove_image twolayers

echo "== an abandoned download"
query_registry reset/resumable/x >/dev/null
interrupt_pull resumable
"$lab_script" kill n1 agent
touch -d '25 hours ago' "$store"/part/*
"$lab_script" start n1 >/dev/null 2>&1 || record_failure "the agent failed to restart"
check "a partial blob is removed after a day" output_is "" partial_blobs
query_registry reset/resumable/x >/dev/null
interrupt_pull resumable
check "'prune' without -a succeeds" ctl n1 image prune
check "the partial blob is kept" partial_size_is $half_blob_bytes
check "'prune -a' succeeds" ctl n1 image prune -a
check "the partial blob is gone" output_is "" partial_blobs

finish_test
