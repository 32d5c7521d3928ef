#!/bin/bash
# Measures image pulls, node-to-node transfers, builds and memory use on six nodes. For comparison, it also times other
# tools. Results marked "bare" show how long the underlying commands take on their own.
# Each output line shows what is measured, the result, and the target. The result is the median of $RUNS runs
# (3 by default).
#
# These helpers come from integration/lib.sh:
#   start_lab NODES MANAGERS    starts the "lab", a cluster of nodes n1, n2, ... on this host
#   ctl NODE ARGUMENT...        runs swarmctl on the node
#   within SECONDS COMMAND...   retries the command until it succeeds
set -uo pipefail
LAB=${LAB:-images}
. "$(dirname "$(dirname "$(readlink -f "$0")")")/integration/lib.sh"
. "$repo_dir/deploy/lib/images.sh"
. "$integration_dir/storefront/bases.sh"
n_runs=${RUNS:-3}
registry=192.168.77.250:5000

now_ms() { echo $(($(date +%s%N) / 1000000)); }
elapsed_ms() { # COMMAND...
	local start_ms
	start_ms=$(now_ms)
	"$@" >"$work_dir/output" 2>&1 || echo "     $* failed: $(tail -n 1 "$work_dir/output")" >&2
	echo $(($(now_ms) - start_ms))
}
median() { sort -n | awk '{ v[NR] = $1 } END { print v[int((NR + 1) / 2)] }'; }
print_row() { printf '%-62s %12s   %s\n' "$1" "$2" "${3:-}"; }
# measure LABEL TARGET SETUP COMMAND...: SETUP (a function) runs before each repetition and is not timed.
measure() {
	local label=$1 target=$2 setup=$3 i
	shift 3
	for ((i = 0; i < n_runs; i++)); do
		$setup >/dev/null 2>&1
		elapsed_ms "$@"
	done | median >"$work_dir/ms"
	print_row "$label" "$(cat "$work_dir/ms") ms" "$target"
}
# in_registry_ns COMMAND...: runs the command outside the nodes, in the registry's network namespace.
in_registry_ns() { nsenter --net="/run/netns/swl-$LAB-reg" "$@"; }
build() { ctl "$1" image build -q "${@:2}"; }
prune_images() { local n; for n; do ctl "$n" image prune -a --build-cache; done; }
run_docker() { docker -H "unix://$work_dir/docker/sock" "$@"; }
stop_docker() {
	[ ! -e "$work_dir/docker/pid" ] || {
		kill "$(cat "$work_dir/docker/pid")"
		within 20 not kill -0 "$(cat "$work_dir/docker/pid" 2>/dev/null)"
	}
	awk -v d="$work_dir/" 'index($5, d) == 1 { print $5 }' /proc/self/mountinfo | sort -r | while read -r p; do umount -l "$p"; done
}
trap 'stop_docker; clean_up' EXIT

"$repo_dir/deploy/install-deps" build run lab peer ||
	{ echo "skipped: the required packages can't be installed"; exit 77; }
# storefront is a sample application with a multi-stage build.
# Its base images are "node" (Node.js), "cc" (a C compiler) and "small".
prepare_base_image_contexts "$work_dir" || exit 1
mkdir -p "$work_dir/cc-root" "$work_dir/nodejs-root" "$work_dir/three-layers"
tar -C "$work_dir/cc-root" -xf "$repo_dir/build/lab-bases/cc.tar"
tar -C "$work_dir/nodejs-root" -xf "$repo_dir/build/lab-bases/node.tar"
tar -C "$work_dir/cc-root" -cf "$work_dir/three-layers/1.tar" usr/lib/gcc
tar -C "$work_dir/cc-root" -cf "$work_dir/three-layers/2.tar" --exclude=./usr/lib/gcc usr/lib/x86_64-linux-gnu
tar -C "$work_dir/cc-root" -cf "$work_dir/three-layers/3.tar" usr/include
printf 'FROM scratch\nADD 1.tar /\nADD 2.tar /\nADD 3.tar /\nCMD ["x"]\n' >"$work_dir/three-layers/Dockerfile"
start_lab 6 1
echo

build n1 -t "$registry/bench/three:1" "$work_dir/three-layers" >/dev/null
layer_bytes=$(cat "$work_dir"/three-layers/*.tar | wc -c)
# Deletes the repository from the registry. Otherwise, a push would skip the layers that an earlier run has uploaded.
remove_repository() { rm -rf "$repo_dir/build/lab-registry/docker/registry/v2/repositories/bench/three"; }
measure "push of three layers, $((layer_bytes / 1000000)) MB" "" remove_repository \
	ctl n1 image push "$registry/bench/three:1"
# Copy the image to a second name within the registry. No node knows that name, so the pull can't be served by another
# node.
in_registry_ns skopeo copy -q --src-tls-verify=false --dest-tls-verify=false \
	"docker://$registry/bench/three:1" "docker://$registry/elsewhere/three:1"
mkdir "$work_dir/bare"
in_registry_ns skopeo copy -q --src-tls-verify=false "docker://$registry/elsewhere/three:1" "dir:$work_dir/blobs"
bare_pull() { # processes the layers in parallel: each is hashed, decompressed, hashed again and unpacked
	local blob
	for blob in $(jq -r '.layers[].digest | sub("sha256:"; "")' "$work_dir/blobs/manifest.json"); do
		mkdir "$work_dir/bare/$blob"
		tee >(sha256sum >"$work_dir/bare/$blob.packed") <"$work_dir/blobs/$blob" | gzip -dc |
			tee >(sha256sum >"$work_dir/bare/$blob.diff") | tar -C "$work_dir/bare/$blob" -xf - &
	done
	wait $(jobs -p | tail -n 3)
}
remove_pulled_files() { rm -rf "$work_dir/bare" "$work_dir/copy" "$work_dir/oci"; mkdir "$work_dir/bare"; }
prune_n2() { prune_images n2; }
measure "pull from a registry, cold" "<= 1500 ms" prune_n2 ctl n2 image pull "$registry/elsewhere/three:1"
measure "  bare: gzip, sha256sum (twice) and tar, layers in parallel" "" remove_pulled_files bare_pull
measure "  skopeo, without unpacking" "" remove_pulled_files \
	in_registry_ns skopeo copy -q --src-tls-verify=false "docker://$registry/elsewhere/three:1" "dir:$work_dir/copy"
remove_pulled_files
mkdir -p "$work_dir/docker"
in_registry_ns setsid dockerd --data-root "$work_dir/docker/data" --exec-root "$work_dir/docker/exec" \
	--pidfile "$work_dir/docker/pid" -H "unix://$work_dir/docker/sock" \
	--iptables=false --ip6tables=false --bridge=none --insecure-registry "$registry" \
	>"$work_dir/docker/log" 2>&1 </dev/null &
within 30 run_docker version || echo "     Docker's daemon did not start: $(tail -n 1 "$work_dir/docker/log")"
prune_docker() { run_docker system prune -af; }
measure "  docker pull" "" prune_docker run_docker pull -q "$registry/elsewhere/three:1"
measure "pull from another node, cold" "" prune_n2 ctl n2 image pull "$registry/bench/three:1"
pull_on_five_nodes() {
	local n pids=()
	for n in n2 n3 n4 n5 n6; do
		ctl $n image pull "$registry/bench/three:1" &
		pids+=($!)
	done
	wait "${pids[@]}"
}
prune_five_nodes() { prune_images n2 n3 n4 n5 n6; }
measure "five nodes pull from one node at once (sharing $(nproc) processors)" "" prune_five_nodes pull_on_five_nodes

echo
app=$work_dir/app
cp -a "$integration_dir/storefront" "$app"
for base in node cc small; do build n1 -t $base "$work_dir/$base" >/dev/null; done
change_source() { echo "console.log($RANDOM$RANDOM);" >"$app/react-app/src/main.js"; }
swarm_build() { build n1 -t app:1 "$app"; }
prune_cache() { ctl n1 image rm app:1; ctl n1 image prune --build-cache; }
no_setup() { true; }
measure "three-stage build (npm, gcc), cold" "<= 1000 ms" prune_cache swarm_build
measure "  one line of the front end changed" "<= 600 ms" change_source swarm_build
measure "  nothing changed" "<= 100 ms" no_setup swarm_build
bare_build() { # runs the commands of the npm and gcc stages directly, in parallel
	{ chroot "$work_dir/nodejs-root" sh -c 'cd /app && npm install --no-audit --no-fund && npm run build'; } &
	{ chroot "$work_dir/cc-root" sh -c 'cd /app && make --version && make'; } &
	wait $(jobs -p | tail -n 2)
}
reset_bare_build() {
	rm -rf "$work_dir/nodejs-root/app" "$work_dir/cc-root/app"
	cp -a "$app/react-app" "$work_dir/nodejs-root/app" && cp -a "$app" "$work_dir/cc-root/app"
}
measure "  bare: the build's commands in a chroot" "" reset_bare_build bare_build
for base in node cc small; do run_docker build -q --network none -t $base "$work_dir/$base" >/dev/null 2>&1; done
docker_build() { DOCKER_BUILDKIT=0 run_docker build -q --network none -t app:1 "$app"; }
prune_docker_build() { run_docker image rm -f app:1; run_docker image prune -f; }
export DOCKER_BUILDKIT=0
measure "  docker build, cold" "" prune_docker_build docker_build
measure "  docker build, one line changed" "" change_source docker_build
measure "  docker build, nothing changed" "" no_setup docker_build
run_buildah() {
	buildah --root "$work_dir/buildah/root" --runroot "$work_dir/buildah/run" --storage-driver overlay "$@"
}
buildah_build() { run_buildah bud -q --layers --isolation oci --runtime crun --network none -t "$1" "$2"; }
for base in node cc small; do buildah_build $base "$work_dir/$base" >/dev/null 2>&1; done
buildah_build_app() { buildah_build app:1 "$app"; }
prune_buildah() { run_buildah rmi -f app:1; run_buildah rmi --prune -f; }
measure "  buildah bud, cold" "" prune_buildah buildah_build_app
measure "  buildah bud, one line changed" "" change_source buildah_build_app
measure "  buildah bud, nothing changed" "" no_setup buildah_build_app
run_buildah rmi -a -f >/dev/null 2>&1

echo
mkdir "$work_dir/huge"
printf 'FROM cc\nRUN head -c 1000000000 /dev/zero > /zeros\n' >"$work_dir/huge/Dockerfile"
build n1 -t "$registry/bench/huge:1" "$work_dir/huge" >/dev/null
ctl n1 image push "$registry/bench/huge:1" >/dev/null
agent_pid=$(cat "$run_dir/n2/agent.pid")
echo 5 >"/proc/$agent_pid/clear_refs" # resets the peak memory (VmHWM)
elapsed_ms ctl n2 image pull "$registry/bench/huge:1" >"$work_dir/ms"
print_row "agent's peak memory while pulling 1.2 GB ($(cat "$work_dir/ms") ms)" \
	"$(awk '/^VmHWM/ { printf "%.1f MiB", $2 / 1024 }' "/proc/$agent_pid/status")"
stop_docker
finish_test
