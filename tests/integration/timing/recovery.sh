#!/bin/bash
# Test: timing, 20 s
# How soon a cluster gets over a firewall reload, a bad release, a lost leader and a lost node, and how soon an agent
# stops. drift.sh, firewall.sh, bad_release.sh, cluster.sh and agent.sh check the outcomes in full.
# shellcheck disable=SC2317 # `check` calls the functions
set -uo pipefail
LAB=${LAB:-recovery}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

takes_at_most() { # SECONDS COMMAND...: the command is repeated until it succeeds
	local start_us=${EPOCHREALTIME//[.,]/} elapsed_ms
	within "$@" || return
	elapsed_ms=$(((${EPOCHREALTIME//[.,]/} - start_us) / 1000))
	echo "it took $elapsed_ms ms"
	[ "$elapsed_ms" -le "$(scaled_time_limit $(($1 * 1000)))" ]
}
visit() { nsenter --net="/run/netns/swl-$LAB" curl -fsS -m "$(scaled_time_limit 1)" -H 'Host: web.test' "http://192.168.77.1:$1/"; } # PORT
release() { START=$1 ctl n1 up -d -p p -f "$work_dir/compose.yml"; } # COMMAND
create_config() { ctl "$1" config create "c$RANDOM" "$work_dir/compose.yml"; } # NODE

cat >"$work_dir/compose.yml" <<'YML'
services:
  web:
    image: busybox
    init: true
    command: [sh, -c, '${START}']
    ports: [8080:80]
    x-http: { host: web.test, port: 80, certificate: none }
YML
start_lab 3 3
SWARM_MONITOR=1s check "a site is deployed" release 'echo hello >/index.html; exec httpd -f'
check "it answers" within 10 visit 80

until [ -e "$work_dir/enough" ]; do visit 80; sleep 0.05; done >"$work_dir/visits" 2>&1 &
background_pids+=($!)
check "a release that crashes is rolled back" exits_with 6 release 'exit 3'
touch "$work_dir/enough"
wait $!
check "meanwhile, each request is answered within a second" output_is hello sort -u "$work_dir/visits"

check "a firewall replaces all rules" on_node n1 nft 'flush ruleset; add table inet theirs
	add chain inet theirs forward { type filter hook forward priority filter; policy drop; }'
check "the published port is back within 5 s" takes_at_most 5 visit 8080

leader=$(current_leader n1)
other=n$((${leader#n} % 3 + 1))
check "the leader is killed" "$lab_script" kill "$leader" manager
check "a write succeeds within 5 s" takes_at_most 5 create_config $other
check "a node is cut off" "$lab_script" cut "$leader"
check "it is down within 10 s" takes_at_most 10 node_is "$leader" down $other

check "a node gets many tasks" ctl $other service create -d --replicas 20 --constraint node.hostname==$other busybox sleep 1000
check "and begins to start them" within 10 output_matches '^([2-9]|[12][0-9])$' count_containers $other
pid=$(<"$run_dir/$other/agent.pid")
kill "$pid"
check "its agent obeys SIGTERM within 2 s" takes_at_most 2 process_has_exited "$pid"
finish_test
