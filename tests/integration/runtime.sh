#!/bin/sh
# Test: functional, 10 s
# Tests containers and images with the real OCI runtime, through rt_driver.c. Usage: runtime.sh BIN_DIR (as root).
set -eu
# This test may mount the hugetlb cgroup temporarily. A private mount namespace hides that mount from concurrent tests.
[ -n "${RT_UNSHARED:-}" ] || RT_UNSHARED=1 exec unshare --mount "$0" "$@"
bin=$(readlink -f "${1:-$SWARM_BIN}")
work=$(mktemp -d)
export RT_CGROUP=/swarm-rt-$$ # unique to this run, since several runs may overlap
registry_pid= mounted_hugetlb=
cleanup() {
	[ -z "$registry_pid" ] || kill "$registry_pid" 2>/dev/null || true
	umount "$work/state/run/files" 2>/dev/null || true
	umount --lazy "$work/small-disk" 2>/dev/null || true
	for cgroup in /sys/fs/cgroup/*/"$RT_CGROUP" /sys/fs/cgroup/"$RT_CGROUP"; do
		[ ! -d "$cgroup" ] || find "$cgroup" -depth -type d -exec rmdir {} + 2>/dev/null || true
	done
	[ -z "$mounted_hugetlb" ] || umount /sys/fs/cgroup/hugetlb || true
	rm -rf --one-file-system "$work"
}
trap cleanup EXIT
# On a host with both cgroup v1 and v2, crun requires every controller to be mounted as v1, including hugetlb.
if [ -d /sys/fs/cgroup/unified ] && ! grep -q ' /sys/fs/cgroup/hugetlb ' /proc/mounts; then
	mkdir -p /sys/fs/cgroup/hugetlb
	mount -t cgroup -o hugetlb cgroup /sys/fs/cgroup/hugetlb && mounted_hugetlb=1
fi
# The test image, bb:1, has busybox and a user "app" with UID 7 and GID 8.
mkdir -p "$work/fs/bin" "$work/fs/etc"
cp /bin/busybox "$work/fs/bin/"
for applet in sh sleep echo cat id dd; do ln -s busybox "$work/fs/bin/$applet"; done
printf 'root:x:0:0::/root:/bin/sh\napp:x:7:8::/home/app:/bin/sh\n' > "$work/fs/etc/passwd"
{
	umoci init --layout "$work/oci"
	umoci new --image "$work/oci:1"
	umoci insert --image "$work/oci:1" "$work/fs" /
} >/dev/null 2>&1
skopeo copy -q "oci:$work/oci:1" "oci-archive:$work/image.tar:bb:1"
driver() { timeout 60 "$bin/rt_driver" "$work/state" "$bin/swarm-shim" crun "$@" || true; }
expect() { # NAME SUBSTRING OUTPUT: ends the test unless the output contains the substring
	case $3 in *"$2"*) echo "ok $1" ;; *) echo "FAILED $1: expected \"$2\", got: $3"; exit 1 ;; esac
}
await() { # COMMAND...: retries the command for up to a minute, until it succeeds
	i=0
	until "$@" >/dev/null 2>&1; do
		i=$((i + 1))
		[ $i -lt 600 ] || { echo "FAILED: timed out waiting for: $*"; exit 1; }
		sleep 0.1
	done
}
expect load "loaded sha256:" "$(driver load "$work/image.tar")"
expect exit_code "exit t1 3 " "$(driver run t1 bb:1 0 sh -c 'exit 3')"
expect secret "exit t2 0 " "$(driver run t2 bb:1 0 sh -c '[ "$(cat /run/secrets/key)" = opensesame ]')"
expect user "exit t3 0 " "$(RT_USER=app RT_INIT=1 driver run t3 bb:1 0 sh -c '[ "$(id -u):$(id -g)" = 7:8 ]')"
expect oom "exit t4 137 oom" "$(driver run t4 bb:1 20000000 dd if=/dev/zero of=/dev/null bs=200M)"
expect missing_command "executable file" "$(driver run t5 bb:1 0 nosuch)"
expect exec "exec 7 started" "$(RT_EXEC='exit 7' driver run e1 bb:1 0 sleep 60)"
expect exec_output "uid=7(app) gid=8 groups=8 yes /home/app" \
	"$(RT_EXEC='echo $(id) $FROM_EXEC $HOME' RT_EXEC_USER=app driver run e2 bb:1 0 sleep 60)"
expect exec_unknown_user 'user "nosuch"' "$(RT_EXEC=: RT_EXEC_USER=nosuch driver run e3 bb:1 0 sleep 60)"
# RT_EXEC_PLAIN runs the command without a shell.
expect exec_missing_command "exec 127 not started executable file" \
	"$(RT_EXEC=nosuch RT_EXEC_PLAIN=1 driver run e4 bb:1 0 sleep 60)"
expect exec_terminal "exec 27 started" \
	"$(RT_EXEC='[ -t 1 ] && exec sh' RT_EXEC_USER=app RT_EXEC_TTY=1 driver run e5 bb:1 0 sleep 60)"
expect exec_stop "exec 129 started" "$(RT_EXEC='echo; sleep 50' RT_EXEC_STOP=1 driver run e6 bb:1 0 sleep 60)"
expect exec_stop_escalates_to_kill "exec 137 started" \
	"$(RT_EXEC='trap "" HUP; echo; sleep 50; sleep 50' RT_EXEC_STOP=1 driver run e7 bb:1 0 sleep 60)"

# A container's exit status must be saved even if the container has filled the disk that holds the state directory.
mkdir "$work/small-disk"
mount -t tmpfs -o size=16m small "$work/small-disk"
driver_on_small_disk() { timeout 60 "$bin/rt_driver" "$work/small-disk/state" "$bin/swarm-shim" crun "$@" || true; }
driver_on_small_disk load "$work/image.tar" >/dev/null
expect full_disk "exit f1 9 " \
	"$(driver_on_small_disk run f1 bb:1 0 sh -c 'dd if=/dev/zero of=/fill bs=4k; exit 9')"

# A container outlives the driver, and a restarted driver adopts it. The container runs until the file /end appears.
"$bin/rt_driver" "$work/state" "$bin/swarm-shim" crun run k1 bb:1 0 \
	sh -c 'until [ -e /end ]; do sleep 0.1; done; exit 5' > "$work/out" &
driver_pid=$!
await grep -q running "$work/out"
kill -9 $driver_pid
wait $driver_pid 2>/dev/null || true
driver wait > "$work/out" &
driver_pid=$!
await grep -q 'found k1 running' "$work/out"
touch "/proc/$(pgrep -P "$(cat "$work/state/containers/k1/shim.pid")")/root/end"
wait $driver_pid
expect adopt_container "exit k1 5 " "$(cat "$work/out")"

# The shim is killed while a fake OCI runtime hangs in "create". pgrep finds the runtime by its unusual sleep time.
printf '#!/bin/sh\ncase " $* " in *" create "*) exec sleep 31.7 ;; esac\n' > "$work/hanging-runtime"
chmod +x "$work/hanging-runtime"
timeout 60 "$bin/rt_driver" "$work/state" "$bin/swarm-shim" "$work/hanging-runtime" run k2 bb:1 0 sh > "$work/out" &
driver_pid=$!
await pgrep -f 'sleep 31[.]7'
kill -9 "$(cat "$work/state/containers/k2/shim.pid")"
wait $driver_pid || true
expect dead_shim "died before the container was created" "$(cat "$work/out")"
expect dead_shim_leaves_no_runtime_process "gone" "$(pgrep -f 'sleep 31[.]7' || echo gone)"

# Images are pulled from a real registry.
cat > "$work/reg.yml" <<YML
version: 0.1
storage: {filesystem: {rootdirectory: $work/reg}}
http: {addr: 127.0.0.1:5572}
log: {level: error}
YML
docker-registry serve "$work/reg.yml" > "$work/reg.log" 2>&1 &
registry_pid=$!
await skopeo copy -q --dest-tls-verify=false "oci:$work/oci:1" docker://127.0.0.1:5572/library/new:1
expect pull "pulled sha256:" "$(driver pull 127.0.0.1:5572/library/new:1)"
expect mirror "pulled sha256:" "$(RT_MIRROR=http://127.0.0.1:5572 driver pull new:1)"
expect pull_missing_image "404 MANIFEST_UNKNOWN" "$(driver pull 127.0.0.1:5572/library/none:1)"
