# What happens to a node when it is installed, upgraded or removed. debian/rules copies these
# functions into the .deb's scripts; the archive and the RPM call them from deploy/archive/setup.
# shellcheck shell=sh

# If a new release rejects the configuration, the upgrade must end while the old agent still runs.
check_configuration() { # PROGRAM-DIR
	"$1/swarm-agentd" --config /etc/swarm/agent.conf --check
}

print_next_step() {
	echo 'Next, run "swarmctl init" to create a cluster, or "swarmctl join" to add this host to an existing one.'
}

# Stops the containers and the manager, which would otherwise outlive the agent. They can only be
# running if this host is in a cluster (cert.pem), and an agent has run since boot (cgroup).
stop_node() {
	[ -e /var/lib/swarm/identity/cert.pem ] && [ -e /run/swarm/cgroup ] || return 0
	swarmctl --context default host stop || {
		echo "The node could not be stopped. Make sure that swarm-agentd is running, and try again." >&2
		return 1
	}
}

# The agent leaves its mounts and its cgroup in place when it exits, and swarmctl may have written
# a stand-in for the docker command.
remove_leftovers() {
	if grep -qs 'swarmctl dial-stdio docker' /usr/local/bin/docker; then rm /usr/local/bin/docker; fi
	[ -s /run/swarm/cgroup ] || return 0
	cgroup=$(cat /run/swarm/cgroup)
	rmdir "/sys/fs/cgroup/$cgroup" /sys/fs/cgroup/*/"$cgroup" 2>/dev/null || true
	findmnt -rno TARGET | grep '^/run/swarm/' | sort -r | xargs -r umount -l || true
	rm -rf --one-file-system /run/swarm
}

# The projects' data may be the only copy, so it stays. So does any file system that is mounted below these folders.
purge_data() {
	state=/var/lib/swarm
	rm -rf --one-file-system /etc/swarm /var/cache/swarm-upload /var/cache/swarm-build \
		/var/lib/systemd/timers/stamp-swarm-backup.timer
	[ -d $state ] || return 0
	set --
	for folder in volumes volume-disks projects; do
		[ ! -e $state/$folder ] || [ -z "$(find $state/$folder/ ! -type d -print -quit)" ] ||
			set -- "$@" ! -path $state/$folder ! -path "$state/$folder/*"
	done
	LC_ALL=C find $state/ -xdev -mindepth 1 "$@" -delete || true
	rmdir $state 2>/dev/null || [ $# = 0 ] ||
		echo "The volumes and the projects' files stay in $state. To delete them too: rm -rf --one-file-system $state"
}
