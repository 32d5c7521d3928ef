#!/bin/sh
# Installs or upgrades Swarm on this host, with apt, with dnf or from the archive.
#
#     curl -fsSL URL/install.sh | sh                # for a cluster host
#     curl -fsSL URL/install.sh | sh -s swarmctl    # only the client, for a laptop
#
# Nothing runs until the last line has been read, so an interrupted download changes nothing.
# After any later failure, run the same command again. swarmctl has a copy, which it runs over ssh.
set -eu

program_dir=/usr/libexec/swarm-node

usage() {
	cat <<TXT
Usage: install.sh [OPTIONS] [swarmctl]    install a node, or only the client
  --from RELEASE   the directory or URL of a release; its files are checked against its SHA256SUMS
  --host-sources   install from the apt sources that this host already has
  --method METHOD  apt, dnf or archive (default: the one that was used before, or suits this host)
  --needs          print this host's method and architecture, and change nothing
TXT
	exit "$1"
}

# deploy/release replaces these two placeholders: the first with the repository's URL and signing
# key, and the second with the checksums of its files.
source_entry() {
	cat <<'ENTRY'
@SOURCE@
ENTRY
}
built_in_checksums() {
	cat <<'SUMS'
@CHECKSUMS@
SUMS
}

warn() { printf 'install.sh: %s\n' "$*" >&2; }
die() {
	warn "$@"
	exit 1
}
has() { command -v "$1" >/dev/null; }
as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi; }

# ---- what this host needs ----

find_architecture() {
	[ "$(uname -s)" = Linux ] || die "unsupported system $(uname -s): the packages are for Linux"
	# Ask dpkg first, because a 64-bit kernel may be running a 32-bit system.
	arch=$(dpkg --print-architecture 2>/dev/null || uname -m)
	case $arch in
	amd64 | x86_64) arch=amd64 rpm_arch=x86_64 ;;
	arm64 | aarch64) arch=arm64 rpm_arch=aarch64 ;;
	*) die "unsupported architecture $arch: only amd64 and arm64 are supported" ;;
	esac
}

has_glibc() { # MINOR-VERSION
	glibc=$(getconf GNU_LIBC_VERSION 2>/dev/null) &&
		[ "$(echo "$glibc" | cut -d . -f 2)" -ge "$1" ]
}

installed_method() {
	if dpkg-query -Wf '${db:Status-Status}\n' swarmctl swarm-node 2>/dev/null |
		grep -qvE 'not-installed|config-files'; then
		echo apt
	elif has dnf && rpm -q swarm-node >/dev/null 2>&1; then
		echo dnf
	elif [ -e $program_dir/installed-files ]; then
		echo archive
	fi
}

# The .debs need libraries as new as those of Debian 12, which has glibc 2.36. On Ubuntu, they also
# need the component with crun. If apt has no lists yet, assume that it is enabled, as by default.
debs_suit_host() {
	has apt-get && has_glibc 36 || return 1
	offers=$(apt-cache madison crun libc6 2>/dev/null || true)
	case $offers in '' | *crun*) ;; *) return 1 ;; esac
}

choose_method() {
	has_glibc 34 || die "glibc 2.34 or later is needed, but this host has ${glibc:-no glibc}"
	installed=$(installed_method)
	[ -z "$installed" ] || [ "${method:=$installed}" = "$installed" ] ||
		die "--method $method: Swarm was installed here with the method $installed; remove it first"
	if [ -n "$method" ]; then
		:
	elif debs_suit_host; then
		method=apt
	elif has dnf && ! has apt-get && [ -z "$client_only" ]; then
		method=dnf
	else
		method=archive
	fi
	case $method in
	apt) tools=apt-get ;;
	dnf) tools=dnf ;;
	archive) tools='tar gzip flock' ;;
	*) die "--method $method: expected apt, dnf or archive" ;;
	esac
	for tool in $tools; do
		has "$tool" || die "$tool not found: the method $method needs it"
	done
}

# ---- the release's files ----

copy_from_release() { # PATH: copies that file to $work_dir
	copy=$work_dir/${1##*/}
	case $release in
	http:* | https:* | file:*)
		if has curl; then
			curl -fsSL --retry 3 --connect-timeout 30 --speed-time 60 -o "$copy" "$release/$1"
		elif has wget; then
			wget -q -t 3 -T 60 -O "$copy" "$release/$1"
		else
			die "curl not found: install it, or wget"
		fi || die "can't download $release/$1: check the network, and try again"
		;;
	*) cp -- "$(local_path "$1")" "$copy" 2>/dev/null || die "can't copy ${1##*/} from $release" ;;
	esac
}

local_path() { # PATH
	for candidate in "$release/${1##*/}" "$release/pool/${1##*/}"; do
		[ ! -e "$candidate" ] || { printf '%s\n' "$candidate" && return; }
	done
	return 1
}

# fetch PREFIX SUFFIX: copies and verifies the newest file named PREFIX VERSION SUFFIX, and sets
# $file and $version. A directory may have only some of the files that its SHA256SUMS lists.
fetch() {
	newest=$(while read -r sum path; do
		name=${path##*/}
		case $name in "$1"*"$2") name=${name#"$1"} ;; *) continue ;; esac
		if [ ! -d "$release" ] || local_path "$path" >/dev/null; then
			echo "${name%"$2"}:$sum:$path"
		fi
	done <"$work_dir/SHA256SUMS" | sort -t : -k 1,1V | tail -n 1)
	[ -n "$newest" ] || die "$release has no file $1*$2 that is listed in its SHA256SUMS"
	IFS=: read -r version sum path <<LINE
$newest
LINE
	copy_from_release "$path"
	file=$work_dir/${path##*/}
	[ "$(sha256sum <"$file")" = "$sum  -" ] ||
		die "${path##*/} is damaged: its checksum is wrong. Nothing was installed; get the file again"
}

# ---- the methods ----

# The features need what our package recommends. What those packages recommend in turn, such as a kernel, is not
# wanted. So no recommendation is followed, and ours are installed by name. An upgrade adds only those that are new,
# because the operator may have removed the others.
list_new_names() { # RECOMMENDED EARLIER: both are lists, separated by commas or white space
	for name in $(echo "$1" | tr , ' '); do
		echo "$2" | tr , ' ' | tr ' ' '\n' | grep -qxF "$name" || echo "$name"
	done
}

# Waits for dpkg's lock, because a host that has just booted may still be installing its own updates.
apt_get() {
	as_root env DEBIAN_FRONTEND=noninteractive apt-get -q -y -o DPkg::Lock::Timeout=300 \
		-o DPkg::Options::=--force-confold --no-install-recommends "$@"
}

# That timeout does not cover the lock on the package lists, which a daily job may hold.
apt_update() {
	tries=0
	until said=$(apt_get update 2>&1); do
		case $((tries += 1)):$said in
		60:*) ;;
		1:*/lists/lock*) warn "waiting up to 5 minutes for another program to release apt's lock" && sleep 5 && continue ;;
		*/lists/lock*) sleep 5 && continue ;;
		esac
		printf '%s\n' "$said" >&2
		return 1
	done
	printf '%s\n' "$said"
}

dpkg_field() { dpkg-query -Wf "\${$2}" "$1" 2>/dev/null || true; } # PACKAGE FIELD

# Prints what the installed swarm-node recommends, unless its first installation has never finished.
earlier_recommendations() {
	case $(dpkg_field swarm-node db:Status-Status):$(dpkg_field swarm-node Config-Version) in
	config-files:*) ;;
	installed:* | *:?*) dpkg_field swarm-node Recommends ;;
	esac
}

apt_can_install() { apt_get install --simulate --no-remove "$@" >/dev/null 2>&1; } # APT-ARGUMENT...

# Sets $optional to the new recommendations that this host lacks, and that apt can install beside the packages.
choose_optional_debs() { # APT-ARGUMENT...
	lacking=
	for name in $(list_new_names "$recommended" "$earlier"); do
		[ "$(dpkg_field "$name" db:Status-Status)" = installed ] || lacking="$lacking $name"
	done
	optional=$lacking
	# Each question takes apt a second, so the usual case gets only one.
	# shellcheck disable=SC2086
	if [ -z "$lacking" ] || apt_can_install "$@" $lacking; then return; fi
	optional=
	for name in $lacking; do
		if apt_can_install "$@" "$name"; then
			optional="$optional $name"
		else
			warn "continuing without the optional package $name, which apt can't install"
		fi
	done
}

install_with_apt() { # PACKAGE...
	recommended=
	if [ -z "$from" ]; then
		[ -n "$host_sources" ] || source_entry | as_root tee /etc/apt/sources.list.d/swarm.sources >/dev/null
		apt_update
		for package; do
			case $package in swarm-node | swarm-node[=/]*) ;; *) continue ;; esac
			recommended=$(apt-cache show --no-all-versions "$package" | sed -n 's/^Recommends: //p')
		done
	else
		fetch swarmctl_ "_$arch.deb"
		set -- --reinstall --allow-downgrades "$file"
		if [ -z "$client_only" ]; then
			fetch "swarm-node_${version}_" "$arch.deb"
			set -- "$@" "$file"
			recommended=$(dpkg-deb --field "$file" Recommends)
		fi
		apt_update || warn "continuing with the package lists that apt already has"
	fi
	earlier=$(earlier_recommendations)
	# apt refuses to work after an interrupted dpkg. What this leaves broken, apt repairs or reports.
	as_root env DEBIAN_FRONTEND=noninteractive dpkg --force-confold --configure -a || true
	choose_optional_debs "$@"
	[ -z "$optional" ] || warn "installing Swarm with these packages:$optional"
	# shellcheck disable=SC2086
	apt_get install "$@" $optional ||
		die "apt failed: fix the error above, and try again. For unmet dependencies, use --method archive"
	# This lets "apt autoremove" take them away after Swarm.
	# shellcheck disable=SC2086
	[ -z "$optional" ] || as_root apt-mark auto $optional >/dev/null || warn "apt counts these as installed by hand:$optional"
}

run_dnf() { as_root dnf -y --setopt=install_weak_deps=False "$@"; }

install_with_dnf() {
	fetch swarm-node- "-1.$rpm_arch.rpm"
	if rpm -q "swarm-node-$version" >/dev/null 2>&1; then verb=reinstall; else verb=install; fi
	earlier=$(rpm -q --recommends swarm-node 2>/dev/null) || earlier=
	for name in $(list_new_names "$(rpm -qp --recommends "$file")" "$earlier"); do
		rpm -q "$name" >/dev/null 2>&1 || run_dnf install "$name" || warn "continuing without the optional package $name"
	done
	run_dnf $verb "$file"
	# dnf reports success even if the package's script has failed.
	as_root $program_dir/setup check
}

# Unpacks beside the destination, because /tmp may forbid running programs.
install_archive() {
	fetch swarm_ "_linux_$arch.tar.gz"
	as_root mkdir -p /usr/libexec
	# shellcheck disable=SC2016
	as_root sh -ec '
		exec 9</usr/libexec
		flock -w 300 9 || { echo "install.sh: another installation is still running" >&2; exit 1; }
		tree=$1.unpacked
		trap "rm -rf $tree" EXIT
		rm -rf "$tree"
		mkdir "$tree"
		tar -xzf "$2" -C "$tree" --strip-components 1
		"$tree$1/setup" "$3" 9<&-' sh $program_dir "$file" "install${client_only:+-client}" ||
		die "${file##*/} was not installed: fix the error above, and try again"
}

main() {
	from='' host_sources='' method='' needs='' client_only=''
	while [ $# -gt 0 ]; do
		case $1 in
		--from) from=${2:?expected a directory or URL after --from} && shift ;;
		--method) method=${2:?expected apt, dnf or archive after --method} && shift ;;
		--host-sources) host_sources=1 ;;
		--needs) needs=1 ;;
		--help | -h) usage 0 ;;
		-*) usage 2 >&2 ;;
		*) break ;;
		esac
		shift
	done
	[ $# -gt 0 ] || set -- swarm-node
	# On a node, the client and the daemons are upgraded together.
	[ "$*" != swarmctl ] || [ -e $program_dir/swarm-agentd ] || client_only=1
	find_architecture
	choose_method
	[ -z "$needs" ] || { echo "$method $arch" && return; }

	release=${from:-$(source_entry | sed -n 's/^URIs: //p')}
	[ -z "$host_sources" ] || [ "$method:$from" = apt: ] || die "--host-sources needs the method apt, and excludes --from"
	[ -n "$release$host_sources" ] ||
		die "this file is only a template: add --from, or use the install.sh that deploy/release generates"
	# Only an apt repository has other packages, or a choice of versions.
	if [ "$method" != apt ] || [ -n "$from" ]; then
		for package; do
			case $package in swarmctl | swarm-node) ;; *) die "$package: expected swarmctl or swarm-node" ;; esac
		done
	fi
	[ "$(id -u)" = 0 ] || has sudo || die "sudo not found: run the script as root"
	umask 022
	work_dir=$(mktemp -d)
	trap 'rm -rf "$work_dir"' EXIT
	trap 'exit 1' HUP INT PIPE TERM
	chmod 755 "$work_dir" # apt reads packages as the user _apt
	if [ -n "$from" ]; then
		copy_from_release SHA256SUMS
	else
		built_in_checksums >"$work_dir/SHA256SUMS"
	fi
	[ -e /usr/sbin/haproxy ] && had_haproxy=1 || had_haproxy=
	case $method in
	apt) install_with_apt "$@" ;;
	dnf) install_with_dnf ;;
	archive) install_archive ;;
	esac
	# The agent runs HAProxy when it is needed, but Debian's package also starts one that serves nothing.
	if [ -z "$had_haproxy" ] && [ -e /usr/sbin/haproxy ]; then
		as_root systemctl -q disable --now haproxy || warn "can't turn off the idle service haproxy"
	fi
	# swarmctl installs other hosts from the same release. With apt, it finds the URL in swarm.sources.
	if [ -z "$from" ] && [ "$method" != apt ]; then
		as_root mkdir -p /etc/swarm
		echo "$release" | as_root tee /etc/swarm/release-url >/dev/null
	fi
}

{ main "$@" </dev/null; }
