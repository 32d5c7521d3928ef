#include "cli/deploy/wait_disks.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/data/volume_group.h"

#include <stdio.h>

enum {
	DEFAULT_TIMEOUT_MS = 10 * 60 * 1000,
	/* After a change, the leader adds the disk or its new members in its next passes. */
	LEADER_WAIT_MS = 1500,
	NODE_WAIT_MS = 30000, /* for the primary's first report; its node may be down */
};

static const Pb__VolumeGroup *find_group(const struct object_list *groups, const char *source)
{
	for (size_t i = 0; i < groups->n_items; i++)
		if (group_find_member((const Pb__VolumeGroup *)groups->items[i], source) != NULL)
			return (const Pb__VolumeGroup *)groups->items[i];
	return NULL;
}

/* An error from before the disk has grown may be just what this deploy remedies. */
static bool has_failed(const Pb__VolumeGroup *g, const Pb__VolumePolicy *p)
{
	const Pb__SyncReport *r = group_primary_report(g);

	return g->sync != NULL && *r->error != 0 && !r->holds_members &&
	       g->sync->state == PB__SYNC_STATE__SYNC_ALONE &&
	       (!g->sync->is_made ||
		(r->device_size >= g->sync->size && r->device_size >= p->sync_size));
}

static bool is_converting(const Pb__VolumeGroup *g, uint64_t waited_ms)
{
	if (g->sync->state != PB__SYNC_STATE__SYNC_ALONE ||
	    (g->sync->both_until_ms != 0 && g->sync->n_lacks == 0))
		return false;
	if (g->sync->primary == NULL)
		return waited_ms < NODE_WAIT_MS || g->sync->generation == 1;
	return !g->sync->primary->holds_members && *g->problem == 0;
}

static int wait_for_disk(struct waiting *waiting, const Pb__VolumePolicy *p, uint64_t began_ms,
			 bool has_changed, struct sw_error *err)
{
	struct sw_backoff backoff = {.first_ms = 100, .max_ms = 1000};
	sw_autofree char *name = member_display_name(p->source);
	bool must_announce = !waiting->out->is_quiet;
	uint64_t timeout_ms = waiting->timeout_ms ?: DEFAULT_TIMEOUT_MS;
	int rc = 0;

	while (rc == 0) {
		sw_auto(object_list) struct object_list groups = {0};
		uint64_t waited_ms = sw_mono_ms() - began_ms;
		const Pb__VolumeGroup *g;
		bool is_busy, is_early;

		rc = client_list_all(waiting->client, PB__KIND__KIND_VOLUME_GROUP, &groups, err);
		g = find_group(&groups, p->source);
		is_busy = g != NULL && g->sync != NULL && is_converting(g, waited_ms);
		is_early = has_changed && waited_ms < LEADER_WAIT_MS;
		if (g != NULL && has_failed(g, p) && !is_early)
			return sw_fail(err, SW_EPRECOND,
				       "the stack is deployed, but %.100s has no standby: %s", name,
				       g->sync->primary->error);
		if (rc != 0 || (!is_busy && !is_early))
			break;
		if (is_busy && waited_ms > timeout_ms)
			return sw_fail(err, SW_ETIMEOUT,
				       "%.100s is not on its synchronous disk yet; the work "
				       "continues (swarmctl volume ls)",
				       name);
		if (must_announce && is_busy) {
			fprintf(reporter_progress(waiting->out),
				"Putting %s on its synchronous disk\n", name);
			fflush(waiting->out->out);
			must_announce = false;
		}
		client_backoff_sleep(&backoff);
	}
	return rc;
}

int wait_for_disks(struct waiting *waiting, const Pb__StackSpec *spec, bool has_changed,
		   struct sw_error *err)
{
	uint64_t began_ms = sw_mono_ms();
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < spec->n_volume_policies; i++)
		if (spec->volume_policies[i]->sync_size != 0 &&
		    strstr(spec->volume_policies[i]->source, "{{") == NULL)
			rc = wait_for_disk(waiting, spec->volume_policies[i], began_ms, has_changed,
					   err);
	return rc;
}
