#!/bin/bash
# Test: functional, 90 s
# Deploys one file by each way in, onto each kind of stack, with the clients of the previous release and of this one.
# The cluster begins with the previous release, and is then upgraded. docs/stacks.md, "Three sets of rules", has the answers.
set -uo pipefail
LAB=${LAB:-ways}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
command -v docker >/dev/null || { echo "skipped: Docker's CLI is missing"; exit 77; }
old_release=$("$integration_dir/build-release" 606cefb16) && new_release=$(build_programs) || exit
cells_at_once=8

# A row of a table is one cell of the test. Its columns are:
#   way     a function way_NAME below
#   onto    the stack that exists: none, or one with compose, mixed or stack rules. With "stack" and "compose3", the file
#           has version 3.8, which is the only way to get stack rules from swarmctl
#   rules   those of both services afterward
#   db      whether the database's task is new, kept or replaced
#   rows    how often the seed has run: a number, "many" if it is restarted for ever, or "ends" if that has stopped
#   told    a pattern for what the user is told; with "-", nothing is said about rules

# These mean the same in every release.
compose_ways="
up              none      compose  new       1     -
up              compose   compose  kept      1     No changes
up              mixed     compose  replaced  ends  Updating service .*_db
up              stack     compose  replaced  ends  Updating service .*_db
docker_compose  none      compose  new       1     -
docker_compose  compose   compose  kept      2     -
docker_compose  mixed     compose  replaced  ends  -
docker_compose  stack     compose  replaced  ends  -
rules_compose   none      compose  new       1     -
rules_compose   compose   compose  kept      1     No changes
rules_compose   mixed     compose  replaced  ends  Updating service .*_db
rules_compose   stack     compose  replaced  ends  Updating service .*_db"
onto_other_rules="
stack_deploy    none      mixed    new       many  -
stack_deploy    mixed     mixed    kept      many  No changes
stack_deploy    stack     stack    kept      many  No changes
rules_stack     none      mixed    new       many  -
rules_stack     mixed     mixed    kept      many  No changes
rules_stack     stack     stack    kept      many  No changes
dashboard       mixed     mixed    kept      many  No changes
dashboard       stack     stack    kept      many  No changes"
new_client="
stack_deploy    compose   compose  kept      1     keeps Compose's rules.*--rules stack
stack_deploy    compose3  compose  kept      1     keeps Compose's rules.*--rules stack
rules_stack     compose   mixed    replaced  many  Updating service .*_db
rules_stack     compose3  stack    replaced  many  Updating service .*_db
dashboard       none      compose  new       1     gets Compose's rules
dashboard       compose   compose  kept      1     keeps Compose's rules
dashboard       compose3  compose  kept      1     keeps Compose's rules"
new_client_and_managers="
plan_of_stack   compose   compose  kept      1     changes from Compose's rules.*runs again.*To go back
plan_of_up      mixed     mixed    kept      many  because it changes between Compose's rules and those of a stack
rollback        compose   compose  replaced  ends  Returning to generation 1"
dockers_client="
docker_deploy   none      stack    new       many  -
docker_deploy   compose   compose  kept      1     keeps Compose's rules
docker_deploy   compose3  compose  kept      1     keeps Compose's rules
docker_deploy   mixed     stack    kept      many  -
docker_deploy   stack     stack    kept      many  -
docker_update   compose   compose  kept      1     -"

# ---- the ways in: each deploys the current directory as $stack, with the programs of $client ----

as_client() { # PROGRAM ARGS...
	timeout 300 nsenter --net="/run/netns/swl-$LAB" env HOME="$work_dir/$client" XDG_CONFIG_HOME= \
		SWARM_CONTEXT=ann "$work_dir/$client/$1" "${@:2}"
}
docker_cli() { DOCKER_CONFIG=$work_dir/docker DOCKER_HOST=unix://$run_dir/n1/run/docker.sock timeout 300 docker "$@"; }
way_up() { as_client swarmctl up -d -p "$stack"; }
way_plan_of_up() { as_client swarmctl up --dry-run -p "$stack"; }
way_plan_of_stack() { as_client swarmctl stack plan --rules stack -c compose.yml "$stack"; }
way_docker_compose() { as_client docker-compose -p "$stack" up -d; }
way_stack_deploy() { as_client swarmctl stack deploy -d -c compose.yml "$@" "$stack"; }
way_rules_stack() { way_stack_deploy --rules stack; }
way_rules_compose() { way_stack_deploy --rules compose; }
way_rollback() {
	way_rules_stack && within 60 database_is replaced && as_client swarmctl stack rollback -d "$stack"
}
way_dashboard() { # a dashboard loads only a few uploads at a time, hence the lock
	timeout 300 flock "$work_dir/$client/link" nsenter --net="/run/netns/swl-$LAB" \
		python3 "$integration_dir/dashboard_client.py" "$(<"$work_dir/$client/link")" deploy . "$stack"
}
way_docker_deploy() { docker_cli stack deploy --detach -c compose.yml "$stack"; }
way_docker_update() { docker_cli service update --detach --label-add team=blue "${stack}_db"; }

set_up_client() { # NAME DIRECTORY
	local client=$1
	mkdir "$work_dir/$client"
	ln -s "$2/swarmctl" "$work_dir/$client/swarmctl"
	ln -s "$2/swarmctl" "$work_dir/$client/docker-compose"
	as_client swarmctl context import "$work_dir/ann.ctx" || return
	nsenter --net="/run/netns/swl-$LAB" env HOME="$work_dir/$client" XDG_CONFIG_HOME= SWARM_CONTEXT=ann \
		"$2/swarmctl" dashboard --write >"$work_dir/$client/link" 2>"$work_dir/$client/log" &
	background_pids+=($!)
	within 60 test -s "$work_dir/$client/link"
}

# ---- one cell ----

write_project() { # ONTO PORT
	mkdir "$work_dir/$stack" && cd "$work_dir/$stack" || return
	echo sesame >password
	[[ $1 != stack && $1 != compose3 ]] || echo 'version: "3.8"' >compose.yml
	cat >>compose.yml <<YML
services:
  seed:
    image: busybox
    command: sh -c 'echo row >>/data/rows'
    volumes: ["data:/data"]
  db:
    image: busybox
    command: httpd -f -h /data
    stop_signal: SIGKILL
    ports: ["$2:80"]
    secrets: [password]
    volumes: ["data:/data"]
volumes: {data: {}}
secrets: {password: {file: ./password}}
YML
}
database_task() { ctl n1 service ps -q --no-trunc --filter desired-state=running "${stack}_db"; }
count_rows() { ip netns exec "swl-$LAB" curl -fsS -m 5 --noproxy '*' "http://192.168.77.1:$port/rows" | wc -l; }
has_rows() { [ "$(count_rows)" -ge "$1" ]; } # AT-LEAST
seed_is_done() {
	ctl n1 service ps --format '{{.CurrentState}}' "${stack}_seed" | grep -qi ^complete &&
		output_is "" ctl n1 service ps -q --filter desired-state=running "${stack}_seed"
}
rules_of() { ctl n1 service inspect --format '{{or (index .Spec.Labels "swarm.rules") "stack"}}' "$@"; }
# An update has its status from the deploy on, before it has replaced anything.
was_never_updated() { output_is "" ctl n1 service inspect --format '{{with .UpdateStatus}}{{.State}}{{end}}' "${stack}_$1"; }
database_is() { # new|kept|replaced
	case $1 in
	new) has_running_tasks n1 "${stack}_db" 1 ;;
	replaced) output_differs "$first_task" database_task && has_running_tasks n1 "${stack}_db" 1 ;;
	kept) was_never_updated db && output_is "$first_task" database_task ;;
	esac
}
rows_are() { # NUMBER|many|ends
	case $1 in
	many) has_rows $((first_rows + 2)) ;; # a replacement alone adds only one
	ends) seed_is_done && has_rows $((first_rows + 1)) ;;
	1) was_never_updated seed && seed_is_done && output_is 1 count_rows ;;
	*) seed_is_done && output_is "$1" count_rows ;;
	esac
}
was_told() { # PATTERN TEXT
	if [ "$1" = - ]; then output_lacks rules echo "$2"; else output_matches "$1" echo "$2"; fi
}
make_stack() { # ONTO
	case $1 in
	compose | compose3) way_up && within 60 rows_are 1 ;;
	mixed | stack) way_stack_deploy && within 60 has_rows 1 && within 60 database_is new ;;
	esac
}
run_cell() { # WAY ONTO RULES DB ROWS TOLD
	local first_task='' first_rows=0 told
	write_project "$2" "$port" && make_stack "$2" || return
	[ "$2" = none ] || first_task=$(database_task) first_rows=$(count_rows)
	told=$("way_$1" 2>&1) || { echo "the deploy failed: $told"; return 1; }
	echo "$told"
	output_is "$3"$'\n'"$3" rules_of "${stack}_db" "${stack}_seed" && was_told "$6" "$told" || return
	[ "$4" = kept ] || within 60 database_is "$4" || return
	within 60 rows_are "$5" && database_is "$4"
}

# ---- a table ----

port=20000
run_table() { # CLIENT ROWS...: runs the cells side by side, each under its own name and port
	local client=$1 way onto rules db rows told stack pids=() titles=() cell
	while read -r way onto rules db rows told; do
		[ -n "$way" ] || continue
		port=$((port + 1)) stack=cell$port
		titles[port]="$client client, $way onto $onto: $rules rules, the database is $db, rows: $rows"
		while [ "$(jobs -rp | wc -l)" -ge $((cells_at_once + ${#background_pids[@]})) ]; do sleep 0.1; done
		{
			run_cell "$way" "$onto" "$rules" "$db" "$rows" "$told" && touch "$work_dir/$stack.passed"
			ctl n1 stack rm -d "$stack" &>/dev/null # its seed may still be restarting
		} >"$work_dir/$stack.log" 2>&1 </dev/null &
		pids+=($!)
	done < <(printf '%s\n' "${@:2}")
	wait "${pids[@]}"
	for cell in "${!titles[@]}"; do check "${titles[cell]}" cell_has_passed "$work_dir/cell$cell"; done
}
cell_has_passed() { cat "$1.log" && [ -e "$1.passed" ]; }

# ---- projects that outlast the upgrade ----

# STACK ONTO WAY...: each is deployed as ONTO says, and then again in each WAY
lasting_stacks=("shop compose up stack_deploy dashboard" "site mixed stack_deploy dashboard" "app stack stack_deploy")
declare -A lasting_tasks
make_lasting_stack() { # STACK ONTO
	local client=old stack=$1
	port=$((port + 1))
	write_project "$2" "$port" && make_stack "$2" && lasting_tasks[$stack]=$(database_task)
}
changes_nothing() { # STACK WAY
	local client=new stack=$1 first_task=${lasting_tasks[$1]}
	cd "$work_dir/$stack" && output_matches "No changes" "way_$2" && database_is kept
}
check_lasting_stacks() { # WHEN
	local entry name onto ways way
	for entry in "${lasting_stacks[@]}"; do
		read -r name onto ways <<<"$entry"
		for way in $ways; do
			check "$1, $way changes nothing under $onto rules" changes_nothing "$name" "$way"
		done
	done
}
has_new_format() { output_lacks NextFormatVersion ctl n1 cluster inspect; }

SWARM_BIN=$old_release start_lab 1 1
ip -n "swl-$LAB" link set lo up
check "a context is issued" within 60 ctl n1 operator create ann -o "$work_dir/ann.ctx"
check "the old client and its dashboard are set up" set_up_client old "$old_release"
check "so are the new ones" set_up_client new "$new_release"
for entry in "${lasting_stacks[@]}"; do
	read -r name onto _ <<<"$entry"
	check "the old client deploys a stack with $onto rules" make_lasting_stack "$name" "$onto"
done

echo "== the new client, with the old managers"
check_lasting_stacks "with the new client"
run_table new "$compose_ways" "$onto_other_rules" "$new_client"

echo "== the managers are upgraded"
check "n1 is upgraded" "$lab_script" upgrade n1 "$new_release"
check "it supports a newer format" within 60 output_matches NextFormatVersion ctl n1 cluster inspect
check_lasting_stacks "in the old format"
check "the format is upgraded" ctl n1 update --data-format-upgrade now
check "the cluster has the new format" within 60 has_new_format
check_lasting_stacks "in the new format"
check "those stacks are removed" ctl n1 stack rm -d shop site app

echo "== the old client, with the new managers"
run_table old "$compose_ways" "$onto_other_rules" "$new_client"
echo "== the new client and Docker's, with the new managers"
run_table new "$compose_ways" "$onto_other_rules" "$new_client" "$new_client_and_managers" "$dockers_client"
kill "${background_pids[@]}"
wait "${background_pids[@]}" 2>/dev/null
background_pids=()
finish_test
