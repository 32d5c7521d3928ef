/* Says whether a container may have a group's data: only the primary's copy, of the current epoch. */
#include "agent/volume/standby/halves.h"
#include "base/blocking.h"
#include "base/str.h"

/* A container would create a missing volume anew, and a database would look healthy in it. */
static bool is_in_place(const struct duty *duty, const Pb__GroupMember *m)
{
	SW_ALLOW_BLOCKING(); /* safe: one small file on a local disk, once for each container */
	sw_autoclose int fd = -1;

	return copies_open_live(&duty->duties->copies, m, &fd, NULL) == 0;
}

/* Returns NULL if the container need not wait. */
static const char *describe_wait(struct duty *duty, const Pb__GroupMember *m)
{
	static const char *const phrases[] = {
		[ACCESS_ELSEWHERE] = "is on another node",
		[ACCESS_MOVING] = "is being copied",
		[ACCESS_IN_DOUBT] = "may have newer data on another node",
	};
	const Pb__VolumeGroup *g = duty->current->group;
	enum plan_access access = plan_access(g, m, duty->duties->env.identity->node_id);

	if (phrases[access] != NULL)
		return phrases[access];
	if (pause_covers(duty->duties->pause, g->id))
		return "is being copied";
	/* Until the duty has settled, the saved one may bar containers or be about to move the data. */
	if (access == ACCESS_GRANTED || (duty->report->is_settled && is_in_place(duty, m)))
		return NULL;
	duty_recheck(duty);
	/* After a reboot, the task may arrive before the managers have heard of this. */
	if (duty->report->ahead_id != 0)
		return "has gone back in time on this node (swarmctl status)";
	return *duty->report->problem != 0 ? "is not usable on this node (swarmctl status)"
					   : "is being prepared";
}

bool gate_mount_overlaps(const Pb__Mount *mount, const char *member)
{
	if (mount->project == NULL)
		return member_contains(member, mount->source);
	return mount->project->shared &&
	       (member_contains(member, mount->source) || member_contains(mount->source, member));
}

/* Nothing may begin to write to data while a member is copied from it. */
static bool is_concerned(const struct duty *duty, const Pb__Mount *mount, const Pb__GroupMember *m)
{
	return gate_mount_overlaps(mount, m->name) ||
	       (member_awaits_copy(m) && !mount->read_only &&
		gate_mount_overlaps(mount, m->copy_from) &&
		duty->current->group->primary_id == duty->duties->env.identity->node_id);
}

char *duties_wait_reason(struct duties *d, const Pb__ContainerSpec *spec)
{
	struct ordered_map_iter it = ordered_map_begin(&d->by_id);

	for (size_t i = 0; i < spec->n_mounts; i++) {
		char *reason = halves_wait_reason(d, spec->mounts[i]);

		if (reason != NULL)
			return reason;
	}
	for (struct duty *duty; (duty = ordered_map_next(&it)) != NULL;) {
		const Pb__VolumeGroup *g = duty->current->group;

		for (size_t i = 0; !duty->is_removed && i < g->n_members; i++)
			for (size_t k = 0; k < spec->n_mounts; k++) {
				const Pb__Mount *mount = spec->mounts[k];
				const char *phrase = is_concerned(duty, mount, g->members[i])
							     ? describe_wait(duty, g->members[i])
							     : NULL;
				sw_autofree char *name =
					phrase != NULL ? member_display_name(g->members[i]->name)
						       : NULL;

				if (phrase != NULL)
					return sw_asprintf("waiting for %s, which %s", name,
							   phrase);
			}
	}
	return NULL;
}
