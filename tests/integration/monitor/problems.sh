#!/bin/bash
# Test: functional, 90 s
# `status`, `explain`, `up`, the events and the metrics name the same problems, and each row's next step can be run.
set -uo pipefail
LAB=${LAB:-problems}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

cd "$work_dir" || exit
mkdir files
echo secret >password
cat >compose.yml <<'YML'
name: shop
services:
  web:
    image: busybox
    init: true
    command: [sh, -c, '${START:-exec httpd -f}']
    ports: ["8080:80"]
    deploy: { placement: { constraints: [node.hostname==n1] } }
  db:
    image: busybox
    init: true
    restart: always
    command: [sh, -c, "date >/files/started; exec sleep 1d"]
    volumes: [data:/data, ./files:/files]
    deploy: { placement: { constraints: ["node.hostname==${HOME_NODE:-n2}"] } }
volumes: { data: }
YML
cat >blog.yml <<'YML'
name: blog
services:
  web: { image: busybox, init: true, command: [sleep, "1d"], deploy: { placement: { constraints: [node.hostname==n1] } } }
YML
codes() { despite_alerts ctl n1 status --format json | jq -r '[.Problems[].Code] | sort | join(" ")'; }
docker_on() { DOCKER_HOST="unix://$run_dir/$1/run/docker.sock" timeout 60 env docker "${@:2}"; } # NODE ARGUMENT...
metrics() { on_node n1 curl -fsS -m 10 http://127.0.0.1:9323/metrics; }

start_lab 3 1
check "a neighbor runs" laptop compose -f blog.yml up -d
# It is the host's program that has the port first.
on_node n2 timeout 600 socat TCP-LISTEN:8080,fork,reuseaddr EXEC:true &
holder=$!
check "a program on n2 listens" within 10 output_matches ":8080 " on_node n2 ss -ltn

echo "== a port that a host has kept"
kept="shop_web does not get a published port everywhere"
check "the deploy that publishes it warns" output_matches "warning: $kept" laptop up -d
check "status has its code" within 20 output_is port-kept codes
check "explain says the same" output_matches "$kept" ctl n1 explain shop_web
check "also of the project" output_matches "on n2, socat listens on port 8080" ctl n1 explain shop
check "an up that changes nothing leaves it to status" output_lacks "warning" laptop up -d
check "the neighbor's up says nothing of it" output_lacks "warning" laptop compose -f blog.yml up -d
check "the metrics have the code" within 20 output_matches '^swarm_alert\{.*code="port-kept"' metrics
check "a folder in use has its user" within 20 output_matches "shop:./files .*shop_db.1" ctl n1 volume ls
kill "$(on_node n2 ss -Hltnp 'sport = 8080' | sed -E 's/.*pid=([0-9]+).*/\1/')"
wait $holder
check "the problem ends with its cause" within 60 output_is "" codes

echo "== what takes a while to be noticed"
check "an updater stops the database" docker_on n2 stop -t 1 shop-db-1
"$lab_script" kill n3 agent
SWARM_AGENT_ENV="LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1) FAKETIME=+10m FAKETIME_DONT_FAKE_MONOTONIC=1" \
	"$lab_script" start n3
check "a wrong clock is named" within 30 output_matches "clock is (9|10) minutes ahead of the leader's" ctl n1 explain n3
check "a drained node's port is blocked" ctl n1 node update --availability drain n3
on_node n3 nft 'add table ip wall; add chain ip wall input { type filter hook input priority 0; }; add rule ip wall input tcp dport 2378 drop'
check "all three are listed" within 90 output_is "clock-off node-unreachable stopped-through-socket" codes
on_node n3 nft delete table ip wall
"$lab_script" kill n3 agent
"$lab_script" start n3
check "the node's problems end" within 60 output_is stopped-through-socket codes
check "the stop is a notice, so status exits with 0" \
	output_matches "^Notice: shop_db was stopped through the Docker socket" ctl n1 status
check "an operator's stop ends it" laptop compose stop db
check "at once" output_is "" codes
check "the database starts" laptop compose start db

echo "== a rollback"
START='echo FATAL: no database; exit 3' check "a release fails" exits_with 6 laptop up -d
check "status has the last output" within 10 output_matches "Last output: FATAL: no database" not ctl n1 status
check "so has explain" output_matches "Last output: FATAL: no database" ctl n1 explain shop_web
check "which says why once" output_is 1 eval 'ctl n1 explain shop_web | grep -c "new task failed: exit status 3"'
check "and announces no restart" output_lacks "has a delay|next try" ctl n1 explain shop_web
check "the good release is deployed again" laptop up -d
check "which makes the failure history" output_lacks "failed|rolled back" ctl n1 explain shop_web

echo "== an update whose task can't get at its data"
HOME_NODE=n1 check "does not end" exits_with 3 laptop up -d --yes --timeout 8s
check "and is not called completed" output_lacks "update completed" ctl n1 explain shop_db
check "it stays open" output_is updating ctl n1 service inspect --format '{{.UpdateStatus.State}}' shop_db
check "until the constraint is put back" laptop up -d

echo "== the next step of each row"
check "there is a target" ctl n1 backup-target create vault "$work_dir/repository" --password-file password
check "and a backup" ctl n1 volume backup --to vault shop_data
list_next_steps() {
	# shellcheck disable=SC2016 # the backticks are those of Markdown
	sed -nE 's/.*\| `swarmctl ([^`]*)` \|$/\1/p' "$repo_dir/docs/reference/problems.md" | sort -u |
		sed 's/SERVICE/shop_web/; s/PROJECT/shop/; s/KEY/web/; s/VOLUME/shop_data/; s/TARGET/vault/; s/NODE/n2/'
}
# These act on a state that this cluster is not in, so they must say what is missing.
declare -A refusals=(
	["adopt shop"]="Docker"
	["cluster resume"]="not paused"
	["update --entry-pause off"]="no entry hook"
	["update --webhook-test"]="webhook"
	["volume promote shop_data"]="constraints of shop_db exclude"
)
check "the reference has next steps" test "$(list_next_steps | wc -l)" -ge 20
while read -r -u 3 step; do
	eval "words=($step)"
	# shellcheck disable=SC2154 # the line above sets it
	if [ -n "${refusals[$step]:-}" ]; then
		check "$step" output_matches "${refusals[$step]}" exits_with 0,1 ctl n1 "${words[@]}"
	else
		check "$step" ctl n1 "${words[@]}"
	fi
done 3< <(list_next_steps | grep -v "^service rm "; list_next_steps | grep "^service rm ") # the others need the service
check "the neighbor was left alone" has_running_tasks n1 blog_web 1
finish_test
