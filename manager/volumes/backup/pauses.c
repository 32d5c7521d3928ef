#include "manager/volumes/backup/pauses.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/data/volume_group.h"

#include <inttypes.h>
#include <sys/param.h>

/* Returns the copies that never get the long limit, or NULL if the group has none. */
static const char *name_short_copies(const Pb__VolumePolicy *p)
{
	bool has_deploys = p->backup != NULL && p->backup->before_deploy;

	if (p->standby_every_ms == 0)
		return has_deploys ? "the backup before a deploy" : NULL;
	return has_deploys ? "an update of the standby or the backup before a deploy"
			   : "an update of the standby";
}

uint64_t pauses_limit_ms(const Pb__VolumeGroup *g)
{
	return group_pause_limit_ms(g, name_short_copies(group_policy(g)) == NULL);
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

static char *describe_limits(const Pb__VolumeGroup *g)
{
	const Pb__VolumePolicy *p = group_policy(g);
	const char *short_copies = name_short_copies(p);
	double limit_s = (double)pauses_limit_ms(g) / 1000;

	if (p->max_pause_ms != 0 || p->backup == NULL)
		return sw_asprintf("a copy fails if that takes more than %g s", limit_s);
	if (short_copies == NULL)
		return sw_asprintf("a backup may freeze them for up to %g s", limit_s);
	return sw_asprintf(
		"%s fails if that takes more than %g s. Other backups may take up to %d s",
		short_copies, limit_s, GROUP_LONG_MAX_PAUSE_MS / 1000);
}

/* Visitors notice a pause long before the long limit, so only a limit of the user's own delays this. */
char *pauses_describe_danger(const Pb__VolumeGroup *g)
{
	uint64_t expected_ms = pauses_expected_ms(g), limit_ms = pauses_limit_ms(g);

	if (2 * expected_ms < group_pause_limit_ms(g, /* may_be_long */ false))
		return NULL;
	/* Three times the present pause leaves room to grow before this notice returns. */
	uint64_t advised_s = MAX(3 * expected_ms / 1000 + 1, limit_ms / 1000);
	sw_autofree char *setting =
		describe_setting(group_policy(g), MIN(advised_s, PAUSE_MAX_MS / 1000));
	sw_autofree char *limits = describe_limits(g);

	return sw_asprintf(
		"its tasks are frozen for about %.2f s, and %s. The pause grows with the "
		"files that keep changing. To %s, set %s. To end the growth, move the "
		"node's data to xfs or btrfs, as the guide on large databases shows",
		(double)expected_ms / 1000, limits,
		advised_s * 1000 > limit_ms ? "allow more" : "accept it", setting);
}
