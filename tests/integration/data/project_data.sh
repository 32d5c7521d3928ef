#!/bin/bash
# Test: functional, 120 s
# Tests that a project's writable sources keep their data and their state: from two checkouts, beside a project of the
# same name, and through moves, resets and restores (docs/operate/project-files.md).
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-pdata}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
export XDG_CACHE_HOME=$work_dir/cache
state=/var/lib/swarm-lab/$LAB

up() { laptop up -d --timeout 120s "$@"; }
in_app() { ctl n1 exec shop_app sh -c "$1"; }
work_has() { output_is "$1" in_app 'ls /site | xargs'; }
from() { (cd "$work_dir/$1" && "${@:2}"); } # DIRECTORY COMMAND...
add_target() { ctl n1 backup-target create offsite "$work_dir/repository" --password-file "$work_dir/password"; }

start_lab 2 1
echo sesame >"$work_dir/password"
mkdir -p "$work_dir"/{ann/shop/theme,bob,blog/shop} && cd "$work_dir/ann/shop" || exit 1
echo 1 | tee theme/{install,page,photo} >theme/settings
chown -R 1000:1000 .
cat >compose.yaml <<'YAML'
services:
  app: {image: busybox, user: "1000", command: sleep 1000, stop_signal: KILL, volumes: ["./theme:/site", "./data:/data"]}
YAML
echo 'services: {app: {image: ghost, volumes: ["./data:/data"]}}' >"$work_dir/blog/shop/compose.yaml"

echo "== owners"
check "the project deploys" up
check "a missing directory belongs to the service's user" in_app 'touch /data/x && rm /data/x'
mkdir data && chown 1000:472 data && chmod 750 data
check "a local folder appears" output_matches "Giving the empty ./data on n. the owner 1000:472" up
check "the empty directory follows it" output_is "1000:472 750" in_app 'stat -c "%u:%g %a" /data'
in_app 'echo row >/data/rows; cd /site; rm install; echo mine >settings'

echo "== a colleague's checkout"
cp -a . ../../bob/shop && rm -r ../../bob/shop/{data,theme/photo} && chown -R 501:20 ../../bob/shop
stays="keeps 1 file \(photo\) that the project no longer has"
check "the plan names what stays" output_matches "$stays" from bob/shop up --dry-run
check "so does the deploy" output_matches "$stays" from bob/shop up
check "it stays" work_has "page photo settings"
check "the owner is not the colleague" output_is 1000 in_app 'stat -c %u /site'
check "the first checkout deploys again" up
check "a rollback names it too" output_matches "$stays" laptop stack rollback shop
check "an option removes it" output_matches "Removing 1 file \(photo\) from ./theme" from bob/shop up --prune-files
check "it is gone" work_has "page settings"
rm theme/photo

echo "== another project with the same name"
refusal='belongs to another project, deployed from .*ann/shop. Give this one its own name, with "name:"'
check "up is refused" output_matches "$refusal" from blog/shop not up
check "down is refused" output_matches "$refusal" from blog/shop not laptop down
mkdir -p ../../twin/shop && sed 's/sleep 1000/sleep 2000/' compose.yaml >../../twin/shop/compose.yaml
check "so is a neighbor that was made from the same file" output_matches "$refusal" from twin/shop not up
cp compose.yaml ../../twin/shop && echo SITE=a >.env && echo SITE=b >../../twin/shop/.env
check "or that has only its own .env" output_matches "$refusal" from twin/shop not laptop down -v
rm .env
check "also if the first has none" output_matches "$refusal" from twin/shop not up
rm ../../twin/shop/.env
echo "volumes: {}" >../../twin/shop/compose.override.yml
check "or its own override" output_matches "$refusal" from twin/shop not laptop down -v
rm ../../twin/shop/compose.override.yml
echo SITE=a >.env && printf '\xef\xbb\xbfSITE=a' >../../twin/shop/.env && sed -i 's/$/\r/' ../../twin/shop/compose.yaml
check "a copy that was only saved on Windows is not" output_matches "taken for a copy" from twin/shop laptop up -d --dry-run
rm .env

echo "== moves and restores"
home=$(nodes_of_service shop_app)
check "the data moves" ctl n1 volume move shop:./theme "n$((3 - ${home#n}))"
check "a deleted file stays deleted" within 30 work_has "page settings"
check "there is a target" add_target
check "the data is backed up" ctl n1 volume backup shop:./theme --to offsite
echo 2 >theme/page
check "an edit deploys" up
check "it shows beside the container's" output_is "2 mine" in_app 'cat /site/* | xargs'

echo "== a reset"
echo 3 >theme/settings
check "a conflict names the way out" output_matches 'have changed ./theme/settings.*"--reset ./theme"' exits_with 1 up
check "only a writable source can be reset" output_matches "expected a relative path" not up --reset ./other
check "a source in a group is reset" output_matches "is kept as shop:./theme.kept-2[0-9]{7}-[0-9]{6}" up --reset ./theme
check "it is the project's again" output_is "1 2 3" in_app 'cat /site/* | xargs'
check "what it held is kept" output_is mine cat "$state"/n?/projects/shop/files/theme.kept-*-*/settings
check "the next deploy changes nothing" output_matches "No changes" up
check "the group still moves" ctl n1 volume move shop:./theme "$home"
check "with the new content, and the other source's" within 30 output_is "1 2 3 row" in_app 'cat /site/* /data/* | xargs'

echo "== a folder that is renamed while its stack runs"
cp -a . ../staging
check "a second copy is not warned" output_lacks "starts without" from ann/staging up --dry-run
mv ../../bob/{shop,moved} && mv ../{shop,moved}
check "a renamed one is a risk" output_matches 'hidden-data: .*beside shop, .*shop:./data' from ann/moved up --dry-run
mv ../../bob/{moved,shop} && mv ../{moved,shop}

echo "== a removed stack"
check "down succeeds" laptop down -v
check "the other project is still refused" output_matches "$refusal" from blog/shop not up
mv ../../bob/{shop,store} && mv ../{shop,store}
check "a renamed folder is told of the data" output_matches 'hidden-data: .*shop:./data' from ann/store up --dry-run
mv ../../bob/{store,shop} && mv ../{store,shop}

echo "== a new cluster"
for node in n1 n2; do
	"$lab_script" kill $node all
	find "$state/$node" -mindepth 1 -delete
done
"$lab_script" reboot n1
# shellcheck disable=SC2086
check "it is created" within 30 ctl n1 init $SWARM_INIT_OPTIONS --advertise-addr 192.168.77.1
check "it has the target" within 30 add_target
for name in shop:./theme shop:./data; do check "$name is restored" ctl n1 volume restore $name; done
echo 1 >theme/settings && echo local >data/seed
on_node n1 cp -a "$PWD" /srv/shop
check "the project deploys on the node" ctl n1 up -d -f /srv/shop/compose.yaml
check "it has the restored data, and the edit since" output_is "2 mine row" in_app 'cat /site/* /data/* | xargs'
check "data can be sent after all" ctl n1 up -d -f /srv/shop/compose.yaml --reset data
check "it has arrived" output_is /data/seed in_app 'ls /data/* | xargs'
on_node n1 sh -c 'mkdir /srv/fresh && cp /srv/shop/compose.yaml /srv/fresh'
check "missing directories deploy on the node" output_matches "created for the service's user" \
	ctl n1 up -d -f /srv/fresh/compose.yaml
check "the service can write to them" ctl n1 exec fresh_app touch /data/x /site/x
finish_test
