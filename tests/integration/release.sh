#!/bin/bash
# Test: functional, 10 s
# Tests the package repository written by deploy/release: apt must accept it, unless it has been tampered with.
# See also tests/machines/run.
set -uo pipefail
LAB=${LAB:-release}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
. "$repo_dir/deploy/lib/machine.sh"
"$repo_dir/deploy/install-deps" package || exit 1

cd "$work_dir" || exit 1
mkdir -p package/DEBIAN apt/etc/apt/{sources.list,preferences}.d apt/var/lib/apt/lists
chmod -R 755 package
publish_release() { # VERSION DESCRIPTION
	printf 'Package: sample\nVersion: %s\nArchitecture: all\nMaintainer: nobody\nDescription: %s\n' "$@" >package/DEBIAN/control
	dpkg-deb --build package "sample_$1_all.deb" &&
		publish_with_test_key "$work_dir/www" "file:$work_dir/www" "sample_$1_all.deb"
}
printf 'Dir "%s/apt";\nAPT::Sandbox::User root;\n' "$work_dir" >apt.conf
with_apt_config() { APT_CONFIG=$work_dir/apt.conf "$@"; }
apt_update() { rm -rf apt/var/lib/apt/lists/* && with_apt_config apt-get update --error-on=any; }

check "a release is published" publish_release 1 first
# In this test, each release is signed with a new key. Save the file that holds the first key, for the last check.
cp www/swarm.sources old-key.sources
check "a second release is published" publish_release 2 second
# "not" means that the command after it is expected to fail.
check "a version can't be released again with different content" \
	output_matches "different content" not publish_release 2 changed
sed -n '/^Types:/,/END PGP/p' www/install.sh >apt/etc/apt/sources.list.d/swarm.sources
check "apt accepts the package source that install.sh adds" apt_update
check "apt lists both versions" output_is 2 eval 'with_apt_config apt-cache madison sample | wc -l'
check "install.sh refuses to run while it is still a template" \
	output_matches template not sh "$repo_dir/deploy/install.sh"
sed -i s/second/hacked/ www/Packages
check "a modified package index is refused" output_matches "Hash Sum mismatch" not apt_update
cp old-key.sources apt/etc/apt/sources.list.d/swarm.sources
check "the repository is refused if apt trusts only the old key" output_matches NO_PUBKEY not apt_update
finish_test
