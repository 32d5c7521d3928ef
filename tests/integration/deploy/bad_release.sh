#!/bin/bash
# Test: functional, 120 s
# Under Compose's rules, a release that crashes or does not listen costs no request, and `up` says why it failed.
set -uo pipefail
LAB=${LAB:-badrel}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

cd "$work_dir" || exit
cat >compose.yml <<'YML'
name: p
services:
  web:
    image: busybox
    init: true
    command: [sh, -c, 'mkdir /www; echo "$$VERSION" >/www/index.html; ${START}']
    environment: [VERSION]
    x-http: { host: web.test, port: "${PORT:-80}", certificate: none }
YML
cat >db.yml <<'YML'
name: d
services:
  db: { image: busybox, init: true, command: [sh, -c, '${START}'], volumes: [data:/data] }
volumes: { data: }
YML
serve='exec httpd -f -h /www'
release() { VERSION=$1 START=$2 ctl n1 up -d "${@:3}"; } # VERSION COMMAND [OPTION...]
site=http://192.168.77.1
visit() { nsenter --net="/run/netns/swl-$LAB" curl -fsS -m 60 --rate 10/s -H 'Host: web.test' -H 'Connection: close' "$site/${1-}"; }
keep_visiting() { until [ -e enough ]; do visit '?[1-10]' || echo failed; done >visits 2>&1; }
fails_with() { # STATUS COMMAND...: leaves the output in the file "said"
	"${@:2}" >said 2>&1
	[ $? = "$1" ] || { cat said && false; }
}
last_said() { check "$1" output_matches "$2" cat said; }

start_lab 2 1
check "the first release" release 1 "$serve"
check "answers" within 20 output_is 1 visit
keep_visiting &
visitor=$!

echo "== a crash at the start"
check "is rolled back" fails_with 6 release 2 'echo FATAL: no database; exit 3'
last_said "up shows the output" "^    FATAL: no database"
last_said "and the exit status" "new task failed: .*exit (status 3|\(3\))"
last_said "and what serves" "p_web now runs 1 task of the previous version, and 0 of the new"
check "the exit is an event" output_matches "task exit .* p_web.1: .*exit \(3\)" ctl n1 events --since 10m --until 0s
check "the history has the attempt" output_matches "^2 .* current, failed .* changed web \(command, env\)" ctl n1 stack history p
check "status has it" output_matches "p_web was rolled back" not ctl n1 status
check "the old release can be deployed again" release 1 "$serve"
check "which ends the alert" ctl n1 status
check "and is the current generation" output_matches "^3 .* current  .* changed web" ctl n1 stack history p

echo "== a program that listens in the wrong place"
check "it is deployed" fails_with 3 release 3 "$serve -p 127.0.0.1:80" --timeout 1s
check "its node notices" within 20 output_matches "listens on 127.0.0.1:80" ctl n1 service ps --no-trunc p_web
check "up does not succeed" fails_with 3 release 3 "$serve -p 127.0.0.1:80" --timeout 3s
last_said "and says why" "nothing accepts connections on port 80; the task listens on 127.0.0.1:80"
home=$(ctl n1 service ps p_web --format '{{.Node}} {{.CurrentState}}' | awk '/Starting/ { print $1 }')
if [ "$home" != n1 ]; then # the visitor's node keeps its agent
	"$lab_script" kill "$home" agent
	"$lab_script" start "$home"
fi
check "the old release serves on" throughout 2 output_is 1 visit

echo "== a good release that is slow to start"
check "takes over" release 4 "sleep 2; $serve"
check "and answers" within 10 output_is 4 visit
touch enough
wait $visitor
check "every request got one of the two good releases" output_is "1 4" xargs <<<"$(sort -u visits)"

echo "== a route to the wrong port"
misroute() { PORT=8000 release 4 "sleep 2; $serve" "$@"; }
check "is deployed, but fails the command" fails_with 5 misroute --timeout 3s
last_said "which says how to go back" "To go back, run: swarmctl stack rollback p"
closed="othing accepts connections on port 8000; the task listens on port 80"
check "explain names it" within 10 output_matches "port 8000: n$closed" ctl n1 explain p_web
check "a retry fails too" fails_with 1 misroute
last_said "and names it" "http://web.test does not answer: n$closed"
check "and status" within 10 output_matches "N$closed" not ctl n1 status
check "the route is corrected" fails_with 0 release 4 "sleep 2; $serve"
check "without a warning about the old port" output_is 0 awk '/(warning|does not answer).*connections on port 8000/ { n++ } END { print n + 0 }' said
check "and the alert ends" within 20 ctl n1 status
echo 'services: {web: {x-http: [{host: new.test, port: 8001, certificate: none}]}}' >route.yml
check "a new route to the wrong port fails" fails_with 1 release 4 "sleep 2; $serve" -f compose.yml -f route.yml --timeout 4s
last_said "with what explain knows" "http://new.test does not answer: nothing accepts connections on port 8001; the task listens on port 80"
check "and is taken away" release 4 "sleep 2; $serve" --yes

echo "== after a rollback"
check "a release fails" fails_with 6 release 5 'exit 3'
check "restart ends" ctl n1 compose restart -t 1
check "ps has the task that serves on top" output_matches "^Running" eval "ctl n1 service ps p_web --format '{{.CurrentState}}' | head -n 1"

echo "== a rollback in the middle of a restart"
# Without a delay, the failing task is often between two containers when it is stopped.
echo 'services: {web: {deploy: {restart_policy: {delay: 0s}}}}' >eager.yml
for n in 1 2 3; do
	check "a release fails" fails_with 6 release "5.$n" "echo FATAL: attempt $n; exit 3" -f compose.yml -f eager.yml
	last_said "up shows the output" "^    FATAL: attempt $n"
	check "and so do the logs" output_matches "FATAL: attempt $n" ctl n1 service logs p_web
done
rm eager.yml

echo "== a typo in a constraint"
echo 'services: {web: {deploy: {placement: {constraints: [node.hostname==typo]}}}}' >typo.yml
check "up is refused" fails_with 1 release 4 "sleep 2; $serve" -f compose.yml -f typo.yml
last_said "and says why" "nothing was changed: p_web can.t start: .*node.hostname==typo"
check "the old release serves on" within 10 output_is 4 visit
check "the corrected file is deployed" release 4 "sleep 2; $serve"

echo "== a published port instead of a route"
sed -i 's/x-http: .*/ports: [8080:80, 9229:9229]/; s/^name: p/name: q/' compose.yml
site=http://192.168.77.1:8080
check "the first release" release 1 "$serve"
check "answers" within 20 output_is 1 visit
rm enough
keep_visiting &
visitor=$!
check "one that crashes before it listens is rolled back" fails_with 6 release 2 'sleep 1; exit 1'
check "a slow one takes over, although it opens only one port" release 3 "sleep 1; $serve"
check "and answers" within 10 output_is 3 visit
sed -i 's/8080:80,/8080:81,/' compose.yml
check "a mistyped target port does not succeed" fails_with 3 release 4 "$serve" --timeout 2s
check "and the old release keeps its port" throughout 2 output_is 3 visit
touch enough
wait $visitor
check "every request got one of the two good releases" output_is "1 3" xargs <<<"$(sort -u visits)"
# The nodes switch to a new target one by one, which can cost a request. So the visitor has stopped.
check "a release that listens there takes over" release 5 "$serve -p 81"
check "with the new target" output_matches "8080->81/tcp" ctl n1 service ls -f name=q_web
check "and answers" within 10 output_is 5 visit

echo "== a service with local data"
SWARM_MONITOR=1m check "fails at its first deploy" output_matches "its tasks keep failing" not release 0 'exit 1' -f db.yml
check "which the history shows" output_matches "^1 .* current, failing" ctl n1 stack history d
check "runs" release 1 'exec sleep 1000' -f db.yml
check "the history keeps the failure" output_matches "^1 .* failed" ctl n1 stack history d
check "is not rolled back" fails_with 5 release 2 'exit 1' -f db.yml
last_said "up says how to go back" "To go back, run: swarmctl stack rollback d"
check "which works" ctl n1 stack rollback d
needs_file='[ -e /data/ready ] && exec sleep 1000; exit 1'
check "a release lacks a file" fails_with 5 release 3 "$needs_file" -f db.yml
check "the same deploy leaves it paused" fails_with 5 release 3 "$needs_file" -f db.yml
touch "/var/lib/swarm-lab/$LAB/$(nodes_of_service d_db)/volumes/d_data/_data/ready"
check "but resumes it once the task has recovered" within 40 release 3 "$needs_file" -f db.yml
check "and the update completes" output_is completed ctl n1 service inspect -f '{{.UpdateStatus.State}}' d_db

echo "== one service of two is deployed"
mkdir two && cd two || exit
echo 'services: {a: &a {image: busybox, init: true, command: sleep 1000, environment: [V]}, b: {<<: *a, image: nginx}}' >compose.yml
check "both are deployed" eval 'V=1 ctl n1 up -d'
check "and then one" eval 'V=2 ctl n1 up -d a'
check "the history names only that one" output_matches '^2 .* changed a \(env\) *$' ctl n1 stack history two
echo 'services: {b: {command: "false"}}' >broken.yml
V=3 check "one of the two programs fails its update" fails_with 6 ctl n1 up -d -f compose.yml -f broken.yml
last_said "up says that the other is new" "^two_a keeps the new version.* run: swarmctl stack rollback two$"
check "the advice is followed" ctl n1 stack rollback two
check "which takes it back" output_is 2 ctl n1 exec two_a sh -c "echo \$V"

echo "== a secret that a migration has"
mkdir ../keyed && cd ../keyed || exit
cat >compose.yml <<'YML'
services:
  migrate: { image: busybox, secrets: [key], command: [sh, -c, 'sleep 1; grep good /run/secrets/key || ! echo denied'] }
  web:
    image: busybox
    init: true
    command: httpd -f
    environment: [V]
    ports: [8090:80]
    secrets: [key]
    depends_on: { migrate: { condition: service_completed_successfully } }
secrets: { key: { external: true } }
YML
set_key() { ctl n1 secret update --wait key - <<<"$1"; }
check "the secret is created" ctl n1 secret create key - <<<"good 1"
check "the project is deployed" ctl n1 up -d
check "content that the migration rejects is rolled back" fails_with 6 set_key wrong
last_said "with the migration's output" "^    denied"
check "its dependent never gets it" output_is "good 1" ctl n1 exec keyed_web cat /run/secrets/key
check "so is a retry" fails_with 6 set_key wrong
last_said "for the same reason" "^    denied"
check "good content is taken" fails_with 0 set_key "good 2"
last_said "after the migration" "^keyed_migrate .* completed"
check "and reaches the dependent" output_is "good 2" ctl n1 exec keyed_web cat /run/secrets/key
check "a repetition succeeds" set_key "good 2"
V=2 check "docker-compose updates the service" fails_with 0 laptop docker-compose up -d
last_said "and says that it has started" "keyed-web-1 Started"
check "but not that it has stopped" output_lacks "keyed-web-1 Stopped" cat said

echo "== a database that is slow to stop"
mkdir ../slow && cd ../slow || exit
cat >compose.yml <<'YML'
services:
  db:
    image: busybox
    command: [sh, -c, "trap 'sleep 2; echo clean $$V >>/data/log; exit 0' TERM; touch /ready; sleep 9999 & wait"]
    healthcheck: { test: [CMD, test, -e, /ready], interval: 200ms }
    environment: [V]
    stop_grace_period: ${GRACE:-1s}
    volumes: [data:/data]
volumes: { data: }
YML
killed="^warning: slow_db.1 was killed at the end of its grace period of 1 s.* stop_grace_period"
V=1 check "is deployed" ctl n1 up -d
V=2 check "an update says that it was killed" output_matches "$killed" ctl n1 up -d
check "so does its task" output_matches "killed after 1 s \(stop_grace_period\)" ctl n1 service ps --no-trunc slow_db
check "and an event" output_matches "task kill .* slow_db.1" ctl n1 events --since 10m --until 0s
check "so does a restart" output_matches "$killed" ctl n1 compose restart --wait
V=3 GRACE=1m check "the period is raised" fails_with 0 ctl n1 up -d
check "which kills nothing" output_is 0 awk '/killed/ { n++ } END { print n + 0 }' said
check "because the old task got the new period" output_is "clean 2" ctl n1 exec slow_db cat /data/log
V=4 check "the period is lowered" ctl n1 up -d
check "and the old task kept its own" output_matches "^clean 3" ctl n1 exec slow_db cat /data/log
check "scaling down says that it was killed" output_matches "$killed" ctl n1 compose scale db=0
check "it runs again" ctl n1 compose scale db=1
check "and down says so too" output_matches "$killed" ctl n1 down
cd /
finish_test
