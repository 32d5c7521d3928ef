#!/bin/bash
# Test: slow, 300 s
# Tests each Dockerfile feature on a node: mounts, ADD from URLs, ONBUILD, named contexts, heredocs, arguments,
# .dockerignore, COPY --link, and the resulting container configuration.
set -uo pipefail
LAB=${LAB:-builder}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
. "$repo_dir/deploy/lib/images.sh"

# build_produces TITLE EXPECTATION... -- ARGS...: builds the Dockerfile from stdin, and checks the resulting files.
# An expectation is either "path=content" (the file has this content) or "path!" (the file does not exist).
build_produces() {
	local title=$1 expectations=() expectation actual
	shift
	while [ $# -gt 0 ] && [ "$1" != -- ]; do expectations+=("$1") && shift; done
	shift
	rm -rf "$work_dir/exported"
	if ! ctl n1 image build --progress plain -f - -o "$work_dir/exported" "$@" >"$work_dir/out" 2>&1; then
		record_failure "$title: $(tail -n 2 "$work_dir/out" | tr '\n' ' ')"
		return
	fi
	for expectation in "${expectations[@]}"; do
		actual=$(cat "$work_dir/exported/${expectation%%=*}" 2>&1)
		case $expectation in
		*!) [ -e "$work_dir/exported/${expectation%!}" ] &&
			{ record_failure "$title: ${expectation%!} should not exist"; return; } ;;
		*) [ "$actual" = "${expectation#*=}" ] ||
			{ record_failure "$title: ${expectation%%=*} contains '$actual', expected '${expectation#*=}'"
			return; } ;;
		esac
	done
	record_pass "$title"
}
expect_refused() { # TITLE PATTERN ARGS...: expects the Dockerfile on stdin to be refused
	local title=$1 pattern=$2
	shift 2
	if ctl n1 image build --progress plain -f - "$@" >"$work_dir/out" 2>&1; then
		record_failure "$title: the Dockerfile was accepted"
		return
	fi
	if grep -qE "$pattern" "$work_dir/out"; then
		record_pass "$title"
	else
		record_failure "$title: unexpected output: $(tail -n 1 "$work_dir/out")"
	fi
}

ctx=$work_dir/ctx
mkdir -p "$ctx/src/deep" "$ctx/node_modules/x" "$work_dir/other" "$work_dir/web" "$work_dir/base"
make_base_rootfs "$work_dir/root"
tar -C "$work_dir/root" -cf "$work_dir/base/rootfs.tar" .
printf 'FROM scratch\nADD rootfs.tar /\nENV PATH=/bin\n' >"$work_dir/base/Dockerfile"
echo one >"$ctx/src/1.txt"
echo two >"$ctx/src/deep/2.txt"
echo log >"$ctx/src/3.log"
echo keep >"$ctx/src/keep.log"
echo x >"$ctx/node_modules/x/y"
printf '**/*.log\n!src/keep.log\nnode_modules\n' >"$ctx/.dockerignore"
echo from-other >"$work_dir/other/f"
echo fetched >"$work_dir/web/file.txt"
tar -C "$work_dir/web" -czf "$work_dir/web/file.tgz" file.txt
checksum=$(sha256sum <"$work_dir/web/file.txt" | cut -d' ' -f1)
printf secret >"$work_dir/key"

start_lab 2 1
check "a base image is built" ctl n1 image build -q -t base "$work_dir/base"
nsenter --net="/run/netns/swl-$LAB-reg" busybox httpd -f -p 192.168.77.250:8000 -h "$work_dir/web" &
background_pids+=($!)
url=http://192.168.77.250:8000

echo "== RUN --mount"
build_produces "bind: the context is readable, but is not copied into the image" out=one d/1.txt! -- "$ctx" <<'D'
FROM base
RUN --mount=type=bind,source=src,target=/d cat /d/1.txt > /out; ! touch /d/1.txt
D
build_produces "bind: an rw mount is writable" out=changed -- "$ctx" <<'D'
FROM base
RUN --mount=type=bind,source=src,target=/d,rw echo changed > /d/1.txt && cat /d/1.txt > /out
D
build_produces "bind: later steps do not see changes made through an rw mount" out=one -- "$ctx" <<'D'
FROM base
RUN --mount=type=bind,source=src,target=/d,rw echo six > /d/1.txt
RUN --mount=type=bind,source=src,target=/d cat /d/1.txt > /out
D
build_produces "bind: the source can be a stage" out=made -- "$ctx" <<'D'
FROM base AS maker
RUN echo made > /m
FROM base
RUN --mount=type=bind,from=maker,source=/m,target=/n cat /n > /out
D
build_produces "tmpfs: its files stay out of the image" out=4096 t/x! -- "$ctx" <<'D'
FROM base
RUN --mount=type=tmpfs,target=/t,size=1m head -c 4096 /dev/zero > /t/x; wc -c < /t/x > /out
D
build_produces "tmpfs: the size limit is enforced" out=full -- "$ctx" <<'D'
FROM base
RUN --mount=type=tmpfs,target=/t,size=64k head -c 1000000 /dev/zero > /t/x || echo full > /out
D
build_produces "secret: the file has the requested mode and owner" "out=secret 400 7" run/secrets/key! -- --secret "id=key,src=$work_dir/key" "$ctx" <<'D'
FROM base
RUN --mount=type=secret,id=key,mode=0400,uid=7 echo $(cat /run/secrets/key) $(stat -c '%a %u' /run/secrets/key) > /out
D
build_produces "secret: the value can be passed as a variable" out=6 -- --secret "id=key,src=$work_dir/key" "$ctx" <<'D'
FROM base
RUN --mount=type=secret,id=key,env=KEY printf %s "$KEY" | wc -c > /out
D
head -c 100000 /dev/zero >"$work_dir/zeros"
printf '******' >"$work_dir/stars"
build_produces "secret: NUL bytes and asterisks are accepted" out=done -- --secret "id=zeros,src=$work_dir/zeros" --secret "id=stars,src=$work_dir/stars" "$ctx" <<'D'
FROM base
RUN --mount=type=secret,id=zeros,env=ZEROS --mount=type=secret,id=stars cat /run/secrets/stars; echo done > /out
D
build_produces "cache: a build writes to a cache" out=1 -- "$ctx" <<'D'
FROM base
RUN --mount=type=cache,target=/c,id=kept echo first >> /c/log; wc -l < /c/log > /out
D
build_produces "cache: the next build sees what was written" out=2 c/log! -- "$ctx" <<'D'
FROM base
RUN --mount=type=cache,target=/c,id=kept echo second >> /c/log; wc -l < /c/log > /out
D
build_produces "cache: one ID can be mounted at two paths" out=x -- "$ctx" <<'D'
FROM base
RUN --mount=type=cache,id=twice,sharing=locked,target=/c --mount=type=cache,id=twice,target=/d touch /c/x && ls /d > /out
D
# The build that hold_cache starts creates a marker file, "in", in its cache. This prints the file's path, or fails.
find_marker_file() { ls /var/lib/swarm-lab/"$LAB"/n1/images/cache/*/in; }
# hold_cache SHARING: starts a build that mounts a cache in the given sharing mode. The build holds the cache until a
# file named "go" appears in it, and fails if that takes more than 300 s. Sets $holder_pid to the build command's pid.
hold_cache() {
	ctl n1 image build --no-cache --progress plain -f - "$work_dir/other" >"$work_dir/hold.log" 2>&1 <<D &
FROM base
RUN --mount=type=cache,id=test-$1,sharing=$1,target=/c touch /c/in; i=0; until [ -e /c/go ] || [ \$i = 3000 ]; do sleep 0.1; i=\$((i + 1)); done; rm /c/in /c/go
D
	holder_pid=$!
	check "a build holds a $1 cache" within 20 find_marker_file
}
hold_cache shared
build_produces "cache: two builds use a shared cache at once" out=in -- "$ctx" <<'D'
FROM base
RUN --mount=type=cache,id=test-shared,target=/c ls /c > /out; touch /c/go
D
check "the build that held the cache succeeds" wait $holder_pid
hold_cache private
build_produces "cache: a second build gets its own private cache" out= -- "$ctx" <<'D'
FROM base
RUN --mount=type=cache,id=test-private,sharing=private,target=/c ls /c > /out; touch /c/other
D
touch "$(dirname "$(find_marker_file)")/go"
check "the build that held the cache succeeds" wait $holder_pid
hold_cache locked
ctl n1 image build --progress plain -f - "$ctx" >"$work_dir/second.log" 2>&1 <<'D' &
FROM base
RUN --mount=type=cache,id=test-locked,sharing=locked,target=/c [ -z "$(ls /c)" ]
D
second_pid=$!
check "cache: a second build waits for a locked cache, and says so" \
	within 60 grep -q 'waiting for the cache named test-locked' "$work_dir/second.log"
touch "$(dirname "$(find_marker_file)")/go"
check "the build that held the cache succeeds" wait $holder_pid
check "the waiting build then succeeds" wait $second_pid
hold_cache locked
"$lab_script" ctl n1 image build --progress plain -f - "$ctx" >"$work_dir/waiter.log" 2>&1 <<'D' &
FROM base
RUN --mount=type=cache,id=test-locked,sharing=locked,target=/c echo never
D
waiter_pid=$!
check "another build waits for the cache" \
	within 60 grep -q 'waiting for the cache named test-locked' "$work_dir/waiter.log"
kill -TERM $(ps -o pid= --ppid $waiter_pid)
check "a waiting build can be canceled" within 30 grep -q canceled "$work_dir/waiter.log"
touch "$(dirname "$(find_marker_file)")/go"
check "the build that held the cache succeeds" wait $holder_pid
build_produces "several mounts work together for a non-root user" "out=one 6 9" -- --secret "id=key,src=$work_dir/key" "$ctx" <<'D'
FROM base
RUN mkdir -m 777 /o
USER 9
RUN --mount=type=bind,source=src/1.txt,target=/b --mount=type=secret,id=key,target=/s,mode=0444 --mount=type=tmpfs,target=/t echo $(cat /b) $(wc -c < /s) $(id -u) > /o/out
USER 0
RUN mv /o/out /out && rmdir /o
D
expect_refused "a required ssh mount needs an agent" 'add default to .*build.ssh' "$ctx" <<'D'
FROM base
RUN --mount=type=ssh,required true
D

echo "== ADD"
build_produces "a URL is downloaded" a=fetched b/file.txt=fetched -- "$ctx" <<D
FROM base
ADD $url/file.txt /a
ADD $url/file.txt /b/
D
build_produces "a correct checksum is accepted" a=fetched -- "$ctx" <<D
FROM base
ADD --checksum=sha256:$checksum $url/file.txt /a
D
expect_refused "a wrong checksum is refused" "is sha256:$checksum, not" "$ctx" <<D
FROM base
ADD --checksum=sha256:$(printf '0%.0s' $(seq 64)) $url/file.txt /a
D
expect_refused "a URL that returns 404 is an error" '404' "$ctx" <<D
FROM base
ADD $url/nosuch /a
D
expect_refused "an unreachable server is an error" 'refused|connect' "$ctx" <<D
FROM base
ADD http://192.168.77.250:9/x /a
D
cp "$work_dir/web/file.tgz" "$ctx/"
build_produces "an archive from the context is unpacked, but one from a URL is not" a/file.txt=fetched -- "$ctx" <<D
FROM base
ADD file.tgz /a/
ADD $url/file.tgz /b/
RUN test -f /b/file.tgz
D
rm "$ctx/file.tgz"

echo "== COPY"
build_produces "ignored files are not copied" x/src/1.txt=one x/src/keep.log=keep x/src/3.log! x/node_modules! -- "$ctx" <<'D'
FROM base
COPY . /x/
D
build_produces "--exclude skips files" x/1.txt=one x/keep.log! x/deep/2.txt=two -- "$ctx" <<'D'
FROM base
COPY --exclude=*.log src /x/
D
build_produces "--parents keeps the whole source path, or only the part after /./" \
	x/deep/2.txt=two y/src/deep/2.txt=two -- "$ctx" <<'D'
FROM base
COPY --parents src/./deep/2.txt /x/
COPY --parents src/deep/*.txt /y/
D
build_produces "--chown and --chmod work with and without --link" "out=741 7:8 640 1:1 750 0:0 640 0:0" -- "$ctx" <<'D'
FROM base
COPY --link --chown=7:8 --chmod=741 src/1.txt /l/1
COPY --chown=daemon:daemon --chmod=0640 src/1.txt /l/2
COPY --chmod=u=rwX,g=rX,o= src /l/3
RUN echo $(stat -c '%a %u:%g' /l/1 /l/2 /l/3/deep /l/3/1.txt) > /out
D
build_produces "--from accepts an image, a stage number or a named context" a/passwd=1 b=numbered c=from-other -- --build-context "more=$work_dir/other" "$ctx" <<'D'
FROM base
RUN echo numbered > /n && echo 1 > /p
FROM base
COPY --from=0 /n /b
COPY --from=0 /p /a/passwd
COPY --from=more f /c
COPY --from=base /etc/group /g
D
build_produces "a named context replaces an image" c=from-other -- --build-context "base=$work_dir/other" "$ctx" <<'D'
FROM scratch
COPY --from=base f /c
D
build_produces "heredocs work as files and as scripts" "a=v is 5" 'b=v is $V' c=script d=shebang -- "$ctx" <<'D'
FROM base
ENV V=5
COPY <<E <<'Q' /
v is $V
E
v is $V
Q
RUN mv /E /a && mv /Q /b
RUN <<S
set -e
echo script > /c
S
RUN <<S
#!/bin/busybox sh
echo shebang > /d
S
D

echo "== arguments, stages, configuration"
build_produces "ARG supports defaults, --build-arg, platform variables and global scope" \
	"out=def given linux/amd64 base" -- --build-arg B=given "$ctx" <<'D'
ARG NAME=base
FROM ${NAME}
ARG A=def
ARG B
ARG TARGETPLATFORM
ARG NAME
RUN echo $A $B $TARGETPLATFORM $NAME > /out
D
build_produces "variables are expanded with modifiers" "out=d set  cd abX" -- "$ctx" <<'D'
FROM base
ENV S=abcd
ENV RESULT="${U:-d} ${S:+set} ${U} ${S#ab} ab${U:-X}"
RUN echo "$RESULT" > /out
D
build_produces "SHELL and a relative WORKDIR are applied" "out=custom /a/b" -- "$ctx" <<'D'
FROM base
SHELL ["/bin/env", "WHICH_SHELL=custom", "/bin/sh", "-c"]
WORKDIR /a
WORKDIR b
RUN echo "$WHICH_SHELL $(pwd)" > /out
D
expect_refused "SHELL with -e stops at the first failure" 'exit code: 1' "$ctx" <<'D'
FROM base
SHELL ["/bin/sh", "-ec"]
RUN false; true
D
ctl n1 image build -q -t parent -f - "$ctx" >/dev/null <<'D'
FROM base
ONBUILD COPY src/1.txt /from-child
ONBUILD RUN echo triggered > /ran
D
build_produces "ONBUILD triggers run in a child image" from-child=one ran=triggered -- "$ctx" <<'D'
FROM parent
RUN test -f /ran
D
build_produces "ONBUILD triggers do not run in a grandchild image" ran! -- "$ctx" <<'D'
FROM parent AS child
RUN rm /ran /from-child
FROM child
RUN true
D
build_produces "--target skips the later stages" out=first -- --target one "$ctx" <<'D'
FROM base AS one
RUN echo first > /out
FROM one
RUN exit 1
D
build_produces "a stage can be based on another stage" out=12 -- "$ctx" <<'D'
FROM base AS one
RUN printf 1 > /out
FROM one AS two
RUN printf 2 >> /out
FROM two
D
check "an image is built with LABEL, EXPOSE, USER and similar instructions" \
	sh -c "printf '%s\n' 'FROM base' 'LABEL a=b \"c d\"=e' 'EXPOSE 80 53/udp' 'STOPSIGNAL 9' 'USER 5:6' \
	'WORKDIR /w' 'VOLUME [\"/v\"]' 'HEALTHCHECK --interval=7s --retries=4 CMD test -f /w' \
	'ENTRYPOINT [\"sleep\"]' 'CMD [\"100000\"]' | '$lab_script' ctl n1 image build -q -t conf --label x=y -"
check "the configuration has the expected values" \
	output_is '{"User":"5:6","ExposedPorts":{"53/udp":{},"80/tcp":{}},"Labels":{"a":"b","c d":"e","x":"y"},"StopSignal":"9","Healthcheck":{"Test":["CMD-SHELL","test -f /w"],"Interval":7000000000,"Retries":4}}' \
	sh -c "'$lab_script' ctl n1 image inspect conf | jq -c '.[0].Config | { User, ExposedPorts, Labels, StopSignal, Healthcheck }'"
build_produces "SOURCE_DATE_EPOCH sets the modification times" "out=1000000000" -- --build-arg SOURCE_DATE_EPOCH=1000000000 "$ctx" <<'D'
FROM base AS one
RUN touch /f
FROM base
COPY --from=one /f /f
RUN stat -c %Y /f > /out
D

echo "== large and unusual contexts"
mkdir -p "$run_dir/many/a" # on tmpfs, so that only the builder uses the disk
(cd "$run_dir/many/a" && seq -f '%06g' 70000 | xargs touch)
build_produces "70,000 identical files are copied" out=70000 -- "$run_dir/many" <<'D'
FROM base
COPY a /a
RUN ls /a | wc -l > /out && rm -r /a
D
rm -r "$run_dir/many"
mkdir "$run_dir/many"
python3 -c 'import os, sys
for i in range(200000):
	with open(f"{sys.argv[1]}/{i}", "w") as f: f.write(str(i))' "$run_dir/many"
# Counts how often the agent has lost its session with the manager.
count_lost_sessions() { grep -c '"detached"' "$run_dir/n1/agent.log"; }
lost_sessions_before=$(count_lost_sessions)
build_produces "200,000 different files are accepted" out=accepted -- "$run_dir/many" <<'D'
FROM base
RUN --mount=target=/many echo accepted > /out
D
check "the agent kept its session during the build" output_is "$lost_sessions_before" count_lost_sessions
rm -r "$run_dir/many"
mkdir -p "$work_dir/odd"
mkfifo "$work_dir/odd/fifo"
mknod "$work_dir/odd/device" c 1 3
python3 -c 'import socket, sys; socket.socket(socket.AF_UNIX).bind(sys.argv[1])' "$work_dir/odd/socket"
touch "$work_dir/odd/new
line" "$work_dir/odd/ü and space" "$work_dir/odd/"$'\xff\xfe'
ln -s nowhere "$work_dir/odd/dangling"
build_produces "unusual names and dangling links are copied, but special files are not" \
	out=4 x/fifo! x/device! x/socket! -- "$work_dir/odd" <<'D'
FROM base
COPY . /x
RUN find /x -mindepth 1 -print0 | tr -dc '\0' | wc -c > /out
D
if grep -q '^skipped 3 sockets, pipes or devices in the context' "$work_dir/out"; then
	record_pass "the skipped special files are reported"
else
	record_failure "the skipped special files are not reported"
fi
truncate -s 3G "$work_dir/odd/sparse"
rm "$work_dir/odd/fifo" "$work_dir/odd/device" "$work_dir/odd/socket"
build_produces "a 3 GiB sparse file is copied" out=3221225472 -- "$work_dir/odd" <<'D'
FROM base AS big
COPY sparse /s
RUN stat -c %s /s > /out
FROM base
COPY --from=big /out /out
D
truncate -s 100G "$work_dir/odd/sparse"
expect_refused "a 100 GiB file is refused before it is read" \
	'more than 64 GiB .* sparse \(102400 MiB\).*dockerignore' "$work_dir/odd" <<'D'
FROM base
COPY sparse /s
D
rm "$work_dir/odd/sparse"
make_nested_dirs() { # DIR NAME N: creates N nested directories with that name
	mkdir -p "$1"
	python3 -c 'import os, sys
os.chdir(sys.argv[1])
for _ in range(int(sys.argv[3])): os.mkdir(sys.argv[2]); os.chdir(sys.argv[2])' "$@"
}
make_nested_dirs "$work_dir/long" "$(printf 'x%.0s' {1..200})" 25
expect_refused "paths longer than the kernel allows are refused" \
	'the path is [0-9]+ bytes long, but the limit is 4095.*dockerignore' "$work_dir/long" <<'D'
FROM base
COPY . /x
D
make_nested_dirs "$work_dir/deep" d 600
expect_refused "directories nested 600 deep are refused" 'nested too deeply' "$work_dir/deep" <<'D'
FROM base
COPY . /x
D
rm -r "$work_dir/deep" "$work_dir/long"
make_nested_dirs "$work_dir/deep" d 450
build_produces "directories nested 450 deep are accepted" out=450 -- "$work_dir/deep" <<'D'
FROM base
COPY . /x
RUN find /x/d -type d | wc -l > /out && rm -r /x
D

finish_test
