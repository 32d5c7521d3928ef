#!/bin/bash
# Test: functional, 100 s
# `up` and `down` tell the truth: a removal stops dependents first and leaves what other projects use, and a deploy
# that takes a site with data down fails.
# shellcheck disable=SC2016 # eval expands these
set -uo pipefail
LAB=${LAB:-removal}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

cd "$work_dir" || exit
# At SIGTERM, each caller waits for a second, and then logs what its peer answers. The peer "slow" outlasts its own SIGTERM.
cat >shop.yml <<'YML'
name: shop
x-caller: &caller
  image: busybox
  command: [sh, -c, 'trap "sleep 1; echo $$RUN \$$(timeout 3 wget -qO- $$PEER); exit" TERM; echo ready $$RUN; while :; do sleep 1 & wait; done']
services:
  db:
    image: busybox
    init: true
    command: [sh, -c, 'echo saved >/tmp/index.html; exec httpd -f -h /tmp']
    networks: [default, edge]
  slow:
    image: busybox
    command: [sh, -c, 'echo saved >/tmp/index.html; httpd -h /tmp; trap "sleep 4; exit" TERM; while :; do sleep 1 & wait; done']
  worker: { <<: *caller, environment: [RUN, PEER=db], depends_on: [db] }
  peer: { <<: *caller, environment: [RUN, PEER=slow] }
networks: { edge: { name: edge } }
YML
cat >blog.yml <<'YML'
name: blog
services:
  web:
    image: busybox
    init: true
    command: [sh, -c, 'echo blog >/data/index.html; exec httpd -f -h /data -p ${PORT:-80}']
    volumes: [data:/data]
    networks: [edge]
    x-http: { host: blog.test, port: 80, certificate: none }
networks: { edge: { external: true } }
volumes: { data: }
YML
start_shop() { # RUN: the word that this deploy's callers log
	RUN=$1 ctl n1 up -d -f shop.yml && within 10 output_matches "ready $1" ctl n1 service logs shop_worker &&
		within 10 output_matches "ready $1" ctl n1 service logs shop_peer
}
has_saved() { within 10 output_matches "$2 saved" ctl n1 service logs "shop_$1"; } # SERVICE RUN
visit() { nsenter --net="/run/netns/swl-$LAB" curl -fsS -m 5 -H 'Host: blog.test' http://192.168.77.1; }
edge_id() { ctl n1 network ls -q --filter name=edge; }

start_lab 2 1
check "shop is deployed" start_shop first
check "and blog, on its network" ctl n1 up -d -f blog.yml
edge=$(edge_id)

echo "== down"
check "ends, and says that the network stays" output_matches "network edge from the stack only" ctl n1 down -f shop.yml
check "the worker has reached its database" has_saved worker first
check "and the peer a service that was stopping too" has_saved peer first
check "the stack is gone" output_is blog ctl n1 stack ls --format '{{.Name}}'
check "the neighbor answers" within 10 output_is blog visit
check "shop comes back" start_shop second
check "on the same network" output_is "$edge" edge_id
check "where the neighbor finds it" output_is saved ctl n1 exec blog_web timeout 3 wget -qO- shop_db

echo "== service rm, with the database first"
check "ends" ctl n1 service rm shop_db shop_worker
check "the worker has reached its database" has_saved worker second

echo "== a release with data that never listens"
PORT=81 ctl n1 up -d -f blog.yml --timeout 10s >said 2>&1
check "exits with 5" output_is 5 echo $?
check "names the route" output_matches "http://blog.test no longer answers: .*the task listens on port 81" cat said
check "and the command that goes back" output_matches "To go back, run: swarmctl stack rollback blog" cat said
check "nothing is rolled back" output_matches "^2 .* current" ctl n1 stack history blog
check "that command works" ctl n1 stack rollback blog
check "and the site answers" within 10 output_is blog visit

echo "== both projects together"
check "are removed" ctl n1 stack rm shop blog
check "and so is the network" within 10 output_is "" edge_id

echo "== an orphan with a route"
mkdir "$work_dir/mall" && cd "$work_dir/mall" || exit
cat >mall.yml <<'YML'
name: mall
x-idle: &idle {image: busybox, command: sleep 1d, stop_signal: KILL, deploy: {placement: {constraints: [node.hostname==n1]}}}
services:
  app: {<<: *idle, volumes: [files:/files]}
  old: {<<: *idle, command: httpd -f -h /etc, x-http: {host: old.test, port: 80, certificate: none}}
volumes: {files: }
YML
grep -v '^  old:' mall.yml >less.yml
api() { curl -sS -o /dev/null -w '%{http_code}' --unix-socket "$run_dir/n1/run/docker.sock" "${@:2}" "http://docker/$1"; }
orphan="mall_old is no longer in its project, but still has a route"
check "the project is deployed" ctl n1 up -d -f mall.yml
check "a deploy of one service makes no orphan" eval 'ctl n1 up -d -f mall.yml --force-recreate app && output_lacks "$orphan" ctl n1 status'
check "its container can be inspected" output_is 200 api containers/mall-old-1/json
check "a service leaves the file" ctl n1 up -d -f less.yml --yes
check "status names it" output_matches "$orphan" ctl n1 status
check "with the command that removes it" output_matches "swarmctl service rm mall_old" ctl n1 status

echo "== what is reported as removed is gone"
# Deleting so many files takes the node longer than the next request needs to arrive.
litter() { ctl n1 exec "$1" sh -c 'mkdir /litter && cd /litter && seq 20000 | xargs touch'; }
litter mall_old
check "an orphan is removed" ctl n1 up -d -f less.yml --remove-orphans --yes
check "its container is gone" output_is 404 api containers/mall-old-1/json
litter mall_app
check "the project is taken down" ctl n1 down -f less.yml
check "its container is gone" output_is 404 api containers/mall-app-1/json
check "and its volume is free" output_is 204 api volumes/mall_files -X DELETE

echo "== down -v while a node is down"
mkdir "$work_dir/far" && cd "$work_dir/far" || exit
cat >far.yml <<'YML'
name: far
x-idle: &idle {image: busybox, command: [sh, -c, 'touch /data/row; exec sleep 1d'], stop_signal: KILL}
services:
  db: {<<: *idle, volumes: [rows:/data, /scratch], deploy: {placement: {constraints: [node.hostname==n2]}}}
  near: {<<: *idle, volumes: [near:/data], deploy: {placement: {constraints: [node.hostname==n1]}}}
volumes: {rows: , near: }
YML
check "the project is deployed" ctl n1 up -d -f far.yml
"$lab_script" kill n2 agent
check "n2 is down" within 30 node_is n2 down
check "the command fails" eval 'exits_with 1 ctl n1 down -v -f far.yml >said 2>&1'
check "it names the volume and its node" output_matches "volume far_rows was not removed, because node n2" cat said
check "and the anonymous one" output_matches "volume anon-.* was not removed" cat said
check "it lists only what is gone" output_is far_near grep '^far_' said
"$lab_script" start n2
check "n2 is back" within 30 node_is n2 ready
check "the same command finishes the work" within 30 output_matches "^far_rows" ctl n1 down -v -f far.yml
finish_test
