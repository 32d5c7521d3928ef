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

# A volume may be a mounted network file system, whose files --one-file-system protects.
purge_data() {
	rm -rf --one-file-system /var/lib/swarm /etc/swarm /var/cache/swarm-upload /var/cache/swarm-build \
		/var/lib/systemd/timers/stamp-swarm-backup.timer
}
