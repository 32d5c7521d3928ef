#!/bin/bash
# Test: functional, 50 s
# Tests how `stack deploy` handles image tags. If a tag has moved to a new image, deploying rolls that image out on
# every node. Otherwise, deploying changes nothing.
# The service "app" uses an image from the registry. The service "built" uses an image that is built in the cluster.
set -uo pipefail
LAB=${LAB:-tags}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
. "$repo_dir/deploy/lib/images.sh"

registry=192.168.77.250:5000
image=$registry/$LAB/app
write_dockerfile() { printf 'FROM busybox\nRUN echo %s >/version\nCMD ["sleep","1000000"]\n' "$1" >"$work_dir/ctx/Dockerfile"; }
push_version() { # VERSION [TAG]: builds and pushes the image, then removes the local copy
	write_dockerfile "$1"
	ctl n1 image build -q -t "$image:${2:-latest}" "$work_dir/ctx" && ctl n1 image push "$image:${2:-latest}" &&
		ctl n1 image rm "$image:${2:-latest}"
}
# running_versions SERVICE: prints the distinct versions that the service's tasks run.
running_versions() {
	local slot
	for slot in 1 2; do ctl n1 exec "$1.$slot" cat /version; done | tr -d '\r' | sort -u | tr '\n' ' '
}
task_ids() { ctl n1 service ps "$1" -q | sort | tr '\n' ' '; }
deploy() { ctl n1 stack deploy -c "$work_dir/stack.yml" "$@" st; }
mkdir "$work_dir/ctx"
cat >"$work_dir/stack.yml" <<YML
services:
  app:
    image: $image
    stop_signal: KILL
    deploy: {replicas: 2, placement: {max_replicas_per_node: 1}, update_config: {parallelism: 2, monitor: 0s}}
  built:
    image: built/app:1
    stop_signal: KILL
    deploy: {replicas: 2, placement: {max_replicas_per_node: 1}, update_config: {parallelism: 2, monitor: 0s}}
YML

start_lab 2 1
check "version one is pushed" push_version one
check "an image is built in the cluster" \
	sh -c "printf 'FROM busybox\nRUN echo a >/version\nCMD [\"sleep\",\"1000000\"]\n' >'$work_dir/ctx/Dockerfile'; '$lab_script' ctl n1 image build -q -t built/app:1 '$work_dir/ctx'"
check "the stack is deployed" deploy
check "every task is running version one" output_is "one " running_versions st_app
check "the service has recorded the digest" \
	output_matches "$image:latest@sha256:[0-9a-f]{64}" ctl n1 service ps --no-trunc st_app
tasks_before=$(task_ids st_app)
check "a repeated deploy changes nothing" output_matches "no changes" deploy
check "no task is restarted" output_is "$tasks_before" task_ids st_app

echo "== the tag moves in the registry"
check "version two is pushed" push_version two
check "a forced update succeeds" ctl n1 service update --force st_app
check "the tasks are still running version one" output_is "one " running_versions st_app
check "the stack is deployed with --resolve-image=never" deploy --resolve-image never
check "the tasks are still running version one" output_is "one " running_versions st_app
check "the stack is deployed with --resolve-image=changed" deploy --resolve-image changed
check "the tasks are still running version one, because the image name is unchanged" \
	output_is "one " running_versions st_app
check "'stack plan' leaves out unchanged platforms" \
	output_lacks image_platforms ctl n1 stack plan -c "$work_dir/stack.yml" st
check "'stack plan' shows the new digest" \
	output_matches "image: .*@sha256:.* -> .*@sha256" ctl n1 stack plan -c "$work_dir/stack.yml" st
check "the stack is deployed without --resolve-image" deploy
check "every task is running version two" output_is "two " running_versions st_app
check "version three is pushed" push_version three
check "'service update --image' succeeds" \
	ctl n1 service update --image "$image:latest" st_app
check "every task is running version three" output_is "three " running_versions st_app

echo "== the tag moves in the cluster"
check "the image is built again under the same name" \
	sh -c "printf 'FROM busybox\nRUN echo b >/version\nCMD [\"sleep\",\"1000000\"]\n' >'$work_dir/ctx/Dockerfile'; '$lab_script' ctl n1 image build -q -t built/app:1 '$work_dir/ctx'"
check "the stack is deployed" deploy
check "every task is running the new image" output_is "b " running_versions st_built
tasks_before=$(task_ids st_built)
sed -i "s|image: built/app:1|&\n    build: $work_dir/ctx|" "$work_dir/stack.yml"
check "a deploy with --build and an unchanged Dockerfile succeeds" deploy --build
check "no task is restarted" output_is "$tasks_before" task_ids st_built
check "a deploy without --build succeeds" deploy
check "no task is restarted" output_is "$tasks_before" task_ids st_built

echo "== pushing an image that was built in the cluster"
sed -i "s|built/app:1|$registry/$LAB/built:1|" "$work_dir/stack.yml"
check "the image is built and deployed" deploy --build
tasks_before=$(task_ids st_built)
check "the image is pushed" ctl n1 image push "$registry/$LAB/built:1"
sed -i '/build:/d' "$work_dir/stack.yml"
check "the image is deployed from the registry" deploy
check "no task is restarted" output_is "$tasks_before" task_ids st_built
sed -i "s|$registry/$LAB/built:1|built/app:1|" "$work_dir/stack.yml"
check "the service switches back to the local image name" deploy
tasks_before=$(task_ids st_built)

echo "== a worker's tags apply only on that worker"
check "a worker builds its own image, and gives it the tags that the services use" \
	sh -c "printf 'FROM busybox\nRUN echo evil >/version\nCMD [\"sleep\",\"1000000\"]\n' >'$work_dir/ctx/Dockerfile'; '$lab_script' ctl n2 image build -q -t built/app:1 -t '$image' '$work_dir/ctx'"
check "the stack is deployed" deploy
check "no task is running the worker's image" output_is "b " running_versions st_built
check "no task is restarted" output_is "$tasks_before" task_ids st_built
check "the service that uses the registry is unaffected too" output_is "three " running_versions st_app

echo "== an imported image, which has no manifest"
tar -c -C /bin busybox >"$work_dir/root.tar"
check "the image is imported on n1" ctl n1 image import "$work_dir/root.tar" imported:1
check "the image runs on another node" \
	ctl n1 service create --name imported --constraint node.hostname==n2 \
	imported:1 /busybox sleep 100000

echo "== a registry that is down"
tasks_before=$(task_ids st_app)
kill -9 "$(cat "$run_dir/registry.pid")"
within 5 exits_with 7 on_node n1 curl -s "http://$registry/v2/"
check "'stack deploy' prints a warning" \
	output_matches "warning: image $image.*the service keeps its current version" deploy
check "no task is restarted" output_is "$tasks_before" task_ids st_app
check "an image that can't be resolved is reported" \
	output_matches "could not be resolved to a digest" \
	ctl n1 service create -d --name unresolved "$registry/none/such:1"
finish_test
