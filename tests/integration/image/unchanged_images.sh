#!/bin/bash
# Test: functional, 70 s
# When a deploy keeps a service's image, and when it must not: databases, indexes, a registry that is away, and removed tags.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-kept}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/api/lib.sh
. "$integration_dir/api/lib.sh"
registry=192.168.77.250:5001
export SWARM_AGENT_OPTIONS="--insecure-registry $registry" SWARM_MONITOR=0s
mkdir "$work_dir"/{context,shop,built} && cd "$work_dir/shop" || exit

at_registry() { nsenter --net="/run/netns/swl-$LAB-reg" "$@"; }
publish() { # NAME VERSION PORT: the node never sees the tag "latest", so only a deploy can tell what it means
	local image=$registry/$LAB/$1:$2
	printf 'FROM busybox\nENV VERSION=%s\nLABEL name=%s\nEXPOSE %s\n' "$2" "$1" "$3" >../context/Dockerfile &&
		ctl n1 image build -q -t "$image" ../context && ctl n1 image push "$image" && ctl n1 image rm "$image" &&
		at_registry skopeo copy -q --src-tls-verify=false --dest-tls-verify=false "docker://${image/5001/5000}" \
			"docker://${registry/5001/5000}/$LAB/$1:latest"
}
publish_all() { publish db "$1" 5432 && publish cache "$1" 6379 && publish web "$1" 80; } # VERSION
publish_index() { # NOTE: makes web:index an index of web:latest, with that annotation
	local url=http://192.168.77.250:5000/v2/$LAB/web/manifests type=application/vnd.oci.image
	at_registry curl -sf --noproxy '*' -H "Accept: $type.manifest.v1+json" -o ../manifest "$url/latest" &&
		at_registry curl -sf --noproxy '*' -X PUT -H "Content-Type: $type.index.v1+json" "$url/index" -d @- <<JSON
{"schemaVersion": 2, "mediaType": "$type.index.v1+json", "annotations": {"note": "$1"}, "manifests": [
 {"mediaType": "$type.manifest.v1+json", "digest": "sha256:$(sha256sum <../manifest | cut -c-64)",
  "size": $(wc -c <../manifest), "platform": {"os": "linux", "architecture": "$(dpkg --print-architecture)"}}]}
JSON
}
write_project() { # WEB-TAG [FIRST-LINE]
	cat >compose.yml <<YML
${2:-}
x-app: &app {stop_signal: KILL, command: [sh, -c, "echo row >>/data/rows; exec sleep 1d"]}
services:
  db: {<<: *app, image: $registry/$LAB/db, volumes: ["rows:/data"]}
  cache: {<<: *app, image: $registry/$LAB/cache, volumes: ["unused:/data"], command: sleep 1d}
  web: {<<: *app, image: "$registry/$LAB/web:$1", volumes: ["uploads:/data"], environment: [EDIT]}
volumes: {rows: , unused: , uploads: }
YML
}
up() { laptop up -d --timeout 90s "$@"; }
deploy() { laptop stack deploy -c compose.yml "$@" old; }
versions() { for s in db cache web; do ctl n1 exec "$1_$s" sh -c 'echo $VERSION'; done | xargs; } # STACK
runs() { output_is "$1" versions "${2:-shop}"; }
remember() { "$@" >"$work_dir/said" 2>&1; }
said() { output_matches "$1" cat "$work_dir/said"; }

start_lab 2 1
nsenter --net="/run/netns/swl-$LAB-reg" python3 "$integration_dir/image/flaky_gateway.py" 192.168.77.250 5001 5000 "$work_dir/outage" &
background_pids+=($!)
check "the images are published" within 20 publish_all 1
write_project latest 'version: "3.8"'
check "a stack is deployed" deploy
write_project latest
check "and a project" up

echo "== all tags move"
check "newer images are published" publish_all 2
check "up names the database" output_matches 'shop_db keeps its image.*add "--pull always db"' up
check "which alone stays: its data is written, and web is no database" runs "1 2 2"
check "the next deploy does not say so again" output_lacks "keeps its image" up
check "the project is taken down" laptop down
check "and comes back" up
check "with the database's image" runs "1 2 2"
check "--pull always moves it" up --pull always
check "so it runs the newer one" runs "2 2 2"
write_project latest 'version: "3.8"'
check "a stack's deploy names the database too" output_matches 'old_db keeps its image.*--resolve-image always' deploy
check "and keeps it" runs "1 2 2" old
check "unless it is asked to" deploy --resolve-image always
check "follow the tags" runs "2 2 2" old
check "the stack is removed" ctl n1 stack rm old

echo "== an index changes, but not this platform's image"
write_project index
check "an index is published" publish_index first
check "and deployed" up
check "it gets another annotation" publish_index second
check "the daily check is made" ctl n1 update --image-check now
check "and finds nothing" output_lacks "newer image" ctl n1 status
check "a deploy replaces nothing" output_matches "No changes" up --pull always
check "the image itself changes" eval 'publish web 3 80 && publish_index third'
check "the check finds that" eval 'ctl n1 update --image-check now && output_matches "newer image" ctl n1 status'
check "and a deploy takes it" eval 'up && runs "2 2 3"'

echo "== the registry is away"
echo /web/manifests/index >../outage
check "a deploy exits with 3" exits_with 3 remember up
check "and names the tag" said "may have newer images: $registry/$LAB/web:index\. .*--pull missing"
check "and does not say that the stack matches" output_lacks "matches" cat ../said
EDIT=1 check "--pull missing succeeds" up --pull missing
rm ../outage
check "the managers lose their route to it" on_node n1 ip route add unreachable 192.168.77.250
EDIT=1 check "as in an air gap, a deploy succeeds" up
check "the route returns" on_node n1 ip route del unreachable 192.168.77.250

echo "== the tag of a pulled image is removed"
write_project latest
sed -i 's/^x-app: &app {/&deploy: {placement: {constraints: [node.role == manager]}}, /' compose.yml
compose_up() { laptop docker-compose up -d --wait; }
check "another project is deployed" laptop docker-compose -p blog up -d --wait web
check "its image is pulled" docker_cli pull "$registry/$LAB/web"
check "the tag moves" publish web 4 80
check "the service is stopped" laptop docker-compose -p blog stop web
check "the tag is removed" docker_cli rmi -f "$registry/$LAB/web:latest"
check "docker-compose deploys" laptop docker-compose -p blog up -d --wait web
check "the registry's image" output_is 4 ctl n1 exec blog_web sh -c 'echo $VERSION'

echo "== the tag of a built image is removed"
cd ../built || exit
printf 'FROM busybox\nCOPY v /\n' >Dockerfile
echo 'services: {web: {build: ., command: sleep 1d, stop_signal: KILL}}' >compose.yml
has_image() { output_matches built-web ctl "$1" image ls; } # NODE
rebuilds_after() { # VERSION COMMAND: once both nodes have the image
	within 20 has_image n1 && within 20 has_image n2 && echo "$1" >v && eval "$2" && compose_up &&
		output_is "$1" ctl n1 exec built_web cat /v
}
echo 1 >v
check "it is built" compose_up
check "after down" rebuilds_after 2 'laptop docker-compose down && within 20 docker_cli rmi built-web'
check "after stop" rebuilds_after 3 'laptop docker-compose stop && docker_cli rmi -f built-web'
check "while it runs" rebuilds_after 4 'docker_cli rmi -f built-web'
cd /
finish_test
