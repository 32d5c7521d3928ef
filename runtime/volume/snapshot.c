/* On btrfs, a volume's data is a subvolume, which can be captured at once however large it is. */
#include "base/fs.h"
#include "base/mem.h"
#include "runtime/volume/volume.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/btrfs_tree.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>

static bool is_on_btrfs(int fd)
{
	struct statfs fs;

	return fstatfs(fd, &fs) == 0 && fs.f_type == BTRFS_SUPER_MAGIC;
}

/* Makes one of the requests that name an entry of a directory. Returns 0 or -errno. */
static int request(unsigned long number, const char *path, int source_fd)
{
	const char *slash = strrchr(path, '/');
	sw_autofree char *parent = sw_strndup(path, (size_t)(slash - path));
	sw_autoclose int fd = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct btrfs_ioctl_vol_args args = {.fd = source_fd};

	if (fd < 0 || !is_on_btrfs(fd))
		return fd < 0 ? -errno : -EOPNOTSUPP;
	snprintf(args.name, sizeof args.name, "%s", slash + 1);
	return ioctl(fd, number, &args) == 0 ? 0 : -errno;
}

int vol_make_data_dir(const char *path, struct sw_error *err)
{
	if (request(BTRFS_IOC_SUBVOL_CREATE, path, 0) == 0)
		(void)chmod(path, 0755);
	return sw_mkdir_p(path, 0755, err);
}

bool vol_can_snapshot(int fd)
{
	struct stat st;

	return is_on_btrfs(fd) && fstat(fd, &st) == 0 && st.st_ino == BTRFS_FIRST_FREE_OBJECTID;
}

int vol_snapshot(int fd, const char *path, struct sw_error *err)
{
	int rc = request(BTRFS_IOC_SNAP_CREATE, path, fd);

	return rc != 0 ? sw_fail_sys(err, -rc, "can't create the snapshot %s", path) : 0;
}

void vol_remove_snapshot(const char *path)
{
	(void)request(BTRFS_IOC_SNAP_DESTROY, path, 0);
}

bool vol_can_clone(int dir_fd)
{
	sw_autoclose int from = openat(dir_fd, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
	sw_autoclose int to = openat(dir_fd, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);

	return from >= 0 && to >= 0 && ioctl(to, FICLONE, from) == 0;
}
