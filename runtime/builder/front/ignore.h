/**
 * Applies a .dockerignore file as Docker does, to decide which files are excluded from a build
 * context. Also defines the limits on a build context.
 */
#pragma once

#include "base/error.h"

#include <stddef.h>

struct bld_ignore;

/* Limits on a .dockerignore file. */
enum { BLD_IGNORE_FILE_MAX_BYTES = 1 << 20, BLD_IGNORE_PATTERNS_MAX = 10000 };

/*
 * Limits on a build context. The client applies them to each context separately. The node that runs
 * the build is stricter about entries (files, directories and links): all of its running builds
 * share that limit.
 */
enum {
	BLD_CONTEXT_ENTRIES_MAX = 2 << 20,
	BLD_CONTEXT_PATH_MAX = 4095, /* the length of a single path, in bytes */
	BLD_CONTEXT_GIB_MAX = 64,    /* total size of the files, including holes in sparse files */
};

/**
 * Splits the text of a .dockerignore file into normalized patterns. A leading "!" is kept. The
 * caller frees the result.
 */
char **bld_ignore_parse(const char *text, size_t n);

/** Compiles the patterns. `patterns` comes from bld_ignore_parse, and may be NULL. */
int bld_ignore_new(char *const *patterns, struct bld_ignore **ret,
		   struct sw_error *err) SW_MUST_CHECK;
void bld_ignore_free(struct bld_ignore *ignore);

/**
 * Whether `path`, such as "src/a.c", is excluded. If several patterns match the path or its parent
 * directories, the last one wins. The cost is proportional to the depth of the path times the
 * number of patterns.
 */
bool bld_ignore_is_excluded(const struct bld_ignore *ignore, const char *path);
/** Whether the excluded directory `dir` may contain paths that a "!" pattern re-includes. */
bool bld_ignore_may_reinclude(const struct bld_ignore *ignore, const char *dir);
