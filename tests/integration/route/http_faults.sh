#!/bin/bash
# Test: functional, 130 s
# Test http_faults_full: slow, 200 s: 3 300
# Tests that x-http loses no request to updates, and none but those in flight to failures.
# Usage: http_faults.sh [ROUNDS [REQUESTS-PER-SECOND]]. UPDATES and KILLS replace the rounds of each kind.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-hkill${1-}}
n_updates=${UPDATES:-${1:-1}} n_kills=${KILLS:-${1:-1}} rate=${2:-80}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/route/http/lib.sh
. "$integration_dir/route/http/lib.sh"

answers() { output_is "200 200" echo "$(status_of "$1" https://three.test/) $(status_of "$1" https://three.test/ -d x)"; }
check_load() {
	check "$1" stop_load
	tail -n 1 "$work_dir/out"
}
kill_proxy() { # NODE
	local pid
	pid=$(proxy_pid "$1")
	kill -9 "$pid" && within 10 test ! -e "/proc/$pid/fd/3"
}
survives_kills() { # NODE
	local i
	for ((i = 0; i < n_kills; i++)); do
		kill_proxy "$1" && answers "$1" || return
		"$lab_script" kill "$1" agent && answers "$1" || return
		kill_proxy "$1" || return
		answers "$1" & # it waits for the next agent
		"$lab_script" start "$1" && wait $! || return
	done
}

# The nodes run a copy of HAProxy, so that the test can upgrade it.
mkdir "$work_dir/bin"
cp "$(command -v haproxy)" "$work_dir/bin/"
export SWARM_AGENT_ENV="PATH=$work_dir/bin:/usr/sbin:/usr/bin"
mkdir -m 777 "$work_dir/counts"
install -m 666 /dev/null "$work_dir/counts/POST"
start_lab 3 3
check "the stack is deployed" deploy s <<YML
  three: { <<: *web, volumes: &counts [{ type: bind, source: $work_dir/counts, target: /counts, x-shared: true }], x-http: "three.test:80", deploy: { replicas: 3 } }
  one: { <<: *web, volumes: *counts, x-http: "one.test:80", deploy: { placement: { constraints: [node.hostname == n1] } } }
  chat: { <<: *web, x-http: "chat.test:82", deploy: { placement: { constraints: [node.hostname == n1] } } }
YML
check "the internal CA exists" within 10 trust_cluster
for node in n1 n2 n3; do check "$node answers" within 15 answers $node; done
peer websocket 192.168.77.2 chat.test "$work_dir/chatting" &
chat_pid=$!
check "a WebSocket opens" within 20 test -e "$work_dir/chatting"

echo "== the proxy's source addresses"
sees_proxy_at() { # HOST PATTERN
	local node
	for node in n1 n2 n3; do output_matches "^$2\$" fetch "$node" "https://$1/peer" || return; done
}
proxy_range='172\.16\.243\.[0-9]*'
visit_from() { outside curl -sS -m 60 --noproxy '*' --interface "$1" http://192.168.77.2:8080/peer; } # ADDRESS
in_task() { ctl n1 exec "$1" sh -c "$2"; }                                                           # SERVICE COMMAND
pings_after_one_from() { # ADDRESS: prints how many pings p_two has received, after its neighbor has sent one
	in_task p_neighbor "ip addr add $1/32 dev lo && ping -c 1 -W 1 -I $1 tasks.p_two" >/dev/null
	in_task p_two 'grep ^Icmp: /proc/net/snmp' | awk 'NR == 1 { while ($++i != "InEchos"); } NR == 2 { print $i }'
}
check "a stack with two networks is deployed" deploy p <<'YML'
  two:
    <<: *web
    x-http: "two.test:80"
    ports: ["8080:80"]
    networks: [a, b]
    deploy: { labels: { swarm.rules: compose }, placement: { constraints: [node.hostname == n1] } }
  neighbor: { image: busybox, command: sleep 1000, init: true, cap_add: [NET_ADMIN, NET_RAW], networks: [a] }
networks: { a: {}, b: {} }
YML
check "a task sees every proxy in the range" sees_proxy_at one.test "$proxy_range"
check "so does one on two networks" within 15 sees_proxy_at two.test "$proxy_range"
check "a published port shows the client" output_is 192.168.77.254 visit_from 192.168.77.254
outside ip addr add 172.16.243.9/32 dev lo
on_node n2 ip route add 172.16.243.9 via 192.168.77.254
check "unless the client is in the range" output_is 198.19.0.0 visit_from 172.16.243.9
check "a neighbor reaches the task from outside the range" test "$(pings_after_one_from 172.16.244.9)" = 1
check "but not from inside it" test "$(pings_after_one_from 172.16.243.9)" = 1
start_load three.test "$rate" n1 n2 n3
check "a stack whose network covers the range is deployed" deploy p <<'YML'
  two: { <<: *web, x-http: "two.test:80", networks: [wide], deploy: { placement: { constraints: [node.hostname == n1] } } }
networks: { wide: { ipam: { config: [subnet: 172.16.0.0/16] } } }
YML
check "its task sees the nodes' addresses" within 15 sees_proxy_at two.test '192\.168\.77\.[123]'
check "status says why" within 15 output_matches "n1 has a subnet that overlaps the HTTP proxy's range" not ctl n1 status
check "the stack is removed" ctl n1 stack rm p
check "the range is back" within 30 sees_proxy_at one.test "$proxy_range"
check_load "no request fails meanwhile"
check "the gate's rules were not rebuilt" exits_with 1 grep "rules in the gate were changed" "$run_dir/n1/agent.log"

echo "== updates"
for service in three one; do
	: >"$work_dir/counts/POST"
	load_path=counted start_load $service.test "$rate" n1 n2 n3
	check "s_$service is updated $n_updates times" update_often s_$service "$n_updates"
	check_load "no request fails"
	sent=$(awk '/responses$/ { n += $2 } END { print n }' "$work_dir"/load[13])
	check "each of the $sent POSTs has arrived once" within 5 output_is "$sent" eval 'wc -l <"$work_dir/counts/POST"'
done

echo "== an upgrade of the agent and of HAProxy"
pid=$(proxy_pid n2)
"$lab_script" kill n2 agent
"$lab_script" start n2
check "a route is added" ctl n1 service update -q --http-add new.test:80 s_one
check "the new agent gives it to the old proxy" within 15 output_is 200 status_of n2 https://new.test/
check "which still runs" output_is "$pid" proxy_pid n2
touch -d yesterday "$work_dir/bin/haproxy"
check "a new HAProxy takes over" within 20 output_differs "$pid" proxy_pid n2
check "it answers" answers n2
rm "$work_dir/chatting"
check "the WebSocket has outlived all that" wait $chat_pid
check "the old proxy then ends" within 20 test ! -e "/proc/$pid/fd/0"

echo "== firewalls"
explains() { output_matches "$2" ctl n1 explain "$1"; }                             # SERVICE PATTERN
drop() { on_node "$1" nft "add table inet t; add chain inet t c { type filter hook prerouting priority -300; }; add rule inet t c $2 drop"; }
logged() { grep -h "$1" "$run_dir"/n?/agent.log; }
status_lines() { ctl n1 status --format json | grep -o "$1" | sort -u | wc -l; }
count_troubles() { logged "\"event\":\"cannot \(pass requests\|reach another node\)" | wc -l; }
check "every proxy has been reached, and has reached a task" within 15 explains s_chat 'port 82: answers on n1, n2, n3$'
check "net check passes" ctl n1 net check
check "updates and restarts have caused no trouble" output_is 0 count_troubles
drop n2 "iifname != lo tcp dport { 80, 443 }"
drop n3 "udp dport 4789"
ctl n1 net check >"$work_dir/net" 2>&1
check "net check exits with 1" test $? = 1
check "it names the closed port" grep -E '^\(proxy\) +443/tcp +n[13] +n2 +no answer' "$work_dir/net"
check "and the broken way to a task" grep -E '^s_chat +chat.test->82 +n3 +a task +no answer' "$work_dir/net"
check "a neighbor reports the closed ports" within 30 logged "can't connect to the proxy on n2"
check "n3 reports its route" within 30 logged "its proxy reaches no task of .*s_chat"
check "status shows both" within 5 output_is 2 status_lines "can't connect to the proxy\|reaches no task"
check "explain counts neither node" explains s_chat 'port 82: answers on n1$'
check "and says why not n2" explains s_chat "not on n2: n[13] can't connect to it .port 80: no answer, port 443"
check "and why not n3" explains s_chat 'the proxy on n3 reaches no task: no answer'
ctl n1 node update --label-add swarm.http.probe=off n2 >/dev/null
on_node n3 nft delete table inet t
check "a label and a repair end both" within 15 explains s_chat 'port 82: answers on n1, n2, n3$'
check "and their alerts" within 10 output_is 0 status_lines "can't connect to the proxy\|reaches no task"
check "net check passes again" ctl n1 net check
on_node n2 nft delete table inet t
ctl n1 node update --label-rm swarm.http.probe n2 >/dev/null
troubles=$(count_troubles)

echo "== failures"
check "requests succeed after kill -9 of the proxy, the agent, or both" survives_kills n2
# A task on the node that is lost has kept connections from the others.
lose() { # NODE OTHER OTHER LAB-ARGUMENT...
	local urls
	mapfile -t urls < <(yes https://three.test/ | head -n 40)
	check "$1 runs a task" within 30 output_matches "$1" nodes_of_service s_three
	fetch "$2" "${urls[@]}" >/dev/null
	"$lab_script" "${@:4}"
	start_load three.test "$rate" "$2" "$3"
	check "$1 is found to be down" within 60 node_is "$1" down "$2"
	check_load "no request fails after \"${*:4}\""
}
lose n1 n2 n3 kill n1 all
"$lab_script" start n1
check "n1 answers again" within 30 answers n1
check "and is a manager" within 30 output_matches 'reachable|leader' manager_state n1
lose n3 n1 n2 cut n3
check "dead nodes have caused no trouble" output_is "$troubles" count_troubles
finish_test
