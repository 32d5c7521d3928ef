#!/bin/bash
# Test: functional, 30 s
# Tests what names mean in a task: other stacks' names, the host's, those of starting tasks, and
# those of a name server in a container.
set -uo pipefail
LAB=${LAB:-names}
here=$(dirname "$(readlink -f "$0")")
# shellcheck source=tests/integration/lib.sh
. "$here/lib.sh"

deploy() { # STACK: the file comes from standard input
	{
		echo 'x-web: &web { image: busybox, init: true, command: httpd -f -h /etc }'
		echo 'x-often: &often { interval: 1h, start_interval: 1s, start_period: 1h, timeout: 5s }'
		cat
	} >"$work_dir/$1.yml"
	ctl n1 stack deploy -d -c "$work_dir/$1.yml" "$1"
}
# resolve SERVICE NAME [OPTION]: uses the C library, with the task's network and resolv.conf
resolve() {
	ctl n1 exec "$1" cat /etc/resolv.conf >"$work_dir/resolv.conf"
	RES_OPTIONS="attempts:1 ${3:-}" in_netns "$1" unshare -m sh -c \
		"mount --bind '$work_dir/resolv.conf' /etc/resolv.conf && getent -s dns ahostsv4 $2" |
		awk '{ print $1 }' | sort -u
}
count_addresses() { resolve "$@" | wc -l; }
in_netns() { on_node n1 nsenter --net="$(task_netns n1 "$1")" "${@:2}"; } # SERVICE COMMAND...
fetch() { ctl n1 exec "$1" wget -qO- "http://$2/hostname"; }              # CLIENT NAME
start_name_server() { # NETNS ADDRESS [NAME=IPV4...]
	"$lab_script" exec n1 nsenter --net="$1" python3 "$here/name_server.py" "${@:2}" >"$work_dir/$2.log" 2>&1 &
	background_pids+=($!)
	disown
	check "a name server binds $2" within 10 output_is listening cat "$work_dir/$2.log"
}

start_lab 1 1
second_server=::1
on_node n1 grep -qs ' lo$' /proc/net/if_inet6 || second_server=127.0.0.3
printf 'nameserver 127.0.0.2\nnameserver %s\nsearch corp.test\n' $second_server >"$run_dir/resolv.conf"
start_name_server /proc/self/ns/net 127.0.0.2
start_name_server /proc/self/ns/net $second_server nas.corp.test=192.0.2.7 db.corp.test=192.0.2.8
check "a shared network is created" ctl n1 network create proxy
check "one stack is deployed" deploy blog <<'YML'
services:
  db: { <<: *web, hostname: blogs, networks: [proxy] }
networks: { proxy: { external: true } }
YML
check "another is deployed" deploy shop <<'YML'
services:
  db: { <<: *web, hostname: shops }
  app: { <<: *web, networks: [proxy, default] }
  dns: { <<: *web, dns: 127.0.0.1, networks: { lan: { ipv4_address: 172.30.0.53 } } }
  user: { <<: *web, dns: 172.30.0.53, networks: [lan] }
  a: { <<: *web, healthcheck: { <<: *often, test: "wget -qO- http://b/hostname" } }
  b: { <<: *web, healthcheck: { <<: *often, test: "wget -qO- http://a/hostname" } }
  ring:
    <<: *web
    hostname: "ring-{{.Task.Slot}}"
    ports: ["8080:80"]
    deploy: { replicas: 2 }
    healthcheck: { <<: *often, test: "test -e /ok" }
networks:
  proxy: { external: true }
  lan: { internal: true, ipam: { config: [{ subnet: 172.30.0.0/24 }] } }
YML
for service in blog_db shop_{db,app,dns,user}; do
	check "$service runs" within 30 has_running_tasks n1 "$service" 1
done

echo "== two stacks have a db"
check "the other stack's has its full name" within 10 output_is blogs fetch shop_app blog_db
check "the short name has one address" output_is 1 count_addresses shop_app db
check "it is the stack's own" within 10 output_is shops fetch shop_app db

echo "== name servers"
start_name_server "$(task_netns n1 shop_dns)" 0.0.0.0 printer.test=192.0.2.9
for option in "" use-vc; do
	over=${option:+ over TCP}
	check "the host's search domain and second server are used$over" output_is 192.0.2.7 resolve shop_app nas $option
	check "dns: names another container$over" output_is 192.0.2.9 resolve shop_user printer.test $option
	check "dns: names the container itself$over" output_is 192.0.2.9 resolve shop_dns printer.test $option
	check "that container still resolves services$over" output_matches '^172\.30' resolve shop_dns user $option
done
check "a container sets up a stateful firewall" in_netns shop_user nft 'table ip own {
	chain in { type filter hook input priority 0; policy drop; ct state established accept; th dport 53 accept; }; }'
for option in "" use-vc; do
	check "it lets lookups pass${option:+ over TCP}" output_matches '^172\.30' resolve shop_user dns $option
done

echo "== starting tasks"
for service in shop_a shop_b; do
	check "$service starts, though the health checks call each other" within 20 has_running_tasks n1 $service 1
done
check "all-tasks lists starting tasks" within 10 output_is 2 count_addresses shop_app all-tasks.ring
check "a starting task reaches its peer by host name" within 10 output_is ring-2 fetch shop_ring.1 ring-2
check "the published port leads to neither" exits_with 7 on_node n1 curl -sf -m 30 http://192.168.77.1:8080/hostname
ctl n1 exec shop_ring.1 touch /ok
check "one becomes healthy" within 20 output_is 1 count_addresses shop_app tasks.ring
fetch_often() { ctl n1 exec "$1" sh -c 'for i in 1 2 3 4 5 6 7 8; do wget -qO- http://ring/hostname; done 2>&1 | sort -u'; }
check "clients reach only that one" within 10 output_is ring-1 fetch_often shop_app
check "the other reaches itself by the service's name" output_is ring-2 fetch_often shop_ring.2

echo "== the agent restarts"
netns=$(task_netns n1 shop_app)
"$lab_script" kill n1 agent
on_node n1 nsenter --net="$netns" bash -c ': </dev/tcp/127.0.0.11/53' &
connect_pid=$!
check "a TCP client is not refused" within 10 output_matches SYN-SENT on_node n1 nsenter --net="$netns" ss -tn
"$lab_script" start n1
check "it connects when the agent is back" wait $connect_pid
check "the resolver returns beside a name server" within 30 output_matches '^172\.30' resolve shop_dns user use-vc
finish_test
