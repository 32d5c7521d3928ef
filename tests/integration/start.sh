#!/bin/bash
# Test: functional, 40 s
# What deploy/start does when things go wrong, and on a second run. The clone is a small one, whose deploy/package only
# copies a release. tests/machines/start has the real build, and an upgrade.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-start}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/lib.sh"
# shellcheck source=tests/integration/ssh/servers.sh
. "$integration_dir/ssh/servers.sh"
echo "* $(<host_key.pub)" >known_hosts

# The lab's servers have neither systemd nor a disk of their own, so these stand in for what deploy/start looks at.
for n in n1 n2; do
	printf '#!/bin/sh\nprintf "Filesystem\\nx 0 0 %%s\\n" "$(cat %s/free-kib)"\n' "$work_dir" >$n-bin/df
	printf '#!/bin/sh\n[ "$1" != -r ] || exec cat %s/kernel\nexec /bin/uname "$@"\n' "$work_dir" >$n-bin/uname
	chmod +x $n-bin/*
done
echo 9000000 >free-kib
echo 6.8.0 >kernel

mkdir -p "my clone"/{deploy/lib,debian} home/bin
cp "$repo_dir/deploy/start" "my clone/deploy"
cp "$repo_dir"/deploy/lib/{login,laptop-client}.sh "my clone/deploy/lib"
sed "s|/run/systemd/system|$work_dir|" "$repo_dir/deploy/lib/start-server.sh" >"my clone/deploy/lib/start-server.sh"
echo 'swarm-node (0.0.1) unstable; urgency=medium' >"my clone/debian/changelog"
cat >"my clone/deploy/package" <<SCRIPT
#!/bin/bash -e
# --clean --arch ARCH --version VERSION DIR
echo "\$5" >>$work_dir/builds
[ ! -e $work_dir/broken ] || { echo "main.c:1: error: it is broken" && exit 1; }
echo "==> compiling"
flock $work_dir/gate true
name=swarm_\$5_linux_\$3
mkdir -p \$name/usr/{libexec/swarm-node/lib,share/licenses}
cp $work_dir/tree/usr/libexec/swarm-node/setup \$name/usr/libexec/swarm-node
printf '#!/bin/sh\nexec $bin/swarmctl "\$@"\n' >\$name/usr/libexec/swarm-node/swarmctl
chmod +x \$name/usr/libexec/swarm-node/swarmctl
tar -czf "\$6/\$name.tar.gz" \$name
cd "\$6" && sha256sum -- *.gz >SHA256SUMS
SCRIPT
commit() { git -C "my clone" add . && git -C "my clone" -c user.name=Test -c user.email=test@example.org commit -qm "$1"; }
git init -q "my clone" && commit first

on_laptop() { nsenter --net="/run/netns/swl-$LAB" env -i HOME="$work_dir/home" PATH="$work_dir/home/bin:$work_dir/bin:$PATH" "$@" </dev/null; }
start() { on_laptop timeout 300 "my clone/deploy/start" "$@"; }
# shellcheck disable=SC2086
start_n1() { start root@n1 -- --method archive --skip-check clock $SWARM_INIT_OPTIONS "$@"; }
start_n1_at_terminal() {
	on_laptop timeout 300 script -qec \
		"'my clone/deploy/start' root@n1 -- --method archive --skip-check clock $SWARM_INIT_OPTIONS" /dev/null
}
touch builds
count_builds() { wc -l <builds; }
has_said() { grep -aq "$1" start.log; }

echo "== what is missing is said first"
check "a bad destination is refused" output_matches 'expected \[USER@\]HOST' not start 'root@n1:ssh'
check "so is an option of ssh" output_matches 'unknown option -i. Options for ssh belong in --ssh' not start -i key root@n1
check "a user without sudo is told so" output_matches "can't run sudo without a password" not start guest@n1
echo 5.15.0 >kernel
check "an old kernel is named" output_matches "runs Linux 5.15.0, and a node needs 5.16" not start_n1
echo 6.8.0 >kernel
echo 1024000 >free-kib
check "so is a small disk" output_matches "needs 2500 MiB in /var/cache, which has 1000 MiB" not start_n1
echo 9000000 >free-kib
check "nothing was built" output_is 0 count_builds

echo "== a build fails, is cut off, and is left"
touch broken
check "a failed build shows its error" output_matches "error: it is broken" not start_n1
rm broken
exec 7>gate && flock 7
start_n1 >start.log 2>&1 7>&- &
check "the next run builds again" within 30 has_said compiling
check "its connection is cut" output_matches ESTAB nsenter --net="/run/netns/swl-$LAB" ss -K dst 192.168.77.1:22
check "it reconnects" within 30 has_said "connection to root@n1 was lost"
kill "$(pgrep -f -P "$(pgrep -d , -P $!)" deploy/start)"
wait $!
start_n1 --no-such-option >start.log 2>&1 7>&- &
check "another run finds the build" within 30 has_said "already running"
exec 7>&-
check "it goes on to init, which refuses the option" exits_with 1 wait $!
check "and says what to do" has_said "It will not build again"

echo "== the cluster"
check "the next run creates it" start_n1_at_terminal
cp out start.log
check "and selects its context" has_said "Context n1 is selected"
check "it says that silence changes nothing there" has_said "nobody answers changes nothing"
check "and has set that" output_matches '"StopsUnanswered": true' on_laptop swarmctl cluster inspect
check "it has no advice about the PATH" output_lacks PATH cat start.log
check "there was no further build" output_is 2 count_builds
check "swarmctl is on the PATH" output_matches "n1 .*Leader" on_laptop swarmctl node ls
check "and knows the release" on_laptop swarmctl node add --method archive --skip-check clock root@n3

echo "== servers that are in a cluster"
check "an older clone is refused" output_matches 'newer than this clone.* "git pull"' not start root@n1
echo 'swarm-node (99.0.0) unstable; urgency=medium' >"my clone/debian/changelog" && commit second
check "a newer one offers the upgrade" output_matches "in your cluster.*upgrade all nodes\?.*add --yes" not start root@n1
check "a worker is refused" output_matches "Name one of the managers" not start root@n3
check "a second server is pointed to node add" output_matches "run: swarmctl node add root@n2" not start root@n2
# shellcheck disable=SC2086
check "n2 gets a cluster by hand" ctl n2 init --advertise-addr 192.168.77.2 --skip-check clock $SWARM_INIT_OPTIONS
ln -s "$bin/swarmctl" n2-bin/
check "that is not touched without asking" output_matches "a cluster that deploy/start did not make" not start root@n2
check "nothing more was built" output_is 2 count_builds
finish_test
