#!/bin/bash
# Test: functional, 40 s
# Test busy_socket_full: slow, 600 s: full
# A polling proxy and a following collector leave the audit trail alone, and keep no other client out of the Docker
# socket. With "full", they run for five minutes beside 150 containers, and the collector has the streams of 1,000.
set -uo pipefail
LAB=${LAB:-busy${1:+x}}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/api/lib.sh
. "$integration_dir/api/lib.sh"

# The short form has all its replicas on the worker, so that its logs are more than one connection's usual 1,000 calls.
n_replicas=2 n_logs=1600 n_stats=20 seconds=0 n_unread=100 placement='[node.hostname == n2]'
[ "${1-}" != full ] || n_replicas=149 n_logs=1000 n_stats=1000 seconds=300 n_unread=1000 placement='[]'
busy() { timeout 1200 python3 "$integration_dir/api/busy.py" "$@"; }
# Reading the trail is itself recorded.
trail() { ctl n1 audit --since 1h --format '{{.Method}} {{.Count}} {{.Object}}' | grep -v '^Audit '; }
status() { despite_alerts ctl n1 status; }

start_lab 2 1
cd "$work_dir" || exit 1
cat >compose.yaml <<YML
name: shop
x-ticking: &ticking
  image: busybox
  command: sh -c 'while echo tick; do sleep 3; done'
  stop_signal: SIGKILL
services:
  near: { <<: *ticking, deploy: { placement: { constraints: [node.hostname == n1] } } }
  web: { <<: *ticking, deploy: { replicas: $n_replicas, placement: { constraints: $placement } } }
YML
cat >long.yaml <<'YML'
name: long
services:
  log:
    image: busybox
    command: sh -c 'yes "ballast $$(seq -s " " 250)" | head -n 4000; echo done; exec sleep 100000'
    stop_signal: SIGKILL
    deploy: { placement: { constraints: [node.hostname == n2] } }
YML
check "the project is deployed" ctl n1 up -d
check "and one with a long log" ctl n1 -f long.yaml up -d
for kind in secret config; do check "a $kind is created" ctl n1 $kind create a compose.yaml; done
check "a volume is created" docker_cli volume create a
check "the long log is written" within 60 output_is "done" docker_cli logs --tail 1 long-log-1
old_trail=$(trail)
check "the trail has the deploy" grep -q '^StackApply 1 shop' <<<"$old_trail"

echo "== every reading route"
read_everything() { busy read_everything "$repo_dir/cli/docker/routes.c" shop-near-1 long-log-1; }
check "each answers on the full socket" read_everything
check "and on the read-only one" via_read_only_socket read_everything
check "the trail is unchanged" output_is "$old_trail" trail

echo "== a collector that falls behind"
daemons=$(pgrep -f "swarm-(dockerd|managerd|agentd) .*$run_dir/n[12]/run")
check "two agents, a manager and the socket's server are measured" output_is 4 wc -w <<<"$daemons"
# shellcheck disable=SC2086 # several words
growth_mib=$(via_read_only_socket busy fall_behind long-log-1 $n_unread 4000 $daemons)
check "it loses no line, and costs no program more than 250 KiB a stream" \
	test "${growth_mib:-failed}" -le $((16 + n_unread / 4))

echo "== a proxy and a collector"
check "all streams deliver, and new clients are served" via_read_only_socket busy follow $n_logs $n_stats $seconds
cat "$work_dir/out"
check "the trail is unchanged" output_is "$old_trail" trail
check "nothing was refused so far" output_lacks "has refused" status

echo "== too many streams"
check "the read-only socket still serves short requests" \
	via_node n2 via_read_only_socket busy use_all_streams long-log-1 2500
check "status tells of the refusal" within 60 output_matches "n2 has refused clients of its Docker socket" status
check "and names the socket" output_matches "docker-ro.sock: too many streams" status
check "so does the full socket" via_node n2 busy use_all_streams long-log-1 2500

echo "== what is still recorded"
check "a secret is removed" docker_cli secret rm a
check "a command is run on another node" docker_cli exec long-log-1 true
check "a file is copied from there" docker_cli cp long-log-1:/etc/hostname copy
check "a join token is read" docker_cli swarm join-token -q worker
for line in "SecretRemove 1 a" "Exec 1 long_log.1" "Copy 1 long_log.1" "JoinTokenGet 1 .MANAGER."; do
	check "on record: $line" output_matches "^$line" trail
done
check_swarm_dockerd_never_crashed
finish_test
