#include "agent/volume/standby/loop_device.h"

#include "base/dir.h"
#include "base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/loop.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

enum { SECTOR_BYTES = 512 };

int loop_file_allocate(const char *path, uint64_t n_bytes, struct sw_error *err)
{
	sw_autoclose int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	uint64_t allocated;
	struct stat st;
	int flags = 0;

	if (fd < 0 || fstat(fd, &st) != 0)
		return sw_fail_sys(err, errno, "can't open %s", path);
	allocated = (uint64_t)st.st_blocks * SECTOR_BYTES;
	/* An allocation that fails would first fill the disk for everyone. */
	if (n_bytes > allocated && n_bytes - allocated > sw_disk_room(fd))
		return sw_fail(err, SW_EFULL,
			       "its disk has no room for %ju MiB more: free some space",
			       (uintmax_t)(n_bytes - allocated) >> 20);
	/* btrfs would need new room for every write. */
	if (st.st_size == 0 && ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0)
		(void)ioctl(fd, FS_IOC_SETFLAGS, &(int){flags | FS_NOCOW_FL});
	if (fallocate(fd, 0, 0, (off_t)n_bytes) != 0 || fsync(fd) != 0)
		return sw_fail_sys(err, errno, "can't allocate %s", path);
	return 0;
}

int loop_file_flush(const char *path, struct sw_error *err)
{
	sw_autoclose int fd = open(path, O_RDWR | O_CLOEXEC);

	return fd < 0 || fsync(fd) != 0 ? sw_fail_sys(err, errno, "can't flush %s", path) : 0;
}

char *loop_device_path(unsigned number)
{
	return sw_asprintf("/dev/loop%u", number);
}

static int control(unsigned long request, unsigned number)
{
	sw_autoclose int fd = open("/dev/loop-control", O_RDWR | O_CLOEXEC);

	return fd < 0 || ioctl(fd, request, (unsigned long)number) < 0 ? errno : 0;
}

/* Otherwise the weekly fstrim would punch holes into the file. */
static int refuse_discards(unsigned number, struct sw_error *err)
{
	sw_autofree char *path = sw_asprintf("/sys/block/loop%u/queue/discard_max_bytes", number);
	sw_autoclose int fd = open(path, O_WRONLY | O_CLOEXEC);

	return fd < 0 || write(fd, "0", 1) != 1 ? sw_fail_sys(err, errno, "can't write %s", path)
						: 0;
}

int loop_device_attach(unsigned number, const char *path, int *ret_fd, struct sw_error *err)
{
	sw_autofree char *device = loop_device_path(number);
	sw_autoclose int file_fd = open(path, O_RDWR | O_CLOEXEC);
	/*
	 * With direct I/O, writing back the volume's pages needs no further pages. The kernel silently
	 * does without it on a disk with larger sectors, so no promise may depend on it.
	 */
	struct loop_config config = {.fd = (uint32_t)file_fd,
				     .block_size = SECTOR_BYTES,
				     .info.lo_flags = LO_FLAGS_AUTOCLEAR | LO_FLAGS_DIRECT_IO};
	int errnum;

	if (file_fd < 0)
		return sw_fail_sys(err, errno, "can't open %s", path);
	if ((errnum = control(LOOP_CTL_ADD, number)) != 0 && errnum != EEXIST)
		return sw_fail_sys(err, errnum, "can't create %s", device);
	*ret_fd = open(device, O_RDWR | O_CLOEXEC);
	if (*ret_fd < 0 || ioctl(*ret_fd, LOOP_CONFIGURE, &config) != 0)
		return sw_fail_sys(err, errno, "can't attach %s to %s", path, device);
	return refuse_discards(number, err);
}

int loop_device_refresh(unsigned number, struct sw_error *err)
{
	sw_autofree char *device = loop_device_path(number);
	sw_autoclose int fd = open(device, O_RDONLY | O_CLOEXEC);

	if (fd < 0 || ioctl(fd, LOOP_SET_CAPACITY, 0) != 0)
		return sw_fail_sys(err, errno, "can't enlarge %s", device);
	return 0;
}

void loop_device_remove(unsigned number)
{
	(void)control(LOOP_CTL_REMOVE, number);
}
