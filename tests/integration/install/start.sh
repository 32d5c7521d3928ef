#!/bin/bash
# Test: functional, 40 s
# What deploy/start does when things go wrong, and on a second run. start_release.sh has it download a release, and
# tests/machines/start has the real build.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-start}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/install/ssh/servers.sh
. "$integration_dir/install/ssh/servers.sh"
# shellcheck source=tests/integration/install/ssh/clone.sh
. "$integration_dir/install/ssh/clone.sh"
start_n1_at_terminal() {
	on_laptop timeout 300 script -qec \
		"'my clone/deploy/start' root@n1 -- --method archive --skip-check clock $SWARM_INIT_OPTIONS" /dev/null
}
# cloud-init gives root's key a forced command like this one.
printf '#!/bin/sh\necho '\''Please login as the user "ubuntu" rather than the user "root".'\''\nexit 142\n' | install /dev/stdin cloud-ssh
has_said() { grep -aq "$1" start.log; }

echo "== what is missing is said first"
check "a bad destination is refused" output_matches 'expected \[USER@\]HOST' not start 'root@n1:ssh'
check "so is an option of ssh" output_matches 'unknown option -i. Options for ssh belong in --ssh' not start -i key root@n1
check "a user without sudo is told so" output_matches "can't run sudo without a password" not start guest@n1
check "with the line to add" output_matches '^ +guest ALL=\(ALL\) NOPASSWD: ALL$' not start guest@n1
check "a cloud's refusal of root is shown" output_matches 'Please login as the user "ubuntu"' not start --ssh "$work_dir/cloud-ssh" root@n1
echo 5.15.0 >kernel
check "an old kernel is named" output_matches "runs Linux 5.15.0, and a node needs 5.16" not start_n1
echo 6.8.0 >kernel
echo 1024000 >free-kib
check "so is a small disk" output_matches "needs 2500 MiB in /var/cache, which has 1000 MiB" not start_n1
echo 9000000 >free-kib
check "nothing was built" output_is 0 count_builds

echo "== the first look reports what a site needs"
echo 1024000 >free-kib # so each run ends before its build
check "a server without hindrances gets no advice" output_lacks "about root@n1" despite_alerts start_n1
ln -s /usr/bin/python3 oldserver
exec 6>release-port && flock 6
on_node n1 ./oldserver -c 'import fcntl, socket, sys
listener = socket.create_server(("", 443))
lock = open(sys.argv[1], "w")
fcntl.lockf(lock, fcntl.LOCK_EX)
open("is-listening", "w").close()
fcntl.flock(open("release-port"), fcntl.LOCK_EX)' "$work_dir/apt-lock" 6>&- &
check "a program takes a port, and apt's lock" within 10 test -e is-listening
printf '#!/bin/sh\necho "Status: active"\n' | install /dev/stdin n1-bin/ufw
start_n1 >start.log 2>&1 6>&-
exec 6>&-
check "the port's program is named" has_said "oldserver listens on port 443"
check "and the holder of the lock" has_said "oldserver (process [0-9]*) holds the lock of apt"
check "ufw's commands are those of the manual" output_is "$(grep '^    ufw allow' "$repo_dir/docs/operate/ports.md" | sed s/192.0.2.0/192.168.77.0/ | xargs)" \
	eval "grep '^ *ufw allow' start.log | xargs"
mv n1-bin/ufw n1-bin/firewall-cmd
printf '#!/bin/sh\n[ "$1" = --state ]\n' >n1-bin/firewall-cmd
check "firewalld's open 80 and 443" output_matches "firewall-cmd --permanent --add-port=80/tcp --add-port=443/tcp" not start_n1
rm n1-bin/firewall-cmd
echo 9000000 >free-kib

echo "== a build fails, is cut off, and is left"
touch broken
check "it says why it builds" output_matches "no built release can be used, because this clone has no origin" not start_n1
: >builds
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
check "it has no advice about the PATH" output_lacks PATH cat start.log
check "there was no further build" output_is 2 count_builds
check "swarmctl is on the PATH" output_matches "n1 .*Leader" on_laptop swarmctl node ls
check "and knows the release" on_laptop swarmctl node add --method archive --skip-check clock root@n3

echo "== servers that are in a cluster"
check "an older clone is refused" output_matches 'newer than this clone.* "git pull"' not start root@n1
echo 'swarm-node (99.0.0) unstable; urgency=medium' >"my clone/debian/changelog" && commit second
check "a newer one offers the upgrade" output_matches "runs Swarm 0.7.0.*upgrade all nodes\?" not start root@n1
check "and says how to agree" output_matches "nothing was changed. To agree, add --yes" not start root@n1
check "a worker is refused" output_matches "Name one of the managers" not start root@n3
check "a second server is pointed to node add" output_matches "run: swarmctl node add root@n2" not start root@n2
# shellcheck disable=SC2086
check "n2 gets a cluster by hand" ctl n2 init --advertise-addr 192.168.77.2 --skip-check clock $SWARM_INIT_OPTIONS
ln -s "$bin/swarmctl" n2-bin/
check "that is not touched without asking" output_matches "a cluster that deploy/start did not make" not start root@n2
check "nothing more was built" output_is 2 count_builds
finish_test
