#!/bin/bash
# Test: functional, 50 s
# A node is not marked as down while its agent restarts. For a host that loses power, see timing/lost_nodes.sh.
set -uo pipefail
LAB=${LAB:-restart}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

start_lab 2 1
list_tasks() { ctl n1 service ps web --filter desired-state=running --format '{{.ID}} {{.Node}}' | sort; }
check "two tasks start, one per node" ctl n1 service create --name web --replicas 2 --replicas-max-per-node 1 busybox sleep 1000000
tasks_before=$(list_tasks)

echo "== the worker's agent is down for longer than the heartbeat timeout"
"$lab_script" kill n2 agent
check "n2 stays ready for 16 seconds" throughout 16 node_is n2 ready
check "'node inspect' says that the agent is not running" \
	within 5 output_matches "its agent is not running" ctl n1 node inspect n2
check "the tasks have not moved" output_is "$tasks_before" list_tasks
"$lab_script" start n2
check "the tasks are unchanged when the agent is back" output_is "$tasks_before" list_tasks
check "every container kept running" output_is 2 count_containers
for slot in 1 2; do check "'exec' works in task $slot" within 10 ctl n1 exec web.$slot true; done

echo "== a manager's agent crashes, and later restarts cleanly"
manager_pid() { cat "$run_dir/n1/run/manager.pid"; }
manager_has_restarted() { [ "$(manager_pid)" != "$1" ] && kill -0 "$(manager_pid)"; }
old_pid=$(manager_pid)
"$lab_script" kill n1 agent
"$lab_script" start n1
check "the manager survives the agent's crash" output_is "$old_pid" manager_pid
# A clean restart of the agent, as in an upgrade, restarts the manager too.
agent_pid=$(cat "$run_dir/n1/agent.pid")
kill -TERM "$agent_pid"
within 5 not kill -0 "$agent_pid"
check "the manager keeps running after its agent has exited cleanly" kill -0 "$old_pid"
"$lab_script" start n1
check "the new agent restarts the manager" within 10 manager_has_restarted "$old_pid"
check "the new manager answers" within 10 ctl n1 node ls
check "every container kept running" output_is 2 count_containers

echo "== a DNS lookup survives an agent restart"
ctl n1 network create net >/dev/null
check "a task starts on a network" \
	ctl n1 service create --init --name client --network net --constraint node.hostname==n2 busybox sleep 1000000
task_ns=$(task_netns n2 client)
in_task_netns() { on_node n2 nsenter --net="$task_ns" "$@"; }
# While the agent is down, a DNS query arrives at a closed port. The kernel counts such datagrams as NoPorts.
query_was_unanswered() { in_task_netns awk '$1 == "Udp:" && $3 + 0 > 0 { seen = 1 } END { exit !seen }' /proc/net/snmp; }
printf 'nameserver 127.0.0.11\noptions timeout:10 attempts:5\n' >"$work_dir/resolv.conf"
"$lab_script" kill n2 agent
in_task_netns unshare -m sh -c "mount --bind '$work_dir/resolv.conf' /etc/resolv.conf && getent ahostsv4 client." \
	>"$work_dir/lookup" 2>&1 &
lookup_pid=$!
check "the first query goes unanswered" within 10 query_was_unanswered
"$lab_script" start n2
check "the lookup succeeds when the agent is back" wait $lookup_pid
ctl n1 service rm client >/dev/null
finish_test
