#!/bin/bash
# Test: functional, 90 s
# Going back with a target that keeps the cluster: "stack restore --release", and a rollback after the cluster was lost.
# That loss comes just after another project was renamed, and after the registry has deleted its image.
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
pulled=192.168.77.250:5000/$LAB/pulled
publish() { # VERSION: leaves no copy on the node
	mkdir -p ../pulled && printf 'FROM busybox\nENV VERSION=%s\n' "$1" >../pulled/Dockerfile &&
		ctl n1 image build -q -t "$pulled" ../pulled && ctl n1 image push "$pulled" && ctl n1 image rm "$pulled:latest"
}
list_parts() { restic -r "$work_dir/vault" --password-file ../password --no-lock --no-cache snapshots --json; }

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

echo "== versions to go back to"
check "a version is deployed and backed up" eval "deploy three third && back_up"
check "another has another image" eval "deploy four fourth && back_up"
check "the last has only other files" eval "deploy four fifth && back_up"
last=$(laptop stack history -q shop | sort -n | tail -n 1)

echo "== a renamed project, whose image the registry has deleted"
mkdir -p ../blog/uploads && cd ../blog || exit
cat >compose.yml <<YML
x-swarm-backup: {to: vault, cron: "@yearly"}
services:
  web: {image: $pulled, init: true, command: sleep 1d, network_mode: none, volumes: ["data:/data", "./uploads:/uploads"]}
volumes: {data: {}}
YML
write() { laptop exec "$1_web" sh -c "echo $2 | tee /data/row >/uploads/file"; } # PROJECT TEXT
news_has() { within 60 output_is "$1" laptop exec news_web sh -c 'echo $VERSION $(cat /data/row /uploads/file)'; }
check "another runs a registry's image" eval "publish 1 && laptop up -d"
check "it is backed up" eval "write blog early && back_up"
early=$(date -u -d '+1 second' +%FT%TZ)
sleep 2
check "and again" eval "write blog late && back_up"
check "it is renamed" eval "laptop down && laptop up -d -p news --carry-data"
check "the new name has the backups" output_matches "all data.*made as blog" laptop stack backups news
check "so has its volume" output_matches "vault" laptop volume backups news_data
digest=$(laptop service inspect news_web --format '{{.Spec.TaskTemplate.ContainerSpec.Image}}')
check "the tag moves" publish 2
check "the daily check is made" laptop update --image-check now
check "so the image is saved" within 60 output_matches "${digest##*:}" list_parts
check "and so is the state" within 60 is_saved
check "the registry deletes it" \
	rm -r "$repo_dir/build/lab-registry/docker/registry/v2/repositories/$LAB/pulled/_manifests/revisions/sha256/${digest##*:}"
cd ../shop || exit

echo "== rollbacks in a restored cluster"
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

echo "== the renamed project in the restored cluster"
check "the project has its image and its data" news_has "1 late late"
check "an earlier backup is restored" output_matches "blog_data as news_data" laptop stack restore news --at "$early"
check "with its data" news_has "1 early early"
check "a volume has them too" eval "write news new && laptop volume restore news_data --at $early --yes"
check "and gets its data" news_has "1 early early"
cd /
finish_test
