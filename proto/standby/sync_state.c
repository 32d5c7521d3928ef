#include "proto/standby/sync_state.h"

#include "base/mem.h"
#include "base/str.h"

static bool is_ready(const Pb__Node *n)
{
	return n != NULL && n->state == PB__NODE_STATE__NODE_READY;
}

static const char *name_of(const Pb__Node *n)
{
	return n != NULL && n->description != NULL ? n->description->hostname : "a removed node";
}

uint64_t stack_sync_size(const Pb__Stack *stack, const char *source)
{
	for (size_t i = 0; stack != NULL && i < stack->n_volume_policies; i++)
		if (sw_streq(stack->volume_policies[i]->source, source))
			return stack->volume_policies[i]->sync_size;
	return 0;
}

uint64_t tie_sync_size(const Pb__Stack *stack, const Pb__Service *s, const struct tie *tie)
{
	if (tie->mount_index == SIZE_MAX)
		return 0;
	return stack_sync_size(stack, s->spec->task->container->mounts[tie->mount_index]->source);
}

bool group_is_synchronous(const Pb__VolumeGroup *g)
{
	return g->sync != NULL || group_policy(g)->sync_size != 0;
}

bool group_has_complete_half(const Pb__VolumeGroup *g)
{
	return group_standby_report(g)->content >= PB__SYNC_CONTENT__CONTENT_PAST &&
	       (g->sync->state == PB__SYNC_STATE__SYNC_BOTH || g->sync->both_until_ms != 0);
}

static const Pb__SyncChecks no_checks = PB__SYNC_CHECKS__INIT;

const Pb__SyncChecks *group_primary_checks(const Pb__VolumeGroup *g)
{
	return group_primary_report(g)->checks ?: &no_checks;
}

const Pb__SyncChecks *group_standby_checks(const Pb__VolumeGroup *g)
{
	return group_standby_report(g)->checks ?: &no_checks;
}

bool group_is_on_two_disks(const Pb__VolumeGroup *g, const Pb__Node *primary,
			   const Pb__Node *standby)
{
	return group_sync(g)->state == PB__SYNC_STATE__SYNC_BOTH && is_ready(primary) &&
	       is_ready(standby) && group_standby_report(g)->is_in_sync &&
	       !group_primary_report(g)->is_broken;
}

char *group_explain_one_disk(const Pb__VolumeGroup *g, const Pb__Node *primary,
			     const Pb__Node *standby)
{
	const Pb__SyncReport *own = group_primary_report(g), *peer = group_standby_report(g);

	if (primary == NULL)
		return sw_strdup("its own node has been removed");
	if (!is_ready(primary))
		return sw_asprintf("its own node %s is down", name_of(primary));
	if (group_primary_checks(g)->went_back)
		return sw_asprintf("%s has gone back in time", name_of(primary));
	if (own->is_broken)
		return sw_asprintf("%s can't use its disk", name_of(primary));
	if (*own->error != 0)
		return sw_asprintf("%s has an error", name_of(primary));
	if (!group_sync(g)->is_made ||
	    (g->sync->generation == 0 && own->is_serving && !own->holds_members))
		return sw_strdup("not set up yet");
	if (standby == NULL)
		return sw_strdup("no standby");
	if (!is_ready(standby))
		return sw_asprintf("%s is down", name_of(standby));
	if (g->sync->standby == NULL)
		return sw_asprintf("waiting for %s", name_of(standby));
	if (*peer->error != 0)
		return sw_asprintf("%s has an error", name_of(standby));
	if (group_standby_checks(g)->went_back)
		return sw_asprintf("%s has gone back in time", name_of(standby));
	if (group_standby_checks(g)->differs)
		return sw_asprintf("the copy on %s differs", name_of(standby));
	if (group_standby_checks(g)->is_unproven)
		return sw_asprintf("%s is being compared, at %u %%", name_of(standby),
				   peer->percent);
	if (!peer->is_connected)
		return sw_asprintf("%s is not connected", name_of(standby));
	if (!peer->is_in_sync)
		return sw_asprintf("%s is at %u %%", name_of(standby), peer->percent);
	return sw_asprintf("waiting for %s", name_of(primary));
}

char *group_describe_disks(const Pb__VolumeGroup *g, const Pb__Node *primary,
			   const Pb__Node *standby)
{
	sw_autofree char *reason = NULL;

	if (group_is_on_two_disks(g, primary, standby))
		return sw_asprintf("%s, in sync", name_of(standby));
	reason = group_explain_one_disk(g, primary, standby);
	return sw_asprintf("one disk; %s", reason);
}
