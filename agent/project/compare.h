/** Tells a deploy in advance what it would do to the node's copy of a source. Changes no file. */
#pragma once

#include "agent/project/blobs.h"
#include "agent/project/workdir.h"

/** Returns NULL if the tree can be merged into the place, or if that is unknown. The caller frees it. */
Pb__ProjectConflict *compare_find_conflict(struct workdir *w, struct blobs *blobs,
					   const char *place, const Pb__ProjectComparison *c);
/** Returns the entries that all of the earlier trees have, or NULL if there is none, or one is missing. */
Pb__ProjectListing *compare_list_earlier(struct blobs *blobs, const Pb__ProjectComparison *c);
