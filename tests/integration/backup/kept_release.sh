#!/bin/bash
# Test: functional, 60 s
# Going back with a target that keeps the cluster: "stack restore --release", and a rollback after the cluster was lost.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-keptrel}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
mkdir -p "$work_dir"/shop/{image,site} && cd "$work_dir/shop" || exit
echo secret >../password
printf deployed >token
printf 'FROM busybox\nCOPY version /\n' >image/Dockerfile
cat >compose.yml <<'YML'
x-swarm-backup: {to: vault, cron: "@yearly", keep: {last: "${KEEP:-1}"}}
x-app: &app {init: true, command: sleep 1d, network_mode: none}
services:
  web: {<<: *app, build: image, x-secret-env: [TOKEN=token], volumes: ["data:/data", "./site:/site:ro"]}
  worker: {<<: *app, image: busybox, profiles: [later]}
volumes: {data: {}}
secrets: {token: {file: token}}
YML
deploy() { echo "$1" >image/version && echo "$2" >site/page && laptop up -d; } # IMAGE PAGE
web_has() { within 60 output_is "$1" laptop exec shop_web sh -c 'echo $TOKEN $(cat /version /site/page)'; }
is_saved() { output_matches '^saved .* UTC$' laptop backup-target ls --format '{{.Cluster}}'; }
back_up() { within 60 laptop stack backup && within 60 is_saved; }

start_lab 1 1
check "a target keeps the cluster" ctl n1 backup-target create vault "$work_dir/vault" --password-file ../password --keep-cluster
check "a project is deployed" deploy one first
check "its secret is updated" laptop secret update shop_token - <<<updated
check "its service has that" web_has "updated one first"
check "it is backed up" back_up

echo "== a restore with its release"
COMPOSE_PROFILES=later KEEP=30 check "the project gets another service, and keeps more" deploy two second
check "a dry run shows the removal" output_matches "remove service shop_worker" laptop stack restore --release --dry-run
check "and makes none" has_running_tasks n1 shop_worker 1
check "so does the restore, which leaves keep as it is" \
	output_matches 'remove service shop_worker.*larger of each "keep"' eval "laptop stack restore shop --release 2>&1 | tr '\n' ' '"
check "the secret is that of the backup's moment" web_has "updated one first"

echo "== rollbacks in a restored cluster"
check "a version is deployed and backed up" eval "deploy three third && back_up"
check "another has another image" eval "deploy four fourth && back_up"
check "the last has only other files" eval "deploy four fifth && back_up"
last=$(laptop stack history -q shop | sort -n | tail -n 1)
"$lab_script" kill n1 all
find "/var/lib/swarm-lab/$LAB/n1" -mindepth 1 -delete
"$lab_script" reboot n1
check "the cluster is restored" \
	ctl n1 init --skip-check clock --advertise-addr 192.168.77.1 --from-target "$work_dir/vault" --password-file ../password
check "it has the last version" web_has "deployed four fifth"
check "a rollback needs earlier files" laptop stack rollback --timeout 60s shop $((last - 1))
check "it has them" web_has "deployed four fourth"
check "another needs an earlier image too" laptop stack rollback --timeout 60s shop $((last - 2))
check "it has both" web_has "deployed three third"
cd /
finish_test
