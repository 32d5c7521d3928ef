#include "runtime/mirror/file_times.h"

#include "base/mem.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <stdint.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#define ZFS_MAGIC      0x2fc12fc1u
#define BCACHEFS_MAGIC 0xca451a4eu

enum { TRIAL_BYTES = 4096, CLOCK_TICK_US = 25000 /* file times advance every 10 ms at worst */ };

static uint32_t type_of(int fd)
{
	struct statfs fs;

	return fstatfs(fd, &fs) == 0 ? (uint32_t)fs.f_type : 0;
}

bool file_times_are_known_good(int dir_fd)
{
	uint32_t type = type_of(dir_fd);

	return type == EXT4_SUPER_MAGIC || type == XFS_SUPER_MAGIC || type == BTRFS_SUPER_MAGIC;
}

/* A trial says nothing about what other hosts write to a file server, or what a FUSE daemon does. */
bool file_times_deserve_trial(int dir_fd)
{
	uint32_t type = type_of(dir_fd);

	return type == ZFS_MAGIC || type == BCACHEFS_MAGIC || type == F2FS_SUPER_MAGIC;
}

static bool store_changes_ctime(int fd, volatile char *page)
{
	const unsigned flush = SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE;
	struct stat before, after;

	*page = 1;
	if (sync_file_range(fd, 0, 0, flush) != 0)
		return false;
	/* The flush itself may set the time, so that is read afterward, and must then stand still. */
	usleep(CLOCK_TICK_US);
	if (fstat(fd, &before) != 0)
		return false;
	usleep(CLOCK_TICK_US);
	*page = 2;
	if (fstat(fd, &after) != 0)
		return false;
	return after.st_ctim.tv_sec != before.st_ctim.tv_sec ||
	       after.st_ctim.tv_nsec != before.st_ctim.tv_nsec;
}

bool file_times_pass_trial(int dir_fd)
{
	static const char content[TRIAL_BYTES] = {3};
	sw_autoclose int fd = openat(dir_fd, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);

	/* A store to a hole on a full disk would kill the process. */
	if (fd < 0 || write(fd, content, sizeof content) != sizeof content)
		return false;
	void *page = mmap(NULL, TRIAL_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

	if (page == MAP_FAILED)
		return false;
	bool has_passed = store_changes_ctime(fd, page);

	munmap(page, TRIAL_BYTES);
	return has_passed;
}
