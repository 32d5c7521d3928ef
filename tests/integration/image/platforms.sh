#!/bin/bash
# Test: functional, 30 s
# Tests that an image's platforms decide where it runs, and that a task with a multi-platform image can move to another
# node while the registry is down or refuses every request.
set -uo pipefail
LAB=${LAB:-platf}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=deploy/lib/images.sh
. "$repo_dir/deploy/lib/images.sh"

registry=192.168.77.250:5000
layout=$work_dir/layout
in_registry_ns=(nsenter --net="/run/netns/swl-$LAB-reg")
registry_status() { "${in_registry_ns[@]}" curl -s -o /dev/null -w '%{http_code}' "http://$registry/v2/" || true; }
runs_on() { output_is "$1" nodes_of_service web && has_running_tasks n1 web 1; }
check_waits() { # SERVICE IMAGE
	check "service '$1' is created" ctl n1 service create -q -d --name "$1" "$2" sleep 1000
	check "its task waits, and says why" \
		within 20 output_matches "image $2 is for linux/$foreign: add such a node" ctl n1 service ps --no-trunc "$1"
}

start_lab 3 1

echo "== an image for another platform"
if [ "$(uname -m)" = aarch64 ]; then native=arm64 foreign=amd64; else native=amd64 foreign=arm64; fi
mkdir -p "$work_dir/root/bin" && cp /bin/busybox "$work_dir/root/bin/sleep"
umoci init --layout "$layout"
make_image "$layout" mac:1 "$work_dir/root" --architecture $foreign --config.env PATH=/bin
"${in_registry_ns[@]}" skopeo copy -q --dest-tls-verify=false "oci:$layout:mac:1" "docker://$registry/$LAB/mac:1"
check_waits pulled "$registry/$LAB/mac:1"
check "'explain' names both platforms" \
	output_matches "the node is linux/$native, but image .* is for linux/$foreign" ctl n1 explain pulled
make_index "$layout" mac:1
tar -C "$layout" -cf "$work_dir/mac.tar" .
check "an index with only that platform is loaded" ctl n1 image load -i "$work_dir/mac.tar"
check_waits loaded mac:1
echo "services: {app: {image: 'mac:1', command: sleep 1000, stop_signal: KILL, platform: linux/$native}}" >"$work_dir/stack.yml"
check "'platform' overrides the image's label" ctl n1 stack deploy -d -c "$work_dir/stack.yml" forced
check "that task runs" within 30 has_running_tasks n1 forced_app 1
ctl n1 service rm pulled loaded forced_app >/dev/null

echo "== failover without the registry"
for node in n1 n3; do ctl n1 node update --availability pause $node >/dev/null; done
ctl n1 service create -q -d --name web --stop-grace-period 1s busybox sleep 1000 >/dev/null
check "a worker runs the image" within 30 runs_on n2
index=$(skopeo inspect --raw "oci:$repo_dir/build/lab-images:busybox" | sha256sum | cut -c-64)
check "the service is pinned to the index" output_matches "@sha256:$index" ctl n1 service ps --no-trunc web
kill "$(<"$run_dir/registry.pid")"
check "the registry is down" within 10 output_is 000 registry_status
ctl n1 node update --availability active n3 >/dev/null && ctl n1 node update --availability drain n2 >/dev/null
check "the task moves to another worker" within 30 runs_on n3

"${in_registry_ns[@]}" python3 -c '
import http.server, socketserver, sys
class Busy(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_error(429)
socketserver.TCPServer.allow_reuse_address = True
socketserver.TCPServer((sys.argv[1], 5000), Busy).serve_forever()' "${registry%:*}" >"$work_dir/busy.log" 2>&1 &
background_pids+=($!)
check "the registry answers 429" within 10 output_is 429 registry_status
ctl n1 node update --availability active n1 >/dev/null && ctl n1 node update --availability drain n3 >/dev/null
check "the task moves again" within 30 runs_on n1
check "no pull was spent" exits_with 1 grep library/busybox "$work_dir/busy.log"
finish_test
