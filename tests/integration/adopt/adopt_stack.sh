#!/bin/bash
# Test: functional, 210 s
# Moves a stack from a real Docker swarm of three nodes into the cluster and back, while a client writes to it.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-adstack}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/adopt/lib.sh
. "$integration_dir/adopt/lib.sh"

ask_all() { local node; for node in n1 n2 n3; do ask_shop "$node" "$@" || echo "$node does not answer"; done | sort -u; } # [QUERY]
check_shop() { # GREETING WHEN
	check "every node greets $2" within 60 output_is "$1 for \$5" ask_all
	check "the binary secret has its content, owner and mode" output_is "33 400 $(sha256sum <"$work_dir/key")" ask_all key
	check_orders "$2"
	check "there is one copy of the data, on n3" output_matches '^[^ ]*/n3/[^ ]* $' eval 'list_copies orders | tr "\n" " "'
}
docker_tasks() { local node; for node in n1 n2 n3; do run_docker "$node" ps -q; done; }
docker_objects() { local kind; for kind in service secret config; do run_docker n1 $kind ls --format '{{.Name}}'; done | sort | xargs; }
# The way back adds a constraint, which keeps a service with its data.
docker_specs() { run_docker n1 service inspect shop_web shop_store | jq -S 'map(.Spec | del(.TaskTemplate.Placement.Constraints))'; }
docker_lacks_volume() { [ ! -e "$(docker_root n3)/volumes/shop_orders/_data/orders" ]; }

start_both_clusters 1
cp -r "$adopt_dir/stack" "$work_dir/original"
printf sesame >"$work_dir/original/password"
{ printf '\0\377\n'; head -c 100000 /dev/urandom; printf '\n\0'; } >"$work_dir/key"
require "Docker gets a binary secret" run_docker n1 secret create key "$work_dir/key"
require "Docker builds an image on a worker" run_docker n3 build -t store:local "$adopt_dir/stack/store"
require "Docker starts the stack" deploy_in_docker "$work_dir/original/stack.yml" shop store n3
rm -r "$work_dir/original"
mkdir "$work_dir/laptop" && cd "$work_dir/laptop" || exit 1
ORDER_PAUSE=0.3 start_client 192.168.77.{1,2,3}
check_shop hello "in Docker"
specs=$(docker_specs) objects=$(docker_objects)

echo "== refusals"
check "the stack can move" output_matches '^shop +stack .*shop_orders.* yes$' documented 'swarmctl adopt'
check "a second node has a volume of the same name" run_docker n2 volume create shop_orders
check "the list says so" is_listed shop 'no: .*shop_orders'
check "the move is refused" is_refused shop shop_orders n1 n2 n3
check "Docker's services are as they were" diff <(echo "$specs") <(docker_specs)
run_docker n2 volume rm shop_orders >/dev/null

echo "== the stack moves"
require "the stack moves" output_matches 'shop has moved' documented 'swarmctl adopt shop'
check "Docker runs no task" within 30 output_is "" docker_tasks
check "Docker has no object more than before" output_is "$objects" docker_objects
check_shop hello "after the move"
check "the list says that it has moved" is_listed shop 'has moved$'
check "the file does not hold the password" output_lacks sesame cat shop.yml
containers=$(list_containers)
check "the file is deployed" documented 'swarmctl stack deploy -c shop.yml shop'
check "that replaces no task" output_is "$containers" list_containers
check "Docker can't start a container on the volume" \
	output_matches "mount.*/shop_orders/_data" not run_docker n3 run --rm -v shop_orders:/data store:local true

echo "== an edit"
sed -i s/hello/welcome/ shop.yml
check "the edited file is deployed" documented 'swarmctl stack deploy -c shop.yml shop'
check_shop welcome "after the edit"
echo 'secrets: {password: {file: password}}
services: {extra: {image: busybox, init: true, command: sleep 9999, secrets: [password]}}' >own.yml
ctl n1 exec shop_store cat /run/secrets/password >password
check "a file of the user's may define the stack's secret" laptop stack deploy -c own.yml shop

echo "== the stack moves back"
require "the stack moves back" documented 'swarmctl adopt --back shop'
check "it can move again at once" is_listed shop 'yes$'
check "the cluster has no service" output_is "" ctl n1 service ls -q
check_shop hello "after the way back"
check "Docker's services are as they were" diff <(echo "$specs") <(docker_specs)
check "Docker keeps the store with its data" output_matches 'node\.(hostname|id) *==' \
	run_docker n1 service inspect -f '{{.Spec.TaskTemplate.Placement.Constraints}}' shop_store

echo "== a kill"
mkdir ../second && cd ../second || exit 1
check "a move gets as far as the volume" run_until docker_lacks_volume shop
kill_adopt
check "after swarmctl is killed, the list says how far it is" is_listed shop '(interrupted|has moved)$'
require "the same command goes on, on a node" output_matches 'shop has moved' ctl n1 adopt shop
check_shop hello "after the interrupted move"

echo "== Docker forgets the stack"
check "--done succeeds" documented 'swarmctl adopt --done shop'
check "Docker has only the secret that was not the stack's" within 30 output_is key docker_objects
check "the list no longer has it" output_lacks '^shop ' laptop adopt
stop_docker
check "the store restarts without Docker" ctl n1 service update --force shop_store
check_shop hello "without Docker"
check "the stack is removed" ctl n1 stack rm shop
check "the written file deploys it again" laptop stack deploy -c shop.yml shop
check_shop hello "with its secrets"
finish_test
