#!/bin/bash
# Test: functional, 80 s
# A target with --keep-cluster gets the state and each release, and gives a release back after the project is gone.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-keptcl}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
mkdir -p "$work_dir/shop/site" && cd "$work_dir/shop" || exit
export SWARM_MONITOR=0s
marker=marker-$RANDOM$RANDOM

cat >compose.yml <<'YML'
services:
  web:
    build: .
    init: true
    command: sleep 1d
    network_mode: none
    environment: [NOTE]
    volumes: ["./site:/site:ro"]
    secrets: [token]
secrets:
  token: {environment: TOKEN}
YML
printf 'FROM busybox\nCOPY version /\n' >Dockerfile
echo built >version
echo sent >site/page
echo secret >../password
up() { NOTE=$1 TOKEN=$marker laptop up -d --timeout 90s; }
target() { ctl n1 backup-target create "$1" "$work_dir/$1" --password-file ../password "${@:2}"; } # NAME [OPTION...]
in_repository() { restic -r "$work_dir/$1" -p ../password --no-cache --no-lock "${@:2}"; }         # NAME ARGUMENT...
list_parts() { in_repository "$1" snapshots --json | grep -oE 'part=[a-z0-9:]+' | cut -d= -f2 | sort; }
count_parts() { list_parts offsite | grep -v state | cut -d: -f1 | uniq -c | xargs; }
kept() { ctl n1 backup-target ls --format '{{.Name}} {{.Cluster}}' | sed -n 's/^offsite //p'; }
has_saved() { output_matches '^saved .*UTC$' kept && output_is "$1" count_parts; } # COUNTS
driver() { timeout 120 "$(cat "$run_dir/bin")/saved_driver" "$run_dir/n1/run" "$@"; }
list_files_with_marker() { grep -rlF "$marker" "/var/lib/swarm-lab/$LAB/n1" "$work_dir/offsite" | grep -v /raft; }
remove_images() { for node in n1 n2; do ctl "$node" image prune -af; done; }
lacks_built_image() { output_lacks 'shop-web|swarm.invalid' ctl "$1" image ls; }

start_lab 2 1

echo "== the option"
check "a remote operator may not set it" output_matches "only root on a manager" \
	not laptop backup-target create offsite "$work_dir/offsite" --password-file ../password --keep-cluster
check "root may, and is warned" output_matches "password now opens all secrets" target offsite --keep-cluster
check "a plain target is made" target plain
check "the state is saved at once" within 20 has_saved ""
check "--replace does not end that silently" output_matches "keep-cluster=false to end it" not target offsite --replace

echo "== a release"
ctl n1 node update --availability pause n1 >/dev/null
check "a project is built and deployed on the worker" up one
ctl n1 node update --availability active n1 >/dev/null
check "its specs, image and files arrive" within 30 has_saved "1 image 2 layer 1 release 1 tree"
release=$(list_parts offsite | sed -n 's/^release://p')
check "the newest state has the project" output_matches " 1 stack, 1 service, 1 secret" driver state "$work_dir/offsite" secret
check "other specs are deployed" up two
check "they add no image and no files" within 30 has_saved "1 image 2 layer 2 release 1 tree"
check "the release has the secret" output_matches "$marker" \
	in_repository offsite dump --tag "part=release:$release" latest /part
check "only Raft has it on the manager's disk" output_is "" list_files_with_marker
check "the plain target has got nothing" output_is "[]" in_repository plain snapshots --json

echo "== errors"
check "a wrong password" output_matches "SW_EAUTH: the password does not open" not driver state "$work_dir/offsite" guess
check "no repository" output_matches "SW_ENOTFOUND: found no repository" not driver state "$work_dir/none" secret
check "no state" output_matches "SW_ENOTFOUND: .* has no state" not driver state "$work_dir/plain" secret
check "no such release" output_matches "does not have the release 000" not driver fetch shop "${release//?/0}"

echo "== the project is removed while the target is away"
check "the target goes away" unplug_repository "$work_dir/offsite"
check "it is taken down" laptop down -v
check "status reports the target" within 30 output_matches "offsite has not got the cluster's latest state" ctl n1 status
check "the target returns" plug_repository "$work_dir/offsite"
check "the images are removed" remove_images
check "the manager has none" lacks_built_image n1
check "nor has the worker" lacks_built_image n2
for node in n1 n2; do
	"$lab_script" kill $node all
	rm -rf "/var/lib/swarm-lab/$LAB/$node/projects"/{.blobs.db*,.versions}
	"$lab_script" reboot $node >/dev/null
done
check "the nodes return without the sent files" within 30 node_is n2 ready
check "the target gets the state without the project" within 30 output_matches " 0 stacks" driver state "$work_dir/offsite" secret

echo "== the first release returns"
check "it is fetched" output_matches "Loading the image shop-web.*layer 2 of 2" driver fetch shop "$release"
ctl n1 node update --availability pause n1 >/dev/null
check "it is deployed" driver deploy shop "$release"
check "the worker runs it, with its image, files, secret and settings" within 60 output_is "built sent $marker one" \
	ctl n1 exec shop_web sh -c 'echo $(cat /version /site/page /run/secrets/token) $NOTE'
check "what it uses now needs no loading" output_is "" driver fetch shop ""
check "the state has it again" within 30 output_matches " 1 stack" driver state "$work_dir/offsite" secret
check "it keeps its name, so no part is stored again" within 30 has_saved "1 image 2 layer 2 release 1 tree"
check "the option can be ended" target offsite --replace --keep-cluster=false
check "the list says so" output_is "not saved" kept

finish_test
