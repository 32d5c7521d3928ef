#!/bin/bash
# Test: functional, 60 s
# A context that is limited to a project builds and sends files, and reaches no other project's.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-scbuild}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
mkdir -p "$work_dir"/{shop/html,second,host/inner} && cd "$work_dir/shop" || exit
export SWARM_MONITOR=0s
registry=192.168.77.250:5000 # the lab's

cat >compose.yml <<'YML'
name: shop
services:
  web:
    {build: ., image: nginx, pull_policy: build, init: true, command: sleep 1d, network_mode: none,
     volumes: ["./html:/html:ro", ./data:/data], deploy: {placement: {constraints: [node.hostname == n1]}}}
YML
printf 'FROM busybox\nCOPY html/page /built\n' >Dockerfile
echo one >html/page
ci() { ctl n1 --context "$work_dir/ci.ctx" "$@"; }
build() { # CLIENT PROJECT TAG DOCKERFILE
	printf 'services: {extra: {image: "%s", build: {network: none, dockerfile_inline: "%s"}}}\n' "$3" "$4" >extra.yml
	"$1" compose -p "$2" -f extra.yml build
}
start_lab 2 1
ctl n1 node update --label-add swarm.builder=true n2 >/dev/null
check "a context is made" ctl n1 operator create ci --project shop -o "$work_dir/ci.ctx"

echo "== deploys"
check "it builds, and sends files" ci up -d
check "the task has both" output_is $'one\none' ci exec shop_web sh -c 'echo kept >/data/file; cat /built /html/page'
check "no node has the tag" output_lacks nginx laptop image ls
check "the image is listed" output_matches 'nginx.*linux/' ci compose images
cp -a . ../second && cd ../second || exit
check "another checkout changes nothing" output_matches "No changes" ci up -d
check "nor does a deploy without a build" output_matches "No changes" ci up -d --no-build

echo "== other projects"
step='FROM busybox\nRUN --mount=type=cache,target=/c ls /c >/seen; touch /c/mark; cat /proc/sys/kernel/random/uuid >/id'
check "one builds" build laptop blog $registry/private "$step"
check "its steps and caches are not shared" output_lacks 'CACHED' build ci shop $registry/base "$step"'\nRUN test ! -s /seen'
check "the project's own name serves as a base" build ci shop $registry/scoped:1 "FROM $registry/base\nRUN test -e /id"
check "that is pushed" output_matches Pushed ci compose -p shop -f extra.yml push
id=$(ctl n2 image inspect $registry/private | grep -om1 'sha256:[0-9a-f]*')
for name in $registry/private "$registry/other@$id" "${id:7:12}"; do
	check "the other's image is refused as ${name##*/}" output_matches "has not been given built image" \
		not build ci shop copy "FROM scratch\nCOPY --from=$name /id /"
done
check "so are its files" output_matches "stack blog is outside project shop" not ci up -d --no-build -p blog

echo "== with a full operator"
cat >compose.override.yml <<YML
services:
  side: {image: busybox, init: true, command: sleep 1d, network_mode: none,
         volumes: ["$work_dir/host:/outer", "$work_dir/host/inner:/inner"]}
YML
check "who deploys on a node" ctl n1 up -d
echo two >html/page
check "the context deploys again" ci up -d
check "the data is kept" output_is $'kept\ntwo\ntwo' ci exec shop_web cat /data/file /built /html/page
check "it pulls" output_matches Pulled ci compose pull side
check "a container makes a link" ci exec shop_side sh -c 'mv /outer/inner /outer/old && ln -s ../shop /outer/inner'
check "which is not mounted" output_matches "behind a symbolic link" not ci compose run --rm -T side true
check "its images go" output_matches "Removed image nginx" ci down --rmi all
check "the other's stays" ctl n2 image inspect $registry/private
finish_test
