#!/bin/bash
# Test: functional, 50 s
# Tests `swarmctl host check`, which looks for problems on a host. `swarmctl init` and `swarmctl join` run it too.
set -uo pipefail
LAB=${LAB:-host}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

occupy_port() { # NODE tcp|udp PORT: starts a program that binds to the port
	on_node "$1" python3 -c "
import socket, sys, time
s = socket.socket(socket.AF_INET, socket.SOCK_STREAM if '$2' == 'tcp' else socket.SOCK_DGRAM)
s.bind(('0.0.0.0', $3))
if '$2' == 'tcp': s.listen()
print('bound', flush=True)
time.sleep(1000)" >"$work_dir/bound$3" &
	background_pids+=($!)
	within 60 test -s "$work_dir/bound$3"
}
# host_check_says ITEM RESULT PATTERN: runs the host check on n2 with $host_check_args, and expects a matching line
host_check_says() { output_matches "^$1 +$2 +.*$3" ctl n2 host check "${host_check_args[@]}"; }
fails_with() { # PATTERN COMMAND...: expects the command to fail with matching output
	local pattern=$1 out
	shift
	out=$("$@" 2>&1) && { echo "succeeded: $out"; return 1; }
	grep -qE -- "$pattern" <<<"$out" || { echo "expected /$pattern/, got: $out"; return 1; }
}

start_lab 3 3 --empty
host_check_args=()
check "a clean host passes the check" ctl n2 host check
check "the output lists every item" output_is "address backups clock container disk encryption firewall kernel managers pools ports programs " \
	bash -c "'$lab_script' ctl n2 host check --format '{{.Item}}' | sort -u | tr '\n' ' '"
check "a container has run" host_check_says container ok ''
checks_at_once() { seq 4 | xargs -P 4 -I {} "$lab_script" ctl n2 host check; }
check "four checks at once pass" checks_at_once
leftovers() { # NODE
	local cgroup
	cgroup=$(<"$run_dir/$1/run/cgroup")/host-check
	ls -d "/var/lib/swarm-lab/$LAB/$1/check" /sys/fs/cgroup/{,*/}"$cgroup" 2>/dev/null
	on_node "$1" grep -F "$LAB/$1/check" /proc/mounts
	pgrep -af "$LAB/$1/check"
}
check "the checks leave nothing behind" output_is "" leftovers n2

echo "== the container"
restart_n3() { "$lab_script" kill n3 agent && SWARM_AGENT_OPTIONS=$1 "$lab_script" start n3; } # OPTIONS
cat >"$work_dir/runtime" <<SH
#!/bin/sh
[ "\$3" != run ] || . $work_dir/fault
exec crun "\$@"
SH
chmod +x "$work_dir/runtime"
restart_n3 "--runtime $work_dir/runtime"
echo 'sed -i "s/0 2147483647/x/" $5/config.json' >"$work_dir/fault"
check "a container that can't start stops 'init', with the runtime's message" \
	fails_with "ERROR: container: tasks can't run here: .*ping_group_range" ctl n3 init --advertise-addr 192.168.77.3
echo 'ip addr flush dev peer' >"$work_dir/fault" # the runtime starts at the far end of the container's link
check "a container without a working network is an error" \
	fails_with "container +error .*packet from a test container did not arrive" ctl n3 host check
echo "sed -i 's|/proc/[0-9]*/fd/[0-9]*|/proc/'\$\$'/ns/net|' \$5/config.json; kill -9 \$PPID" >"$work_dir/fault"
check "the agent is killed during a check" output_matches "connection" not ctl n3 host check
check "its files are still there" output_matches /check leftovers n3
restart_n3 "--runtime $work_dir/none"
check "the next agent finds nothing, or removes it" within 5 output_is "" leftovers n3
check "a missing runtime causes a warning" output_matches 'container +warning .*none is not installed' ctl n3 host check

# An agent in a user namespace, as in an unprivileged LXC guest.
bin_dir=$(dirname "$(readlink "/proc/$(<"$run_dir/n3/agent.pid")/exe")")
unshare --map-root-user --net --mount "$bin_dir/swarm-agentd" --state-dir "$work_dir/guest" --run-dir "$work_dir/guest-run" \
	--docker-engine "$work_dir/no-docker.sock" --manager-user root >"$work_dir/guest.log" 2>&1 &
background_pids+=($!)
check "a user namespace is refused by name" within 10 fails_with 'kernel +error .*user namespace, such as an unprivileged LXC guest' \
	"$bin_dir/swarmctl" --run-dir "$work_dir/guest-run" host check

echo "== a cluster"
# shellcheck disable=SC2086
check "the first manager creates the cluster" ctl n1 init $SWARM_INIT_OPTIONS --advertise-addr 192.168.77.1
token=$(ctl n1 join-token -q manager)

echo "== ports"
check "a program occupies port 2377" occupy_port n2 tcp 2377
check "the check warns that the fallback port will be used" \
	host_check_says ports warning '2377/tcp is in use by python3.*2387'
host_check_args=(--listen-addr 0.0.0.0:2377)
check "a port in use is an error if it was requested explicitly" \
	fails_with '2377/tcp is in use by python3' ctl n2 host check "${host_check_args[@]}"
host_check_args=()
check "a program occupies port 4789" occupy_port n2 udp 4789
check "the conflict on port 4789 is an error" fails_with '4789/udp is in use by python3' ctl n2 host check
check "the conflict makes 'join' fail too" \
	fails_with 'ERROR: ports: 4789/udp.*' ctl n2 join --token "$token" 192.168.77.1:2377
check "the error says what to do" fails_with '--skip-check ports' ctl n2 join --token "$token" 192.168.77.1:2377

echo "== addresses"
check "an unreachable manager is an error" \
	fails_with '192.168.77.99:2377 is not responding' ctl n2 host check 192.168.77.99
check "a manager that refuses connections is reported" \
	fails_with '192.168.77.3:2377 is refusing connections' ctl n2 host check 192.168.77.3
on_node n2 nft -f - <<'NFT'
table ip drop_large { chain out { type filter hook output priority 0; ip length > 1400 tcp dport 2377 drop; }; }
NFT
check "a route that drops large packets causes a warning" \
	output_matches 'managers +warning +192.168.77.1:2377 answers, but' ctl n2 host check 192.168.77.1
on_node n2 nft delete table ip drop_large
# An address with a limited lifetime looks as if it came from DHCP.
on_node n2 ip addr add 192.168.78.2/24 dev eth0 valid_lft 3600 preferred_lft 3600
host_check_args=(--advertise-addr 192.168.78.2)
check "a DHCP address causes a warning" host_check_says address warning '--advertise-addr eth0'
on_node n2 ip addr del 192.168.78.2/24 dev eth0
check "a missing interface is an error" fails_with 'eth7 is neither' ctl n2 host check --advertise-addr eth7
host_check_args=()
on_node n2 sh -c "echo nameserver 10.200.0.1 >'$work_dir/resolv' && mount --bind '$work_dir/resolv' /etc/resolv.conf"
check "a name server within the address pool causes a warning" \
	host_check_says pools warning 'name server 10.200.0.1 is within the address pool 10.0.0.0/8'

echo "== firewall and clock"
on_node n1 sh -c "(
	echo 'add table inet own { flags owner; }'
	echo 'add chain inet own f { type filter hook forward priority 0; policy drop; }'
	exec sleep 1000
) | nft -i" >/dev/null 2>&1 &
background_pids+=($!)
check "an nftables table owned by another program causes a warning" within 10 output_matches \
	'firewall +warning .*table inet own can.t be changed .*accept traffic forwarded' ctl n1 host check
check "'net check' reports that table too" within 5 output_matches 'n1 +table inet own can.t be changed' ctl n1 net check
on_node n3 sh -c "(
	echo 'add table inet firewalld { flags owner; }'
	echo 'add chain inet firewalld f { type filter hook forward priority 0; policy drop; }'
	exec sleep 1000
) | nft -i" >/dev/null 2>&1 &
background_pids+=($!)
check "outside a cluster, no rule is promised for such a table" within 10 output_matches \
	'firewall +warning +firewalld blocks .*--zone=trusted --add-interface=[a-z0-9]+up' ctl n3 host check
on_node n2 iptables -P FORWARD DROP
check "a firewall with a DROP policy passes the check" host_check_says firewall ok 'ip filter FORWARD'
"$lab_script" kill n3 agent
SWARM_AGENT_ENV="LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1) FAKETIME=-2h FAKETIME_DONT_FAKE_MONOTONIC=1" "$lab_script" start n3
check "a clock two hours behind is an error" \
	fails_with 'clock +error +.* 7[12][0-9][0-9] s behind that of the manager' ctl n3 host check 192.168.77.1
check "--skip-check rejects an unknown item" fails_with 'no such check' \
	ctl n2 join --skip-check time --token "$token" 192.168.77.1:2377
check "--skip-check lets the node join despite the conflict on port 4789" \
	ctl n2 join --skip-check ports --token "$token" 192.168.77.1:2377
check "the new manager listens on the fallback port" within 20 on_node n1 bash -c '</dev/tcp/192.168.77.2/2387'
finish_test
