#!/bin/bash
# Test: functional, 50 s
# The maintenance page as visitors get it: by a command, and during restores. undo_migration.sh sees it during an undo.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-maint}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/route/http/lib.sh
. "$integration_dir/route/http/lib.sh"

mkdir -p "$work_dir/shop" && cd "$work_dir/shop" || exit
# The database takes three seconds to start, and the site does not say that it depends on it.
cat >compose.yml <<'YML'
x-swarm-backup: {to: vault, cron: "@yearly"}
x-app: &app {image: busybox, init: true}
services:
  db:
    <<: *app
    command: sh -c 'date >>/data/rows; sleep 3; exec httpd -f -h /data'
    volumes: ["rows:/data"]
    healthcheck: {test: "nc 127.0.0.1 80 -e true", interval: 0.3s, retries: 100}
  web:
    <<: *app
    command: sh -c 'mkdir /www; echo release ${RELEASE:-1} >/www/index.html; exec httpd -f -h /www'
    x-http: {host: "shop.test:80", certificate: none}
volumes: {rows: {}}
YML

visit() { fetch "$1" http://shop.test/ "${@:2}"; } # NODE [CURL-OPTION...]
all_show() { output_matches "$1" visit n1 && output_matches "$1" visit n2; }
shows_restore_page() { output_matches "will be back in a moment" visit n1 -m 2; }
while_running() { # COMMAND...: checks that visitors get the page while it runs, and the site as soon as it has ended
	"$@" >"$work_dir/command.out" 2>&1 &
	local pid=$!
	check "visitors get the page without waiting" within 60 shows_restore_page
	check "status says why" output_matches "shop_web shows the maintenance page for a restore" despite_alerts laptop status
	wait $pid
	check "the command succeeds" output_is 0 echo $?
	check "the site is back" all_show "^release 1$"
}

start_lab 2 1
make_cheap_repository "$work_dir/vault" "$work_dir/password"
check "the target is set up" laptop backup-target create vault "$work_dir/vault" --password-file "$work_dir/password"
check "the project is deployed" laptop up -d
[ $has_failed = 0 ] || finish_test

echo "== by a command"
check "a service without a route is refused" output_matches "no route leads to service shop_db" not laptop http maintenance on db
check "the page is turned on" output_matches "page of shop_web is on" laptop http maintenance on web --message $'<b>Back</b> at 9\n& no later'
check "each node has it at once, and the message stays text" all_show '&#60;b&#62;Back&#60;/b&#62; at 9'
check "so does its second line" all_show '&#10;&#38; no later'
check "with its status and headers" output_matches '^503 no-store [0-9]+$' visit n2 -o /dev/null -w '%{http_code} %header{cache-control} %header{retry-after}'
check "status says how to end it" output_matches "Next step: swarmctl http maintenance off shop_web" laptop status
check "explain shows it" output_matches "maintenance page: on" laptop explain web
check "it is in the audit trail" within 10 output_matches "HttpMaintain.*shop_web" laptop audit
check "and among the events" output_matches "shop_web.*maintenance on" laptop events --since 5m --until 0s
check "a deploy succeeds, and reminds of it" output_matches "visitors of shop_web still get the maintenance page" env RELEASE=2 "$lab_script" laptop up -d
check "the page has stayed" all_show "at 9"
check "one range is let in" laptop http maintenance on web --message soon --allow 192.168.77.0/24
check "it sees the new release" all_show "^release 2$"
check "another range takes its place" laptop http maintenance on web --message soon --allow 192.0.2.0/24
check "a rollback succeeds" laptop stack rollback shop
check "the page has stayed again" all_show soon
check "it is turned off" output_matches "page of shop_web is off" laptop http maintenance off web
check "the site is open at once" all_show "^release 1$"

echo "== during the restore of the project"
check "it is backed up" within 60 laptop stack backup shop
while_running laptop stack restore --yes shop

echo "== during the restore of the database alone"
while_running laptop volume restore --yes shop_rows
check "no notice is left" output_lacks maintenance laptop status

finish_test
