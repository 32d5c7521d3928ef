# The faults of sick.sh. break_FAULT causes one on the node $victim, and repair_FAULT does what an operator would have to.
# PART_works succeeds if that part of the victim does its work.
# shellcheck shell=bash disable=SC2016,SC2154

lower_limit() { # OPTION PID: any user may do that to a process of their own
	setpriv --reuid "$(stat -c %u "/proc/$2")" --regid "$(stat -c %g "/proc/$2")" --clear-groups prlimit "$1" --pid "$2"
}

# ---- the disk ----

mount_disk() {
	disk=/var/lib/swarm-lab/$LAB/$victim
	[ -e "$work_dir/disk" ] || mkfs.ext4 -q -m 0 -N 4000 "$work_dir/disk" 200M >/dev/null
	mkdir -p "$disk"
	mount -o loop,errors=remount-ro "$work_dir/disk" "$disk" || die "can't mount the victim's disk"
}
# The copy is a new file, because other labs' namespaces may keep the old one mounted.
boot_from() { # DISK-IMAGE
	"$lab_script" kill "$victim" all
	umount -l "$disk"
	cp --sparse=always "$1" "$work_dir/next" && mv "$work_dir/next" "$work_dir/disk"
	e2fsck -fy "$work_dir/disk" >/dev/null 2>&1
	mount_disk
	"$lab_script" reboot "$victim"
}
make_changes() { for n in {1..10}; do laptop node update --label-add "n=$n" n2; done >/dev/null; }
disk_works() {
	laptop service rm probe
	timeout 20 "$lab_script" laptop service create -q --name probe --mode replicated-job \
		--constraint "node.hostname==$victim" busybox true &&
		{ [ "$role" = worker ] || manager_works; }
}

break_disk_hangs() { fsfreeze -f "$disk"; }
repair_disk_hangs() { fsfreeze -u "$disk"; }
break_disk_errors() { sync -f "$disk" && echo test >"/sys/fs/ext4/$(basename "$(findmnt -no SOURCE "$disk")")/trigger_fs_error"; }
repair_disk_errors() { boot_from "$work_dir/disk"; }
break_disk_full() { cat /dev/zero >"$disk/filler" 2>/dev/null; }
repair_disk_full() { rm -r "$disk/filler"; }
break_disk_inodes() { mkdir "$disk/filler" && touch "$disk"/filler/{1..4000} 2>/dev/null; }
repair_disk_inodes() { repair_disk_full; }
break_disk_back() {
	fsfreeze -f "$disk" && cp --sparse=always "$work_dir/disk" "$work_dir/snapshot" && fsfreeze -u "$disk"
	make_changes
	boot_from "$work_dir/snapshot"
}

# ---- the manager ----

manager_pid() { cat "$run_dir/$victim/run/manager.pid"; }
raft_db() { echo "$disk/manager/raft/raft.db"; }
manager_works() {
	local before
	before=$(cat "$(raft_db)"* | cksum)
	laptop node update --label-add "n=$RANDOM" n2 && sleep 0.5 && [ "$(cat "$(raft_db)"* | cksum)" != "$before" ] &&
		output_is "$n_managers" grep -cE 'Leader|Reachable' <(ctl "$victim" node ls)
}
save_dir() { fsfreeze -f "$disk" && cp -a "$disk/$1" "$work_dir/saved" && fsfreeze -u "$disk"; } # NAME
restore_manager() { rm -r "$disk/manager" && cp -a "$work_dir/saved" "$disk/manager"; }
scramble() { rm -f "$1"-* && head -c 64K /dev/urandom | dd of="$1" conv=notrunc status=none; } # DATABASE
without_manager() { # COMMAND...
	"$lab_script" kill "$victim" agent
	"$lab_script" kill "$victim" manager
	"$@"
	"$lab_script" start "$victim"
}

break_manager_hangs() { kill -STOP "$(manager_pid)"; }
break_manager_errors() { save_dir manager && without_manager scramble "$(raft_db)"; }
repair_manager_errors() { [ "$role" != only ] || without_manager restore_manager; }
break_manager_full() { check "its files can grow no more" lower_limit --fsize=1 "$(manager_pid)"; }
break_manager_back() { save_dir manager && make_changes && without_manager restore_manager; }

# ---- the proxy ----

proxy_pids() { pgrep -f "^[^ ]*haproxy .*$run_dir/$victim/"; }
proxy_works() { output_matches '^[12]$' visit "$victim"; }
for_proxy() { local pid; for pid in $(proxy_pids); do "$@" "$pid" || return; done; [ -n "${pid:-}" ]; } # COMMAND...

break_proxy_hangs() { check "the proxy is stopped" for_proxy kill -STOP; }
break_proxy_errors() { check "the proxy crashes" for_proxy kill -KILL; }
break_proxy_full() { check "the proxy has no descriptors left" for_proxy lower_limit --nofile=3; }

# ---- the overlay ----

filter_vxlan() { on_node "$victim" nft "table inet sick { chain c { type filter hook input priority -300; udp dport 4789 $1; }; }"; }
break_overlay_hangs() { filter_vxlan drop; }
repair_overlay_hangs() { on_node "$victim" nft delete table inet sick; }
break_overlay_errors() { filter_vxlan reject; }
repair_overlay_errors() { repair_overlay_hangs; }

# ---- the image store ----

images_works() { # the victim has to start a new task with the image
	laptop service rm fresh
	laptop service create -q --name fresh --stop-signal KILL --restart-condition none \
		--constraint "node.hostname==$victim" shop-web
}
without_agent() { "$lab_script" kill "$victim" agent && "$@" && "$lab_script" start "$victim"; } # COMMAND...
restore_index() { rm -f "$disk"/images/images.db* && cp -a "$work_dir"/saved/images.db* "$disk/images"; }

break_images_errors() {
	check "a layer loses its program" output_matches serve find "$disk/images" -name serve -print -delete
	check "a task that must not be restarted starts all the same" images_works
}
break_images_index() { without_agent scramble "$disk/images/images.db"; }
break_images_back() {
	save_dir images
	echo 'COPY serve /more' >>web/Dockerfile
	check "another image is built" laptop image build -t shop-web web
	check "and deployed" deploy 1
	without_agent restore_index
}

# ---- the agent. tests/machines/failover has systemd's watchdog. ----

break_agent_hangs() { kill -STOP "$(<"$run_dir/$victim/agent.pid")"; }
repair_agent_hangs() { without_agent true; }
