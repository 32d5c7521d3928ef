#!/bin/bash
# Runs inside the virtual machine that vm.sh boots.
# Mounts the usual kernel file systems, runs VM_PROGRAM, and powers off.
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root TERM=dumb
# Make all timeouts ten times longer, because the processor is emulated and the host may be busy.
export SWARM_SLOWDOWN=10
mount -t sysfs sysfs /sys
mount -t securityfs securityfs /sys/kernel/security
mount -t devtmpfs dev /dev
mkdir -p /dev/pts /dev/shm /lib/modules
mount -t devpts pts /dev/pts
mount -t cgroup2 cgroup2 /sys/fs/cgroup
for dir in /dev/shm /run; do mount -t tmpfs tmpfs $dir; done
mkdir -p /run/netns /run/dpkg
# The nodes keep their data in /var/lib, which must be a tmpfs for two reasons:
# - The root file system is an overlay on the host's files, and the containers' overlays can't be stacked on it.
# - Other tests change the host's /var/lib, so the VM would see stale directory entries there.
# Only dpkg's database is kept from the host's /var/lib.
mount --bind /var/lib/dpkg /run/dpkg
mount -t tmpfs tmpfs /var/lib
mkdir -p /var/lib/dpkg /var/lib/swarm-lab
mount --move /run/dpkg /var/lib/dpkg
mount --bind /lib-modules /lib/modules # vm/init has mounted this kernel's modules at /lib-modules
ln -s /proc/self/fd /dev/fd
for stream in 0:stdin 1:stdout 2:stderr; do ln -s "fd/${stream%:*}" "/dev/${stream#*:}"; done
ip link set lo up
hostname machine
# Print a heartbeat every 10 seconds, because vm.sh assumes that a silent VM has frozen. Before each heartbeat, test for
# a file whose name has never been used. The answer can't come from a cache, so it proves that the host's file server
# (virtiofsd) is still responding.
while sleep 10; do [ -e "/usr/absent-$SECONDS" ] || echo heartbeat; done &
"$VM_PROGRAM" 2>&1
echo "exit $?"
echo o >/proc/sysrq-trigger
sleep 60
