#!/bin/bash
# Test: functional, 80 s
# Tests that a host with a copy of a node's identity is refused, while a node that changes its address is not.
set -uo pipefail
LAB=${LAB:-clones}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
state_dir=/var/lib/swarm-lab/$LAB

count_refusals() { grep -c 'identity is in use' "$run_dir/n5/agent.log"; }
is_refused_again() { within 20 output_differs "$(count_refusals)" count_refusals; }
manager_of() { jq -rR 'fromjson? | select(.event == "attached").manager' "$run_dir/$1/agent.log" | tail -n 1; }
list_managers() { ctl n1 node inspect --format '{{.ManagerStatus.Addr}} {{.ManagerStatus.Reachability}}' n1 n2 n3; }
start_clone() { # NODE DIR...: boots n5 with a copy of these directories
	local dir
	"$lab_script" kill n5 all
	for dir in "${@:2}"; do
		rm -rf "$state_dir/n5/${dir:?}"
		cp -a "$state_dir/$1/$dir" "$state_dir/n5/" || return
	done
	"$lab_script" reboot n5
}

start_lab 5 3
check "a service is pinned to n4" ctl n1 service create --name db --constraint node.hostname==n4 busybox sleep 1000
containers=$(list_containers)
manager=$(manager_of n4) && manager=${manager%:*} && manager=n${manager##*.}

# Each cut comes before the boot. A claim that a cut held up would arrive later, and look like a restart of the copy's agent.
for n in n1 n2 n3; do [ $n = "$manager" ] || "$lab_script" cut n5 $n; done
check "n5 boots as a copy of n4" start_clone n4 identity
check "n4's manager refuses the copy" is_refused_again
check "'status' names both addresses" within 10 output_matches '192.168.77.5.*192.168.77.4' ctl n1 status
"$lab_script" kill n5 all && "$lab_script" heal && "$lab_script" cut n5 "$manager" && "$lab_script" reboot n5
check "the other managers refuse it too" is_refused_again
"$lab_script" heal && "$lab_script" kill n4 agent
check "it does not take over while n4's agent is stopped" throughout 7 output_is 0 count_containers n5
"$lab_script" start n4
check "n4's container was never touched" output_is "$containers" list_containers

check "n4 reboots with another address" "$lab_script" move n4=44
check "it is accepted there" within 30 output_is 192.168.77.44 ctl n1 node inspect --format '{{.Status.Addr}}' n4
check "its task runs again" within 30 output_is 1 count_containers n4

managers=$(list_managers)
check "n5 boots as a copy of the manager n3" start_clone n3 identity manager
check "'status' names both addresses" within 30 output_matches '192.168.77.5.*192.168.77.3' ctl n1 status
check "the original remains a manager" throughout 7 output_is "$managers" list_managers
check "the original still takes changes" ctl n3 network create after
finish_test
