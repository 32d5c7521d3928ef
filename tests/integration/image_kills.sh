#!/bin/bash
# Test: functional, 70 s
# Test image_kills_full: slow, 200 s: 20 4
# Kills the agent at random moments during builds, pulls, loads and pushes. The kills must not damage anything or leave
# anything behind, and the test image must still have the correct digests afterward.
# Usage: image_kills.sh [KILLS [MB-PER-FILE]]. With arguments, the seed is random; set SEED to reproduce such a run.
set -uo pipefail
LAB=${LAB:-kills${1:-}}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
. "$repo_dir/deploy/lib/images.sh"

registry=192.168.77.250:5000
export SOURCE_DATE_EPOCH=0 # makes builds reproducible, so that their digests can be compared
n_kills=${1:-6} file_mb=${2:-1}
seed=${SEED:-$(($# ? RANDOM * 32768 + RANDOM : 1))}
RANDOM=$seed
echo "SEED=$seed"
image_store=/var/lib/swarm-lab/$LAB/n2/images
n2_run_dir=$run_dir/n2/run

mkdir -p "$work_dir/ctx/src" "$work_dir/root"
make_base_rootfs "$work_dir/root"
for i in 1 2 3 4 5 6 7 8; do head -c "${file_mb}MB" /dev/urandom >"$work_dir/ctx/src/$i"; done
head -c $((6 * file_mb))MB /dev/urandom >"$work_dir/root/noise"
tar -C "$work_dir/root" -cf "$work_dir/ctx/rootfs.tar" .
echo secret-4711 >"$work_dir/secret"
cat >"$work_dir/ctx/Dockerfile" <<'DOCKERFILE'
FROM scratch AS base
ADD rootfs.tar /
ENV PATH=/bin

FROM base AS one
WORKDIR /one
COPY src .
RUN --mount=type=secret,id=key --mount=type=cache,target=/c cat 1 2 3 4 | gzip -1 | wc -c > size; echo x >> /c/x; rm 5 6 7 8; sleep 0.2

FROM base AS two
COPY src/5 src/6 /two/
RUN mkdir -p /two/deep && cp /two/5 /two/deep && chmod 4755 /two/deep/5 && sleep 0.1

FROM base
COPY --from=one /one /one
COPY --from=two /two /two
CMD ["sleep", "100000"]
DOCKERFILE

build() { ctl "$1" image build --progress plain "${@:2}" --secret "id=key,src=$work_dir/secret" -t "$registry/kill/app:1" "$work_dir/ctx"; }
pull() { ctl n2 image pull "$1"; }
# remove_image IMAGE: removes the image from n2, along with all unused images and the build cache.
remove_image() { ctl n2 image prune -a --build-cache; ctl n2 image rm "$1"; ctl n2 image prune -a --build-cache; }
print_oci_index() { ctl "$1" image save "$registry/kill/app:1" | tar -xOf - index.json; }
now_ms() { echo $(($(date +%s%N) / 1000000)); }
measure_ms() { # COMMAND...: runs the command, and prints how many milliseconds it took
	local start_ms
	start_ms=$(now_ms)
	"$@" >"$work_dir/out" 2>&1 || { cat "$work_dir/out" >&2; return 1; }
	echo $(($(now_ms) - start_ms))
}

# Lists anything that a build on n2 has left behind, one item per line.
list_build_leftovers() {
	ls "$n2_run_dir/build/bundles" "$n2_run_dir/build/mounts" \
		"$n2_run_dir/build/secrets" "$n2_run_dir/build/oci" 2>/dev/null |
		grep -v ':$' | grep .
	# One tmpfs for secrets stays mounted between builds, so it is not a leftover.
	on_node n2 awk -v dir="$n2_run_dir/build/" \
		'index($2, dir) == 1 && ($2 != dir "secrets" || n_secret_mounts++) { print "mounted: " $2 }' /proc/mounts
	list_containers n2
	ls "$image_store/tmp"
	true
}
# Compares the image store's directories with its database. Lists layers that are only on disk, only in the database, or
# not referenced.
list_store_inconsistencies() {
	python3 - "$image_store" <<'PY'
import os, sqlite3, sys
store = sys.argv[1]
db = sqlite3.connect(f"file:{store}/images.db?mode=ro", uri=True)
def base36(n):
    s = ""
    while n:
        s, n = "0123456789abcdefghijklmnopqrstuvwxyz"[n % 36] + s, n // 36
    return s or "0"
in_database = {base36(n) for (n,) in db.execute("SELECT n FROM layers")}
for subdir in "l", "s":  # "l" holds each layer's unpacked files; "s" holds the data needed to rebuild its tar archive
    on_disk = set(os.listdir(f"{store}/{subdir}"))
    for name in sorted(on_disk ^ in_database):
        print(f"{subdir}/{name}: " + ("not in the database" if name in on_disk else "not on disk"))
for (n,) in db.execute("SELECT n FROM layers WHERE n NOT IN (SELECT layer FROM image_layers)"
                       " AND n NOT IN (SELECT layer FROM steps WHERE layer IS NOT NULL)"):
    print(f"layer {base36(n)}: not referenced")
PY
}

start_lab 2 1
build_ms=$(measure_ms build n1) || { record_failure "the first build failed"; exit 1; }
expected_index=$(print_oci_index n1)
ctl n1 image push "$registry/kill/app:1" >/dev/null || record_failure "the first push failed"
pull_ms=$(measure_ms pull "$registry/kill/app:1") || { record_failure "the first pull failed"; exit 1; }
echo "a build takes $build_ms ms, and a pull takes $pull_ms ms"

ctl n1 image save "$registry/kill/app:1" >"$work_dir/app.tar"
# "pull" can fetch the image from n1, whereas "pull-registry" must use the registry.
operations=(build pull load pull-registry rebuild push)
for ((i = 0; i < n_kills; i++)); do
	operation=${operations[i % ${#operations[@]}]}
	remove_image "$registry/kill/app:1" >/dev/null 2>&1
	[ $operation != pull-registry ] || "$lab_script" cut n1 n2 # disconnects n2 from n1
	case $operation in
	build)
		delay_ms=$((RANDOM % (build_ms + 1)))
		build n2 >"$work_dir/client" 2>&1 &
		;;
	rebuild) # starts with the results of an earlier build on disk
		build n2 >/dev/null 2>&1
		delay_ms=$((RANDOM % (build_ms + 1)))
		build n2 --no-cache >"$work_dir/client" 2>&1 &
		;;
	load)
		delay_ms=$((RANDOM % (pull_ms + 1)))
		ctl n2 image load <"$work_dir/app.tar" >"$work_dir/client" 2>&1 &
		;;
	push) # use a new repository each time, so that there is something to send
		pull "$registry/kill/app:1" >/dev/null 2>&1
		ctl n2 image tag "$registry/kill/app:1" "$registry/kill$i/app:1"
		delay_ms=$((RANDOM % (pull_ms + 1)))
		ctl n2 image push "$registry/kill$i/app:1" >"$work_dir/client" 2>&1 &
		;;
	*)
		delay_ms=$((RANDOM % (pull_ms + 1)))
		pull "$registry/kill/app:1" >"$work_dir/client" 2>&1 &
		;;
	esac
	client_pid=$!
	sleep "$(printf '%d.%03d' $((delay_ms / 1000)) $((delay_ms % 1000)))"
	"$lab_script" kill n2 agent
	wait $client_pid
	"$lab_script" heal # reconnects n1 and n2
	"$lab_script" start n2 >/dev/null 2>&1 ||
		record_failure "n2 does not start after kill $((i + 1)), $delay_ms ms into '$operation'"
	check "kill $((i + 1)), $delay_ms ms into '$operation': nothing is left behind" \
		within 10 output_is "" list_build_leftovers
done

echo "== after all the kills"
check "'image prune' succeeds after the interrupted operations" ctl n2 image prune -a
check "the image store's directories match its database" within 5 output_is "" list_store_inconsistencies
remove_image "$registry/kill/app:1" >/dev/null 2>&1
check "a pull works" within 20 pull "$registry/kill/app:1"
check "the image has the expected digests" output_is "$expected_index" print_oci_index n2
remove_image "$registry/kill/app:1" >/dev/null 2>&1
check "a build works" build n2 --no-cache
check "the image has the expected digests" output_is "$expected_index" print_oci_index n2
check "no secret is on the disk" exits_with 1 grep -rqa secret-4711 "$image_store" "$run_dir/n2/agent.log"
check "the image store's directories still match its database" output_is "" list_store_inconsistencies
remove_image "$registry/kill/app:1" >/dev/null 2>&1
rm -rf "$image_store/pool" # this directory caches files from build contexts for the next build
check "the store is empty after everything has been removed" \
	within 5 output_is "" sh -c "ls '$image_store/l' '$image_store/s' '$image_store/tmp' '$image_store/part' 2>/dev/null | grep -v ':\$' | grep ."

finish_test
