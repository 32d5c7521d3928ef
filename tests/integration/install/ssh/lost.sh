# What the tests of a lost cluster share. Source it after servers.sh.
# shellcheck shell=bash
# shellcheck disable=SC2154 # set by tests/integration/lib.sh and servers.sh

echo "* $(<host_key.pub)" >known_hosts
echo 'open sesame' >pw

# All labs have the same addresses, so each needs a directory of its own for the sockets of shared logins.
install -d -m 700 logins /tmp/swarm-ssh-0
client() {
	# shellcheck disable=SC2016 # the inner shell expands its own arguments
	nsenter --net="/run/netns/swl-$LAB" unshare --mount \
		sh -ec 'mount --bind "$0" /tmp/swarm-ssh-0; exec "$@"' "$work_dir/logins" env -i HOME="$work_dir" PATH="$work_dir/bin:$PATH" \
		SWARM_MONITOR="$SWARM_MONITOR" timeout 300 "$bin/swarmctl" "$@"
}
host_options=(--release first --method archive --skip-check clock)
init() { client init "${host_options[@]}" "$@"; }
up() { client up -d --wait-timeout 60 -f "$1/compose.yaml" "${@:2}"; } # PROJECT [OPTION...]
status() { despite_alerts client status; }
state_of() { echo "/var/lib/swarm-lab/$LAB/$1"; }
destroy() { # NODE...
	local node
	for node; do "$lab_script" kill "$node" all; done
	for node; do find "$(state_of "$node")" -mindepth 1 -delete; done
}
