/** Writes files into a root, as COPY and ADD do. These functions block. */
#pragma once

#include "runtime/builder/front/mode.h"
#include "runtime/builder/root.h"
#include "runtime/builder/selection.h"

#include <stdatomic.h>

struct bld_copy_options {
	const struct bld_root *to;
	/*
	 * An absolute path, whose links are followed. A directory's contents are copied into it. So is
	 * a file, if this is a directory or ends with a slash; otherwise, this is the name of the copy.
	 */
	const char *dest;
	struct bld_owner owner; /* --chown */
	struct bld_mode mode;   /* --chmod */
	/* If not NULL, an archive that is named as a source is unpacked, with this store's help. */
	struct img_store *unpack_with;
	const atomic_bool *cancel; /* copying stops when *cancel is set; may be NULL */
};

int bld_copy_selection(const struct bld_copy_options *o, const struct bld_selection *s,
		       unsigned part, struct sw_error *err) SW_MUST_CHECK;
/** Copies what `query` selects in a directory of this host, which nothing may change meanwhile. */
int bld_copy_dir(const struct bld_copy_options *o, const char *dir, const struct bld_query *query,
		 struct sw_error *err) SW_MUST_CHECK;
/** Copies a regular file that is in no tree. `file` gives its name, size, mode and time. */
int bld_copy_file(const struct bld_copy_options *o, int fd, const struct bld_node *file,
		  struct sw_error *err) SW_MUST_CHECK;

/** In copy_archive.c. Returns 1 after unpacking the file, or 0 if it is not a tar archive. */
int bld_copy_unpack(const struct bld_copy_options *o, int fd, struct sw_error *err) SW_MUST_CHECK;
