#!/bin/bash
# Test: functional, 100 s
# The overlay's self-check names blocked ports, and nothing else.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-blocked}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

drop() { on_node "$1" nft "add table inet t; add chain inet t c { type filter hook input priority -300; }; add rule inet t c $2 drop"; }
findings() { grep -h '"event":"cannot reach containers' "$run_dir"/n?/agent.log; }

start_lab 4 1
ctl n1 network create -d overlay --opt encrypted secret >/dev/null
check "every node has a task on an encrypted network" \
	ctl n1 service create -q --name idle --mode global --network secret --init busybox sleep 10000

echo "== what is no finding"
drop n2 "ip saddr 198.19.0.0/16 meta l4proto tcp" # as a firewall that admits only VXLAN from the tunnel
"$lab_script" kill n4 all
"$lab_script" cut n4
"$lab_script" reboot n3
"$lab_script" kill n2 agent
"$lab_script" start n2
check "a dead host, a reboot, a restart and a strict firewall" throughout 30 exits_with 1 findings
on_node n2 nft delete table inet t

echo "== blocked ports"
drop n3 "udp dport 4789"
drop n2 "udp dport 2378"
check "status names the node, and VXLAN's port" within 40 output_matches "from n3 on UDP port 4789 .VXLAN" ctl n1 status
check "and WireGuard's" within 40 output_matches "from (n[13], )?n[13] on UDP port 2378 .WireGuard" ctl n1 status
check "the node still gets tasks" ctl n1 service create -q --name more --constraint node.hostname==n3 --init busybox sleep 10000
for node in n2 n3; do on_node $node nft delete table inet t; done
check "the finding ends with its cause" within 30 output_lacks "cannot reach containers" despite_alerts ctl n1 status

finish_test
