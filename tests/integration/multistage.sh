#!/bin/bash
# Test: slow, 300 s
# Builds and deploys the application in storefront/, which is modeled on Docker's AtSea sample app. One stage builds a
# front end with npm, another compiles a server, and a third copies both into a small image. The base images are made
# from Debian packages. The test stops its cluster's registry, to show that no registry is needed.
set -uo pipefail
LAB=${LAB:-stages}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
. "$repo_dir/deploy/lib/images.sh"
. "$integration_dir/storefront/bases.sh"

build() { # NODE ARGS...
	local node=$1
	shift
	ctl "$node" image build --progress plain "$@"
}
image_index() { ctl "$1" image save "$2" | tar -xOf - index.json; }
list_uncached_steps() { # prints the steps in build.log that were actually executed, ignoring FROM
	awk '$2 == "FROM" { from[$1] = 1 } $2 == "DONE" && !($1 in from)' "$work_dir/build.log"
}
service_node_count_is() { # N: succeeds if the service's tasks run on exactly N nodes
	[ "$(nodes_of_service shop_app | wc -l)" = "$1" ]
}
tasks_printed_welcome() { # N: succeeds if at least N tasks have printed text from both the server and the front end
	[ "$(ctl n1 service logs shop_app 2>/dev/null | grep -c 'profile postgres serves welcome to the storefront, 42$')" -ge "$1" ]
}
build_base_images() { # NODE: builds "node" (Node.js), "cc" (a C compiler) and "small" (for the last stage)
	local image
	for image in node cc small; do build "$1" -q -t "$image" "$work_dir/$image" || return 1; done
}

"$repo_dir/deploy/install-deps" build run lab peer || { echo "skipped: a dependency can't be installed"; exit 77; }
check "the Debian packages for the base images are fetched" prepare_base_image_contexts "$work_dir"
[ $has_failed = 0 ] || exit 1
app=$work_dir/app
cp -a "$integration_dir/storefront" "$app"

cat >"$work_dir/stack.yml" <<'YML'
services:
  app:
    image: atsea:1
    deploy: { replicas: 5 }
YML

export SOURCE_DATE_EPOCH=0 # makes builds reproducible, so that their digests can be compared
start_lab 3 1
kill -9 "$(cat "$run_dir/registry.pid")"

echo "== building on n1"
check "the base images are built" build_base_images n1
check "the application's three stages are built" build n1 -t atsea:1 "$app"
[ $has_failed = 0 ] || exit 1
check "the build is repeated" build n1 -t atsea:1 "$app"
cp "$work_dir/out" "$work_dir/build.log"
check "all steps are cached" output_is "" list_uncached_steps
echo 'console.log("more");' >"$app/react-app/src/main.js"
check "the build succeeds after a change to the front end" build n1 -t atsea:2 "$app"
if ! grep -q 'RUN make$' "$work_dir/out" || grep -A3 'RUN make$' "$work_dir/out" | grep -q CACHED; then
	record_failure "the step 'RUN make' did not run again, although it depends on the changed file"
else
	record_pass "the steps that read the changed file are rebuilt"
fi
echo 'console.log("shop");' >"$app/react-app/src/main.js"
check "the build succeeds after the change is reverted" build n1 -t atsea:1 "$app"
cp "$work_dir/out" "$work_dir/build.log"
check "every step comes from the cache" output_is "" list_uncached_steps

echo "== five replicas"
check "the stack is deployed" ctl n1 stack deploy --timeout "$(scaled_time_limit 60)s" -c "$work_dir/stack.yml" shop
check "the tasks are spread over all nodes" service_node_count_is 3
check "each task prints text from both the server and the front end" within 10 tasks_printed_welcome 5

echo "== building on n2 with an empty cache"
ctl n1 stack rm shop >/dev/null
check "n2's images and build cache are pruned" \
	within 20 sh -c "'$lab_script' ctl n2 image prune -a --build-cache >/dev/null 2>&1; [ -z \"\$('$lab_script' ctl n2 image ls -q)\" ]"
check "the base images are built" build_base_images n2
check "the application is built" build n2 -t atsea:1 "$app"
if grep -q CACHED "$work_dir/out"; then record_failure "the cache was not empty: $(grep -B1 CACHED "$work_dir/out" | head -n 2)"; else record_pass "every step was rebuilt"; fi
for image in node cc small atsea:1; do
	if [ -n "$(image_index n1 $image)" ] && [ "$(image_index n1 $image)" = "$(image_index n2 $image)" ]; then
		record_pass "$image has the same digest on n1 and n2"
	else
		record_failure "$image has different digests on n1 and n2"
	fi
done

finish_test
