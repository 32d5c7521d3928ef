#!/bin/bash
# Test: functional, 90 s
# Pulls, loads, builds and pushes images on n2, whose image store has only 40 MiB, and later 96. Checks the error
# messages and the garbage collection.
set -uo pipefail
LAB=${LAB:-disk}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
. "$repo_dir/deploy/lib/images.sh"

registry=192.168.77.250:5000
image_dir=/var/lib/swarm-lab/$LAB/n2/images
mkdir -p "$image_dir"
mount -t tmpfs -o size=40m,mode=711 images "$image_dir"

build() { ctl "$1" image build --progress plain "${@:2}"; }
build_inline() { printf '%b' "$2" | build "$1" "${@:3}" -; } # NODE DOCKERFILE ARGS...: builds without a context
fails_for_lack_of_space() { output_matches 'no space left|disk.*full|not enough disk' not "$@"; }
has_no_partial_files() { [ -z "$(ls "$image_dir/tmp" "$run_dir/n2/run/build/bundles" "$run_dir/n2/run/build/mounts" | grep -v ':$' | grep .)" ]; }
has_image() { ctl n2 image ls --format '{{.Repository}}:{{.Tag}}' | sed 's|^docker.io/library/||' | grep -x "$1"; }
lacks_image() { ! has_image "$1"; }
build_random_image() { # NAME MIB: builds an image on n1 with that much random data
	mkdir -p "$work_dir/$1"
	head -c "$(($2 << 20))" /dev/urandom >"$work_dir/$1/noise"
	printf 'FROM small\nCOPY noise /noise\n' >"$work_dir/$1/Dockerfile"
	build n1 -q -t "$1:1" "$work_dir/$1" >/dev/null
}

mkdir -p "$work_dir/small"
make_base_rootfs "$work_dir/root"
tar -C "$work_dir/root" -cf "$work_dir/small/rootfs.tar" .
printf 'FROM scratch\nADD rootfs.tar /\nENV PATH=/bin\nCMD ["sleep", "100000"]\n' >"$work_dir/small/Dockerfile"

start_lab 2 1
check "a small image is built" build n1 -q -t small "$work_dir/small"
build_random_image big 44
ctl n1 image tag big:1 "$registry/disk/big:1" && ctl n1 image push "$registry/disk/big:1" >/dev/null
check "the registry gets a copy of the large image, under a name that no node knows" \
	nsenter --net="/run/netns/swl-$LAB-reg" skopeo copy -q --src-tls-verify=false \
	--dest-tls-verify=false "docker://$registry/disk/big:1" "docker://$registry/other/big:1"
ctl n1 service create -q -d --name steady --constraint node.hostname==n2 small >/dev/null
check "a service is running the small image" within 20 has_running_tasks n1 steady 1

echo "== operations that need more space than is available"
check "a pull from another node fails" fails_for_lack_of_space ctl n2 image pull big:1
check "a pull from a registry fails" fails_for_lack_of_space ctl n2 image pull "$registry/other/big:1"
ctl n1 image save big:1 >"$work_dir/big.tar"
check "loading an archive fails" fails_for_lack_of_space sh -c "'$lab_script' ctl n2 image load <'$work_dir/big.tar'"
check "a build with a large context fails" fails_for_lack_of_space build n2 "$work_dir/big"
check "the lack of space is reported before the context is uploaded" \
	output_matches 'not enough disk space on the builder: .* 44 MiB, .* are free.*dockerignore' \
	build n2 "$work_dir/big"
check "a RUN step that writes a large file fails" \
	fails_for_lack_of_space build_inline n2 'FROM small\nRUN dd if=/dev/zero of=/zeros bs=1M count=200\n'
check "no partial result is kept" within 10 has_no_partial_files
check "a small image can still be built" build_inline n2 'FROM small\nRUN echo fits > /fits\n' -t fits
check "an image is built, to be pushed later" build_inline n2 'FROM small\nRUN head -c 12000000 /dev/urandom > /noise\n' -t "$registry/disk/noise:1"
head -c 200000000 /dev/zero >"$image_dir/filler" 2>/dev/null
check "disk full: a build fails" fails_for_lack_of_space build_inline n2 'FROM small\nRUN echo more > /more\n'
check "disk full: a push fails" fails_for_lack_of_space ctl n2 image push "$registry/disk/noise:1"
check "disk full: a pull fails" fails_for_lack_of_space ctl n2 image pull "$registry/other/big:1"
check "disk full: an image can still be saved" sh -c "'$lab_script' ctl n2 image save small | tar -tO >/dev/null"
check "disk full: images can still be listed" has_image small:latest
check "the service keeps running" has_running_tasks n1 steady 1
"$lab_script" kill n2 agent
check "disk full: the agent can restart" "$lab_script" start n2
check "the task is still running after the restart" within 10 has_running_tasks n1 steady 1
rm "$image_dir/filler"
check "a push works once there is space" ctl n2 image push "$registry/disk/noise:1"
ctl n2 image rm "$registry/disk/noise:1" >/dev/null
check "a build works again" within 10 build_inline n2 'FROM small\nRUN echo more > /more\n'
check "no partial result is kept" within 10 has_no_partial_files

echo "== build cache directories"
find_cached_file() { ls -d "$image_dir"/cache/*/x; } # prints the path of the file x in a cache directory
cached_file_is_gone() { ! find_cached_file; }
prune_output_matches() { output_matches "$1" ctl n2 image prune --build-cache; }
build_inline n2 'FROM small\nRUN --mount=type=cache,target=/c echo kept > /c/x; until [ -e /c/go ]; do sleep 0.1; done\n' >"$work_dir/slow.log" 2>&1 &
build_pid=$!
check "a running build uses a cache directory" within 20 find_cached_file
check "pruning skips the directory while it is in use" prune_output_matches 'and 0 cache directories'
check "the directory still exists" find_cached_file
touch "$(dirname "$(find_cached_file)")/go" # lets the build finish
check "the build completes" wait $build_pid
check "after the build, pruning removes the directory" prune_output_matches 'and 1 cache directory$'
check "the directory is gone" cached_file_is_gone
check "a build with a private copy of the cache succeeds" build_inline n2 'FROM small\nRUN --mount=type=cache,sharing=private,target=/c echo mine > /c/x\n'
check "the build leaves no temporary files" within 10 has_no_partial_files
check "the cache is kept for the next build" build_inline n2 'FROM small\nRUN --mount=type=cache,sharing=private,target=/c grep mine /c/x\n'

echo "== garbage collection starts when disk usage exceeds a threshold (the watermark)"
mount -o remount,size=96m "$image_dir"
ctl n2 image prune -a --build-cache >/dev/null
rm -rf "$image_dir"/pool/* # the files kept from earlier build contexts
for i in one two three four; do build_random_image $i 19; done
ctl n1 service create -q -d --name kept --constraint node.hostname==n1 one:1 >/dev/null
# Garbage collection must keep both the service's current image (two:1) and its previous one (one:1).
check "a service is updated from one:1 to two:1" ctl n1 service update -d --image two:1 kept
check "a build creates a cache directory" \
	build_inline n2 'FROM small\nRUN --mount=type=cache,target=/c echo kept > /c/x\n'
check "the cache directory remains after the build" find_cached_file
check "n2 builds an image that no other node has" \
	build_inline n2 'FROM small\nRUN head -c 3000000 /dev/urandom > /noise\n' -t own:1
for i in one two three; do check "there is room for image $i:1" ctl n2 image pull $i:1; done
for i in one two three; do check "image $i:1 is present" has_image $i:1; done
check "pulling a fourth image takes disk usage above the watermark" ctl n2 image pull four:1
check "three:1, the oldest unreferenced image, is removed" within 20 lacks_image three:1
check "the cache directory is removed too" within 5 cached_file_is_gone
for i in one two four small own; do
	check "image '$i' is kept" has_image "$(echo $i:1 | sed s/small:1/small:latest/)"
done
check "the removed image is pulled again" ctl n2 image pull three:1
check "now four:1, which is also unreferenced, is removed" within 20 lacks_image four:1
for i in one two three own; do check "image '$i' is kept" has_image $i:1; done
check "n1, which built the images, keeps them all" \
	output_is 4 \
	sh -c "'$lab_script' ctl n1 image ls --format '{{.Repository}}' | grep -cE '(^|/)(one|two|three|four)\$'"
check "the agent logged that disk usage exceeded the watermark" grep -q 'exceeded the limit' "$run_dir/n2/agent.log"

finish_test
