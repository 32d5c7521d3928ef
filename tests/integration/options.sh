#!/bin/bash
# Test: functional, 30 s
# Tests the container options of a stack file by looking inside the running containers. Some options are privileged, and
# work only on a node that allows them. Node n1 allows them all, and n2 allows none.
set -uo pipefail
LAB=${LAB:-options}
export SWARM_AGENT_OPTIONS="--allow privileged --allow devices=/dev/fuse --allow pid-host --allow ipc-host --allow unconfined"
. "$(dirname "$(readlink -f "$0")")/lib.sh"

in_task() { ctl n1 exec "s_$1.1" sh -c "$2"; } # SERVICE SHELL-COMMAND
task_output_matches() { output_matches "$3" in_task "$1" "$2"; } # SERVICE SHELL-COMMAND PATTERN
effective_caps() { in_task "$1" 'grep CapEff /proc/self/status' | awk '{ print $2 }'; }
cap_bit_is() { [ $((0x$(effective_caps "$1") >> $2 & 1)) = "$3" ]; } # SERVICE CAPABILITY-NUMBER 0|1

cat >"$work_dir/stack.yml" <<'YML'
services:
  plain:
    image: busybox
    command: sleep 100000
    cap_add: [NET_ADMIN]
    cap_drop: [MKNOD]
    shm_size: 32m
    sysctls: { net.ipv4.tcp_syncookies: "0", net.core.somaxconn: 777 }
    ulimits: { nofile: { soft: 1111, hard: 2222 }, nproc: 333 }
    oom_score_adj: 321
    group_add: ["4321", daemon]
    init: true
    security_opt: ["no-new-privileges:true"]
    read_only: true
    tmpfs: /scratch:size=1m
    extra_hosts: ["there:192.0.2.1"]
    dns: [192.0.2.53]
    dns_search: [example.test]
    hostname: box
    stop_signal: SIGUSR1
  term:
    image: busybox
    tty: true
    command: sh -c 'tty; test -t 1 && echo "it is a terminal"; exec sh'
  stdin:
    image: busybox
    stdin_open: true
    command: sh
  privileged:
    image: busybox
    command: sleep 100000
    privileged: true
  fuse:
    image: busybox
    command: sleep 100000
    devices: ["/dev/fuse:/dev/f:rw"]
  unconfined:
    image: busybox
    command: sleep 100000
    security_opt: ["seccomp=unconfined"]
  host:
    image: busybox
    command: sleep 100000
    pid: host
    ipc: host
YML

start_lab 2 1
SWARM_AGENT_OPTIONS=""
"$lab_script" kill n2 agent
"$lab_script" start n2 >/dev/null
check "n2 is back, and allows no privileges" \
	within 10 output_is "[]" sh -c "'$lab_script' ctl n1 node inspect n2 | jq -c '.[0].Description.Privileges // []'"
check "the stack is deployed" ctl n1 stack deploy -c "$work_dir/stack.yml" s

echo "== options that need no permission"
check "cap_add is applied" cap_bit_is plain 12 1 # 12 is CAP_NET_ADMIN
check "cap_drop is applied" cap_bit_is plain 27 0 # 27 is CAP_MKNOD
check "shm_size is applied" task_output_matches plain 'df -k /dev/shm' ' 32768 '
check "sysctls are applied" \
	task_output_matches plain 'cat /proc/sys/net/ipv4/tcp_syncookies /proc/sys/net/core/somaxconn | tr "\n" ,' '^0,777,'
check "a ulimit can have separate soft and hard values" \
	task_output_matches plain 'grep "open files" /proc/1/limits' '1111 +2222'
check "a ulimit with a single value sets both limits" \
	task_output_matches plain 'grep processes /proc/1/limits' '333 +333'
check "oom_score_adj is applied" task_output_matches plain 'cat /proc/1/oom_score_adj' '^321$'
check "group_add accepts numbers and names" task_output_matches plain 'grep Groups /proc/1/status' '1.*4321'
check "with 'init: true', the command is not PID 1" \
	output_lacks '^sleep' in_task plain 'tr "\0" " " </proc/1/cmdline'
check "no-new-privileges is applied" task_output_matches plain 'grep NoNewPrivs /proc/1/status' '1$'
check "read_only prevents writes" output_matches "Read-only file system" not in_task plain 'touch /x'
check "the read-only container's tmpfs is writable" in_task plain 'touch /scratch/x'
check "extra_hosts is applied" task_output_matches plain 'cat /etc/hosts' '192\.0\.2\.1.*there'
check "dns_search is applied" task_output_matches plain 'cat /etc/resolv.conf' 'search.*example\.test'
check "hostname is applied" task_output_matches plain hostname '^box$'

check "tty provides a terminal" task_output_matches term 'readlink /proc/1/fd/1' '/dev/(pts/0|console)'
check "the terminal's output is logged" within 5 output_matches 'it is a terminal' ctl n1 service logs s_term
check "with stdin_open, a shell waits for input" \
	task_output_matches stdin 'tr "\0" " " </proc/1/cmdline; ls -l /proc/1/fd/0' 'pipe:'

echo "== privileges that a node must allow"
for s in privileged fuse unconfined host; do
	check "service '$s' is running on the node that allows its privileges" output_is n1 nodes_of_service s_$s
done
check "a privileged container has CAP_SYS_ADMIN" cap_bit_is privileged 21 1
check "a device appears at its target path" in_task fuse 'test -c /dev/f'
check "seccomp=unconfined removes the filter" task_output_matches unconfined 'grep Seccomp: /proc/1/status' '0$'
check "other containers have a seccomp filter" task_output_matches plain 'grep Seccomp: /proc/1/status' '2$'
check "with 'pid: host', the task sees the host's processes" \
	task_output_matches host 'ls -d /proc/[0-9]* | wc -l' '[0-9]{2}'
check "n1 is drained" ctl n1 node update --availability drain n1
check "an unprivileged task moves to n2" within 30 output_is n2 nodes_of_service s_plain
check "the privileged task has nowhere to go, so it stays on n1 for now" \
	output_is n1 nodes_of_service s_privileged
check "'swarmctl explain' says that the task needs a node with 'allow = privileged'" \
	output_matches 'allow = privileged' ctl n1 explain s_privileged
check "'swarmctl explain' says that the fuse task needs a node with 'allow = devices'" \
	output_matches 'allow = devices' ctl n1 explain s_fuse
ctl n1 stack rm s >/dev/null
finish_test
