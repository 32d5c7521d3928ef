# The project "team" for old_release.sh, with a context for one project, the audit trail, a host
# path that was taken over, carried data, the entry hook, and built images that a rollback needs.
# shellcheck shell=bash
# shellcheck disable=SC2154 # set by ../../lib.sh

team_uploads=uploads team_carried=after team_database=pg17
in_team() { laptop exec "team_$1" sh -c "$2"; } # SERVICE SCRIPT
with_team() { (cd team && UPLOADS=$team_uploads CARRIED=$team_carried DATABASE=$team_database "$@"); } # COMMAND...
as_team_key() { LAB_CONTEXT=/srv/laptop$work_dir/team.ctx with_team laptop "$@"; }                     # ARGS...
team_has() { within 60 output_is "$2" in_team "$1" 'cat /data/row'; }                                  # SERVICE ROW
entry_node() { laptop http ls | sed -nE 's/.*The entry node is (n[0-9]).*/\1/p' | grep .; }
team_data_tasks() { laptop service ps -q --filter desired-state=running team_carried team_db team_taken | sort; }
hook_output() { for run in $(laptop service ls -q --filter name=move_run_); do laptop service logs --raw "$run"; done; }

create_team() {
	local node
	mkdir team
	printf 'FROM busybox\nCOPY version /\n' >team/Dockerfile
	echo one >team/version
	cat >team/compose.yml <<'YML'
x-defaults: &defaults
  image: busybox
  init: true
  restart: always
  command: sleep 100000
  network_mode: none
  deploy: { update_config: { monitor: 0s }, placement: { constraints: [node.hostname == n4] } }
services:
  app: { <<: *defaults, image: "", build: ., volumes: ["$UPLOADS:/data"] }
  carried: { <<: *defaults, volumes: ["$CARRIED:/data"] }
  db: { <<: *defaults, volumes: ["$DATABASE:/data"] }
  taken: { <<: *defaults, volumes: ["/srv/team:/data"] }
  pair: { <<: *defaults, container_name: pair, volumes: ["pair:/data"] }
volumes: { uploads: {}, media: {}, before: {}, after: {}, pg15: {}, pg17: {}, pair: {} }
YML
	team_carried=before team_database=pg15 check "a project with a built image is deployed" with_team laptop up -d
	for node in app carried db taken; do check "'$node' gets data" in_team $node "echo $node >/data/row"; done
	check "its host path is taken over" laptop volume take-over /srv/team
	check "the copy is written to" in_team taken 'echo copy >/data/row'
	team_database=pg15 check "a volume is carried to another name" with_team laptop up -d --carry-data
	echo two >team/version
	check "another starts empty, with a new build" with_team laptop up -d
	check "and gets newer data" in_team db 'echo new >/data/row'
	check "the project gets a key" laptop operator create team-ci --project team -o team.ctx
	check "that is refused something" output_matches "team-ci|context" not as_team_key join-token worker

	check "a hook is deployed" laptop service create -qd --name move --replicas 0 busybox echo visitors go to
	for node in n1 n2 n3; do ctl n1 node update --label-add "swarm.entry.id=id-of-$node" $node >/dev/null; done
	check "it becomes the entry hook" laptop update --entry-hook move
}

check_team() { # WHEN
	check "$1, carried data is there" team_has carried carried
	check "the path that was taken over still means the copy" team_has taken copy
	check "the key reaches its project" within 30 output_is two as_team_key exec team_app cat /version
	check "and no other" output_lacks site_ as_team_key service ls
	check "the audit trail has the old refusal" within 30 output_matches 'team-ci .*JoinTokenGet +refused' laptop audit
	check "there is an entry node" within 60 entry_node
}

check_team_with_new_swarmctl() {
	local tasks entry
	tasks=$(team_data_tasks)
	check "the key deploys the project" as_team_key up -d
	check "a named container gets no replicas" output_matches "container_name pair" not laptop service scale team_pair=3
	check "no task of its data was replaced" output_is "$tasks" team_data_tasks

	team_uploads=media
	check "a renamed volume draws advice" output_matches "--carry team_uploads" not with_team laptop up -d
	check "it is deployed all the same" with_team laptop up -d --yes
	check "the advice is followed" with_team laptop up -d --carry-data
	check "that copies the volume" team_has app app
	check "and leaves the database alone" team_has db new
	check "a rollback goes to the old release's first image" laptop stack rollback --yes team 1
	check "that runs" within 60 output_is one in_team app 'cat /version'
	check "and the path still means the copy" team_has taken copy
	check "the project is deployed again" with_team laptop up -d --yes

	entry=$(entry_node)
	check "the entry node, $entry, steps down" laptop node update --label-add swarm.entry=off "$entry"
	check "another takes over" within 60 output_differs "$entry" entry_node
	check "the hook has run for it" within 30 output_matches "visitors go to .*id-of-$(entry_node)" hook_output
	laptop node update --label-rm swarm.entry "$entry" >/dev/null
}
