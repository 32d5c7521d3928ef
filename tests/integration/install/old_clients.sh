#!/bin/bash
# Test: functional, 40 s
# Tests a swarmctl that is one release older than its cluster, and one that is two releases older, through a follower.
# shellcheck disable=SC2016 # eval expands these
set -uo pipefail
LAB=${LAB:-oldcli}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
previous=$("$integration_dir/build-release" 606cefb16) && current=$(build_programs) || exit
mkdir "$work_dir/shop" && cd "$work_dir/shop" || exit
cat >compose.yml <<'YML'
services:
  web: {image: busybox, init: true, command: sleep 1d, network_mode: none, environment: ["RELEASE=${RELEASE:-1}"]}
YML
client() { # DIRECTORY KEY ARGS...
	SWARM_CONTEXT=$work_dir/$2.ctx timeout 300 nsenter --net="/run/netns/swl-$LAB" "$1/swarmctl" "${@:3}"
}
count_warnings() { "$@" 2>&1 | grep -c 'its next release will refuse this one: get its own with deploy/client --from'; }
cluster_status() { despite_alerts ctl n1 status; }

start_lab 2 2
check "n1 leads" output_is n1 current_leader
check "a key for CI names only the follower" ctl n1 operator create ci --project shop --address 192.168.77.2 -o "$work_dir/ci.ctx"
check "a laptop has a key" ctl n1 operator create ann -o "$work_dir/ann.ctx"

echo "== the previous release's client"
check "this release's client is not warned" output_lacks "next release" client "$current" ann service ls
check "the previous one deploys, with one warning" output_is 1 count_warnings client "$previous" ci up -d
RELEASE=2 check "it updates" client "$previous" ci up -d
RELEASE=2 check "and runs a command" output_matches "^RELEASE=2" client "$previous" ci compose run --rm web env
check "status names its key" within 10 output_matches "The key ci was last used by swarmctl 0.6, which the next release will refuse" cluster_status
check "but not the other" output_lacks "The key ann" cluster_status
check "that is no alert" within 30 ctl n1 status
check "both managers are killed" eval '"$lab_script" kill n1 manager && "$lab_script" kill n2 manager'
check "status still names the key" within 60 output_matches "The key ci was last used" cluster_status
RELEASE=2 check "the job gets this release's client" within 60 client "$current" ci up -d
check "the notice ends" within 10 output_lacks "outdated" cluster_status

echo "== the next release"
for node in n1 n2; do check "$node is upgraded" "$lab_script" upgrade $node "$current/next"; done
both_run_next() { output_is $'0.8.0\n0.8.0' ctl n1 node ls --format '{{.EngineVersion}}' && output_matches NextFormatVersion ctl n1 cluster inspect; }
check "both run it" within 90 both_run_next
check "status names the keys before they are used again" output_matches "The key ann was last used by swarmctl 0.7" cluster_status
check "this release's client warns by itself, once" output_is 1 count_warnings client "$current" ann service ls
RELEASE=3 check "and deploys, with one warning" output_is 1 count_warnings client "$current" ci up -d
for command in "up -d" "service ls" "logs shop_web" "exec shop_web true"; do
	# shellcheck disable=SC2086 # several words
	check "the previous one's $command is refused" output_matches \
		"swarmctl 0.6 is too old for this cluster: get its own with deploy/client --from USER@MANAGER" exits_with 1 client "$previous" ci $command
done
check "nothing was deployed" output_matches "^RELEASE=3" ctl n1 exec shop_web env
is_named_as_refused() { exits_with 1 client "$previous" ci up -d && output_matches "swarmctl 0.6, which is refused" cluster_status; }
check "status names the refused key" within 10 is_named_as_refused
cd /
finish_test
