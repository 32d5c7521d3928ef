#!/bin/bash
# Test: functional, 470 s
# Test old_release_hold: slow, 470 s: hold
# Usage: old_release.sh [hold]
# Builds the previous release from git, fills a cluster with every kind of object, and upgrades it node by node under
# requests. Then it updates the services, reboots the nodes, reads everything back, and restores the old backup.
# With "hold", the cluster keeps the old release's data format throughout.
set -uo pipefail
commit=606cefb16 format_upgrade=${1:-now}
LAB=${LAB:-old}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/install/old_release/shop.sh
. "$integration_dir/install/old_release/shop.sh"
# shellcheck source=tests/integration/install/old_release/past.sh
. "$integration_dir/install/old_release/past.sh"
# shellcheck source=tests/integration/install/old_release/team.sh
. "$integration_dir/install/old_release/team.sh"
# shellcheck source=tests/integration/install/old_release/own_data.sh
. "$integration_dir/install/old_release/own_data.sh"
# shellcheck source=tests/integration/install/old_release/saved_cluster.sh
. "$integration_dir/install/old_release/saved_cluster.sh"
[[ $format_upgrade =~ ^(now|hold)$ ]] || die "usage: old_release.sh [hold]"
old_release=$("$integration_dir/build-release" "$commit") && new_release=$(build_programs) || exit
export DOCKER_CONFIG=$work_dir/docker
registry=192.168.77.250:5000
databases=(named bind slash bare)

old_ctl() { on_node "$1" timeout 300 "$old_release/swarmctl" --run-dir "$run_dir/$1/run" "${@:2}"; }
runs_new_manager() { [ "/proc/$(<"$run_dir/$1/run/manager.pid")/exe" -ef "$new_release/swarm-managerd" ]; }
with_context() { # NAME ARGS...
	XDG_CONFIG_HOME=$work_dir on_node n4 "$new_release/swarmctl" --context "$@"
}
deploy() { ROUND=$1 laptop stack deploy -c compose.yml app; } # ROUND: a new value replaces the databases' tasks
write_row() { laptop exec "app_$1" sh -c "echo row-of-$1 >/data/row"; }
check_rows() { # WHEN
	local name
	for name in "${databases[@]}"; do
		within 60 laptop exec "app_$name" true
		check "$1, '$name' has its data" output_is "row-of-$name" laptop exec "app_$name" cat /data/row
	done
}
# One project goes back to Docker, and both moves end. Each run of the entry hook is a service for an hour.
without_moves() { sed '/guest/d; /swarm-adopt/d; /move_run_/d' | tr -s " "; }
# list_objects NODE: always uses the old swarmctl, so that two lists can be compared.
list_objects() {
	local kind
	for kind in service network secret config; do
		old_ctl "$1" "$kind" ls --format "$kind {{.ID}} {{.Name}}" | without_moves || return
	done
	old_ctl "$1" stack ls | without_moves && old_ctl "$1" registry ls -q && old_ctl "$1" volume ls -q --filter name=spare 2>/dev/null &&
		old_ctl "$1" join-token -q worker && old_ctl "$1" join-token -q manager
}
check_objects() { # NODE
	check "the old swarmctl lists the same objects" within 30 output_is "$objects" list_objects "$1"
	check "the node's label is kept" output_matches rack-7 ctl "$1" node inspect n4
	check "the cluster's setting is kept" output_matches 'limit": 7' ctl "$1" cluster inspect
	check "the stack's first generation is kept" output_matches '^1$' ctl "$1" stack history -q site
	check "old events are kept" output_matches 'create.*site_web' ctl "$1" events --since 2h --until 0s
	check "the schedule is kept" output_matches '30 2 1 1' ctl "$1" service inspect site_yearly
	check "the old context works" within 30 with_context ann service ls
	check "a task serves the secret and the config" \
		within 60 output_is "sesame hello" on_node n4 curl -sm 2 http://192.168.77.4:8080/
}

cd "$work_dir" || exit
printf sesame >password
printf hello >greeting
echo "a long passphrase for the backup" >passphrase
mkdir image homemade
printf 'FROM busybox\nRUN echo baked >/note\n' >homemade/Dockerfile
printf 'FROM busybox\nVOLUME /data\n' >image/Dockerfile
cat >stack.yml <<'YML'
version: "3.8"
services:
  web:
    image: busybox
    command: sh -c 'mkdir -p /www; echo $$(cat /run/secrets/password) $$(cat /greeting) | tee /www/index.html; exec httpd -f -h /www'
    init: true
    ports: ["8080:80"]
    secrets: [password]
    configs: [greeting]
    deploy: { mode: global, update_config: { monitor: 0s } }
  peer:
    image: busybox
    command: httpd -f -h /etc
    init: true
    deploy: { update_config: { monitor: 0s }, placement: { constraints: [node.hostname == n3] } }
  once: { image: busybox, command: "true", deploy: { mode: replicated-job } }
  yearly: { image: busybox, command: "true", deploy: { schedule: { cron: "30 2 1 1 *" } } }
secrets: { password: { file: password } }
configs: { greeting: { file: greeting } }
YML
cat >compose.yml <<YML
x-database: &database
  image: busybox
  command: sleep 100000
  init: true
  environment: { ROUND: "\$ROUND" }
  deploy: { update_config: { monitor: 0s } }
services:
  named: { <<: *database, volumes: ["named:/data"] }
  bind: { <<: *database, volumes: ["./data:/data"] }
  slash: { <<: *database, image: "$registry/with-volume", volumes: ["slash:/data/"] }
  bare: { <<: *database, image: "$registry/with-volume" }
volumes: { named: {}, slash: {} }
YML

SWARM_BIN=$old_release start_lab 4 3
echo "== fill a cluster of release $commit"
check "an image is built for the cluster" ctl n2 image build -t homemade homemade
check "another is built for the registry" ctl n4 image build -t $registry/with-volume image
check "it is pushed" ctl n4 image push $registry/with-volume
check "a registry's credentials are stored" ctl n1 login --cluster -u ann -p horse $registry
check "a setting is changed" ctl n1 update --task-history-limit 7
check "a node is labeled" ctl n1 node update --label-add rack=rack-7 n4
check "a network is created" ctl n1 network create --attachable spare
check "a volume is created" ctl n1 volume create spare
for name in ann bob; do
	check "$name gets a context" ctl n1 operator create $name -o $name.ctx
	XDG_CONFIG_HOME=$work_dir check "it is imported" old_ctl n4 context import $name.ctx
done
check "bob's is revoked" ctl n1 operator rm bob
check "a stack file is deployed" laptop stack deploy -c stack.yml site
check "a Compose file is deployed" deploy 1
for name in "${databases[@]}"; do check "'$name' gets data" write_row "$name"; done
create_past
create_shop
check_shop "at first"
create_own_data
create_team
check_team "at first"
create_kept
check_kept "at first"
note_history
check "the objects can be listed" list_objects n1
objects=$(<"$work_dir/out") containers=$(list_containers)
check "a backup is made" ctl n1 cluster backup --passphrase-file passphrase backup
docker_api() { curl -sS -m 60 --unix-socket "$run_dir/n1/run/docker.sock" "http://docker$1" "${@:2}"; } # PATH [OPTION...]
check "a plain container is created" docker_api '/containers/create?name=plain' -f --json \
	'{"Image": "busybox", "Cmd": ["sleep", "100000"]}'
check "it starts" docker_api /containers/plain/start -f -X POST
plain=$(docker_api /containers/plain/json | jq -r '.Id + " " + (.State.Pid | tostring)') containers=$(list_containers)
[ "$has_failed" = 0 ] || exit 1

echo "== upgrade node by node, under requests"
touch load
for n in 1 4; do
	nsenter --net="/run/netns/swl-$LAB" python3 "$integration_dir/load.py" 5 1800 192.168.77.$n 8080 load >load.$n 2>&1 &
	background_pids+=($!)
done
client_ns=$(task_netns n1 site_web)
in_client() { on_node n1 nsenter --net="$client_ns" "$@"; }
resolve() { in_client busybox nslookup "$1" 127.0.0.11 | awk '/^Address/ && $NF ~ /^10\./ { print $NF; exit }'; }
in_client python3 "$integration_dir/load.py" 5 1800 "$(resolve web)" 80 "$work_dir/load" >load.vip 2>&1 &
background_pids+=($!)
load_pids=("${background_pids[@]}") peer_vip=$(resolve peer)
"$lab_script" exec n3 nsenter --net="$(task_netns n3 site_peer)" python3 "$integration_dir/echo.py" serve peer 9000 &>/dev/null &
background_pids+=($!)
check "a task answers at its virtual IP" within 30 in_client python3 "$integration_dir/echo.py" ask tcp "$peer_vip" 9000
{ echo; while [ -e load ]; do sleep 1 && echo; done; } |
	in_client python3 "$integration_dir/echo.py" hold tcp "$peer_vip" 9000 >held 2>&1 &
load_pids+=($!)
search_logs() { on_node n1 timeout 300 "$new_release/swarmctl" --run-dir "$run_dir/n1/run" service logs --raw -i --grep "$1" site_web; }
for n in n4 n3 n1 n2; do
	check "$n is upgraded" "$lab_script" upgrade $n "$new_release"
	[ $n = n4 ] || check "its manager restarts" within 90 runs_new_manager $n
	check "the cluster takes changes" within 30 laptop node update --label-add upgraded=yes $n
	check_shop "with $n upgraded"
	check_past "with $n upgraded"
	check_team "with $n upgraded"
	check_kept "with $n upgraded"
	check "a search of the logs finds a line" within 30 output_matches 'sesame hello' search_logs SESAME
	check "and leaves out the others" within 30 output_lacks sesame search_logs nowhere
	# n1 runs restic: first it is the older of the two nodes, then the newer.
	[ $n != n4 ] || check_shop_backups "from a new node to an old manager" early
	[ $n != n1 ] || check_shop_backups "from an old node to a new manager" late
done
check "all nodes support a newer format" within 30 output_matches NextFormatVersion ctl n1 cluster inspect
check "the format upgrade is set to '$format_upgrade'" ctl n1 update --data-format-upgrade "$format_upgrade"
rm load
wait "${load_pids[@]}"
for n in 1 4; do check "no request was lost at n$n" output_matches '^[1-9][0-9]* requests, 0 failed' cat load.$n; done
check "none was lost at a virtual IP" output_matches '^[1-9][0-9]* requests, 0 failed' cat load.vip
check "an open connection to a virtual IP went on" output_is peer sh -c 'cut -d" " -f1 held | sort -u'
check "no container was restarted" output_is "$containers" list_containers
check "the plain container is renamed" within 30 docker_api '/containers/plain/rename?name=new' -f -X POST
check "it has its ID and its process" \
	output_is "$plain" jq -r '.Id + " " + (.State.Pid | tostring)' <(docker_api /containers/new/json)
check "it is removed" docker_api "/containers/new?force=1" -f -X DELETE
check "a service's task is replaced" ctl n1 service update -q --force site_peer
check "an old container reaches the new task" within 30 ctl n1 exec site_web timeout 5 wget -qO- http://peer/hostname
check "old logs can be read" within 10 output_matches 'sesame hello' ctl n1 service logs site_web
check "the old swarmctl deploys the Compose file again" deploy 1
check_rows "after the upgrade"
check "and the project" up_shop
check_shop "after the upgrade"

echo "== deploy the same files with the new swarmctl"
check "the laptop is upgraded" "$lab_script" upgrade laptop "$new_release"
check "the stack file deploys" laptop stack deploy -c stack.yml site
check "the Compose file deploys" deploy 1
check_rows "after that deploy"
check_shop_with_new_swarmctl
check_past "with the new swarmctl"
check_team_with_new_swarmctl
check_own_data
check_kept_with_new_swarmctl
finish_moves

echo "== reboot each node, for longer than the node timeout"
for n in n1 n2 n3 n4; do
	witness=n1
	[ $n != n1 ] || witness=n2
	"$lab_script" kill $n all
	check "$n is marked as down" within 60 node_is $n down $witness
	check "it boots" "$lab_script" reboot $n
	check "it is ready" within 60 node_is $n ready $witness
	[ $n = n4 ] || check "its manager is back" within 60 output_matches '^(leader|reachable)' manager_state $n
done
check_rows "after the reboots"
check_shop "after the reboots"
check_past "after the reboots"
check_team "after the reboots"
check_kept "after the reboots"
start_stopped_service
for round in 2 3; do
	check "the databases are updated" deploy $round
	check_rows "after that update"
done
check_objects n1
check "the revoked context does not work" output_matches revoked not with_context bob service ls
check "the old swarmctl runs the built image on another node" \
	output_matches ^baked old_ctl n1 run --constraint node.hostname==n4 homemade cat /note
check "no manager's state has diverged" output_lacks diverged ctl n1 events --since 2h --until 0s
[ "$format_upgrade" != hold ] ||
	check "the format upgrade is still to come" output_matches NextFormatVersion ctl n1 cluster inspect

echo "== lose all managers, and restore the old backup"
for n in n1 n2 n3; do "$lab_script" kill $n all; done
rm -rf "/var/lib/swarm-lab/$LAB/n1/"{identity,manager,tasks}
"$lab_script" reboot n1
check "the backup is restored" \
	ctl n1 init --skip-check clock --from-backup backup --passphrase-file passphrase --advertise-addr 192.168.77.1
check_objects n1
check_shop_after_restore
check_kept_cluster_returns
cd /
finish_test
