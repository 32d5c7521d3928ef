/** What managers and agents both ask about x-swarm-standby (docs/protocols/project-standbys.md). */
#pragma once

#include "proto/data/volume_group.h"

/** Each group needs a sender at the same time, and a node serves only so many for a worker. */
enum { PROJECT_STANDBY_GROUPS_MAX = 16 };

/** Whether the group has its standby on the node, and by its project's key. */
static inline bool group_has_project_standby_on(const Pb__VolumeGroup *g, uint64_t node_id)
{
	const Pb__GroupMirror *m = group_find_mirror(g, node_id);

	return *group_policy(g)->standby_project != 0 && m != NULL && m->is_standby;
}
