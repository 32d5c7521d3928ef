#!/bin/bash
# Test: functional, 20 s
# Deploys a typical `docker compose` project. The project uses `include`, `profiles`, `container_name` and a .env file.
# It also has two YAML documents in one file, bind mounts of directories that don't exist yet, a one-off job, and an
# image with several tags.
set -uo pipefail
LAB=${LAB:-compose}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

start_lab 2 1
mkdir "$work_dir/app"
cd "$work_dir/app" || exit 1
mkdir infra data
cat >infra/compose.yaml <<'Y'
services:
  cache: { image: "busybox:${CACHE}", init: true, command: sleep 1000000, volumes: ["./state:/state"] }
  debug: { extends: cache, profiles: [debug] }
Y
echo CACHE=latest >infra/.env
cat >compose.yaml <<'Y'
include: [infra/compose.yaml]
services:
  db:
    image: busybox:${TAG}
    container_name: the-database
    command: httpd -f -p 80 -h /
    volumes: ["./data:/data"]
    env_file: app.env
  web:
    image: busybox
    init: true
    command: sleep 1000000
    links: ["db:sql"]
    depends_on: { migrate: { condition: service_completed_successfully } }
    labels: {who: "${COMPOSE_PROJECT_NAME}", what: "${NOBODY_SET_THIS}"}
---
services:
  migrate:
    build: { context: ., dockerfile: Dockerfile.migrate, tags: ["app/once:1", "app/once:2"] }
    volumes: ["./data:/data"]
Y
printf 'FROM busybox\nCMD echo %s >>/data/runs\n' one >Dockerfile.migrate
echo 'TAG=latest # the newest' >.env
printf 'QUOTED="two words"\nexport MORE=$QUOTED\n' >app.env
deploy() { ctl n1 stack deploy --build app; }
print_job_runs() { cat data/runs; } # each run of the migrate job appends a line to this file
check "'stack deploy' finds compose.yaml without -c" \
	sh -c "'$lab_script' ctl n1 stack deploy --build app >output 2>&1 || { cat output; false; }"
check "an unset variable is reported" grep 'compose.yaml:.*"NOBODY_SET_THIS" variable is not set' output
check "the web service is running" within 10 has_running_tasks n1 app_web 1
for name in app-migrate:latest app/once:1 app/once:2; do
	check "the image $name was built" output_matches "^$name\$" ctl n1 image ls --format '{{.Repository}}:{{.Tag}}'
done
check "the migrate job, on which the web service depends, has run once" output_is one print_job_runs
check "the same file is deployed again" deploy
check "the job does not run again" output_is one print_job_runs
printf 'FROM busybox\nCMD echo %s >>/data/runs\n' two >Dockerfile.migrate
check "a changed job is deployed" deploy
check "the job runs again" output_is "$(printf 'one\ntwo')" print_job_runs
check "the variables from env_file are set" \
	output_is "two words two words" ctl n1 exec app_db sh -c 'echo $QUOTED $MORE'
check "the bind mount's missing source directory was created" test -d "$work_dir/app/data"
check "the included service is running" within 10 has_running_tasks n1 app_cache 1
check "the included service's paths are relative to its own file" test -d "$work_dir/app/infra/state"
check "deploying the output of 'stack config' changes nothing" output_matches '^No changes' sh -c \
	"'$lab_script' ctl n1 stack config | '$lab_script' ctl n1 stack deploy --build -c - app"
check "a service with an inactive profile is not created" output_matches 'no such' ctl n1 service ps app_debug
check "a deploy with the profile succeeds" ctl n1 stack deploy --build --profile debug app
check "the profile's service is created" within 10 has_running_tasks n1 app_debug 1
check "a deploy without the profile succeeds" deploy
check "a deploy with --prune removes the profile's service" \
	output_matches 'Removing .*app_debug' ctl n1 stack deploy --build --prune app
for name in db the-database sql; do
	check "the name $name resolves" output_matches "Address.*10\\." ctl n1 exec app_web nslookup $name 127.0.0.11
done
cd / || exit 1
finish_test
