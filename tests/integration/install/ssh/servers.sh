# Starts a lab of $n_servers empty servers, or three, of which the laptop reaches only port 22. Source it after lib.sh.
# It changes to $work_dir, where bin/ssh logs in to them once known_hosts has host_key.pub, and "first" is a release.
# shellcheck shell=bash
# shellcheck disable=SC2154 # the directories are set by tests/integration/lib.sh

[ -x /usr/sbin/sshd ] || { echo "skipped: no sshd (deploy/install-deps test)"; exit 77; }
export SWARM_ADVERTISE=eth0 # the agents then start without an address of their own
start_lab "${n_servers:=3}" 3 --empty
bin=$(<"$run_dir/bin")
cd "$work_dir" || exit
mkdir -p bin /run/sshd /etc/swarm

make_release() { # DIR VERSION COMMAND: the command runs on the node, after swarmctl is installed
	local setup=tree/usr/libexec/swarm-node/setup
	mkdir -p "$1" "${setup%/*}"
	cat >$setup <<SCRIPT
#!/bin/sh -e
install -D /dev/null /usr/libexec/swarm-node/installed-files
ln -sf $bin/swarmctl /usr/local/bin/
$3
SCRIPT
	chmod +x $setup
	tar -czf "$1/swarm_$2_linux_$(dpkg --print-architecture).tar.gz" tree
	(cd "$1" && sha256sum -- *.gz >SHA256SUMS)
}
make_release first 0.7.0 true

for key in host_key user_key; do ssh-keygen -q -t ed25519 -N '' -f $key; done
cp user_key locked_key
ssh-keygen -q -p -a 1 -N phrase -f locked_key >/dev/null
printf '%s:*:%s:0::/:/bin/sh\n' root 0 patient 0 guest 54321 sshd 54322 >passwd
cat >ssh_config <<CONFIG
UserKnownHostsFile $work_dir/known_hosts
StrictHostKeyChecking yes
KexAlgorithms curve25519-sha256
Match user patient
	IdentityFile $work_dir/locked_key
Match !user patient
	IdentityFile $work_dir/user_key
CONFIG
printf '#!/bin/sh\nexec /usr/bin/ssh -F %s/ssh_config "$@"\n' "$work_dir" >bin/ssh
printf '#!/bin/sh\nsleep 8; echo phrase\n' >bin/askpass
chmod +x bin/*

cut_connections() { # NODE: kills the sshd processes that serve the laptop
	on_node "$1" ss -Htnp state established sport = 22 | grep -oP 'pid=\K\d+' |
		xargs -r kill -9 2>/dev/null
}

start_sshd() { # NODE: also needed after a reboot
	local n=$1
	on_node "$n" ip addr add "192.168.78.${n#n}/24" dev eth0 # so that there is a choice
	on_node "$n" nft 'table inet only22 { chain input { type filter hook input priority -10;
		ip saddr 192.168.77.254 tcp dport != 22 reject; }; }'
	rm -f "$n.log"
	on_node "$n" unshare --mount sh -ec "
		mount --bind passwd /etc/passwd
		mount --bind $n-bin /usr/local/bin
		mount -t tmpfs none /usr/libexec
		mount -t tmpfs none /var/cache
		mount -t tmpfs none /etc/swarm
		[ ! -e /usr/bin/docker ] || mount --bind /dev/null /usr/bin/docker
		install -m 644 user_key.pub /var/cache/keys
		/usr/sbin/sshd -f /dev/null -h $work_dir/host_key -E $work_dir/$n.log -o PidFile=none \
			-o AuthorizedKeysFile=/var/cache/keys -o StrictModes=no \
			-o SetEnv=SWARM_RUN_DIR=$run_dir/$n/run"
	check "sshd listens on $n" within 10 grep -q listening "$n.log"
}
for n in $(seq -f n%g "$n_servers"); do
	mkdir "$n-bin"
	printf 'Host %s\n\tHostName 192.168.77.%s\n' "$n" "${n#n}" >>ssh_config
	start_sshd "$n"
done
