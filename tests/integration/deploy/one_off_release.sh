#!/bin/bash
# Test: functional, 40 s
# `compose run`, `scale` and `create` from a checkout with a draft in it use the deployed release, and change none of it.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-draft}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
mkdir -p "$work_dir"/shop/{image,site/inner,conf} && cd "$work_dir/shop" || exit
export SWARM_MONITOR=0s

printf 'FROM busybox\nCOPY version /\n' >image/Dockerfile
draft="draft: {build: image, command: sh -c 'echo draft >>/data/log', volumes: ['data:/data']}"
write_project() { # VERSION [DEPENDENCY-ON-THE-DRAFT]
	echo "$1" | tee image/version site/page site/inner/page >conf/setting
	cat >compose.yml <<YML
x-idle: &idle {command: sleep 1d, stop_signal: KILL}
services:
  db: {<<: *idle, image: busybox, environment: [V=$1], volumes: ["data:/data"]}
  migrate: {build: image, command: sh -c 'cat /version >>/data/log', restart: "no", volumes: ["data:/data"]}
  web:
    <<: *idle
    build: image
    image: shop-app
    secrets: [token]
    volumes: ["./site:/site", "./conf:/conf:ro"]
    depends_on: {db: {condition: service_started}, migrate: {condition: service_completed_successfully}${2:-}}
  ${2:+$draft}
  tool: {<<: *idle, image: shop-app, volumes: ["./site/inner:/inner"], profiles: [tools]}
  whole: {<<: *idle, image: busybox, volumes: [".:/all"], profiles: [tools]}
networks: {default: {labels: {is_draft: "${2:+yes}"}}}
volumes: {data: }
secrets: {token: {file: token}}
YML
}
run() { laptop compose run --rm -T "$@" </dev/null; }
sees() { output_is "$1" eval "run ${*:2} sh -c 'cat /version /site/page /conf/setting | xargs' 2>'$work_dir/said'"; }
said() { output_matches "$1" cat "$work_dir/said"; }
describe_production() {
	ctl n1 service ps -q --filter desired-state=running shop_db shop_web && ctl n1 exec shop_db cat /data/log &&
		ctl n1 exec shop_web cat /version /site/page /site/inner/page /conf/setting &&
		ctl n1 stack history shop | wc -l
}
is_untouched() { output_is "$production" describe_production; }

start_lab 1 1
echo old >token
write_project 0
check "a release is deployed" laptop up -d
write_project 1
check "and another" laptop up -d
production=$(describe_production)
write_project 2 ", draft: {condition: service_completed_successfully}"

echo "== run"
check "it has the deployed image and files" sees "1 1 1" web
check "it says that the sources differ" said "shop_web uses the deployed image, whose sources differ.*--build"
check "and the files" said '\./site has changed here'
check "and that a dependency is new" said "shop_draft is not deployed"
check "production is untouched" is_untouched
check "--build has the draft, except for files that production shares" sees "2 1 2" --build web
check "production is still untouched" is_untouched
check "the next run has the release again" sees "1 1 1" web
check "so has a service that is not deployed" output_is "1 1" eval "run tool cat /version /inner/page 2>/dev/null | xargs"
check "a mount around production's files is refused" output_matches 'would change \./site' not run whole true
check "none of that has touched production" is_untouched

echo "== an edited secret"
echo new >token
check "the command gets it" output_is new eval "run web cat /run/secrets/token 2>/dev/null"
check "it makes no generation, which a rollback would return to" is_untouched
echo old >token

echo "== a stopped dependency"
check "it is stopped" laptop compose stop db
check "run starts it" run web true
check "as it was deployed" output_is 1 ctl n1 exec shop_db sh -c 'echo $V'

echo "== other commands"
check "a service that is not deployed is scaled" laptop compose scale tool=1
check "with the release's image and files" output_is "1 1" eval "ctl n1 exec shop_tool cat /version /inner/page | xargs"
check "the project is taken down" laptop compose --profile '*' down
write_project 3
check "create builds no image again" output_matches "shop_web uses an earlier image" laptop compose create
check "up does" laptop up -d
check "so the draft is released" sees "3 3 3" web
check "and run has nothing to say about it" output_lacks warning.*here cat "$work_dir/said"
cd /
finish_test
