#!/bin/bash
# Test: functional, 70 s
# `up` and `down` tell the truth: a removal stops dependents first and leaves what other projects use, and a deploy
# that takes a site with data down fails.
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
finish_test
