# The steps that deploy/start runs as root on the server. It sends published.sh and this file to "sh -s", with a step as
# the arguments.
# Each step goes by what is on the disk, so any of them can be interrupted and repeated.
# shellcheck shell=sh disable=SC2154
set -eu
umask 022
PATH=$PATH:/usr/local/bin:/usr/sbin:/sbin
export SWARM_CONTEXT=default

# Below it, upload-VERSION is the source as it arrives, job is the one build, download is a published release as it
# arrives, and release-VERSION is the result of either.
build_dir=/var/cache/swarm-build # also named in deploy/start
memory_mib=500
disk_mib=2500 # clean_build_mib of release.sh, the source and the result
build_limit_s=14400

has() { command -v "$1" >/dev/null; }
is_building() { [ -e $build_dir/lock ] && ! flock -n $build_dir/lock true; }

installed_version() { timeout 30 swarmctl info 2>/dev/null | sed -n 's/^Version: //p'; }

# Versions can repeat, so a release counts only for its own commit.
is_built() { # VERSION COMMIT ARCH...
	release=$build_dir/release-$1 wanted=$1
	grep -qsx "# commit $2" "$release/SHA256SUMS" || return 1
	shift 2
	for arch; do
		grep -qs " swarm_${wanted}_linux_$arch.tar.gz\$" "$release/SHA256SUMS" || return 1
	done
}

# ---- looking, which changes nothing ----

kernel_is_new_enough() {
	# Red Hat has added what is needed to its 5.14.
	case $(uname -r) in 5.14.*el9*) return ;; esac
	uname -r | awk -F . '{ exit !($1 > 5 || ($1 == 5 && $2 >= 16)) }'
}

describe_port() { # PORT
	owner=$(ss -Hltnp "sport = :$1" 2>/dev/null | sed -n 's/.*users:(("\([^"]*\)".*/\1/p' | head -n 1)
	is_taken=$(awk -v port="$(printf ':%04X$' "$1")" '$4 == "0A" && $2 ~ port' /proc/net/tcp /proc/net/tcp6 2>/dev/null) || true
	[ -z "$is_taken" ] ||
		echo "advice ${owner:-Another program} listens on port $1, which Swarm needs for your sites. Stop it before you deploy one."
}

# Prints the network of the interface that has the default route, or else a placeholder.
find_network() {
	interface=$(awk '$2 == "00000000" { print $1; exit }' /proc/net/route)
	ip -4 route show dev "$interface" proto kernel scope link 2>/dev/null | awk '{ print $1; exit }' | grep / || echo NETWORK
}

describe_firewall() {
	network=$(find_network)
	if LC_ALL=C ufw status 2>/dev/null | grep -q '^Status: active'; then
		echo "advice The firewall ufw is on. Swarm opens ports 80 and 443 by itself. Before you add more servers, run these"
		echo "advice commands on each one. If the servers are not all in $network, put their network in its place:"
		echo "command ufw allow proto tcp from $network to any port 2377,2378"
		echo "command ufw allow proto udp from $network to any port 2378,4789"
		echo "command ufw allow proto udp from 198.19.0.0/16 to any port 4790"
		echo "command ufw allow proto tcp from 198.19.0.0/16 to any port 7800:7999"
	elif firewall-cmd --state >/dev/null 2>&1; then
		if ! is_open_in_firewalld 80 http || ! is_open_in_firewalld 443 https; then
			echo "advice The firewall firewalld keeps visitors from port 80 or 443. To open both, run on the server:"
			echo "command firewall-cmd --permanent --add-port=80/tcp --add-port=443/tcp"
			echo "command firewall-cmd --reload"
		fi
		echo "advice Before you add more servers, open the cluster's ports in firewalld, as docs/operate/ports.md shows."
	elif nft list chains 2>/dev/null | grep -q 'hook input .*policy drop'; then
		echo "advice A firewall drops incoming connections. Swarm opens ports 80 and 443 by itself. Before you add more servers,"
		echo "advice put these lines in the input chain of each one's /etc/nftables.conf, with their network in place of $network:"
		echo "command ip saddr $network tcp dport { 2377, 2378 } accept"
		echo "command ip saddr $network udp dport { 2378, 4789 } accept"
		echo "command ip saddr 198.19.0.0/16 udp dport 4790 accept"
		echo "command ip saddr 198.19.0.0/16 tcp dport 7800-7999 accept"
	fi
}

is_open_in_firewalld() { firewall-cmd -q --query-port="$1/tcp" || firewall-cmd -q --query-service="$2"; } # PORT SERVICE

# Taking a lock to test it could make its user fail, so the kernel's list is read instead.
describe_apt_lock() {
	for lock in /var/lib/dpkg/lock-frontend /var/lib/apt/lists/lock; do
		inode=$(stat -c %i $lock 2>/dev/null) || continue
		holders=$(awk -v inode=":$inode\$" '$6 ~ inode { print $5 }' /proc/locks)
		for pid in $holders; do
			find "/proc/$pid/fd" -lname $lock 2>/dev/null | grep -q . || continue
			echo "advice $(cat "/proc/$pid/comm") (process $pid) holds the lock of apt, as often on a new server. Swarm will wait for it."
			return
		done
	done
}

# The processors that were asked for once are those of other nodes, and so are needed in each later release too.
describe_releases() { # COMMIT
	for list in "$build_dir"/release-*/SHA256SUMS; do
		[ -e "$list" ] || continue
		[ "$(listed_value "$list" commit)" != "$1" ] || echo "release $(listed_value "$list" version)"
		sed -n 's/^[0-9a-f]*  swarm_.*_linux_\(.*\)\.tar\.gz$/other_arch \1/p' "$list"
	done
}

# Prints lines of the form "KEY VALUE". Each "unfit" line says why the server can't be a node, and the lines "advice" and
# "command" say what a first site needs.
describe() { # COMMIT
	echo "report 1"
	[ "$(uname -s)" = Linux ] || { echo "unfit It runs $(uname -s), and a node needs Linux." && return; }
	case $(dpkg --print-architecture 2>/dev/null || uname -m) in
	amd64 | x86_64) echo "arch amd64" ;;
	arm64 | aarch64) echo "arch arm64" ;;
	*) echo "unfit Its processor is $(uname -m), and a node needs amd64 or arm64." ;;
	esac
	glibc=$(getconf GNU_LIBC_VERSION 2>/dev/null) || glibc='no glibc'
	echo "$glibc" | awk -F . '{ exit !($2 >= 34) }' || echo "unfit It has $glibc, and a node needs glibc 2.34 or later."
	[ -d /run/systemd/system ] || echo "unfit It does not run systemd, which a node needs."
	kernel_is_new_enough || echo "unfit It runs Linux $(uname -r), and a node needs 5.16 or later." \
		"On Ubuntu 22.04, install linux-generic-hwe-22.04 and reboot."
	echo "cores $(nproc)"
	echo "machine $(uname -n)-$(cat /etc/machine-id 2>/dev/null)"
	info=$(timeout 30 swarmctl info 2>/dev/null) || info=
	echo "$info" | sed -n 's/^Swarm: /membership /p; s/^ Is Manager: /is_manager /p; s/^Version: /version /p; s/^ NodeID: /node_id /p'
	[ -n "$info" ] || [ ! -e /var/lib/swarm/identity/cert.pem ] ||
		echo "unfit It belongs to a cluster, but its agent does not answer. Run \"systemctl status swarm-agentd\" there."
	if ! echo "$info" | grep -qx 'Swarm: active'; then
		describe_port 80
		describe_port 443
		describe_firewall
	fi
	describe_apt_lock
	describe_releases "$1"
	case $(cat $build_dir/made 2>/dev/null) in
	'') ;;
	pending) echo "made pending" ;;
	"$(node_id)") echo "made here" ;;
	esac
}

node_id() { timeout 30 swarmctl info 2>/dev/null | sed -n 's/^ NodeID: //p'; }

# Prints a line for each thing that a build would lack.
list_shortages() {
	free_memory=$(awk '/^(MemAvailable|SwapFree):/ { sum += $2 } END { print int(sum / 1024) }' /proc/meminfo)
	[ "$free_memory" -ge $memory_mib ] ||
		echo "The build needs $memory_mib MiB of free memory, and it has $free_memory MiB. Stop some programs, or add swap."
	# What an interrupted build has left is removed before the next one.
	leftovers=$(du -skx $build_dir/job 2>/dev/null | cut -f 1)
	free_disk=$(df -Pk "${build_dir%/*}" | awk -v more="${leftovers:-0}" 'NR == 2 { print int(($4 + more) / 1024) }')
	[ "$free_disk" -ge $disk_mib ] ||
		echo "The build needs $disk_mib MiB in ${build_dir%/*}, which has $free_disk MiB free. Free some space."
	for tool in bash tar gzip flock setsid timeout unshare; do
		has $tool || echo "The build needs the program $tool. Install it."
	done
	has apt-get || has dnf || has zypper || has podman || has docker ||
		echo "The build needs podman, to download Debian 12. Install it."
}

state() { # VERSION COMMIT ARCH...
	if is_built "$@"; then
		echo built
	elif is_building; then
		echo building
	elif [ "$(cat $build_dir/job/failed 2>/dev/null)" = "$1" ]; then
		echo failed
	else
		echo absent
	fi
}

# ---- keeping a release ----

# Lists the files that the directory has, in the form of a published release.
write_list() ( # DIR VERSION COMMIT
	cd "$1" || return
	rm -f SHA256SUMS
	{
		printf '# commit %s\n# version %s\n' "$3" "$2"
		for name in *; do echo "# size $(wc -c <"$name") $name"; done
		sha256sum -- *
	} >.list && mv .list SHA256SUMS
)

# A release appears whole, by a rename. That of the running cluster stays, since new nodes need it until the upgrade.
keep_release() { # DIR VERSION COMMIT
	write_list "$@"
	sync -f "$1"
	running=$build_dir/release-$(installed_version)
	for older in "$build_dir"/release-*; do
		[ "$older" = "$running" ] || rm -rf "$older"
	done
	rm -rf "$build_dir/release-$2"
	mv "$1" "$build_dir/release-$2"
}

# ---- downloading ----

# On failure, these two steps print the reason, and exit with a status of published.sh.
look_up() { # LOCATION COMMIT: prints the release's version
	rm -rf $build_dir/download
	mkdir -p $build_dir/download
	fetch_list "$1" $build_dir/download "$2" || give_up_download $?
	echo "$listed_version"
}

give_up_download() { # STATUS
	echo "$why_no_release"
	exit "$1"
}

# The clients of all systems are taken along, so that any laptop can get its own from this server.
list_wanted_files() { # LIST VERSION ARCH...
	list=$1 version=$2
	shift 2
	for arch; do
		echo "swarm_${version}_linux_$arch.tar.gz"
		[ "$arch" = amd64 ] && rpm_arch=x86_64 || rpm_arch=aarch64
		for name in "swarm-node_${version}_$arch.deb" "swarmctl_${version}_$arch.deb" "swarm-node-$version-1.$rpm_arch.rpm"; do
			[ -z "$(listed_sum "$list" "$name")" ] || echo "$name"
		done
	done
	sed -n 's/^[0-9a-f]\{64\}  \(swarmctl_[0-9.]*_[a-z]*_[a-z0-9]*\.tar\.gz\)$/\1/p' "$list"
}

# Follows look_up. Nothing becomes a release before all of its files have been checked.
download() { # LOCATION VERSION COMMIT ARCH...
	location=$1 version=$2 commit=$3
	shift 3
	is_built "$version" "$commit" "$@" && return
	for name in $(list_wanted_files $build_dir/download/SHA256SUMS "$version" "$@"); do
		fetch_file "$location" $build_dir/download "$name" || give_up_download $?
	done
	keep_release $build_dir/download "$version" "$commit"
	rm -rf $build_dir/upload-*
}

# ---- building ----

# Runs in the job's directory, with the lock.
build() { # VERSION COMMIT ARCH...
	version=$1 commit=$2
	shift 2
	mkdir result tmp
	! is_built "$version" "$commit" || cp "../release-$version"/* result
	for arch; do
		is_built "$version" "$commit" "$arch" ||
			TMPDIR=$PWD/tmp bash source/deploy/package --clean --arch "$arch" --version "$version" "$PWD/result" || return
	done
	rm -f result/*.log result/*-dbgsym_* result/*.buildinfo result/*.changes
	keep_release result "$version" "$commit"
}

run_job() { # VERSION COMMIT ARCH...
	cd $build_dir/job
	echo $$ >session # for whoever wants to stop the build
	# If memory runs out on a server that is in use, the kernel should end the build, and not a service.
	echo 1000 >/proc/self/oom_score_adj
	status=0
	timeout $build_limit_s nice sh server.sh build "$@" || status=$?
	[ $status != 124 ] || echo "The build was stopped after $((build_limit_s / 3600)) hours."
	[ $status = 0 ] || echo "$1" >failed
	rm -rf --one-file-system source tmp
}

# The job has no tie to this login, and inherits the lock. So it counts as running from the moment that this returns.
start() { # VERSION COMMIT ARCH...
	exec 9>>$build_dir/lock
	flock -n 9 || return 0
	rm -rf --one-file-system $build_dir/job
	mkdir $build_dir/job
	mv "$build_dir/upload-$1" $build_dir/job/source
	rm -rf $build_dir/upload-*
	cp $build_dir/job/source/deploy/lib/start-server.sh $build_dir/job/server.sh
	setsid nohup sh $build_dir/job/server.sh run_job "$@" >$build_dir/job/output 2>&1 &
}

# Prints the build's progress until it ends, beginning with the latest step.
follow() {
	shown=$(grep -c '==>' $build_dir/job/output) && shown=$((shown - 1))
	while :; do
		is_building && has_ended='' || has_ended=1
		lines=$(grep -c '==>' $build_dir/job/output) || true
		grep '==>' $build_dir/job/output | awk -v from="$shown" -v to="$lines" 'NR > from && NR <= to'
		shown=$lines
		[ -z "$has_ended" ] || return 0
		sleep 2
	done
}

explain_failure() { grep -v '==>' $build_dir/job/output || true; }

# ---- results ----

send_release() { tar -c -C "$build_dir/release-$1" .; } # VERSION

# The laptop may have no gzip, and needs only swarmctl and its libraries.
send_client() { # VERSION ARCH
	name=swarm_$1_linux_$2
	unpacked=$(mktemp -d -p $build_dir)
	trap 'rm -rf "$unpacked"' EXIT
	tar -xmzf "$build_dir/release-$1/$name.tar.gz" -C "$unpacked"
	tar -c -C "$unpacked/$name/usr/libexec/swarm-node" swarmctl lib -C "$unpacked/$name/usr/share" licenses
}

# These two tell a later run that the cluster is this command's own.
note_pending() { mkdir -p $build_dir && echo pending >$build_dir/made; }
note_made() { node_id >$build_dir/made; }

{ "$@" </dev/null; }
