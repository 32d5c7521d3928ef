#!/bin/bash
# Test: functional, 30 s
# One node drops the packets for its agent's port. A deploy must not call it, unless Docker may run there.
set -uo pipefail
LAB=${LAB:-silent}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

start_lab 2 1
mkdir -p "$work_dir/shop" && cd "$work_dir/shop" || exit 1
cat >compose.yml <<'YML'
services:
  web: {image: busybox, init: true, command: sleep 100000, ports: ["8080:80"], volumes: ["data:/data"]}
volumes: {data: {}}
YML
check "n2 is drained" ctl n1 node update --availability drain n2
check "it answers at first" output_lacks "did not answer" ctl n1 volume ls
on_node n2 nft 'table inet cut { chain in { type filter hook input priority 0; tcp dport 2378 drop; }; }'

check "a first deploy does not ask it" output_lacks "can't check for Docker" laptop up --dry-run
check "a listing says that it is silent" output_matches "n2 did not answer in time" despite_alerts ctl n1 volume ls
check "the next listing tries a new connection" \
	output_matches "n2 did not answer.*timed out while connecting" despite_alerts ctl n1 volume ls

python3 -c 'import socket, sys; socket.socket(socket.AF_UNIX).bind(sys.argv[1])' "$run_dir/n2/no-docker.sock"
check "once Docker has a socket there, a deploy warns" \
	within 2 output_matches "can't check for Docker.*n2: did not answer in time" laptop up --dry-run

on_node n2 nft delete table inet cut
check "the node is heard as soon as it is back" output_lacks "did not answer" ctl n1 volume ls
finish_test
