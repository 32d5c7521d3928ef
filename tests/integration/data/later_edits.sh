#!/bin/bash
# Test: functional, 40 s
# Edits a project after its data has found a home. No edit may part a service from its files, or from its proxy.
set -uo pipefail
LAB=${LAB:-edits}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

write_project() { # MODE-OF-SCRIPTS MODE-OF-SITE [ANOTHER-MOUNT]
	cat >compose.yaml <<YML
name: p
x-app: &app {image: busybox, command: httpd -f -h /data, stop_signal: KILL}
services:
  db: {<<: *app, volumes: ["db:/data", "./scripts:/scripts:$1"]}
  cache: {<<: *app, volumes: [/data, "./scripts:/scripts:$1", ${3:-}]}
  web: {<<: *app, volumes: ["./site:/data:$2"]}
volumes: {db: {}}
YML
}
set_availability() { ctl n1 node update --availability "$2" "$1" >/dev/null; }
page_of() { ctl n1 exec "p_$1" cat /data/index.html; }
address_of_web() { ctl n1 exec p_db nslookup -type=a p-web-1 127.0.0.11 | sed -n 's/^Address: \(10\.\)/\1/p' | grep .; }

start_lab 2 1
cd "$work_dir" && mkdir scripts site || exit 1
echo server | tee scripts/check >site/index.html
write_project ro rw
on_node n1 sh -c 'mkdir /srv/p && cp -r compose.yaml scripts site /srv/p'
set_availability n2 pause
check "the project is deployed on n1, where ./site is the node's own" ctl n1 up -d -f /srv/p/compose.yaml
check "a move that no node can take gives the reason" within 30 output_matches 'no other node.*: .*n2' not ctl n1 volume move p_db
set_availability n2 active
check "the cache gets data in its anonymous volume" ctl n1 exec p_cache sh -c 'echo cached >/data/index.html'
check "the database moves" within 30 ctl n1 volume move p_db n2
check "the name of the web server's container resolves" within 30 address_of_web
address=$(address_of_web)

echo "== a directory becomes shared, and another read-only"
echo laptop >site/index.html
write_project rw ro
check "the deploy advises a reset" output_matches '"--reset ./site"' laptop up -d
check "the cache has its data" within 10 output_is cached page_of cache
check "the web server is held beside its files" output_matches 'node.id == ' ctl n1 service inspect p_web
check "its first address still leads to it" within 10 output_is server ctl n1 exec p_db timeout 5 wget -qO- "http://$address/"
check "the advice can be followed" laptop up -d --reset ./site
check "the laptop's page is served" within 10 output_is laptop page_of web

echo "== the cache also mounts the database's volume"
write_project ro ro db:/db
check "the deploy brings their data together" output_matches 'Moving .* because service p_' laptop up -d --timeout 60s
check "the cache has its data" within 20 output_is cached page_of cache
finish_test
