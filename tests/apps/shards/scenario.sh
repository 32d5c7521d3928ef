# The application "shards": a Redis cluster survives edits and a reboot, and a stopped server can be archived.
# Sourced by tests/apps/run.
# shellcheck shell=bash
# shellcheck disable=SC2154 # lab_script, run_dir and work_dir are set by integration/lib.sh

up_shards() { (cd "$work_dir/apps/shards" && CLIENTS=$1 laptop up -d); } # MAX-CLIENTS
shards_cli() { ctl n1 exec shards_client timeout 60 redis-cli "$@"; }
shards_are_whole() {
	local member
	for member in r1 r2 r3 r4 r5 r6; do
		output_matches '^cluster_state:ok' shards_cli -h $member cluster info &&
			output_lacks 'fail|disconnected|noaddr' shards_cli -h $member cluster nodes || return 1
	done
}
# for_each_key COMMAND: runs the Redis command for 30 keys, which cover all shards. & stands for the key.
for_each_key() { seq 30 | sed "s/.*/$1/" | ctl n1 exec -i shards_client redis-cli -c -h r1 | grep -v '^->'; }
shards_have_keys() { output_is "$(seq 30)" for_each_key 'get &'; }

docker_on_n3() { DOCKER_HOST="unix://$run_dir/n3/run/docker.sock" timeout 60 docker "$@"; }
log_checksum() { on_node n3 sh -c "cat '$1'/appendonlydir/* | cksum"; } # DIRECTORY
log_has_changed() { [ "$(log_checksum "$1")" != "$2" ]; }               # DIRECTORY CHECKSUM

test_archive() {
	local id data sum
	id=$(docker_on_n3 ps -q --filter label=com.docker.swarm.service.name=shards_log)
	data=$(docker_on_n3 inspect -f '{{ (index .Mounts 0).Source }}' "$id")
	check "shards: the server is being written to" within 20 log_has_changed "$data" "$(log_checksum "$data")"
	check "shards: docker stop" docker_on_n3 stop "$id"
	sum=$(log_checksum "$data")
	check "shards: its volume is archived" on_node n3 tar -C "$data" -cf /srv/log.tar .
	check "shards: nothing is written meanwhile" throughout 8 output_is "$sum" log_checksum "$data"
	check "shards: the archive equals the volume" on_node n3 tar -C "$data" -df /srv/log.tar
	check "shards: docker start" docker_on_n3 start "$id"
	check "shards: the writes resume" within 20 log_has_changed "$data" "$sum"
}

test_shards() {
	local edit
	echo "== shards"
	check "shards: Redis is built" timeout 900 "$lab_script" ctl n1 build -t shards/redis "$work_dir/apps/guestbook/cache"
	check "shards: up" up_shards 100
	check "shards: the members are on three nodes" \
		output_is $'n1\nn2\nn3' eval "for r in r1 r2 r3 r4 r5 r6; do nodes_of_service shards_\$r; done | sort -u"
	check "shards: the cluster is created" shards_cli --cluster create r{1,2,3,4,5,6}:6379 --cluster-replicas 1 --cluster-yes
	check "shards: it is whole" within 30 shards_are_whole
	check "shards: keys are written" output_lacks '[^OK]' for_each_key 'set & &'
	for edit in 1 2 3 4 5; do
		check "shards: edit $edit" up_shards 10$edit
		check "shards: it has been applied" output_matches "^10$edit" shards_cli -h r6 config get maxclients
		check "shards: the cluster is whole again" within 30 shards_are_whole
		check "shards: it has its keys" within 10 shards_have_keys
	done
	test_archive
	"$lab_script" reboot n1 n2 n3
	check "shards: the cluster is whole after a reboot of all nodes" within 90 shards_are_whole
	check "shards: it still has its keys" within 10 shards_have_keys
	check "shards is removed" ctl n1 stack rm shards
}
