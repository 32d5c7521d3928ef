#!/bin/bash
# Test: functional, 130 s
# Tests exec, cp, port-forward, top and logs, from every manager to tasks on every node. Also tests access control.
set -uo pipefail
LAB=${LAB:-access}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
start_lab 4 3 # n4 is a worker

cat >"$work_dir/stack.yml" <<'YML'
services:
  web:
    image: busybox
    command: sleep 100000
    init: true
    environment: { COLOR: red }
    deploy: { replicas: 2, placement: { constraints: [node.hostname == n4] } }
  chatty:
    image: busybox
    command: sh -c 'echo begin; echo oops >&2; i=0; while sleep 0.5; do i=$$((i+1)); echo tick $$i; done'
    init: true
    deploy: { replicas: 2, placement: { constraints: [node.hostname != n3] } }
  biglog:
    image: busybox
    command: sh -c 'seq 60000 | sed "s/.*/line & of a log that is too large to fit in any of the queues/"; sleep 100000'
    init: true
    deploy: { placement: { constraints: [node.hostname == n4] } }
  server:
    image: busybox
    command: sh -c 'httpd -p 80 -h /tmp; exec nc -ll -p 81 -e wc -c'
    init: true
    deploy: { placement: { constraints: [node.hostname == n4] } }
  all:
    image: busybox
    command: sleep 100000
    init: true
    deploy: { mode: global }
YML
check "the stack is deployed" ctl n1 stack deploy -c "$work_dir/stack.yml" s

in_terminal() { # SCRIPT NODE ARGS...: runs swarmctl in a terminal; SCRIPT tells drive_terminal.py what to type
	local script=$1
	shift
	timeout "$(scaled_time_limit 60)" python3 "$integration_dir/drive_terminal.py" "$script" "$lab_script" ctl "$@"
}
find_pids() { pgrep -f "^$1"; } # PATTERN: lists the processes on this host whose command line matches
count_processes() { find_pids "$1" | wc -l; }

echo "== exec"
for m in n1 n2 n3; do
	check "'exec' from $m reaches a task on the worker" output_is "red" ctl $m exec s_web.1 sh -c 'echo $COLOR'
done
check "'exec' accepts a service name" output_is "red" ctl n1 exec s_web sh -c 'echo $COLOR'
check "'exec' accepts a task ID" \
	output_is "red" ctl n1 exec "$(ctl n1 service ps s_web -q | head -n 1)" sh -c 'echo $COLOR'
global_hostname_on() { # NODE: the first 12 digits of a container's ID are those of its task's ID, in hexadecimal
	ctl n1 service ps s_all --no-trunc --format '{{.Node}} {{.ID}}' | awk -v n="$1" '$1 == n { print $2; exit }' |
		python3 -c 'print(f"{int(input(), 36):016x}"[:12])'
}
for n in n1 n2 n3 n4; do
	check "'exec' reaches a global service's task on $n" \
		output_is "$(global_hostname_on $n)" ctl n2 exec s_all.$n hostname
done
check "the command's exit status is passed on" exits_with 7 ctl n1 exec s_web.1 sh -c 'exit 7'
check "a command killed by signal N gives status 128 + N" exits_with 143 ctl n1 exec s_web.1 sh -c 'kill -TERM $$'
check "stdout carries only the command's stdout" \
	output_is "out" sh -c "LAB=$LAB $lab_script ctl n1 exec s_web.1 sh -c 'echo out; echo err >&2' 2>/dev/null"
check "stderr carries only the command's stderr" \
	output_is "err" sh -c "LAB=$LAB $lab_script ctl n1 exec s_web.1 sh -c 'echo out; echo err >&2' 2>&1 >/dev/null"
check "-e, -u and -w are applied" \
	output_is "blue 65534 /tmp" ctl n3 exec -e COLOR=blue -u 65534 -w /tmp s_web.1 sh -c 'echo $COLOR $(id -u) $(pwd)'
head -c 3000000 /dev/urandom >"$work_dir/data"
check "3 MB of data passes through stdin and stdout intact" \
	output_is "$(sha256sum <"$work_dir/data")" sh -c "LAB=$LAB $lab_script ctl n2 exec -i s_web.2 cat <$work_dir/data | sha256sum"
# Runs exec -i, and then prints True if standard input is still in blocking mode.
stdin_is_blocking_after_exec() { ctl n2 exec -i s_web.2 true && python3 -c 'import os; print(os.get_blocking(0))'; }
check "'exec' leaves standard input in blocking mode" output_is True eval 'echo | stdin_is_blocking_after_exec'
check "input from a file reaches EOF" \
	output_is "3000000" sh -c "LAB=$LAB $lab_script ctl n2 exec -i s_web.2 wc -c <$work_dir/data"
check "input is ignored without -i, with a warning" \
	output_is "warning: standard input was not passed to the command; for that, use -i" ctl n2 exec s_web.2 cat <"$work_dir/data"
check "a missing command gives status 127" exits_with 127 ctl n1 exec s_web.1 nosuch
check "the error names the command" output_matches 'nosuch.* not found' ctl n1 exec s_web.1 nosuch
check "an unknown task is reported" output_matches 'no such task: nosuch' ctl n1 exec nosuch true
check "an unknown user is reported" output_matches 'user "nosuch" is not in' ctl n1 exec -u nosuch s_web.1 true
mkdir "$work_dir/home"
remote_ctl() { # runs swarmctl as a remote operator
	on_node n4 env HOME="$work_dir/home" "$(cat "$run_dir/bin")/swarmctl" "$@"
}
check "an operator's context is issued" ctl n1 operator create joe -o "$work_dir/joe.ctx"
check "the context is imported" remote_ctl context import "$work_dir/joe.ctx"
check "a remote operator can use exec" output_is red remote_ctl --context joe exec s_web.1 sh -c 'echo $COLOR'
check "a worker's local socket refuses exec" output_matches "not a manager|context" ctl n4 exec s_web.1 true

echo "== exec with a terminal"
check "Ctrl-C and resizing work in a shell" exits_with 5 in_terminal 'expect #
	type tty; stty size\n
	expect /dev/pts/
	expect 24 80
	size 40 100
	type sh -c "echo \$TERM is set; exec sleep 50"\n
	expect xterm is set
	type \x03
	expect #
	type stty size\n
	expect 40 100
	type exit 5\n' n2 exec -it s_web.1 sh
check "the shell exits on EOF" exits_with 0 in_terminal 'expect #
	type \x04' n1 exec -it s_web.1 sh
check "-t provides a terminal even without -i" output_matches "/dev/pts/" ctl n1 exec -t s_web.1 tty

echo "== how exec ends"
check "'exec -d' returns at once" exits_with 0 ctl n1 exec -d s_web.1 sleep 7262
check "the detached command keeps running" within 5 output_is 1 count_processes "sleep 7262$"
ctl n1 exec s_web.1 sleep 7261 &
check "a command is running" within 30 output_is 1 count_processes "sleep 7261$"
kill $(find_pids ".*swarmctl --run-dir $run_dir/n1/run exec s_web.1 sleep 7261")
check "the command ends when 'swarmctl exec' is killed" within 10 output_is 0 count_processes "sleep 7261$"
ctl n1 exec s_web.2 sleep 7263 >"$work_dir/exec_output" 2>&1 &
caller_pid=$!
check "a command is running in a task" within 30 output_is 1 count_processes "sleep 7263$"
ctl n1 service scale -d s_web=1 >/dev/null
check "'exec' returns when the task ends" within 20 test ! -e /proc/$caller_pid
check "'exec' reports that the task has ended" grep -q "task .* ended on node n4" "$work_dir/exec_output"
check "'exec' is refused for a task that has ended" \
	output_matches "no task matching s_web.2|has ended" ctl n1 exec s_web.2 true

echo "== cp"
mkdir -p "$work_dir/tree/deep/inner" "$work_dir/local"
echo one >"$work_dir/tree/one"
cp "$work_dir/data" "$work_dir/tree/deep/inner/data"
ln -s ../one "$work_dir/tree/deep/link"
ln "$work_dir/tree/one" "$work_dir/tree/deep/hardlink"
chmod 751 "$work_dir/tree/deep"
chmod 4755 "$work_dir/tree/one"
check "a directory is copied into a task" ctl n2 cp "$work_dir/tree" s_web.1:/tmp
check "contents, links and modes are preserved" \
	output_is "$(cd "$work_dir/tree" && echo $(sha256sum deep/inner/data one)) ../one 751 4755" ctl n1 exec -w /tmp/tree s_web.1 sh -c 'echo $(sha256sum deep/inner/data one) $(readlink deep/link) $(stat -c %a deep) $(stat -c %a one)'
check "the directory is copied back out through another manager" ctl n3 cp s_web.1:/tmp/tree "$work_dir/local"
check "the contents are unchanged" diff -r --no-dereference "$work_dir/tree" "$work_dir/local/tree"
check "modes are preserved" output_is "751" stat -c %a "$work_dir/local/tree/deep"
check "a directory is copied under a new name" ctl n1 cp s_web.1:/tmp/tree "$work_dir/local/new"
check "the copy matches the original" diff -r --no-dereference "$work_dir/tree" "$work_dir/local/new"
check "a trailing /. copies only a directory's contents" ctl n1 cp s_web.1:/tmp/tree/deep/. "$work_dir/local"
check "the contents have arrived in the destination directory" \
	diff -r --no-dereference "$work_dir/tree/deep/inner" "$work_dir/local/inner"
check "a file is copied under another name" ctl n1 cp "$work_dir/data" s_web.1:/tmp/other
check "the copy matches the original" \
	output_is "$(sha256sum <"$work_dir/data")" sh -c "LAB=$LAB $lab_script ctl n1 cp s_web.1:/tmp/other - | tar -xO | sha256sum"
check "'cp' reads from standard input" sh -c "tar -C $work_dir -c tree | LAB=$LAB $lab_script ctl n1 cp - s_web.1:/var"
check "the file has arrived" output_is one ctl n1 exec s_web.1 cat /var/tree/one
check "a missing source is reported" output_matches "/nosuch: No such file" ctl n1 cp s_web.1:/nosuch "$work_dir/local"
check "nothing was created" test ! -e "$work_dir/local/nosuch"
check "a missing destination directory is reported" \
	output_matches "/nosuch: No such file" ctl n1 cp "$work_dir/data" s_web.1:/nosuch/x
check "a directory can't overwrite a file" output_matches "is a file" ctl n1 cp "$work_dir/tree" s_web.1:/tmp/other
# A symbolic link in the container is resolved within the container, never on the host.
echo host >"$work_dir/secret"
ctl n1 exec s_web.1 sh -c "mkdir -p $work_dir && ln -s $work_dir/secret /tmp/escape && ln -s $work_dir /tmp/outside && ln -s ../../../../../../../../.. /tmp/up"
check "'cp -L' does not follow a link to a file on the host" \
	output_matches "No such file" ctl n1 cp -L s_web.1:/tmp/escape "$work_dir/local/escaped"
check "a file is copied through a link whose target also exists on the host" \
	ctl n1 cp "$work_dir/data" s_web.1:/tmp/outside/written
check "nothing was written on the host" test ! -e "$work_dir/written"
check "a link that points above the root resolves to the container's root" \
	sh -c "LAB=$LAB $lab_script ctl n1 cp s_web.1:/tmp/up/bin - | tar -t | grep -q '^bin/'"
# A malicious tar stream is refused.
python3 - "$work_dir/evil.tar" <<'PY'
import io, sys, tarfile
t = tarfile.open(sys.argv[1], "w")
d = tarfile.TarInfo("top"); d.type = tarfile.DIRTYPE; d.mode = 0o755; t.addfile(d)
l = tarfile.TarInfo("top/l"); l.type = tarfile.SYMTYPE; l.linkname = "/tmp"; t.addfile(l)
f = tarfile.TarInfo("top/l/evil-cp"); f.size = 4; t.addfile(f, io.BytesIO(b"evil"))
t.close()
PY
check "an archive may not create a symlink and then write through it" \
	output_matches "symlink" sh -c "LAB=$LAB $lab_script ctl n1 cp - s_web.1:/mnt <$work_dir/evil.tar"
check "nothing was written through the link" ctl n1 exec s_web.1 test ! -e /tmp/evil-cp

echo "== port-forward"
check "a file is copied into the server's task" within 10 ctl n1 cp "$work_dir/data" s_server:/tmp/data
ctl n2 port-forward s_server 18080:80 127.0.0.1:18081:81 18082:9 >"$work_dir/forward" 2>&1 &
check "port-forward is listening" within 10 grep -q "127.0.0.1:18082 -> port 9" "$work_dir/forward"
fetch() { on_node n2 curl -sSf --noproxy '*' -m 120 "$1"; }
check "3 MB of data passes through intact" \
	output_is "$(sha256sum <"$work_dir/data")" sh -c "$(declare -f fetch on_node); lab_script=$lab_script LAB=$LAB; fetch http://127.0.0.1:18080/data | sha256sum"
# send_bytes PORT BYTES: sends that many bytes, half-closes the connection, and prints the reply
send_bytes() {
	on_node n2 python3 -c 'import socket, sys
s = socket.create_connection(("127.0.0.1", int(sys.argv[1])), 20)
r = b""
try:
    s.sendall(b"x" * int(sys.argv[2])); s.shutdown(socket.SHUT_WR)
    while d := s.recv(65536): r += d
except OSError: pass # closed by the other end
print(r.decode().strip())' "$1" "$2"
}
check "the reply arrives after a half-close" output_is 2000000 send_bytes 18081 2000000
# The next check opens eight connections at once. They go to httpd, whose listen backlog is 9, rather than to nc, whose
# backlog is only 2. The kernel may reset connections that overflow the backlog.
ctl n1 exec s_server sh -c 'for i in $(seq 8); do seq ${i}000 >/tmp/$i; done'
fetch_eight() {
	local i
	for i in $(seq 8); do fetch "http://127.0.0.1:18080/$i" | cmp - <(seq "${i}000") && echo "$i" & done
	wait
}
check "eight concurrent connections each get their own data" output_is "$(seq 8)" eval 'fetch_eight | sort'
check "a connection is closed if nothing is listening on the task's port" output_is "" send_bytes 18082 1
check "port-forward reports the refused connection" \
	within 10 grep -q "failed to connect to 127.0.0.1:9 in task .*refused" "$work_dir/forward"
kill $(find_pids ".*swarmctl --run-dir $run_dir/n2/run port-forward")
check "port-forward exits on SIGTERM" \
	within 10 output_is 0 count_processes ".*swarmctl --run-dir $run_dir/n2/run port-forward"

echo "== top"
check "a busy task starts" ctl n1 service create -q --init --name s_busy --constraint node.hostname==n4 \
	--limit-memory 100M --limit-cpu 0.25 busybox sh -c 'dd if=/dev/zero of=/dev/shm/fill bs=1M count=30; while :; do :; done'
run_top() { ctl n3 top --format '{{.Name}} {{.Node}} {{.CPUPerc}} {{.MemUsage}} {{.NetIO}} {{.PIDs}}' "$@"; }
check "'top' shows about 25% for a task that is limited to a quarter of a CPU" \
	within 10 output_matches "^s_busy.1 n4 ([12][0-9]|3[0-5])\.[0-9]+% (3[0-9]|4[0-5])" run_top s_busy
check "the task's memory limit is shown" output_matches "/ (105MB|100M)" run_top s_busy
check "the busiest task comes first" \
	within 10 output_is "s_busy.1" sh -c "LAB=$LAB $lab_script ctl n1 top --format '{{.Name}}' | head -n 1"
check "the busy task is removed" ctl n1 service rm s_busy
check "a task downloads 3 MB" ctl n1 exec s_chatty.1 wget -q -O /dev/null http://server/data
check "'top' shows that the server has sent 3 MB" \
	output_matches "^s_server.1 n4 .* / 3(\.[0-9]+)?MB [0-9]+$" run_top s_server
check "'top' can select a stack's tasks" output_matches "s_all n1" run_top s
check "'top' can select a node's tasks" output_matches "^s_server.1 n4 " run_top n4
check "the tasks of other nodes are then left out" output_lacks " n[123] " run_top n4
check "the table has the expected columns" \
	output_matches "^NAME +NODE +CPU % +MEM / LIMIT +MEM % +NET IN / OUT +PIDS" ctl n1 top

echo "== logs"
check "a service's logs are shown" output_matches "s_chatty.1.*@n.*begin" ctl n1 service logs s_chatty
check "the tasks' stderr goes to stderr" \
	output_is 2 sh -c "LAB=$LAB $lab_script ctl n2 logs s_chatty 2>&1 >/dev/null | grep -c \"s_chatty.*oops\""
check "another manager serves a stack's logs" output_matches "line 1 of" ctl n2 stack logs s
check "--tail applies to all tasks together" \
	output_is "1" sh -c "LAB=$LAB $lab_script ctl n1 logs --tail 1 --raw s_chatty 2>/dev/null | grep -c tick"
check "--timestamps adds the time" output_matches "^20..-..-..T.*begin" ctl n1 logs -t s_chatty
check "--since omits older lines" output_lacks "begin" ctl n1 logs --since 1s s_chatty
check "a 4 MB log arrives in full" \
	output_is "60000" sh -c "LAB=$LAB $lab_script ctl n3 logs --raw s_biglog | grep -c '^line .* queues$'"
check "a slow reader gets the whole log" \
	output_is "60000" \
	sh -c "LAB=$LAB $lab_script ctl n3 logs --raw s_biglog | { sleep 2; grep -c '^line .* queues$'; }"
ctl n2 stack logs -f --tail 0 s >"$work_dir/follow" 2>&1 &
check "-f shows new output" within 10 grep -q tick "$work_dir/follow"
ctl n1 service scale -d s_chatty=3 >/dev/null
check "-f shows tasks that start later, from their first line" within 20 grep -q "s_chatty.3.*begin" "$work_dir/follow"

echo "== a node is cut off"
"$lab_script" cut n4
check "'logs' succeeds although the task's node is unreachable" exits_with 0 ctl n1 logs s_biglog
check "n4 is down" within 20 node_is n4 down
check "'exec' reports that the node is down" output_matches "on node n4, which is down" \
	ctl n2 exec "$(ctl n1 service ps s_all --no-trunc --format '{{.Node}} {{.ID}}' |
	awk '$1 == "n4" { print $2; exit }')" true
check "'top' also reports that the node is down" output_matches "^node n4 is down" ctl n2 top
check "'logs' reports that the node is down" \
	output_matches "node n4 is down: the logs of 1 task are missing" ctl n1 logs s_biglog
check "the 'logs -f' that was started earlier reports the missing logs too" \
	within 10 grep -q "node n4 .*: the logs of .* missing" "$work_dir/follow"
lines_before=$(wc -l <"$work_dir/follow")
has_more_lines() { [ "$(wc -l <"$work_dir/follow")" -gt $((lines_before + 10)) ]; }
check "'logs -f' continues with the other nodes" within 10 has_more_lines
"$lab_script" heal
check "n4 is back" within 30 node_is n4 ready
ctl n1 service update --force s_biglog -d >/dev/null
check "'logs -f' shows the node's new tasks" within 30 grep -q "s_biglog.*@n4.*line 60000 of" "$work_dir/follow"
kill $(find_pids ".*swarmctl --run-dir $run_dir/n2/run stack logs -f")

echo "== who may call an agent"
state_root=/var/lib/swarm-lab/$LAB
for n in n3 n4; do mkdir "$work_dir/$n" && cp "$state_root/$n"/identity/*.pem "$work_dir/$n/"; done
printf '\0\0\0\0\0' >"$work_dir/empty_request" # a message without fields
printf '\0\0\0\0\06\012\04none' >"$work_dir/image_request" # a request for the image "none"
# call_method CERT_OWNER METHOD REQUEST_FILE [HEADER...]: calls n1's agent with the certificate of the node CERT_OWNER,
# and prints the gRPC status.
# Status 7 (PERMISSION_DENIED) means that the caller was rejected. The requests are deliberately invalid, so a caller
# that is accepted gets status 3 (INVALID_ARGUMENT) or 5 (NOT_FOUND).
# The call is retried if curl exits with 92, which happens when the answer arrives before the request is complete.
call_method() {
	local cert_owner=$1 method=$2 request_file=$3 headers=() try rc
	shift 3
	for header; do headers+=(-H "$header"); done
	for try in 1 2 3 4 5 6 7 8; do
		on_node n2 curl -sk -m 30 --http2 --cert "$work_dir/$cert_owner/cert.pem" \
			--key "$work_dir/$cert_owner/key.pem" -X POST \
			-H 'content-type: application/grpc' -H 'te: trailers' "${headers[@]}" \
			--data-binary "@$work_dir/$request_file" \
			-o /dev/null -D "$work_dir/headers" "https://192.168.77.1:2378/swarm.v1.$method"
		rc=$?
		[ $rc = 92 ] || break
	done
	tr -d '\r' <"$work_dir/headers" | awk -v rc=$rc 'tolower($1) == "grpc-status:" { print $2; found = 1 }
		END { if (!found) print "refused, curl exit status " rc }'
	: >"$work_dir/headers"
}
operator_headers=('swarm-forwarded: 1' 'swarm-role: operator' 'swarm-caller: joe')
check "a node may ask for an image" output_is 5 call_method n4 Peer/Image image_request
check "a worker may not ask for logs" output_is 7 call_method n4 Peer/Logs empty_request
check "a worker may not ask for resource usage" output_is 7 call_method n4 Peer/Usage empty_request
check "a worker may not run commands" output_is 7 call_method n4 Control/Exec empty_request
check "a worker may not run commands on behalf of an operator" \
	output_is 7 call_method n4 Control/Exec empty_request "${operator_headers[@]}"
check "a manager may not run commands on its own behalf" output_is 7 call_method n3 Control/Exec empty_request
check "a manager may forward an operator's command" \
	output_is 3 call_method n3 Control/Exec empty_request "${operator_headers[@]}"
check "a manager is demoted" ctl n1 node demote n3
check "the demoted manager's old certificate can't forward calls" \
	within 10 output_is 7 call_method n3 Control/Exec empty_request "${operator_headers[@]}"
check "the demoted manager's old certificate can't request logs" \
	output_is 7 call_method n3 Peer/Logs empty_request
check "the demoted manager is still accepted as a node" output_is 5 call_method n3 Peer/Image image_request
check "'exec' still reaches tasks on that node" \
	output_is "$(global_hostname_on n3)" ctl n2 exec s_all.n3 hostname
"$lab_script" kill n4 all
check "a node is removed" ctl n1 node rm --force n4
check "the removed node's certificate is refused" \
	within 10 output_matches ^refused call_method n4 Peer/Image image_request
"$lab_script" kill n1 agent
"$lab_script" start n1
check "the certificate is still refused after the agent restarts" \
	within 15 output_matches ^refused call_method n4 Peer/Image image_request
check "the restarted agent accepts another node's certificate" \
	within 15 output_is 5 call_method n3 Peer/Image image_request
check "'exec' works again" within 15 output_is hello ctl n2 exec s_all.n1 echo hello
finish_test
