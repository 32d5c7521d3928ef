#!/bin/bash
# Test: functional, 60 s
# Which image a project runs after a tag has moved in the registry or on the node, and what image updaters and
# clean-up scripts can do to it.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-tags}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/api/lib.sh
. "$integration_dir/api/lib.sh"
mkdir "$work_dir/shop" && cd "$work_dir/shop" || exit
export SWARM_MONITOR=0s

image=192.168.77.250:5000/shop
write_project() { # IMAGE
	cat >compose.yml <<YML
services:
  web: {image: "$1", pull_policy: missing, init: true, restart: always, command: sleep 1d, network_mode: none}
YML
}
publish() { # VERSION: pushes it under its own tag and as "latest", and leaves no copy on the node
	printf 'FROM busybox\nENV VERSION=%s\n' "$1" >Dockerfile &&
		ctl n1 image build -t "$image:$1" -t "$image:latest" . &&
		ctl n1 image push "$image:$1" && ctl n1 image push "$image:latest" &&
		ctl n1 image rm "$image:$1" "$image:latest"
}
up() { laptop up -d --timeout 90s "$@"; }
compose_up() { laptop docker-compose up -d --wait "$@"; }
runs() { output_is "$1" docker_cli exec shop-web-1 sh -c "echo \$VERSION"; } # VERSION
start_lab 1 1

echo "== a tag moves in the registry"
write_project "$image"
check "the first version is published" publish 1
check "and deployed" up
check "the second is published" publish 2
check "up names the newer image" output_matches 'add "--pull always web"' up
check "and leaves it alone" runs 1
check "--pull always gets it" up --pull always
check "so it runs" runs 2

echo "== a tag moves on the node"
for version in 1 2; do check "version $version is pulled" docker_cli pull "$image:$version"; done
check "a script rolls back by the tag" docker_cli tag "$image:1" "$image:latest"
check "docker-compose deploys" compose_up
check "the older version" runs 1
check "the project is taken down" laptop down
check "and comes back" compose_up
check "with the image that has the tag here" runs 1

echo "== a task fetches an older digest"
old_digest=$(docker_cli inspect -f '{{index .RepoDigests 0}}' "$image:1")
check "the registry's version is deployed" compose_up --pull always
check "and runs" runs 2
check "it is pulled" docker_cli pull "$image:latest"
check "the older image is removed" within 20 docker_cli rmi -f "$(docker_cli inspect -f '{{.Id}}' "$image:1")"
check "another service is pinned to it" ctl n1 service create --name old --init "$image:latest@${old_digest#*@}" sleep 1d
check "and has fetched it" within 20 has_running_tasks n1 old 1
check "docker-compose deploys" compose_up
check "and keeps the newer version" runs 2
check "which still has the node's tag" output_matches VERSION=2 docker_cli inspect "$image:latest"
check "the other service is removed" ctl n1 service rm old
check "the older image gets its name back" docker_cli pull "$image:1"

echo "== a tag is removed"
check "it is given to the older version" docker_cli tag "$image:1" "$image:latest"
check "and removed" docker_cli rmi "$image:latest"
check "the project is taken down" laptop down
check "and comes back" compose_up
check "with the registry's version" runs 2

echo "== pull leaves an image alone whose tag only a deploy has looked up"
write_project "$image:stable"
publish_stable() { # VERSION: the node never sees this tag, so only a deploy can tell what it means
	publish "$1" && nsenter --net="/run/netns/swl-$LAB-reg" skopeo copy -q --src-tls-verify=false \
		--dest-tls-verify=false "docker://$image:$1" "docker://$image:stable"
}
check "a version is published" publish_stable 3
check "the node has it under another tag, so its task pulls nothing" docker_cli pull "$image:3"
check "and deployed" compose_up
check "the tag moves" publish_stable 4
check "pull skips it" output_matches 'Skipped Image is already present locally' laptop docker-compose pull
check "docker-compose deploys" compose_up
check "the same version" runs 3
check "--policy always pulls" laptop docker-compose pull --policy always
check "the next deploy" compose_up
check "has the newer one" runs 4

echo "== a tag that no registry has"
write_project shop:live
for version in 2 1; do
	docker_cli tag "$image:$version" shop:live
	check "swarmctl deploys a tag that no registry has" output_lacks warning up
	check "as version $version" runs "$version"
done

echo "== an image updater"
check "its signal is accepted" docker_cli kill -s TERM shop-web-1
check "its removal is refused" fails_with 'is started again' docker_cli rm -f shop-web-1
check "and the service runs" within 20 runs 1

echo "== a clean-up script"
check "force takes the names of a running container's image" docker_cli rmi -f shop:live "$image:1"
check "but does not remove it by its ID" \
	fails_with 'cannot be forced' docker_cli rmi -f "$(docker_cli inspect -f '{{.Image}}' shop-web-1)"
check "the container can still restart" docker_cli restart shop-web-1
check "from that image" within 20 runs 1

cd /
finish_test
