# What the tests of the entry address share. Source it after ../../lib.sh.
# shellcheck shell=bash disable=SC2154
# shellcheck source=tests/integration/route/http/lib.sh
. "$integration_dir/route/http/lib.sh"

address=203.0.113.9

visit() { outside curl -fsS -m 3 --noproxy '*' -H 'Host: app.test' "http://$address:${1:-80}/"; } # [PORT]
readiness() { status_of "$1" http://any.test/.well-known/swarm/ready -m 3; }                      # NODE
entry_node() { outside ip route show $address | sed -E 's/.* via 192.168.77.([0-9]+) .*/n\1/'; }  # as the provider has it
count_calls() { wc -l <"$work_dir/calls"; }
status_agrees() { output_matches "The entry node is $(entry_node)\." ctl "${1:-n1}" status; } # [VIA-NODE]
has_hook_image() { output_matches busybox ctl "$1" image ls; } # NODE

deploy_site() { # LINE...: further keys of the service
	{
		printf '  web:\n    <<: *web\n    ports: ["8080:80"]\n'
		printf '    %s\n' "$@"
	} | deploy s
}
deploy_routed_site() { deploy_site 'x-http: { host: "app.test:80", certificate: none }' "$@"; }

# Starts the mock provider, and deploys the service ops_move, which calls it. No node has the memory that it reserves.
deploy_hook() {
	local node
	: >"$work_dir/calls"
	nsenter --net="/run/netns/swl-$LAB" python3 "$integration_dir/route/entry/provider.py" "$work_dir" >"$work_dir/provider.log" 2>&1 &
	background_pids+=($!)
	within 30 output_matches 8000 outside ss -Hltn || return
	for node in $(ctl n1 node ls --format '{{.Hostname}}'); do
		ctl n1 node update --label-add "swarm.entry.id=192.168.77.${node#n}" "$node" || return
	done
	ctl n1 stack deploy -c - ops <<'YML'
services:
  move:
    image: busybox
    init: true
    command: [sh, -c, 'IFS=/; wget -qO- "http://192.168.77.254:8000/$$*"', move]
    deploy: { replicas: 0, resources: { reservations: { memory: 4000G } } }
YML
}
