#!/bin/bash
# Test: functional, 20 s
# Tests install.sh and the archive's setup script in a small chroot. The releases, systemd and the
# package managers are fakes; tests/machines/archive and tests/machines/ssh use the real ones.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-instsh}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=deploy/lib/release.sh
. "$repo_dir/deploy/lib/release.sh"
# shellcheck source=deploy/lib/machine.sh
. "$repo_dir/deploy/lib/machine.sh"
"$repo_dir/deploy/install-deps" package || exit 1

root=$work_dir/root
program_dir=/usr/libexec/swarm-node
in_root() { chroot "$root" /bin/env -i PATH=/fake:/bin:/usr/bin "$@"; }
installer() { in_root sh -s -- "$@" <"$repo_dir/deploy/install.sh"; }
write_script() { printf '#!/bin/sh\n%s\n' "$2" | install -D /dev/stdin "$1"; } # PATH TEXT
fake() { write_script "$root/fake/$1" "$2"; }
fake_uname() { fake uname "[ \$1 = -s ] && echo Linux || echo $1"; }
take_calls() { paste -sd , "$root/calls" && : >"$root/calls"; }
has_version() { output_is "$1" in_root swarmctl version; }

add_release() { # VERSION
	local tree=$work_dir/swarm_$1_linux_amd64
	write_script "$tree$program_dir/swarm-agentd" '! grep no-such-option $2'
	write_script "$tree/usr/bin/swarmctl" "echo $1; [ \"\$4\" != stop ] || [ ! -e /agent-is-down ]"
	cp "$tree/usr/bin/swarmctl" "$repo_dir"/deploy/{archive/{setup,host-packages},lib/hooks.sh} "$tree$program_dir"
	touch "$tree$program_dir/only-in-$1"
	install -D -t "$tree/etc/swarm" "$repo_dir/deploy/systemd/agent.conf"
	install -D -t "$tree/etc/needrestart/conf.d" "$repo_dir/deploy/needrestart/swarm-node.conf"
	tar -czf "$root/release/${tree##*/}.tar.gz" -C "$work_dir" "${tree##*/}"
	print_checksums "$root/release" >"$root/release/SHA256SUMS"
}

mkdir -p "$root"/{bin,dev,tmp,release,run/systemd/system,etc/ssl/certs/a,usr/share/zoneinfo/UTC}
for tool in sh cat chmod cp cut dirname env find flock grep gzip id install ls mkdir mktemp mv readlink \
	rm rmdir sed sha256sum sort tail tar tee timeout touch tr; do
	cp "$(type -P $tool)" "$root/bin"
done
ldd "$root"/bin/* | grep -oP '\s\K/\S+' | sort -u | xargs cp --parents -t "$root"
touch "$root/dev/null"
for tool in systemctl systemd-sysusers dnf apt-get; do fake $tool "echo $tool \$* >>/calls"; done
fake sync : # the real one would wait for the writes of other tests

echo "== the choice of method"
fake_uname riscv64
check "an unknown architecture is refused" output_matches "architecture riscv64" not installer --needs
fake_uname aarch64
check "a host without glibc is refused" output_matches "has no glibc" not installer --needs
fake getconf 'echo glibc 2.28'
check "an old glibc is refused" output_matches "has glibc 2.28" not installer --needs
fake getconf 'echo glibc 2.35'
check "apt with old libraries gets the archive" output_is "archive arm64" installer --needs
fake getconf 'echo glibc 2.39'
check "apt with new libraries gets the .debs" output_is "apt arm64" installer --needs
fake apt-cache 'echo "libc6 | 2.39"'
check "apt without crun gets the archive" output_is "archive arm64" installer --needs
rm "$root/fake/apt-get"
fake_uname x86_64
check "dnf gets the RPM" output_is "dnf amd64" installer --needs
check "an unknown method is refused" output_matches "expected apt, dnf" not installer --method yum
fake id 'echo 1000'
check "a user needs sudo" output_matches "sudo not found" not installer --from /release
rm "$root/fake/id"

echo "== installation"
add_release 1.9
check "a missing package is named" output_matches "no file swarm-node-.*rpm" not installer --from /release
head -c -4 "$repo_dir/deploy/install.sh" | in_root sh -s -- --from /release swarmctl 2>/dev/null
check "an incomplete script does nothing" test ! -e "$root/usr/libexec"
check "the client is installed" installer --from /release swarmctl
check "it comes without the agent" test ! -e "$root$program_dir/swarm-agentd"
check "the host keeps its method" output_matches "with the method archive" not installer --method dnf
check "the node is installed" installer --from /release
check "it gets its packages, a user and an agent" output_matches \
	"^dnf -y --setopt=install_weak_deps=False install nftables,.* haproxy,.*systemd-sysusers.* enable swarm-agentd.* restart swarm-agentd" take_calls
fake ldconfig 'echo "libnftables.so.1 (libc6)"'

echo "== upgrades"
add_release 1.10
truncate -s -1 "$root"/release/*1.10*
check "a damaged archive is refused" output_matches "is damaged" not installer --from /release
add_release 1.10
echo no-such-option >"$root/etc/swarm/agent.conf"
check "an invalid agent.conf stops the upgrade" output_matches no-such-option not installer --from /release
echo "label = a=b" >"$root/etc/swarm/agent.conf"
fake cp 'case $* in *swarm-agentd*) kill -9 $PPID ;; *) exec /bin/cp "$@" ;; esac'
check "an upgrade is killed while it copies" output_matches Killed not installer --from /release
rm "$root/fake/cp"
check "the old release is still there" has_version 1.9
fake mv 'case $* in *swarm-agentd*) kill -9 $PPID ;; *) exec /bin/mv "$@" ;; esac'
check "an upgrade is killed while it renames" output_matches Killed not installer --from /release
rm "$root/fake/mv"
check "the agent has not been touched" output_is "" take_calls
check "the same command finishes the upgrade" installer --from /release
check "the newest release was chosen" has_version 1.10
check "the agent is restarted" output_matches " restart swarm-agentd" take_calls
check "the configuration is kept" output_is "label = a=b" cat "$root/etc/swarm/agent.conf"
check "needrestart has its setting" in_root grep -q swarm-shim /etc/needrestart/conf.d/swarm-node.conf
check "no old or temporary file remains" \
	output_is "" find "$root" -name only-in-1.9 -o -name '*new' -o -name '*.unpacked' -o -path "$root/tmp/*"

echo "== a published release"
check "the old release is published" publish_with_test_key "$root/www" file:/www "$root"/release/*1.9*
fake curl 'exit 18'
check "a broken download is reported" output_matches "can't download" not in_root sh /www/install.sh
fake curl 'while [ $1 != -o ]; do shift; done; cp ${3#file:} $2'
check "its script installs it" in_root sh /www/install.sh
check "the node is downgraded" has_version 1.9
# As under AppArmor's profile for curl.
fake curl 'while [ $1 != -o ]; do shift; done; [ -z "${2##/tmp/*}" ] || exit 23; for url; do :; done; cp ${url#file:} $2'
run_remote_step() { in_root sh -c "$(cat "$repo_dir/cli/ssh/remote.sh"); $1"; }
check "swarmctl's download needs to write only to /tmp" run_remote_step "clear_uploads; install_hosted file:/www ''"
check "and leaves nothing there" output_is "" ls "$root/tmp"
echo >>"$root/www/pool/swarm_1.9_linux_amd64.tar.gz"
print_checksums "$root/www" >"$root/www/SHA256SUMS"
check "the script trusts only its own checksums" output_matches "is damaged" not in_root sh /www/install.sh

echo "== removal"
mkdir -p "$root"/{var/lib/swarm/identity,run/swarm}
touch "$root"/{var/lib/swarm/identity/cert.pem,run/swarm/cgroup,agent-is-down}
check "a node that can't be stopped stays" output_matches "not be stopped" not in_root $program_dir/setup remove
rm "$root/agent-is-down"
check "the node is removed" in_root $program_dir/setup remove
check "the agent is stopped" output_matches "disable swarm-agentd.*stop swarm-agentd" take_calls
check "identity and configuration are kept" in_root ls /var/lib/swarm/identity/cert.pem /etc/swarm/agent.conf
check "the node is installed again" installer --from file:/release --method archive
mkdir -p "$root"/var/cache/swarm-build/release-1.9 # as deploy/start leaves it
mkdir -p "$root"/var/lib/swarm/{volumes/.mirrors,projects}
check "it is purged" in_root $program_dir/setup purge
check "none of our files are left" output_is "" in_root find /etc /usr /var -name '*swarm*'
check "the node is installed once more" installer --from file:/release --method archive
data=(volumes/db/_data/rows projects/shop/files/upload$'\xff' volume-disks/a/data)
for file in "${data[@]}" identity/key.pem images/layer; do install -D /dev/null "$root/var/lib/swarm/$file"; done
mkdir "$root/var/lib/swarm/volumes/db/_data/empty"
check "a purge says where the data stays" output_matches "rm -rf .*/var/lib/swarm" in_root $program_dir/setup purge
check "all of it stays" env -C "$root/var/lib/swarm" ls -d "${data[@]}" volumes/db/_data/empty
check "and nothing else does" output_is "projects,volume-disks,volumes" eval 'ls -A "$root/var/lib/swarm" | paste -sd ,'
rm -r "$root/var/lib/swarm"

echo "== apt's lists are locked"
touch "$root"/release/swarm{ctl,-node}_1.9_amd64.deb
print_checksums "$root/release" >"$root/release/SHA256SUMS"
fake sleep :
fake dpkg 'echo amd64'
fake dpkg-deb :
fake_apt() { # FAILURES MESSAGE: makes the first calls of `apt-get update` fail
	: >"$root/calls"
	fake apt-get "case \$* in *update) echo update ;; *) echo install ;; esac >>/calls
		case \$* in *update) [ \$(grep -c . /calls) -gt $1 ] || { echo 'E: $2' >&2; exit 100; } ;; esac"
}
install_with_apt() { installer --from /release --method apt; }
fake_apt 2 'Could not get lock /var/lib/apt/lists/lock'
check "the installation waits for the lock" output_lacks 'continuing|E: ' install_with_apt
check "it has tried three times" output_matches '^update,update,update,install' take_calls
fake_apt 99 'Could not get lock /var/lib/apt/lists/lock'
check "a lock that stays is reported" output_matches 'E: Could not get lock' install_with_apt
check "the wait has a limit" output_is 60 grep -c update "$root/calls"
fake_apt 1 'Could not get lock /var/lib/apt/lists/lock'
check "the wait is announced" output_matches 'waiting up to 5 minutes' install_with_apt
fake_apt 99 'no such repository'
check "another error is reported" output_matches 'E: no such repository' install_with_apt
check "it is not retried" output_matches '^update,install' take_calls

echo "== no recommendation is followed (added_packages.sh tests this for the .debs)"
touch "$root/release/swarm-node-1.9-1.x86_64.rpm"
print_checksums "$root/release" >"$root/release/SHA256SUMS"
write_script "$root$program_dir/setup" :
fake dnf 'echo $* >>/calls; [ $4 != restic ]'
fake rpm 'case $* in -qp*) printf "haproxy\nrestic\n" ;; *--recommends*) cat /earlier ;; *) exit 1 ;; esac'
weak='-y --setopt=install_weak_deps=False install'
check "dnf goes on without a package that it lacks" \
	output_matches 'without the optional package restic' installer --from /release --method dnf
check "it was given each name" output_matches "^$weak haproxy,$weak restic,$weak [^,]*rpm\$" take_calls
printf 'haproxy\nrestic\n' >"$root/earlier"
check "dnf upgrades" installer --from /release --method dnf
check "it brings back nothing that was removed" output_matches "^$weak [^,]*rpm\$" take_calls
fake_apt 2 'Could not get lock /var/lib/apt/lists/lock'
sed -i 's/echo install/echo $*/' "$root/fake/apt-get"
check "the archive waits for apt's lock" output_matches 'setup: waiting up to 5 minutes' installer --from /release --method archive
check "it names its packages to apt" output_matches '^update,update,update,[^,]*--no-install-recommends install apparmor,' take_calls
check "--host-sources is only for apt" output_matches 'needs the method apt' not installer --host-sources
finish_test
