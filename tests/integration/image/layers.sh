#!/bin/bash
# Test: functional, 20 s
# Tests that a node is sent only what it lacks of a layer, compressed.
set -uo pipefail

LAB=${LAB:-layers}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

files=$work_dir/app/files
mkdir -p "$files"
head -c 3000000 /dev/urandom >"$files/noise"
head -c 3000000 /dev/zero >"$files/zeros"
printf 'FROM scratch\nCOPY files /\n' >"$work_dir/app/Dockerfile"

build() { # VERSION
	echo "$1" >"$files/version"
	ctl n1 image build -q --on n1 -t "app:$1" -t "twin:$1" "$work_dir/app"
}
layer_dir() { dirname "$(grep -lx "$2" "/var/lib/swarm-lab/$LAB/$1"/images/l/*/version)"; } # NODE VERSION
# shellcheck disable=SC2016
bytes_received() { on_node n2 awk '/eth0:/ { print $2 }' /proc/net/dev; }
# pull_takes MEGABYTES VERSION: n2 pulls the image under both names at once. The megabytes are rounded down.
pull_takes() {
	local before received twin_pid
	before=$(bytes_received)
	ctl n2 image pull "twin:$2" &
	twin_pid=$!
	ctl n2 image pull "app:$2" && wait "$twin_pid" || return
	received=$(($(bytes_received) - before))
	echo "received $received bytes"
	[ $((received / 1000000)) = "$1" ] && diff -r "$files" "$(layer_dir n2 "$2")"
}

start_lab 2 1
on_node n1 tc qdisc add dev eth0 root tbf rate 24mbit burst 64kb latency 2s # so that the two pulls overlap

check "an image is built" build 1
check "its layer is sent once, and compressed" pull_takes 3 1
check "one file is edited" build 2
check "the other files are not sent" pull_takes 0 2

printf 'damaged' | dd of="$(layer_dir n2 2)/noise" conv=notrunc status=none
check "the file is edited again" build 3
check "a node whose earlier version is damaged gets the plain archive" pull_takes 6 3
check "it does not blame the sender" exits_with 1 grep 'damaged layer' "$run_dir/n2/agent.log"

check "the sender drops the earlier versions" ctl n1 image prune -a --build-cache
check "the file is edited once more" build 4
check "all files are sent, compressed" pull_takes 3 4

finish_test
