# The operator's commands for tests/machines/failover. Each begins and ends with the data on two disks, and runs while
# the clients write. `primary` and `standby` are the nodes before the command.
# shellcheck shell=bash disable=SC2016,SC2034,SC2154

commands=(convert grow move drain restart reboot restore replace promote)

third_node() { printf '%s\n' n1 n2 n3 | grep -vxE "$primary|$standby"; }
start_time() { sql 'select pg_postmaster_start_time()'; }
has_no_half() { on_node "$1" sh -c '! grep -s cs: /proc/drbd && ! ls /var/lib/swarm/volume-disks/*'; }
capacity_kib() { on_node "$primary" df --output=size /var/lib/swarm/volumes/sync_data/_data | tail -n 1; }
has_more_than() { [ "$(capacity_kib)" -gt "$1" ]; }
redeploy() { stack='' keeps_log=1 deploy sync "$1"; }
check_clean_switch() {
	must "the standby serves" eventually output_is "$standby" find_primary
	check "PostgreSQL was shut down cleanly" output_matches 'was shut down' eval \
		'ctl "$via" service logs --tail 20 sync_db 2>&1 | grep "@$standby.*database system was" | tail -n 1'
}

do_convert() {
	redeploy '{}'
	must "the primary's half is gone" eventually has_no_half "$primary"
	must "the standby's half is gone" eventually has_no_half "$standby"
	wait_for_commits "$via"
	size_mib=$first_size_mib
	redeploy "{x-standby: {sync: true, size: ${size_mib}M}}"
}

do_grow() {
	local before started
	before=$(capacity_kib) && started=$(start_time) || exit
	redeploy "{x-standby: {sync: true, size: $((size_mib += 32))M}}"
	must "the file system has grown" eventually has_more_than $((before + 25000))
	check "PostgreSQL was not restarted" output_is "$started" start_time
}

do_move() {
	standby=$(third_node)
	must "the volume moves to $standby" ctl "$via" volume move sync_data "$standby"
	check_clean_switch
}

do_drain() {
	must "$primary is drained" ctl "$via" node update --availability drain "$primary"
	check_clean_switch
	must "$primary is active again" ctl "$via" node update --availability active "$primary"
}

do_restart() {
	local n started breaks
	count_breaks() { on_node "$primary" dmesg | awk '/susp\( 0 -> 1/ { n++ } END { print n + 0 }'; }
	started=$(start_time) && breaks=$(count_breaks) || exit
	for n in "$primary" "$standby"; do
		must "the agent of $n restarts" on_node "$n" systemctl restart swarm-agentd
		wait_for_commits "$n"
	done
	check "no write was held" throughout 12 output_is "$breaks" count_breaks
	check "PostgreSQL was not restarted" output_is "$started" start_time
}

do_reboot() {
	via=$standby
	on_node "$primary" systemctl poweroff
	check_clean_switch
	must "$primary has shut down" eventually output_is "$primary" machines off
	vms power-off "$primary"
}

# The restore gives up the later commits, and putting back the kept data must bring all of them back.
do_restore() {
	local kept
	ctl "$via" backup-target ls | grep -qw offsite || must "there is a backup target" on_node "$via" sh -c \
		'echo "a password for the backups" >password && swarmctl backup-target create offsite /srv/backups --password-file password'
	sql 'drop table if exists later' >/dev/null 2>&1
	stop_clients # an emulated machine could not capture a busy database within x-max-pause
	must "the volume is backed up" ctl "$via" volume backup sync_data
	must "a table is added" sql 'create table later ()'
	must "the backup is restored" ctl "$via" volume restore --yes sync_data
	must "the table is gone" eventually output_is t sql "select to_regclass('later') is null"
	check "the backup has every earlier commit" output_lacks . list_lost
	kept=$(ctl "$via" volume ls -q | grep '^sync_data\.kept-' | sort -V | tail -n 1)
	must "$kept is put back" ctl "$via" volume adopt --yes sync_data --from "$kept"
	must "the table is back" eventually sql 'select from later'
	start_clients
}

do_replace() {
	via=$primary
	vms isolate "$standby"
	must "$(third_node) becomes the standby" eventually output_is "$(third_node)" find_standby
	vms heal
	must "$standby deletes its half" eventually has_no_half "$standby"
}

# A standby that has rebooted can't know whether the primary went on without it, so a person must decide.
do_promote() {
	local n_kept
	count_kept() { ctl "$via" volume ls -q | grep -c '^sync_data\.kept-'; }
	via=$(third_node) n_kept=$(count_kept)
	vms power-off "$primary" "$standby"
	must "$standby boots" vms power-on "$standby"
	must "status names the command" eventually output_matches 'volume promote sync_data' ctl "$via" status
	check "the standby does not take over by itself" throughout 20 exits_with 1 has_commit_since "$(date +%s.%N)" "$via"
	must "it is promoted" eventually ctl "$via" volume promote --detach --yes sync_data
	must "and serves" eventually output_is "$standby" find_primary
	wait_for_commits "$via"
	repair
	must "the old primary's data is kept" eventually output_is $((n_kept + 1)) count_kept
}

run_command() {
	local primary standby since
	deploy_sync
	start_clients
	primary=$(find_primary) && standby=$(find_standby) && since=$(date +%s.%N) || exit
	"do_$1"
	end_fault
	[[ $1 = @(restore|promote) ]] || report "$1: no commit for $("$clients" pause "$log" "$since") s"
}

# Runs each command once, in an order that depends only on SEED.
run_commands() {
	local left=("${commands[@]}") order=() i name
	RANDOM=${SEED:-1}
	while [ ${#left[@]} -gt 0 ]; do
		i=$((RANDOM % ${#left[@]}))
		order+=("${left[i]}")
		left=("${left[@]:0:i}" "${left[@]:i+1}")
	done
	for name in "${order[@]}"; do run_section "$name"; done
}
