#!/bin/bash
# Test: functional, 30 s
# Tests services that use another's network or volumes, while that service crashes, is updated and reboots.
set -uo pipefail
LAB=${LAB:-sidecars}
here=$(dirname "$(readlink -f "$0")")
# shellcheck source=tests/integration/lib.sh
. "$here/../lib.sh"

deploy() { ctl n1 stack deploy --rules compose --timeout 2m -c "$work_dir/compose.yml" p; }
edit() { sed -i "$1" "$work_dir/compose.yml"; }
run_in() { ctl n1 exec "p_$1" sh -c "$2"; } # SERVICE SCRIPT
pids_of() { pgrep -xf "sleep $1$$"; }
shares_network() { output_is "$(run_in vpn 'readlink /proc/self/ns/net')" run_in app 'readlink /proc/self/ns/net'; }
has_started() { output_is "$1" run_in app 'grep -c . /state/starts'; } # TIMES

# Like a real VPN, this one takes over the default route and the resolver.
cat >"$work_dir/compose.yml" <<YML
x-base: &base { image: busybox, init: true, deploy: { update_config: { monitor: 0s } } }
services:
  vpn:
    <<: *base
    cap_add: [NET_ADMIN]
    environment: { V: one }
    command: sh -c 'ip route replace default dev lo; echo nameserver 10.8.0.1 >/etc/resolv.conf; exec sleep 71$$'
    healthcheck: { test: grep -q 10.8 /etc/resolv.conf, interval: 1s, retries: 100 }
  app:
    <<: *base
    network_mode: service:vpn
    volumes_from: [data]
    volumes: [state:/state]
    command: sh -c 'ip route | grep default >>/state/starts; httpd -h /html; exec sleep 72$$'
    deploy: { placement: { constraints: [node.hostname == n2] } }
  data: { <<: *base, volumes: [/html, /srv/files:/files], command: "sh -c 'echo page | tee /html/a /files/b'" }
  reader: { <<: *base, volumes_from: ["app:ro"], command: sleep 100000 }
volumes: { state: }
YML
start_lab 2 1
check "the project is deployed" deploy
check "the sidecar is in the VPN's namespace" shares_network
check "it has the VPN's resolver" output_is "nameserver 10.8.0.1" run_in app 'cat /etc/resolv.conf'
check "it serves a completed task's volume under the VPN's name" within 10 output_is page run_in reader 'wget -qO- vpn/a'
check "mounts are passed on" output_is $'page\npage' run_in reader 'cat /html/a /files/b'
check "and can be made read-only" output_matches Read-only run_in reader 'touch /html/x 2>&1; true'

"$lab_script" kill n2 agent
"$lab_script" start n2
check "a new agent takes both over" within 30 has_started 1
check "it leaves the VPN's route alone" throughout 1 output_matches 'default dev lo' run_in app 'ip route'

"$lab_script" kill n2 agent
check "the VPN crashes while there is no agent" kill -9 "$(pids_of 71)"
check "the sidecar ends with it" within 5 exits_with 1 pids_of 72
"$lab_script" start n2
check "and returns with it" within 30 has_started 2

edit 's/V: one/V: two/'
check "the VPN is updated" deploy
check "the sidecar is replaced too" within 30 has_started 3
check "it is in the new namespace" shares_network
check "the VPN is rolled back" ctl n1 stack rollback p 1
check "the sidecar has followed it, with a single start" within 30 has_started 4

"$lab_script" reboot n2
check "it returns after a reboot" within 60 has_started 5
check "with the completed task's volume" output_is page run_in app 'cat /html/a'
check "it never started without the VPN's route" output_is 5 run_in app 'grep -c "dev lo" /state/starts'
finish_test
