#!/bin/bash
# Test: functional, 45 s
# Two ways in which a database looks well and is not: it lies in its container, or its init script has failed.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-owndb}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
mkdir -p "$work_dir/shop" "$work_dir/bank/init" && cd "$work_dir/shop" || exit

write_shop() { # DIRECTORY VOLUMES
	cat >compose.yaml <<YML
services:
  app:
    build: {context: ., dockerfile_inline: "FROM busybox\\nRUN mkdir -p /home/app && chown 65534 /home/app"}
    stop_signal: KILL
    user: "65534"
    command: [sh, -c, 'mkdir -p $1 && echo row >>$1/db.sqlite3 && sleep 999']
    volumes: [$2]
volumes: {rows: {}}
YML
}
keep() { "$@" >"$work_dir/said" 2>&1; }                             # COMMAND...
said() { grep -E "$1" "$work_dir/said" || ! cat "$work_dir/said"; } # PATTERN
save() { laptop cp shop_app.1:/home/app/. - >"$work_dir/saved.tar"; }
load() { laptop cp -a - shop_app.1:/rows <"$work_dir/saved.tar"; }

start_lab 1 1
echo "== a database without a mount"
write_shop /home/app ""
check "the first deploy succeeds" laptop up -d
check "the node sees the database" within 20 output_matches "database /home/app/db.sqlite3 is in the container" laptop explain shop_app
write_shop /rows rows:/rows
check "an update stops" exits_with 7 keep laptop up -d
check "and names the file" said "hidden-data: service shop_app loses its database /home/app/db.sqlite3"
check "the advice has the next steps" said 'compose stop app.*cp shop_app.1:/home/app/\. - >saved.tar.*compose create --yes app.*cp -a - shop_app.1:FOLDER <saved.tar'
check "the service stops" laptop compose stop app
check "its files are saved" save
check "the new container is created" laptop compose create --yes app
check "it gets the files" load
check "it starts" laptop up -d
check "it has the old row, and can add another" output_matches '^2 ' laptop exec shop_app wc -l /rows/db.sqlite3

echo "== two databases, and other commands that replace their container"
mkdir ../notes && cd ../notes || exit
echo K=1 >key
cat >compose.yaml <<'YML'
services:
  app:
    image: busybox
    stop_signal: KILL
    command: [sh, -c, 'mkdir -p /a /b && echo row | tee /a/notes.db /b/users.db && sleep 999']
    secrets: [key]
secrets: {key: {file: key}}
YML
set_key() { echo 2 | laptop secret set notes_key K; }
check "the project is deployed" laptop up -d
check "the node sees both" within 20 output_matches "/a/notes.db.*/b/users.db|/b/users.db.*/a/notes.db" eval 'laptop explain notes_app | tr -d "\n"'
task=$(laptop service ps -q notes_app)
check "scaling to 0 stops" exits_with 7 laptop service scale notes_app=0
check "a new secret is refused" output_matches "loses its database.*service update --force notes_app" not set_key
check "that command stops" exits_with 7 keep laptop service update --force notes_app
check "and says how to keep the second database too" said "saved2.tar"
check "a drain is refused" output_matches "notes_app would lose its database" not laptop node update --availability drain n1
check "a retirement lists it" output_matches "database inside notes_app: would be stranded" not laptop node retire --dry-run n1
check "one is disposable" laptop service update --label-add swarm.data:/a=disposable notes_app
check "the other still counts" output_matches "loses its database /b/users.db" not set_key
check "the container has stayed" output_is "$task" laptop service ps -q notes_app
check "both are disposable" laptop service update --label-add swarm.data:/b=disposable notes_app
check "the secret changes" set_key

echo "== an init script that fails"
cd ../bank || exit
echo 'echo no such table; exit 3' >init/a.sh
cat >compose.yaml <<'YML'
x-quick: &quick {image: busybox, stop_signal: KILL, restart: always}
services:
  db:
    <<: *quick
    command: [sh, -ec, 'f=/docker-entrypoint-initdb.d/a.sh; if mkdir /rows/base; then echo running $$f; sh $$f; fi; sleep 999']
    volumes: ["rows:/rows", "./init:/docker-entrypoint-initdb.d:ro"]
  app:
    <<: *quick
    command: [sh, -c, 'mkdir /files/tried && exit 1; sleep 999']
    volumes: ["files:/files"]
volumes: {rows: {}, files: {}}
YML
check "an ordinary restart fails no deploy" laptop up -d app
check "a failed script does" exits_with 1 keep laptop up -d
check "with the exit status" said "bank_db.1: its container failed during the scripts in .*exit status 3"
check "and the script's output" said "no such table"

finish_test
