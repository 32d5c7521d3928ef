/**
 * Copies files from one directory tree (struct bld_root) to another, as COPY and ADD do. These
 * functions block.
 */
#pragma once

#include "runtime/builder/context.h"
#include "runtime/builder/front/ignore.h"
#include "runtime/builder/front/mode.h"
#include "runtime/builder/root.h"

#include <stdatomic.h>

struct bld_copy_options {
	const struct bld_root *from, *to;
	bool set_owner;
	uid_t uid, gid;       /* used if set_owner is true */
	struct bld_mode mode; /* --chmod */
	int64_t max_mtime; /* in seconds since 1970; later modification times are clamped to it */
	/* The build context to take modification times from, or NULL to use the times on disk. */
	const struct bld_context *mtime_provider;
	const char *source;               /* the path being copied; set by bld_copy_path */
	const struct bld_ignore *exclude; /* patterns relative to the source; may be NULL */
	const atomic_bool *cancel;        /* copying stops when *cancel is set; may be NULL */
};

/**
 * Copies one source path (not a pattern) to the absolute path `dest`. If the source is a directory,
 * its contents are copied into dest. A single file is copied into dest if dest is a directory or
 * ends with a slash; otherwise, dest is the name of the copy.
 */
int bld_copy_path(const struct bld_copy_options *options, const char *source, const char *dest,
		  struct sw_error *err) SW_MUST_CHECK;
/**
 * Writes `n` bytes from `p` to the file `dest`. The file gets the permissions in `mode`, with any
 * --chmod option applied to them.
 */
int bld_copy_bytes(const struct bld_copy_options *o, const void *p, size_t n, mode_t mode,
		   const char *dest, struct sw_error *err) SW_MUST_CHECK;
/**
 * Stores in *ret a sorted list of the paths in `from` that match the pattern. Returns SW_ENOTFOUND
 * if there are none. The caller frees the list.
 * With `globstar`, "**" in the pattern matches any number of directories.
 */
int bld_copy_find_matches(const struct bld_root *from, const char *pattern, bool globstar,
			  char ***ret, struct sw_error *err) SW_MUST_CHECK;
/**
 * Hashes the names, types, modes, owners and contents of the files that bld_copy_path would copy.
 * Writes the digest to `hex`, which must have room for 65 bytes.
 */
int bld_hash_files_to_copy(const struct bld_root *from, const char *source,
			   const struct bld_ignore *exclude, char *hex,
			   struct sw_error *err) SW_MUST_CHECK;
