#!/bin/bash
# Test: functional, 40 s
# Tests that containers still find each other by name after their agent has restarted without any manager.
set -uo pipefail
LAB=${LAB:-nomgr}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

serve() { # NAME NODE [OPTION...]: creates a web server that answers with its name
	ctl n1 service create --init --name "$1" --network app --constraint "node.hostname==$2" "${@:3}" busybox \
		sh -c "mkdir /www; echo $1 >/www/index.html; exec httpd -f -h /www"
}
fetch() { timeout 5 nsenter --target "$client_pid" --net --mount --root /bin/wget -qO- "http://$1/"; }

start_lab 3 1
check "a network is created" ctl n1 network create app
check "a secret is created" ctl n1 secret create password - <<<"open-sesame"
check "a client starts" serve client n2 --secret password
read -r _ client_pid < <(list_containers n2)
check "a server starts on the same node" serve near n2
check "a server starts on another node" serve far n3
check "the client reaches it" within 10 output_is far fetch far
check "the only manager is lost" "$lab_script" kill n1 all
for round in first second; do
	"$lab_script" kill n2 agent
	check "the client's agent restarts for the $round time" "$lab_script" start n2
	for name in near far tasks.far; do
		check "the client reaches $name" within 5 output_is "${name#tasks.}" fetch $name
	done
done
check "the secret is neither on disk nor in a saved view" \
	output_is "" grep -rlF -D skip open-sesame "/var/lib/swarm-lab/$LAB/n2" "$run_dir"/n2/run/net/view-*
check "the manager returns" "$lab_script" reboot n1
check "it takes changes" within 30 ctl n1 service rm near
check "a new server starts" serve late n3
check "the client reaches the new server" within 10 output_is late fetch late
check "the removed server's name is gone" within 30 output_matches "bad address" fetch near
finish_test
