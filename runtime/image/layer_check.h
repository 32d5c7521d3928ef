/**
 * Compares an unpacked layer with the archive that it came from, as its split file (split.h) records
 * it. The work stops at a deadline, and the next call goes on from there.
 *
 * The functions block. They return SW_ECORRUPT for damage, and 0 if they have found none so far. A
 * layer whose archive does not tell what its files should be counts as whole.
 */
#pragma once

#include "base/error.h"

#include <stdbool.h>
#include <stdint.h>

struct img_layer_files {
	const char *diff_id;
	char *dir, *split_path;
};

/** How far the comparison has come. A zeroed struct is at the beginning. */
struct img_layer_check {
	uint64_t n_walked; /* entries that the unfinished walk has seen */
	/* A stamp sums up the files' inodes, and the times at which they last changed. */
	uint64_t unfinished_stamp, stamp;
	bool needs_hashing;
	struct sw_sha256 *hash;
	uint64_t n_hashed; /* bytes */
};

void img_layer_check_fini(struct img_layer_check *c);
/** Compares names, types and sizes. Deadlines are monotonic. */
int img_layer_check_entries(struct img_layer_check *c, const struct img_layer_files *layer,
			    uint64_t deadline_ms, struct sw_error *err) SW_MUST_CHECK;
/** Hashes the contents: once after the entries have passed, and again only if a file was touched. */
int img_layer_check_contents(struct img_layer_check *c, const struct img_layer_files *layer,
			     uint64_t deadline_ms, struct sw_error *err) SW_MUST_CHECK;
/** Does both, however long that takes. */
int img_layer_check_all(const struct img_layer_files *layer, struct sw_error *err) SW_MUST_CHECK;
