/**
 * Writes a delta. Its records walk the tree, and name each file by one component, so none can lead
 * out of the mirror. Each sets a file to a state, whatever it was, and no file is named twice. That
 * is why a delta can be applied again after a crash.
 */
#pragma once

#include "runtime/mirror/attrs.h"
#include "runtime/mirror/index.h"

#define DELTA_MAGIC "swdelta1"

enum delta_record {
	DELTA_ENTER = 1, /* NAME: a directory, which is made if necessary */
	DELTA_LEAVE,     /* ATTRS, or nothing to keep them. Leaving the root ends the delta. */
	DELTA_REMOVE,    /* NAME */
	DELTA_CREATE,    /* NAME SIZE: a new file; its blocks follow, then DELTA_CLOSE */
	DELTA_PATCH,     /* NAME SIZE: likewise, for a file that exists */
	DELTA_BLOCK,     /* NUMBER BYTES */
	DELTA_HOLE,      /* NUMBER */
	DELTA_CLOSE,     /* ATTRS */
	DELTA_HARD_LINK, /* NAME PATH */
	DELTA_OTHER,     /* NAME ATTRS: a symbolic link, a pipe or a device */
};

/** Directories are entered only once there is a record to write in them. */
struct delta {
	struct frames out;
	bool is_unwanted;
	const char *names[MIRROR_DEPTH_MAX + 1]; /* of the current directory and its parents */
	size_t depth, n_entered;
	uint8_t *buffer;
	struct surveyed_block *surveyed; /* NULL until a file is surveyed */
};

void delta_open(struct delta *d, const struct mirror_scan *scan, struct sw_error *err);
/** Returns the delta's size. */
uint64_t delta_close(struct delta *d);

/** `name` must stay valid until delta_leave. Returns false if the tree is too deep. */
bool delta_enter(struct delta *d, const char *name);
/** Whether a record was written in the current directory. That changes its time in the mirror. */
bool delta_is_entered(const struct delta *d);
/** `attrs` is NULL to leave the directory's attributes alone. */
void delta_leave(struct delta *d, const struct attrs *attrs);
/** Writes a record with a name, and a field of `n` bytes unless `p` is NULL. */
void delta_put(struct delta *d, enum delta_record record, const char *name, const void *p,
	       size_t n);
/** Returns the path of `name` in the current directory, from the root. The caller frees it. */
char *delta_path(const struct delta *d, const char *name);

struct delta_file {
	const char *name;
	int fd;
	uint64_t offset, size; /* where the content is in `fd` */
	const struct attrs *attrs;
	bool is_new;       /* the mirror lacks it, and the old index has no blocks for it */
	bool has_changed;  /* its size or attributes have; delta_compare_file adds its content */
	bool is_announced; /* private */
};

/**
 * Writes the file's blocks to the new index, and those that differ from the old to the delta. `x` may
 * be NULL for a new file.
 */
int delta_compare_file(struct delta *d, struct indexes *x, struct delta_file *f);
