/**
 * A root is the file system that a build step (a Dockerfile instruction) sees, usually an overlay
 * mount of image layers. Every access is confined to the root, even if the path contains symbolic
 * links from an image or a build context.
 */
#pragma once

#include "runtime/image/store.h"

#include <sys/stat.h>

struct bld_root {
	int fd;            /* an O_PATH descriptor of the root */
	char *path;        /* the path of the root on the host */
	char *mount_point; /* NULL if nothing is mounted */
	/*
	 * The overlay's upper directory, which receives all changes. It is NULL if the root is
	 * read-only.
	 */
	char *upper_dir;
	char *work_dir;        /* the overlay's work directory; NULL if the root is read-only */
	char *empty_lower_dir; /* the lower directory if there are no layers; otherwise NULL */
};

/**
 * Mounts `layers`, a list of diff IDs (see runtime/image/store.h) with the lowest layer first. The
 * caller must protect the layers from removal, by calling either img_store_hold_layer for each
 * layer or img_store_pin for their image. The mount point is created in `mounts_dir`.
 */
int bld_root_open(struct img_store *store, const char *mounts_dir, char *const *layers,
		  bool writable, struct bld_root *ret, struct sw_error *err) SW_MUST_CHECK;
/** Uses an existing directory as a root, without a mount. */
int bld_root_open_dir(const char *dir, struct bld_root *ret, struct sw_error *err) SW_MUST_CHECK;
/**
 * Unmounts the root. If `ret_upper_dir` is NULL, the upper directory is removed. Otherwise the
 * directory is kept, and its path is stored in *ret_upper_dir.
 */
void bld_root_close(struct bld_root *r, char **ret_upper_dir);
/** Removes the mounts and mount points left behind by a process that was killed during a build. */
void bld_root_remove_leftovers(const char *mounts_dir);

/**
 * Calls openat2 inside the root. On failure, returns -1 and sets errno. `flags` must include
 * O_PATH: the path may lead to a device, and a normal open of a device can have side effects. To
 * read a file, use sw_open_regular_file instead.
 */
int bld_root_openat(const struct bld_root *r, const char *path, int flags);
/** Calls stat inside the root. Returns false on failure. */
bool bld_root_stat(const struct bld_root *r, const char *path, struct stat *ret);
/** Follows the links in `path`, even to a target that is missing. The caller frees *ret. */
int bld_root_follow(const struct bld_root *r, const char *path, char **ret,
		    struct sw_error *err) SW_MUST_CHECK;

struct bld_owner {
	bool is_set;
	uid_t uid;
	gid_t gid;
};

/**
 * Creates a directory and its parents if they are missing, with this mode and owner. Stores an O_PATH
 * descriptor of the directory in *ret_fd.
 */
int bld_root_mkdir_p(const struct bld_root *r, const char *path, mode_t mode,
		     const struct bld_owner *owner, int *ret_fd,
		     struct sw_error *err) SW_MUST_CHECK;
/** Sets *ret to the path on this host of an open file. The caller frees it. */
int bld_host_path_of(int fd, char **ret, struct sw_error *err) SW_MUST_CHECK;
/** Returns the text of a file, or "" if the file can't be read. The caller frees the result. */
char *bld_root_read_text(const struct bld_root *r, const char *path);
