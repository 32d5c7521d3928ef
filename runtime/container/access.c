/* Accesses a running container's network namespace and file system through /proc/PID. */
#include "runtime/container/access.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/container/container_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <mntent.h>
#include <stdio.h>
#include <sys/syscall.h>

enum { TEXT_FILE_MAX_BYTES = 4 << 20 };

/* Opens /proc/PID/`name` for the container's main process. */
static int open_proc_file(const struct rt_container *c, const char *name, int flags, int *ret_fd,
			  struct sw_error *err)
{
	sw_autofree char *path = sw_asprintf("/proc/%d/%s", (int)c->pid, name);
	sw_autoclose int fd = -1;

	if ((c->state == RT_RUNNING || c->state == RT_CREATED) && c->pid > 0)
		fd = open(path, flags | O_CLOEXEC);
	/* Check that the process is still alive, which proves that its PID was not reused. */
	if (fd < 0 || c->pid_fd < 0 || syscall(SYS_pidfd_send_signal, c->pid_fd, 0, NULL, 0) < 0)
		return sw_fail(err, SW_EPRECOND, "container %s is not running", c->record.id);
	*ret_fd = take_fd(&fd);
	return 0;
}

int rt_container_open_root(const struct rt_container *c, int *ret_fd, struct sw_error *err)
{
	return open_proc_file(c, "root", O_PATH | O_DIRECTORY, ret_fd, err);
}

int rt_container_open_netns(const struct rt_container *c, int *ret_fd, struct sw_error *err)
{
	return open_proc_file(c, "ns/net", O_RDONLY, ret_fd, err);
}

static bool is_at_or_below(const char *path, const char *mount_point)
{
	size_t n = sw_streq(mount_point, "/") ? 0 : strlen(mount_point);

	return strncmp(path, mount_point, n) == 0 && (path[n] == '/' || path[n] == 0);
}

static bool is_network_fs(const char *type)
{
	static const char *const types[] = {"nfs",  "cifs", "smb", "ceph",
					    "fuse", "9p",   "afs", "gluster"};

	for (size_t i = 0; i < SW_COUNT(types); i++)
		if (sw_skip_prefix(type, types[i]) != NULL)
			return true;
	return false;
}

enum rt_locality rt_path_locality(const char *path, char *mounts)
{
	enum rt_locality locality = RT_PATH_LOCAL;
	bool has_network_mount = false;
	size_t longest_match_len = 0;
	FILE *table = fmemopen(mounts, strlen(mounts) + 1, "r");
	/* The rest of a longer line is among the options, and is skipped. */
	char line[3 * PATH_MAX];

	if (table == NULL)
		return RT_PATH_REMOTE;
	for (struct mntent m; getmntent_r(table, &m, line, sizeof line) != NULL;) {
		has_network_mount = has_network_mount || is_network_fs(m.mnt_type);
		if (*m.mnt_dir != '/' || !is_at_or_below(path, m.mnt_dir) ||
		    strlen(m.mnt_dir) < longest_match_len)
			continue;
		longest_match_len = strlen(m.mnt_dir);
		locality = is_network_fs(m.mnt_type) ? RT_PATH_REMOTE : RT_PATH_LOCAL;
	}
	fclose(table);
	return locality == RT_PATH_LOCAL && has_network_mount ? RT_PATH_MAYBE_REMOTE : locality;
}

char *rt_container_read_file(const struct rt_container *c, int root_fd, const char *path)
{
	sw_autofree char *mounts_path = sw_asprintf("/proc/%d/mounts", (int)c->pid);
	sw_autofree char *mounts = NULL;
	struct sw_error ignored;
	char *text = NULL;
	enum rt_locality locality;

	if (sw_read_file(mounts_path, TEXT_FILE_MAX_BYTES, &mounts, NULL, &ignored) < 0)
		return sw_strdup("");
	locality = rt_path_locality(path, mounts);
	/* Follow symbolic links only if they can't lead to a network file system. */
	if (locality != RT_PATH_REMOTE)
		text = sw_read_regular_file(root_fd, path,
					    locality == RT_PATH_LOCAL ? SW_FOLLOW_ALL_SYMLINKS
								      : SW_FOLLOW_NO_SYMLINKS,
					    TEXT_FILE_MAX_BYTES);
	return text != NULL ? text : sw_strdup("");
}
