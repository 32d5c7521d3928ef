#!/bin/bash
# Test: timing, 5 s
# A task gets time to accept its queued connections before it is stopped, and no more than it needs.
set -uo pipefail
LAB=${LAB:-acceptq}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

# queue.py PID TIMEOUT_MS runs in the task's network namespace, so the agent treats its sockets as the task's. PID is
# the task's main process. The script prints one line after each of these steps:
# 1. It connects to its own listening socket, and leaves the connection in the accept queue.
# 2. It waits for a line of input, which means that the service was scaled down, and checks that the task still runs.
# 3. It accepts the connection, and waits up to TIMEOUT_MS for the task to exit.
cat >"$work_dir/queue.py" <<'PY'
import socket, sys, time
def task_is_alive():
    try:
        return open("/proc/%s/stat" % sys.argv[1]).read().rsplit(")", 1)[1].split()[0] != "Z"
    except OSError:
        return False
def report(state):
    print(state, flush=True)
s = socket.socket()
s.bind(("127.0.0.1", 7777))
s.listen(5)
c = socket.create_connection(("127.0.0.1", 7777))
connected_at = time.monotonic()
report("queued")
sys.stdin.readline()
time.sleep(0.4)  # the task must not be stopped during this time
# The agent delays the stop by at most one second. On a busy machine, that second may already be over.
report("not stopped early" if task_is_alive() or time.monotonic() - connected_at >= 1 else "stopped early")
s.accept()
deadline = time.monotonic() + int(sys.argv[2]) / 1000
while task_is_alive() and time.monotonic() < deadline:
    time.sleep(0.01)
report("alive" if task_is_alive() else "dead")
PY

start_lab 1 1
check "a network is created" ctl n1 network create net
check "a service with one task is created" \
	ctl n1 service create -q --name listener --network net --update-monitor 0s \
	busybox sh -c 'trap "exit 0" TERM; sleep 100000 & wait'
task_pid=$(list_containers n1 | grep -F "$(ctl n1 service ps listener -q --no-trunc | head -n 1)" | awk '{ print $2 }')
netns=$(task_netns n1 listener)
coproc QUEUE { on_node n1 nsenter --net="$netns" python3 "$work_dir/queue.py" "$task_pid" "$(scaled_time_limit 500)"; }
# Duplicate the coprocess's descriptors, because bash closes the originals when the coprocess ends.
exec {queue_in}>&"${QUEUE[1]}" {queue_out}<&"${QUEUE[0]}"
next_report() { read -r -t 60 line <&"$queue_out" && echo "$line"; }
check "a connection waits in the task's accept queue" output_is queued next_report
ctl n1 service scale -d listener=0 >/dev/null
echo >&"$queue_in"
check "the task is not stopped before it accepts the connection" output_is "not stopped early" next_report
check "the task is stopped promptly afterward" output_is dead next_report
finish_test
