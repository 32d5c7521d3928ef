#!/bin/bash
# Test: functional, 130 s
# Tests that nodes can get images from one another and from registries, even if one source fails. The variable KILLS
# (default: 3) sets how many times an agent is killed during a pull.
set -uo pipefail

LAB=${LAB:-sharing}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
. "$repo_dir/deploy/lib/images.sh"

registry=192.168.77.250:5000
# image_dir NODE: prints the path of the node's image store. The unpacked layers are in its subdirectory "l".
image_dir() { echo "/var/lib/swarm-lab/$LAB/$1/images"; }
image_id_on() { # NODE IMAGE
	ctl "$1" image ls --no-trunc --format '{{.Repository}}:{{.Tag}} {{.ID}}' |
		awk -v name="$2" '$1 ~ name { print $2; exit }'
}
# `image rm` on a manager would remove the tag from the whole cluster.
remove_image() { ctl "$1" image prune -a --build-cache >/dev/null 2>&1; } # NODE
lacks_image() { ! ctl "$1" image ls --format '{{.Repository}}' | grep -q "$2"; } # NODE IMAGE

mkdir -p "$work_dir/ctx" "$work_dir/root"
make_base_rootfs "$work_dir/root"
dd if=/dev/urandom of="$work_dir/root/noise" bs=1M count=10 2>/dev/null
tar -C "$work_dir/root" -cf "$work_dir/ctx/rootfs.tar" .
printf 'FROM scratch\nADD rootfs.tar /\nENV PATH=/bin\nCOPY <<E /etc/made\nhere\nE\nCMD ["sleep","100000"]\n' >"$work_dir/ctx/Dockerfile"

start_lab 3 3 # three managers, because only a manager can set a tag for the whole cluster

echo "== nodes pull an image from another node, without a registry"
check "an image is built on one node" ctl n2 image build -q -t shop/app:1 "$work_dir/ctx"
image_id=$(image_id_on n2 shop/app)
check "another node pulls the image" within 5 ctl n3 image pull shop/app:1
check "pulling an unknown image gives an error" \
	output_matches 'no node has the image.*registry' ctl n3 image pull shop/nothing:1
check "the pulled image has the same ID as the original" test "$(image_id_on n3 shop/app)" = "$image_id"
printf 'services:\n  app:\n    image: shop/app:1\n    init: true\n    deploy: {mode: global}\n' >"$work_dir/s.yml"
check "a service that uses the image runs on all nodes" \
	ctl n1 stack deploy -c "$work_dir/s.yml" st
ctl n1 stack rm st >/dev/null 2>&1
within 10 sh -c "'$lab_script' ctl n1 stack ls -q | grep -q . && exit 1 || exit 0"
check "an image loaded on one node can be pulled on another" \
	sh -c "'$lab_script' ctl n2 image tag shop/app:1 loaded:1 && '$lab_script' ctl n2 image save loaded:1 | '$lab_script' ctl n1 image load && '$lab_script' ctl n3 image pull loaded:1"

echo "== interrupted layer transfers"
# n2 sends a 12 MB layer to n3 at 1 MB per second, and the transfer is interrupted after 4 MB. The bytes are counted on
# n3's network interface.
layer_size=$(gzip -1 <"$work_dir/ctx/rootfs.tar" | wc -c) # layers travel compressed
noise_size=$(stat -c %s "$work_dir/root/noise")
bytes_received() { on_node n3 awk '/eth0:/ { print $2 }' /proc/net/dev; }
# An incomplete download is kept in the directory "part".
partial_download_size() { stat -c %s "$(image_dir n3)"/part/* 2>/dev/null | sort -n | tail -n 1; }
partial_download_exceeds() { [ "$(partial_download_size)" -gt "$1" ]; }
# start_slow_pull FAULT: starts a pull on n3, stores its PID in $pull_pid, and waits until 4 MB have arrived.
# FAULT describes what the test will do next, and is used only in the check's title.
start_slow_pull() {
	remove_image n3
	within 10 lacks_image n3 shop/app
	bytes_before=$(bytes_received)
	ctl n3 image pull shop/app:1 >"$work_dir/client" 2>&1 &
	pull_pid=$!
	check "a transfer is under way before $1" within 20 partial_download_exceeds 4000000
}
layer_was_sent_once() { # succeeds if n3's traffic since start_slow_pull amounts to one layer plus some overhead
	local received=$(($(bytes_received) - bytes_before))
	echo "received $received bytes for a layer of $layer_size"
	[ $received -gt "$noise_size" ] && [ $received -lt $((layer_size + layer_size / 10 + 1000000)) ]
}
n3_disconnected_from_n2() { output_is "" on_node n3 ss -tnH state established dst 192.168.77.2 dport = :2378; }
layer_is_intact() { cmp "$work_dir/root/noise" "$(image_dir n3)"/l/*/noise; }
remove_image n1; remove_image n3
on_node n2 tc qdisc add dev eth0 root tbf rate 8mbit burst 64kb latency 50ms

start_slow_pull "the receiver is killed"
"$lab_script" kill n3 agent
wait $pull_pid
"$lab_script" start n3 >/dev/null || record_failure "n3 does not start"
check "a new pull resumes the transfer" within 20 ctl n3 image pull shop/app:1
check "the layer was sent only once" layer_was_sent_once
check "the received image is correct" layer_is_intact

start_slow_pull "the sender is killed"
"$lab_script" kill n2 agent
"$lab_script" start n2 >/dev/null || record_failure "n2 does not start"
check "the interrupted pull resumes by itself" wait $pull_pid
check "the layer was sent only once" layer_was_sent_once
check "the received image is correct" layer_is_intact

start_slow_pull "the connection is lost"
"$lab_script" cut n2 n3
check "the receiver closes the connection" within 30 n3_disconnected_from_n2
"$lab_script" heal
check "the interrupted pull resumes by itself" wait $pull_pid
check "the layer was sent only once" layer_was_sent_once
check "the received image is correct" layer_is_intact
on_node n2 tc qdisc del dev eth0 root
check "n1 pulls the image again" ctl n1 image pull shop/app:1

echo "== a node that serves corrupt data"
remove_image n3
check "the image is removed from n3" within 10 lacks_image n3 shop/app
for f in "$(image_dir n2)"/l/*/noise; do printf 'corrupted' | dd of="$f" conv=notrunc bs=1 seek=4711 2>/dev/null; done
check "n2's copy is corrupt, so n3 gets the image from n1" within 10 ctl n3 image pull shop/app:1
check "the received image has the right ID" test "$(image_id_on n3 shop/app)" = "$image_id"
check "the received image has the right content" sh -c "cmp $work_dir/root/noise $(image_dir n3)/l/*/noise"
remove_image n1; remove_image n3
within 10 lacks_image n1 shop/app
check "the pull fails if no node has a good copy" \
	output_matches 'damaged|no layer|no node|not found|answered' ctl n3 image pull shop/app:1
check "the log names the node that sent the corrupt layer" \
	grep -q 'a node sent a damaged layer.*192.168.77.2:' "$run_dir/n3/agent.log"
check "no corrupt data is kept" sh -c "[ -z \"\$(ls $(image_dir n3)/tmp)\" ]"

echo "== pulling from either a registry or another node"
check "a rebuild repairs the corrupt layer" ctl n2 image build -q --no-cache -t "$registry/team/app:1" "$work_dir/ctx"
check "the image is pushed to the registry" ctl n2 image push "$registry/team/app:1"
check "a second push sends nothing" output_matches 'already exists' ctl n2 image push "$registry/team/app:1"
ctl n2 image tag "$registry/team/app:1" "$registry/team/copy:1"
check "a push under another name reuses the layers" \
	output_matches 'Mounted|already exists' ctl n2 image push "$registry/team/copy:1"
check "skopeo accepts the pushed image" \
	nsenter --net="/run/netns/swl-$LAB-reg" skopeo inspect --tls-verify=false "docker://$registry/team/app:1"
check "the registry is used when the node that built the image is down" \
	sh -c "'$lab_script' kill n2 agent; '$lab_script' ctl n1 image pull $registry/team/app:1; rc=\$?; '$lab_script' start n2; exit \$rc"
kill -9 "$(cat "$run_dir/registry.pid")" 2>/dev/null
check "a node pulls from its peers when the registry is down" within 10 ctl n3 image pull "$registry/team/app:1"
check "both nodes have the same image ID" test "$(image_id_on n3 team/app)" = "$(image_id_on n1 team/app)"

echo "== kill -9 during pulls"
for i in $(seq "${KILLS:-3}"); do
	remove_image n3
	ctl n3 image pull "$registry/team/app:1" >/dev/null 2>&1 &
	pull_pid=$!
	sleep "0.$((RANDOM % 3))$((RANDOM % 10))" # kill the agent at a random moment
	"$lab_script" kill n3 agent >/dev/null
	wait $pull_pid 2>/dev/null
	"$lab_script" start n3 >/dev/null || { echo "FAIL n3 does not start after kill $i"; has_failed=1; }
done
check "the next pull works" within 20 ctl n3 image pull "$registry/team/app:1"
check "the received image is correct" sh -c "cmp $work_dir/root/noise $(image_dir n3)/l/*/noise"
check "no temporary files remain on disk" sh -c "[ -z \"\$(ls $(image_dir n3)/tmp)\" ]"

finish_test
