#!/bin/sh
# Adds this project's apt repository to the host, and installs packages from it.
#
#     curl -fsSL URL/install.sh | sh                # for a cluster host
#     curl -fsSL URL/install.sh | sh -s swarmctl    # only the client, for a laptop
#
# Nothing runs until the last line has been read, so an interrupted download changes nothing.
set -eu

# Prints the apt source entry. deploy/release replaces the placeholder with the repository's URL and signing key.
source_entry() {
	cat <<'ENTRY'
@SOURCE@
ENTRY
}

die() {
	echo "install.sh: $*" >&2
	exit 1
}

as_root() {
	if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi
}

# Runs apt-get, and lets it wait for dpkg's lock: a host that has just booted may still be installing its own updates.
apt_get() { as_root env DEBIAN_FRONTEND=noninteractive apt-get -q -y -o DPkg::Lock::Timeout=300 "$@" </dev/null; }

main() {
	source_entry | grep -q '^URIs:' ||
		die "this file is only a template: use the install.sh that deploy/release generates"
	command -v apt-get >/dev/null || die "apt-get not found: the packages require Debian 12 or later"
	[ "$(id -u)" = 0 ] || command -v sudo >/dev/null || die "sudo not found: run the script as root"
	case $(dpkg --print-architecture) in
	amd64 | arm64) ;;
	*) die "unsupported architecture $(dpkg --print-architecture): only amd64 and arm64 are supported" ;;
	esac
	[ $# -gt 0 ] || set -- swarm-node
	umask 022
	source_entry | as_root tee /etc/apt/sources.list.d/swarm.sources >/dev/null
	apt_get update
	apt_get install "$@"
}

{ main "$@"; }
