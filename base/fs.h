/** File helpers: reading whole files, writing atomically, and creating and removing trees. */
#pragma once

#include "base/error.h"

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/**
 * Reads the whole file into a NUL-terminated buffer, which the caller frees. Returns SW_ETOOBIG if
 * the file is larger than `max_bytes`.
 */
int sw_read_file(const char *path, size_t max_bytes, char **ret, size_t *ret_n,
		 struct sw_error *err) SW_MUST_CHECK;

/**
 * Replaces the file atomically: writes PATH.tmp, fsyncs it, renames it and fsyncs the directory.
 */
int sw_write_file(const char *path, const void *p, size_t n, mode_t mode,
		  struct sw_error *err) SW_MUST_CHECK;

/**
 * Like sw_write_file, but without fsync. Use it for files that need not survive a reboot, such as
 * those in /run.
 */
int sw_write_file_nosync(const char *path, const void *p, size_t n, mode_t mode,
			 struct sw_error *err) SW_MUST_CHECK;

/** Renames the file, then fsyncs the destination directory. */
int sw_rename(const char *from, const char *to, struct sw_error *err) SW_MUST_CHECK;

/** Like mkdir -p. The last component gets `mode`; its parents get 0755. */
int sw_mkdir_p(const char *path, mode_t mode, struct sw_error *err) SW_MUST_CHECK;

/**
 * Like sw_mkdir_p, but fsyncs the parent of each directory that it creates. Without the fsync, the
 * new directory could vanish in a power failure, along with any files that were synced inside it.
 */
int sw_mkdir_p_durable(const char *path, mode_t mode, struct sw_error *err) SW_MUST_CHECK;

/**
 * Like rm -rf, with no limit on the tree's depth. Does not follow symbolic links or cross mount
 * points. A missing path is not an error.
 */
int sw_remove_tree(const char *path, struct sw_error *err) SW_MUST_CHECK;

/**
 * Opens and locks `path`, creating it with mode 0600 if necessary. The lock is held until the
 * descriptor is closed. Returns SW_EEXIST if the file is already locked.
 */
int sw_lock_file(const char *path, int *ret_fd, struct sw_error *err) SW_MUST_CHECK;

struct sw_tree_usage {
	uint64_t n_bytes;   /* on disk */
	int64_t written_ms; /* the latest modification of an entry */
	bool is_partial;
	uint64_t n_files;
};
/**
 * Adds what is below the directory `owned_fd`, which may be -1, to *usage. Follows no link. Gives
 * up at the monotonic `deadline_ms`, and on very deep directories.
 */
void sw_measure_tree(int owned_fd, uint64_t deadline_ms, struct sw_tree_usage *usage);

bool sw_path_exists(const char *path);
/**
 * Whether there is certainly nothing at the path. After an I/O error, both this and sw_path_exists
 * are false. Use it wherever finding nothing leads to deleting or overwriting something.
 */
bool sw_path_is_absent(const char *path);

/** Writes all `n` bytes, continuing after partial writes. Returns 0 or -errno. */
int sw_write_all(int fd, const void *p, size_t n);

struct open_how;
/**
 * Calls openat2(2) and returns a descriptor, or -1 with errno set. Retries if a mount or rename
 * anywhere on the host interrupts the lookup.
 */
int sw_openat2(int dir_fd, const char *path, const struct open_how *how);

/**
 * Selects which symbolic links in a path are followed. With SW_FOLLOW_PARENT_SYMLINKS, a link is
 * followed unless it is the path's last component.
 */
enum sw_follow_links { SW_FOLLOW_ALL_SYMLINKS, SW_FOLLOW_PARENT_SYMLINKS, SW_FOLLOW_NO_SYMLINKS };

/**
 * Opens a regular file in an untrusted tree, read-only and with O_NONBLOCK. Symbolic links can't
 * lead outside the directory `root_fd`. Only regular files are ever opened, because merely opening
 * a device can affect the host. Returns a descriptor, or -1 with errno set (to ENXIO if the file is
 * not a regular file).
 */
int sw_open_regular_file(int root_fd, const char *path, enum sw_follow_links follow);
/**
 * Opens a file with sw_open_regular_file and returns its contents, which the caller frees. On
 * failure, returns NULL and sets errno. If the read fails or the file is larger than `max_bytes`,
 * errno is EIO.
 */
char *sw_read_regular_file(int root_fd, const char *path, enum sw_follow_links follow,
			   size_t max_bytes);
