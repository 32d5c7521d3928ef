#!/bin/bash
# Test: functional, 30 s
# On one node: which volumes outlive a container, who may write to them, and when a container's files are reset.
set -uo pipefail
LAB=${LAB:-keptdata}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/api/lib.sh
. "$integration_dir/api/lib.sh"

volumes=/var/lib/swarm-lab/$LAB/n1/volumes
create() { ctl n1 service create -q --init --update-monitor 0s --name "$@"; } # NAME ARG...
inside() { docker_cli exec "$(docker_cli ps -q -f "label=com.docker.swarm.service.name=$1")" "${@:2}"; } # SERVICE COMMAND...
source_of() { docker_cli inspect -f '{{range .Mounts}}{{.Source}}{{end}}' "$1"; } # CONTAINER

# Loads the image "repeats": busybox, then the layers a, b and a again.
load_repeating_image() (
	cd "$work_dir" && mkdir image && cd image || exit
	docker_cli save busybox | tar x || exit
	for layer in a b; do echo "$layer" >top && tar cf "$layer.tar" top; done
	a=sha256:$(sha256sum a.tar | cut -c-64) b=sha256:$(sha256sum b.tar | cut -c-64)
	jq "del(.history) | .rootfs.diff_ids += [\"$a\", \"$b\", \"$a\"]" "$(jq -r '.[0].Config' manifest.json)" >config
	jq '[{Config: "config", RepoTags: ["repeats:latest"], Layers: (.[0].Layers + ["a.tar", "b.tar", "a.tar"])}]' \
		manifest.json >new && mv new manifest.json && rm -f index.json oci-layout
	tar c -- * | docker_cli load
)

deploy_writer() { # SERVICE
	cat >"$work_dir/stack.yml" <<-YML
		services:
		  $1:
		    image: busybox
		    command: sh -c 'trap "sleep 2; echo stop >>/v/log; exit" TERM; echo start >>/v/log; sleep 9999 & wait'
		    volumes: ["log:/v"]
		    deploy: { update_config: { monitor: 0s } }
		volumes: { log: {} }
	YML
	ctl n1 stack deploy --prune -c "$work_dir/stack.yml" s
}

start_lab 1 1
echo "== a repeated layer"
check "busybox is pulled" docker_cli pull busybox
check "the image is loaded" load_repeating_image
check "the topmost copy of the layer counts" output_is a docker_cli run --rm repeats cat /top
mkdir "$work_dir/context"
printf 'FROM repeats\nRUN grep a /top\nVOLUME /data\n' >"$work_dir/context/Dockerfile"
check "an image is built on it" docker_cli build -t db "$work_dir/context"

echo "== docker rm"
check "a container runs with --rm" docker_cli run --rm db touch /data/row
check "its volume is removed" within 30 output_is "" ls "$volumes"
for name in kept dropped; do check "container $name writes" docker_cli run --name "$name" db touch /data/row; done
kept=$(source_of kept) dropped=$(source_of dropped)
check "inspect names the image's volume" test -e "$dropped/row"
check "rm succeeds" docker_cli rm kept
check "it keeps the volume" test -e "$kept/row"
check "rm -v succeeds" docker_cli rm -v dropped
check "it removes the volume" test ! -e "$dropped"
check "a target may end with a slash" docker_cli run --rm -v named:/data/ db touch /data/row
check "the data is in the named volume" test -e "$volumes/named/_data/row"

echo "== a slot's volumes"
check "a service is created" create db db sleep 9999
check "it writes" inside db touch /data/slot-row
check "it is told to keep its volumes" ctl n1 service update -q --label-add swarm.anonymous-volumes=keep db
for round in 1 2; do
	check "update $round" ctl n1 service update -q --force db
	check "the data is still there" inside db test -e /data/slot-row
done
check "the service is removed" ctl n1 service rm db
check "its containers are gone" within 30 output_is "" docker_cli ps -aq
check "its data is not" test -e "$volumes"/anon-*/_data/slot-row

echo "== a renamed service"
check "the first writer starts" deploy_writer old
check "it has written" within 30 test -s "$volumes/s_log/_data/log"
check "the second replaces it" deploy_writer new
check "they took turns" within 30 output_is "start stop start" xargs -a "$volumes/s_log/_data/log"

echo "== leftovers"
deploy_keeper() { # SERVICE VOLUME OPTION...
	cat >"$work_dir/left.yml" <<-YML
		services:
		  $1:
		    image: busybox
		    init: true
		    command: sh -c 'echo row >>/v/rows; exec sleep 9999'
		    volumes: ["$2:/v"]
		    deploy: { update_config: { monitor: 0s } }
		volumes: { $2: {} }
	YML
	ctl n1 stack deploy --prune -c "$work_dir/left.yml" "${@:3}" left
}
delete_as_printed() { # VOLUME
	local words
	read -ra words < <(ctl n1 stack data left 2>&1 | grep -oE "volume rm $1( .*|$)") && ctl n1 "${words[@]}"
}
check "a service writes" deploy_keeper db va
check "its data is carried" deploy_keeper db vb --carry left_va
check "the copy in use is not deleted" fails_with "that tasks use" ctl n1 volume rm left_vb --node n1
check "it is carried again" deploy_keeper db vc --carry left_vb
for volume in left_va left_vb; do
	check "the printed command deletes $volume" delete_as_printed "$volume"
	check "its files are gone" test ! -e "$volumes/$volume"
	check "it is no longer listed" within 10 output_lacks "$volume" ctl n1 stack data left
done
check "service and volume are renamed" deploy_keeper store vd --carry left_vc
check "the old volume is listed, and deleted" within 20 delete_as_printed left_vc
check "the data in use is whole" within 10 output_is "row row row row" xargs -a "$volumes/left_vd/_data/rows"

echo "== a stale pid file"
check "a server starts" create web --restart-delay 100ms db \
	sh -c 'mkdir /pid || exit 1; echo up | tee -a /data/runs; exec sleep 9999'
check "it has written" within 30 inside web test -s /data/runs
container=$(docker_cli ps -q -f name=web)
check "it crashes" docker_cli kill "$container"
check "the same task returns with its volume" within 30 output_is $'up\nup' docker_cli exec "$container" cat /data/runs
check "its log is kept" output_matches "File exists" docker_cli logs "$container"
check "an event reports the reset" within 30 output_matches "reset.*web.1" ctl n1 events --since 1h --until now

echo "== long options"
long=o=$(printf '%017000d' 0)
check "a volume is refused" fails_with "at most 16384" ctl n1 volume create -o type=tmpfs -o "$long" big
check "a service is refused" fails_with "at most 16384" create big --mount "src=big,dst=/v,volume-opt=$long" db
finish_test
