# For old_release.sh, kept logs, history, stopped services, and projects that have been adopted
# from Docker, but are not --done. After the upgrade "guest" goes back to Docker, and "settler" stays.
# shellcheck shell=bash
# shellcheck disable=SC2154 # set by ../../lib.sh

# shellcheck source=tests/integration/adopt/lib.sh
. "$integration_dir/adopt/lib.sh"

diary() { (cd diary && laptop compose "$@"); }
past_began=$(date +%s)

adopt_project() { # NAME PORT
	mkdir -p "$(project_dir n4 "$1")"
	cat >"$(project_dir n4 "$1")/compose.yml" <<YML
services:
  web: { image: busybox, command: httpd -f -h /data, init: true, restart: always, volumes: ["data:/data"], ports: ["$2:80"] }
volumes: { data: {} }
YML
	compose n4 "$1" up -d && compose n4 "$1" exec -T web sh -c 'echo docker >/data/index.html' &&
		laptop adopt "$1" && laptop exec "$1_web" sh -c 'echo swarm >>/data/index.html'
}
serves_both_writes() { output_is $'docker\nswarm' run_outside curl -sS -m 10 "http://192.168.77.4:$1/"; } # PORT

create_past() {
	mkdir diary
	cat >diary/compose.yml <<'YML'
x-defaults: &defaults
  image: busybox
  init: true
  restart: always
  command: sh -c 'echo dear diary | tee -a /runs; exec sleep 100000'
  deploy: { placement: { constraints: [node.hostname == n3] } }
services: { gone: *defaults, resting: *defaults }
YML
	check "a project is deployed" diary up -d
	check "both of its services have run" within 30 output_is 2 eval 'diary logs | grep -c "dear diary"'
	check "one is removed" laptop service rm diary_gone
	check "the other is stopped" diary stop resting
	require "dockerd starts" start_docker n4
	check "a project is adopted" adopt_project guest 8091
	check "and another" adopt_project settler 8092
}

# Prints the node's first sample. A warning may name the minute in which its agent was replaced.
read_history() {
	laptop top --since "$past_began" --until "$past_ended" --format json n3 2>/dev/null |
		jq -ce '.Series.memory | map(values) | first'
}
has_history() { past_ended=$(date +%s) && read_history; }
note_history() {
	check "a node has recorded a sample" within 150 has_history
	past_history=$(read_history)
}

check_past() { # WHEN
	check "$1, the removed service's log is kept" within 30 output_matches 'dear diary' laptop service logs diary_gone
	check "so is the history" within 30 output_is "$past_history" read_history
	check "the stopped service stays stopped" \
		within 30 output_is "0/1 (1 stopped)" laptop service ls --filter name=diary_resting --format '{{.Replicas}}'
	check "an adopted project has its data" within 60 serves_both_writes 8092
}

finish_moves() {
	check "a project that the old release adopted goes back" laptop adopt --back guest
	check "Docker runs it" output_matches '^[0-9a-f]{12}$' docker_containers n4 guest
	check "with all its data" within 30 serves_both_writes 8091
	check "the other's move is finished" laptop adopt --done settler
	check "Docker has no container of it left" output_is "" docker_containers n4 settler --all
	stop_docker
}

start_stopped_service() {
	check "the stopped service starts" diary start resting
	check "it has the files of its first run" within 30 output_is 2 laptop exec diary_resting grep -c diary /runs
}
