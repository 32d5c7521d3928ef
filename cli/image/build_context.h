/** Lists the files of a build context with their digests, ready to be sent to the builder. */
#pragma once

#include "base/error.h"
#include "runtime/builder/front/ignore.h"

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct build_context_file {
	char *path;        /* relative to the context's root */
	char *link_target; /* NULL unless this is a symbolic link */
	mode_t mode;
	uint64_t size;
	int64_t mtime;      /* seconds since 1970 */
	uint8_t digest[32]; /* SHA-256; set only for regular files */
};

struct build_context_files {
	char *root;                /* NULL unless the context is a directory on this host */
	struct bld_ignore *ignore; /* may be NULL */
	char **patterns;           /* what the builder wants (see BuildPath); NULL for nothing */
	int root_fd;               /* the context's root directory, or 0 until it is opened */
	struct build_context_file *items;
	size_t n_items, cap;
	uint64_t total_size; /* total size of the regular files */
	size_t n_skipped;    /* number of sockets, pipes and devices, which can't be sent */
	char *first_skipped; /* the path of the first skipped file, or NULL */
};

/** Makes `root` the context's directory. */
int build_context_open(struct build_context_files *f, const char *root,
		       struct sw_error *err) SW_MUST_CHECK;
/**
 * Lists and hashes the files that f->patterns lead to, except the ignored ones. Fails as soon as the
 * context exceeds the builder's limit on path length, number of files or total size. With `no_cache`,
 * no digest from an earlier build is used.
 */
int build_context_scan(struct build_context_files *f, bool no_cache, const atomic_bool *cancel,
		       struct sw_error *err) SW_MUST_CHECK;
void build_context_files_fini(struct build_context_files *f);
/**
 * Reads the ignore patterns from <dockerfile>.dockerignore or, if that file does not exist, from
 * <root>/.dockerignore. Sets *ret to NULL if neither file exists. `dockerfile` may be NULL.
 */
int build_context_read_dockerignore(const char *root, const char *dockerfile,
				    struct bld_ignore **ret, struct sw_error *err) SW_MUST_CHECK;
