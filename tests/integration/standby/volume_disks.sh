#!/bin/bash
# Test: functional, 10 s
# What a host without DRBD can test of synchronous standbys: a refused deploy, and a node that takes the files off a
# disk which the managers don't know. tests/machines/failover has the rest.
# shellcheck disable=SC2016,SC2119,SC2317
set -uo pipefail
LAB=${LAB:-disks}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/data/volume/lib.sh
. "$integration_dir/data/volume/lib.sh"
PATH=$PATH:/usr/sbin:/sbin

encode() { protoc -I "$repo_dir/proto" -I /usr/include "--encode=swarm.v1.$1" volume.proto <<<"$2"; } # TYPE TEXT
state=$(state_of n1)
disk=$state/volume-disks/0000000000007

# Leaves the node as a primary is after a power cut: the volume is an empty mount point, and its files are in the image.
# The node was not the primary of "spare", which has no stamp.
put_volume_on_disk() {
	mkdir -p "$disk" "$work_dir/files/spare" && echo precious >"$work_dir/files/spare/file" &&
		mv "$state/volumes/shop_data/_data" "$work_dir/files/shop_data" && mkdir "$state/volumes/shop_data/_data" &&
		mkfs.ext4 -q -d "$work_dir/files" "$disk/data" 16M &&
		encode CopyState 'lineage: 5 epoch: 1 disk_id: 7' >"$state/volumes/shop_data/epoch" &&
		encode SyncRecord 'disk_id: 7 minor: 1999 epoch: 3 names: "shop_data" names: "spare"' >"$disk/record"
}

start_lab 1 1
write_project "x-standby: {sync: true, size: 64M}"
check "one manager is too few" output_matches "shop_data: it needs three managers, and the cluster has 1" not laptop up -d
write_project
check "the project is deployed without the key" laptop up -d
check "it writes" within 20 is_writing
if [ -e /dev/loop-control ] && [ "$(findmnt -no FSTYPE /dev | tail -n 1)" = devtmpfs ] && command -v mkfs.ext4 >/dev/null; then
	"$lab_script" kill n1 all
	check "the volume is put on a disk" put_volume_on_disk
	mv "$disk/data" "$work_dir/image" && truncate -s 1M "$disk/data"
	"$lab_script" reboot n1
	check "the task waits while the disk can't be read" within 60 output_matches \
		"waiting for shop_data, which is on a synchronous disk that is not ready: can't mount" ask service ps --no-trunc shop_db
	check "and does not start empty" output_is 1 grep -c start "$acks/log"
	cp "$work_dir/image" "$disk/repaired" && mv "$disk/repaired" "$disk/data"
	check "it starts once the disk is repaired" within 60 is_writing_on n1
	check "with all of its writes" no_write_was_lost
	check "the other files are kept" within 20 output_is precious cat "$state/volumes/spare.kept-3/_data/file"
	check "the disk is deleted" within 20 test ! -e "$disk"
else
	echo "skipped: this host can't make loop devices with ext4"
fi
cd /
finish_test
