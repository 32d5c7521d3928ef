#!/bin/bash
# Test: functional, 20 s
# Docker silently ignores some YAML keys in stack files. In this project, each such key must either take effect or cause
# an error that gives the key's file, line and column. This test also covers one-off tasks, and services that request
# the same port at the same time.
set -uo pipefail
LAB=${LAB:-keys}
export SWARM_AGENT_OPTIONS="--allow unconfined"
. "$(dirname "$(readlink -f "$0")")/lib.sh"

deploy() { # NAME [STACK]: reads a stack file from standard input, and deploys it
	cat >"$work_dir/$1.yml"
	ctl n1 stack deploy -c "$work_dir/$1.yml" "${2:-$1}"
}
in_task() { ctl n1 exec "k_$1.1" sh -c "$2"; } # SERVICE SHELL-COMMAND; the service is in the stack "k"
task_output_matches() { output_matches "$3" in_task "$1" "$2"; } # SERVICE SHELL-COMMAND PATTERN
run_outside_cluster() { nsenter --net="/run/netns/swl-$LAB" "$@"; } # COMMAND...
# is_refused PATTERN: succeeds if the stack file on stdin is refused. PATTERN matches "LINE:COLUMN: MESSAGE".
is_refused() {
	local pattern=$1
	cat >"$work_dir/r.yml"
	output_matches "r\.yml:$pattern" not ctl n1 stack deploy -c "$work_dir/r.yml" r &&
		output_lacks . ctl n1 stack ls --format '{{.Name}}' --filter name=r
}
start_lab 2 1
mkdir -p "$work_dir/shared/node-mount" "$work_dir/two-way/task-mount"
for f in shared two-way; do
	on_node n1 mount --bind "$work_dir/$f" "$work_dir/$f"
	on_node n1 mount --make-shared "$work_dir/$f"
done

echo "== supported keys"
check "the stack is deployed" deploy k <<YML
services:
  box:
    image: busybox
    stop_signal: KILL
    command: sleep 100000
    cap_add: [SYS_ADMIN]
    hostname: box
    domainname: example.test
    extra_hosts: ["host.docker.internal:host-gateway", "there=192.0.2.1"]
    dns_opt: [timeout:3, use-vc]
    security_opt: ["systempaths=unconfined"]
    volumes:
      - { type: bind, source: $work_dir/made/here, target: /made, bind: { create_host_path: true } }
      - { type: bind, source: $work_dir/shared, target: /slave, bind: { propagation: rslave } }
      - { type: bind, source: $work_dir/two-way, target: /two-way, bind: { propagation: rshared } }
      - { type: tmpfs, target: /t, tmpfs: { size: 2m, mode: 0750 } }
    deploy: { placement: { constraints: [node.hostname == n1] } }
  web:
    image: busybox
    stop_signal: KILL
    command: sh -c 'for p in 80 81 82; do mkdir /w\$\$p; echo port \$\$p >/w\$\$p/index.html; httpd -p \$\$p -h /w\$\$p; done; exec sleep 100000'
    ports: ["8000-8002:80-82"]
    volumes: [ "$work_dir/shared:/private" ]
    deploy: { placement: { constraints: [node.hostname == n1] } }
  local:
    image: busybox
    stop_signal: KILL
    command: sh -c 'for p in 80 81; do mkdir /w\$\$p; echo host \$\$p >/w\$\$p/index.html; httpd -p \$\$p -h /w\$\$p; done; exec sleep 100000'
    ports:
      - { target: 80, published: 8010, mode: host }
      - { target: 81, published: 8011, mode: host }
    deploy: { endpoint_mode: dnsrr, placement: { constraints: [node.hostname == n2] } }
  riscv:
    image: busybox
    stop_signal: KILL
    command: sleep 100000
    platform: linux/riscv64
    deploy: { replicas: 0 }
YML
check "domainname is applied" task_output_matches box 'cat /proc/sys/kernel/domainname' '^example\.test$'
check "the domain name is in the hosts file" task_output_matches box 'cat /etc/hosts' '[.0-9]+.box\.example\.test box$'
check "host-gateway resolves to the node's address" \
	task_output_matches box 'cat /etc/hosts' '^192\.168\.77\.1.host\.docker\.internal$'
check "host-gateway answers a ping" in_task box 'ping -c 1 -W 20 host.docker.internal'
check "extra_hosts accepts NAME=ADDRESS" task_output_matches box 'cat /etc/hosts' '^192\.0\.2\.1.there$'
check "dns_opt is applied" task_output_matches box 'cat /etc/resolv.conf' '^options .*timeout:3 use-vc'
check "systempaths=unconfined is applied" task_output_matches box 'grep -c " /proc/[^ ]* " /proc/mounts' '^0$'
check "other containers keep their masked paths" task_output_matches web 'grep -c " /proc/[^ ]* " /proc/mounts' '^[1-9]'
check "create_host_path creates the directory" test -d "$work_dir/made/here"
check "the node mounts a tmpfs under the source of the rslave mount" \
	on_node n1 mount -t tmpfs -o size=77k tmpfs "$work_dir/shared/node-mount"
check "the running task sees the new mount" task_output_matches box 'df -k /slave/node-mount' '^tmpfs +80 '
check "the task mounts a tmpfs under its rshared mount" \
	in_task box 'mount -t tmpfs -o size=77k tmpfs /two-way/task-mount'
check "the node sees the task's mount" output_matches '^tmpfs +80 ' on_node n1 df -k "$work_dir/two-way/task-mount"
check "with the default propagation, a task does not see the node's new mount" \
	output_lacks '^tmpfs +80 ' in_task web 'df -k /private/node-mount'
check "a tmpfs has the requested size and mode" task_output_matches box 'grep " /t " /proc/mounts' 'size=2048k,mode=750'
for p in 0 1 2; do
	check "port 800$p, which is part of a range, answers" \
		within 10 output_matches "port 8$p" run_outside_cluster curl -s -m 3 http://192.168.77.2:800$p/
done
for p in 0 1; do
	check "host-mode port 801$p of a dnsrr service answers" \
		within 10 output_matches "host 8$p" run_outside_cluster curl -s -m 3 http://192.168.77.2:801$p/
done
check "a host-mode port is closed on the node that does not run the task" \
	exits_with 7 run_outside_cluster curl -s -m 30 http://192.168.77.1:8010/
ctl n1 service scale -d k_riscv=1 >/dev/null
check "'swarmctl explain' says that no node matches the platform" \
	within 10 output_matches 'unsupported platform' ctl n1 explain k_riscv
ctl n1 service scale -d k_riscv=0 >/dev/null

echo "== errors are reported with their position"
# One case for each kind of object: swarmctl finds the position from the name in the managers' message.
check "a port that another stack uses is refused" \
	is_refused '2:3: services\.a: service r_a: port 8001 is already published by service k_web' <<'YML'
services:
  a: { image: busybox, ports: ["8001:80"] }
YML
check "overlapping subnets in one file are refused" \
	is_refused '[56]:3: networks\.[ab]: network r_[ab]: subnet .* overlaps that of network r_[ab]' <<'YML'
services:
  s: { image: busybox, networks: [a, b] }

networks:
  a: { ipam: { config: [ { subnet: 10.70.0.0/24 } ] } }
  b: { ipam: { config: [ { subnet: 10.70.0.128/25 } ] } }
YML
check "an invalid config template is refused" \
	is_refused '4:3: configs\.c: config r_c: template:1:7: expected a value' <<'YML'
services:
  s: { image: busybox, configs: [c] }
configs:
  c: { content: "a {{if}}", template_driver: golang }
YML
head -c 512000 /dev/zero | tr '\0' x >"$work_dir/big"
check "a secret that is too large is refused" is_refused '4:[0-9]+: secrets\.big.*51[12][09]' <<'YML'
services:
  s: { image: busybox, secrets: [big] }
secrets:
  big: { file: ./big }
YML
check "running services are unaffected" has_running_tasks n1 k_web 1

echo "== concurrent requests for one port"
for i in $(seq 8); do
	ctl n1 service create -d -q --name "race$i" -p 8099:80 busybox sleep 100000 >"$work_dir/race$i" 2>&1 &
	race_pids[i]=$!
done
n_winners=0
for i in $(seq 8); do wait "${race_pids[i]}" && n_winners=$((n_winners + 1)); done
check "exactly one of eight services gets the port (got $n_winners)" test $n_winners = 1
check "the other seven get an error that names the port's owner" \
	output_is 7 sh -c "grep -l 'port 8099 is already published by service race' $work_dir/race? | wc -l"
ctl n1 stack rm k >/dev/null

echo "== one-off tasks"
cat >"$work_dir/attachable.yml" <<'YML'
services:
  web:
    image: busybox
    stop_signal: KILL
    command: sh -c 'echo hello-from-web > /tmp/index.html; exec httpd -f -p 80 -h /tmp'
    networks: [open, closed]
networks:
  open: { attachable: true }
  closed:
YML
check "the stack is deployed" ctl n1 stack deploy -c "$work_dir/attachable.yml" a
check "a one-off task joins an attachable network" \
	output_is hello-from-web ctl n1 run --rm --network a_open busybox wget -q -O - http://a_web/
check "a one-off task can't join a network that is for services only" \
	output_matches 'network a_closed is for services only: set "attachable: true"' \
	ctl n1 run --network a_closed busybox true
status=0
ctl n1 run -e WORD=seven busybox sh -c '[ "$WORD" = seven ] && exit 7' >/dev/null 2>&1 || status=$?
check "'swarmctl run' returns the task's exit status" output_is 7 echo $status
check "a named task starts in the background" ctl n1 run -d --init --name tool --network a_open busybox sleep 100000
check "the named task is running" within 10 has_running_tasks n1 tool 1
check "other tasks can resolve the task's name" within 5 ctl n1 exec a_web nslookup tool
check "'exec' works in the task" output_is here ctl n1 exec tool echo here
check "'service rm' removes the task" ctl n1 service rm tool
check "the earlier, unnamed one-off tasks are gone" within 10 output_lacks "run_" ctl n1 service ls
ctl n1 stack rm a >/dev/null
finish_test
