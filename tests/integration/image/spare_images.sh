#!/bin/bash
# Test: functional, 80 s
# Recovery needs no registry. A project's images reach a second node and the standby from other nodes, an expired login
# is noticed, and with the registry gone and a node dead, every service runs again, the promoted database included.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-spares}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
export DOCKER_CONFIG=$work_dir/docker
registry=192.168.77.250:5100
export SWARM_AGENT_OPTIONS="--insecure-registry $registry"
export SWARM_AGENT_ENV="SWARM_LOGIN_ROUND_MS=50" # a login is tried every 3 s

mock() { on_node n1 curl -sf --noproxy '*' "http://$registry/test/$1"; } # PATH
login() { ctl n1 login -u "$1" -p "$1-secret" "$registry"; }             # USER
publish() { # NAME:TAG: pushes an image whose file /name says which it is, and removes it from the node
	local image=$registry/ann/$1
	echo "$1" >"$work_dir/context/name"
	ctl n1 image build -q -t "$image" "$work_dir/context" && ctl n1 image push "$image" && ctl n1 image rm -f "$image"
}
publish_all() { for name; do publish "$name" || return; done; }
write_project() { # API-TAG
	cat >compose.yml <<YML
x-app: &app {command: sleep 1d, restart: always, stop_signal: KILL, deploy: {placement: {constraints: [node.role == worker]}}}
services:
  db: {<<: *app, image: $registry/ann/db:1, volumes: ["data:/data"]}
  api:
    <<: *app
    image: $registry/ann/api:$1
    pull_policy: always
    pre_start: [{image: $registry/ann/hook:1, command: "true"}]
  side: {image: $registry/ann/side:1, command: sleep 1d, stop_signal: KILL, network_mode: "service:api"}
volumes:
  data: {x-standby: {every: 1s}}
YML
}
up() { ctl n1 up -d --with-registry-auth; }
holders() { # NAME: lists the live nodes that have an image of that repository
	local node
	for node in ${live_nodes:-n1 n2 n3 n4}; do
		! ctl "$node" image ls --format '{{.Repository}}' | grep -q "/ann/$1\$" || echo "$node"
	done | xargs
}
all_are_held_by() { for name in "${@:2}"; do output_is "$1" holders "$name" || return; done; } # NODES NAME...
has_n_images() { output_is "$3" eval "ctl $1 image ls --format '{{.Repository}}' | grep -c /ann/$2"; } # NODE NAME COUNT
all_run_on() { # NODE SERVICE...
	for service in "${@:2}"; do
		output_is "$1" nodes_of_service "$service" && has_running_tasks n1 "$service" 1 || return
	done
}
set_availability() { ctl n1 node update --availability "$1" "${@:2}" >/dev/null; }
status() { despite_alerts ctl n1 status | tr -s ' \n' ' '; }

start_lab 4 1
nsenter --net="/run/netns/swl-$LAB-reg" python3 "$integration_dir/image/hosted_registry.py" 192.168.77.250 5100 ecr storage &
registry_pid=$!
background_pids+=("$registry_pid")
within 30 mock received || exit 1
mkdir "$work_dir"/{context,shop,blog}
printf 'FROM busybox\nCOPY name /\n' >"$work_dir/context/Dockerfile"
login ann >/dev/null
check "the images are pushed" publish_all db:1 api:1 api:2 hook:1 side:1 blog:1

echo "== spare copies"
set_availability drain n3
set_availability drain n4
cd "$work_dir/blog" || exit 1
cat >compose.yml <<YML
services:
  web:
    image: $registry/ann/blog:1
    command: sleep 1d
    stop_signal: KILL
    deploy: {placement: {constraints: [node.role == worker, node.hostname != n3]}}
YML
check "a neighbor is deployed" up
cd "$work_dir/shop" || exit 1
write_project 1
check "the project is deployed" up
check "all of it runs on n2" all_run_on n2 shop_db shop_api shop_side blog_web
check "no node that the constraints exclude gets an image" all_are_held_by n2 db api hook side blog
n_downloads=$(mock downloads)
set_availability active n3
check "a second node gets the images, the hook's and the sidecar's too" within 20 all_are_held_by "n2 n3" db api hook side
check "but not the neighbor's, which may not run there" output_is n2 holders blog
set_availability active n4
check "that one goes to a node that suits it" within 20 output_is "n2 n4" holders blog
check "the copies cost the registry no download" output_is "$n_downloads" mock downloads
check "a prune of all nodes leaves them" eval 'laptop image prune --all && all_are_held_by "n2 n3" db api hook side'

echo "== an update and a rollback"
set_availability pause n3
set_availability pause n4
write_project 2
check "the project is updated" up
check "the new image gets a spare" within 20 eval 'has_n_images n3 api 2 || has_n_images n4 api 1'
check "it is rolled back" ctl n1 stack rollback shop
check "all of it still runs on n2" all_run_on n2 shop_db shop_api shop_side blog_web
set_availability active n3
set_availability active n4

echo "== the login"
mock fault/limit
check "a registry that is away is no verdict" throughout 4 output_lacks "login" status
mock fault/none
mock expire/ann
check "an expired login is a notice" within 20 output_matches \
	"shop_db.* has a registry login that no longer works.*$registry.*401.*--with-registry-auth.*credential-helper" status
check "the neighbor's too" within 20 output_matches "blog_web.* has a registry login that no longer works" status
login bob >/dev/null
write_project 1
check "the project is deployed with a new login" up
check "that ends its notices" within 20 output_lacks "shop_[a-z]+[^.]* has a registry login" status
check "the neighbor's login is still the old one" output_matches "blog_web.* has a registry login" status

echo "== the registry is gone, and a node dies"
ctl n1 exec shop_db sh -c 'echo kept >/data/note'
check "the standby has the last write" within 20 test -s "/var/lib/swarm-lab/$LAB/n3/volumes/.mirrors/shop_data/_data/note"
check "no trial has downloaded anything" eval 'n_downloads=$(mock downloads); throughout 3 output_is "$n_downloads" mock downloads'
kill "$registry_pid"
"$lab_script" kill n2 all
live_nodes="n1 n3 n4"
check "the node is down" within 30 node_is n2 down
check "the standby is promoted" ctl n1 volume promote --yes shop_data
check "the database runs there" within 20 all_run_on n3 shop_db
check "with its data" output_is kept ctl n1 exec shop_db cat /data/note
check "the API runs again" within 20 has_running_tasks n1 shop_api 1
check "in the release that was rolled back to" output_is api:1 ctl n1 exec shop_api cat /name
check "so does its sidecar" within 20 output_is side:1 ctl n1 exec shop_side cat /name
check "and the neighbor" within 20 all_run_on n4 blog_web
check "the project's images are on two nodes again" within 20 all_are_held_by "n3 n4" db api hook side
check "the neighbor's notice ends with its service" eval 'ctl n1 stack rm blog && within 20 output_lacks "registry login" status'
finish_test
