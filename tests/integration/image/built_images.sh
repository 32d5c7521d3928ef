#!/bin/bash
# Test: functional, 90 s
# Where a project's images are built, that they are built side by side, whose they are, and when they go.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-built}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
mkdir "$work_dir/shop" && cd "$work_dir/shop" || exit
export SWARM_MONITOR=0s

cat >compose.yml <<'YML'
x-app: &app {init: true, command: sleep 1d, network_mode: none}
services:
  web: {<<: *app, build: ., image: "${IMAGE:-}", deploy: {placement: {constraints: ["node.hostname ${WHERE:-!= x}"]}}}
YML
printf 'FROM busybox\nARG NOTE\nLABEL note=$NOTE\nCOPY version /\n' >Dockerfile
up() { echo "$1" >version && laptop up -d --timeout 90s "${@:2}"; } # VERSION [OPTION...]
runs() { output_is "$2" ctl n1 exec "$1" cat /version; }            # SERVICE VERSION
holders() { for node in n1 n2 n3; do ! ctl "$node" image inspect "$1" &>/dev/null || printf %s "$node"; done; }
builds_on() { # NODE TAG
	echo "$2" >version && IMAGE=probe:$2 laptop compose build && output_is "$1" holders "probe:$2"
}
update() { ctl n1 node update "$@" >/dev/null; }
start_lab 3 1

echo "== the builder"
WHERE="== n2" check "constraints choose it" builds_on n2 a
check "a new tag stays with the cache" builds_on n2 b
update --availability drain n2
update --label-add swarm.builder=false n1
check "a drained node and an excluded one are passed over" builds_on n3 c
update --availability pause --label-add swarm.builder=true n2
WHERE="== n3" check "a named builder builds for other nodes" builds_on n2 d
echo e >version
IMAGE=probe:e check "a command on a manager obeys that too" ctl n1 compose build
check "so its image is there" output_is n2 holders probe:e
update --availability active n2

echo "== side by side"
# Each step ends only once the other has begun.
cat >pair.yml <<'YML'
x-meet: &meet |
  FROM busybox
  ARG ME OTHER
  RUN --network=none --mount=type=cache,target=/c touch /c/$$ME /$$ME && timeout 90 sh -c "until [ -e /c/$$OTHER ]; do sleep 0.2; done"
services:
  left: {build: {dockerfile_inline: *meet, args: {ME: left, OTHER: right}}}
  right: {build: {dockerfile_inline: *meet, args: {ME: right, OTHER: left}}}
  top: {build: {dockerfile_inline: "FROM shop-left\nRUN --network=none test -e /left"}}
YML
check "two builds meet, and a third waits for its base" laptop compose -f pair.yml build
cat >failing.yml <<'YML'
services:
  slow: {build: {dockerfile_inline: "FROM busybox\nRUN --network=none sleep 9876"}}
  bad: {build: {dockerfile_inline: "FROM busybox\nRUN --network=none exit 7"}}
YML
check "a failure ends the other builds" output_matches "failed to build shop_bad.*exit code: 7" \
	not laptop compose -f failing.yml build
cat >twins.yml <<'YML'
services:
  one: {build: &same {dockerfile_inline: "FROM busybox\nRUN --network=none sleep 1; cat /proc/sys/kernel/random/uuid >/id"}}
  two: {build: *same}
YML
built_twins() { laptop compose -f twins.yml build 2>/dev/null; }
check "equal steps that ran at once give the same images the next time" output_is "$(built_twins)" built_twins

echo "== two projects under one tag"
echo 'services: {worker: {image: common, init: true, command: sleep 1d, network_mode: none}}' >compose.override.yml
export IMAGE=common
check "the first is deployed" up first --build
check "the second is deployed" up second --build -p other
check "the first is deployed again, without a build" up third --no-build --pull always
check "it runs its own image" runs shop_web first
check "so does its service that only names the image" runs shop_worker first
check "the second goes, with its image" output_matches "Removed image common" laptop down -p other --rmi all
check "the first still has its image" up third --no-build --force-recreate
check "and runs it" runs shop_web first
check "--rmi local spares a named image" output_lacks "image common" laptop down --rmi local
check "--rmi checks its value" output_matches "expected local or all" not laptop down --rmi some
rm compose.override.yml
unset IMAGE

echo "== a removed image stays removed"
echo old >version
check "an image is built with an argument" laptop compose build --build-arg NOTE=1
check "a deploy uses it" output_matches "Using the existing image" up new --yes # IMAGE is empty again
check "down removes it" output_matches "Removed image shop-web" laptop down --rmi local
check "from every node" output_is "" holders shop-web
check "the next deploy builds" up new
check "and runs the edit" runs shop_web new

run_on_n3() { laptop run --rm --constraint node.hostname==n3 shop-web cat /version 2>/dev/null; }
check "another node runs that build" output_is new run_on_n3
echo newer >version
check "it is built again" laptop compose build
check "that node does not go on with its own copy" output_is newer run_on_n3

echo "== a tag for each release"
release() { IMAGE=app:$1 up "$1" --build; }
release 1 >/dev/null 2>&1
check "the first release gets a tag of the user's" ctl n2 image tag app:1 mine
for n in {2..14}; do check "release $n is deployed" release "$n"; done
check "an image that no generation needs goes" within 30 output_is "" holders app:2
check "the user's tag stays" output_matches n2 holders mine
check "so does an image that no deploy has used" output_is n2 holders probe:a
for node in n1 n2 n3; do
	check "$node is pruned, on that host" ctl "$node" image prune --all
	check "and through Docker's socket" timeout 120 docker -H "unix://$run_dir/$node/run/docker.sock" image prune --all --force
done
check "the oldest generation comes back" laptop stack rollback shop 6
check "with its image" runs shop_web 5
check "history names only what was edited" output_lacks placement laptop stack history shop
for node in n1 n2 n3; do ctl "$node" image rm --force app:9 &>/dev/null; done
refuses_rollback() { output_matches "no node that is up has the image" not laptop stack rollback "$@" shop 10; }
check "the plan notices an image that is gone" within 10 refuses_rollback --plan
check "so does the rollback" refuses_rollback
check "which changes nothing" runs shop_web 5
finish_test
