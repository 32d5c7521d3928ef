#!/bin/bash
# Test: functional, 30 s
# Operators and visitors that come over IPv6.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-ipv6cl}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

listens_at() { output_matches " $2:2377 " on_node "$1" ss -Hltn; }
mkdir "$work_dir/site"
cd "$work_dir/site" || exit
cat >compose.yml <<'YML'
x-server: &server
  image: busybox
  init: true
  command: httpd -f -p 0.0.0.0:80
  healthcheck: {test: "netstat -ltn | grep -q ':80 '", interval: 1s, retries: 60}
  deploy: {placement: {constraints: [node.hostname == n1]}}
services:
  four: {<<: *server, ports: ["8084:80"]}
  bound: {<<: *server, ports: ["0.0.0.0:8085:80"]}
  both: {<<: *server, ports: ["8086:80"], command: httpd -f -p 80}
YML

start_lab 2 1 --empty
on_node n1 ip addr add 2001:db8:77::1/64 dev eth0 nodad
on_node n2 sysctl -qw net.ipv6.conf.all.disable_ipv6=1 net.ipv6.conf.default.disable_ipv6=1

echo "== managers"
check "a cluster is created" ctl n1 init --skip-check clock --advertise-addr 192.168.77.1
check "a host without IPv6 joins as a manager" output_lacks "ffff" \
	ctl n2 join --skip-check clock --token "$(ctl n1 join-token -q manager)" --advertise-addr 192.168.77.2 192.168.77.1:2377
check "it listens on IPv4" within 20 listens_at n2 0.0.0.0
check "a context is made" ctl n1 operator create --address '[2001:db8:77::1]:2377' -o "$work_dir/six.ctx" six
check "it works over IPv6" output_matches n2 ctl n1 --context "$work_dir/six.ctx" node ls

echo "== a server that listens only on IPv4"
check "up warns" output_matches "warning: site_four.1: IPv6 clients are refused.* port 80 only for IPv4" ctl n1 up -d
check "so does explain" output_matches "IPv6 clients are refused" ctl n1 explain site_four
check "but not if the port is bound to IPv4" output_lacks IPv6 ctl n1 explain site_bound
check "or the server has both families" output_lacks IPv6 ctl n1 explain site_both
check "a service has no health check" \
	ctl n1 service create -q --name plain -p 8087:80 --constraint node.hostname==n1 --init busybox httpd -f -p 0.0.0.0:80
check "it is looked at too" within 15 output_matches "IPv6 clients are refused" ctl n1 explain plain

finish_test
