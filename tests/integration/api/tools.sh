#!/bin/bash
# Test: slow, 120 s
# Tests Traefik 3, a current Docker Compose, and sen (a terminal UI for Docker) against the Docker API.
set -uo pipefail
LAB=${LAB:-tools}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
. "$integration_dir/api/lib.sh"
"$repo_dir/deploy/install-deps" tools || { echo "skipped: sen can't be installed"; exit 77; }
use_traefik

start_lab 4 3
echo "== Traefik $("$traefik" version | awk 'NR == 1 { print $2 }'), running as a service that uses the read-only socket"
cat >"$work_dir/stack.yml" <<YML
version: "3.9"
x-site: &site
  image: busybox
  hostname: "{{.Service.Name}}-{{.Task.Slot}}"
  command: sh -c 'hostname >/tmp/index.html; exec httpd -f -h /tmp'
  stop_signal: SIGKILL
services:
  proxy:
    image: nginx # only supplies the dynamic loader for the traefik binary that is mounted below
    entrypoint: >
      /traefik --entrypoints.web.address=:80 --global.checknewversion=false --log.nocolor
      --providers.swarm.exposedbydefault=false --providers.swarm.refreshseconds=1 --providers.docker.exposedbydefault=false
    ports: ["8080:80"]
    volumes:
      - $run_dir/n1/run/docker-ro.sock:/var/run/docker.sock
      - $traefik:/traefik:ro
    deploy: { placement: { constraints: [node.hostname == n1] } }
  pool:
    <<: *site
    deploy:
      replicas: 2
      labels: [traefik.enable=true, traefik.http.services.pool.loadbalancer.server.port=80]
  vip:
    <<: *site
    deploy:
      labels: [traefik.enable=true, traefik.http.services.vip.loadbalancer.server.port=80, traefik.swarm.lbswarm=true]
networks: { default: { attachable: true } }
YML
# responding_backends HOST: sends six requests through Traefik, and prints the distinct responses.
responding_backends() {
	for _ in {1..6}; do outside_cluster curl -s -m 5 -H "Host: $1" 192.168.77.4:8080; done | sort -u | xargs
}
# The tests of sen expect the container "standalone" to be at the top of sen's list. That list shows both images and
# containers, newest first, so the image must be pulled before the container is created.
check "the image is pulled" docker_cli pull busybox
check "the stack is deployed" docker_cli stack deploy -c "$work_dir/stack.yml" t
check "Traefik balances requests across the tasks" within 120 output_is "t_pool-1 t_pool-2" responding_backends t-pool
check "Traefik can also send requests to a service's virtual IP" within 60 output_is t_vip-1 responding_backends t-vip
check "the service is scaled up" docker_cli service scale -d t_pool=3
check "Traefik finds the new task" within 60 output_is "t_pool-1 t_pool-2 t_pool-3" responding_backends t-pool
check "'docker run' starts a labeled container" docker_cli run -d --name standalone --network t_default \
	-l traefik.enable=true -l traefik.http.services.standalone.loadbalancer.server.port=80 \
	busybox sh -c 'echo listening | tee /tmp/index.html; exec httpd -f -h /tmp'
check "Traefik's Docker provider finds the container" within 60 output_is listening responding_backends standalone
check "Traefik has logged no errors" output_lacks ' ERR ' docker_cli service logs t_proxy

echo "== sen"
private_tmux() { tmux -S "$work_dir/tmux" "$@"; }
screen_shows() { within 10 output_matches "$1" private_tmux capture-pane -p; }
LANG=C.UTF-8 XDG_CACHE_HOME=$work_dir private_tmux new-session -d -x 180 -y 70 sen
trap 'private_tmux kill-server 2>/dev/null; clean_up' EXIT
check "sen lists containers" screen_shows 'Up .* /standalone'
private_tmux send-keys l
check "sen shows a log" screen_shows listening
private_tmux new-window sen
check "sen starts in a second window" screen_shows 'Up .* /standalone'
private_tmux send-keys Enter
check "sen draws graphs" screen_shows 'Memory .*[1-9][0-9.]* [kM]i?B'
check "sen lists processes" screen_shows '\[[0-9]+\] httpd'
private_tmux kill-server

echo "== $("$compose" version | head -n 1)"
cat >"$work_dir/compose.yml" <<'YML'
services:
  server: { image: nginx, networks: [front, back], volumes: ["cache:/cache"] }
  client: { image: busybox, networks: [back], command: sh -c 'until wget -qO- server; do sleep 0.2; done', depends_on: [server] }
networks: { front: {}, back: {} }
volumes: { cache: {} }
YML
compose() { timeout 300 "$compose" -f "$work_dir/compose.yml" -p c "$@"; }
check "'compose up' succeeds" compose up -d
check "one service finds the other by name" output_is 0 docker_cli wait c-client-1
check "'compose ps' lists the server" output_matches "c-server-1 .* Up" compose ps
check "'compose logs' shows the client's output" output_matches "client-1 .*Welcome" compose logs
check "a second 'compose up' leaves the server running" output_matches "c-server-1 +Running" compose up -d
check "--force-recreate succeeds" compose up -d --force-recreate
check "the new server is running" output_is running docker_cli inspect -f '{{.State.Status}}' c-server-1
check "'compose down' succeeds" compose down -v
check "nothing is left behind" output_is "" echo "$(docker_cli ps -aq -f label=com.docker.compose.project)$(
	docker_cli network ls -q -f name=^c_)$(docker_cli volume ls -q)"
check_swarm_dockerd_never_crashed
finish_test
