#!/bin/bash
# Test: functional, 20 s
# Fills a node's egress subnet, to check that the scheduler and the agent agree on its size.
set -uo pipefail
LAB=${LAB:-nodelim}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

SWARM_AGENT_OPTIONS="--egress-subnet 172.29.0.0/28" start_lab 1 1
check "ten tasks are requested" ctl n1 service create -d --name web --replicas 10 --init busybox sleep 9999
check "nine run" within 30 has_running_tasks n1 web 9
check "explain names the limit" output_matches 'n1: it has room for 9.*egress-subnet' ctl n1 explain web
check "no task was rejected" output_lacks Rejected ctl n1 service ps web
check "the service is scaled to fit" ctl n1 service scale web=9
check "it can be updated on the full node" \
	ctl n1 service update --env-add A=1 --update-parallelism 3 --update-monitor 0s web
check "still no task was rejected" output_lacks Rejected ctl n1 service ps web
finish_test
