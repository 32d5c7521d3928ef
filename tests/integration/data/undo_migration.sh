#!/bin/bash
# Test: functional, 90 s
# PostgreSQL and an uploads folder on two nodes, under a writer and a visitor. A migration drops the wrong column, and is
# undone. Then the undo is undone. The writer's own list of what was acknowledged is the judge.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-undomig}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/docker/gallery.sh
. "$integration_dir/docker/gallery.sh"

mkdir -p "$work_dir/outside" "$work_dir/shop/uploads" && cd "$work_dir/shop" || exit
acknowledged=$work_dir/outside/acknowledged # lines of "RELEASE ID"
# Release 1 needs the column "title". A row never exists without its file.
cat >web.sh <<'SH'
mkdir -p /tmp/www && echo "release $RELEASE" >/tmp/www/index.html && httpd -h /tmp/www
id=$(($(date +%s) % 100000 * 10000))
while :; do
	id=$((id + 1))
	echo upload >/uploads/$id
	[ "$RELEASE" = 1 ] && values="$id, 'title $id'" || values=$id
	psql -qc "INSERT INTO uploads VALUES ($values)" && echo "$RELEASE $id" >>/outside/acknowledged
	usleep 50000
done
SH
cat >compose.yml <<YML
x-swarm-backup: {to: vault, before: deploy}
x-common: &common
  image: postgres:lab
  init: true
  environment: &env {PATH: "/bin:$pg_dir/bin", PGDATA: /var/lib/postgresql/data/main, PGHOST: db, PGUSER: postgres}
services:
  db:
    <<: *common
    user: postgres
    command: server
    stop_signal: SIGINT
    healthcheck: {test: "psql -h 127.0.0.1 -c 'SELECT 1'", interval: 5s, start_period: 2m, start_interval: 300ms}
    volumes: ["rows:/var/lib/postgresql/data"]
    deploy: {placement: {constraints: [node.hostname == n2]}}
  migrate:
    <<: *common
    command: [psql, -c, "ALTER TABLE uploads \${CHANGE:-ADD COLUMN IF NOT EXISTS title text}"]
    restart: "no"
    depends_on: {db: {condition: service_healthy}}
  web:
    <<: *common
    environment: {<<: *env, RELEASE: "\${RELEASE:-1}"}
    command: sh /web.sh
    depends_on: {db: {condition: service_healthy}, migrate: {condition: service_completed_successfully}}
    volumes:
      - ./web.sh:/web.sh:ro
      - ./uploads:/uploads
      - {type: bind, source: $work_dir/outside, target: /outside, x-shared: true}
    x-http: {host: "shop.test:80", certificate: none}
    deploy: {placement: {constraints: [node.hostname == n3]}}
volumes: {rows: {}}
YML

sql() { ctl n1 exec shop_db psql -At -c "$1"; }
visit() { on_node n1 curl -sS -m 60 --noproxy '*' --connect-to ::192.168.77.1: http://shop.test/; }
list_acknowledged() { awk -v release="${1:-}" 'release == "" || $1 == release { print $2 }' "$acknowledged" | sort; } # [RELEASE]
has_acknowledged() { [ "$(list_acknowledged "$1" | wc -l)" -ge "$2" ]; }                                               # RELEASE COUNT
list_rows() { sql "SELECT id FROM uploads ${1:-}" | sort; }                                                            # [CONDITION]
count_lacking() { comm -23 "$1" "$2" | wc -l; } # LIST OTHER: how many lines of the list the other lacks
count_common() { comm -12 "$1" "$2" | wc -l; }
count_without_file() {
	list_rows >"$work_dir/rows"
	count_lacking "$work_dir/rows" <(ctl n1 exec shop_web ls /uploads | sort)
}
# Prints the time and the answer of each visit.
start_visitor() {
	on_node n1 bash -c 'while [ ! -e "$1" ]; do
		answer=$(curl -sS -m 60 --noproxy "*" --connect-to ::192.168.77.1: -w "%{http_code}" http://shop.test/ 2>&1)
		[[ $answer == *"will be back in a moment"*503 ]] && answer="the page"
		echo "$EPOCHREALTIME ${answer%%[[:cntrl:]]*}"
		sleep 0.05
	done' - "$work_dir/enough" >"$work_dir/visits" &
	visitor=$!
	background_pids+=("$visitor")
}
longest_gap() { awk '/ release [12]$/ { if (last && $1 - last > gap) gap = $1 - last; last = $1 } END { printf "%.1f", gap }' "$work_dir/visits"; }
answers_seen() { cut -d ' ' -f 2- "$work_dir/visits" | uniq | paste -sd ,; }

start_lab 3 1
make_cheap_repository "$work_dir/vault" "$work_dir/password"
check "the image is there" ctl n1 image import "$work_dir/image.tar" postgres:lab
check "the target is set up" laptop backup-target create vault "$work_dir/vault" --password-file "$work_dir/password"
check "a neighbor runs" laptop service create -q --name blog --init --mount src=blog,dst=/data busybox sleep 1d
neighbor=$(ctl n1 service ps -q blog)
check "release 1 is deployed" laptop up -d
check "it writes" within 30 has_acknowledged 1 20
check "its folder is known to have data" within 60 output_matches uploads laptop stack data shop
[ $has_failed = 0 ] || finish_test

echo "== the bad migration"
list_acknowledged >"$work_dir/before"
check "release 2 drops the column" env RELEASE=2 CHANGE="DROP COLUMN title" "$lab_script" laptop up -d
check "which is gone" output_matches '"title" does not exist' not sql 'SELECT title FROM uploads'
check "release 2 writes" within 30 has_acknowledged 2 20

echo "== its undo"
check "a script must name the entry" output_matches "name the entry to undo" not laptop stack undo --yes shop
check "and agree" output_matches "run: swarmctl stack undo --yes shop d1" not laptop stack undo shop d1
check "the plan has the rows" output_matches "^shop_rows .*written.* backup [0-9a-f]{8}$" laptop stack undo --dry-run shop d1
check "and the files" output_matches "^shop:./uploads .*written.* backup [0-9a-f]{8}$" laptop stack undo --dry-run shop d1
check "nothing has changed so far" output_is "release 2" visit
start_visitor
check "the visitor is there" within 10 output_is "release 2" answers_seen
list_acknowledged >"$work_dir/until-undo"
check "it is undone" output_matches "To take this back: swarmctl stack undo shop d2" laptop stack undo --yes shop d1
check "the old release serves" output_is "release 1" visit
check "the visitor has got the maintenance page in between, and nothing else" within 10 output_is "release 2,the page,release 1" answers_seen
touch "$work_dir/enough" && wait "$visitor"
echo "the site was away for $(longest_gap) s"
check "each row from before has its column" output_is 0 count_lacking "$work_dir/before" <(list_rows "WHERE title = 'title ' || id")
check "each row has its file" output_is 0 count_without_file
check "no row is of release 2" output_is 0 count_common <(list_acknowledged 2) <(list_rows)
n_rows=$(list_acknowledged 1 | wc -l)
check "release 1 writes again" within 30 has_acknowledged 1 $((n_rows + 10))
check "nothing needs attention" within 30 laptop status

echo "== the undo of the undo"
list_acknowledged 2 >"$work_dir/later"
list_acknowledged | comm -13 "$work_dir/until-undo" - | comm -23 - "$work_dir/later" >"$work_dir/between"
check "it is undone too" output_matches "To take this back: swarmctl stack undo shop d3" laptop stack undo --yes shop d2
check "release 2 serves" output_is "release 2" visit
check "each row up to the first undo is back" output_is 0 count_lacking "$work_dir/until-undo" <(list_rows)
check "so is each of release 2" output_is 0 count_lacking "$work_dir/later" <(list_rows)
check "with its file" output_is 0 count_without_file
check "the rows between the two undos are set aside" output_is 0 count_common "$work_dir/between" <(list_rows)
check "its kept data is used up" output_matches "can't undo d2: d3 has undone it already" not laptop stack undo --yes shop d2
check "a third undo brings those back" laptop stack undo --yes shop d3
check "all of them" output_is 0 count_lacking "$work_dir/between" <(list_rows "WHERE title IS NOT NULL")
check "the neighbor has run throughout" output_is "$neighbor" ctl n1 service ps -q blog

finish_test
