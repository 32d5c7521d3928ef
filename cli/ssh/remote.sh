# The steps that swarmctl runs as root on a host. remote.c sends this file, followed by one call.
# The host may have any release, so only commands that every release has may be relied on.
# shellcheck shell=sh
set -eu
umask 022

ssh_connection=${1:-}
upload_dir=/var/cache/swarm-upload # also named in remote.c
build_dir=/var/cache/swarm-build # deploy/start keeps releases here
install_limit_s=1800

die() {
	echo "$*" >&2
	exit 1
}

has() { command -v "$1" >/dev/null; }

describe() {
	swarmctl info 2>/dev/null || true
	if swarmctl dial-stdio --help >/dev/null 2>&1; then echo 'Relay: true'; fi
}

list_node_ids() { timeout 20 swarmctl node ls -q 2>/dev/null || true; }

# Waits for any installation that lost its connection, and discards what it left.
clear_uploads() {
	mkdir -p $upload_dir
	flock -w $install_limit_s $upload_dir find $upload_dir -mindepth 1 -delete ||
		die "another installation is still running"
}

print_needs() { # INSTALLER-TEXT METHOD
	needs=$(sh -c "$1" install.sh --needs ${2:+--method "$2"})
	printf 'Method: %s\nArchitecture: %s\n' "${needs% *}" "${needs#* }"
}

prepare() { # INSTALLER-TEXT METHOD
	clear_uploads
	printf %s "$1" >$upload_dir/install.sh
	print_needs "$@"
}

# A downloaded release has the whole list, but only the files that were needed.
print_kept_list() { # VERSION
	[ -e "$build_dir/release-$1/SHA256SUMS" ] || return 0
	while read -r sum name; do
		[ ! -f "$build_dir/release-$1/$name" ] || echo "$sum  $name"
	done <"$build_dir/release-$1/SHA256SUMS"
}

print_kept_file() { cat "$build_dir/release-$1/$2"; } # VERSION NAME

# Prints the log's last line when it has changed, and twice a minute otherwise. It ends with the login or the script.
report_progress() {
	seconds=0 shown=none
	while sleep 3 >/dev/null 2>&1 && kill -0 $$ 2>/dev/null; do
		seconds=$((seconds + 3))
		line=$(tail -n 1 $upload_dir/log 2>/dev/null | tr '\r' '\n' | grep . | tail -n 1 | tr -cd ' -~' | cut -c 1-100)
		[ "$line" != "$shown" ] || [ $((seconds % 30)) = 0 ] || continue
		echo "Still installing, after $seconds s${line:+: $line}"
		shown=$line
	done
}

# The output goes to a file, so that a cut connection can't kill a package manager halfway.
run_installer() { # COMMAND...
	mkdir -p $upload_dir
	report_progress &
	reporter=$! status=0
	timeout $install_limit_s flock -o $upload_dir "$@" >$upload_dir/log 2>&1 || status=$?
	kill $reporter 2>/dev/null || true
	if [ $status != 0 ]; then
		tail -n 30 $upload_dir/log >&2
		die "the installation failed: its whole output is in $upload_dir/log on the host"
	fi
	grep -E '^(install.sh|setup): ' $upload_dir/log >&2 || true
	rm -f $upload_dir/*.deb $upload_dir/*.rpm $upload_dir/*.tar.gz
}

install_uploaded() { # CHECKSUMS METHOD
	printf %s "$1" >$upload_dir/SHA256SUMS
	run_installer sh $upload_dir/install.sh --from $upload_dir --method "$2"
}

# AppArmor's profiles for curl and wget may let them write only to home and temporary directories.
download() { # URL: sets $downloaded to a temporary file
	dir=$(mktemp -d)
	trap 'rm -r "$dir"' EXIT
	downloaded=$dir/file
	if has curl; then
		curl -fsSL --max-time 300 -o "$downloaded" -- "$1"
	elif has wget; then
		wget -nv -T 100 -t 3 -O "$downloaded" -- "$1"
	elif [ -x /usr/lib/apt/apt-helper ]; then
		/usr/lib/apt/apt-helper -qq -o APT::Sandbox::User=root download-file "$1" "$downloaded" >&2
	else
		die "the host has neither curl nor wget: install one, or use --release DIR"
	fi || die "the host can't download $1"
}

install_hosted() { # URL METHOD
	download "$1/install.sh"
	cp "$downloaded" $upload_dir/hosted.sh
	run_installer sh $upload_dir/hosted.sh ${2:+--method "$2"}
}

print_index() { # URL
	download "$1/SHA256SUMS"
	cat "$downloaded"
}

install_with_apt() { # SOURCE-TEXT: if it is empty, the host's own sources are used
	[ -z "$1" ] || printf %s "$1" >/etc/apt/sources.list.d/swarm.sources
	run_installer sh $upload_dir/install.sh --method apt --host-sources
}

# Prints the address that leads to the manager, or else the one that ssh reached, or else the
# interface of the default route.
choose_address() { # MANAGER
	ip -4 route get "${1%:*}" 2>/dev/null | sed -n 's/.* src \([0-9.]*\).*/\1/p' | grep . ||
		echo "$ssh_connection" | cut -d ' ' -f 3 | grep -Ev '^127\.|:|^$' ||
		awk '$2 == "00000000" { print $1; exit }' /proc/net/route
}

# Prints the subnet that this host shares with the manager, but only a private one: a public one has strangers in it.
find_shared_network() { # MANAGER
	ip -4 route show to match "${1%:*}" scope link 2>/dev/null | cut -d ' ' -f 1 |
		grep -E '^(10\.|192\.168\.|172\.(1[6-9]|2[0-9]|3[01])\.).*/' | tail -n 1
}

# These are the commands of docs/operate/ports.md.
advise_on_firewall() { # MANAGER
	network=$(find_shared_network "$1")
	echo "To open the cluster's ports, run these commands as root on every node that has a firewall:"
	if firewall-cmd --state >/dev/null 2>&1; then
		echo "    firewall-cmd --permanent --zone=internal --add-source=${network:-NETWORK}"
		echo "    firewall-cmd --permanent --zone=internal --add-port=2377-2378/tcp --add-port=2378/udp --add-port=4789/udp"
		echo "    firewall-cmd --permanent --zone=internal --add-source=198.19.0.0/16"
		echo "    firewall-cmd --permanent --zone=internal --add-port=4790/udp --add-port=7800-7999/tcp"
		echo "    firewall-cmd --permanent --zone=internal --add-port=80/tcp --add-port=443/tcp"
		echo "    firewall-cmd --reload"
	else
		echo "    ufw allow proto tcp from ${network:-NETWORK} to any port 2377,2378"
		echo "    ufw allow proto udp from ${network:-NETWORK} to any port 2378,4789"
		echo "    ufw allow proto udp from 198.19.0.0/16 to any port 4790"
		echo "    ufw allow proto tcp from 198.19.0.0/16 to any port 7800:7999"
	fi
	[ -n "$network" ] || echo "NETWORK stands for the nodes' own network, or for each other node's address in turn."
	echo "For other firewalls, such as a cloud's, see docs/operate/ports.md."
} >&2

# Every release mentions the firewall in these words if a connection fails, in either direction.
join_cluster() { # MANAGER ARGUMENT...
	manager=$1 status=0
	shift
	{ said=$(swarmctl join "$@" 2>&1 >&3) || status=$?; } 3>&1
	[ -z "$said" ] || printf '%s\n' "$said" >&2
	case $said in
	*"open that port in the firewall"* | *"open in that host's firewall"*) advise_on_firewall "$manager" ;;
	esac
	case $said in *"can't connect to this host"*) [ -z "${needs_reach:-}" ] || return 1 ;; esac
	return $status
}

enroll() { # MANAGER init|join ARGUMENT...
	manager=$1 verb=$2
	shift 2
	case " $*" in
	*" --advertise-addr="*) ;;
	*)
		if swarmctl host check 2>&1 | grep -q 'has several addresses'; then
			address=$(choose_address "$manager")
			echo "The host has several addresses: advertising $address (see --advertise-addr)"
			set -- "--advertise-addr=$address" "$@"
		fi
		;;
	esac
	if [ "$verb" = join ]; then join_cluster "$manager" "$@"; else swarmctl "$verb" "$@"; fi
}

# Fails even after a join, if the manager could not connect to this host.
enroll_reachable() { # as for enroll
	needs_reach=1
	enroll "$@"
}

# Each TEXT becomes a file for --OPTION. The run directory is in memory, and printf is part of the
# shell, so a password reaches neither a disk nor a command line.
init_with_files() { # [OPTION TEXT]... -- ARGUMENT...
	dir=$(mktemp -d "${SWARM_RUN_DIR:-/run/swarm}/init.XXXXXX")
	trap 'rm -rf "$dir" $upload_dir/cluster.backup' EXIT
	trap 'exit 1' HUP INT PIPE TERM
	while [ "$1" != -- ]; do
		printf '%s\n' "$2" >"$dir/$1"
		option=--$1=$dir/$1
		shift 2
		set -- "$@" "$option"
	done
	shift
	enroll "" init "$@"
}

install_restic() {
	if has restic; then return; fi
	echo "Installing restic"
	if has apt-get; then
		(run_installer env DEBIAN_FRONTEND=noninteractive sh -c 'apt-get -q update
			apt-get -q -y -o DPkg::Lock::Timeout=300 --no-install-recommends install restic') || true
	elif has dnf; then
		(run_installer dnf -y --setopt=install_weak_deps=False install restic) || true
	fi
	has restic || die "the host has no restic, and its package manager did not provide one:" \
		"install restic there (https://restic.net), and run this command again"
}

# After an upgrade, the agent keeps a marker file until it has had its turn to restart the manager.
await_manager() { # SECONDS
	deadline=$(($(date +%s) + $1))
	while [ -e "${SWARM_RUN_DIR:-/run/swarm}/manager.outdated" ] || ! swarmctl node ls >/dev/null 2>&1; do
		[ "$(date +%s)" -lt $deadline ] ||
			die "the manager has not restarted after $1 s: see \"journalctl -u swarm-agentd\""
		sleep 1
	done
}

# No package owns /usr/local/bin, and the stand-in gives way to any docker that is installed later.
add_docker_stand_in() {
	if has docker || [ -L /usr/local/bin/docker ]; then
		echo "The host already has a docker command, which stays as it is"
		return
	fi
	mkdir -p /usr/local/bin
	cat >/usr/local/bin/.docker.new <<'SCRIPT'
#!/bin/sh
# Installed by swarmctl, so that "docker -H ssh://" reaches this node.
IFS=:
for dir in $PATH; do
	if [ -x "$dir/docker" ] && ! [ "$dir/docker" -ef "$0" ]; then exec "$dir/docker" "$@"; fi
done
if [ "$*" = system:dial-stdio ]; then
	[ "$(id -u)" != 0 ] || exec swarmctl dial-stdio docker
	exec sudo -n "$(command -v swarmctl)" dial-stdio docker
fi
echo "Docker is not installed: $0 only serves \"docker -H ssh://\". Use swarmctl." >&2
exit 127
SCRIPT
	chmod 755 /usr/local/bin/.docker.new
	mv /usr/local/bin/.docker.new /usr/local/bin/docker
}
