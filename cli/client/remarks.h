/**
 * A remark is a warning about something in a project's files that stays true from one deploy to the
 * next, such as an ignored key. People stop reading warnings that come every time, so `up` prints each
 * remark once, and the project's record remembers it. Other commands print them like any warning.
 */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

/** Starts zeroed. In that state, remarks are printed at once. */
struct remarks {
	bool are_held;
	struct remark *items;
	size_t n_items, capacity;
};
void remarks_fini(struct remarks *r);

/** `text` has whole lines. With another `version`, the same text counts as new. */
void remarks_add(struct remarks *r, const char *text, uint64_t version);
/** Has a held remark remembered without printing it, because its cause is deployed already. */
void remarks_add_silently(struct remarks *r, const char *text);
/** Such a remark explains no failure after the build, so only the next remarks_print may print it. */
void remarks_add_about_build(struct remarks *r, const char *text);
/** Prints those that are neither in `known`, which may be NULL, nor printed yet. */
void remarks_print(struct remarks *r, const Pb__ProjectRemarks *known);
/** Returns what the project is to remember, which the caller frees, or NULL if `known` will do. */
Pb__ProjectRemarks *remarks_to_record(const struct remarks *r, const Pb__ProjectRemarks *known);
