#!/bin/bash
# Test: functional, 50 s
# Simulates a cluster that is powered off for 100 days, so that every certificate has expired when it comes back. The
# test uses libfaketime to advance the daemons' clocks. One worker is removed beforehand and must not be readmitted.
set -uo pipefail
LAB=${LAB:-expired}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
ldd "${SWARM_BIN:-$repo_dir/build/release/bin}/swarm-agentd" 2>/dev/null | grep -qE 'lib[at]san' &&
	{ echo "skipped: libfaketime can't be preloaded into a build with sanitizers"; exit 77; }

future_env="LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1) FAKETIME=+100d FAKETIME_DONT_FAKE_MONOTONIC=1"
days_left() { # NODE: prints the number of days until the node's certificate expires, according to the faked clock
	local expires_at
	expires_at=$(date -d "$(openssl x509 -noout -enddate -in "/var/lib/swarm-lab/$LAB/$1/identity/cert.pem" |
		cut -d= -f2)" +%s)
	echo $(((expires_at - $(date +%s)) / 86400 - 100))
}
# A new certificate is valid for 90 days.
certificates_are_renewed() { for n; do [ "$(days_left "$n")" -ge 88 ] || return 1; done; }
# ready_nodes_are "NODE...": succeeds if exactly these nodes are ready
ready_nodes_are() {
	output_is "${1// /$'\n'}" \
		sh -c "'$lab_script' ctl n1 node ls --format '{{.Hostname}} {{.Status}}' |
			awk '\$2 == \"Ready\" { print \$1 }'"
}
fetch() { nsenter --net="/run/netns/swl-$LAB" curl -sf -m 10 "$@"; }

start_lab 5 3
cat >"$work_dir/stack.yml" <<'YML'
services:
  web:
    image: busybox
    command: sh -c 'hostname > /tmp/index.html; exec httpd -f -p 80 -h /tmp'
    ports: [ "8080:80" ]
    networks: [net]
    deploy: { replicas: 2 }
  data:
    image: busybox
    command: sh -c 'date >>/data/starts; exec sleep 100000'
    volumes: [ "data:/data" ]
    deploy: { placement: { constraints: [node.hostname == n4] } }
networks:
  net:
volumes:
  data:
YML
"$lab_script" kill n5 all
check "a powered-off worker is removed" ctl n1 node rm --force n5
check "a stack is deployed" ctl n1 stack deploy -c "$work_dir/stack.yml" t
check "'node inspect' shows when a certificate expires" output_matches '"CertExpiresAt": "20' ctl n1 node inspect n4
check "'node ls' shows how many days a certificate has left" \
	output_matches '^(89|90)$' ctl n1 node ls --filter name=n4 --format '{{.CertDays}}'

echo "== 100 days later"
SWARM_AGENT_ENV=$future_env "$lab_script" reboot n1 n2 n3 n4 n5
check "all nodes except the removed worker are ready" within 30 ready_nodes_are "n1 n2 n3 n4"
check "their certificates have been renewed" within 10 certificates_are_renewed n1 n2 n3 n4
check "the stack is running" within 30 has_running_tasks n1 t_web 2
check "the task with a volume is running on the node that has its data" within 20 output_is n4 nodes_of_service t_data
check "the published port answers" within 10 fetch http://192.168.77.4:8080/
check "the removed worker learns of its removal, and becomes inactive" \
	within 20 output_matches 'Swarm: inactive' ctl n5 info
check "the cluster accepts changes" ctl n1 service scale t_web=3
check "the removed worker can join again with a token" \
	ctl n5 join --token "$(ctl n1 join-token -q worker)" 192.168.77.1:2377
check "the worker is ready" within 15 node_is n5 ready

echo "== another reboot"
SWARM_AGENT_ENV=$future_env "$lab_script" reboot n2 n4
check "a manager and a worker come back" within 20 ready_nodes_are "n1 n2 n3 n4 n5"
finish_test
