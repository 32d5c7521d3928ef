# Builds the disk image and apt repositories for deploy/vms.
# Set `repo_dir` to the project's root before sourcing this file.
# shellcheck shell=bash

# make_base_system FOLDER APT-URL: builds a minimal Debian 12 system with systemd and sshd, unless FOLDER already
# contains one. Writes the files `disk`, `kernel`, `status` (dpkg's package list) and `key` (root's ssh key) to FOLDER.
make_base_system() {
	local folder=$1 url=$2 root=$1/root
	[ ! -e "$folder/disk" ] || return 0
	say "building the machines' disk image (first run only)"
	rm -rf "$folder"
	mkdir -p "$folder"
	chmod 700 "$folder"
	unshare --mount mmdebstrap --quiet --variant=minbase \
		--include=systemd-sysv,udev,dbus,linux-image-cloud-amd64,tiny-initramfs,openssh-server,ca-certificates,curl,iproute2,procps \
		bookworm "$root" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"}
	ssh-keygen -q -t ed25519 -N '' -f "$folder/key"
	install -D -m 600 "$folder/key.pub" "$root/root/.ssh/authorized_keys"
	install -m 600 "$folder/key" "$root/root/.ssh/id_ed25519"
	echo "* $(cat "$root/etc/ssh/ssh_host_ed25519_key.pub")" | tee "$folder/known_hosts" >"$root/root/.ssh/known_hosts"
	echo "deb [trusted=yes] $url ./" >"$root/etc/apt/sources.list"
	echo '127.0.0.1 localhost' >"$root/etc/hosts"
	echo 'nameserver 127.0.0.1' >"$root/etc/resolv.conf"
	: >"$root/etc/machine-id"
	# A machine gets its name and address from the kernel's command line.
	rm -f "$root/etc/hostname"
	chroot "$root" systemctl --quiet enable systemd-networkd systemd-network-generator
	chroot "$root" systemctl --quiet mask apt-daily.timer apt-daily-upgrade.timer e2scrub_reap.service
	cp "$root"/boot/vmlinuz-* "$folder/kernel"
	cp "$root/var/lib/dpkg/status" "$folder/status"
	mke2fs -q -t ext4 -d "$root" "$folder/disk.new" 12G >/dev/null
	rm -rf "$root"
	mv "$folder/disk.new" "$folder/disk"
}

# mirror_debian FOLDER PACKAGE...: creates an apt repository in FOLDER/debian with the packages and any dependencies
# that the base system lacks. Run make_base_system on FOLDER first. Each PACKAGE is a name or a .deb file.
mirror_debian() {
	local folder=$1
	shift
	mkdir -p "$folder/debian/partial"
	apt-get -qq update
	apt-get -qq -o Dir::State::status="$folder/status" -o Dir::Cache::archives="$folder/debian" \
		-o Dir::Cache::pkgcache= \
		-o APT::Sandbox::User=root --download-only --no-install-recommends install "$@"
	(cd "$folder/debian" && apt-ftparchive packages . >Packages)
}

# publish_with_test_key FOLDER URL PACKAGE.deb...: runs deploy/release with a throwaway signing key.
publish_with_test_key() (
	GNUPGHOME=$(mktemp -d)
	export GNUPGHOME
	trap 'gpgconf --kill all; rm -rf "$GNUPGHOME"' EXIT
	gpg --quiet --batch --passphrase '' --quick-generate-key test@example.org ed25519 sign never &&
		"$repo_dir/deploy/release" --key test@example.org --url "$2" "$1" "${@:3}"
)
