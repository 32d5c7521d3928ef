/* Accesses a running container's network namespace and file system through /proc/PID. */
#include "runtime/container/access.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/container/container_internal.h"

#include <errno.h>
#include <fcntl.h>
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

enum rt_locality rt_path_locality(const char *path, char *mountinfo)
{
	enum rt_locality locality = RT_PATH_LOCAL;
	bool has_network_mount = false;
	size_t longest_match_len = 0;

	/* Lines have the form "36 35 98:0 /root /mount/point options - type source options". */
	for (char *save = NULL, *line = strtok_r(mountinfo, "\n", &save); line != NULL;
	     line = strtok_r(NULL, "\n", &save)) {
		const char *dash = strstr(line, " - ");
		char mount_point[4096];

		if (dash == NULL || sscanf(line, "%*s %*s %*s %*s %4095s", mount_point) != 1)
			continue;
		has_network_mount = has_network_mount || is_network_fs(dash + 3);
		if (!is_at_or_below(path, mount_point) || strlen(mount_point) < longest_match_len)
			continue;
		longest_match_len = strlen(mount_point);
		locality = is_network_fs(dash + 3) ? RT_PATH_REMOTE : RT_PATH_LOCAL;
	}
	return locality == RT_PATH_LOCAL && has_network_mount ? RT_PATH_MAYBE_REMOTE : locality;
}

char *rt_container_read_file(const struct rt_container *c, int root_fd, const char *path)
{
	sw_autofree char *mountinfo_path = sw_asprintf("/proc/%d/mountinfo", (int)c->pid);
	sw_autofree char *mountinfo = NULL;
	struct sw_error ignored;
	char *text = NULL;
	enum rt_locality locality;

	if (sw_read_file(mountinfo_path, TEXT_FILE_MAX_BYTES, &mountinfo, NULL, &ignored) < 0)
		return sw_strdup("");
	locality = rt_path_locality(path, mountinfo);
	/* Follow symbolic links only if they can't lead to a network file system. */
	if (locality != RT_PATH_REMOTE)
		text = sw_read_regular_file(root_fd, path,
					    locality == RT_PATH_LOCAL ? SW_FOLLOW_ALL_SYMLINKS
								      : SW_FOLLOW_NO_SYMLINKS,
					    TEXT_FILE_MAX_BYTES);
	return text != NULL ? text : sw_strdup("");
}
