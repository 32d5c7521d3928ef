/**
 * A deterministic tar writer. It writes the ustar format, and adds pax headers for values that
 * don't fit in a ustar header. Owners are stored as numeric IDs. The only timestamp is the
 * modification time, in whole seconds.
 *
 * We have our own writer because the digest of its output identifies a layer: two nodes must agree
 * on every byte, whatever library versions they have.
 */
#pragma once

#include "runtime/image/inflate.h"

#include <stdint.h>
#include <sys/types.h>

struct img_tar_xattr {
	char *name;
	void *value;
	size_t value_len;
};

struct img_tar_entry {
	const char *path; /* no leading or trailing slash, even for a directory */
	/*
	 * '0' file, '1' hard link, '2' symbolic link, '3' and '4' devices, '5' directory, '6' FIFO
	 */
	char type;
	mode_t mode;
	uid_t uid;
	gid_t gid;
	int64_t mtime;      /* seconds since 1970 */
	uint64_t size;      /* regular files only; pass the content to img_tar_write_data */
	const char *target; /* where a link points; NULL for other types */
	unsigned major, minor;
	const struct img_tar_xattr *xattrs; /* sorted by name */
	size_t n_xattrs;
};

/** To initialize a writer, set `sink` and `ctx`, and zero the rest. */
struct img_tar_writer {
	img_sink sink;
	void *ctx;
	uint64_t bytes_left; /* content still to be written for this entry */
	unsigned padding;    /* number of zero bytes to write after the content */
};

/** Writes an entry's header. */
int img_tar_begin_entry(struct img_tar_writer *t, const struct img_tar_entry *e,
			struct sw_error *err) SW_MUST_CHECK;
/** Writes the next bytes of the current entry's content. */
int img_tar_write_data(struct img_tar_writer *t, const void *p, size_t n,
		       struct sw_error *err) SW_MUST_CHECK;
/** Writes the end-of-archive marker. */
int img_tar_end_archive(struct img_tar_writer *t, struct sw_error *err) SW_MUST_CHECK;
