/** Listing a directory, and the room on its disk. These functions block. */
#pragma once

#include "base/error.h"

#include <stddef.h>
#include <stdint.h>

/**
 * Lists the directory at `path`, relative to `dir_fd`, as a string vector in byte order and without
 * "." and "..". Returns 0 or -errno; that is -E2BIG if there are more than `max_names`. The caller
 * frees *ret, which is an empty vector after a failure. A tree's walker keeps its own limit on depth.
 */
int sw_list_dir(int dir_fd, const char *path, size_t max_names, char ***ret);

/**
 * How many bytes a copy, a project's files or a build context may take on the file system. An eighth
 * of the disk, but at most 128 MiB, stays free for the node and its tasks, and so does that share of
 * the inodes. Returns UINT64_MAX if the file system does not tell.
 */
uint64_t sw_disk_room(int fd);
uint64_t sw_disk_room_in(const char *dir);
/** Returns SW_EFULL unless `dir` has room for `n_bytes`. */
int sw_check_disk_room(const char *dir, uint64_t n_bytes, struct sw_error *err) SW_MUST_CHECK;
