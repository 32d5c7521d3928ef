# Helpers for the tests and the benchmark of `swarmctl adopt`. Source it after tests/integration/lib.sh.
# COMPOSE names another Compose than the one in build/tools or on the PATH; DOCKERD names another dockerd.
# shellcheck shell=bash
# shellcheck disable=SC2154 # the directories are set by tests/integration/lib.sh

# shellcheck source=tests/integration/docker/lib.sh
. "$integration_dir/docker/lib.sh"
# shellcheck source=tests/integration/docker/postgres.sh
. "$integration_dir/docker/postgres.sh"
# shellcheck source=deploy/lib/images.sh
. "$repo_dir/deploy/lib/images.sh"
"$repo_dir/deploy/install-deps" clients || { echo "skipped: Compose can't be installed"; exit 77; }
adopt_dir=$integration_dir/adopt
compose_path=${COMPOSE:-$(PATH=$repo_dir/build/tools/bin:$PATH command -v docker-compose)}
export SWARM_AGENT_OPTIONS="--docker-engine /srv/docker.sock ${SWARM_AGENT_OPTIONS:-}"
export DOCKER_BUILDKIT=0 # the classic builder needs no plugin

require() { # TITLE COMMAND...: a check that the later ones depend on; if it fails, the test ends
	local had_failed=$has_failed
	has_failed=0
	check "$@"
	[ $has_failed = 0 ] || exit 1
	has_failed=$had_failed
}

# ---- Docker ----

start_dockers() { # NODE...
	local node pid pids=()
	for node; do
		start_docker "$node" &
		pids+=($!)
	done
	for pid in "${pids[@]}"; do wait "$pid" || return; done
}
print_versions() { echo "== dockerd $(run_docker n1 version -f '{{.Server.Version}}'), $compose_path"; }

# Starts three nodes that are in Docker's swarm, which n1 manages, and in our cluster. Docker is first, and has port 2377.
start_both_clusters() { # MANAGERS
	start_lab 3 "$1" --empty
	require "dockerd starts on three nodes" start_dockers n1 n2 n3
	print_versions
	require "both clusters are formed" form_both_clusters "$1"
}
# Docker takes a subnet a moment after it has joined its swarm. An agent that chose its own meanwhile could get the same.
await_gateway() { within 60 run_docker "$1" network inspect docker_gwbridge; } # NODE
form_both_clusters() { # MANAGERS
	local i role
	# shellcheck disable=SC2086
	run_docker n1 swarm init --advertise-addr 192.168.77.1 && await_gateway n1 &&
		ctl n1 init ${SWARM_INIT_OPTIONS-} --skip-check clock --advertise-addr 192.168.77.1 || return
	for i in 2 3; do
		role=$([ $i -le "$1" ] && echo manager || echo worker)
		run_docker n$i swarm join --token "$(run_docker n1 swarm join-token -q worker)" 192.168.77.1:2377 &&
			await_gateway n$i && ctl n$i join --skip-check clock --advertise-addr 192.168.77.$i \
				--token "$(ctl n1 join-token -q "$role")" 192.168.77.1:2387 &&
			within 30 node_is n$i ready || return
	done
}
# deploy_in_docker FILE STACK SERVICE NODE: the service's task starts on that node, although no constraint says so.
deploy_in_docker() {
	local node
	for node in n1 n2 n3; do [ $node = "$4" ] || run_docker n1 node update --availability pause $node || return; done
	run_docker n1 stack deploy --resolve-image never -c "$1" "$2" && within 60 docker_has_running_tasks "$2_$3" 1 || return
	for node in n1 n2 n3; do run_docker n1 node update --availability active $node || return; done
}

project_dir() { echo "$state_dir/srv/$1/$2"; } # NODE PROJECT: prints this host's path of the node's /srv/PROJECT
compose() { # NODE PROJECT ARGS...: runs Docker Compose in the node's /srv/PROJECT
	on_node "$1" env -C "/srv/$2" PWD="/srv/$2" DOCKER_HOST=unix:///srv/docker.sock timeout 300 "$compose_path" "${@:3}"
}
docker_containers() { # NODE PROJECT [OPTION...]: prints the IDs of the project's running containers
	run_docker "$1" ps -q --filter "label=com.docker.compose.project=$2" "${@:3}" | sort
}

use_buildkit() { # has Compose build as it does by default
	unset DOCKER_BUILDKIT
	# shellcheck source=tests/integration/api/plugins.sh
	. "$integration_dir/api/plugins.sh"
	link_docker_plugins
}
write_project() { mkdir -p "$(project_dir "$1" "$2")" && cat >"$(project_dir "$1" "$2")/compose.yml"; } # NODE PROJECT
reachable_ports() { # PORT...: prints each NODE:PORT to which a client outside the two nodes can connect
	local node port
	for node in 1 2; do
		for port; do
			! run_outside socat -u /dev/null "tcp:192.168.77.$node:$port,connect-timeout=3" 2>/dev/null || echo "n$node:$port"
		done
	done | xargs
}

import_postgres() { # NODE: gives the node's Docker the image postgres:lab, which no registry has
	local root=$work_dir/postgres
	unpack_postgresql || return
	make_base_rootfs "$root"
	copy_pg_server "$root"
	install /dev/stdin "$root/bin/start" <<-'SH'
		#!/bin/sh -e
		if [ ! -d "$PGDATA" ]; then
			initdb --no-sync --auth=trust
			echo 'host all all all trust' >>"$PGDATA/pg_hba.conf"
			echo 'CREATE TABLE orders (id int)' | postgres --single postgres
		fi
		exec postgres -c listen_addresses='*'
	SH
	tar -C "$root" -c . | run_docker "$1" import -c "ENV PATH=/bin:$pg_dir/bin PGDATA=/var/lib/postgresql/data/main" \
		-c 'USER postgres' -c 'VOLUME /var/lib/postgresql/data' -c 'CMD ["start"]' - postgres:lab
}

# ---- what has moved ----

is_listed() { output_matches "^$1 .* $2" laptop adopt; } # NAME PATTERN: the pattern is for the column MOVES
list_copies() { find "$state_dir" -name "$1" 2>/dev/null; } # FILE-NAME: on all nodes, in both stores
count_copies() { list_copies "$1" | wc -l; }
# Prints what a refused move must leave as it is.
describe_both_sides() { # NODE...
	local node
	for node; do
		run_docker "$node" ps -aq | sort | while read -r id; do
			run_docker "$node" inspect -f '{{.Name}} {{.State.Status}} {{.State.StartedAt}} {{.HostConfig.RestartPolicy}}' "$id"
		done
		ls -d "$(docker_root "$node")"/volumes/*/_data "$state_dir/$node"/volumes/*/_data 2>/dev/null
	done
	ctl n1 service ls -q
}
is_refused() { # NAME PATTERN NODE...: `adopt NAME` fails with that reason, and changes nothing on the nodes
	local before
	before=$(describe_both_sides "${@:3}")
	output_matches "$2" not laptop adopt "$1" && diff <(echo "$before") <(describe_both_sides "${@:3}")
}

# ---- the shops' client ----

journal=$work_dir/journal
start_client() { # HOST...
	: >"$journal"
	nsenter --net="/run/netns/swl-$LAB" /usr/bin/python3 "$adopt_dir/client.py" write "$journal" "$@" &
	background_pids+=($!)
}
ask_shop() { run_outside curl -sf -m 60 "http://192.168.77.${1#n}:8080/cgi-bin/shop?${2:-}"; } # NODE [QUERY]
has_orders() { [ "$(wc -l <"$journal")" -ge "$1" ]; } # COUNT
check_orders() { # WHEN
	require "the shop takes orders $1" within 30 has_orders $(($(wc -l <"$journal") + 3))
	check "no acknowledged order is lost $1" \
		within 10 run_outside /usr/bin/python3 "$adopt_dir/client.py" compare "$journal" 192.168.77.1
}

# ---- docs/operate/moving.md ----

# shellcheck disable=SC2016
page_examples() { sed -nE '/^```/,/^```/d; s/ +# .*//; s/^ {4,}//p' "$repo_dir/docs/operate/moving.md"; }
untested_examples() { # prints the page's commands that no test passes to `documented`
	local line
	page_examples | grep -v '^[a-z-]* = ' | while read -r line; do
		grep -qF "documented '$line'" "$integration_dir"/adopt/adopt*.sh || echo "$line"
	done
}
documented() { eval "laptop ${1#swarmctl }"; } # LINE: runs a command of the page on the laptop

# ---- kills ----

start_adopt() { # ARGS...: starts `swarmctl adopt` on the laptop, and sets $adopt_pid to the PID of swarmctl itself
	"$lab_script" laptop adopt "$@" >"$work_dir/interrupted" 2>&1 </dev/null &
	adopt_pid=$!
	background_pids+=($!)
}
is_adopt_running() { kill -0 "$adopt_pid" 2>/dev/null; }
await_adopt() { within 120 exits_with 1 is_adopt_running || { echo "adopt hangs: $(<"$work_dir/interrupted")"; return 1; }; }
run_until() { # CONDITION ARGS...: starts `swarmctl adopt`, and returns as soon as the condition holds
	local end=$((SECONDS + 300))
	start_adopt "${@:2}"
	while ! $1 && is_adopt_running && [ $SECONDS -lt $end ]; do sleep 0.01; done # `within` would miss the moment
	$1 || { cat "$work_dir/interrupted"; return 1; }
}
kill_adopt() { kill -9 "$adopt_pid"; wait "$adopt_pid"; true; } 2>/dev/null
