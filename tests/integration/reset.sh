#!/bin/bash
# Test: functional, 30 s
# When a node dies, the clients of its tasks get a TCP reset instead of hanging, whether they use an overlay network or
# a published port.
set -uo pipefail
LAB=${LAB:-reset}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

cat >"$work_dir/wait.py" <<'PY'
"""wait.py HOST PORT: connects, prints "open", and later prints how the connection ended and after how many seconds."""
import socket
import sys
import time

s = socket.create_connection((sys.argv[1], int(sys.argv[2])), 30)
print("open", flush=True)
start_time = time.monotonic()
s.settimeout(300)
try:
    outcome = "answered" if s.recv(1) else "closed"
except OSError as e:
    outcome = type(e).__name__
print(outcome, int(time.monotonic() - start_time), flush=True)
PY
# Opens a connection in the background, and keeps it open.
hold_connection() { # DESCRIPTION HOST PORT COMMAND...: COMMAND is a prefix that enters the client's namespace
	"${@:4}" python3 "$work_dir/wait.py" "$2" "$3" >"$work_dir/$1" 2>&1 &
	background_pids+=($!)
	check "a connection is opened $1" within 10 output_matches open cat "$work_dir/$1"
}

start_lab 3 1
ctl n1 network create -d overlay net >/dev/null
check "a server starts" ctl n1 service create -q --name web --network net --publish 7000:7000 \
	--constraint node.hostname==n3 busybox httpd -f -p 7000
check "a client starts on the same network" ctl n1 service create -q --name client --network net --constraint node.hostname==n2 busybox sleep 1000
client_ns=$(task_netns n2 client)
vip=$(on_node n2 nsenter --net="$client_ns" busybox nslookup -type=a web 127.0.0.11 2>/dev/null | awk '/^Address:/ { a = $2 } END { print a }')
hold_connection "over the overlay" "$vip" 7000 on_node n2 nsenter --net="$client_ns"
hold_connection "through a published port on another node" 192.168.77.2 7000 nsenter --net="/run/netns/swl-$LAB"
"$lab_script" kill n3 all
for description in "over the overlay" "through a published port on another node"; do
	check "the connection $description is reset after the server's node dies" \
		within 30 output_matches ConnectionResetError cat "$work_dir/$description"
done
finish_test
