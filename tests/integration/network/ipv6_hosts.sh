#!/bin/bash
# Test: functional, 30 s
# Follows the recipe for hosts without IPv4 in docs/operate/clouds.md, whose commands it takes from that page.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-ipv6only}
export SWARM_ADVERTISE=eth0 # the agents get no address of their own, so that init and join decide
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/route/http/lib.sh
. "$integration_dir/route/http/lib.sh"

make_tunnel() { # N PEER-N
	mkdir -p /run/wireguard
	on_node "n$1" mount -t tmpfs lab /run/wireguard # for wireguard-go, whose socket has the interface's name
	sed -n '/^## Hosts without IPv4/,/^## Nodes/ { /^\(ip\|wg\) /p }' "$repo_dir/docs/operate/clouds.md" |
		sed "s|/etc/wireguard/key|$work_dir/key$1|; s|PUBLIC-KEY|$(wg pubkey <"$work_dir/key$2")|
			s|::2]|::$2]|; s|99.2/32|99.$2/32|; s|99.1/24|99.$1/24|" >"$work_dir/recipe"
	on_node "n$1" sh -e "$work_dir/recipe" && on_node "n$1" ip link show wg0
}

start_lab 2 1 --empty
check "n2 gets an image, while it can reach the lab's registry" ctl n2 image pull busybox
outside ip addr add 2001:db8::fe/64 dev br0 nodad
for n in 1 2; do
	on_node n$n ip -4 addr flush dev eth0
	on_node n$n ip addr add 2001:db8::$n/64 dev eth0 nodad
	(umask 077 && wg genkey >"$work_dir/key$n")
done
for given in "" eth0 2001:db8::1 "[2001:db8::1]:2377"; do
	check "init with the address '$given' says what is needed" output_matches "give each a private IPv4 address" \
		not ctl n1 init ${given:+--advertise-addr "$given"}
done

check "n1 makes its end of the tunnel" make_tunnel 1 2
check "n2 makes the other" make_tunnel 2 1
# shellcheck disable=SC2086
check "init works" ctl n1 init $SWARM_INIT_OPTIONS --advertise-addr wg0
check "join works" ctl n2 join --advertise-addr wg0 --token "$(ctl n1 join-token -q worker)" 192.168.99.1:2377
check "a site is deployed on n2" ctl n1 stack deploy --resolve-image never -c - s <<'YML'
services:
  web:
    image: busybox
    command: sh -c 'echo hello >/index.html; exec httpd -f'
    deploy: { placement: { constraints: [node.hostname==n2] } }
    x-http: { host: "app.test:80", certificate: none }
YML
check "n1 serves it to a visitor over IPv6" within 30 output_is hello \
	outside curl -sSg -m 10 --noproxy '*' -H 'Host: app.test' 'http://[2001:db8::1]/'
finish_test
