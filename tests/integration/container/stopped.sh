#!/bin/bash
# Test: functional, 30 s
# Under Compose's rules, a stopped container stays stopped, and a container keeps its files, address and identity.
set -uo pipefail
LAB=${LAB:-stopped}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

cd "$work_dir" || exit
cat >compose.yml <<'YML'
name: p
x-defaults: &defaults
  image: busybox
  init: true
  deploy: { placement: { constraints: [node.hostname == n2] } }
services:
  db:
    <<: *defaults
    restart: always
    command: sh -c 'echo run | tee -a /runs; exec httpd -f -h /'
    ports: ["8080:80"]
  app:
    <<: *defaults
    restart: always
    command: sh -c 'echo run >>/runs; exec httpd -f -p $$(nslookup -type=a app 127.0.0.11 | sed -n "s/^Address. //p"):80 -h /'
    environment: [V]
  once: { <<: *defaults, command: "sh -c 'echo run >>/runs; wc -l </runs'" }
YML
docker() { DOCKER_HOST="unix://$run_dir/n2/run/docker.sock" timeout 60 env docker "$@"; }
container_of() { docker ps -aq --no-trunc --filter "label=com.docker.swarm.service.name=p_$1" | head -n 1; }
state_of() { docker inspect -f '{{.State.Status}} {{.State.ExitCode}}' "$1"; }
replicas_of() { ctl n1 service ls --filter "name=p_$1" --format '{{.Replicas}}'; }
fetch_runs() { nsenter --net="/run/netns/swl-$LAB" curl -sS -m 2 http://192.168.77.1:8080/runs | wc -l; }

start_lab 2 1
check "up" ctl n1 up -d
db=$(container_of db)

echo "== stop, start, restart and kill on a worker's socket"
check "stop" docker stop "$db"
check "the container has exited" output_is "exited 143" state_of "$db"
check "service ls says so" within 10 output_is "0/1 (1 stopped)" replicas_of db
check "service ps says so" output_matches ' Stopped ' ctl n1 service ps p_db
check "status says so, without an alert" output_matches '1 task is stopped' ctl n1 status
check "its log is kept" output_is run docker logs "$db"
check "its files can be copied" docker cp "$db:/runs" runs
check "up of another service" ctl n1 up -d app
check "leaves it stopped" output_is "exited 143" state_of "$db"
check "start" docker start "$db"
check "it serves its old files again" within 10 output_is 2 fetch_runs
check "restart" docker restart "$db"
check "it runs a third time" within 10 output_is 3 fetch_runs
check "kill" docker kill "$db"
check "a finished container is started again" docker start "$(container_of once)"

check "it has the files of its first run" within 10 output_matches '\| 2$' ctl n1 service logs p_once

echo "== identity"
app=$(container_of app) address=$(ctl n1 exec p_app hostname -i)
check "the host name is the start of the ID" output_is "${app:0:12}" ctl n1 exec p_app hostname
check "inspect says so" output_is "${app:0:12}" docker inspect -f '{{.Config.Hostname}}' "$app"
check "mountinfo has the ID" output_matches "/containers/$app/hostname /etc/hostname " ctl n1 exec p_app cat /proc/self/mountinfo
check "so has the cgroup" output_matches "/$app\$" cat "/proc/$(docker inspect -f '{{.State.Pid}}' "$app")/cgroup"
check "it can be paused" docker pause "$app"
check "and resumed" docker unpause "$app"
check "the service's name is the task's own address" output_matches "tcp .* $address:80 " ctl n1 exec p_app netstat -ltn
export V=2
check "an edit" ctl n1 up -d app
check "makes a new container" output_differs "$app" container_of app
check "which has the old address" output_is "$address" ctl n1 exec p_app hostname -i
check "and answers there, with new files" within 10 output_is run ctl n1 exec p_app wget -qO- "http://$address/runs"

echo "== a reboot"
"$lab_script" reboot n2
check "the other service is back with its address and its files" \
	within 60 output_is $'run\nrun' ctl n1 exec p_app wget -qO- "http://$address/runs"
check "the killed container is not" output_is "exited 137" state_of "$db"
check "an unchanged up" output_matches "^Starting service p_db" ctl n1 up -d
check "starts it" output_matches '^running' state_of "$db"
check "with its files and its port" within 10 output_is 4 fetch_runs
cd /
finish_test
