#!/bin/bash
# Test: functional, 90 s
# Commands that could cost a project its data, on a project with a past: it has renamed a volume, and rolled back.
# test_carry.c, test_mounters.c and test_second_writer.c have more cases, and old_release.sh has an upgrade.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-guards}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
mkdir "$work_dir/shop" && cd "$work_dir/shop" || exit

cat >compose.yml <<'YML'
x-app: &app {image: busybox, init: true, restart: always, command: sleep 1d, environment: [V], network_mode: none}
services:
  db: {<<: *app, container_name: postgres, volumes: ["$DB:/data"]}
  web: {<<: *app, volumes: ["$WEB:/data"]}
volumes: {pg15: {}, pg17: {}, uploads: {}, media: {}}
YML
export DB=pg15 WEB=uploads V=1
up() { laptop up -d --timeout 90s "$@"; }
inside() { laptop exec "$1" sh -c "$2"; } # SERVICE SCRIPT
task_ids() { laptop stack ps -q --filter desired-state=running shop | sort; }
decline_at_terminal() { # OPTION...: prints what was expected in vain
	local dialog=$'expect anyway? [y/N]\ntype n\\n\nexpect nothing was changed'
	exits_with 7 python3 "$integration_dir/drive_terminal.py" "$dialog" "$lab_script" laptop up -d "$@"
}

mkdir -p "/var/lib/swarm-lab/$LAB/n2"
mount -t tmpfs -o size=400m,mode=711 state "/var/lib/swarm-lab/$LAB/n2"
start_lab 2 1
ctl n1 node update --availability pause n1 >/dev/null
check "the project is deployed on n2" up
check "it has data" inside shop_db 'echo last month >/data/rows'
check "and uploads" inside shop_web 'echo photo >/data/file'
DB=pg17
check "its database starts afresh" up --yes
check "and takes orders" inside shop_db 'echo orders >/data/rows'
V=2 check "a release is deployed" up
check "and rolled back" laptop stack rollback shop

echo "== --carry-data"
check "the uploads grow" inside shop_web 'dd if=/dev/zero of=/data/big bs=1M count=220'
tasks=$(task_ids)
WEB=media
check "a plan finds that a copy would not fit" output_matches "take 23.*MB, and n2 has room for" not up --dry-run --carry-data
check "so does the deploy" output_matches "Nothing was changed" not up --carry-data
check "no task was stopped" output_is "$tasks" task_ids
check "room is made" inside shop_web 'rm /data/big'
check "a deploy without the option advises a copy" output_matches 'add "--carry shop_uploads"' up --yes
check "the new volume is written to" inside shop_web 'echo early >/data/file'
check "at a terminal, the user can decline" output_is "" decline_at_terminal --carry-data
check "so it keeps its files" output_is early inside shop_web 'cat /data/file'
check "a script is told what it replaces" output_matches "shop_media already has .* kept data" up --carry-data --yes
check "the uploads are back" output_is photo inside shop_web 'cat /data/file'
check "the database has its orders" output_is orders inside shop_db 'cat /data/rows'
WEB=uploads
check "--yes answers the question" python3 "$integration_dir/drive_terminal.py" \
	'expect shop_uploads gets a copy of shop_media' "$lab_script" laptop up -d --carry-data --yes

echo "== container_name"
check "up refuses a second database" output_matches "container_name postgres" not up --scale db=2
check "so does scale" output_matches "container_name postgres" not laptop service scale shop_db=2
check "there is one" has_running_tasks n1 shop_db 1
check "the project goes" laptop down -v

echo "== readers of a host path"
mkdir ../site && cd ../site || exit
cat >compose.yml <<'YML'
x-app: &app {image: busybox, init: true, restart: always, command: sleep 1d, network_mode: none}
services:
  app: {<<: *app, volumes: ["/srv/media:/media", "/srv/keys:/keys", "/srv/mail:/mail"]}
  www: {<<: *app, volumes: ["/srv/site:/www:ro"]}
YML
on_node n2 sh -c 'mkdir /srv/site && echo page >/srv/site/index.html'
check "a site is deployed on n2" up
check "a neighbor reads its uploads" laptop service create -q --name backup --init \
	--mount type=bind,src=/srv/media,dst=/media,ro busybox sleep 1d
ctl n1 node update --availability active n1 >/dev/null
check "take-over names the neighbor" output_matches "backup would continue to use the original" not laptop volume take-over /srv/media
check "the neighbor is removed, as advised" laptop service rm backup
on_node n2 sh -c 'mkdir /srv/media/disk && mount -t tmpfs disk /srv/media/disk'
check "a disk below the path would not be copied" output_matches "/srv/media/disk is mounted below" \
	not laptop volume take-over /srv/media
on_node n2 umount /srv/media/disk
check "without it, the path is taken over" output_matches "no longer mounted" laptop volume take-over /srv/media
check "the others get data" inside site_app 'echo key >/keys/a && echo mail >/mail/a'
check "a repetition with more paths finishes them" laptop volume take-over /srv/media /srv/keys /srv/mail
check "all three are the stack's" output_is 3 eval 'laptop stack data site | grep -c "^site:/srv/"'
check "they have their data" output_is $'key\nmail' inside site_app 'cat /keys/a /mail/a'
check "a path that was never used is still refused" output_matches "no service keeps data in /srv/other" \
	not laptop volume take-over /srv/other
check "retire names the path that only n2 has" output_matches "site_www reads it, and could start on n1" \
	not laptop node retire --yes n2
check "the site still has its page" output_is page inside site_www 'cat /www/index.html'
on_node n1 sh -c 'mkdir /srv/site && echo page >/srv/site/index.html'
check "once n1 has the path too, n2 is retired" output_matches "n2 has been retired" laptop node retire --yes n2
check "and the site has its page there" within 30 output_is page inside site_www 'cat /www/index.html'
finish_test
