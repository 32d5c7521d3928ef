#!/bin/bash
# Test: functional, 30 s
# Tests counted devices, limits, seccomp files and image mounts in real containers. The stand-in GPUs have numbers
# that no driver owns, so opening one fails with "No such device" if the cgroup allows it, and else "not permitted".
set -uo pipefail
LAB=${LAB:-devices}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
export SWARM_AGENT_OPTIONS="--allow unconfined --allow devices --cdi-dir /srv/cdi"
start_lab 2 1
cd "$work_dir" || exit 1
inside() { ctl n1 exec "$1" sh -c "$2"; }
tasks() { ctl n1 service ps "$1" --no-trunc --format '{{.CurrentState}} {{.Devices}} {{.Error}}'; }

on_node n2 sh -ec 'umask 022; mkdir /srv/cdi; cd /srv; mknod -m 600 gpu0 c 60 0; mknod -m 600 gpu1 c 60 1
	echo driver >lib.so; cat >cdi/gpu.yaml' <<'YAML'
cdiVersion: 0.6.0
kind: nvidia.com/gpu
devices:
- {name: "0", containerEdits: {deviceNodes: [{path: /dev/gpu0, hostPath: /srv/gpu0}]}}
- {name: GPU-a, containerEdits: {deviceNodes: [{path: /dev/gpu0, hostPath: /srv/gpu0}]}}
- {name: GPU-b, containerEdits: {deviceNodes: [{path: /dev/gpu1, hostPath: /srv/gpu1}]}}
containerEdits:
  env: [NVIDIA_VISIBLE_DEVICES=void]
  mounts: [{hostPath: /srv/lib.so, containerPath: /usr/lib/gpu.so, options: [ro, bind]}]
  hooks:
  - {hookName: createContainer, path: /bin/sh, args: [sh, -c, "[ ! -e /srv/fail ] || { echo no driver >&2; exit 3; }"]}
  - {hookName: poststart, path: /bin/touch, args: [touch, /srv/poststart]}
YAML

echo "== limits, seccomp and mounts"
on_node n2 sh -ec 'mkdir -p /srv/top/sub; mount -t tmpfs sub /srv/top/sub; touch /srv/top/sub/file'
mkdir -p tools/share
echo shipped >tools/share/file
printf 'FROM scratch\nCOPY share /share\n' >tools/Dockerfile
cat >profile.json <<'JSON'
{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [{"names": ["mkdir", "mkdirat"], "action": "SCMP_ACT_ERRNO", "errnoRet": 28}]}
JSON
cat >limits.yml <<'YAML'
services:
  app:
    image: busybox
    command: sleep 1000
    init: true
    deploy: {placement: {constraints: [node.hostname==n2]}}
    mem_limit: 64m
    cpu_quota: 20000
    cpu_period: 30000
    blkio_config: {device_read_bps: [{path: /dev/absent, rate: 1m}]}
    uts: host
    tmpfs: ["/run:exec,uid=70,size=1%"]
    device_cgroup_rules: ["c 60:7 rw"]
    security_opt: [seccomp=profile.json]
    volumes:
    - {type: bind, source: /srv/top, target: /top, bind: {recursive: disabled}}
    - {type: image, source: tools, target: /whole}
    - {type: image, source: tools, target: /part, image: {subpath: share}}
YAML
check "an image is built on the other node" ctl n1 image build -t tools "$work_dir/tools"
check "the stack deploys" ctl n1 stack deploy -c "$work_dir/limits.yml" l
check "it warns about the missing disk" output_matches "warning: .*/dev/absent" echo "$(<out)"
check "the cgroup has the limits" output_is "67108864 20000 30000" inside l_app \
	'cd /sys/fs/cgroup; cat memory.max memory/memory.limit_in_bytes cpu.max cpu/cpu.cfs_quota_us cpu/cpu.cfs_period_us 2>/dev/null | xargs'
check "the missing disk is reported" output_matches "not applied: .*/dev/absent" tasks l_app
check "the host name is the node's" output_is n2 inside l_app hostname
check "the tmpfs options apply" output_is 70 inside l_app 'cp /bin/busybox /run && /run/busybox stat -c %u /run'
check "the device rule applies" output_matches "No such device" inside l_app 'mknod /dev/x c 60 7; cat /dev/x'
check "the seccomp profile applies" output_matches "No space left" inside l_app 'mkdir /new'
check "a bind leaves out the mounts below it" output_is "" inside l_app 'ls /top/sub'
check "the image is mounted" output_is $'shipped\nshipped' inside l_app 'cat /whole/share/file /part/file'
check "it is read-only" output_matches "Read-only" inside l_app 'touch /whole/new'

echo "== GPUs"
cat >gpus.yml <<'YAML'
x-base: &base {image: busybox, command: sleep 1000, init: true}
services:
  named: {<<: *base, user: "1000", devices: [nvidia.com/gpu=0]}
  counted:
    <<: *base
    depends_on: [named]
    restart: always
    environment: [NVIDIA_VISIBLE_DEVICES=all]
    deploy: {resources: {reservations: {devices: [{capabilities: [gpu], count: 1}]}}}
YAML
check "the node offers the devices" within 20 output_matches "GPU-a.*0" ctl n1 node inspect --pretty n2
check "the stack deploys" ctl n1 stack deploy -c "$work_dir/gpus.yml" g
check "a user may open its device" output_matches "No such device" inside g_named 'cat /dev/gpu0'
check "a poststart hook has run" on_node n2 test -e /srv/poststart
# shellcheck disable=SC2016
check "the other task has the other device" output_is "/dev/gpu1 GPU-b void driver" inside g_counted \
	'echo /dev/gpu* $DOCKER_RESOURCE_GPU $NVIDIA_VISIBLE_DEVICES $(cat /usr/lib/gpu.so)'
check "it can't open the first" output_matches "open.*not permitted" inside g_counted 'mknod /dev/x c 60 0; cat /dev/x'
check "ps shows the device" output_matches "nvidia.com/gpu=GPU-b" tasks g_counted
check "a third service is created" ctl n1 service create -d --name third --generic-resource gpu=1 busybox true
check "it waits" within 10 output_matches "nvidia.com/gpu: 1 wanted, 0 of 2 free" ctl n1 explain third
on_node n2 touch /srv/fail
check "a device is released" ctl n1 service rm g_named
check "a failing hook is quoted" within 20 output_matches "GPU-a.*no driver" tasks third
check "the third service is removed" ctl n1 service rm third
on_node n2 rm /srv/fail /srv/lib.so
check "the node names a missing library" within 20 output_matches "gpu.yaml: /srv/lib.so is missing" ctl n1 node inspect n2
check "the task goes on" has_running_tasks n1 g_counted 1
inside g_counted 'killall sleep'
check "it is rejected when it restarts" within 20 output_matches "Rejected.*GPU-b is no longer on this node" tasks g_counted
on_node n2 sh -c 'echo upgraded >/srv/lib.so'
check "its successor gets the new library" within 30 output_is upgraded inside g_counted 'cat /usr/lib/gpu.so'
finish_test
