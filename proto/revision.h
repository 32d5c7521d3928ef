/**
 * A revision is one version of a service's task spec. Revisions that differ only in placement or pull
 * policy form a family, and share their tasks. Families that differ only by a restart form a lineage.
 * They have different tasks, but each task takes over the files of its predecessor's container.
 */
#pragma once

#include "proto/types.pb-c.h"

/** Returns the ID of the lineage's first revision. */
static inline uint64_t revision_lineage_id(const Pb__Revision *r)
{
	return r->lineage_id ?: r->family_id ?: r->id;
}
