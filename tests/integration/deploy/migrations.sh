#!/bin/bash
# Test: functional, 200 s
# A release of an ordinary web application: it has a migration, a scheduled job and an uploads folder.
# tests/sim/cluster_job_rules.c tries the rules for jobs under faults.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-migrate}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
cd "$work_dir" || exit

mkdir -p shop/media shared && cd shop || exit
shared=$work_dir/shared # all nodes see it, as they would a database
cat >compose.yml <<YML
x-base: &base
  image: busybox
  init: true
  environment: [V]
  volumes: [{type: bind, source: $shared, target: /db, x-cache: true}]
services:
  migrate:
    <<: *base
    restart: on-failure:3
    command:
      - sh
      - -c
      - |
        echo begin \$\$V >>/db/log
        while [ -e /db/hold.\$\$V ]; do sleep 0.2; done
        [ \$\$(grep -c "begin \$\$V" /db/log) -gt \$\$(cat /db/failures) ] || { echo bad schema; exit 1; }
        echo end \$\$V >>/db/log
    deploy: {placement: {constraints: ["node.hostname == \${ON:-n1}"]}}
  web:
    image: busybox
    init: true
    environment: [V]
    restart: always
    command: sh -c 'sleep 2; [ \$\$V != bad ] || { echo FATAL; exit 3; }; echo \$\$V >/tmp/index.html; exec httpd -f -p \${PORT:-80} -h /tmp'
    ports: ["8080:80"]
    volumes: [./media:/media]
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy: {placement: {constraints: [node.hostname == n1]}}
  mail:
    <<: *base
    profiles: [mail]
    command: sh -c 'echo \$\$V >>/db/mails; exec sleep 1d'
    x-cron: {cron: "*/2 * * * * *", overlap: forbid}
YML
up() { V=$1 laptop up -d "${@:2}"; } # VERSION [OPTION...]
log_is() { output_is "$1" xargs -a "$shared/log"; }
reset() { : >"$shared/log" && echo "${1:-0}" >"$shared/failures"; } # [FAILURES]
serves() { within 10 output_is "$1" nsenter --net="/run/netns/swl-$LAB" curl -s -m 10 http://192.168.77.1:8080/; }
printed() { output_matches "$1" cat "$work_dir/last"; }
keep_output() { cp "$work_dir/out" "$work_dir/last"; }
hold_on_n2() { # VERSION
	reset && touch "$shared/hold.$1" && ON=n2 exits_with 3 up "$1" --timeout 1s && within 30 log_is "begin $1" &&
		within 30 has_running_tasks n1 shop_migrate 1
}

start_lab 2 1
echo "== a config file without :ro"
touch site.conf
plan_site() { # MOUNTS
	echo "services: {web: {image: busybox, ports: ['8081:80'], volumes: [$1]}}" >site.yml
	laptop up --dry-run -f site.yml -p site
}
check "up suggests :ro" output_matches 'can write to /conf, .* Add ":ro"' plan_site ./site.conf:/conf
check "which ends the warning" output_lacks "can write to" plan_site ./site.conf:/conf:ro
check "beside a folder, that is not enough" output_matches "can write to /media, .*uploads" \
	plan_site "./site.conf:/conf, ./media:/media"

echo "== an uploads folder"
reset
check "the first release is deployed" up 1
keep_output
check "up says how to update it safely" printed "can write to /media.* add: deploy: "
lines=$(sed -n 's/.* add: //p' "$work_dir/last")
ctl n1 exec shop_web touch /media/upload
check "without those lines, a bad release is paused" exits_with 5 up bad
keep_output
check "its output is shown" printed '^    FATAL'
check "the advice is not repeated" output_lacks "can write to" cat "$work_dir/last"
check "up names the way back" printed "run: swarmctl stack rollback shop$"
for command in status "explain shop_web"; do
	# shellcheck disable=SC2086
	check "so does $command" output_matches "swarmctl stack rollback shop$" laptop $command
done
check "which works" laptop stack rollback shop
check "the site is back" serves 1
echo "services: {web: {$lines}}" >compose.override.yml
touch "$work_dir/visit"
nsenter --net="/run/netns/swl-$LAB" python3 "$integration_dir/load.py" 8 1000 192.168.77.1 8080 "$work_dir/visit" \
	>"$work_dir/visit.out" 2>&1 &
background_pids+=($!)
check "with them, there is no warning" output_lacks "warning: service shop_web" up 2
check "a rollback to a release without them starts first too" laptop stack rollback shop
check "the next release is deployed" up 2
check "and a bad release is rolled back" output_matches '^    FATAL' exits_with 6 up bad

PORT=81 check "a release on a wrong port replaces nothing" output_matches "listens on port 81" exits_with 3 up deaf --timeout 40s
check "the site keeps its release" serves 2

echo "== retries"
reset 2
check "a migration that succeeds within its retries has succeeded" up 3
check "it took three attempts" log_is "begin 3 begin 3 begin 3 end 3"
check "the site has the release" serves 3

echo "== two deploys"
check "a migration runs on n2" hold_on_n2 4
check "a second deploy waits until its timeout" exits_with 3 up 5 --timeout 5s
keep_output
check "and says for what" printed "shop_migrate: waiting for its previous run to end on n2"
rm "$shared/hold.4"
check "it goes on afterward" up 5
check "each migration ran whole, one after the other" log_is "begin 4 end 4 begin 5 end 5"

check "a rollback passes over the release that never served" laptop stack rollback
check "the site has the one before" serves 3

echo "== a migration is stopped"
check "a migration runs" hold_on_n2 6
check "compose stop stops it" laptop compose stop migrate
check "its container has ended" output_is 0 count_containers n2
check "the update that waited is undone" within 20 output_matches "shop_migrate, which was stopped" laptop explain shop_web
rm "$shared/hold.6"
ON=n2 check "up runs it again" up 6
check "to its end" log_is "begin 6 begin 6 end 6"

echo "== its node is lost"
check "a migration runs on n2" hold_on_n2 7
"$lab_script" kill n2 all
check "n2 is down" within 30 node_is n2 down
check "the next deploy waits" exits_with 3 up 8 --timeout 5s
keep_output
check "compose ps shows no earlier run in its place" output_lacks "Exited" laptop compose ps -a migrate
advice="swarmctl compose -p shop kill migrate"
check "and names the command that ends the wait" printed "run: $advice$"
check "as does status" output_matches "$advice$" laptop status
# shellcheck disable=SC2086
check "the command is followed" output_matches "was given up" laptop ${advice#swarmctl }
check "the release arrives" up 8
check "with its own migration" log_is "begin 7 begin 8 end 8"

echo "== a rollback"
check "another release is deployed" up 9
reset 100
check "a rollback succeeds although the old migration fails" laptop stack rollback
keep_output
check "it warns of that" printed "^warning: .*shop_migrate has failed"
check "the site has the old release" serves 8
rm "$work_dir/visit"
check "no request was lost" within 30 output_matches '^[1-9][0-9]* requests, 0 failed' cat "$work_dir/visit.out"
check "the upload is there" ctl n1 exec shop_web test -e /media/upload

echo "== a scheduled job"
check "it is deployed" up 1 mail
check "and runs" within 20 output_is 1 xargs -a "$shared/mails"
check "compose stop stops it" laptop compose stop mail
check "it stays stopped" throughout 4 has_running_tasks n1 shop_mail 0
check "compose start resumes it" laptop compose start mail
check "and it runs again" within 20 output_is "1 1" xargs -a "$shared/mails"
cd /
finish_test
