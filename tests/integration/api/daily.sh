#!/bin/bash
# Test: threads, 20 s
# Tests a developer's daily loop with Docker Compose and buildx (see plugins.sh), with their default settings.
# shellcheck disable=SC2016
set -uo pipefail
LAB=${LAB:-daily}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/api/lib.sh
. "$integration_dir/api/lib.sh"
# shellcheck source=tests/integration/api/plugins.sh
. "$integration_dir/api/plugins.sh"
unset DOCKER_BUILDKIT
link_docker_plugins || { echo "skipped: Compose or buildx is missing"; exit 77; }
output_matches 'docker buildx build' docker_cli build --help >/dev/null ||
	{ echo "skipped: this docker CLI does not hand its builds to buildx"; exit 77; }
mkdir -p "$work_dir"/{app,extra}

start_lab 1 1
cd "$work_dir/app" || exit 1
echo "== docker build"
echo one >source && echo named >../extra/file && echo hush >../secret
cat >Dockerfile.all <<'TXT'
FROM busybox
ARG WORD
COPY --from=extra file /file
RUN --mount=type=secret,id=s echo "$WORD $(cat /file /run/secrets/s | xargs)" | tee /all
TXT
check "a build with an argument, a secret and a named context shows its progress" output_matches 'word named \*' \
	docker_cli build --progress plain -f Dockerfile.all -t all --build-arg WORD=word --build-context extra=../extra \
	--secret id=s,src=../secret .
check "the image runs" output_is "word named hush" docker_cli run --pull never --rm all cat /all
printf 'FROM busybox\nRUN exit 7\n' >Dockerfile.bad
check "a failed step fails the build" fails_with 'exit 7' docker_cli build -f Dockerfile.bad .
printf 'FROM busybox\nCOPY ../secret /\n' >Dockerfile.bad
check "a path can't leave the context" fails_with 'secret' docker_cli build -f Dockerfile.bad .
# The context fits on the disk, but not beside the reserve of an eighth.
builds_dir=$(find "/var/lib/swarm-lab/$LAB/n1" -maxdepth 2 -type d -name '*builds')
mkdir ../big && printf 'FROM busybox\nCOPY . /big\n' >../big/Dockerfile && head -c 15M /dev/urandom >../big/file
check "builds get a small disk" on_node n1 mount -t tmpfs -o size=16m builds "$builds_dir"
check "a context leaves the reserve free" fails_with 'not enough disk space' docker_cli build ../big
classic_build() { DOCKER_BUILDKIT=0 docker_cli build "$@"; }
check "so does that of the classic builder" fails_with 'disk is too full' classic_build ../big
check "neither leaves files behind" within 10 output_is "" on_node n1 ls -A "$builds_dir"
rm ../big/file
check "the classic builder works afterward" classic_build ../big
check "the small disk is no longer in use" within 10 on_node n1 umount "$builds_dir"
printf 'FROM busybox\nRUN ["sleep", "8%s8"]\n' $$ >Dockerfile.slow
setsid "$docker_path" build -f Dockerfile.slow . &>/dev/null & # buildx is a second process in this group
check "a slow step runs" within 60 pgrep -fx "sleep 8$$8"
kill -9 -- -$!
check "it ends when the client hangs up" within 60 exits_with 1 pgrep -fx "sleep 8$$8"
printf 'FROM busybox\nVOLUME /data\nCOPY source /source\nCMD ["sleep", "100000"]\n' >Dockerfile
check "the inline cache is ignored with a warning" \
	output_matches 'inline cache.*no effect' docker_cli build --progress plain --build-arg BUILDKIT_INLINE_CACHE=1 .
check "an output that is not supported is refused by name" fails_with 'local' docker_cli build -o ../files .
check "a URL as the context names the option that it needs" \
	output_matches 'policy disabled=true' not docker_cli build http://192.168.77.250:5000/app.git

echo "== docker compose"
write_compose_file() { printf 'services:\n  db: {build: ., init: true, environment: [V=%s]}\n' "$1" >compose.yml; }
state() { docker_cli compose exec -T db sh -c 'echo $V $(cat /source /data/row)'; }
write_compose_file 1
check "'up --build' succeeds" docker_cli compose up -d --build
check "data is written to the image's volume" docker_cli compose exec -T db sh -c 'echo kept >/data/row'
write_compose_file 2
check "'up' succeeds after an edit of the file" docker_cli compose up -d
check "the container is new, and the data is there" output_is "2 one kept" state
echo two >source
check "'up --build' succeeds after an edit of the source" docker_cli compose up -d --build
check "the image is new, and the data is there" output_is "2 two kept" state
check "the container has its usual name" output_is app-db-1 docker_cli ps -a --format '{{.Names}}'
volume=$(docker_cli inspect -f '{{(index .Mounts 0).Name}}' app-db-1)
check "'down' succeeds" docker_cli compose down
check "the data is still there" output_is kept docker_cli run --rm -v "$volume:/data" busybox cat /data/row
check_swarm_dockerd_never_crashed
finish_test
