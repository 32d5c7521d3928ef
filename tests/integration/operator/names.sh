#!/bin/bash
# Test: functional, 60 s
# Feeds the names in each listing back to the commands for that kind, and uses a file's short names beside a neighbor that
# has the same ones. tests/unit/test_name_resolution.c tries every command.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-names}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
mkdir -p "$work_dir"/{shop/docs,shop_2/old,vault} && cd "$work_dir" || exit
export SWARM_MONITOR=0s
echo secret | tee password shop/key shop_2/key shop_2/old/file >/dev/null

write_project() { # DIRECTORY FOLDER
	cat >"$1/compose.yaml" <<YML
x-app: &app {image: busybox, init: true, command: "sh -c 'echo I am $1; touch /files/note 2>/dev/null; exec sleep 1d'"}
services:
  web: {<<: *app, deploy: {replicas: 2}, secrets: [key, api], configs: [motd]}
  db: {<<: *app, container_name: $1-pg, volumes: ["data:/data", "media:/media"]}
  files: {<<: *app, network_mode: none, volumes: ["$2:/files"]}
volumes: {data: {}, media: {name: $1-pictures}}
secrets: {key: {file: key}, api: {external: true, name: prod_api}}
configs: {motd: {content: hello}}
YML
}
at_terminal() { python3 "$integration_dir/drive_terminal.py" "$1" "$lab_script" laptop "${@:2}"; } # DIALOG ARGS...
through() { LAB_CONTEXT=$work_dir/$1.ctx laptop "${@:2}"; }                                      # CONTEXT ARGS...
# accept NAMES COMMAND...: runs each command with each name in the place of its "@".
accept() {
	local name command
	[ -n "$1" ] || { echo "the listing is empty"; return 1; }
	for name in $1; do for command in "${@:2}"; do
		# shellcheck disable=SC2086
		ctl n1 ${command/@/$name} >/dev/null </dev/null || { echo "refused: ${command/@/$name}"; return 1; }
	done; done
}
names() { ctl n1 "$@" --format '{{.Name}}'; }
log_prefixes() { ctl n1 "$@" | cut -d ' ' -f 1; }
has_logs() { [ "$(log_prefixes logs shop_web | wc -l)" = 2 ]; }

start_lab 1 1
write_project shop ./uploads
write_project shop_2 ./old
check "an external secret is created" ctl n1 secret create prod_api password
check "and a backup target" ctl n1 backup-target create vault "$work_dir/vault" --password-file password
check "the neighbor is deployed, on a folder that the node has" eval '(cd shop_2 && ctl n1 up -d)'
cd shop || exit
check "the project is deployed" laptop up -d
check "its replicas have written their logs" within 20 has_logs
check "its folder is on record" within 30 output_matches shop:./uploads laptop volume ls

echo "== what is listed is accepted back"
for_replicas=("logs @" "explain @" "exec @ true" "inspect @" "task inspect @" "top --no-stream @")
check "service ls" accept "$(names service ls)" "logs @" "explain @" "exec @ true" "inspect @" "service ps @" "rebalance --dry-run @"
check "stack services, in Compose's commands" accept "$(names stack services)" "compose logs @" "compose ps @" "up --dry-run @"
check "compose ps" accept "$(names compose ps db web)" "${for_replicas[@]::5}" "compose logs @" "compose exec -T @ true"
check "stack ps" accept "$(names service ps db)" "${for_replicas[@]}" "compose logs @"
check "the lines of compose logs" accept "$(log_prefixes compose logs files)" "${for_replicas[@]}" "compose logs @"
check "the lines of logs" accept "$(log_prefixes logs db)" "${for_replicas[@]}" "compose logs @"
check "containers' IDs" accept "$(ctl n1 compose ps -q db)" "${for_replicas[@]::5}"
check "a container of run is started" ctl n1 compose run -d web sleep 1d
check "and its name" accept "$(names compose ps -a | grep -e -run-)" "${for_replicas[@]::5}"
check "volume ls" accept "$(names volume ls)" "volume inspect @" "inspect @" "explain @"
check "network ls" accept "$(names network ls | grep ^shop)" "network inspect @" "inspect @"
check "secret ls" accept "$(names secret ls)" "secret inspect @" "inspect @"
check "config ls" accept "$(names config ls)" "config inspect @" "inspect @"
check "stack ls" accept "$(names stack ls)" "stack ps @" "stack data @" "explain @"
check "the neighbor's replica is the neighbor's" output_is "I am shop_2" laptop logs --raw shop_2-web-1

echo "== the file's names"
check "services" accept "web db" "net check @" "service inspect @" "rebalance --dry-run @" "service ps @"
check "a key is the project's own" output_is "I am shop" laptop logs --raw db
check "unless the project has another name" eval 'COMPOSE_PROJECT_NAME=shop_2 output_is "I am shop_2" laptop logs --raw db'
check "as with -p" output_matches "I am shop_2" laptop compose -p shop_2 logs shop_2_db
check "volumes and folders" output_is $'shop_data\nshop-pictures\nshop:./uploads' laptop volume inspect -f '{{.Name}}' data media ./uploads
check "a folder, from another" eval '(cd docs && output_is shop:./uploads laptop volume inspect -f "{{.Name}}" ../uploads)'
check "a folder that the node had" eval '(cd ../shop_2 && output_matches "shop_2/old is now shop_2:./old" ctl n1 volume take-over ./old)'
check "secrets" output_is $'shop_key\nprod_api' laptop secret inspect -f '{{.Spec.Name}}' key api
check "the default network" output_is shop_default laptop network inspect -f '{{.Name}}' default
check "a context is limited to the project" laptop operator create --project shop -o ../limited.ctx limited
check "another can only read" laptop operator create --read-only -o ../viewer.ctx viewer
for context in limited viewer; do
	check "$context: a service" output_is "I am shop" through "$context" logs --raw db
	check "$context: data" output_is $'shop_data\nshop:./uploads' through "$context" volume inspect -f '{{.Name}}' data ./uploads
	check "$context: any object" output_is shop_key through "$context" inspect -f '{{.Spec.Name}}' key
	check "$context: the stack" output_matches shop_data through "$context" stack data
done
check "the limited one is offered nothing of the neighbor's" output_lacks shop_2 through limited __complete logs shop
check "nor suggested" output_matches '^Did you mean "shop_db" instead of "db"' eval '(cd / && through limited logs db)'

echo "== a guess replaces no data"
check "the volume is backed up" output_matches "holds .*shop_data" laptop volume backup data
check "outside the project, its full name is suggested" output_matches 'Did you mean .*"shop_data"' eval '(cd / && laptop volume restore data)'
check "a script is told the full name" output_matches "write the full name: shop_data" not laptop volume restore --yes data
check "a person is asked" at_terminal $'expect would act on shop_data\nexpect [y/N]\ntype y\\n\nexpect Restoring snapshot' volume restore --yes data
check "a volume gets the short name" laptop volume create data
check "which brings a warning" output_matches "for the project's, write shop_data" laptop volume inspect data
check "a script is stopped at that name" exits_with 7 laptop volume rm data
check "with a yes, it is meant" output_matches '^data$' laptop volume rm --yes data
mkdir -p ../elsewhere/shop && echo '{services: {cms: {image: nginx}}, volumes: {data: {}}}' >../elsewhere/shop/compose.yaml
check "another project in a folder of the same name gets none of this one's data" \
	output_matches "belongs to another project" not env -C ../elsewhere/shop "$lab_script" laptop volume backup data
check "a renamed project does not reach its former data" \
	eval 'COMPOSE_PROJECT_NAME=store output_matches "no such volume: store_data" not laptop volume inspect data'
finish_test
