#!/bin/bash
# Test: functional, 80 s
# Tests the entry hook against a mock provider, the readiness URL, and the replacement of a sick proxy.
# entry_faults.sh and entry_gaps.sh have the slower cases.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-entry}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/route/entry/lib.sh
. "$integration_dir/route/entry/lib.sh"

loopback() { on_node "$1" ip -o addr show dev lo; }

start_lab 2 1
check "a site has only a published port" deploy_site 'deploy: { placement: { constraints: [node.hostname==n1] } }'
check "without routes, a file tells keepalived that the node is ready" within 10 test -e "$run_dir/n2/run/ready-without-routes"

echo "== the settings"
check "the hook must exist" output_matches "ops_move, does not exist" not ctl n1 update --entry-hook ops_move
check "it is deployed" deploy_hook
check "an address in the nodes' subnet is refused" output_matches "use keepalived" not ctl n1 update --entry-address 192.168.77.99
ctl n1 node update --label-add swarm.entry=off n2 >/dev/null
echo fail >"$work_dir/mode"
check "one manager earns a warning" output_matches "fewer than three managers" \
	ctl n1 update --entry-hook ops_move --entry-address $address --entry-address 2001:db8::9
check "status names a hook that fails" within 30 output_matches "On n1, the entry hook failed .*service logs ops_move" ctl n1 status
rm "$work_dir/mode"
check "it is tried again" within 60 output_is n1 entry_node
check "status names the entry node" within 10 status_agrees
check "the published port answers at the address" within 10 visit 8080
check "an IPv6 address is never a source" within 10 output_matches "2001:db8::9/128 .*deprecated" loopback n2
check "nor is an IPv4 address" output_matches "$address/32 scope host lo:entry" loopback n2

echo "== a move"
ctl n1 node update --label-rm swarm.entry n2 >/dev/null
check "a candidate fetches the hook's image beforehand" within 30 has_hook_image n2
check "the site gets a route" deploy_routed_site 'deploy: { placement: { constraints: [node.hostname==n1] } }'
check "the file is gone" within 10 test ! -e "$run_dir/n2/run/ready-without-routes"
check "images are pruned" ctl n2 image prune -af
check "but not the hook's" has_hook_image n2
ctl n1 node update --label-add swarm.entry=off n1 >/dev/null
check "the label moves the visitors" within 30 output_matches "The entry node is n2" ctl n1 http ls
ctl n1 node update --label-rm swarm.entry n1 >/dev/null
check "the route answers there" within 10 visit
check "n1 is ready" within 10 output_is 200 readiness n1
check "a visit to n1 follows" fetch n1 http://app.test/later
check "the visit is logged" within 10 output_matches /later ctl n1 http logs
check "the question is not" output_lacks well-known ctl n1 http logs

echo "== one proxy hangs, as does the file of its log, and the other gives errors"
log=/var/lib/swarm-lab/$LAB/n1/http-log/1
rm "$log" && mkfifo "$log"
check "the log holds up no request" fetch n1 http://app.test/
ctl n1 update --entry-pause on >/dev/null 2>&1 # or the order of the repairs might move the entry
hung=$(proxy_pid n1) broken=$(proxy_pid n2)
kill -STOP "$hung"
echo 'clear map routes' | socat - "unix:$run_dir/n2/run/http/admin.sock" >/dev/null
check "the first is replaced" within 30 output_differs "$hung" proxy_pid n1
check "so is the second" within 30 output_differs "$broken" proxy_pid n2
check "both answer again" within 10 eval 'visit && fetch n1 http://app.test/ -f'
check "status lists the incidents" within 10 output_matches "n1 has replaced its proxy \(and 1 more" ctl n1 status
ctl n1 update --entry-pause off --http-ports 81,444 >/dev/null 2>&1
check "the log does not keep the proxy from changing its ports" within 20 fetch n1 http://app.test:81/ -f -m 3

echo "== a shutdown"
check "the entry node stops its tasks" ctl n2 host stop-tasks
check "the visitors are moved" within 10 output_is n1 entry_node
check "it is not ready" output_is 503 status_of n2 http://any.test:81/.well-known/swarm/ready
check "but still serves" fetch n2 http://app.test:81/ -f
check "the settings are taken back" ctl n1 update --entry-hook '' --entry-address ''
check "the addresses are removed" within 10 output_lacks "$address|2001:db8" loopback n1
finish_test
