# `lab slow`: delays a node's packets in user space, since not every kernel has netem. Part of deploy/lab.
# Each node has an interface, pNODE, that is normally attached directly to the lab's switch. With a delay, packets take
# this path:
#
#     node - pNODE - bridge sNODE - tap aNODE - vde_switch - wirefilter - vde_switch - tap bNODE - the lab's switch
# shellcheck shell=bash disable=SC2154

# slow NODE MS: delays each packet by MS milliseconds in each direction. If MS is 0, the delay is removed.
slow() {
	local node=$1 ms=$2 dir=$run_dir/$1/slow side
	require_node "$node"
	[[ $ms =~ ^[0-9]{1,5}$ ]] || die "slow $node $ms: expected a number of milliseconds"
	remove_delay "$node"
	[ "$ms" -gt 0 ] || return 0
	"$deploy_dir/install-deps" slow
	mkdir "$dir"
	for side in a b; do
		ip -n "$switch_ns" tuntap add "$side$node" mode tap
		nsenter --net="/run/netns/$switch_ns" vde_switch --daemon --hub --tap "$side$node" --sock "$dir/$side" \
			--pidfile "$dir/$side.pid"
		wait_for 30 "vde_switch to start" test -S "$dir/$side/ctl"
	done
	wirefilter --daemon --pidfile "$dir/wire.pid" -v "$dir/a:$dir/b" -d "$ms" </dev/null
	wait_for 30 "wirefilter to start" test -s "$dir/wire.pid"
	ip -n "$switch_ns" link add "s$node" up type bridge
	ip -n "$switch_ns" link set "a$node" master "s$node" up
	ip -n "$switch_ns" link set "b$node" master br0 up
	ip -n "$switch_ns" link set "p$node" master "s$node"
}

remove_delay() {
	local dir=$run_dir/$1/slow name prefix
	[ -d "$dir" ] || return 0
	ip -n "$switch_ns" link set "p$1" master br0 2>/dev/null || true
	for name in wire a b; do kill -9 "$(cat "$dir/$name.pid" 2>/dev/null)" 2>/dev/null || true; done
	for prefix in s a b; do ip -n "$switch_ns" link del "$prefix$1" 2>/dev/null || true; done
	rm -rf "$dir"
}
