#!/bin/bash
# Test: functional, 90 s
# Tests that the commands in docs/operate work as written. Some are tested elsewhere: those in ports.md by
# firewall.sh, and those that need apt, ssh or systemd by tests/machines/run.
set -uo pipefail
LAB=${LAB:-docs}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

list_examples() { # prints the indented lines in docs/operate; each is a command or an agent.conf setting
	local page sections_tested_elsewhere='Kept data|When all servers are lost|Restore the projects too'
	for page in "$repo_dir"/docs/operate/*.md; do
		# The commands that move, copy and back up volumes need data to work on. The volume_*.sh tests run them.
		# Likewise, troubleshooting.sh runs those that look at the past, adopt*.sh those that need Docker,
		# risks.sh those about risks, project_backups.sh and saved_cluster.sh those that back up a project and a cluster,
		# lost_cluster.sh those that bring back a cluster, databases.sh those about a command before a backup, and
		# maintenance.sh those of the maintenance page.
		[[ $page =~ /(ports|volumes|troubleshooting|history|logs|moving|risks|backup|databases|maintenance).md$ ]] ||
			sed -nE "/^#+ ($sections_tested_elsewhere)\$/,/^#/d"'; /^```/,/^```/d; s/ +# .*//; s/^ {4,}//p' "$page"
	done
}
untested_commands() { # prints the commands that appear neither in this file nor in tests/machines/run
	local line
	list_examples | grep -v '^[a-z-]* = ' | while read -r line; do
		grep -qF "'$line'" "$integration_dir/operations_docs.sh" "$repo_dir/tests/machines/run" || echo "$line"
	done
}
# run_doc_example NODE LINE [ANSWER]: runs a documented command in a terminal, with its placeholders filled in. Types
# ANSWER at every prompt.
run_doc_example() {
	local line=${2/TOKEN/${token:-}}
	line=${line/MANAGER/192.168.77.1} line=${line/ADDRESS/192.168.77.1} line=${line/NODE NODE/n2 n3}
	line=${line/WEBHOOK/http://127.0.0.1:1}
	while [ -n "${3:-}" ] && echo "$3"; do sleep 0.5; done 2>/dev/null |
		PATH=$(cat "$run_dir/bin"):$PATH SWARM_RUN_DIR=$run_dir/$1/run NO_COLOR=1 on_node "$1" timeout 300 \
		script -qec "$line" /dev/null
	return "${PIPESTATUS[1]}"
}
check_doc_example() { check "$2" within 120 run_doc_example "$@"; }
count_managers() { ctl n1 node ls --format '{{.ManagerStatus}}' | grep -cwiE 'leader|reachable'; }

check "every documented command is tested" output_is "" untested_commands
SWARM_ADVERTISE=eth0 start_lab 3 1 --empty
cd "$work_dir" || exit 1
list_examples | grep '^[a-z-]* = ' >agent.conf
check "the agent accepts the documented agent.conf lines" \
	"$(cat "$run_dir/bin")/swarm-agentd" --check --config agent.conf
echo "peer-port = none" >agent.conf
check "the agent rejects an invalid line" \
	output_matches "peer-port.*expected" not "$(cat "$run_dir/bin")/swarm-agentd" --check --config agent.conf

check_doc_example n1 'swarmctl host check'
check_doc_example n1 'swarmctl init --advertise-addr eth0'
# shellcheck disable=SC2086
check "the cluster gets the tests' timers" ctl n1 update $SWARM_INIT_OPTIONS
token=$(ctl n1 join-token -q worker)
for n in n2 n3; do check_doc_example $n 'swarmctl join --token TOKEN --advertise-addr eth0 MANAGER:2377'; done
check_doc_example n1 'swarmctl net check'
check_doc_example n1 'swarmctl node df n2'
check_doc_example n1 'swarmctl operator create --read-only -o wall.ctx wall' # "wall" is the operator's name
check "the operators admin and ci are created" eval 'ctl n1 operator create -o admin.ctx admin && ctl n1 operator create -o ci.ctx ci'
check_doc_example n1 'swarmctl operator renew -o admin.ctx admin'
check "ci reads a join token" ctl n1 --context ./ci.ctx join-token -q worker
check "the audit trail has that" output_matches "ci .*JoinTokenGet +ok" run_doc_example n1 'swarmctl audit --since 7d --operator ci'
check_doc_example n1 'swarmctl cluster inspect'
check_doc_example n1 'swarmctl update --data-format-upgrade hold'
check "'update --data-format-upgrade now' fails, because the cluster already uses the newest data format" \
	output_matches "already uses format version 0" not run_doc_example n1 'swarmctl update --data-format-upgrade now'
check_doc_example n1 'swarmctl update --data-format-upgrade auto'
check_doc_example n1 'curl -f http://127.0.0.1:9323/metrics'
check_doc_example n1 'curl -f http://127.0.0.1:9323/healthz'
check "the test post reports that nothing listens at the webhook's address" output_matches "Webhook 1 .*connect" \
	not run_doc_example n1 'swarmctl update --webhook-add WEBHOOK --webhook-only alert --webhook-test'
check_doc_example n1 'swarmctl update --webhook-add WEBHOOK --webhook-only alert,stack.update'
check_doc_example n1 'swarmctl update --webhook-add WEBHOOK --webhook-only alert,registry.newer_image'
check_doc_example n1 'swarmctl update --webhook-rm WEBHOOK'

echo "== data.md and recovery.md"
cat >compose.yaml <<'YAML'
services:
  db:
    image: busybox
    command: sleep 9999
    init: true
    volumes: [db:/db, /srv/shop/data:/data, /srv/shop/media:/media]
    deploy: {update_config: {monitor: 0s}, placement: {constraints: [node.hostname == n3]}}
volumes: {db: {}}
YAML
check_doc_example n1 'swarmctl stack deploy --renew-anon-volumes -c compose.yaml shop'
# These two are from failover.md. The lab has no DRBD, so the volume has no standby.
check "the volume is listed" within 20 output_matches "shop_db +n3" run_doc_example n1 'swarmctl volume ls'
check "a promotion needs a standby" output_matches "no complete standby" \
	not run_doc_example n1 'swarmctl volume promote shop_db'
check "the volume has a file" ctl n1 exec shop_db touch /db/row
check_doc_example n1 'swarmctl volume adopt shop_db n3' y
check_doc_example n1 'swarmctl volume take-over /srv/shop/media'
check "the copy is listed" output_matches "shop:/srv/shop/media +directory +n3" run_doc_example n1 'swarmctl stack data shop'
check "the service stops" ctl n1 service scale shop_db=0
check "its node is paused" ctl n1 node update --availability pause n3
check_doc_example n1 'swarmctl volume forget shop_db'
check_doc_example n1 'swarmctl volume forget /srv/shop/data'
check "the node is active again" ctl n1 node update --availability active n3
check "the stack is removed" ctl n1 stack rm shop
check_doc_example n1 'swarmctl volume prune' y

echo "== builds.md"
mkdir -p keys/.ssh && cd keys && ssh-keygen -q -t ed25519 -N '' -f .ssh/deploy || exit 1
printf 'FROM busybox\nRUN --mount=type=ssh,required test -S $SSH_AUTH_SOCK\n' >Dockerfile
check_doc_example n1 'swarmctl node update --label-add swarm.builder=true n3'
HOME=$PWD check_doc_example n1 'swarmctl image build --ssh default=$HOME/.ssh/deploy .'
ssh-agent -D -a "$PWD/agent" >/dev/null &
ssh_agent_pid=$!
SSH_AUTH_SOCK=$PWD/agent check_doc_example n1 'swarmctl image build --ssh default .'
kill $ssh_agent_pid
cd "$work_dir" || exit 1

echo "== project-files.md"
mkdir -p seeded/data && echo seed >seeded/data/file && cd seeded || exit 1
printf 'services:\n  app: {image: busybox, command: sleep 9999, init: true, volumes: [./data:/data]}\n' >compose.yaml
check "a project is deployed from the laptop" laptop up -d
check "the project's data is changed" ctl n1 exec seeded_app touch /data/written
cp compose.yaml before && sed -i 's|\./data:|./moved:|' compose.yaml
check "it is carried to another folder" laptop up -d --carry-data # 'swarmctl up --carry-data'
check "with its files" ctl n1 exec seeded_app test -e /data/written
check "the new folder is written to" ctl n1 exec seeded_app touch /data/later
mv before compose.yaml
check "the first folder is mounted again" laptop up -d --yes
check "what was left behind is brought back" laptop volume carry --yes seeded:./moved # 'swarmctl volume carry shop_uploads'
check "with the later file" ctl n1 exec seeded_app test -e /data/later
check "the project is reset" output_matches "is kept as seeded:./data.kept-" laptop up -d --reset ./data # 'swarmctl up --reset ./data'
check "the project is removed" laptop down
cd "$work_dir" || exit 1

echo "== recovery.md"
check_doc_example n1 'swarmctl cluster backup cluster.backup' my-passphrase
check_doc_example n2 'swarmctl cluster backup --check cluster.backup' my-passphrase
mkdir daily && touch daily/daily-200001{10..29}.backup
# Any file will do as the passphrase file, so reuse agent.conf.
check "the backup timer's script succeeds" run_doc_example n1 "$repo_dir/deploy/systemd/swarm-backup agent.conf daily"
check "the script keeps the last 14 backups" \
	output_is "14 daily-20000117.backup" eval 'echo $(ls daily | wc -l) $(ls daily | head -n 1)'
check_doc_example n1 'swarmctl leave --force'
check_doc_example n1 'swarmctl init --from-backup cluster.backup --advertise-addr ADDRESS' my-passphrase
check_doc_example n2 'swarmctl rejoin ADDRESS'

echo "== failures.md"
check_doc_example n1 'swarmctl node promote NODE NODE'
check "there are three managers" within 120 output_is 3 count_managers
for n in n2 n3; do "$lab_script" kill $n all; done
check_doc_example n1 'swarmctl cluster recover --dry-run'
check_doc_example n1 'swarmctl cluster recover' y

echo "== security.md"
check_doc_example n1 'swarmctl update --autolock'
check_doc_example n1 'swarmctl ca rotate'
key=$(ctl n1 unlock-key -q)
check "the manager has a key for encrypting its stored data" within 120 test -e "$run_dir/n1/run/disk-key"
"$lab_script" reboot n1
check_doc_example n1 'swarmctl unlock' "$key"
check_doc_example n1 'swarmctl unlock-key'
check_doc_example n1 'swarmctl unlock-key --rotate'
check_doc_example n1 'swarmctl update --autolock=false'
finish_test
