#include "base/disk_space.h"

#include <sys/param.h>
#include <sys/statvfs.h>

static bool convert(int rc, const struct statvfs *fs, struct sw_disk_space *ret)
{
	*ret = (struct sw_disk_space){0};
	if (rc != 0 || fs->f_blocks == 0)
		return false;
	ret->total_bytes = (uint64_t)fs->f_blocks * fs->f_frsize;
	ret->used_bytes = (uint64_t)(fs->f_blocks - fs->f_bfree) * fs->f_frsize;
	ret->free_bytes = (uint64_t)fs->f_bavail * fs->f_frsize;
	ret->total_inodes = fs->f_files;
	ret->free_inodes = MIN(fs->f_favail, fs->f_files);
	return true;
}

bool sw_disk_space_in(const char *dir, struct sw_disk_space *ret)
{
	struct statvfs fs;

	return convert(statvfs(dir, &fs), &fs, ret);
}

bool sw_disk_space_of(int fd, struct sw_disk_space *ret)
{
	struct statvfs fs;

	return convert(fstatvfs(fd, &fs), &fs, ret);
}

/* The product of two of these figures would overflow on a large disk. */
static uint64_t share_of(uint64_t amount, uint64_t part, uint64_t whole)
{
	return whole > 0 ? (uint64_t)((long double)amount * (long double)part / (long double)whole)
			 : 0;
}

uint64_t sw_disk_inodes_as_bytes(const struct sw_disk_space *s)
{
	if (s->total_inodes == 0)
		return s->total_bytes;
	return share_of(s->total_bytes, s->free_inodes, s->total_inodes);
}

bool sw_disk_inodes_are_scarcer(const struct sw_disk_space *s)
{
	return s->total_inodes > 0 && sw_disk_inodes_as_bytes(s) < s->free_bytes;
}

uint64_t sw_disk_headroom(const struct sw_disk_space *s)
{
	return sw_disk_inodes_are_scarcer(s) ? sw_disk_inodes_as_bytes(s) : s->free_bytes;
}

unsigned sw_disk_used_percent(const struct sw_disk_space *s)
{
	uint64_t of_bytes = share_of(100, s->used_bytes, s->used_bytes + s->free_bytes);
	uint64_t of_inodes = share_of(100, s->total_inodes - s->free_inodes, s->total_inodes);

	return (unsigned)MAX(of_bytes, of_inodes);
}
