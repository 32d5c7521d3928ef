#!/bin/bash
# Test: functional, 40 s
# The check for newer images, against a registry that needs a login and counts what a quota would count.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-newer}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
export DOCKER_CONFIG=$work_dir/docker
registry=192.168.77.250:5100
export SWARM_AGENT_OPTIONS="--insecure-registry $registry"

mock() { on_node n1 curl -sf --noproxy '*' "http://$registry/test/$1"; } # PATH
publish() { # NAME:TAG TEXT: pushes an image whose file /name has the text, and removes it from the node
	local image=$registry/ann/$1
	echo "$2" >"$work_dir/context/name"
	ctl n1 image build -q -t "$image" "$work_dir/context" && ctl n1 image push "$image" && ctl n1 image rm -f "$image"
}
write_project() { # DIRECTORY IMAGE
	mkdir -p "$work_dir/$1" && cd "$work_dir/$1" || exit 1
	# From the published context, a build in the same second would give the published image, which then counts as built.
	printf 'FROM busybox\nLABEL built=here\n' >Dockerfile
	cat >compose.yml <<YML
x-app: &app {command: sleep 1d, stop_signal: KILL, deploy: {placement: {constraints: [node.role == worker]}}}
services:
  db: {<<: *app, image: $registry/ann/$2, pull_policy: missing, profiles: [data]}
  web: {<<: *app, build: .}
YML
}
check_now() { ctl n1 update --image-check now; }
count_posts() { grep -c "$2" "$work_dir/hooks/$1" || true; } # WEBHOOK PATTERN

start_lab 2 1
nsenter --net="/run/netns/swl-$LAB-reg" python3 "$integration_dir/image/hosted_registry.py" 192.168.77.250 5100 hub storage &
background_pids+=($!)
mkdir "$work_dir"/{context,hooks}
touch "$work_dir"/hooks/{images,alerts}
nsenter --net="/run/netns/swl-$LAB-reg" python3 "$integration_dir/webhook.py" 8099 "$work_dir/hooks" 2>/dev/null &
background_pids+=($!)
within 30 mock received >/dev/null || exit 1
printf 'FROM busybox\nCOPY name /\n' >"$work_dir/context/Dockerfile"
ctl n1 login -u ann -p ann-secret "$registry" >/dev/null
check "the images are pushed" eval 'publish db:1 first && publish blog:1 blog'
check "a webhook asks for the notices" ctl n1 update --webhook-add http://192.168.77.250:8099/images --webhook-only registry.newer_image
check "another only for alerts" ctl n1 update --webhook-add http://192.168.77.250:8099/alerts --webhook-only alert
write_project blog blog:1
check "a neighbor is deployed" ctl n1 up -d --profile data --with-registry-auth
write_project shop db:1
check "and the project" ctl n1 up -d --profile data --with-registry-auth
check "the check leaves out the built images" within 20 output_matches "registries: 2 of 2" check_now
check "all images are current" output_lacks "newer image" ctl n1 status

echo "== the tag moves"
check "the database's image is patched" publish db:1 patched
n_downloads=$(mock downloads)
check "the check is made" check_now
check "it costs nothing of a quota" output_is "$n_downloads" mock downloads
check "status succeeds, with a notice" output_matches "^Notice: A newer image exists for shop$" ctl n1 status
ctl n1 status >../notice
check "that names the service and its image" grep "shop_db runs an earlier $registry/ann/db:1" ../notice
advice=$(sed -n 's/^ *Next step: swarmctl //p' ../notice)
check "the neighbor has none" output_lacks "newer image" ctl n1 explain blog
# shellcheck disable=SC2086
check "its next step shows the change" output_matches "its tag now names another image" ctl n1 $advice
check "nothing was updated" output_is first ctl n1 exec shop_db cat /name
check "a second check is made" check_now
check "the webhook has heard of it" within 20 output_is 1 count_posts images "newer image than the one of shop_db"

echo "== a registry that refuses"
mock fault/limit
check "is no proof that all is current" output_matches "could not check $registry/ann/blog:1.*429" not check_now
check "the notice stays" output_matches "A newer image exists for shop" ctl n1 status
mock fault/none

echo "== deploys"
check "the newer image is deployed" ctl n1 up -d --profile data --pull always
check "that ends the notice" output_lacks "newer image" ctl n1 status
check "the project is rolled back" ctl n1 stack rollback shop
check "that brings it back" output_matches "A newer image exists for shop" ctl n1 status
check "the check is turned off" ctl n1 update --image-check off
check "so are its notices" output_lacks "newer image" ctl n1 status
check "it can't be asked for then" output_matches "the check is off" not check_now
check "the image was announced only once" output_is 1 count_posts images "newer image"
check "and never as an alert" output_is 0 count_posts alerts "newer.image"

finish_test
