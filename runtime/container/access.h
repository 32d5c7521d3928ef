/**
 * Provides access to a running container's network namespace and to its file system, including its
 * volumes. Symbolic links can't escape from the container's root.
 */
#pragma once

#include "runtime/container/container.h"

/**
 * Opens the container's root directory (O_PATH). Returns SW_EPRECOND unless the container is
 * running or waiting to be started.
 */
int rt_container_open_root(const struct rt_container *c, int *ret_fd,
			   struct sw_error *err) SW_MUST_CHECK;
/** Opens the container's network namespace, which may be the host's. */
int rt_container_open_netns(const struct rt_container *c, int *ret_fd,
			    struct sw_error *err) SW_MUST_CHECK;
/**
 * Reads a small regular file below `root_fd`, a descriptor from rt_container_open_root. Returns ""
 * if the file can't be read. The caller frees the result. Files on a network file system are not
 * read, because an unresponsive file server would block the event loop.
 */
char *rt_container_read_file(const struct rt_container *c, int root_fd, const char *path);

enum rt_locality {
	RT_PATH_LOCAL,
	RT_PATH_MAYBE_REMOTE, /* local, but a symbolic link could lead to a network file system */
	RT_PATH_REMOTE,
};
/**
 * Determines whether `path` is on a network file system. `mounts` holds the text of
 * /proc/PID/mounts. This function does no I/O.
 */
enum rt_locality rt_path_locality(const char *path, char *mounts);
