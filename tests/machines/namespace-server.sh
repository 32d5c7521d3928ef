# An empty Debian 12 server with systemd and sshd, in namespaces on a lab's network. Unlike an emulated machine, it runs
# at this host's speed. Source it after tests/integration/lib.sh, and start the lab with --internet, for apt.
# shellcheck shell=bash disable=SC2154
# shellcheck source=deploy/lib/chroot.sh
. "$repo_dir/deploy/lib/chroot.sh"

server_pids=()

make_server_root() { # DIR PUBLIC-KEY-FILE
	"$repo_dir/deploy/install-deps" chroot || return
	unshare --mount mmdebstrap --quiet --mode=root --variant=minbase --aptopt="$(host_apt_options)" \
		--include=systemd,systemd-sysv,dbus,openssh-server,ca-certificates,curl,iproute2,procps \
		bookworm "$1" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"} || return
	install -D -m 600 "$2" "$1/root/.ssh/authorized_keys"
	# These would change settings that the server shares with this host.
	chroot "$1" systemctl -q mask systemd-{sysctl,binfmt,modules-load,random-seed,timesyncd,pstore,udevd,udev-trigger}.service \
		console-getty.service getty.target fstrim.timer e2scrub_{all.timer,reap.service}
}

# Runs as the first process of the new namespaces.
become_server() { # ROOT NAME
	local device hierarchy
	hostname "$2"
	mount --rbind "$1" "$1" && cd "$1" || return
	mount -t proc proc proc && mount -t sysfs sys sys && mount -t tmpfs -o mode=755 dev dev || return
	for device in null zero full random urandom tty; do cp -a "/dev/$device" dev; done
	mkdir dev/pts dev/shm && mount -t devpts -o newinstance,ptmxmode=666 pts dev/pts && ln -s pts/ptmx dev/ptmx || return
	if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
		mount -t cgroup2 none sys/fs/cgroup
	else
		mount -t tmpfs -o mode=755 cgroups sys/fs/cgroup
		for hierarchy in /sys/fs/cgroup/*/; do
			[ ! -L "${hierarchy%/}" ] || continue
			mkdir "${hierarchy#/}" && mount --bind "$hierarchy$server_cgroup" "${hierarchy#/}"
		done
	fi
	mount -n --move . / && exec chroot . env -i container=other /sbin/init
}

# Prints the server's cgroup in each hierarchy.
list_server_cgroups() { # NAME
	local hierarchy
	[ ! -e /sys/fs/cgroup/cgroup.controllers ] || { echo "/sys/fs/cgroup/swarm-$LAB-$1" && return; }
	for hierarchy in /sys/fs/cgroup/*; do [ -L "$hierarchy" ] || echo "$hierarchy/swarm-$LAB-$1"; done
}

enter_server_cgroups() { # NAME
	local cgroup setting
	for cgroup in $(list_server_cgroups "$1"); do
		mkdir "$cgroup" || return
		for setting in cpuset.cpus cpuset.mems; do # with cgroup v1, a new cpuset has neither
			[ ! -e "$cgroup/../$setting" ] || cat "$cgroup/../$setting" >"$cgroup/$setting"
		done
		echo $BASHPID >"$cgroup/cgroup.procs" || return
	done
}

boot_server() { # ROOT NAME NUMBER: the number is the last part of its address
	local net=swl-$LAB-$2 switch=swl-$LAB
	ip netns add "$net" && ip link add eth0 netns "$net" type veth peer name "p$2" netns "$switch" || return
	ip -n "$switch" link set "p$2" master br0 up
	ip -n "$net" addr add "192.168.77.$3/24" dev eth0
	ip -n "$net" link set eth0 up
	ip -n "$net" route add default via 192.168.77.254
	echo "$2" >"$1/etc/hostname"
	: >"$1/etc/machine-id"
	rm -f "$1/etc/resolv.conf" && cp "$run_dir/resolv.conf" "$1/etc"
	(
		enter_server_cgroups "$2" || exit
		export server_cgroup=swarm-$LAB-$2
		exec nsenter --net="/run/netns/$net" unshare --pid --fork --kill-child --mount --propagation private --uts --ipc --cgroup \
			bash -c "$(declare -f become_server)"'; become_server "$@"' bash "$1" "$2"
	) </dev/null >"$1.log" 2>&1 &
	server_pids+=("$!:$2")
}

stop_servers() {
	local server cgroup
	for server in "${server_pids[@]}"; do
		kill -9 "${server%:*}"
		wait "${server%:*}" 2>/dev/null
		for cgroup in $(list_server_cgroups "${server#*:}"); do within 30 find "$cgroup" -depth -type d -delete; done
		ip netns del "swl-$LAB-${server#*:}"
	done
	server_pids=()
}
