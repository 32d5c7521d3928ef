#!/bin/bash
# Tests exec, cp, port-forward, top and logs, from every manager to tasks on every node. Also tests access control.
set -uo pipefail
LAB=${LAB:-iaccess}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
start_lab 4 3 # n4 is a worker

cat >"$work/stack.yml" <<'YML'
services:
  web:
    image: busybox
    command: sleep 100000
    init: true
    environment: { COLOR: red }
    deploy: { replicas: 2, placement: { constraints: [node.hostname == n4] } }
  chatty:
    image: busybox
    command: sh -c 'echo begin; echo oops >&2; i=0; while sleep 0.2; do i=$$((i+1)); echo tick $$i; done'
    init: true
    deploy: { replicas: 2, placement: { constraints: [node.hostname != n3] } }
  biglog:
    image: busybox
    command: sh -c 'i=0; while [ $$i -lt 60000 ]; do i=$$((i+1)); echo "line $$i of a log that is larger than every queue on its way"; done; sleep 100000'
    init: true
    deploy: { placement: { constraints: [node.hostname == n4] } }
  server:
    image: busybox
    command: sh -c 'httpd -p 80 -h /tmp; exec nc -ll -p 81 -e wc -c'
    init: true
    deploy: { placement: { constraints: [node.hostname == n4] } }
  busy:
    image: busybox
    command: sh -c 'dd if=/dev/zero of=/dev/shm/fill bs=1M count=30; while :; do :; done'
    init: true
    deploy:
      placement: { constraints: [node.hostname == n4] }
      resources: { limits: { memory: 100M, cpus: "0.25" } }
  all:
    image: busybox
    command: sleep 100000
    init: true
    deploy: { mode: global }
YML
check "the stack is deployed" ctl n1 stack deploy -c "$work/stack.yml" s

# exits_with STATUS COMMAND...: succeeds if the command exits with that status
exits_with() {
	local expected=$1 status
	shift
	"$@"
	status=$?
	[ $status = "$expected" ] || { echo "expected status $expected, got $status"; return 1; }
}
in_terminal() { # SCRIPT NODE ARGS...: runs swarmctl in its own terminal, where typist.py types SCRIPT
	local script=$1
	shift
	timeout "$(scaled_time_limit 60)" python3 "$here/typist.py" "$script" "$lab" ctl "$@"
}
find_pids() { # PATTERN: lists the processes on this host whose command line matches
	local p
	for p in /proc/[0-9]*; do
		{ tr '\0' ' ' <"$p/cmdline"; } 2>/dev/null | grep -qE -- "^$1" && echo "${p#/proc/}"
	done
	true
}
count_processes() { find_pids "$1" | wc -l; }

echo "== exec"
for m in n1 n2 n3; do
	check "exec from $m reaches a task on the worker" is "red" ctl $m exec s_web.1 sh -c 'echo $COLOR'
done
check "exec accepts a service name" is "red" ctl n1 exec s_web sh -c 'echo $COLOR'
check "exec accepts a task ID" is "red" ctl n1 exec "$(ctl n1 service ps s_web -q | head -n 1)" sh -c 'echo $COLOR'
for n in n1 n2 n3 n4; do
	check "exec reaches a global service's task on $n" says "^$(ctl n1 service ps s_all --no-trunc --format '{{.Node}} {{.ID}}' | awk -v n=$n '$1 == n { print $2 }' | cut -c1-6)" ctl n2 exec s_all.$n hostname
done
check "the command's exit status is passed on" exits_with 7 ctl n1 exec s_web.1 sh -c 'exit 7'
check "a command killed by signal N gives status 128 + N" exits_with 143 ctl n1 exec s_web.1 sh -c 'kill -TERM $$'
check "stdout is separate from stderr" is "out" sh -c "LAB=$LAB $lab ctl n1 exec s_web.1 sh -c 'echo out; echo err >&2' 2>/dev/null"
check "stderr is separate from stdout" is "err" sh -c "LAB=$LAB $lab ctl n1 exec s_web.1 sh -c 'echo out; echo err >&2' 2>&1 >/dev/null"
check "-e, -u and -w are applied" is "blue 65534 /tmp" ctl n3 exec -e COLOR=blue -u 65534 -w /tmp s_web.1 sh -c 'echo $COLOR $(id -u) $(pwd)'
head -c 3000000 /dev/urandom >"$work/data"
check "3 MB pass through stdin and stdout intact" is "$(sha256sum <"$work/data")" sh -c "LAB=$LAB $lab ctl n2 exec -i s_web.2 cat <$work/data | sha256sum"
# Runs exec -i, and then prints True if standard input is still in blocking mode.
stdin_mode_after_exec() { ctl n2 exec -i s_web.2 true && python3 -c 'import os; print(os.get_blocking(0))'; }
check "exec leaves standard input in blocking mode" is True eval 'echo | stdin_mode_after_exec'
check "input from a file reaches EOF" is "3000000" sh -c "LAB=$LAB $lab ctl n2 exec -i s_web.2 wc -c <$work/data"
check "input is ignored without -i" is "" sh -c "echo no | LAB=$LAB $lab ctl n2 exec s_web.2 cat"
check "a missing command gives status 127" exits_with 127 ctl n1 exec s_web.1 nosuch
check "the error names the command" says 'nosuch.* not found' ctl n1 exec s_web.1 nosuch
check "an unknown task is reported" says 'no such task: nosuch' ctl n1 exec nosuch true
check "an unknown slot is reported" says 'has no task s_web.9' ctl n1 exec s_web.9 true
check "an unknown user is reported" says 'user "nosuch" is not in' ctl n1 exec -u nosuch s_web.1 true
mkdir "$work/home"
remote_ctl() { on n4 env HOME="$work/home" "$(cat "$run/bin")/swarmctl" "$@"; } # runs swarmctl as a remote operator
check "an operator's context is issued" ctl n1 operator issue joe -o "$work/joe.ctx"
check "the context is imported" remote_ctl context import "$work/joe.ctx"
check "a remote operator can use exec" is red remote_ctl --context joe exec s_web.1 sh -c 'echo $COLOR'
check "a worker's local socket refuses exec" says "not a manager|context" ctl n4 exec s_web.1 true

echo "== exec with a terminal"
check "job control and resizing work in a shell" exits_with 5 in_terminal 'expect #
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
check "-t provides a terminal even without -i" says "/dev/pts/" ctl n1 exec -t s_web.1 tty

echo "== how exec ends"
check "exec -d returns at once" exits_with 0 ctl n1 exec -d s_web.1 sleep 7262
check "the detached command keeps running" within 5 is 1 count_processes "sleep 7262 $"
ctl n1 exec s_web.1 sleep 7261 &
check "a command runs" within 30 is 1 count_processes "sleep 7261 $"
kill $(find_pids ".*swarmctl --run-dir $run/n1/run exec s_web.1 sleep 7261")
check "the command ends when swarmctl exec is killed" within 10 is 0 count_processes "sleep 7261 $"
ctl n1 exec s_web.2 sleep 7263 >"$work/ended" 2>&1 &
caller_pid=$!
check "a command runs in a task" within 30 is 1 count_processes "sleep 7263 $"
ctl n1 service scale -d s_web=1 >/dev/null
check "exec returns when the task ends" within 20 not kill -0 $caller_pid
check "exec reports that the task has ended" grep -q "task .* ended on node n4" "$work/ended"
check "exec is refused for a task that has ended" says "has no task s_web.2|has ended" ctl n1 exec s_web.2 true

echo "== cp"
mkdir -p "$work/tree/deep/inner" "$work/local"
echo one >"$work/tree/one"
cp "$work/data" "$work/tree/deep/inner/data"
ln -s ../one "$work/tree/deep/link"
ln "$work/tree/one" "$work/tree/deep/hardlink"
chmod 751 "$work/tree/deep"
chmod 4755 "$work/tree/one"
check "a folder is copied into a task" ctl n2 cp "$work/tree" s_web.1:/tmp
check "contents, links and modes are preserved" is "$(cd "$work/tree" && echo $(sha256sum deep/inner/data one)) ../one 751 4755" ctl n1 exec -w /tmp/tree s_web.1 sh -c 'echo $(sha256sum deep/inner/data one) $(readlink deep/link) $(stat -c %a deep) $(stat -c %a one)'
check "the folder is copied back out through another manager" ctl n3 cp s_web.1:/tmp/tree "$work/local"
check "the content is unchanged" diff -r --no-dereference "$work/tree" "$work/local/tree"
check "modes are preserved" is "751" stat -c %a "$work/local/tree/deep"
check "a folder is copied under a new name" ctl n1 cp s_web.1:/tmp/tree "$work/local/new"
check "the copy matches the original" diff -r --no-dereference "$work/tree" "$work/local/new"
check "a trailing /. copies only a folder's content" ctl n1 cp s_web.1:/tmp/tree/deep/. "$work/local"
check "the content has arrived in the destination folder" \
	diff -r --no-dereference "$work/tree/deep/inner" "$work/local/inner"
check "a file is copied under another name" ctl n1 cp "$work/data" s_web.1:/tmp/other
check "the copy matches the original" is "$(sha256sum <"$work/data")" sh -c "LAB=$LAB $lab ctl n1 cp s_web.1:/tmp/other - | tar -xO | sha256sum"
check "cp reads from standard input" sh -c "tar -C $work -c tree | LAB=$LAB $lab ctl n1 cp - s_web.1:/var"
check "the file has arrived" is one ctl n1 exec s_web.1 cat /var/tree/one
check "a missing source is reported" says "/nosuch: No such file" ctl n1 cp s_web.1:/nosuch "$work/local"
check "nothing was created" not ls "$work/local/nosuch"
check "a missing destination folder is reported" says "/nosuch: No such file" ctl n1 cp "$work/data" s_web.1:/nosuch/x
check "a folder can't overwrite a file" says "is a file" ctl n1 cp "$work/tree" s_web.1:/tmp/other
check "a copy between two local paths is refused" says "must be TASK:PATH" ctl n1 cp /tmp/a /tmp/b
# A symbolic link in the container is resolved within the container, never on the host.
echo host >"$work/secret"
ctl n1 exec s_web.1 sh -c "mkdir -p $work && ln -s $work/secret /tmp/escape && ln -s $work /tmp/outside && ln -s ../../../../../../../../.. /tmp/up"
check "a link can't escape the container" says "No such file" ctl n1 cp -L s_web.1:/tmp/escape "$work/local/escaped"
check "a file written through a link stays in the container" ctl n1 cp "$work/data" s_web.1:/tmp/outside/written
check "nothing was written on the host" not ls "$work/written"
check "a link that points above the root resolves to the container's root" \
	sh -c "LAB=$LAB $lab ctl n1 cp s_web.1:/tmp/up/bin - | tar -t | grep -q '^bin/'"
# A malicious tar stream is refused.
python3 - "$work/evil.tar" <<'PY'
import io, sys, tarfile
t = tarfile.open(sys.argv[1], "w")
d = tarfile.TarInfo("top"); d.type = tarfile.DIRTYPE; d.mode = 0o755; t.addfile(d)
l = tarfile.TarInfo("top/l"); l.type = tarfile.SYMTYPE; l.linkname = "/tmp"; t.addfile(l)
f = tarfile.TarInfo("top/l/evil-cp"); f.size = 4; t.addfile(f, io.BytesIO(b"evil"))
t.close()
PY
check "an archive that writes through its own link is refused" says "symlink" sh -c "LAB=$LAB $lab ctl n1 cp - s_web.1:/mnt <$work/evil.tar"
check "nothing was written through the link" not ctl n1 exec s_web.1 ls /tmp/evil-cp

echo "== port-forward"
check "a file is copied into the server's task" within 10 ctl n1 cp "$work/data" s_server:/tmp/data
ctl n2 port-forward s_server 18080:80 127.0.0.1:18081:81 18082:9 >"$work/forward" 2>&1 &
check "port-forward listens" within 10 grep -q "127.0.0.1:18082 -> port 9" "$work/forward"
fetch() { on n2 python3 -c 'import sys, urllib.request; sys.stdout.buffer.write(urllib.request.urlopen(sys.argv[1], timeout=20).read())' "$1"; }
check "3 MB pass through intact" is "$(sha256sum <"$work/data")" sh -c "$(declare -f fetch on); lab=$lab LAB=$LAB; fetch http://127.0.0.1:18080/data | sha256sum"
# send_bytes PORT BYTES: sends that many bytes, half-closes the connection, and prints the reply
send_bytes() {
	on n2 python3 -c 'import socket, sys
s = socket.create_connection(("127.0.0.1", int(sys.argv[1])), 20)
r = b""
try:
    s.sendall(b"x" * int(sys.argv[2])); s.shutdown(socket.SHUT_WR)
    while d := s.recv(65536): r += d
except OSError: pass # closed by the other end
print(r.decode().strip())' "$1" "$2"
}
check "the reply arrives after a half-close" is 2000000 send_bytes 18081 2000000
# These connections go to httpd, whose listen backlog is 9, rather than to nc, whose backlog is only 2. The kernel may
# reset connections that overflow the backlog.
ctl n1 exec s_server sh -c 'for i in $(seq 8); do seq ${i}000 >/tmp/$i; done'
fetch_eight() {
	local i
	for i in $(seq 8); do fetch "http://127.0.0.1:18080/$i" | cmp - <(seq "${i}000") && echo "$i" & done
	wait
}
check "eight concurrent connections each get their own data" is "$(seq 8)" eval 'fetch_eight | sort'
check "a connection is closed if nothing listens on the task's port" is "" send_bytes 18082 1
check "the failure is reported" within 10 grep -q "failed to connect to 127.0.0.1:9 in task .*refused" "$work/forward"
kill $(find_pids ".*swarmctl --run-dir $run/n2/run port-forward")
check "port-forward exits on SIGTERM" within 10 is 0 count_processes ".*swarmctl --run-dir $run/n2/run port-forward"
check "invalid arguments are refused" says "expected ..ADDRESS" ctl n2 port-forward s_server 80:x

echo "== top"
run_top() { ctl n3 top --format '{{.Name}} {{.Node}} {{.CPUPerc}} {{.MemUsage}} {{.NetIO}} {{.PIDs}}' "$@"; }
check "top shows about 25% for a task that is limited to a quarter of a CPU" \
	within 10 says "^s_busy.1 n4 ([12][0-9]|3[0-5])\.[0-9]+% (3[0-9]|4[0-5])" run_top s_busy
check "the task's memory limit is shown" says "/ (105MB|100M)" run_top s_busy
check "a task downloads 3 MB" ctl n1 exec s_chatty.1 wget -q -O /dev/null http://server/data
check "the traffic is shown" says "^s_server.1 n4 .* / 3(\.[0-9]+)?MB [0-9]+$" run_top s_server
check "top can select a stack's tasks" says "s_all n1" run_top s
check "top can select a node's tasks" not says " n[123] " run_top n4
check "the table has the expected columns" says "^NAME +NODE +CPU % +MEM / LIMIT +MEM % +NET IN / OUT +PIDS" ctl n1 top
check "the busiest task comes first" \
	within 10 is "s_busy.1" sh -c "LAB=$LAB $lab ctl n1 top --format '{{.Name}}' | head -n 1"

echo "== logs"
check "a service's logs are shown" says "s_chatty.1.*@n.*begin" ctl n1 service logs s_chatty
check "the tasks' stderr goes to stderr" \
	is 2 sh -c "LAB=$LAB $lab ctl n2 logs s_chatty 2>&1 >/dev/null | grep -c \"s_chatty.*oops\""
check "another manager serves a stack's logs" says "line 1 of" ctl n2 stack logs s
check "--tail applies to each task separately" \
	is "2" sh -c "LAB=$LAB $lab ctl n1 logs --tail 1 --raw s_chatty 2>/dev/null | grep -c tick"
check "--timestamps adds the time" says "^20..-..-..T.*begin" ctl n1 logs -t s_chatty
check "--since omits older lines" not says "begin" ctl n1 logs --since 1s s_chatty
check "a 4 MB log arrives complete" \
	is "60000" sh -c "LAB=$LAB $lab ctl n3 logs --raw s_biglog | grep -c '^line .* way$'"
check "a slow reader gets the whole log" \
	is "60000" sh -c "LAB=$LAB $lab ctl n3 logs --raw s_biglog | { sleep 2; grep -c '^line .* way$'; }"
ctl n2 stack logs -f --tail 0 s >"$work/follow" 2>&1 &
check "-f shows new output" within 10 grep -q tick "$work/follow"
ctl n1 service scale -d s_chatty=3 >/dev/null
check "-f shows tasks that start later, from their first line" within 20 grep -q "s_chatty.3.*begin" "$work/follow"

echo "== a node is cut off"
"$lab" cut n4
SECONDS=0
check "swarmctl logs does not wait for the unreachable node" exits_with 0 ctl n1 logs s_biglog
check "the command returns promptly" [ $SECONDS -lt "$(scaled_time_limit 25)" ]
check "n4 is down" within 20 node_is n4 down
check "exec reports that the node is down" says "on node n4, which is down" \
	ctl n2 exec "$(ctl n1 service ps s_all --no-trunc --format '{{.Node}} {{.ID}}' |
	awk '$1 == "n4" { print $2; exit }')" true
check "top also reports that the node is down" says "^node n4 is down" ctl n2 top
check "swarmctl logs names the unreachable node" \
	says "node n4 is down: the logs of 1 task are missing" ctl n1 logs s_biglog
check "logs -f reports the unreachable node too" within 10 grep -q "node n4 .*: the logs of .* missing" "$work/follow"
lines_before=$(wc -l <"$work/follow")
has_more_lines() { [ "$(wc -l <"$work/follow")" -gt $((lines_before + 10)) ]; }
check "logs -f continues with the other nodes" within 10 has_more_lines
"$lab" heal
check "n4 is back" within 30 node_is n4 ready
ctl n1 service update --force s_biglog -d >/dev/null
check "logs -f shows the node's new tasks" within 30 grep -q "s_biglog.*@n4.*line 60000 of" "$work/follow"
kill $(find_pids ".*swarmctl --run-dir $run/n2/run stack logs -f")

echo "== who may call an agent"
state_dirs=/var/lib/swarm-lab/$LAB
for n in n3 n4; do mkdir "$work/$n" && cp "$state_dirs/$n"/identity/*.pem "$work/$n/"; done
printf '\0\0\0\0\0' >"$work/empty" # a message without fields
printf '\0\0\0\0\06\012\04none' >"$work/none" # a request for the image "none"
# call_method NODE METHOD MESSAGE [HEADER...]: calls n1's agent from n2 with NODE's certificate, and prints the gRPC
# status. 7 (PERMISSION_DENIED) means that the caller was rejected; 3 (INVALID_ARGUMENT) and 5 (NOT_FOUND) mean that it
# was let in. curl exits with 92 if the answer arrives before the request is complete, so that case is retried.
call_method() {
	local node=$1 method=$2 message=$3 headers=() try rc
	shift 3
	for header; do headers+=(-H "$header"); done
	for try in 1 2 3 4 5 6 7 8; do
		on n2 curl -sk -m 5 --http2 --cert "$work/$node/cert.pem" --key "$work/$node/key.pem" -X POST \
			-H 'content-type: application/grpc' -H 'te: trailers' "${headers[@]}" \
			--data-binary "@$work/$message" \
			-o /dev/null -D "$work/headers" "https://192.168.77.1:2378/swarm.v1.$method"
		rc=$?
		[ $rc = 92 ] || break
	done
	tr -d '\r' <"$work/headers" | awk -v rc=$rc 'tolower($1) == "grpc-status:" { print $2; found = 1 }
		END { if (!found) print "refused, curl exit status " rc }'
	: >"$work/headers"
}
operator_headers=('swarm-forwarded: 1' 'swarm-role: operator' 'swarm-caller: joe')
check "a node may ask for an image" is 5 call_method n4 Peer/Image none
check "a worker may not ask for logs" is 7 call_method n4 Peer/Logs empty
check "a worker may not ask for resource usage" is 7 call_method n4 Peer/Usage empty
check "a worker may not run commands" is 7 call_method n4 Control/Exec empty
check "a worker may not run commands on behalf of an operator" \
	is 7 call_method n4 Control/Exec empty "${operator_headers[@]}"
check "a manager may not run commands on its own behalf" is 7 call_method n3 Control/Exec empty
check "a manager may forward an operator's command" is 3 call_method n3 Control/Exec empty "${operator_headers[@]}"
check "a manager is demoted" ctl n1 node demote n3
check "the demoted manager's old certificate can't forward calls" \
	within 10 is 7 call_method n3 Control/Exec empty "${operator_headers[@]}"
check "the demoted manager's old certificate can't request logs" is 7 call_method n3 Peer/Logs empty
check "the demoted manager is still accepted as a node" is 5 call_method n3 Peer/Image none
check "exec still reaches tasks on that node" \
	says "^$(ctl n1 service ps s_all --no-trunc --format '{{.Node}} {{.ID}}' |
	awk '$1 == "n3" { print $2 }' | cut -c1-6)" ctl n2 exec s_all.n3 hostname
"$lab" kill n4 all
check "a node is removed" ctl n1 node rm --force n4
check "the removed node's certificate is refused" within 10 says ^refused call_method n4 Peer/Image none
"$lab" kill n1 agent
"$lab" start n1
check "the certificate is still refused after the agent restarts" within 15 says ^refused call_method n4 Peer/Image none
check "other nodes' calls are answered again" within 15 is 5 call_method n3 Peer/Image none
check "exec works again" within 15 says . ctl n2 exec s_all.n1 hostname
finish
