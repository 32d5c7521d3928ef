/**
 * A source is a tree of files that COPY, ADD or RUN --mount reads from: a build context, or the
 * layers of a stage or an image.
 */
#pragma once

#include "runtime/builder/context.h"
#include "runtime/builder/root.h"

struct step;

struct source {
	struct bld_context *context; /* NULL if the source consists of layers */
	char **layers;               /* diff IDs, bottom layer first; source_fini frees them */
};

/**
 * Finds the source called `name`. First tries the named contexts (--build-context), then the stages
 * (by name or number), and finally the images. An empty name means the build's main context.
 * If the source is a stage, waits for it to finish.
 */
int source_find(struct step *s, const char *name, struct source *ret) SW_MUST_CHECK;
void source_fini(struct source *src);
/**
 * Computes a digest of the files that match `pattern` but not `exclude` (which may be NULL), and
 * writes the digest to `hex`. Returns SW_ENOTFOUND if no file matches.
 * With `globstar`, "**" in the pattern matches any number of directories.
 */
int source_compute_digest(struct step *s, const struct source *src, const char *pattern,
			  bool globstar, const struct bld_ignore *exclude,
			  char hex[65]) SW_MUST_CHECK;
/** Opens the source's tree. Close it with bld_root_close, which discards any changes. */
int source_open(struct step *s, const struct source *src, bool writable,
		struct bld_root *ret) SW_MUST_CHECK;
