# The sections of tests/machines/failover about what the two disks really hold. Their task writes nothing, because any
# replicated write would flush the standby's disk. It runs on n1 or n2, and commands go through n3.
# shellcheck shell=bash disable=SC2016,SC2034,SC2154

disk_sections=(upgrade sectors btrfs snapshots)
disks_dir=/var/lib/swarm/volume-disks
files_dir=/var/lib/swarm/volumes/files_data/_data

# ---- the volume ----

# use_store NODE DEVICE MKFS...: gives the node's halves a file system of their own, which its manager does not flush.
use_store() {
	on_node "$1" sh -ec 'dir=$1 device=$2; shift 2
		! mountpoint -q $dir || umount $dir
		"$@" $device
		mkdir -p $dir
		echo "$device $dir auto x-systemd.device-timeout=600 0 0" >/etc/fstab
		mount $dir
		sync' sh $disks_dir "${@:2}"
}
import_busybox() {
	ctl "$1" image inspect failover-busybox:1 ||
		tar -c -C /bin busybox | on_node "$1" sh -c 'swarmctl image import - failover-busybox:1 && sync'
}
holds_no_half() { on_node "$1" sh -c "! grep -s cs: /proc/drbd && ! ls $disks_dir/*/record"; }
wait_for_two_disks() { # sets `primary` and `standby`
	find_roles() { is_on_two_disks && standby=$(find_standby) && primary=$(other_than "$standby"); }
	must "the data is on two disks" eventually find_roles
}
deploy_files() { # DEVICE MKFS...
	via=n3
	remove_stacks
	must "no half is left" eventually in_parallel "n1 n2" holds_no_half
	must "$2 has made a store on $1" in_parallel "n1 n2" use_store "$@"
	must "the image is imported" in_parallel "n1 n2" import_busybox
	stack=files
	must "the stack is deployed" ctl n1 stack deploy --detach -c - files <<YML
services:
  idle:
    image: failover-busybox:1
    command: [/busybox, sleep, "999999"]
    stop_signal: SIGKILL
    volumes: [data:/data]
    deploy: {placement: {constraints: [node.hostname != n3]}}
volumes:
  data: {x-standby: {sync: true, size: 64M}}
YML
	wait_for_two_disks
}

# A file has 1 MiB of lines with its name.
write_file() {
	must "$primary writes the file $1" on_node "$primary" sh -c "yes $1 | head -c 1M >$files_dir/$1 && sync -f $files_dir"
}
has_file() { on_node "$1" sh -c "yes $2 | head -c 1M | cmp - ${3:-$files_dir}/$2"; } # NODE NAME [DIRECTORY]
kept_dir=${files_dir/files_data/files_data.kept-*}
hash_half() { on_node "$1" sh -c "dd if=\$(echo $disks_dir/?????????????/data) bs=1M iflag=direct status=none | md5sum"; }
halves_are_equal() { output_is "$(hash_half n1)" hash_half n2; }
status_text() { ctl n3 status 2>&1 | tr -s ' \n' ' ' || true; }
kernel_says() { on_node "$1" grep -E "$2" /proc/drbd; } # NODE PATTERN
runs_on() { on_node "$1" pgrep -x busybox; }

# The managers must have heard of the cut, or they might still say "in sync" of the time before it.
cut_power() { # NODE
	vms power-off "$1"
	must "the managers miss $1" eventually node_is "$1" down n3
}

# ---- a power cut after a resync ----

write_while_apart() { # NAME
	vms isolate "$standby"
	must "$primary goes on alone" eventually kernel_says "$primary" 'WFConnection.* r---'
	write_file "$1"
	vms heal
	must "the resync has ended" eventually kernel_says "$standby" 'Connected.*UpToDate/UpToDate'
}
check_after_power_cut() {
	cut_power "$standby"
	repair
	wait_for_two_disks
	check "the halves are equal" halves_are_equal
	check "and never differed" output_lacks differed status_text
}
cut_after_resyncs() { # DEVICE MKFS...
	local primary standby
	deploy_files "$@"
	# Without its agent, the standby stays as it is at the very end of a resync.
	must "the agent of $standby is stopped" on_node "$standby" systemctl kill --kill-whom=main -s STOP swarm-agentd
	write_while_apart unflushed
	check_after_power_cut
	write_while_apart flushed
	wait_for_two_disks
	check_after_power_cut
	check "a flushed resync is not repeated" output_lacks 'will sync 65536 KB' on_node "$standby" dmesg
	check "the halves were compared" output_matches 'Online verify done' on_node "$standby" dmesg
	cut_power "$primary"
	must "$standby takes over" eventually runs_on "$standby"
	check "it has the first file" has_file "$standby" unflushed
	check "it has the second file" has_file "$standby" flushed
	repair
	wait_for_two_disks
	check "the old primary's half did not differ" output_lacks differed status_text
}
run_sectors() { cut_after_resyncs /dev/vdb mkfs.ext4 -qF -E lazy_itable_init=0; }
run_btrfs() { cut_after_resyncs /dev/vda mkfs.btrfs -qf; }

# ---- the previous release ----

install_release() { # NODE [=VERSION]
	on_node "$1" sh -c "DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends --allow-downgrades \
		swarm-node${2:-} swarmctl${2:-} && sync"
}
leave_cluster() { ctl "$1" leave --force; }
run_previous() {
	! output_is "$previous_version" on_node n1 dpkg-query -Wf '${Version}' swarm-node >/dev/null || return 0
	remove_stacks
	must "no half is left" eventually in_parallel "n1 n2 n3" holds_no_half
	must "the nodes leave" in_parallel "n1 n2 n3" leave_cluster
	must "the previous release is installed" in_parallel "n1 n2 n3" install_release "=$previous_version"
	set_up
}

zero_first_block() { # NODE NAME: damages a file in the node's half, unknown to DRBD
	on_node "$1" sh -ec "image=\$(echo $disks_dir/*/data)
		offset=\$(grep -abxm1 $2 \$image | cut -d: -f1)
		dd if=/dev/zero of=\$image bs=4096 seek=\$((offset / 4096)) count=1 conv=notrunc,fsync"
}
run_upgrade() {
	local primary standby pid
	run_previous
	deploy_files /dev/vdb mkfs.ext4 -qF
	must "the task runs" eventually runs_on "$primary"
	pid=$(runs_on "$primary")
	write_file damaged
	must "the standby is upgraded" install_release "$standby"
	wait_for_managers
	write_while_apart mixed
	wait_for_two_disks
	must "its half loses a block" zero_first_block "$standby" damaged
	must "the other nodes are upgraded" in_parallel "$primary n3" install_release
	must "the data format is upgraded" eventually ctl n3 update --data-format-upgrade now
	cut_power "$standby" # otherwise the halves are next compared in a week
	repair
	must "the difference is found" eventually output_matches 'two copies that differed' status_text
	must "the standby's copy is kept" eventually has_file "$standby" mixed "$kept_dir"
	check "as it was" output_matches 'differ: (byte|char) 1,' not has_file "$standby" damaged "$kept_dir"
	wait_for_two_disks
	check "the halves are equal" halves_are_equal
	check "the task was not restarted" output_is "$pid" runs_on "$primary"
}

# ---- disks that go back in time ----

run_snapshots() {
	local primary standby
	deploy_files /dev/vda mkfs.ext4 -qF
	must "$standby has a snapshot" vms snapshot "$standby"
	wait_for_two_disks
	write_file first
	cut_power "$standby"
	must "$standby is restored" vms roll-back "$standby"
	repair
	wait_for_two_disks
	check "the halves are equal" halves_are_equal

	must "$standby is paused, so that it does not take over" ctl n3 node update --availability pause "$standby"
	must "$primary has a snapshot" vms snapshot "$primary"
	write_file second
	sleep 20 # the managers hear of writes every 10 seconds
	wait_for_two_disks
	cut_power "$primary"
	must "$primary is restored" vms roll-back "$primary"
	repair
	must "status offers the choice" eventually output_matches \
		"gone back in time.*volume adopt files_data $primary.*volume promote files_data" status_text
	must "$standby is active again" ctl n3 node update --availability active "$standby"
	check "the task waits" throughout 15 eval 'exits_with 1 runs_on n1 && exits_with 1 runs_on n2'
	must "the standby is promoted" ctl n3 volume promote --detach --yes files_data
	check "it has the newer data" eventually has_file "$standby" second
	check "the older data is kept" eventually has_file "$primary" first "$kept_dir"
	wait_for_two_disks
}
