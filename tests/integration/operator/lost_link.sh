#!/bin/bash
# Test: functional, 110 s
# A laptop's packets are dropped in silence while commands wait, over TLS and over ssh. Each command must say so, say when
# the link is back, and end as it would have. A quiet link and a slow upload must draw no such warning.
set -uo pipefail
LAB=${LAB:-lostlink}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/install/ssh/servers.sh
. "$integration_dir/install/ssh/servers.sh"

on_laptop() { nsenter --net="/run/netns/swl-$LAB" env -i HOME="$work_dir" PATH="$work_dir/bin:$PATH" timeout 200 "$@"; }
via() { on_laptop "$bin/swarmctl" --context "$@"; } # CONTEXT ARGS...
cut_link() {
	on_laptop nft 'table inet cut { chain in { type filter hook input priority 0; tcp sport { 22, 2377-2379 } drop; };
		chain out { type filter hook output priority 0; tcp dport { 22, 2377-2379 } drop; }; }'
}
# Logins are shared by the host's name, so another lab's n1 must not have the same one.
printf 'Host %s\n\tHostName 192.168.77.1\n' "$LAB" >>ssh_config
ssh_context=ssh://root@$LAB
echo "* $(<host_key.pub)" >known_hosts
check "a cluster is set up" on_laptop "$bin/swarmctl" init --method archive --skip-check clock --release first "$ssh_context"
on_node n1 nft delete table inet only22
ctl n1 operator create tls -o tls.ctx >/dev/null
check "a context for TLS is imported" on_laptop "$bin/swarmctl" context import tls.ctx

echo "== closed standard streams"
without_input() { "$@" <&-; }
without_streams() { "$@" <&- >&- 2>&-; }
local_ctl=(env SWARM_CONTEXT=default "$bin/swarmctl" --run-dir "$run_dir/n1/run")
check "a service is created" ctl n1 service create -q --name idle --init busybox sleep 100000
check "exec works without standard input" output_is hello without_input "${local_ctl[@]}" exec -i idle echo hello
check "and returns its status without any stream" exits_with 7 without_streams "${local_ctl[@]}" exec -i idle sh -c 'exit 7'

echo "== the link dies"
cat >compose.yml <<'YML'
services:
  migrate:
    image: busybox
    command: sh -c 'until [ -e /done ]; do sleep 0.5; done'
  app:
    image: busybox
    command: sleep 100000
    init: true
    depends_on: { migrate: { condition: service_completed_successfully } }
YML
via tls compose -p one up -d >up_tls.out 2>&1 &
up_tls_pid=$!
via "$ssh_context" compose -p two up -d >up_ssh.out 2>&1 &
up_ssh_pid=$!
via tls exec idle sh -c 'until [ -e /done ]; do sleep 0.5; done' >exec_tls.out 2>&1 &
exec_pid=$!
via "$ssh_context" service logs -f idle >logs_ssh.out 2>&1 &
outputs=(up_tls.out up_ssh.out exec_tls.out logs_ssh.out)
all_say() { [ "$(grep -l "$1" "${outputs[@]}" | wc -l)" = ${#outputs[@]} ]; }
for project in one two; do
	check "the migration of $project runs" within 30 has_running_tasks n1 ${project}_migrate 1
done
check "a quiet link is not called lost" throughout 9 output_lacks "lost the connection" cat "${outputs[@]}"
cut_link
check "each command says that it is lost" within 10 all_say "warning: lost the connection to"
on_laptop nft delete table inet cut
check "and that it is back" within 40 all_say "is back"
for service in one_migrate two_migrate idle; do ctl n1 exec $service touch /done >/dev/null 2>&1; done
check "up succeeds over TLS" wait $up_tls_pid
check "and over ssh" wait $up_ssh_pid
check "exec succeeds" wait $exec_pid
check "the warning came once" output_is 1 grep -c "lost the connection" up_tls.out

echo "== the link is dead when a command starts"
cut_link
via "$ssh_context" service ls >ls_ssh.out 2>&1 &
ls_ssh_pid=$!
check "a context with one address fails plainly" exits_with 4 via tls service ls
cp "$work_dir/out" ls_tls.out
check "and names the address" grep -F "can be reached: 192.168.77.1:2377: timed out while connecting. Check that no firewall" ls_tls.out
check "over ssh, the command says that it waits" within 4 grep "warning: can't reach .* yet" ls_ssh.out
on_laptop nft delete table inet cut
check "and then succeeds" wait $ls_ssh_pid
ctl n1 operator create three --address 192.168.77.1:2378 --address 192.168.77.1:2379 --address 192.168.77.1:2377 -o three.ctx >/dev/null
check "a context with three addresses is imported" on_laptop "$bin/swarmctl" context import three.ctx
cut_link
via three service ls >ls_tls.out 2>&1 &
ls_tls_pid=$!
check "over TLS, the command says that it waits" within 10 grep "warning: can't reach the managers of three yet" ls_tls.out
on_laptop nft delete table inet cut
check "and then succeeds" wait $ls_tls_pid
check "it has said that it got through" grep "The connection to three works now" ls_tls.out

echo "== a slow upload"
head -c 300000 /dev/urandom >large
device=$(on_laptop ip -o route get 192.168.77.1 | grep -oP 'dev \K\S+')
check "the link is slowed" on_laptop tc qdisc add dev "$device" root tbf rate 200kbit burst 16kb latency 500ms
check "it succeeds without a warning" output_lacks "lost the connection" via "$ssh_context" config create large large
on_laptop tc qdisc del dev "$device" root
check "the service is removed, which ends the logs" ctl n1 service rm idle
finish_test
