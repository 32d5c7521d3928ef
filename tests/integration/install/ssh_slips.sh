#!/bin/bash
# Test: functional, 40 s
# The ordinary slips over ssh: a relative key, a second laptop without a release, a node with another processor, and a
# firewall on a new manager. The transcripts ssh.txt and node_add.txt have the variants.
# shellcheck disable=SC2016
set -uo pipefail
LAB=${LAB:-slips}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

n_servers=2
# shellcheck source=tests/integration/install/ssh/servers.sh
. "$integration_dir/install/ssh/servers.sh"
echo "* $(<host_key.pub)" >known_hosts
mkdir owner colleague project keys
kept=/var/cache/swarm-build/release-0.7.0

# The laptops see no release that this machine was installed from, and none that this clone has built.
cp "$bin/swarmctl" bin/
on_laptop() { # HOME COMMAND...
	nsenter --net="/run/netns/swl-$LAB" unshare --mount sh -ec 'for dir in /etc/swarm /etc/apt/sources.list.d; do
		[ ! -d $dir ] || mount -t tmpfs none $dir; done; exec "$@"' sh \
		env -i HOME="$work_dir/$1" PATH="$work_dir/bin:$PATH" timeout 120 "${@:2}"
}
owner() { on_laptop owner swarmctl "$@"; }
colleague() { on_laptop colleague swarmctl "$@"; }
add_n2() { colleague node add --method archive --skip-check clock --role manager root@n2; }
keep_on_n1() { tar -c -C first . | on_laptop owner ssh root@n1 "mkdir -p $kept && tar -xC $kept"; }
in_directory() (cd "$1" && "${@:2}")

echo "== a relative key"
# Only the key that --ssh names is offered, and no login outlives its command.
cp user_key keys/key.pem
key_ssh="/usr/bin/ssh -F none -o UserKnownHostsFile=../known_hosts -o ControlPath=none -i ../keys/key.pem"
check "init takes it" in_directory project \
	owner init --ssh "$key_ssh" --release ../first --method archive --skip-check clock root@192.168.77.1
check "it works in another directory" output_matches Leader owner node ls
mv keys/key.pem keys/moved.pem
check "the login needs that key" output_matches "Permission denied" not owner node ls
check "a new --ssh replaces the old one" in_directory project \
	owner context connect --ssh "${key_ssh/key.pem/moved.pem}" root@192.168.77.1
check "the login works again" output_matches Leader owner node ls
check "another spelling finds the context" output_is "Context 192.168.77.1 is selected." owner context connect root@n1

echo "== a second laptop, and another processor"
check "it connects" output_is "Context n1 is selected." colleague context connect root@n1
check "n1 keeps the release" keep_on_n1
[ "$(dpkg --print-architecture)" = amd64 ] && other_arch=arm64 || other_arch=amd64
printf '#!/bin/sh\necho %s\n' "$other_arch" | install /dev/stdin n2-bin/dpkg
check "the advice names the first server" output_matches "run: deploy/start --arch $other_arch root@n1$" not add_n2
archive=swarm_0.7.0_linux_$other_arch.tar.gz
make_release slow 0.7.0 "echo Unpacking; sleep 4"
cp slow/*.gz "first/$archive"
(cd first && sha256sum -- *.gz >SHA256SUMS)
echo >>"first/$archive"
keep_on_n1
check "a damaged file is refused" output_matches "$archive on ssh://root@n1 is damaged" not add_n2
check "nothing was installed" test ! -e n2-bin/swarmctl
cp slow/*.gz "first/$archive"
keep_on_n1

echo "== a firewall"
on_node n2 nft 'table inet wall { chain input { type filter hook input priority 0; tcp dport { 2377, 2378 } reject; }; }'
add_n2 >added.out 2>&1
check "a manager that nobody reaches is a failure" test $? = 1
check "the error says so" grep "has joined, but the other nodes can't connect" added.out
check "the release came from n1" grep "Copying $archive from ssh://root@n1" added.out
check "the laptop keeps a copy" cmp "first/$archive" "colleague/.cache/swarm/release-0.7.0/$archive"
check "the installation showed its progress" grep "Still installing, after .* s: Unpacking" added.out
print_advised() { sed -n 's/192.168.77.0/192.0.2.0/; /^    ufw /p' added.out; }
check "the manual's commands are named" output_is "$(grep '^    ufw allow' "$repo_dir/docs/operate/ports.md")" print_advised
on_node n2 nft delete table inet wall
check "with open ports, the same command succeeds" output_matches "already in the cluster" add_n2
check "an upgrade needs no option" output_is "Every node runs 0.7.0." colleague cluster upgrade --confirm
for n in n1 n2; do cut_connections $n; done
finish_test
