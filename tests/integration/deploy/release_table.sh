#!/bin/bash
# Test: functional, 130 s
# A table of bad releases by ways to deploy. Each release also changes the database and brings a migration, and none of
# that may happen. Then releases that must wait for a registry or a node. A visitor never loses a request.
# shellcheck disable=SC2016
set -uo pipefail
LAB=${LAB:-reltable}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
server=192.168.77.250
gateway=$server:5001 private=$server:5002
export SWARM_AGENT_OPTIONS="--insecure-registry $gateway --insecure-registry $private"
export DOCKER_CONFIG=$work_dir/no-login

mkdir -p "$work_dir"/{shop/broken,neighbor,app} && cd "$work_dir/shop" || exit
cat >compose.yaml <<'YML'
name: shop
services:
  db:
    image: busybox
    command: sleep 100000
    stop_signal: KILL
    environment: [V]
    volumes: [data:/data]
    deploy: { placement: { constraints: [node.hostname == n2] } }
  migrate:
    image: busybox
    command: [sh, -c, 'echo $$V >>/data/migrations']
    restart: "no"
    environment: [V]
    volumes: [data:/data]
    depends_on: [db]
volumes: { data: }
YML
write_site() { # NAME [KEYS]: the keys replace those of the good release
	cat >site.yaml <<-YML
		x-good: &good
		  image: busybox
		  init: true
		  command: [sh, -c, 'mkdir /www; echo \$\$V >/www/index.html; exec httpd -f -h /www']
		  environment: [V]
		  x-http: { host: shop.test, port: 80, certificate: none }
		  depends_on: { migrate: { condition: service_completed_successfully } }
		  deploy: &deploy { update_config: { order: start-first, failure_action: rollback, monitor: 1s } }
		services:
		  $1: { <<: *good, ${2-} }
	YML
}
files=(-f compose.yaml -f site.yaml)
up() { laptop up -d "${files[@]}" "$@"; }
by_compose() { laptop docker-compose "${files[@]}" up -d "$@"; }
by_compose_wait() { laptop docker-compose "${files[@]}" up --wait; }
by_stack_deploy() { laptop stack deploy -c compose.yaml -c site.yaml shop; }
by_strict_up() { up --refuse-risks; }
by_renaming_up() { up --remove-orphans; }

visit() { nsenter --net="/run/netns/swl-$LAB" curl -fsS -m 60 --rate 5/s -H 'Host: shop.test' -H 'Connection: close' "http://192.168.77.1/${1-}"; }
keep_visiting() { until [ -e "$work_dir/enough" ]; do visit '?[1-5]' || echo failed; done >"$work_dir/visits" 2>&1; }
migrations() { ctl n1 exec shop_db cat /data/migrations | xargs; }
state() { ctl n1 stack history shop -q && ctl n1 stack ps shop -q | sort && migrations; }
fails_with() { # STATUS PATTERN COMMAND...
	exits_with "$1" "${@:3}" >"$work_dir/said" 2>&1 && output_matches "$2" cat "$work_dir/said" && return
	cat "$work_dir/said"
	return 1
}
publish() { # NAME: pushes an image with a layer of its own, and removes it from the node
	echo "$1" >../app/version
	printf 'FROM busybox\nCOPY version /\n' | ctl n1 image build -f - -t "$1" ../app && ctl n1 image push "$1" &&
		ctl n1 image rm -f "$1" && ctl n1 image prune --build-cache --force
}
with_login() { DOCKER_CONFIG=$work_dir/login "$@"; }

start_lab 3 1
nsenter --net="/run/netns/swl-$LAB-reg" python3 "$integration_dir/image/flaky_gateway.py" $server 5001 5000 "$work_dir/outage" &
background_pids+=($!)
start_private_registry $private gordon horse
mkdir "$work_dir/login"
echo "{\"auths\": {\"$private\": {\"auth\": \"$(printf gordon:horse | base64)\"}}}" >"$work_dir/login/config.json"
echo 'services: {other: {image: busybox, command: sleep 100000, stop_signal: KILL, ports: ["8080:80"]}}' >../neighbor/compose.yaml
printf 'FROM busybox\nRUN exit 9\n' >broken/Dockerfile
check "a neighbor has a port" ctl n1 stack deploy -d -c ../neighbor/compose.yaml neighbor
for tag in 2 3; do check "version $tag is published" publish "$server:5000/app:$tag"; done
check "a private image is published" within 20 with_login publish "$private/app:1"
write_site web
export V=1
check "the first release" up
check "answers" output_is 1 visit
keep_visiting &
background_pids+=($!)
visitor=$!
before=$(state)

# Compose 5.5.1 exits with 1 for the first six. It ignores the other two keys, or has no such limit.
zeros=$(printf '0%.0s' {1..64})
while IFS=';' read -r -u 3 title keys cause; do
	echo "== $title"
	write_site web "$keys"
	for way in up by_compose by_compose_wait by_stack_deploy by_strict_up; do
		V=2 check "$way is refused" fails_with 1 "$cause" $way
	done
	write_site site "$keys"
	V=2 check "and so is a rename" fails_with 1 "$cause" by_renaming_up
	check "nothing has changed" output_is "$before" state
done 3<<TABLE
a tag that was not pushed;image: "busybox:typo";nothing was changed: shop_(web|site) can't start, because no node can get the image busybox:typo
a digest that does not exist;image: "busybox@sha256:$zeros";no node can get the image busybox
an image that needs a login;image: "$private/app:1";no node can get the image $private/app:1
an image that may not be pulled;image: nginx, pull_policy: never;no node can get the image nginx.*pull_policy is "never"
a build that fails;image: broken, build: broken;exit (code|status):? 9
a port that is taken;ports: ["8080:80"];port.*8080.*neighbor_other
a typo in a constraint;deploy: { <<: *deploy, placement: { constraints: [node.hostname == typo] } };can't start: no suitable node.*node.hostname == typo
more memory than any node has;deploy: { <<: *deploy, resources: { reservations: { memory: 9000G } } };can't start: no suitable node.*memory: 9216000 MiB requested
TABLE

echo "== a plan"
export V=2
write_site web 'image: "busybox:typo"'
check "says so, and succeeds" fails_with 0 "cannot-start: shop_web can't start.*busybox:typo" up --dry-run
check "fails with --refuse-risks" fails_with 7 "cannot-start" up --dry-run --refuse-risks

echo "== the nodes judge, and not the laptop"
write_site web "image: \"$private/app:1\""
check "a login that only the laptop has is named" fails_with 1 "nothing was changed.*add --with-registry-auth" with_login up
check "nothing has changed" output_is "$before" state
check "the advice works" with_login up --with-registry-auth
check "the migration has run once" output_is "1 2" migrations
check "a worker has an image of its own" ctl n3 image build -t only-here -f - ../app <<<$'FROM busybox\nLABEL own=1'
write_site web 'image: only-here, deploy: { <<: *deploy, placement: { constraints: [node.hostname == n3] } }'
check "which no registry has, and is deployed all the same" up

echo "== a registry that sends no layers for a while"
export V=3
before=$(state)
echo /blobs/ >"$work_dir/outage"
write_site site "image: \"$gateway/app:2\""
check "a rename times out" fails_with 3 "nothing was changed: timed out waiting for a node to pull.*503" up --remove-orphans --timeout 1s
check "nothing has changed" output_is "$before" state
write_site web "image: \"$gateway/app:2\""
up >waiting.log 2>&1 &
up_pid=$!
check "a deploy says what it waits for" within 30 grep "Still waiting for a node to pull.*503.*Nothing is changed" waiting.log
check "its migration waits with it" output_is "$before" state
rm "$work_dir/outage"
check "it succeeds once the registry is back" wait $up_pid
check "with its migration" output_is "1 2 3" migrations

echo "== a registry that does not even answer lookups"
export V=4
echo /v2/ >"$work_dir/outage"
write_site web "image: \"$gateway/app:3\""
up >waiting.log 2>&1 &
up_pid=$!
check "a deploy waits" within 60 grep "Still waiting for a node to pull" waiting.log
rm "$work_dir/outage"
check "and succeeds" wait $up_pid
check "its repetition changes nothing" output_matches "No changes" up

echo "== a node that is paused"
export V=5
before=$(state)
check "the database's node is paused" ctl n1 node update --availability pause n2
up >waiting.log 2>&1 &
up_pid=$!
check "a deploy says what it waits for" within 30 grep "Still waiting for shop_db to have a node: .*n2" waiting.log
check "nothing has changed" output_is "$before" state
check "the node is active again" ctl n1 node update --availability active n2
check "the deploy succeeds" wait $up_pid

echo "== a database that changes alone, and can't start where its data is"
serving_db() { ctl n1 exec shop_db hostname; }
db=$(serving_db)
echo 'services: {db: {environment: [NEW=1]}}' >db.yaml
check "its node is paused" ctl n1 node update --availability pause n2
check "the deploy times out" fails_with 3 "n2, which is paused" up -f db.yaml --timeout 2s
check "the old version still serves" output_is "$db" serving_db
check "the node is active again" ctl n1 node update --availability active n2
check "the deploy succeeds" up -f db.yaml
check "with the new version" output_is 1 ctl n1 exec shop_db sh -c 'echo $NEW'
db=$(serving_db)
echo 'services: {db: {environment: [NEW=1], deploy: {placement: {constraints: !override [node.hostname == n1]}}}}' >db.yaml
check "a constraint rules out its node" fails_with 3 "volume move shop_data" up -f db.yaml --timeout 2s
check "the old version still serves" output_is "$db" serving_db
check "the advice works" laptop volume move shop_data
check "the data has come along" within 20 output_is "1 2 3 4 5" migrations
sed -i 's/== n2/== n1/' compose.yaml
rm db.yaml

echo "== a release that fails only on its node"
write_site web "image: \"$gateway/app:2\", user: nobody-at-all"
check "docker-compose does not call it started" fails_with 1 "rolled back" by_compose
write_site web "image: \"$gateway/app:2\""
echo 'services: {migrate: {command: "false"}}' >failing.yaml
check "nor a migration that fails, if only that has changed" \
	fails_with 1 "migrate.*exited \(1\)" laptop docker-compose "${files[@]}" -f failing.yaml up -d
rm failing.yaml
check "the old release is deployed again" up
touch "$work_dir/enough"
wait $visitor
check "every request got a good release" output_is "1 2 3 4 5" xargs <<<"$(sort -u "$work_dir/visits")"

echo "== a replica without a node"
write_pool() { # VERSION
	cat >pool.yaml <<-YML
		name: pool
		services:
		  worker:
		    image: busybox
		    command: sleep 100000
		    stop_signal: KILL
		    environment: [VERSION=$1]
		    deploy:
		      replicas: 3
		      placement: { max_replicas_per_node: 1 }
		      update_config: { failure_action: rollback, monitor: 1s, x-progress-deadline: 20s }
	YML
}
versions() { for slot in 1 2 3; do ctl n1 exec "pool_worker.$slot" sh -c 'echo $VERSION'; done 2>/dev/null | xargs; }
write_pool 1
check "three replicas run" laptop up -d -f pool.yaml
check "a node is drained" ctl n1 node update --availability drain --force n3
check "one replica has no node" within 30 output_matches "no suitable node" ctl n1 service ps --no-trunc pool_worker
write_pool 2
check "a good release succeeds, with a warning" \
	fails_with 0 "1 of the 3 replicas of pool_worker had no node before" laptop up -d -f pool.yaml --timeout 60s
check "the two others have it" output_is "2 2" versions
write_pool 3
check "so does stack deploy" fails_with 0 "had no node before" laptop stack deploy -c pool.yaml pool --timeout 60s
check "the node is back" ctl n1 node update --availability active n3
check "all three have the new version" within 30 output_is "3 3 3" versions
finish_test
