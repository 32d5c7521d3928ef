#!/bin/bash
# Test: functional, 20 s
# Tests which packages an installation adds. The real apt simulates it with Debian 13's package lists, on a server that
# follows recommendations and has only a versioned kernel package. Our own packages are empty, with the relations of
# debian/control. Another suite can be named as the argument.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-added}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=deploy/lib/release.sh
. "$repo_dir/deploy/lib/release.sh"
# shellcheck source=tests/lib/other_debian.sh
. "$repo_dir/tests/lib/other_debian.sh"
"$repo_dir/deploy/install-deps" package || exit 1

features='apparmor haproxy restic uacme wireguard-tools'
arch=$(dpkg --print-architecture)
cd "$work_dir" || exit 1
mkdir release fake
open_other_debian "$work_dir/apt" "${1:-trixie}" || die "can't read Debian's package lists"

make_stand_in() { # PACKAGE
	mkdir -p "$1/DEBIAN"
	dpkg-gencontrol -p"$1" -P"$1" -v2 -c"$repo_dir/debian/control" -l"$repo_dir/debian/changelog" -ffiles \
		-Vmisc:Depends= -Vshlibs:Depends=libc6 -Vraft:Built-Using= || return
	dpkg-deb -b "$1" "release/$1_2_$arch.deb" >/dev/null
}
make_stand_in swarmctl && make_stand_in swarm-node || exit 1
print_checksums release >release/SHA256SUMS
(cd release && apt-ftparchive packages . >Packages)
echo "deb [trusted=yes] copy:$work_dir/release ./" >>apt/sources.list
other_apt update

# From here on, apt and dpkg see only the simulated server.
mkdir dpkg parts
export APT_CONFIG=$work_dir/apt.conf DPKG_ADMINDIR=$work_dir/dpkg
cat >apt.conf <<END
Dir::Etc { Parts "$work_dir/parts"; SourceList "$work_dir/apt/sources.list"; SourceParts "-"; Preferences "$work_dir/pins"; };
Dir::State { lists "$work_dir/apt/lists"; status "$work_dir/dpkg/status"; extended_states "$work_dir/marks"; };
Dir::Cache "$work_dir/apt";
APT::Install-Recommends true;
END
fake() { printf '#!/bin/sh\n%s\n' "$2" | install /dev/stdin "fake/$1"; } # PROGRAM TEXT
fake apt-get "case \" \$* \" in *' install '*) /usr/bin/apt-get --simulate \"\$@\" >$work_dir/plan ;; esac"
fake apt-mark "echo \$* >$work_dir/marked"
fake dpkg 'case $* in *--configure*) ;; *) exec /usr/bin/dpkg "$@" ;; esac'
fake systemctl :
PATH=$work_dir/fake:$PATH

list_added() { awk '$1 == "Inst" && $3 !~ /^\[/ { print $2 }' plan | sort | xargs; }
record_as_installed() { # PACKAGE...
	apt-cache show --no-all-versions "$@" | sed -E '/^(Filename|Size|MD5sum|SHA[0-9]*):/d; /^Package:/a Status: install ok installed' >>dpkg/status
}
# The list is what apt needs for the named packages, and nothing else.
adds_only() { # PACKAGE...
	local added
	added=$(list_added)
	apt-get --no-install-recommends install "$@" && output_is "$added" list_added
}
installer() { sh "$repo_dir/deploy/install.sh" --method apt "$@"; }

: >dpkg/status
kernel=$(apt-cache depends "linux-image-cloud-$arch" | awk '$1 == "Depends:" { print $2; exit }')
system=('?essential' apt systemd-sysv openssh-server "$kernel")
# apt is ten times as fast without the packages that no dependency or recommendation leads to.
apt-cache depends --recurse --no-{suggests,conflicts,breaks,replaces,enhances} "${system[@]}" swarm-node |
	grep '^[a-z0-9]' | grep -vxE 'swarmctl|swarm-node' | xargs apt-cache show --no-all-versions >reachable
mkdir debian && mv reachable debian/Packages
printf 'deb [trusted=yes] copy:%s ./\n' "$work_dir"/{debian,release} >apt/sources.list
/usr/bin/apt-get -qq -o APT::Sandbox::User=root update || exit 1
apt-get --no-install-recommends install "${system[@]}" || exit 1
# shellcheck disable=SC2046
record_as_installed $(list_added)
cp dpkg/status new-server

echo "== apt by hand"
for source in files repository; do
	if [ $source = files ]; then set -- "$work_dir"/release/*.deb; else set -- swarm-node; fi
	check "apt installs from the $source" apt-get install "$@"
	echo "added: $(list_added)"
	check "it adds no kernel" output_lacks 'linux-(image|headers)|dkms' list_added
	check "it adds what the features need" output_matches "${features// /.*}" list_added
done

echo "== install.sh"
# shellcheck disable=SC2086
for source in "--from release" --host-sources; do
	check "install.sh $source names the packages" output_matches "with these packages: $features" installer $source
	echo "added: $(list_added)"
	check "it follows no recommendation" adds_only swarm-node $features
	check "apt may remove them after Swarm" output_is "auto $features" cat marked
done
check "the client is installed" installer --from release swarmctl
check "it comes alone" adds_only swarmctl

echo "== the server has one of the packages, and can't have another"
record_as_installed restic
printf 'Package: uacme\nPin: version *\nPin-Priority: -1\n' >pins
check "the installation says so" output_matches 'continuing without the optional package uacme' installer --from release
check "it adds the others" adds_only swarm-node apparmor haproxy wireguard-tools
check "the server's own package keeps its mark" output_is "auto apparmor haproxy wireguard-tools" cat marked
rm pins

echo "== an earlier release, which did not recommend restic, and whose other packages were removed"
record_earlier_release() { # STATUS [FIELD]
	cp new-server dpkg/status
	printf '%s\n' 'Package: swarm-node' "Status: $1" 'Version: 1' "Architecture: $arch" 'Maintainer: -' 'Description: -' \
		'Recommends: apparmor, haproxy, uacme, wireguard-tools' "${@:2}" >>dpkg/status
}
record_earlier_release 'install ok installed'
check "it is upgraded" installer --from release
check "only the new package is added" adds_only swarm-node restic
record_earlier_release 'install ok half-configured' 'Config-Version: 0'
check "an interrupted upgrade is repeated" installer --from release
check "that brings nothing back either" adds_only swarm-node restic
for state in 'install ok unpacked' 'deinstall ok config-files'; do
	record_earlier_release "$state"
	check "it is installed after the state $state" installer --from release
	# shellcheck disable=SC2086
	check "that adds all of them" adds_only swarm-node $features
done
finish_test
