/**
 * A source is a tree of files that COPY, ADD or RUN --mount reads from: a build context, or the
 * layers of a stage, an image or a git repository.
 */
#pragma once

#include "base/digest.h"
#include "runtime/builder/selection.h"
#include "runtime/builder/solve.h"

struct step;

struct source {
	bool is_from_client;
	size_t context_index; /* if so: 0 for the main context, or 1 + the index of a named one */
	char *const
		*layers; /* if not: diff IDs, bottom layer first; they last as long as the build */
};

/**
 * Finds the source called `name`. First tries the named contexts (--build-context), then the stages
 * (by name or number), and finally the images. An empty name means the build's main context.
 * If the source is a stage, waits for it to finish.
 */
int source_find(struct step *s, const char *name, struct source *ret) SW_MUST_CHECK;

/** Some files of a source. The caller sets the first two members, and zeroes the rest. */
struct source_files {
	struct source source;
	struct bld_query query;
	struct source_summary {
		uint8_t n_parts;
		bool is_large;
		char digests[BLD_PARTS_MAX][SW_SHA256_HEX_SIZE];
	} summary;
	struct bld_selection selection;
};

/**
 * Fills in f->summary, for the cache key. While the build is being planned, only notes which files
 * the client must send.
 */
int source_files_summarize(struct step *s, struct source_files *f) SW_MUST_CHECK;
/** Fills in f->selection, unless that has been done. */
int source_files_select(struct step *s, struct source_files *f) SW_MUST_CHECK;
void source_files_fini(struct source_files *f);
