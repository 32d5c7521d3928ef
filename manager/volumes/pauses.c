#include "manager/volumes/pauses.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/data/volume_group.h"

#include <inttypes.h>

uint64_t pauses_limit_ms(const Pb__VolumeGroup *g)
{
	return group_policy(g)->max_pause_ms ?: GROUP_DEFAULT_MAX_PAUSE_MS;
}

uint64_t pauses_expected_ms(const Pb__VolumeGroup *g)
{
	const Pb__VolumePolicy *p = group_policy(g);

	return p->backup != NULL || p->standby_every_ms != 0 ? g->forecast_ms : 0;
}

/* The project's two keys share one limit, so they must not disagree. */
static char *describe_setting(const Pb__VolumePolicy *p, uint64_t seconds)
{
	bool has_project_backup = *p->project != 0;
	bool has_project_standby = *p->standby_project != 0;

	if (!has_project_backup && !has_project_standby)
		return sw_asprintf("\"x-max-pause: %" PRIu64 "s\" on the volume", seconds);
	return sw_asprintf("\"max_pause: %" PRIu64 "s\" in %s", seconds,
			   !has_project_standby  ? "x-swarm-backup"
			   : !has_project_backup ? "x-swarm-standby"
						 : "both x-swarm-backup and x-swarm-standby");
}

char *pauses_describe_danger(const Pb__VolumeGroup *g)
{
	uint64_t expected_ms = pauses_expected_ms(g), limit_ms = pauses_limit_ms(g);

	if (2 * expected_ms < limit_ms)
		return NULL;
	/* Three times the present pause leaves room to grow before this notice returns. */
	uint64_t advised_s = 3 * expected_ms / 1000 + 1;
	sw_autofree char *setting = describe_setting(group_policy(g), advised_s);

	return sw_asprintf("its tasks are frozen for about %.2f s, and a copy fails if that takes "
			   "over %g s. The pause grows with the files that keep changing. To allow "
			   "more, set %s. To end the growth, move the node's data to xfs or btrfs, "
			   "as the guide on large databases shows",
			   (double)expected_ms / 1000, (double)limit_ms / 1000, setting);
}
