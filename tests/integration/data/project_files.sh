#!/bin/bash
# Test: threads, 90 s
# Tests that a project's files reach the nodes, and that what containers write stays (docs/operate/project-files.md).
set -uo pipefail
LAB=${LAB:-pfiles}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
export XDG_CACHE_HOME=$work_dir/cache
state=/var/lib/swarm-lab/$LAB

service() { # NAME VOLUMES [MORE]
	echo "  $1: {image: busybox, command: sleep 1000, stop_signal: KILL, volumes: [$2], ${3:-}}"
}
up() { laptop up -d --timeout 120s "$@"; }
run_in() { ctl n1 exec "$1" sh -c "$2"; } # SERVICE SCRIPT
tasks_of() { ctl n1 service ps -q --filter desired-state=running "$@" | sort; }
nodes_with() { grep -rlsF "$1" "$state"/n?/{projects,manager} | cut -d / -f 6 | sort -u; } # TEXT

start_lab 3 1
mkdir -p "$work_dir/shop"/{html,notes,etc} && cd "$work_dir/shop" || exit 1
echo page-1 >html/index && echo conf-1 >app.conf && echo note-1 | tee notes/a >notes/b
echo private >../outside && ln -s ../../outside html/link && chmod 751 html/index
{
	echo "services:"
	service web '"./html:/www:ro", "./app.conf:/etc/passwd-"' "deploy: {placement: {constraints: [node.role==worker]}}"
	service notes '"./notes:/notes"'
	service db '"./data:/data", "etc:/etc"'
	echo "volumes: {etc: {driver_opts: {type: none, o: bind, device: ./etc}}}"
} >compose.yaml

echo "== sending"
check "a plan sends nothing" laptop stack plan --rules compose shop
check "no node has stored anything" output_is "" find "$state"/n? -maxdepth 1 -name projects
check "the project deploys" output_matches "Sent ./html" up
check "files, modes and links arrive" output_is "page-1 conf-1 751 ../../outside" \
	run_in shop_web '{ cat /www/index /etc/passwd-; stat -c %a /www/index; readlink /www/link; } | xargs'
check "only the task's node can read them" output_is "$(nodes_of_service shop_web)" nodes_with page-1
run_in shop_db 'echo row | tee /etc/rows >/data/rows'
others=$(tasks_of shop_db shop_notes)
echo page-2 >html/index && echo conf-2 >app.conf
check "a plan names the edit" output_matches "./html: new content" laptop stack plan --rules compose shop
check "the edit deploys" up
check "it shows" output_is "page-2 conf-2" run_in shop_web 'cat /www/index /etc/passwd- | xargs'
check "the other services keep their tasks" output_is "$others" tasks_of shop_db shop_notes
check "a rollback succeeds" laptop stack rollback shop
check "the old content is back" output_is "page-1 conf-1" run_in shop_web 'cat /www/index /etc/passwd- | xargs'

echo "== what containers write"
run_in shop_notes 'echo mine >/notes/a'
echo note-2 >notes/b
check "an edit to another file deploys" up
check "both changes are there" output_is "mine note-2" run_in shop_notes 'cat /notes/* | xargs'
echo note-3 | tee notes/a >notes/b
others=$(tasks_of shop_notes)
check "an edit to the same file is refused" output_matches 'nothing was changed.* have changed ./notes/a.*"--reset ./notes"' exits_with 1 up
check "the directory is untouched" output_is "mine note-2" run_in shop_notes 'cat /notes/* | xargs'
check "and so is its task" output_is "$others" tasks_of shop_notes
check "a second attempt fares no better" output_matches "have changed ./notes/a" exits_with 1 up
echo mine >notes/a
check "with the container's version, it deploys" up
check "and the other edit arrives" output_is "mine note-3" run_in shop_notes 'cat /notes/* | xargs'
mkdir ../colleague && cp -a ../shop ../colleague && cd ../colleague/shop && mkdir data && echo local >data/seed
check "a colleague's deploy changes nothing" output_matches "No changes" up
check "down succeeds" laptop down -v
check "local data is still not sent" output_matches "./data is the stack's data" up
check "the data is as it was" output_is "/data/rows:row" run_in shop_db 'grep -r . /data'
check "so is a volume on a project's directory" output_is "/etc/passwd /etc/rows" \
	run_in shop_db 'ls /etc/passwd /etc/rows | xargs'

echo "== bad input"
others=$(tasks_of shop_web)
mkdir html/videos && truncate -s 2G html/videos/big
check "too much is refused, naming the directory" output_matches "largest part is ./html/videos" not up
rm -r html/videos && mv app.conf ../app.conf && ln -s ../app.conf app.conf
check "a source that leads out is refused" output_matches "leads out of the project" not up
rm app.conf
check "a missing file does not become a directory" output_matches "keeps the content" up
mv ../app.conf .
web_node=$(nodes_of_service shop_web)
on_node "$web_node" mount -t tmpfs -o size=64k full "$state/$web_node/projects/.versions"
head -c 1M /dev/urandom >html/photo
check "a full disk is reported" output_matches "can't mount ./html: the disk is too full" not up
check "the running task is untouched" output_matches "$others" tasks_of shop_web
on_node "$web_node" umount "$state/$web_node/projects/.versions"
check "with room, the deploy succeeds" eval 'echo page-3 >html/index && up'

echo "== losing nodes"
"$lab_script" kill n1 agent && rm "$state"/n1/projects/.blobs.db* && "$lab_script" start n1
check "n1 is back, without its copy" within 30 node_is n1 ready
web_node=$(nodes_of_service shop_web) notes_node=$(nodes_of_service shop_notes)
for node in $web_node $notes_node; do ctl n1 node update --availability drain "$node" >/dev/null 2>&1; done
check "a changed directory holds its task" within 30 output_matches "shop:./notes. is on $notes_node" ctl n1 explain shop_notes
[ "$notes_node" = "$web_node" ] || ctl n1 node update --availability active "$notes_node" >/dev/null
check "an unchanged file does not" within 30 output_is "n$((5 - ${web_node#n}))" nodes_of_service shop_web
check "the files follow the task" within 30 output_is page-3 run_in shop_web 'cat /www/index'
ctl n1 node update --availability active "$web_node" >/dev/null
check "n1 fetches its copy again" within 70 output_matches blobs find "$state/n1/projects" -name .blobs.db -size +1M

echo "== a failed start-first update"
mkdir -p "$work_dir/web/html" && cd "$work_dir/web" && echo good >html/index
cat >compose.yaml <<'YAML'
services:
  a:
    image: busybox
    command: sh -c "grep good /www/index && touch /ok && sleep 1000"
    stop_signal: KILL
    volumes: ["./html:/www"]
    healthcheck: {test: test -e /ok, interval: 1s, retries: 100}
    deploy: {update_config: {order: start-first, failure_action: rollback}}
YAML
check "it deploys" up
echo bad >html/index
check "the update is rolled back" output_matches "rolled back" not up
check "the old task has its files again" within 30 output_is good run_in web_a 'cat /www/index'

echo "== a container that writes as it stops"
mkdir -p "$work_dir/late" && cd "$work_dir/late" && echo 1 >conf
cat >compose.yaml <<'YAML'
services:
  a:
    image: busybox
    command: [sh, -c, 'trap "echo saved >/conf; exit" TERM; touch /ok; sleep 1000 & wait']
    healthcheck: {test: test -e /ok, interval: 1s}
    volumes: ["./conf:/conf"]
YAML
check "it deploys" up
echo 2 >conf
check "the edit is found not to have arrived" output_matches 'have not arrived.* have changed ./conf' exits_with 1 up
check "the next deploy does not claim a match" output_matches '"--reset ./conf"' exits_with 1 up
check "the advice works" eval 'up --reset ./conf && output_is 2 run_in late_a "cat /conf"'

echo "== a deleted file that would still be served"
mkdir -p "$work_dir"/{laptop/site/www,ci} && cd "$work_dir/laptop/site" && touch www/{index,dump.sql,old.html}
{ echo "services:" && service a '"./www:/www"'; } >compose.yaml
cp -a . ../../ci/site && touch www/untracked
from_ci() (cd "$work_dir/ci/site" && "$@")
check "the laptop deploys" up
run_in site_a 'touch /www/cache'
check "CI is not stopped by the laptop's untracked file" from_ci up
check "nor the laptop by CI" up
echo 2 >../../ci/site/www/index
check "nor CI with an edit" from_ci up
check "the laptop deploys again" up
rm ../../ci/site/www/dump.sql
risk='stale-files: ./www would keep 1 file \(dump.sql\)'
check "a plan has the risk" output_matches "$risk" from_ci exits_with 7 up --dry-run --refuse-risks
check "the deploy stops" output_matches "$risk" from_ci exits_with 7 up
check "--yes goes on" from_ci up --yes
check "the next one only warns" output_matches "keeps 2 files" from_ci up
rm www/dump.sql
check "and so does the laptop's, once it has the deletion" output_matches "keeps 1 file" up
rm www/old.html
check "another deletion stops again" output_matches "deploy with --prune-files" exits_with 7 up
check "the advice removes the files" up --prune-files
check "and only those" output_is "cache index untracked" run_in site_a 'ls /www | xargs'

echo "== a project on a node"
on_node n1 sh -c 'mkdir -p /srv/own/data && echo old-row >/srv/own/data/rows && echo conf >/srv/own/conf && cat >/srv/own/compose.yaml' <<YAML
services:
$(service db '"./data:/data"')
$(service far '"./conf:/conf:ro"' "deploy: {placement: {constraints: [node.hostname==n3]}}")
YAML
check "it deploys" ctl n1 up -d -f /srv/own/compose.yaml
run_in own_db 'echo new-row >>/data/rows'
check "its directory is used in place" output_is "old-row new-row" on_node n1 xargs -a /srv/own/data/rows
check "its files reach other nodes" output_is conf run_in own_far 'cat /conf'

echo "== a stack that was deployed with a node's path"
mkdir -p "$work_dir/old/data" && cd "$work_dir/old" && echo local >data/seed
{ echo "services:" && service db '"/srv/elsewhere/data:/data"'; } >compose.yaml
check "it deploys" up
run_in old_db 'echo row >/data/rows'
sed -i 's|/srv/elsewhere|.|' compose.yaml
check "it keeps that path" output_matches "./data stays /srv/elsewhere/data" up
check "even after down" eval 'laptop down && up'
check "with its data" output_is "/data/rows:row" run_in old_db 'grep -r . /data'
finish_test
