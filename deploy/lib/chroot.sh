# A Debian 12 inside this system, for whatever needs packages that the system can't supply.
# deploy/package builds in a throwaway one. The demo, the lab and the tests share one that lasts.
# Source this after common.sh.
# shellcheck shell=bash
# shellcheck disable=SC2154 # repo_dir is set by the script

lasting_chroot=/var/cache/swarm-chroot # also named in deploy/lab
# Commands in a chroot get only these of the caller's variables.
chroot_variables=(LAB SW_WERROR SUDO_UID TERM DEBIAN_MIRROR DEBIAN_SECURITY_MIRROR DEBIAN_ARCHIVE_MIRROR http_proxy)

debian_mirror=${DEBIAN_MIRROR:-http://deb.debian.org/debian}
debian_keyring=/usr/share/keyrings/debian-archive-keyring.gpg
# These identify the key that signs Debian 12's index, and its file in the package debian-archive-keyring.
debian_12_fingerprint=b8b80b5b623eab6ad8775c45b7c5d7d6350947f8
debian_12_key_sha256=59dbde1397f8edc4e4aa24829ba36f9583ea5b4480091c34b89dad9e56360a19

debian_architecture() {
	dpkg --print-architecture 2>/dev/null || uname -m | sed 's/^x86_64$/amd64/; s/^aarch64$/arm64/'
}

# ---- making one ----

container_tool() { command -v podman || command -v docker; }

# Installs the one tool that make_debian_root needs.
need_bootstrapper() {
	local status=3
	if command -v apt-get >/dev/null; then
		"$repo_dir/deploy/install-deps" chroot && return
		status=$?
	fi
	container_tool >/dev/null && return
	[ $status = 3 ] || exit $status # apt has failed, and install-deps has said why
	if command -v dnf >/dev/null; then
		say "installing podman, to download Debian 12"
		dnf -qy install podman
	elif command -v zypper >/dev/null; then
		say "installing podman, to download Debian 12"
		zypper -qn install podman
	else
		die "Debian 12 can't be downloaded on this system: install mmdebstrap and debian-archive-keyring, or podman"
	fi
}

unpack_debian_image() { # DIR
	local tool container status=0
	tool=$(container_tool) && container=$("$tool" create docker.io/library/debian:12 true) || return
	(set -o pipefail && "$tool" export "$container" | tar -xp --numeric-owner -C "$1") || status=$?
	"$tool" rm "$container" >/dev/null
	[ $status != 0 ] || host_apt_options 2>/dev/null >"$1/etc/apt/apt.conf.d/99host"
	return $status
}

# The fingerprint is part of the key's signature of itself, so this needs no gpg.
has_debian_12_key() { # KEYRING
	[ -e "$1" ] && [[ $(od -An -v -tx1 "$1" | tr -d ' \n') == *"$debian_12_fingerprint"* ]]
}

# download_debian_12_key DIR: writes DIR/key.gpg. Nothing vouches for the mirror yet, so its package is neither
# installed nor unpacked. Only the key is read from it, and must have the known checksum.
download_debian_12_key() (
	cd "$1" && mkdir -p lists/partial || exit
	echo "deb [trusted=yes] $debian_mirror bookworm main" >sources.list
	apt=(apt-get -qq -o Dir::Etc::SourceList="$1/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::lists="$1/lists"
		-o Dir::State::status=/dev/null -o Dir::Cache="$1" -o Acquire::Languages=none -o APT::Sandbox::User=root)
	"${apt[@]}" update && "${apt[@]}" download debian-archive-keyring/bookworm || exit
	dpkg-deb --fsys-tarfile ./*.deb | tar -xO ./usr/share/keyrings/debian-archive-bookworm-automatic.gpg >key.gpg
	[ "$(sha256sum <key.gpg)" = "$debian_12_key_sha256  -" ] || { echo "the mirror's key has a wrong checksum" >&2; exit 1; }
	chmod a+rX . key.gpg # apt reads it as the user _apt
)

bootstrap_debian() { # DIR KEYRING
	unshare --mount env -i PATH="$PATH" http_proxy="${http_proxy:-}" mmdebstrap --variant=minbase --mode=root \
		--include=ca-certificates --aptopt="$(host_apt_options)" bookworm "$1" \
		"deb [signed-by=$2] $debian_mirror bookworm main" || return
	# From now on, the new system uses its own keyring.
	echo "deb [signed-by=$debian_keyring] $debian_mirror bookworm main" >"$1/etc/apt/sources.list"
}

# This is for a system whose keyring is older than Debian 12, as that of Ubuntu 22.04 is.
bootstrap_without_keyring() { # DIR
	local key_dir status=0
	say "this system's keyring lacks the key of Debian 12, so that is downloaded first"
	key_dir=$(mktemp -d -p /var/tmp) || return
	if download_debian_12_key "$key_dir" 2>"$key_dir/log"; then
		bootstrap_debian "$1" "$key_dir/key.gpg" || status=$?
	elif container_tool >/dev/null; then
		say "that has failed, so Debian's image is used instead"
		unpack_debian_image "$1" || status=$?
	else
		echo "error: $debian_keyring lacks the key of Debian 12, and $debian_mirror did not supply it." \
			"Install a newer debian-archive-keyring, or podman" >&2
		cat "$key_dir/log" >&2
		status=1
	fi
	rm -rf "$key_dir"
	return $status
}

# make_debian_root DIR: the directory must not exist yet.
make_debian_root() {
	say "downloading Debian 12"
	mkdir -m 755 "$1" || return
	if ! command -v mmdebstrap >/dev/null || ! command -v apt-get >/dev/null; then
		unpack_debian_image "$1"
	elif has_debian_12_key "$debian_keyring"; then
		bootstrap_debian "$1" "$debian_keyring"
	else
		bootstrap_without_keyring "$1"
	fi || return
	# Packages must not start their daemons on this host.
	printf '#!/bin/sh\nexit 101\n' >"$1/usr/sbin/policy-rc.d" && chmod 755 "$1/usr/sbin/policy-rc.d"
}

# ---- running in one ----

# Prints the words that run a command with the environment of a plain Debian.
chroot_environment() {
	local name
	printf '%s\0' env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin HOME=/root LC_ALL=C.UTF-8 \
		DEBIAN_FRONTEND=noninteractive SWARM_IN_CHROOT=1
	for name in "${chroot_variables[@]}"; do
		[ -z "${!name:-}" ] || printf '%s\0' "$name=${!name}"
	done
}

# enter_root DIR COMMAND...: call this in a new mount namespace, so that the mounts end with it and the directory can
# be removed safely. A container runtime can't work below a plain chroot, so the directory becomes the namespace's root.
# That is done by a move, because newer systems don't install the program pivot_root by default.
enter_root() {
	local root=$1 name
	shift
	for name in resolv.conf hosts; do
		rm -f "$root/etc/$name"
		[ ! -e "/etc/$name" ] || cat "/etc/$name" >"$root/etc/$name"
	done
	mount --rbind "$root" "$root" && cd "$root" && mount -t proc proc proc && mount --rbind /sys sys &&
		mount --rbind /dev dev && mount -t tmpfs -o mode=755 run run &&
		mount -n --move . / && PATH=$PATH:/usr/sbin:/sbin exec chroot . "$@"
}

run_in_root() { # DIR COMMAND...
	local words
	mapfile -d '' words < <(chroot_environment)
	unshare --mount --propagation private bash -c "$(declare -f enter_root)"'; enter_root "$@"' bash \
		"$1" "/usr/bin/${words[0]}" "${words[@]:1}" "${@:2}"
}

# ---- the lasting one ----

make_lasting_chroot() {
	[ ! -d $lasting_chroot/root ] || return 0
	need_bootstrapper
	rm -rf --one-file-system $lasting_chroot/new
	run_build $lasting_chroot/log make_debian_root $lasting_chroot/new
	mv $lasting_chroot/new $lasting_chroot/root
}

# A lab is made of mounts, so all commands for it must share a namespace. An idle process holds that. Each clone has its
# own, because the clone is mounted there. Sets holder_pid.
need_holder() { # STATE-DIR
	local root=$lasting_chroot/root
	holder_pid=$(cat "$1/holder" 2>/dev/null) && [ "/proc/$holder_pid/root" -ef $root ] && return
	# The clone gets another build directory there, because this system's compiler may have used its own.
	mkdir -p "$1/build" "$root$repo_dir" "$repo_dir/build"
	# shellcheck disable=SC2016 # the inner shell expands its own arguments
	setsid unshare --mount --propagation private bash -c "$(declare -f enter_root)"'
		mount --bind "$2" "$1$2" && mount --bind "$3" "$1$2/build" && enter_root "$1" /usr/bin/sleep infinity' \
		bash $root "$repo_dir" "$1/build" </dev/null >"$1/log" 2>&1 8<&- 9<&- &
	holder_pid=$!
	disown
	echo "$holder_pid" >"$1/holder"
	wait_for 10 "the chroot to start" grep -qx sleep "/proc/$holder_pid/comm" || die "$(cat "$1/log")"
}

# rerun_in_chroot ARGUMENT...: runs the script there instead, and exits with its status.
rerun_in_chroot() {
	local state_dir holder_pid words status=0 directory
	state_dir=$lasting_chroot/clones/$(cksum <<<"$repo_dir" | cut -d ' ' -f 1)
	mkdir -p "$state_dir"
	exec 8<"$state_dir" 9<$lasting_chroot
	{ flock -s -w 600 8 && flock -w 1800 9; } || die "another command is still preparing $lasting_chroot"
	make_lasting_chroot
	need_holder "$state_dir"
	exec 9<&-
	directory=$(pwd -P)
	[[ $directory/ == "$repo_dir"/* ]] || directory=$repo_dir # nothing else of this host is there
	mapfile -d '' words < <(chroot_environment)
	# shellcheck disable=SC2016
	nsenter --target "$holder_pid" --mount "/usr/bin/${words[0]}" "${words[@]:1}" \
		sh -c 'cd "$1" && shift && exec "$@"' sh "$directory" "$own_script" "$@" 8<&- || status=$?
	# The last command to leave ends the namespace, unless a lab runs there.
	if flock -n 8 && ! compgen -G "/proc/$holder_pid/root/run/swarm-lab/*" >/dev/null; then
		kill "$holder_pid"
	fi
	exit $status
}
own_script=$(readlink -f "$0")

# Programs that SWARM_BIN names were built for this system, and the chroot can't see them.
labs_are_in_chroot() { [[ -z ${SWARM_IN_CHROOT:-}${SWARM_BIN:-} && -d $lasting_chroot/root ]]; }

# need_packages "SECTION..." ARGUMENT...: installs those sections of packages.list. If this system can't supply them,
# reruns the script in the chroot, with the arguments. So it does if the chroot exists, because the labs are then there.
need_packages() {
	local status=0
	if ! labs_are_in_chroot; then
		# shellcheck disable=SC2086
		"$repo_dir/deploy/install-deps" $1 || status=$?
		[ $status != 0 ] || return 0
		[[ $status = 3 && -z ${SWARM_IN_CHROOT:-}${SWARM_BIN:-} ]] || exit $status
	fi
	say "continuing in a Debian 12 below $lasting_chroot. You can delete that directory when you are done"
	rerun_in_chroot "${@:2}"
}

# rerun_where_lab_is ARGUMENT...: once there is a chroot, it has all labs but those that already run on this host.
rerun_where_lab_is() {
	! labs_are_in_chroot || [ -d "/run/swarm-lab/$LAB" ] || rerun_in_chroot "$@"
}
