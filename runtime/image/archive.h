/**
 * Loads images from files: `docker save` archives, OCI archives, and tarballs of a root file
 * system. All functions block.
 */
#pragma once

#include "runtime/image/store.h"

/**
 * Loads a `docker save` archive or an OCI archive (plain, gzip or zstd) from `fd`; the format is
 * detected from the content. For a multi-platform image, only this machine's platform is loaded.
 * `*ret_ids` receives a NULL-terminated list of the loaded images' IDs; the caller frees the list.
 * Likewise, `ret_names` receives the names that the archive gives them, unless it is NULL.
 */
int img_load(struct img_store *s, int fd, char ***ret_ids, char ***ret_names,
	     struct sw_error *err) SW_MUST_CHECK;

/**
 * Reads a tarball of a root file system from `fd`, and turns it into an image with one layer.
 * `name` is the new image's name, and may be NULL. So may `platform`, which is then this machine's.
 */
int img_import(struct img_store *s, int fd, const char *name, const struct img_platform *platform,
	       char **ret_id, struct sw_error *err) SW_MUST_CHECK;
