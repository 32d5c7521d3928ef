#!/bin/bash
# Test: slow, 300 s
# Tests that published ports keep their meaning when a cluster of release 2b36ae86 is upgraded.
set -uo pipefail
LAB=${LAB:-portsup}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
old_release=$("$integration_dir/build-release" 2b36ae86) && new_release=$(build_programs) || exit

serves() { within 20 output_is hello on_node "n$1" curl -sm 2 "http://192.168.77.$1:$2/"; } # NODE-NUMBER PORT
old_ctl() { on_node n1 "$old_release/swarmctl" --run-dir "$run_dir/n1/run" "$@"; }
runs_new_manager() { [ "/proc/$(<"$run_dir/n1/run/manager.pid")/exe" -ef "$new_release/swarm-managerd" ]; }
deploy() { # STACK: always uses the new swarmctl
	on_node n1 "$new_release/swarmctl" --run-dir "$run_dir/n1/run" stack deploy -c "$work_dir/$1.yml" "$1"
}
write_stack() { # NAME PORTS
	cat >"$work_dir/$1.yml" <<YML
version: "3.9"
services:
  web:
    image: busybox
    command: sh -c 'echo hello >/tmp/index.html; exec httpd -f -h /tmp'
    init: true
    ports: [$2]
    deploy: { placement: { constraints: [node.hostname == n2] } }
networks: { default: { driver_opts: { encrypted: "true" } } }
YML
}
write_stack old '"9000-9079:1-80", "22:80", "4790:80/udp"'
write_stack early '"9100-9179:1-80"'
write_stack mixed '"9200-9279:1-80"'
write_stack late '"9300-9379:1-80"'

SWARM_BIN=$old_release start_lab 2 1
"$lab_script" exec n1 python3 "$integration_dir/echo.py" serve host 22 &
background_pids+=($!)
check "the old release deploys a range" old_ctl stack deploy -c "$work_dir/old.yml" old
task=$(old_ctl service ps -q old_web)
check "the new swarmctl sends a range to the old manager" deploy early
check "all of it is published" serves 1 9179

echo "== mixed releases"
check "n1 is upgraded" "$lab_script" upgrade n1 "$new_release"
check "its manager restarts" within 90 runs_new_manager
check "a range is deployed in format 0.1" deploy mixed
for n in 1 2; do check "n$n serves it" serves $n 9279; done
check "a port that was taken from the host stays with its service" serves 1 22

echo "== the newest format"
check "n2 is upgraded" "$lab_script" upgrade n2 "$new_release"
check "all nodes support a newer format" within 30 output_matches NextFormatVersion ctl n1 cluster inspect
check "the format is upgraded" ctl n1 update --data-format-upgrade now
check "the unchanged file deploys" deploy old
check "a service with one of the cluster's ports can be updated" ctl n1 service update --label-add a=b old_web
check "neither replaced its task" output_is "$task" old_ctl service ps -q old_web
check "its range works" serves 1 9079
check "WireGuard keeps its port" output_matches ":51820 " on_node n2 ss -lun
check "a new range is deployed" deploy late
check "the old swarmctl sees each port" output_is 80 old_ctl service inspect late_web --format '{{len .Endpoint.Ports}}'
finish_test
