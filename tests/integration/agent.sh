#!/bin/bash
# Test: functional, 90 s
# Test agent_full: slow, 100 s: 20 20 20
# Tests an agent under stress. The test stops the agent during a deploy, kills shims (the containers' parent processes),
# makes a file server unreachable, keeps the disk busy, and makes the node leave the cluster during a build. Nothing may
# hang, and no task may run twice. Each argument is the number of tasks in one interrupted deploy.
set -uo pipefail
LAB=${LAB:-agent${1-}}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
RANDOM=${SEED:=$(($# ? RANDOM : 1))}

state_root=/var/lib/swarm-lab/$LAB # contains one state directory per node
agent_pid() { cat "$run_dir/$1/agent.pid"; }
is_alive() { grep -q '^State:.[^ZX]' "/proc/$1/status"; }
has_exited() { ! is_alive "$1" 2>/dev/null; }
# "containers/containers" is not a typo: the outer directory holds all of the runtime's state, and the inner one has a
# subdirectory for each container.
container_pid() { cat "$state_root/$1/containers/containers/$2/pid" 2>/dev/null; } # NODE TASK
task_id_of() { # SERVICE: prints the ID of its running task
	ctl n1 service ps "$1" --no-trunc --filter desired-state=running --format '{{.ID}}' | head -n 1
}
list_failed_tasks() { # SERVICE: prints the state and the error of each failed or rejected task
	ctl n1 service ps "$1" --no-trunc --format '{{.CurrentState}} {{.Error}}' | grep -iE '^(rejected|failed)'
}

start_lab 2 1

echo "== the agent gets SIGTERM while it is creating tasks (SEED=$SEED)"
round=0
for n_tasks in "${@:-12}"; do
	round=$((round + 1))
	ctl n1 service create -q -d --stop-grace-period 100ms --name "burst$round" --replicas "$n_tasks" --constraint node.hostname==n2 busybox sleep 100000 >/dev/null
	sleep "0.$((RANDOM % 5))" # the signal comes at a random moment
	pid=$(agent_pid n2)
	kill "$pid"
	check "the agent exits" within 5 has_exited "$pid"
	"$lab_script" kill n2 agent
	check "the agent starts again" "$lab_script" start n2
	check "all the tasks are running" within 20 has_running_tasks n1 "burst$round" "$n_tasks"
	check "no task was reported as failed" output_is "" list_failed_tasks "burst$round"
	ctl n1 service rm "burst$round" >/dev/null
done

echo "== SIGTERM is aimed at a thread other than the agent's main thread"
other_thread_id() { ls "/proc/$1/task" | grep -vxm1 "$1"; } # PID
pid=$(agent_pid n2)
kill "$(other_thread_id "$pid")" # the kernel delivers the signal to that thread, unless the thread blocks it
check "the agent exits" within 5 has_exited "$pid"
"$lab_script" kill n2 agent
check "the agent starts again" "$lab_script" start n2

echo "== a shim is killed"
ctl n1 service create -q -d --stop-grace-period 100ms --name data --mount type=volume,source=data,target=/data --restart-delay 100ms \
	--constraint node.hostname==n2 busybox sh -c 'trap "" TERM; while :; do date >>/data/log; sleep 2; done' >/dev/null
check "a task with a volume is running" within 15 has_running_tasks n1 data 1
task=$(task_id_of data) old_pid=$(container_pid n2 "$(task_id_of data)")
kill -9 "$(cat "$state_root/n2/containers/containers/$task/shim.pid")"
replacement_is_running() {
	local new_pid
	new_pid=$(container_pid n2 "$(task_id_of data)")
	[ -n "$new_pid" ] && [ "$new_pid" != "$old_pid" ]
}
check "the task is replaced" within 15 replacement_is_running
check "the old task's process has already exited" has_exited "$old_pid"
task=$(task_id_of data) old_pid=$(container_pid n2 "$(task_id_of data)")
"$lab_script" kill n2 agent
kill -9 "$(cat "$state_root/n2/containers/containers/$task/shim.pid")"
check "the agent starts again" "$lab_script" start n2
check "the task is replaced even if its shim was killed while the agent was down" within 15 replacement_is_running
check "the old task's process has already exited" has_exited "$old_pid"

echo "== a file server whose name does not resolve"
# Give n2 a DNS server that never answers.
printf 'nameserver 127.0.0.9\noptions timeout:30 attempts:5\n' >"$work_dir/resolv.conf"
on_node n2 mount --bind "$work_dir/resolv.conf" /etc/resolv.conf
"$lab_script" exec n2 python3 -c 'import socket, time; s = socket.socket(type=socket.SOCK_DGRAM); s.bind(("127.0.0.9", 53)); time.sleep(3000)' &
name_server_pid=$!
background_pids+=($!)
within 30 output_matches '127.0.0.9:53' on_node n2 ss -Hlnu
ctl n1 service create -q -d --stop-grace-period 100ms --name hung --replicas 12 --constraint node.hostname==n2 \
	--mount 'type=volume,source=remote,target=/x,volume-opt=type=nfs,volume-opt=device=:/data,volume-opt=o=addr=files.test' \
	busybox sleep 100000 >/dev/null
check "the tasks report what they are waiting for" within 10 output_matches 'preparing.*mounting its volumes' \
	ctl n1 service ps hung --no-trunc --format '{{.CurrentState}} {{.Error}}'
ctl n1 service create -q -d --stop-grace-period 100ms --name other --constraint node.hostname==n2 \
	busybox sleep 100000 >/dev/null
check "other tasks start in the meantime" within 5 has_running_tasks n1 other 1
check "while all the first ones still wait" output_is 12 eval "ctl n1 service ps hung --format '{{.CurrentState}}' | grep -c ^Preparing"
kill $name_server_pid
on_node n2 umount /etc/resolv.conf
ctl n1 service rm hung other >/dev/null

echo "== an image with many files is removed while a task is stopping"
cat >"$work_dir/Dockerfile" <<'DOCKER'
FROM busybox
RUN for d in $(seq 20); do mkdir -p /many/$d; for f in $(seq 100); do echo $f >/many/$d/$f; done; done
DOCKER
check "the image is built" sh -c "'$lab_script' ctl n2 image build -q -t many - <'$work_dir/Dockerfile'"
ctl n1 service create -q -d --stop-grace-period 100ms --name shortlived --constraint node.hostname==n2 \
	busybox sleep 100000 >/dev/null
check "a task is running" within 10 has_running_tasks n1 shortlived 1
ctl n2 image prune -a --build-cache >"$work_dir/prune.log" 2>&1 &
prune_pid=$!
ctl n1 service scale shortlived=0 >/dev/null
check "the node answers while the image is being removed" ctl n2 image ls
wait $prune_pid
check "the image is removed" output_matches 'removed [1-9]' cat "$work_dir/prune.log"
check "the node was never marked as down" output_lacks 'node down' ctl n1 events --since 1h --until 0s

echo "== a container that can't be removed yet"
ctl n1 service create -q -d --stop-grace-period 100ms --name stuck --constraint node.hostname==n2 \
	busybox sleep 100000 >/dev/null
check "a task is running" within 10 has_running_tasks n1 stuck 1
container_dir=$state_root/n2/containers/containers/$(task_id_of stuck)
# The container's directory can't be removed while something is mounted inside it.
on_node n2 mkdir "$container_dir/log/stuck"
on_node n2 mount -t tmpfs stuck "$container_dir/log/stuck"
ctl n1 service rm stuck >/dev/null
check "the log says why the container is not removed" \
	within 10 grep -q "can't remove a .*container.*busy" "$run_dir/n2/agent.log"
on_node n2 umount "$container_dir/log/stuck"
check "the container is removed once it is no longer busy" within 15 test ! -e "$container_dir"

echo "== the node leaves while a build is running a command"
ctl n1 service rm data >/dev/null
check "no container is running on the node" within 15 output_is 0 count_containers n2
printf 'FROM busybox\nRUN sleep 9999%s; true\n' $$ | ctl n2 image build --progress plain - >"$work_dir/build.log" 2>&1 &
build_pid=$!
check "the build's command is running" within 20 pgrep -xf "sleep 9999$$"
pid=$(agent_pid n2)
check "the node leaves the cluster" ctl n2 leave --force
kill "$(pgrep -xf "sleep 9999$$")" # lets the build finish
wait $build_pid
check "the agent is still running after the build ends" is_alive "$pid"

echo "== joining while the node is still leaving"
join_n2() { ctl n2 join --token "$(ctl n1 join-token -q worker)" --advertise-addr "$1" 192.168.77.1:2377; } # ADDRESS
check "the node joins again" join_n2 192.168.77.2
ctl n1 service create -q -d --stop-grace-period 5m --name slow --constraint node.hostname==n2 --mount "type=bind,src=$work_dir,dst=/w" \
	busybox sh -c 'trap "touch /w/stopping" TERM; touch /w/started; until rm /w/may_exit; do sleep 0.2; done' \
	>/dev/null
check "a task that is slow to stop is running" within 15 test -e "$work_dir/started"
ctl n2 leave --force >/dev/null &
leave_pid=$!
check "the task receives the stop signal" within 15 test -e "$work_dir/stopping"
check "joining is refused while the node is still leaving" output_matches 'still leaving' join_n2 192.168.77.2
touch "$work_dir/may_exit"
wait $leave_pid
on_node n2 ip addr add 192.168.77.102/24 dev eth0
check "after leaving, the node joins with a different address" join_n2 192.168.77.102
task_is_reachable() { ctl n1 exec "$(task_id_of slow)" true; }
check "the manager can reach a task on the node through the new address" within 15 task_is_reachable

finish_test
