#!/bin/bash
# Test: slow, 300 s
# Tests kernel features that this host may lack. The checks, in vm/checks.sh, run in a QEMU virtual machine that has
# Debian's cloud kernel and this host's files. The kernel is downloaded once, to build/lab-vm.
set -uo pipefail
LAB=${LAB:-vm}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
"$repo_dir/deploy/install-deps" build run lab vm ||
	{ echo "skipped: the required packages can't be installed"; exit 77; }
cache_dir=$repo_dir/build/lab-vm
program=$(realpath "${VM_PROGRAM:-$integration_dir/vm/checks.sh}") # what the machine runs
virtiofsd=/usr/lib/qemu/virtiofsd
PATH=$PATH:/usr/sbin:/sbin

# Downloads the kernel package that linux-image-cloud-amd64 depends on. The test is skipped if the download fails.
download_kernel() {
	local package
	flock "$repo_dir/deploy/packages.list" apt-get -qq update || return 1
	package=$(apt-cache depends linux-image-cloud-amd64 | awk '/Depends: linux-image/ { print $2; exit }')
	[ -n "$package" ] && (cd "$work_dir" && apt-get -qq -o APT::Sandbox::User=root download "$package")
}
unpack_kernel() {
	rm -rf "$cache_dir/kernel" && mkdir -p "$cache_dir/kernel" &&
		dpkg -x "$work_dir"/linux-image-*.deb "$cache_dir/kernel" &&
		depmod -b "$cache_dir/kernel" "$(ls "$cache_dir/kernel/lib/modules")" &&
		touch "$cache_dir/kernel/.done"
}
# The initrd holds the modules needed to mount the host's files.
make_initrd() {
	local root=$work_dir/initrd module file
	mkdir -p "$root/bin" "$root/modules"
	cp /bin/busybox "$root/bin/"
	cp "$integration_dir/vm/init" "$root/"
	echo "$repo_dir" >"$root/repo_dir" # vm/init reads the repository's path from this file
	for module in virtio_pci virtiofs overlay; do
		modprobe -d "$cache_dir/kernel" -S "$(ls "$cache_dir/kernel/lib/modules")" --show-depends $module |
			awk '$1 == "insmod" { print $2 }'
	done | awk '!seen[$0]++' | while read -r file; do
		cp "$file" "$root/modules/"
		echo "${file##*/}" >>"$root/modules/order"
	done
	(cd "$root" && find . | cpio -o -H newc --quiet) >"$work_dir/initrd.cpio"
}

# Prints the console output, except for the heartbeat lines from vm/guest.sh. Kills the machine if it goes silent.
watch_console() {
	local line status
	while IFS= read -r -t "$(scaled_time_limit 45)" line; status=$?; [ $status = 0 ]; do
		line=${line%$'\r'}
		[ "$line" = heartbeat ] || echo "$line"
	done
	[ $status -gt 128 ] || return 0 # a status above 128 means that `read` timed out
	touch "$work_dir/frozen"
	kill -9 "$(cat "$work_dir/qemu.pid")"
}
# Boots the machine with only one processor, because it sometimes froze with two. With one processor, QEMU would omit
# memory barriers that virtiofsd relies on. The option maxcpus=2 prevents that, without starting a second processor.
# The kernel passes unknown parameters, such as SWARM_BIN, to init as environment variables.
run_machine() {
	local socket=$work_dir/files.${#background_pids[@]}
	$virtiofsd --socket-path="$socket" -o source=/ -o sandbox=chroot -o cache=always >"$work_dir/virtiofsd.log" 2>&1 &
	background_pids+=($!)
	within 5 test -S "$socket"
	timeout 1500 qemu-system-x86_64 -accel tcg,thread=multi -smp 1,maxcpus=2 -m 3072 -nic none -nographic -no-reboot \
		-object memory-backend-memfd,id=memory,size=3072M,share=on -numa node,memdev=memory \
		-chardev socket,id=files,path="$socket" -device vhost-user-fs-pci,chardev=files,tag=host \
		-kernel "$cache_dir"/kernel/boot/vmlinuz-* -initrd "$work_dir/initrd.cpio" -pidfile "$work_dir/qemu.pid" \
		-append "console=ttyS0 quiet panic=-1 SWARM_BIN=$SWARM_BIN VM_PROGRAM=$program" </dev/null 2>&1 |
		watch_console | tee "$work_dir/console" |
		grep -E --line-buffered '^(ok|FAIL|==|     |---|\{|\|)'
}

if [ ! -e "$cache_dir/kernel/.done" ]; then
	download_kernel || { echo "skipped: the kernel can't be downloaded"; exit 77; }
	check "the kernel is unpacked" unpack_kernel
fi
check "virtiofsd is installed" test -x $virtiofsd
make_initrd
SWARM_BIN=${SWARM_BIN:-$repo_dir/build/release/bin}
start_lab 1 1 # This test cluster is started only to fill its registry with images, which the machine reuses.
"$lab_script" down
run_machine
check "the machine did not freeze" test ! -e "$work_dir/frozen"
check "the checks in the virtual machine passed" grep -qx "exit 0" "$work_dir/console"
[ $has_failed = 0 ] || tail -n 15 "$work_dir/console"
finish_test
