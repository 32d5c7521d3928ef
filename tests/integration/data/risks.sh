#!/bin/bash
# Test: functional, 130 s
# Edits that would hide a project's data, or give it a second writer or another major version (docs/operate/risks.md).
# Each is named before anything changes, and the printed commands bring the files back.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-risks}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
mkdir "$work_dir/images" "$work_dir/shop" && cd "$work_dir/shop" || exit
export SWARM_MONITOR=0s

registry=192.168.77.250:5000
publish() { # NAME LINES: leaves no copy on the node
	printf 'FROM busybox\n%b\n' "$2" >"$work_dir/images/Dockerfile" &&
		ctl n1 image build -t "$registry/$1" "$work_dir/images" &&
		ctl n1 image push "$registry/$1" && ctl n1 image rm "$registry/$1"
}
write_project() { # NAME SERVICE...: each is a line of YAML
	printf 'name: %s\n' "$1"
	echo 'x-app: &app {image: busybox, init: true, restart: always, command: sleep 1d, network_mode: none}'
	echo 'volumes: {queue: {}, jobs: {}, rows: {}, blank: {}, blank2: {}}'
	echo 'services:'
	printf '  %s\n' "${@:2}"
} >compose.yaml
up() { laptop up -d --remove-orphans --timeout 40s "$@"; }
inside() { laptop exec "$1" sh -c "$2"; } # SERVICE SCRIPT
task_ids() { laptop stack ps -q --filter desired-state=running "$1" | sort; }
remember() { "$@" >"$work_dir/said" 2>&1 || { cat "$work_dir/said" && false; }; } # COMMAND...
was_told() { grep -E -e "$1" "$work_dir/said" || { cat "$work_dir/said" && false; }; }
refuses() { remember exits_with 7 "$@" && was_told "$risk"; } # COMMAND...: must name $risk
follow_advice() { # PATTERN [OPTION]: runs each of the commands in the last output that match it
	local command
	was_told "$1" >/dev/null || return
	grep -oE -e "$1" "$work_dir/said" | sort -u | while read -r command; do
		eval "laptop ${command#swarmctl } ${2:-}" </dev/null || exit
	done
}
carry_command='swarmctl volume carry [^ ")]+'
at_terminal() { python3 "$integration_dir/drive_terminal.py" "$1" "$lab_script" laptop "${@:2}"; } # DIALOG ARGS...
start_lab 2 1
ctl n1 node update --availability pause n1 >/dev/null

echo "== a service is renamed along with its volume"
write_project shop 'redis: {<<: *app, volumes: ["queue:/data"]}'
check "the project is deployed" up
check "it has jobs" inside shop_redis 'echo 239 >/data/jobs'
tasks=$(task_ids shop)
write_project shop 'jobs: {<<: *app, volumes: ["jobs:/data"]}'
risk='hidden-data: .*shop_queue'
check "the plan names the risk" output_matches "$risk" up --dry-run
check "a script is stopped" refuses up
check "and told what to type" was_told 'nothing was changed.*add --yes'
check "a person can refuse it" output_is "" exits_with 7 at_terminal $'expect [c]arry\nexpect [N]o:\ntype n\\n\nexpect nothing was changed' up -d --remove-orphans
check "nothing has changed" output_is "$tasks" task_ids shop
check "the person has it carried" at_terminal $'expect [N]o:\ntype c\\n' up -d --remove-orphans
check "the jobs are there" output_is 239 inside shop_jobs 'cat /data/jobs'

echo "== a rollback returns to older data"
check "more jobs arrive" inside shop_jobs 'echo 240 >/data/jobs'
risk='hidden-data: .*shop_jobs'
check "it is stopped" refuses laptop stack rollback shop
check "--yes asks nothing" at_terminal 'expect warning: this rollback has a risk' stack rollback --yes shop
check "status says what was left behind" remember despite_alerts laptop status
check "its command would replace files, and needs a yes" exits_with 7 laptop volume carry shop_jobs
check "with that, it works" follow_advice "$carry_command" --yes
check "the later jobs are back" output_is 240 inside shop_redis 'cat /data/jobs'
check "status is content" output_lacks 'volume carry' despite_alerts laptop status

echo "== a second writer"
write_project shop 'redis: {<<: *app, volumes: ["queue:/data"]}'
risk='second-writer: .*shop_queue'
check "up names it" refuses up --scale redis=2 --refuse-risks
check "so does scale" refuses laptop compose scale --refuse-risks redis=2
check "and so does a run of the service itself" refuses laptop compose run -d --refuse-risks redis
check "but not a run of another command" laptop compose run --rm -T --refuse-risks redis true
check "there is one task" has_running_tasks n1 shop_redis 1
check "the advice shows the mark" was_told 'x-swarm-data: many-writers'
write_project shop 'redis: {<<: *app, volumes: [{type: volume, source: queue, target: /data, x-swarm-data: many-writers}]}'
check "which ends the risk" up --dry-run --scale redis=2 --refuse-risks

echo "== a guess"
write_project shop "store: {<<: *app, image: $registry/store, volumes: [\"blank:/data\"]}"
check "another program is published" publish store 'ENV STORE=1'
risk='hidden-data: .*shop_queue'
check "a service that may take another's place can be refused" refuses up --refuse-risks
check "but it draws no question" at_terminal 'expect warning: this deploy has a risk' up -d --remove-orphans
check "status only remarks on the data" output_matches 'shop_queue' laptop status
write_project shop 'redis: {<<: *app, volumes: ["queue:/data"]}'
check "the first service returns" up

echo "== a release in two commands"
check "the project is taken down" laptop down
write_project shop 'redis: {<<: *app, volumes: ["blank2:/data"]}'
check "a migration on a renamed volume is stopped" refuses laptop compose run --rm -T redis true
check "with a yes, it migrates" remember laptop compose run --rm -T --yes redis sh -c 'echo schema >/data/file'
check "the deploy after it is still refused" refuses up
write_project shop 'redis: {<<: *app, volumes: ["queue:/data"]}'
check "the earlier name is no risk" up --refuse-risks

echo "== a forgotten file"
echo 'services: {redis: {x-http: {host: shop.test, port: 80, certificate: none}, network_mode: !reset null, command: httpd -f}}' >prod.yaml
check "a second file adds a route" up -f compose.yaml -f prod.yaml
risk='missing-file: .*prod.yaml'
check "a deploy without it is stopped" refuses up
check "it is made all the same" up --yes
check "and rolled back" laptop stack rollback shop
check "the file is still missed" refuses up
mkdir context && echo 'FROM busybox' >context/Dockerfile
echo 'services: {built: {build: context, init: true, command: sleep 1d, network_mode: none}}' >built.yaml
check "a person is asked before a build" exits_with 7 at_terminal $'expect missing-file\nexpect [y/N]\ntype n\\n\nexpect nothing was changed' up -d -f compose.yaml -f built.yaml
check "which has not run" output_lacks shop-built ctl n1 image ls
check "the project goes" laptop down -v

echo "== a project gets another name"
mkdir uploads
site='web: {<<: *app, volumes: ["rows:/data", "./uploads:/uploads"]}'
write_project old "$site"
check "it is deployed" up
check "it has rows and uploads" inside old_web 'echo row >/data/file; echo photo >/uploads/file'
write_project new "$site"
check "while the old one runs, there is a warning" output_matches 'deployed stack old.*old_rows.*Unless you want a second copy' up --dry-run
check "the old one is removed" laptop stack rm old
check "with a yes, a script is warned" remember up --yes
check "of its volume" was_told 'hidden-data: .*old_rows'
check "and of its folder" was_told 'hidden-data: .*old:./uploads'
check "its advice shows both sides" follow_advice 'swarmctl stack data [a-z]+'
check "with a choice for each" remember laptop stack data new
check "and with their sizes and writers" was_told 'left behind +old_rows +[0-9.]+k?B +[0-9]+ [a-z]+ ago +busybox'
check "the printed commands work" follow_advice "$carry_command"
check "the files are back" output_is $'row\nphoto' inside new_web 'cat /data/file /uploads/file'
check "it is taken down" laptop down
write_project third "$site"
check "pairs rename it at once" output_lacks 'warning' up --carry new_rows=rows --carry new:./uploads=./uploads
check "with its files" output_is $'row\nphoto' inside third_web 'cat /data/file /uploads/file'
check "it is taken down too" laptop down
mkdir ../larger && cd ../larger && rm -r ../shop || exit
write_project larger "$site" 'a: {<<: *app}' 'b: {<<: *app}'
check "a project that only has such a service too is another" output_lacks 'third' up --dry-run --refuse-risks

echo "== an image's VOLUME"
mkdir ../db && cd ../db || exit
check "version 17 is published" publish postgres 'ENV PG_MAJOR=17\nVOLUME /pg/data'
db="db: {<<: *app, image: $registry/postgres"
write_project db "$db, volumes: [\"rows:/pg/data\"]}"
check "it is deployed" up
check "it has tables" inside db_db 'echo tables >/pg/data/file'
write_project db "$db, volumes: [\"rows:/pg\"]}"
check "the mount moves up" up
check "the tables stay, as under Compose" output_is tables inside db_db 'cat /pg/data/file'
check "it goes" laptop down -v
write_project db "$db}"
check "it is deployed with an anonymous volume" up
check "it has tables again" inside db_db 'echo tables >/pg/data/file'
check "it is taken down" laptop down
check "up warns" remember up --yes
check "of the anonymous volume" was_told 'hidden-data: '
check "and of the mark for scratch space" was_told 'x-swarm-data: disposable'
check "the choices are listed" remember laptop stack data db
check "the printed command works" follow_advice "$carry_command"
check "the tables are back" output_is tables inside db_db 'cat /pg/data/file'
check "the tag moves to version 18" publish postgres 'ENV PG_MAJOR=18\nVOLUME /pg'
risk='major-version: .*17.*18'
check "the version is named" refuses up
check "and so is the VOLUME that is gone" was_told 'hidden-data: '
check "the database is as it was" output_is tables inside db_db 'cat /pg/data/file'
check "it goes" laptop down -v

echo "== a variable in the image line"
check "version 16 is published" publish postgres:16 'ENV PG_MAJOR=16'
check "so is version 17" publish postgres:17 'ENV PG_MAJOR=17'
write_project db "db: {<<: *app, image: \"$registry/postgres:\${PG:-17}\", volumes: [\"rows:/pg\"]}"
PG=16 check "the variable chooses the first" up
check "it has tables" inside db_db 'echo tables >/pg/file'
risk='major-version: .*16.*17'
check "a deploy that lacks the variable is named" refuses up
check "it goes" laptop down -v

echo "== a carry gives a program another version's files, which were on another node"
server() { # VERSION VOLUME
	echo "db: {<<: *app, volumes: [\"$2:/pg\"], environment: {V: $1}, deploy: {update_config: {monitor: 3s}},
    command: [sh, -c, '[ -e /pg/version ] || echo \$\$V >/pg/version; grep \$\$V /pg/version && exec sleep 1d']}"
}
write_project db "$(server 15 rows)"
check "version 15 is deployed" up
check "its node is paused" ctl n1 node update --availability pause n2
check "the other one is not" ctl n1 node update --availability active n1
write_project db "$(server 16 blank)"
check "version 16 gets a new volume" up --yes
check "it has new rows" inside db_db 'echo new >/pg/file'
check "both nodes take tasks" ctl n1 node update --availability active n2
check "the carry fails" remember exits_with 5 laptop volume carry --yes db_rows
check "it advises no rollback" output_is "" sed -n /rollback/p "$work_dir/said"
undo_command='swarmctl stack undo db d[0-9]+'
check "it prints the way back" was_told "$undo_command"
check "so does the status" output_matches "To return db to its data .*: $undo_command" not laptop status
check "that command works" follow_advice "$undo_command" --yes
check "the new rows are back" within 20 output_is new inside db_db 'cat /pg/file'
check "the update that had paused is no problem any more" within 20 laptop status
check "it goes" laptop down -v
ctl n1 node update --availability pause n1 >/dev/null

echo "== another user"
mkdir ../users && cd ../users || exit
check "an image that runs as root is published" publish tool:1 'ENV V=1'
check "the next one has a user of its own" publish tool:2 'RUN echo app:x:1500:1500::/:/bin/sh >>/etc/passwd\nUSER app'
mounts='volumes: ["rows:/data", "./files:/files", "jobs:/read:ro"]'
write_project users "app: {<<: *app, image: $registry/tool:1, $mounts}" 'db: {<<: *app, volumes: ["queue:/data", /own]}'
check "the first is deployed" up
check "root writes" inside users_app 'echo row | tee /data/log /files/log'
check "another service has dropped its privileges" inside users_db 'mkdir /data/pg /data/lost+found; echo row >/data/pg/log; chown -R 999 /data/pg; chmod 700 /data/*'
write_project users "app: {<<: *app, image: $registry/tool:2, $mounts}" 'db: {<<: *app, volumes: ["queue:/data", /own]}'
risk='unwritable-data: .*from user root to app, .*users_rows.*/data/log belongs to 0:0, with mode 644'
check "the image's user is named" refuses up
check "also for the folder" was_told 'unwritable-data: .*users:./files'
check "the advice stops the service" follow_advice 'swarmctl compose stop [^"]+'
check "and changes the owner" follow_advice 'swarmctl compose run [^"]+'
check "that ends the risk" up --refuse-risks
check "the new user writes" inside users_app 'echo row | tee -a /data/log /files/log /data/new'
write_project users "app: {<<: *app, image: $registry/tool:2, $mounts}" 'db: {<<: *app, user: "999", volumes: ["queue:/data", /own]}'
check "a user who owns the files is no risk" up --dry-run --refuse-risks
check "root writes to an anonymous volume" inside users_db 'echo row >/own/log'
risk='unwritable-data: .*from user root to 999, .*/own/log'
check "then that user is named" refuses up
check "the advice works in the running container" follow_advice 'swarmctl exec [^"]+'
check "and ends the risk" up --refuse-risks
check "the project is taken down" laptop down
write_project users "app: {<<: *app, image: $registry/tool:2, user: nobody, $mounts}"
risk='unwritable-data: .*from user app to nobody'
check "its user is remembered" refuses up
check "it goes" laptop down -v

echo "== two servers on a database's files"
mkdir ../store && cd ../store || exit
check "a server's image is published" publish server 'VOLUME /data'
server="db: {<<: *app, image: $registry/server, volumes: [\"rows:/data\"]"
write_project store "$server}" 'web: {<<: *app, volumes: ["jobs:/uploads"]}'
check "it is deployed" up
check "it has rows" inside store_db 'echo row >/data/file'
check "and uploads" inside store_web 'echo photo >/uploads/file'
tasks=$(task_ids store)
risk='second-writer: .*store_rows'
check "service scale is stopped" refuses laptop service scale store_web=2 store_db=2
check "so is service update" refuses laptop service update --replicas 2 store_db
check "and another service on the volume" refuses laptop service create --name twin --mount source=store_rows,target=/data "$registry/server" sleep 1d
check "and start-first" refuses laptop service update --update-order start-first store_db
check "nothing has changed" output_is "$tasks" task_ids store
check "replicas that share uploads draw only a warning" output_matches 'warning: .*has a risk' laptop service scale store_web=2
write_project store "$server, deploy: {update_config: {order: start-first}}}"
check "start-first in the file is stopped too" refuses up
check "a yes deploys it" up --yes
write_project store "$server, environment: {V: 2}, deploy: {update_config: {order: start-first}}}"
check "and covers the next update" up
check "it goes" laptop down -v

echo "== a database in the container"
notes() { write_project notes "app: {<<: *app, environment: {V: $1}, volumes: [\"blank:/data\"]${2:+, $2}}"; } # VERSION [KEY]
notes 1
check "it is deployed" up
check "its program writes elsewhere" inside notes_app 'mkdir -p /app/data && echo note >/app/data/notes.db'
notes 2
risk='hidden-data: .*/app/data/notes.db.* mount at /data'
check "an update is stopped" refuses up
check "the advice saves the files" follow_advice 'swarmctl cp [^" ]+ - >saved.tar'
check "they are on the laptop" output_is note tar -xOf saved.tar --wildcards '*notes.db'
check "the mount is written to" inside notes_app 'echo row >/data/file'
check "the node sees the database" within 90 output_matches "notes.db is in the container" laptop explain notes_app
risk='hidden-data: .*/app/data/notes.db'
check "which is still a risk" refuses up
notes 2 'deploy: {labels: ["swarm.data:/app/data=disposable"]}'
check "until the advised label says that nobody misses it" up
check "it goes" laptop down -v

echo "== false alarms"
mkdir -p ../app/conf && cd ../app || exit
echo setting >conf/file
cp -r conf conf2
check "an image has modules" publish app 'ENV NODE_VERSION=20.1.0\nRUN mkdir /modules && echo code >/modules/lib.js\nVOLUME /modules'
app="app: {<<: *app, image: $registry/app, volumes:"
write_project app "$app [\"blank:/empty\", \"./conf:/conf\"]}" 'cache: {<<: *app, volumes: ["rows:/data"]}'
check "it is deployed" up --refuse-risks
check "one service has data" inside app_cache 'echo row >/data/file'
write_project app "$app [\"blank2:/empty\", \"./conf2:/conf\"]}"
check "an empty volume, a sent folder and a removed service are no risk" up --refuse-risks
check "it is taken down" laptop down
check "nor is a volume with only the image's files" up --refuse-risks
check "it goes" laptop down -v

cd /
finish_test
