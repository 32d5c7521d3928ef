#!/bin/bash
# Test: functional, 60 s
# deploy/start with a release on an HTTPS server, whose downloads are cut, damaged and of another commit. Then an upgrade
# stops halfway, and a second laptop connects. Nothing may be built.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-startrel}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/install/ssh/servers.sh
. "$integration_dir/install/ssh/servers.sh"
# shellcheck source=tests/integration/install/ssh/clone.sh
. "$integration_dir/install/ssh/clone.sh"

site=https://192.168.77.250:8443 arch=$(dpkg --print-architecture)
in_clone() { git -C "my clone" "$@"; }
publish() { # TAG VERSION PROGRAMS COMMAND: the command runs on each node that installs it
	local dir=www/owner/swarm/releases/download/$1 name=swarm_$2_linux_$arch
	make_release "$dir" "$2" "$4"
	mkdir -p "$name"/usr/{libexec/swarm-node/lib,share/licenses}
	cp tree/usr/libexec/swarm-node/setup "$name/usr/libexec/swarm-node"
	printf '#!/bin/sh\nexec %s/swarmctl "$@"\n' "$3" | install /dev/stdin "$name/usr/libexec/swarm-node/swarmctl"
	tar -czf "$dir/$name.tar.gz" "$name"
	in_clone tag "$1"
	{
		printf '# commit %s\n# version %s\n' "$(in_clone rev-parse HEAD)" "$2"
		(cd "$dir" && stat -c '# size %s %n' -- *.gz && sha256sum -- *.gz)
	} >"$dir/SHA256SUMS"
}
versions() { on_laptop swarmctl node ls --format '{{.Hostname}}={{.EngineVersion}}' | sort | xargs; }
count_downloads() { grep -c 'tar.gz' requests; }

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=forge -addext subjectAltName=IP:192.168.77.250 \
	-keyout forge.key -out forge.pem 2>/dev/null
printf '#!/bin/sh\nexec %s --noproxy "*" --cacert %s/forge.pem "$@"\n' "$(type -P curl)" "$work_dir" | install /dev/stdin n1-bin/curl
mkdir www
nsenter --net="/run/netns/swl-$LAB-reg" python3 "$integration_dir/install/release_server.py" 192.168.77.250 8443 2>requests &
background_pids+=($!)
check "the forge listens" within 10 output_matches ":8443 " nsenter --net="/run/netns/swl-$LAB-reg" ss -ltn
in_clone remote add origin "https://user:secret@${site#https://}/owner/swarm.git"
publish v1 0.7.0 "$bin" true

echo "== a bad download installs nothing"
echo cut >fault
check "one is cut" output_matches "nothing was installed, because the download of swarm_0.7.0.* is partial: it has [0-9]+ of" not start_n1
echo damage >fault
check "one is damaged" output_matches "nothing was installed, because the download of swarm_0.7.0.* is damaged" not start_n1
rm fault
check "plain HTTP is refused" output_matches "expected a directory, or an https:// address" not start --release "http://${site#https://}" root@n1
echo 1 >"my clone/note" && commit second
check "so is the release of another commit" output_matches "download/v1 has the wrong version: 0.7.0 is of commit" \
	not start --release "$site/owner/swarm/releases/download/v1" root@n1
check "also in a directory" output_matches "because www/owner/swarm/releases/download/v1 has the wrong version" \
	not start --release www/owner/swarm/releases/download/v1 root@n1
check "neither the server nor the laptop has swarmctl" output_is "" find n1-bin home -name swarmctl

echo "== without a release, it says why it would build"
echo 1024000 >free-kib # so each run ends before its build
check "a commit has no tag" output_matches "is no release, since it has no tag. For the latest release, run: git checkout v1" not start_n1
in_clone tag unpublished
check "a tag has no files" output_matches "because no release was found at $site/owner/swarm/releases/download/unpublished .*404" not start_n1
in_clone checkout -q v1
check "a place that was named is asked about" output_matches "Build Swarm on root@n1 instead\?" exits_with 7 start --release typo root@n1
echo >>"my clone/debian/changelog"
check "the clone has changes" output_matches "because this clone has uncommitted changes" not start_n1
in_clone checkout -q .

echo "== the release at the clone's origin"
check "it makes a cluster, on a disk that is too small for a build" start_n1
cp out start.log
check "and names the place, without the password" output_matches "taking Swarm 0.7.0 from $site/owner/swarm/releases/download/v1$" cat start.log
n_downloads=$(count_downloads)
rm -r "my clone/build"
check "a further server gets it from the first" on_laptop swarmctl node add --method archive --skip-check clock root@n3
rm n3-bin/swarmctl
check "one whose programs were removed comes back as itself" output_matches "already in the cluster" \
	on_laptop swarmctl node add --method archive --skip-check clock root@n3
check "a second run has nothing to do" output_matches "Every node runs 0.7.0" start root@n1
mv home first-home && mkdir -p home/bin
check "a second laptop connects" start --yes root@n1
check "and sees both nodes" output_is "n1=0.7.0 n3=0.7.0" versions
check "nothing was downloaded again" output_is "$n_downloads" count_downloads
[ $has_failed = 0 ] || finish_test

echo "== an upgrade that stops halfway"
in_clone checkout -q unpublished
in_clone tag -d unpublished >/dev/null
# The installation on n3 fails until the file is gone.
publish v2 0.8.0 "$bin/next" "[ \$(uname -n) = n1 ] || [ ! -e $work_dir/apt-fails ]
LAB=$LAB $lab_script upgrade \$(uname -n) $bin/next"
mkdir -p home/.local/bin && ln -s "$(readlink home/bin/swarmctl)" home/.local/bin/swarmctl
check "this laptop lacks a login" output_matches "add --host n3=USER@HOST" not start root@n1
check "a link from an earlier run leads to the new client too" output_matches client-0.8.0/ readlink home/.local/bin/swarmctl
check "it is not begun without a yes" output_matches "nothing was upgraded.*add --yes" not start --host n3=root@n3 root@n1
check "so the nodes are as they were" output_is "n1=0.7.0 n3=0.7.0" versions
touch apt-fails
check "it stops at n3" output_matches "stopped.*n3" not start --host n3=root@n3 --yes root@n1
check "the first server goes ahead, as it does if it is not the leader" "$lab_script" upgrade n1 "$bin/next"
# The tests' next release tells its version only to the managers.
rm n1-bin/swarmctl
printf '#!/bin/sh\n[ "$1" = info ] || exec %s "$@"\n%s "$@" | sed "s/^Version: .*/Version: 0.8.0/"\n' "$bin/swarmctl" "$bin/swarmctl" |
	install /dev/stdin n1-bin/swarmctl
check "so the nodes differ" within 30 output_is "n1=0.8.0 n3=0.7.0" versions
check "a second run does not call that success" output_matches "not every node runs Swarm 0.8.0" not start root@n1
rm apt-fails
check "with a yes, it finishes the upgrade" output_matches "Every node runs 0.8.0" start --yes root@n1
check "of both nodes" output_is "n1=0.8.0 n3=0.8.0" versions
check "nothing was ever built" output_is 0 count_builds
finish_test
