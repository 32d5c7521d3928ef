#!/bin/bash
# Test: functional, 50 s
# Simulates another program that changes the agent's nftables rules, network links and sysctls. The agent must repair
# them all. timing/recovery.sh checks that it is quick about the host's rules, which every firewall reload removes.
#
# These helpers come from lib.sh:
#   start_lab NODES MANAGERS    starts the "lab", a cluster of nodes n1, n2, ... on this host
#   ctl NODE ARGUMENT...        runs swarmctl on the node
#   on_node NODE COMMAND...     runs the command in the node's namespaces
#   check TITLE COMMAND...      passes if the command succeeds
#   within SECONDS COMMAND...   retries the command until it succeeds
#   output_is TEXT COMMAND...   succeeds if the command prints exactly this text
set -uo pipefail
LAB=${LAB:-drift}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
start_lab 2 1
# The rules depend on whether the agent had to turn forwarding on, which it will have to do again below.
on_node n1 sysctl -qw net.ipv4.ip_forward=0

cat >"$work_dir/stack.yml" <<'YML'
services:
  web:
    image: nginx
    ports: ["8080:80"]
    networks: [net]
    deploy: { replicas: 2, placement: { max_replicas_per_node: 1 } }
  client:
    image: busybox
    command: sleep 100000
    networks: [net]
    deploy: { placement: { constraints: [node.hostname == n1] } }
networks:
  net:
YML
# Runs a command in the sandbox (network namespace) of the client's task.
in_sandbox() { on_node n1 nsenter --net="$(task_netns n1 t_client)" "$@"; }
# succeeds_repeatedly COMMAND...: runs the command several times, so that each backend gets a request.
succeeds_repeatedly() { for _ in 1 2 3 4; do "$@" || return 1; done; }
fetch_published_port() { nsenter --net="/run/netns/swl-$LAB" curl -sf -o /dev/null -m 5 http://192.168.77.1:8080/; }
vip=
fetch_vip() { in_sandbox curl -sf -o /dev/null -m 5 "http://$vip/"; }
# list_rules WRAPPER...: prints the rules of the network namespace that WRAPPER (such as `in_sandbox`) enters.
list_rules() { "$@" nft list ruleset | grep -v handle | sort; }
# Runs a command in n1's gate, the network namespace that routes outbound traffic and traffic to published ports.
in_gate() { on_node n1 nsenter --net="$run_dir/n1/run/net/netns/gate" "$@"; }

ctl n1 stack deploy -q -c "$work_dir/stack.yml" t >/dev/null || record_failure "the stack could not be deployed"
vip=$(in_sandbox busybox nslookup web 127.0.0.11 | awk '/^Address/ && $NF ~ /^10\./ { print $NF; exit }')
check "the published port answers" within 10 succeeds_repeatedly fetch_published_port
check "the virtual IP answers" within 10 succeeds_repeatedly fetch_vip
rules_before=$(list_rules on_node n1 && list_rules in_gate && list_rules in_sandbox)

echo "== the host's rules"
# The table "theirs" belongs to the other program. Any other table is the agent's.
has_agent_rules() { on_node n1 nft list tables | grep -qv theirs; }
firewall_reload='flush ruleset; add table inet theirs'
# The agent repairs its rules in less than a second, too quickly for the test to check that they were ever missing.
on_node n1 nft "$firewall_reload"
check "the host's rules are restored" within 5 has_agent_rules
check "the published port answers" within 5 succeeds_repeatedly fetch_published_port

echo "== other rules, links and settings"
in_gate nft flush ruleset
in_sandbox nft "$firewall_reload"
on_node n1 sysctl -qw net.ipv4.ip_forward=0
in_gate sysctl -qw net.ipv4.ip_forward=0
# Delete the network link between the host and the gate. The link's name ends in "up" (for "uplink").
on_node n1 ip link del "$(on_node n1 ip -br link | awk '$1 ~ /up@/ { sub(/@.*/, "", $1); print $1; exit }')"
check "the published port answers again" within 40 succeeds_repeatedly fetch_published_port
check "the virtual IP answers again" within 40 succeeds_repeatedly fetch_vip
check "names resolve again" within 40 in_sandbox busybox nslookup web. 127.0.0.11
for namespace in gate sandbox; do
	check "the agent logs the change to the $namespace's rules" \
		output_matches "$namespace were changed by another program" cat "$run_dir/n1/agent.log"
done
# Deleting a table succeeds only if the table still exists.
check "the repair keeps the other program's table on the host" on_node n1 nft delete table inet theirs
check "the repair keeps the other program's table in a sandbox" in_sandbox nft delete table inet theirs
check "the original rules are restored" output_is "$rules_before" \
	eval 'list_rules on_node n1 && list_rules in_gate && list_rules in_sandbox'
finish_test
