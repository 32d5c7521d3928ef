# Downloads packages of another Debian than this host's, without touching the host's lists or installing anything.
# DEBIAN_MIRROR names another mirror.
# shellcheck shell=bash

# open_other_debian DIR SUITE...: reads the suites' indexes into DIR, which is absolute. Packages will go to DIR/debs.
open_other_debian() {
	local suite
	other_debian=$1
	mkdir -p "$1"/{lists,debs}/partial
	for suite in "${@:2}"; do
		echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] ${DEBIAN_MIRROR:-http://deb.debian.org/debian} $suite main"
	done >"$1/sources.list"
	# With an empty list of installed packages, apt fetches every library, including libc.
	: >"$1/status"
	other_apt update
}

other_apt() { # ARGUMENT...
	apt-get -qq -o Dir::Etc::SourceList="$other_debian/sources.list" -o Dir::Etc::SourceParts=- \
		-o Dir::State::lists="$other_debian/lists" -o Dir::State::status="$other_debian/status" \
		-o Dir::Cache::archives="$other_debian/debs" -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= \
		-o Acquire::Languages=none -o APT::Sandbox::User=root "$@"
}
