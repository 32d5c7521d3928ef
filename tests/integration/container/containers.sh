#!/bin/bash
# Test: functional, 60 s
# Tests what tests/compare has no answer from Docker for: the host's devices, an image with more layers than Docker
# builds, and a real dockerd inside a privileged task.
set -uo pipefail
LAB=${LAB:-contain}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
. "$repo_dir/deploy/lib/images.sh"
"$repo_dir/deploy/install-deps" build run lab peer || { echo "skipped: Docker can't be installed"; exit 77; }
export SWARM_AGENT_OPTIONS="--allow privileged --allow devices"
start_lab 1 1

echo "== the host's /dev/null"
# The node gets a /dev/null of its own, so that a failure does not harm this machine.
mkdir "$work_dir/dev"
on_node n1 sh -ec "mount -t tmpfs dev '$work_dir/dev'; mknod -m 666 '$work_dir/dev/null' c 1 3
	mount --bind '$work_dir/dev/null' /dev/null" || exit 1
null_is_untouched() { output_is "0:0 666" on_node n1 stat -c '%u:%g %a' /dev/null; }
check "a task runs as another user" ctl n1 service create -q --name user --init --user 1233 busybox sleep 1000
check "/dev/null keeps its owner" null_is_untouched
check "a command changes the mode of its input" ctl n1 exec -u 1234 user chmod 600 /proc/self/fd/0
check "/dev/null keeps its owner and mode" null_is_untouched
check "a detached command starts" ctl n1 exec -d -u 1235 user sh -c 'seq 100000 && touch /tmp/done'
check "its output is discarded" within 20 ctl n1 exec user test -e /tmp/done
check "/dev/null is still untouched" null_is_untouched

echo "== 127 layers"
mkdir "$work_dir/deep" "$work_dir/deeper"
echo x >"$work_dir/deep/file"
{ echo FROM busybox; seq -f 'COPY file /data/%g' 126; echo VOLUME /data; } >"$work_dir/deep/Dockerfile"
printf 'FROM deep\nRUN ls /data | wc -l >/count\n' >"$work_dir/deeper/Dockerfile"
check "the image is built" ctl n1 image build -t deep "$work_dir/deep"
check "it runs, and fills its volume" output_matches '^126$' ctl n1 run deep sh -c 'ls /data | wc -l'
check "it is built upon" ctl n1 image build -t deeper --output "type=local,dest=$work_dir/files" "$work_dir/deeper"
check "the step saw every layer" output_is 126 cat "$work_dir/files/count"

echo "== Docker in a privileged task"
root=$work_dir/dind/root
make_base_rootfs "$root"
tar -C "$root" -cf "$work_dir/dind/inner.tar" .
for name in dockerd docker containerd containerd-shim-runc-v2 runc; do
	copy_programs "$root" "$(PATH=/usr/sbin:/usr/bin command -v $name)"
done
cat >"$root/start" <<'SH'
# With cgroup v2, a group that contains processes can't pass controllers on to its children.
cd /sys/fs/cgroup
if [ -e cgroup.controllers ]; then
	mkdir daemon && echo $$ >daemon/cgroup.procs
	for name in $(cat cgroup.controllers); do echo "+$name" >cgroup.subtree_control; done
fi
mount --make-rshared /
exec dockerd --iptables=false
SH
printf 'FROM scratch\nCOPY root inner.tar /\nVOLUME /var/lib/docker\nCMD ["sh", "/start"]\n' \
	>"$work_dir/dind/Dockerfile"
cat >"$work_dir/dind/compose.yml" <<'YML'
services:
  docker: { build: ., privileged: true }
  bound: { image: busybox, command: sleep 1000, init: true, privileged: true, volumes: ["../dev:/dev"] }
  directory: { image: busybox, command: sleep 1000, init: true, devices: ["/dev/net:/dev/other"] }
YML
check "the stack is deployed" ctl n1 stack deploy --build -c "$work_dir/dind/compose.yml" dind
check "the daemon starts" within 60 output_matches "API listen" ctl n1 service logs dind_docker
check "the task has the host's devices" output_is "$(stat -c %t:%T:%a /dev/net/tun /dev/kmsg)" \
	ctl n1 exec dind_docker stat -c %t:%T:%a /dev/net/tun /dev/kmsg
check "but has its own terminals" output_is pts/ptmx ctl n1 exec dind_docker readlink /dev/ptmx
check "a directory in 'devices' stands for its devices" ctl n1 exec dind_directory test -c /dev/other/tun
check "the daemon imports an image" ctl n1 exec dind_docker docker import /inner.tar inner
# shellcheck disable=SC2016
check "it runs a container on its bridge" output_matches '^1 nested 172\.' \
	ctl n1 exec dind_docker docker run --rm -h nested inner sh -c 'echo $$ $(hostname) $(hostname -i)'
check "it leaves another one running" ctl n1 exec dind_docker docker run -d --stop-signal KILL inner sleep 1000
check "the stack is removed" ctl n1 stack rm dind
finish_test
