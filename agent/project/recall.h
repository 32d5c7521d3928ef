/**
 * Corrects a node's record of what was placed from the marks on the data (marks.h). The data may
 * have come from another node or from a backup, and then only the marks are true of it.
 */
#pragma once

#include "agent/project/workdir.h"

/**
 * Updates the part of w->placed that is about the place, without saving it, and returns whether
 * that has changed. `sent` and `tree` are the listing and the ID of what the project has now, and
 * may be empty. Includes recall_mark_place.
 */
bool recall_place(struct workdir *w, const char *place, const Pb__ProjectListing *sent,
		  const char *tree);
/** If the place has no marks, as release 0.2 left it, it gets them from the record. */
void recall_mark_place(const struct workdir *w, const char *place);
