#include "manager/scope/carried.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/scope/gifts.h"
#include "manager/scope/limits.h"
#include "manager/scope/owner.h"
#include "manager/scope/protection.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

/* Returns the next member into which the change begins a copy, or NULL. *index starts at 0. */
static const Pb__GroupMember *next_new_copy(const struct store_change *change, size_t *index)
{
	const Pb__VolumeGroup *old = (const Pb__VolumeGroup *)change->old,
			      *new = (const Pb__VolumeGroup *)change->new;

	while (new != NULL &&*index < new->n_members) {
		const Pb__GroupMember *m = new->members[(*index)++];
		const Pb__GroupMember *before =
			old != NULL ? group_find_member(old, m->name) : NULL;

		if (member_awaits_copy(m) && (before == NULL || before->epoch != m->epoch))
			return m;
	}
	return NULL;
}

/*
 * The group is the project's, but the source of a copy need not be: the last deploy may have withdrawn
 * it. Nothing gives a right to copy outside data, which would outlast the gift.
 */
static void add_source_of_copy(struct outside *o, const Pb__GroupMember *m)
{
	const Pb__ProjectGifts *gifts = gifts_of(store_tx_get_store(o->tx), o->project);
	sw_autofree char *owner = owner_of_data(o->tx, m->copy_from);

	if (owner == NULL || !sw_streq(owner, o->project))
		outside_add(o, "", false, "a copy of %s", m->copy_from);
	if (*m->host_path == 0)
		return;
	/* The node copies this path instead, if the project's own directory is empty. */
	Pb__ProjectMount place = {.host_path = m->host_path};
	sw_autofree char *phrase =
		outside_phrase_of_own_copy(&(Pb__Mount){.read_only = true, .project = &place});

	if (!gifts_allow(gifts, phrase))
		outside_add(o, "", false, "%s", phrase);
}

void carried_add_sources(struct outside *o, const struct store_change *change)
{
	size_t index = 0;

	for (const Pb__GroupMember *m; (m = next_new_copy(change, &index)) != NULL;)
		add_source_of_copy(o, m);
}

/* Repeats each use of the copy under the source's phrase, which has the limits on record. */
static void add_as_source(struct outside *o, size_t first, size_t end, const Pb__GroupMember *m)
{
	sw_autofree char *copy = protection_phrase(m->name),
			 *source = protection_phrase(m->copy_from);

	for (size_t i = first; i < end; i++) {
		if (!sw_streq(o->uses[i].phrase, copy))
			continue;
		struct outside_use *use = outside_add(o, "", false, "%s", source);

		use->needs_no_gift = use->is_limited = true;
		for (char **limit = o->uses[i].limits; limit != NULL && *limit != NULL; limit++)
			use->limits = sw_strv_add(use->limits, *limit);
	}
}

void carried_add_protection(struct outside *o, size_t first)
{
	const size_t end = o->n_uses;
	struct store_iter it = {0};

	for (struct store_change c;
	     store_tx_next_change(o->tx, PB__KIND__KIND_VOLUME_GROUP, &it, &c);) {
		size_t index = 0;

		for (const Pb__GroupMember *m; (m = next_new_copy(&c, &index)) != NULL;)
			add_as_source(o, first, end, m);
	}
}

static void keep_limits(struct store_tx *tx, const Pb__GroupMember *m)
{
	sw_autofree char *owner = owner_of_data(tx, m->name);
	sw_autofree char *copy = protection_phrase(m->name),
			 *source = protection_phrase(m->copy_from);
	const Pb__Project *project =
		owner != NULL ? owner_find_named(tx, PB__KIND__KIND_PROJECT, owner) : NULL;

	/* Limits that the new name has already were met, and stay as they are. */
	if (project == NULL || !limits_are_recorded(project->given, source) ||
	    limits_are_recorded(project->given, copy))
		return;
	limits_copy(((Pb__Project *)store_tx_edit(tx, PB__KIND__KIND_PROJECT, project->id))->given,
		    source, copy);
}

void carried_keep_protection(struct store_tx *tx)
{
	struct store_iter it = {0};

	for (struct store_change c;
	     store_tx_next_change(tx, PB__KIND__KIND_VOLUME_GROUP, &it, &c);) {
		size_t index = 0;

		for (const Pb__GroupMember *m; (m = next_new_copy(&c, &index)) != NULL;)
			keep_limits(tx, m);
	}
}
