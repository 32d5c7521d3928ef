#!/bin/bash
# Test: slow, 150 s
# Tests the limits of the proxy's self-check: a proxy that is only full, and one whose replacement does not help.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-sickprox}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/route/entry/lib.sh
. "$integration_dir/route/entry/lib.sh"

# While the file `broken` exists, a new proxy answers the agent's request with an error.
cat >"$work_dir/haproxy" <<SH
#!/bin/sh
[ ! -e $work_dir/broken ] || sed -i '/This node is ready/d' $run_dir/n1/run/http/start/haproxy.cfg
exec /usr/sbin/haproxy "\$@"
SH
chmod +x "$work_dir/haproxy"
export SWARM_AGENT_ENV="PATH=$work_dir:/usr/sbin:/usr/bin"
start_lab 1 1
check "the site is deployed" deploy_routed_site
check "the node is ready" within 10 output_is 200 readiness n1
pid=$(proxy_pid n1)

nsenter --net="/run/netns/swl-$LAB" prlimit --nofile=4096 python3 -c '
import signal, socket
clients = [socket.create_connection(("192.168.77.1", 80)) for _ in range(4020)]
for client in clients:
    client.sendall(b"GET / HTTP/1.1\r\nHost: other.test\r\n\r\n")
signal.pause()' &
background_pids+=($!)
check "idle clients fill the proxy" within 30 exits_with 28 readiness n1
check "it is not replaced" throughout 35 output_is "$pid" proxy_pid n1
kill $!

touch "$work_dir/broken"
kill -STOP "$pid"
hung_s=$SECONDS
check "a proxy that hangs is" within 30 output_differs "$pid" proxy_pid n1
echo "that took $((SECONDS - hung_s)) s"
check "if that does not help, the node does not count as answering" within 30 output_matches "n1.*test request.*500" ctl n1 http ls
check "and status says why" output_matches "test request.*500" ctl n1 status
rm "$work_dir/broken"
check "a later replacement helps" within 60 output_lacks "test request" ctl n1 http ls
check "the node is ready again" output_is 200 readiness n1
finish_test
