#!/bin/bash
# Test: functional, 80 s
# Uses a simulated laptop to deploy, inspect and remove a stack. The laptop has only swarmctl and a context, which holds
# the managers' addresses and an operator's credentials.
set -uo pipefail
LAB=${LAB:-laptop}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

# Run the programs from a directory that only root can enter. This must work even though the manager does not run as
# root.
mkdir -m 700 "$work_dir/programs"
cp "$(build_programs)"/swarm* "$work_dir/programs/"
export SWARM_BIN=$work_dir/programs
start_lab 2 1

mkdir "$work_dir/home" "$work_dir/bin"
cp "$(cat "$run_dir/bin")/swarmctl" "$work_dir/bin/"
cat >"$work_dir/stack.yml" <<'YML'
services:
  web:
    image: busybox
    command: sh -c 'echo hello from web; exec sleep 100000'
    init: true
    configs: [{ source: c, target: /c }]
    deploy: { replicas: 3 }
configs:
  c: { content: "a config" }
YML
# Runs swarmctl as if on a laptop, outside the nodes. /run and /var/lib are hidden, so swarmctl finds no local socket.
laptop_ctl() {
	nsenter --net="/run/netns/swl-$LAB" unshare --mount sh -c 'mount -t tmpfs none /run && mount -t tmpfs none /var/lib && exec "$@"' \
		sh env -i SWARM_MONITOR="$SWARM_MONITOR" HOME="$work_dir/home" PATH=/usr/bin:/bin "$work_dir/bin/swarmctl" "$@"
}
check "without a context, swarmctl explains what is missing" output_matches "context|operator|agent" laptop_ctl node ls
check "a context file is issued" ctl n1 operator create ann -o "$work_dir/ann.ctx"
check "the file is readable only by its owner" output_is 600 stat -c %a "$work_dir/ann.ctx"
check "the context is imported" laptop_ctl context import "$work_dir/ann.ctx"
check "the context is selected" laptop_ctl context use ann
check "'node ls' lists the nodes" output_matches n2 laptop_ctl node ls
check "recovering the cluster requires root on a manager" \
	output_matches "only root on a manager" laptop_ctl cluster recover --force
check "a stack is deployed" laptop_ctl stack deploy -c "$work_dir/stack.yml" shop
check "'stack ls' lists the stack" output_matches shop laptop_ctl stack ls
check "'stack services' counts the running tasks" output_matches "3/3" laptop_ctl stack services shop
check "'stack ps' lists the tasks" output_matches "shop_web.3" laptop_ctl stack ps shop
check "'service ps' lists the tasks" \
	output_is 3 \
	sh -c "true; $(declare -f laptop_ctl); LAB=$LAB work_dir=$work_dir; laptop_ctl service ps -q shop_web | wc -l"
check "'service logs' shows the output" within 10 output_matches "hello from web" laptop_ctl service logs shop_web
check "the service is scaled up" laptop_ctl service scale shop_web=4
check "'service inspect' shows the service" output_matches '"Name": "shop_web"' laptop_ctl service inspect shop_web
check "'swarmctl explain' counts the running tasks" output_matches "4 of 4 tasks running" laptop_ctl explain shop_web
echo s3cret >"$work_dir/s"
check "'secret create' succeeds" laptop_ctl secret create s "$work_dir/s"
check "the secret's value is not shown, even in base64" \
	output_lacks "s3cret|$(printf s3cret | base64)" laptop_ctl secret inspect s
check "'secret rm' succeeds" laptop_ctl secret rm s
check "'swarmctl events' shows the service" output_matches shop_web laptop_ctl events --since 10m --until now

echo "== git commits in the history"
repo=$work_dir/repo
mkdir "$repo"
in_repo() { git -C "$repo" -c user.name=Ann -c user.email=ann@example.org "$@"; }
deploy_repo() { laptop_ctl stack deploy -c "$repo/stack.yml" shop; }
newest_commit() { laptop_ctl stack history --format '{{.Commit}}' shop | sed -n 1p; }
check "a deploy from outside a repository has none" output_is "" newest_commit
sed 's/replicas: 3/replicas: 2/' "$work_dir/stack.yml" >"$repo/stack.yml"
echo '* filter=mark' >"$repo/.gitattributes"
in_repo init -q && in_repo add . && in_repo commit -qm first
first=$(in_repo rev-parse --short=12 HEAD)
check "a commit is deployed" deploy_repo
check "the history names it" output_is "$first" newest_commit
in_repo commit -q --allow-empty -m second
check "a new commit with the same files is no change" output_matches "No changes" deploy_repo
printf '#!/bin/sh\ntouch %s/ran\n' "$work_dir" >"$repo/.git/hooks/post-index-change"
chmod +x "$repo/.git/hooks/post-index-change"
for key in core.fsmonitor filter.mark.clean; do in_repo config $key "$repo/.git/hooks/post-index-change"; done
in_repo config filter.mark.required true
sed -i 's/replicas: 2/replicas: 3/' "$repo/stack.yml"
check "an edited file is deployed" deploy_repo
check "the history marks it" output_is "$(in_repo rev-parse --short=12 HEAD)-dirty" newest_commit
check "no program from the repository's configuration has run" test ! -e "$work_dir/ran"
check "the stack is rolled back" laptop_ctl stack rollback shop
check "the history names the commit that it returned to" output_is "$first" newest_commit

echo "== the nodes' images"
images_named() { laptop_ctl image ls --format '{{.Node}} {{.Repository}}' "$@"; }
for name in idle spare; do
	echo $name >"$work_dir/s"
	tar -C "$work_dir" -cf "$work_dir/$name.tar" s
	for node in n1 n2; do ctl $node image import "$work_dir/$name.tar" $name:1 >/dev/null; done
done
check "a service without tasks is created" ctl n1 service create -q --name idle --replicas 0 --no-resolve-image idle:1 true
check "all nodes are listed" output_is $'n1 spare\nn2 spare' images_named spare
check "one node is listed" output_is "n2 spare" images_named --node n2 spare
ctl n1 operator create --read-only wall -o "$work_dir/wall.ctx" >/dev/null
laptop_ctl context import "$work_dir/wall.ctx" >/dev/null
check "a read-only context may list" output_matches "spare .* n2" laptop_ctl --context wall image ls
check "but not prune" output_matches "may list images, but not prune" laptop_ctl --context wall image prune -a
check "one node is pruned" output_matches "^n2: Removed 1 image$" laptop_ctl image prune -a --node n2
check "the other keeps its image" output_is "n1 spare" images_named spare
check "the image of a service without tasks stays" output_is $'n1 idle\nn2 idle' images_named idle
check "the build caches are pruned" output_matches "^n2: Removed 0 build steps" laptop_ctl builder prune
check "the stack is removed" laptop_ctl stack rm shop
check "no containers are left" output_is 0 count_containers
"$lab_script" kill n2 all
check "a node that can't be asked fails the command" exits_with 1 laptop_ctl image prune -a
cp "$work_dir/out" "$work_dir/said"
check "it is named" output_matches "node n2 (is down|did not answer)" cat "$work_dir/said"
check "the other node is pruned" output_matches "^n1: Removed [1-9]" cat "$work_dir/said"
"$lab_script" start n2

echo "== routes take their ports from the images"
write_site() { # PORTS that the built image exposes
	cat >"$work_dir/site.yml" <<YML
services:
  pulled: { image: nginx, x-http: pulled.lan }
  built:
    build: { dockerfile_inline: "FROM busybox\nEXPOSE $1" }
    command: httpd -f -p 8000
    init: true
    x-http: built.lan
YML
}
up_site() { laptop_ctl compose -f "$work_dir/site.yml" -p site up -d "$@"; }
write_site "8000 9000"
check "a plan needs no build" output_matches "leaves out built.lan" up_site --dry-run
check "several ports are named" output_matches 'several TCP ports \(8000, 9000\).*"built.lan:8000"' not up_site
write_site "8000 53/udp"
check "one port is enough" up_site
check "it is the registry's" output_matches "pulled.lan +site_pulled +80 " laptop_ctl http ls
check "or the build's" output_matches "built.lan +site_built +8000 " laptop_ctl http ls
check "and stays" output_matches "No changes" up_site
check "an image without a port is refused" \
	output_matches "busybox.* exposes no TCP port" not laptop_ctl service create --http none.lan busybox
check "the site is removed" laptop_ctl stack rm site

echo "== the laptop is stolen"
laptop_ctl events --since 10m >"$work_dir/events" 2>&1 &
stream_pid=$!
background_pids+=("$stream_pid")
check "the laptop has an open event stream" within 10 grep -q shop_web "$work_dir/events"
check "operators are listed" output_matches ann ctl n1 operator ls
check "the operator is removed" ctl n1 operator rm ann
stream_has_ended() { ! kill -0 "$stream_pid"; }
check "the laptop's event stream is closed" within 5 stream_has_ended
check "the stolen context is refused" output_matches "revoked" laptop_ctl node ls
check "a new context with the same name is issued" ctl n1 operator create ann -o "$work_dir/ann2.ctx"
check "the stolen context is still refused" output_matches "revoked" laptop_ctl node ls
check "the new context is imported" laptop_ctl context import --name new "$work_dir/ann2.ctx"
check "the new context works" output_matches n2 laptop_ctl --context new node ls

echo "== a new manager"
known_managers() { laptop node ls >/dev/null && grep -rhoE '192\.168\.77\.[0-9]+:2377' "$run_dir/laptop" | sort -u; }
check "the context has only the first manager" output_is 192.168.77.1:2377 known_managers
check "n2 is promoted" within 30 laptop node promote n2
check "the context learns of it" within 30 output_matches 192.168.77.2:2377 known_managers
finish_test
