#!/bin/bash
# A pull that was interrupted by the agent's death resumes where it stopped.
set -uo pipefail
LAB=${LAB:-tres}
reg=192.168.77.250:5001
export SWARM_AGENT_OPTIONS="--insecure-registry $reg"
. "$(dirname "$(readlink -f "$0")")/lib.sh"
start 1 1
store=/var/lib/swarm-lab/$LAB/n1/images

nsenter --net="/run/netns/swl-$LAB-reg" python3 "$here/bad_registry.py" 192.168.77.250 5001 &
servers+=($!)
ask() { nsenter --net="/run/netns/swl-$LAB-reg" curl -sf "http://$reg/v2/$1"; }
within 60 ask "" || exit 1

parts() { ls "$store/part" 2>/dev/null; }
part_is() { is "$1" stat -c %s "$store"/part/*; }
half=$((4 << 20))
cut_off() { # REPOSITORY: interrupts a pull in the middle of its blob
	ctl n1 image pull "$reg/$1:1" >"$work/client" 2>&1 &
	local client=$!
	check "$1: half of the blob is kept" within 20 part_is $half
	"$lab" kill n1 agent
	wait $client
	"$lab" start n1 >/dev/null 2>&1 || bad "start"
}
layer_is_intact() { cmp <(cat "$store"/l/*/noise) "$work/noise"; }
noise() { python3 -c 'import hashlib, sys; sys.stdout.buffer.write(b"".join(hashlib.sha256(b"%s %d" % (sys.argv[1].encode(), i)).digest() for i in range(1 << 18)))' "$1" >"$work/noise"; }
remove_image() { ctl n1 image rm "$reg/$1:1" >/dev/null; }

echo "== a registry with Range support"
noise trickle
cut_off trickle
check "the partial blob survives the agent" part_is $half
check "the pull resumes" ctl n1 image pull $reg/trickle:1
check "no byte was sent twice" is "$(ask size/trickle/x)" ask sent/trickle/x
check "the content is correct" layer_is_intact
check "the partial blob is gone" is "" parts
remove_image trickle

echo "== a registry without Range support"
noise deaf
cut_off deaf
check "the pull works" ctl n1 image pull $reg/deaf:1
check "everything was sent again" is "$((half + $(ask size/deaf/x)))" ask sent/deaf/x
check "the content is correct" layer_is_intact
check "the partial blob is gone" is "" parts
remove_image deaf

echo "== a corrupt partial blob"
ask reset/trickle/x >/dev/null
noise trickle
cut_off trickle
printf 'xxxx' | dd of="$(ls "$store"/part/*)" conv=notrunc bs=1 seek=2000000 2>/dev/null
check "the pull works" ctl n1 image pull $reg/trickle:1
check "the content is correct" layer_is_intact
check "the partial blob is gone" is "" parts
remove_image trickle

echo "== completed layers"
layers() { ls "$store/l" | wc -l; }
sql() { python3 -c 'import sqlite3, sys; db = sqlite3.connect(sys.argv[1]); print(db.execute(sys.argv[2]).fetchone() or ""); db.commit()' "$store/images.db" "$1"; }
check "another image is pulled" ctl n1 image pull busybox
others=$(layers)
cut_off pair
check "completed layers are kept if the host did not crash" is $((others + 1)) layers
mkdir "$work/ctx"
printf 'FROM scratch\nADD Dockerfile /\nCOPY nothing /\n' >"$work/ctx/Dockerfile"
check "a build fails at its second step" says "nothing" not ctl n1 image build "$work/ctx"
check "its first step is kept" is $((others + 2)) layers
check "the other image is removed" ctl n1 image rm busybox
check "untagged images are pruned" ctl n1 image prune
check "completed layers are kept" is 2 layers
"$lab" kill n1 agent
sql "UPDATE life SET boot = 'another'" >/dev/null
"$lab" start n1 >/dev/null 2>&1 || bad "start"
check "they are dropped after a host crash, as they may not be on disk" is 0 layers
check "build steps are dropped too" is "(0,)" sql "SELECT count(*) FROM steps WHERE layer IS NOT NULL"
check "the pull resumes" ctl n1 image pull $reg/pair:1
printf 'FROM scratch\nADD Dockerfile /\n' >"$work/ctx/Dockerfile"
check "a build completes" ctl n1 image build -q -t whole:1 "$work/ctx"
"$lab" kill n1 agent
sql "UPDATE life SET boot = 'another'" >/dev/null
"$lab" start n1 >/dev/null 2>&1 || bad "start"
check "an image's layers are kept" is 3 layers
check "its build steps are kept" is "(1,)" sql "SELECT count(*) FROM steps WHERE layer IS NOT NULL"
remove_image pair

echo "== an abandoned download"
ask reset/trickle/x >/dev/null
cut_off trickle
"$lab" kill n1 agent
touch -d '25 hours ago' "$store"/part/*
"$lab" start n1 >/dev/null 2>&1 || bad "start"
check "the download is removed after a day" is "" parts
ask reset/trickle/x >/dev/null
cut_off trickle
check "a plain prune succeeds" ctl n1 image prune
check "the partial blob is kept" part_is $half
check "prune -a succeeds" ctl n1 image prune -a
check "the partial blob is gone" is "" parts

finish
