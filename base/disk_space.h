/**
 * How full a file system is. It can run out of bytes or of inodes, and the scarcer one counts. No
 * other code reads these figures from the kernel, so none can forget the inodes.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct sw_disk_space {
	uint64_t total_bytes, used_bytes;
	uint64_t free_bytes;                /* without those that only root may use */
	uint64_t total_inodes, free_inodes; /* both are 0 where there is no limit, as on btrfs */
};

/** Return false, and all zeros, if the file system does not tell. A hanging disk still does. */
bool sw_disk_space_in(const char *dir, struct sw_disk_space *ret);
bool sw_disk_space_of(int fd, struct sw_disk_space *ret);

/** The free inodes, as the same share of the disk's bytes. */
uint64_t sw_disk_inodes_as_bytes(const struct sw_disk_space *s);
/** The lesser of that and the free bytes. Compare this with a threshold or a reserve. */
uint64_t sw_disk_headroom(const struct sw_disk_space *s);
bool sw_disk_inodes_are_scarcer(const struct sw_disk_space *s);
/** The greater of what `df` and `df -i` show, rounded down. */
unsigned sw_disk_used_percent(const struct sw_disk_space *s);
