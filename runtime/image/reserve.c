/*
 * Reserves disk space for the image store by keeping a placeholder file in the store's directory.
 */
#include "runtime/image/reserve.h"

#include "base/disk_space.h"
#include "base/mem.h"
#include "base/str.h"

#include <fcntl.h>
#include <unistd.h>

#define RESERVE_BYTES ((off_t)4 << 20)

static char *reserve_path(const char *store_dir)
{
	return sw_asprintf("%s/reserve", store_dir);
}

void img_release_reserved_space(const char *store_dir)
{
	sw_autofree char *path = reserve_path(store_dir);

	(void)!unlink(path);
}

void img_reserve_space(const char *store_dir)
{
	sw_autofree char *path = reserve_path(store_dir);
	sw_autoclose int fd = -1;
	struct sw_disk_space disk;

	if (access(path, F_OK) == 0 || !sw_disk_space_in(store_dir, &disk) ||
	    disk.free_bytes < 4 * (uint64_t)RESERVE_BYTES)
		return;
	fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd >= 0 && posix_fallocate(fd, 0, RESERVE_BYTES) != 0)
		(void)!unlink(path);
}
