#!/bin/bash
# Test: slow, 300 s
# Builds the Debian packages, installs them on a minimal Debian 12, and checks that purging them leaves no trace.
set -uo pipefail
LAB=${LAB:-package}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
"$repo_dir/deploy/install-deps" build run package || exit 1

root=$work_dir/root
in_chroot() {
	chroot "$root" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive "$@"
}

echo "== build"
mkdir "$work_dir/source"
(cd "$repo_dir" && git ls-files -z | tar --null -T - -cf -) | tar -C "$work_dir/source" -xf -
build_packages() { (cd "$work_dir/source" && dpkg-buildpackage -b -us -uc "-j$(nproc)"); }
check "the packages are built" build_packages
check "lintian finds no problems" \
	output_is "" sh -c "lintian --allow-root '$work_dir'/*.changes 2>&1 | grep -v 'running with root'"
check "the archive is linked from the same objects, and needs no glibc after 2.34" \
	env -C "$work_dir/source" deploy/archive/build "$(dpkg --print-architecture)"
check "the RPM is made from it" "$repo_dir/deploy/archive/rpm" "$work_dir"/*.tar.gz

echo "== installation on a minimal Debian 12"
check "the base system is installed" mmdebstrap --quiet --variant=minbase --include=ca-certificates,crun bookworm "$root"
printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d" # keeps the packages from starting services
chmod 755 "$root/usr/sbin/policy-rc.d"
cp /etc/apt/apt.conf.d/99* "$root/etc/apt/apt.conf.d/" 2>/dev/null
cp "$work_dir"/swarmctl_*.deb "$work_dir"/swarm-node_*.deb "$root/root/"
install_packages() {
	in_chroot sh -c 'apt-get update -qq &&
		apt-get install -y --no-install-recommends /root/swarmctl_*.deb /root/swarm-node_*.deb'
}
check "the packages are installed" install_packages
check "swarmctl runs" output_matches "^swarmctl [0-9]" in_chroot swarmctl version
check "it answers as docker-compose too" \
	output_matches "Compose version" in_chroot /usr/libexec/swarm-compose/docker-compose version
for program in agentd managerd dockerd tar mirror nft; do
	check "swarm-$program finds its libraries" \
		output_lacks "not found" in_chroot ldd "/usr/libexec/swarm-node/swarm-$program"
done
check "the shim needs none" output_matches "not a dynamic executable" not in_chroot ldd /usr/libexec/swarm-node/swarm-shim
check "the agent runs and lists its options" \
	output_matches "advertise-addr" in_chroot /usr/libexec/swarm-node/swarm-agentd --help
check "there is a manual page" test -s "$root/usr/share/man/man1/swarmctl.1.gz"
check "the manager's user account exists" output_matches "^swarm:" in_chroot getent passwd swarm

echo "== removal"
mkdir -p "$root/var/lib/swarm/identity"
touch "$root/var/lib/swarm/identity/cert.pem"
check "the swarm-node package is removed" in_chroot apt-get remove -y swarm-node
check "the node's identity is kept" test -e "$root/var/lib/swarm/identity/cert.pem"
check "the packages are purged" in_chroot apt-get purge -y swarm-node swarmctl
check "none of our files are left" \
	output_is "" sh -c "cd '$root' && find . -xdev -name '*swarm*' ! -path './var/cache/*' ! -path './var/log/*' ! -path './root/*' ! -path './proc/*'"
finish_test
