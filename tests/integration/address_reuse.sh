#!/bin/bash
# Test: functional, 30 s
# A container dies while its agent is down, and a client then tries to connect to the container's published port.
# Later, a container of another service gets the same address. The client's retry must not reach that container.
set -uo pipefail
LAB=${LAB:-reuse}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

create_service() { # NAME PORT: creates a service on n2 that answers HTTP requests with its name
	ctl n1 service create -q --name "$1" -p "$2:80" --constraint node.hostname==n2 --restart-condition none \
		busybox sh -c "echo $1 >/tmp/index.html; exec httpd -f -p 80 -h /tmp"
}
fetch() { # PORT [CURL-OPTION...]: sends a request to n2 from outside the cluster
	nsenter --net="/run/netns/swl-$LAB" curl -s --noproxy '*' --max-time 20 \
		"${@:2}" "http://192.168.77.2:$1/"
}
# Every attempt uses the same source port, so conntrack treats the second attempt as a retransmission of the first.
fetch_from_old_service() { fetch 8101 --local-port 20000 "$@"; }
# Prints the address of each sandbox (a container's network namespace) on n2, as an offset into the subnet. The offset
# is the last part of the sandbox's name.
address_offsets() { ls "$run_dir/n2/run/net/netns" | sed -n 's/^s-.*-//p'; }

start_lab 2 1
check "the old service is created" create_service old 8101
check "the old service answers" within 10 output_is old fetch 8101
old_offset=$(address_offsets)

echo "== n2 restarts while no manager is running"
for node in n1 n2; do "$lab_script" kill $node all; done
"$lab_script" start n2
check "the dead container's sandbox is removed" within 20 output_is "" address_offsets
check "a request to the old service gets no answer" exits_with 28 fetch_from_old_service --max-time 3
# Restart the agent again. Although the sandbox is now gone, the agent must remember that its address was in use.
"$lab_script" kill n2 agent
"$lab_script" start n2

echo "== the manager returns"
"$lab_script" start n1
check "it learns that the old task has ended" \
	within 30 output_matches '^(shutdown|failed)' ctl n1 service ps old --format '{{.CurrentState}}'
check "the old service moves to n1" \
	within 30 ctl n1 service update -q --constraint-rm node.hostname==n2 --constraint-add node.hostname==n1 old
check "n2 forwards new connections to n1" within 30 output_is old fetch 8101
check "the new service is created" create_service new 8102
check "the new service answers" within 10 output_is new fetch 8102
check "the new container has the old container's address" output_is "$old_offset" address_offsets
check "the retried request reaches the old service" output_is old fetch_from_old_service
finish_test
