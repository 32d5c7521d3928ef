#!/bin/bash
# Test: functional, 150 s
# Three managers of the previous release are upgraded to this one, and go back. Meanwhile a visitor sends requests and
# holds a connection, and a writer changes the cluster with the previous release's client. No request may fail.
set -uo pipefail
LAB=${LAB:-downgr}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
old_release=$("$integration_dir/build-release" 606cefb16) && new_release=$(build_programs) || exit
visitor=(nsenter --net="/run/netns/swl-$LAB" python3)

runs_manager() { [ "/proc/$(<"$run_dir/$1/run/manager.pid")/exe" -ef "$2/swarm-managerd" ]; } # NODE RELEASE
has_writes() { [ "$(wc -l <written)" -ge "$1" ]; }                                             # COUNT
list_writes() { ctl "$1" config ls --format '{{.Name}}' | grep ^write- | sort -V; }            # NODE
serves() { within 30 output_is hello on_node n1 curl -sm 2 "http://192.168.77.1:$1/"; }        # PORT
write_until_stopped() {
	for ((i = 1; ; i++)); do
		[ -e running ] || return 0
		if laptop config create "write-$i" web.yml >reply 2>&1; then echo "write-$i" >>written; else cat reply >>refused; fi
		sleep 0.5
	done
}
switch_nodes() { # RELEASE
	local node
	for node in n1 n2 n3; do
		check "$node gets the release" "$lab_script" upgrade $node "$1"
		check "its manager restarts" within 90 runs_manager $node "$1"
		check "the writer goes on" within 60 has_writes $(($(wc -l <written) + 3))
	done
}
write_stack() { # NAME PORTS
	cat >"$1.yml" <<YML
services:
  web:
    image: busybox
    command: sh -c 'echo hello >/data/index.html; exec httpd -f -h /data'
    stop_signal: KILL
    ports: [$2]
    volumes: ["data:/data"]
    deploy: { mode: global, update_config: { monitor: 0s } }
volumes: { data: {} }
YML
}

cd "$work_dir" || exit
write_stack web '"8080:80", { target: 9000, published: 9000, mode: host }'
write_stack later '"8081:80"'
SWARM_BIN=$old_release start_lab 3 3
check "a service is deployed" laptop stack deploy -c web.yml web
"$lab_script" exec n2 nsenter --net="$(task_netns n2 web_web)" python3 "$integration_dir/echo.py" serve web 9000 &>/dev/null &
background_pids+=($!)
check "it answers" within 30 "${visitor[@]}" "$integration_dir/echo.py" ask tcp 192.168.77.2 9000

touch running written refused
client_pids=()
for n in 1 3; do
	"${visitor[@]}" "$integration_dir/load.py" 5 1800 192.168.77.$n 8080 running >load.$n 2>&1 &
	client_pids+=($!)
done
while [ -e running ]; do echo && sleep 0.5; done | "${visitor[@]}" "$integration_dir/echo.py" hold tcp 192.168.77.2 9000 >held 2>&1 &
client_pids+=($!)
write_until_stopped &
client_pids+=($!)
background_pids+=("${client_pids[@]}")
containers=$(list_containers)

echo "== upgrade"
switch_nodes "$new_release"
check "all nodes support a newer format" within 30 output_matches NextFormatVersion ctl n1 cluster inspect
check "no container was restarted" output_is "$containers" list_containers
check "this release deploys another stack" ctl n1 stack deploy -c later.yml later
containers=$(list_containers)

echo "== go back"
switch_nodes "$old_release"
rm running
wait "${client_pids[@]}"
for n in 1 3; do check "no request was lost at n$n: $(head -n 1 load.$n)" output_matches '^[1-9][0-9]* requests, 0 failed' cat load.$n; done
check "every request on the open connection was answered" output_is web sh -c 'cut -d" " -f1 held | sort -u'
check "no write failed, and $(wc -l <written) succeeded" output_is "" cat refused
for n in n1 n2 n3; do check "$n has them all" within 10 output_is "$(<written)" list_writes $n; done
check "no container was restarted" output_is "$containers" list_containers
check "the stack of this release is served" serves 8081
check "the previous release updates it" ctl n1 service update -q --force later_web
check "it is still served" serves 8081
check "no manager's state has diverged" output_lacks diverged ctl n1 events --since 1h --until 0s
cd /
finish_test
