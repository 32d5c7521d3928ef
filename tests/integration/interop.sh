#!/bin/bash
# Test: functional, 150 s
# Checks that images from this project's builder work with skopeo, umoci, podman and Docker. Also checks the reverse:
# for every format that those tools write, our nodes must be able to pull or load the image and run it.
set -uo pipefail
LAB=${LAB:-interop}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
. "$repo_dir/deploy/lib/images.sh"

registry=192.168.77.250:5000
# Without these options, podman would try to raise a container's ulimits, which needs an extra capability.
podman_ulimits="--ulimit nofile=1000:1000 --ulimit nproc=1000:1000"
on_registry_host() { nsenter --net="/run/netns/swl-$LAB-reg" "$@"; }
run_podman() {
	on_registry_host podman --root "$work_dir/podman/root" --runroot "$work_dir/podman/run" \
		--storage-driver vfs --cgroup-manager cgroupfs "$@"
}
run_docker() { DOCKER_CONFIG=$work_dir/docker/config docker -H "unix://$work_dir/docker/sock" "$@"; }
stop_docker() {
	local pid
	for pid in $(cat "$work_dir/docker/pid" 2>/dev/null); do
		kill "$pid" && within 20 not kill -0 "$pid" 2>/dev/null
	done
	grep -F " $work_dir/" /proc/self/mountinfo | awk '{ print $5 }' | sort -r |
		while read -r mount_point; do umount -l "$mount_point"; done
}
trap 'stop_docker; clean_up' EXIT

start_docker() {
	mkdir -p "$work_dir/docker"
	on_registry_host setsid dockerd --data-root "$work_dir/docker/data" --exec-root "$work_dir/docker/exec" \
		--pidfile "$work_dir/docker/pid" \
		-H "unix://$work_dir/docker/sock" --iptables=false --ip6tables=false --bridge=none \
		--insecure-registry "$registry" \
		>"$work_dir/docker/log" 2>&1 </dev/null &
	within 30 run_docker version
}
# Lists the type, mode, owner, name and link target of everything in a directory, followed by each file's checksum.
list_tree() {
	(cd "$1" && find . -mindepth 1 -printf '%y %m %U:%G %P -> %l\n' | sed 's/ -> $//' | sort &&
		find . -type f -exec sha256sum {} + | sort)
}
trees_are_equal() { diff <(list_tree "$1") <(list_tree "$2"); }
run_count=0
image_runs_on_node() { # NODE IMAGE: runs the image once, and checks the output of its start script
	run_count=$((run_count + 1))
	ctl "$1" service create -q -d --name "r$run_count" --restart-condition none \
		--constraint "node.hostname==$1" "$2" >/dev/null &&
		within 20 output_matches "started as 7:8 in /work with x y, v=one two" ctl "$1" service logs "r$run_count"
}
check_pull_and_run() { # DESCRIPTION IMAGE
	check "$1: pulled" ctl n2 image pull "$2"
	check "$1: runs on our node" image_runs_on_node n2 "$2"
}

"$repo_dir/deploy/install-deps" build run lab peer || { echo "skipped: the other tools can't be installed"; exit 77; }
make_base_rootfs "$work_dir/root"
echo gone >"$work_dir/root/etc/gone"
mkdir -p "$work_dir/root/etc/emptied" "$work_dir/root/data"
touch "$work_dir/root/etc/emptied/a" "$work_dir/root/etc/emptied/b"
mkdir -p "$work_dir/ctx"
tar -C "$work_dir/root" -cf "$work_dir/ctx/rootfs.tar" .
cat >"$work_dir/ctx/start" <<'EOF'
#!/bin/sh
echo "started as $(id -u):$(id -g) in $(pwd) with $*, v=$V"
EOF
chmod 755 "$work_dir/ctx/start"
long_name=$(printf 'a-long-name-%.0s' 1 2 3 4 5 6 7 8 9 10 11 12)
cat >"$work_dir/ctx/Dockerfile" <<DOCKERFILE
FROM scratch
ADD rootfs.tar /
ENV PATH=/bin V="one two"
RUN rm /etc/gone && rm -r /etc/emptied && mkdir /etc/emptied && touch /etc/emptied/c
RUN mkdir /odd && cd /odd && echo hard > a && ln a b && ln -s ../etc/passwd link && touch $long_name "with space" && chmod 4755 a && mkdir -m 1777 sticky && mknod null c 1 3 && mkfifo fifo && chown -h 3:4 link
COPY --chown=5:6 start /start
LABEL test=interop
EXPOSE 80/tcp 53/udp
VOLUME /data
STOPSIGNAL SIGINT
HEALTHCHECK --interval=5s CMD ["true"]
WORKDIR /work
USER 7:8
ENTRYPOINT ["/start"]
CMD ["x", "y"]
DOCKERFILE
expected_output="^started as 7:8 in /work with x y, v=one two\$"

start_lab 2 2
check "Docker's daemon starts" start_docker

echo "== images from our builder"
check "the image is built" ctl n1 image build -q -t "$registry/team/ours:1" "$work_dir/ctx"
check "the image runs on our node" image_runs_on_node n1 "$registry/team/ours:1"
check "the image's files are exported" ctl n1 image build -q -o "$work_dir/local" "$work_dir/ctx"
check "the image is pushed" ctl n1 image push "$registry/team/ours:1"
check "skopeo inspects the image" on_registry_host skopeo inspect --tls-verify=false "docker://$registry/team/ours:1"
on_registry_host skopeo inspect --config --tls-verify=false "docker://$registry/team/ours:1" >"$work_dir/config.json"
check "skopeo reads the configuration" \
	output_is '{"User":"7:8","ExposedPorts":{"53/udp":{},"80/tcp":{}},"Entrypoint":["/start"],"Cmd":["x","y"],"Volumes":{"/data":{}},"WorkingDir":"/work","Labels":{"test":"interop"},"StopSignal":"SIGINT"}' \
	jq -c '.config | { User, ExposedPorts, Entrypoint, Cmd, Volumes, WorkingDir, Labels, StopSignal }' "$work_dir/config.json"
check "skopeo copies the image" \
	on_registry_host skopeo copy -q --src-tls-verify=false "docker://$registry/team/ours:1" "oci:$work_dir/layout:1"
check "umoci unpacks the image" umoci unpack --image "$work_dir/layout:1" "$work_dir/bundle"
check "the unpacked files match the exported ones" trees_are_equal "$work_dir/bundle/rootfs" "$work_dir/local"
check "podman runs the image" \
	output_matches "$expected_output" run_podman run --rm --tls-verify=false --network=none --cgroups=disabled $podman_ulimits "$registry/team/ours:1"
check "Docker pulls the image" run_docker pull -q "$registry/team/ours:1"
check "Docker runs the image" \
	output_matches "$expected_output" run_docker run --rm --network=none "$registry/team/ours:1"
ctl n1 image save "$registry/team/ours:1" >"$work_dir/ours.tar"
check "podman loads the saved archive" run_podman load -i "$work_dir/ours.tar"
run_docker image rm "$registry/team/ours:1" >/dev/null
check "Docker loads the saved archive" run_docker load -i "$work_dir/ours.tar"
check "Docker runs the loaded image" \
	output_matches "$expected_output" run_docker run --rm --network=none "$registry/team/ours:1"
check "an OCI archive is written" ctl n1 image build -q -o "type=oci,dest=$work_dir/oci.tar" "$work_dir/ctx"
check "podman runs the image from that archive" \
	sh -c "true && $(declare -f on_registry_host run_podman); LAB=$LAB work_dir=$work_dir; id=\$(run_podman pull -q oci-archive:$work_dir/oci.tar) && run_podman run --rm --network=none --cgroups=disabled $podman_ulimits \$id | grep -q '$expected_output'"

echo "== images from skopeo and umoci"
cp -a "$work_dir/layout" "$work_dir/umoci"
check "umoci changes the image's configuration" umoci config --image "$work_dir/umoci:1" --tag 2 --config.label by=umoci
for format in "oci gzip" "oci zstd" "v2s2 gzip"; do
	set -- $format
	check "skopeo pushes the image in $1 format with $2 compression" \
		on_registry_host skopeo copy -q --format "$1" --dest-compress-format "$2" --dest-tls-verify=false \
		"oci:$work_dir/umoci:2" "docker://$registry/skopeo/$1-$2:1"
	check_pull_and_run "skopeo's $1 image with $2" "$registry/skopeo/$1-$2:1"
done
check "skopeo writes a Docker archive" \
	on_registry_host skopeo copy -q "oci:$work_dir/umoci:2" "docker-archive:$work_dir/skopeo.tar:from/skopeo:1"
check "the archive is loaded" sh -c "'$lab_script' ctl n2 image load <'$work_dir/skopeo.tar'"
check "the image runs on our node" image_runs_on_node n2 from/skopeo:1

echo "== images from podman"
# By default, Podman 5 asks for limits that may be above the hard limits of this host.
check "podman builds the image" \
	run_podman build -q --isolation chroot --cap-add MKNOD --network host --ulimit nofile=1024 --ulimit nproc=1024 \
	-t "$registry/podman/app:1" "$work_dir/ctx"
for format in oci v2s2; do
	check "podman pushes the image in $format format" \
		run_podman push -q --tls-verify=false --format $format \
		"$registry/podman/app:1" "$registry/podman/$format:1"
	check_pull_and_run "podman's $format image" "$registry/podman/$format:1"
done
check "podman pushes an image index" \
	sh -c "$(declare -f on_registry_host run_podman); LAB=$LAB work_dir=$work_dir;
	run_podman manifest create many >/dev/null &&
	run_podman manifest add many containers-storage:$registry/podman/app:1 &&
	run_podman manifest push -q --all --tls-verify=false many docker://$registry/podman/many:1"
check_pull_and_run "podman's image index" "$registry/podman/many:1"
for format in docker-archive oci-archive; do
	check "podman saves the image in $format format" \
		run_podman save -q --format $format -o "$work_dir/podman-$format.tar" "$registry/podman/app:1"
	ctl n2 image rm "$registry/podman/app:1" >/dev/null 2>&1
	check "the archive is loaded" sh -c "'$lab_script' ctl n2 image load <'$work_dir/podman-$format.tar'"
	check "the image runs on our node" image_runs_on_node n2 "$registry/podman/app:1"
done

echo "== images from Docker"
check "Docker builds the image" \
	env DOCKER_BUILDKIT=0 DOCKER_CONFIG="$work_dir/docker/config" docker -H "unix://$work_dir/docker/sock" build -q --network none -t "$registry/docker/app:1" "$work_dir/ctx"
check "Docker pushes the image" run_docker push -q "$registry/docker/app:1"
check_pull_and_run "Docker's image" "$registry/docker/app:1"
check "the files of Docker's image are exported" \
	sh -c "printf 'FROM $registry/docker/app:1\n' | '$lab_script' ctl n2 image build -q -o '$work_dir/docker-files' -"
check "those files match the files of our own build" trees_are_equal "$work_dir/docker-files" "$work_dir/local"
run_docker tag "$registry/docker/app:1" saved/docker:1
check "Docker saves the image" run_docker save -o "$work_dir/docker.tar" saved/docker:1
check "the archive is loaded" sh -c "'$lab_script' ctl n1 image load <'$work_dir/docker.tar'"
check "the image runs on our node" image_runs_on_node n1 saved/docker:1

stop_docker
finish_test
