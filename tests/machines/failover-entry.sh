# The sections of tests/machines/failover in which one node has the entry address, the leader and the primary. The clients
# know only that address, which keepalived holds with the file from the package.
# shellcheck shell=bash disable=SC2016,SC2034,SC2154

entry_sections=(hang dead watchdog load)
entry_address=192.168.78.100

configure_keepalived() { # NODE
	local n peers=()
	for n in n1 n2 n3; do [ "$n" = "$1" ] || peers+=("$(address_of "$n")"); done
	on_node "$1" sh -ec 'command -v keepalived ||
			DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends keepalived
		systemctl stop keepalived
		sed "s/192.0.2.2/$1/; s/192.0.2.3/$2/; s/192.0.2.100/$3/" /usr/share/swarm-node/keepalived.conf >/etc/keepalived/keepalived.conf
		sync' sh "${peers[@]}" $entry_address
}
start_keepalived() { on_node "$1" systemctl start keepalived; }
has_entry_address() { output_matches "$entry_address" on_node "$1" ip -4 address; }
has_entry_commit_since() { awk -v since="$1" '$1 == "write" && $2 > since { found = 1 } END { exit !found }' "$log"; }
wait_for_entry_commit() { must "writes commit through the entry address" eventually has_entry_commit_since "$(date +%s.%N)"; }

give_roles_to_leader() { # sets `victim` and `standby`, and starts the clients
	must "keepalived is set up" in_parallel "n1 n2 n3" configure_keepalived
	victim=$(find_leader)
	via=$(other_than "$victim")
	must "PostgreSQL answers through $via" eventually find_primary # that node may just have booted
	[ "$(find_primary)" = "$victim" ] || must "the database moves to the leader" ctl "$via" volume move sync_data "$victim"
	must "the data is on two disks" eventually is_on_two_disks
	standby=$(find_standby)
	start_keepalived "$victim"
	must "$victim has the entry address" eventually has_entry_address "$victim"
	must "the others stand by" in_parallel "n1 n2 n3" start_keepalived
	launch_clients $entry_address
	wait_for_entry_commit
}
gather_roles() {
	deploy_sync
	give_roles_to_leader
	# That takes minutes, and an emulated leader that stalls for a second meanwhile is replaced.
	if [ "$(find_leader)" != "$victim" ]; then
		echo "-- $victim no longer leads, so the roles go to its successor"
		stop_and_check_clients
		give_roles_to_leader
	fi
	must "$victim has the primary" output_is "$victim" find_primary
	must "$victim leads" output_is "$victim" find_leader
}
end_entry_fault() {
	repair
	wait_for_managers
	must "the data is on two disks again" eventually is_on_two_disks
	wait_for_entry_commit
	stop_and_check_clients
}
lose_entry_node() { # COMMAND-OF-VMS
	local since
	gather_roles
	since=$(date +%s.%N)
	vms "$1" "$victim" || exit
	sleep 2 # the write that is under way may still get through
	wait_for_entry_commit
	report "$1 ($victim: entry, leader, primary): no commit for $("$clients" pause "$log" "$since") s"
	check "the standby has taken over" output_is "$standby" find_primary
	check "status names $victim" eventually output_matches "$victim (is down|cannot write to its disk)" ctl "$via" status
}
count_restarts() { on_node "$1" systemctl show -P NRestarts swarm-agentd; }
is_released_or_named() {
	output_lacks ro:Primary on_node "$victim" cat /proc/drbd ||
		output_matches "$victim cannot release a synchronous disk" ctl "$via" status
}

run_dead() {
	lose_entry_node power-off
	end_entry_fault
}

run_hang() {
	local n
	local -A restarts
	for n in n1 n2 n3; do restarts[$n]=$(count_restarts "$n"); done
	lose_entry_node hang-disk
	end_entry_fault
	check "the watchdog has left the agent alone" output_is "${restarts[$victim]}" count_restarts "$victim"
	must "the old half is released, or status asks for a reset" eventually is_released_or_named
	vms power-off "$victim"
	repair
	wait_for_managers
}

run_watchdog() {
	local before since=$SECONDS
	before=$(count_restarts n3)
	on_node n3 systemctl kill --kill-whom main --signal STOP swarm-agentd
	check "systemd replaces an agent that has stopped" eventually output_is $((before + 1)) count_restarts n3
	report "watchdog: a stopped agent was replaced after $((SECONDS - since)) s"
	wait_for_managers
}

keep_busy() { # NODE
	on_node "$1" sh -c 'timeout "$0" sh -c "while :; do :; done" &
		timeout "$0" sh -c "while dd if=/dev/zero of=/var/filler bs=1M count=500 conv=fsync status=none; do :; done"
		rm /var/filler' "${MINUTES:-20}m"
}
run_load() {
	local tasks
	deploy_sync
	start_clients
	tasks=$(ctl "$via" stack ps -q sync)
	must "the machines are kept busy" in_parallel "n1 n2 n3" keep_busy
	check "no standby has taken over, and no task has moved" output_is "$tasks" ctl "$via" stack ps -q sync
	stop_and_check_clients
}
