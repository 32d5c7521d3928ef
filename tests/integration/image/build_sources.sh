#!/bin/bash
# Test: functional, 40 s
# What a build takes from a laptop, from servers and from its node: files, ssh keys, downloads, repositories, base images
# for other platforms, and memory. tests/compare/builds has what Docker can confirm.
# shellcheck disable=SC2016 # the variables in single quotes are the Dockerfiles'
set -uo pipefail
LAB=${LAB:-sources}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
. "$repo_dir/deploy/lib/images.sh"
# shellcheck source=tests/compare/base/servers.sh
. "$repo_dir/tests/compare/base/servers.sh"
# shellcheck source=tests/integration/api/plugins.sh
. "$integration_dir/api/plugins.sh"

pool=/var/lib/swarm-lab/$LAB/n1/images/pool
mkdir "$work_dir/app" && cd "$work_dir" || exit
build() { printf '%b\n' "$1" | ctl n1 image build --on n1 --progress plain -f - "${@:2}" app; } # DOCKERFILE OPTION...
built_file() { build "${@:2}" -q -o type=tar,dest=out.tar >/dev/null && tar -xOf out.tar "$1"; } # FILE DOCKERFILE OPTION...
count_requests() { grep -c "$1" http.log; }

start_lab 1 1
echo '/cgi-bin:x-access-token:letmein' >httpd.conf
check "the servers start" start_servers -c "$work_dir/httpd.conf"
make_base_rootfs root
# shellcheck disable=SC2046 # one word for each library
cp --parents /usr/bin/ssh-add $(ldd /usr/bin/ssh-add | grep -o '/[^ ]*') root
check "a base image is built" ctl n1 image build -q -t base -f - root <<<$'FROM scratch\nCOPY . /'

echo "== the context"
seq 200000 >app/used && head -c 400000 /dev/urandom >>app/used
ln -s used app/link && echo hush-4711 >app/.env && truncate -s 1T app/huge
check "a parent names a file" build 'FROM scratch\nENV NAME=link\nONBUILD COPY $NAME /copy\nWORKDIR /w' -t parent
check "the file arrives whole" cmp app/used <(built_file copy 'FROM parent')
check "an unused file is not sent" exits_with 1 grep -rq hush-4711 "$pool"
check "the build cache is pruned" ctl n1 image prune --build-cache --force
check "the pool is empty" output_is "" find "$pool" -type f
rm app/*

echo "== downloads"
add_url="FROM scratch\nADD http://$server:8000/file.txt /f"
add_pinned=${add_url/ADD/ADD --checksum=sha256:$(echo text | sha256sum | cut -c-64)}
for _ in 1 2; do check "a file with a checksum is added" output_is text built_file f "$add_pinned"; done
check "it is requested once" output_is 1 count_requests url:/file.txt
for _ in 1 2; do check "a file without one is added" output_is text built_file f "$add_url"; done
check "the server confirms the copy" output_is 1 count_requests response:304
echo newer >served/file.txt
check "a changed file is downloaded again" output_is newer built_file f "$add_url"

echo "== ssh"
ssh-keygen -q -t ed25519 -N '' -C the-key -f key && ssh-keygen -q -t ed25519 -N '' -f host-key
export SSH_AUTH_SOCK=$work_dir/agent
ssh-agent -D -a "$SSH_AUTH_SOCK" >/dev/null &
background_pids+=($!)
within 10 ssh-add key
list_keys='FROM base\nRUN --mount=type=ssh ssh-add -l'
check "the agent is not forwarded unasked" output_matches 'Error connecting to agent' not build "$list_keys"
check "a step sees the key" output_matches the-key build "$list_keys" --ssh default
check "a step without the mount does not" output_matches 'Error connecting to agent' \
	not build "$list_keys\nRUN SSH_AUTH_SOCK=/run/buildkit/ssh_agent.0 ssh-add -l" --ssh default
check "a step can't remove keys" output_matches 'Failed to remove' not build "${list_keys/-l/-D}" --ssh default
check "a file that is no key is refused" output_matches "can't load httpd.conf" not build "$list_keys" --ssh default=httpd.conf
export DOCKER_CONFIG=$work_dir/docker-config DOCKER_HOST=unix://$run_dir/n1/run/docker.sock
if link_docker_plugins; then
	printf '%b\n' "$list_keys" >app/Dockerfile
	check "buildx forwards its agent" output_matches the-key docker buildx build --no-cache --ssh default app
	check "buildx names a repository" docker buildx build --policy disabled=true "git://$server/app.git#v1"
else
	echo "skipped: buildx is not installed"
fi

echo "== git"
mkdir -p /run/sshd
serve /usr/sbin/sshd -D -f /dev/null -h "$work_dir/host-key" -o "ListenAddress $server" -o 'PidFile none' \
	-o "AuthorizedKeysFile $work_dir/key.pub" -o 'StrictModes no' -o 'ForceCommand git-shell -c "$SSH_ORIGINAL_COMMAND"'
within 10 on_node n1 busybox nc $server 22 -e true
check "git signs in with a key file" output_is lib built_file code "FROM scratch\nADD root@$server:$served/lib.git /" --ssh default=key
check "a context comes over ssh" ctl n1 image build --ssh default "ssh://root@$server$served/app.git#v1"
install -D /dev/stdin served/cgi-bin/git <<<$'#!/bin/sh\n'"GIT_PROJECT_ROOT=$served GIT_HTTP_EXPORT_ALL=1 exec git http-backend"
add_private="FROM scratch\nADD http://$server:8000/cgi-bin/git/lib.git /"
check "a private repository needs a token" output_matches 'could not read Username' not build "$add_private"
GIT_AUTH_TOKEN=letmein check "the token opens it" output_is lib built_file code "$add_private" --secret id=GIT_AUTH_TOKEN
first=$(served_git lib rev-parse HEAD)
for text in second third; do
	commit_file lib code $text
	check "the $text commit is fetched" output_is $text built_file code "FROM scratch\nADD git://$server/lib.git /"
done
check "an older commit is fetched" output_is lib built_file code "FROM scratch\nADD git://$server/lib.git#$first /"
for url in "file://$served/lib.git" 'ext::true'; do
	commit_submodule app "$url"
	check "a submodule can't use ${url%%:*}" output_matches "transport '${url%%:*}' not allowed" \
		not build "FROM scratch\nADD git://$server/app.git /"
done

echo "== platforms"
image=$server:5000/two-platforms
manifests=()
for arch in s390x riscv64; do
	check "an image for $arch is pushed" build 'FROM scratch\nARG TARGETARCH\nCOPY <<E /arch\n$TARGETARCH\nE' \
		--platform linux/$arch -t "$image:$arch" --push
	on_node n1 skopeo inspect --tls-verify=false --raw "docker://$image:$arch" >manifest
	manifests+=("$(jq -c --arg arch $arch --arg hex "$(sha256sum <manifest | cut -c-64)" --argjson size "$(wc -c <manifest)" \
		'{mediaType, $size, digest: "sha256:\($hex)", platform: {os: "linux", architecture: $arch}}' manifest)")
done
index_type=application/vnd.oci.image.index.v1+json
jq -s --arg mediaType $index_type '{schemaVersion: 2, $mediaType, manifests: .}' <<<"${manifests[*]}" >index
check "an index lists both" on_node n1 curl -fsS --noproxy '*' -T index -H "Content-Type: $index_type" \
	"http://$server:5000/v2/two-platforms/manifests/latest"
check "the base is the target's" output_is riscv64 built_file arch "FROM $image" --platform linux/riscv64
check "a missing platform is refused" output_matches 'for linux/ppc64le: the registry has no' not build "FROM $image" --platform ppc64le
check "a base for another platform is refused" output_matches 'needs it for linux/s390x' not build 'FROM base' --platform s390x
check "a foreign RUN is refused" output_matches "can't run a step for linux/s390x" not build "FROM $image\nRUN true" --platform s390x
check "the kernel's name for this platform is accepted" build "FROM --platform=linux/$(uname -m) base\nRUN true"

echo "== a guest"
check "a step has the lowest priorities" output_matches '^1000 (1|2) best-effort: prio 7$' built_file out \
	'FROM base\nRUN cd /sys/fs/cgroup; echo $(cat /proc/self/oom_score_adj cpu.weight cpu/cpu.shares; ionice) >/out'
check "a service holds 150 MiB" ctl n1 service create --name db --restart-condition none base \
	sh -c 'dd if=/dev/zero bs=150M count=1 | { head -c 1; touch /full; sleep 1000; }'
check "it has them" within 20 ctl n1 exec db test -e /full
cgroup=$(<"$run_dir/n1/run/cgroup")
for limit in "/sys/fs/cgroup/memory/$cgroup"/memory.{,memsw.}limit_in_bytes "/sys/fs/cgroup/$cgroup"/memory.max; do
	[ ! -e "$limit" ] || echo 300M >"$limit"
done
[ ! -e "/sys/fs/cgroup/$cgroup/memory.swap.max" ] || echo 0 >"/sys/fs/cgroup/$cgroup/memory.swap.max"
check "a step that needs the same memory dies, and says why" output_matches 'ran out of memory' \
	not build 'FROM base\nRUN for i in 1 2 3 4 5; do dd if=/dev/zero bs=50M count=1 | sleep 100 & done; wait'
check "the service keeps its process" output_matches '^dd +[SR]' ctl n1 exec db ps -o comm,stat

finish_test
