#include "proto/backup/backup_carries.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/backup/backup_snapshot.h"
#include "proto/msg.h"
#include "proto/volume_name.h"

/* ---- gathering ---- */

static bool is_known(const struct carries *c, const Pb__BackupItem *item)
{
	for (size_t i = 0; i < c->n; i++)
		if (sw_streq(c->heirs[i]->name, item->name) &&
		    c->heirs[i]->formers[0]->until_ms == item->formers[0]->until_ms)
			return true;
	return false;
}

static void add_heirs(struct carries *c, Pb__BackupItem *const *items, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (items[i]->n_formers > 0 && !is_known(c, items[i]))
			msg_add(&c->heirs, &c->n, msg_clone(&items[i]->base));
}

/* A request that names neither a project nor a volume is about all snapshots. */
static bool is_own(const Pb__ResticRequest *request, const Pb__BackupSnapshot *s)
{
	if (*request->project != 0)
		return sw_streq(s->project, request->project);
	return *request->member == 0 || snapshot_has(s, request->member);
}

void carries_gather(const Pb__ResticRequest *request, const struct backup_order *h,
		    struct carries *ret)
{
	*ret = (struct carries){0};
	add_heirs(ret, request->data, request->n_data);
	for (size_t i = h->n_entries; i-- > 0;) {
		const Pb__BackupSnapshot *s = h->entries[i].snapshot;

		if (is_own(request, s))
			add_heirs(ret, s->items, s->n_items);
	}
}

void carries_fini(struct carries *c)
{
	for (size_t i = 0; i < c->n; i++)
		msg_free(&c->heirs[i]->base);
	free(c->heirs);
	*c = (struct carries){0};
}

static bool was_named(const Pb__BackupItem *heir, const char *name, int64_t time_ms)
{
	for (size_t i = 0; i < heir->n_formers; i++)
		if (sw_streq(heir->formers[i]->name, name) && time_ms <= heir->formers[i]->until_ms)
			return true;
	return false;
}

const Pb__BackupItem *carries_find_heir(const struct carries *c, const Pb__BackupSnapshot *s,
					const char *member)
{
	for (size_t i = 0; i < c->n; i++)
		if (was_named(c->heirs[i], member, s->time_ms))
			return c->heirs[i];
	return NULL;
}

/* ---- renaming ---- */

struct renamer {
	const Pb__ResticRequest *request;
	struct carries carries;
	Pb__BackupSnapshot *snapshot;
};

static void take_place(Pb__BackupItem *item, const Pb__BackupItem *present)
{
	if (*present->service == 0)
		return;
	msg_set_str(&item->service, present->service);
	msg_set_str(&item->path, present->path);
	item->slot = present->slot;
}

/* Returns NULL if the snapshot has the heir too, as other data. */
static const Pb__BackupItem *find_new_name(const struct renamer *r, const char *name)
{
	const Pb__BackupItem *heir = carries_find_heir(&r->carries, r->snapshot, name);

	return heir != NULL && !snapshot_has(r->snapshot, heir->name) ? heir : NULL;
}

static bool rename_members(const struct renamer *r)
{
	Pb__BackupSnapshot *s = r->snapshot;
	bool has_renamed = false;

	for (size_t i = 0; i < s->n_members; i++) {
		const Pb__BackupItem *heir = find_new_name(r, s->members[i]);
		Pb__BackupItem *item = (Pb__BackupItem *)snapshot_find_item(s, s->members[i]);

		if (heir == NULL || item == NULL)
			continue;
		msg_set_str(&item->saved_as, item->name);
		msg_set_str(&item->name, heir->name);
		msg_set_str(&s->members[i], heir->name);
		take_place(item, heir);
		has_renamed = true;
	}
	return has_renamed;
}

/* A volume with a name of its own has come to the new project without a carry. */
static bool take_if_present(void *item, const void *arg)
{
	const struct renamer *r = arg;
	Pb__BackupItem *saved = item;

	for (size_t i = 0; i < r->request->n_data; i++)
		if (sw_streq(r->request->data[i]->name, saved->name)) {
			take_place(saved, r->request->data[i]);
			return true;
		}
	return *saved->saved_as != 0;
}

static bool take_other_mount(void *item, const void *arg)
{
	Pb__BackupItem *saved = item;
	const Pb__BackupItem *heir = find_new_name(arg, saved->name);

	if (heir == NULL)
		return take_if_present(item, arg);
	msg_set_str(&saved->name, heir->name);
	take_place(saved, heir);
	return true;
}

/* What has stayed with the former project is left out, and so is the release, which only that one can deploy. */
static void give_to_project(const struct renamer *r)
{
	Pb__BackupSnapshot *s = r->snapshot;
	size_t n_members = 0;

	msg_set_str(&s->saved_project, s->project);
	msg_set_str(&s->project, r->request->project);
	msg_filter(s->items, &s->n_items, take_if_present, r);
	for (size_t i = 0; i < s->n_members; i++) {
		if (snapshot_find_item(s, s->members[i]) != NULL)
			s->members[n_members++] = s->members[i];
		else
			free(s->members[i]);
	}
	s->n_members = n_members;
	if (s->point == NULL)
		return;
	msg_set_str(&s->point->release, "");
	msg_filter(s->point->absent, &s->point->n_absent, take_other_mount, r);
	msg_filter(s->point->unsaved, &s->point->n_unsaved, take_other_mount, r);
}

static bool has_item_at(const Pb__BackupSnapshot *s, const Pb__BackupItem *place)
{
	for (size_t i = 0; i < s->n_items; i++)
		if (backup_items_share_a_place(s->items[i], place))
			return true;
	return false;
}

/* The project's own backups keep the names that their releases mount. A restore follows the places. */
static void move_to_heirs(const struct renamer *r)
{
	for (size_t i = 0; i < r->snapshot->n_items; i++) {
		Pb__BackupItem *item = r->snapshot->items[i];
		const Pb__BackupItem *heir = find_new_name(r, item->name);

		if (heir != NULL && !volume_name_is_anonymous(item->name) &&
		    !has_item_at(r->snapshot, heir))
			take_place(item, heir);
	}
}

static bool has_returned_to_its_name(const struct carries *c)
{
	for (size_t i = 0; i < c->n; i++)
		if (was_named(c->heirs[i], c->heirs[i]->name, 0))
			return true;
	return false;
}

void carries_rename_snapshots(const Pb__ResticRequest *request, struct backup_order *h)
{
	struct renamer r = {request};
	bool is_project = *request->project != 0;
	/* From its first own backup on, the project or the volume has had other data than what was carried. */
	bool has_own_past = false;

	carries_gather(request, h, &r.carries);
	bool has_returned = has_returned_to_its_name(&r.carries);

	for (size_t i = 0; i < h->n_entries; i++) {
		r.snapshot = h->entries[i].snapshot;
		if (is_own(request, r.snapshot)) {
			has_own_past = !has_returned;
			if (is_project)
				move_to_heirs(&r);
		} else if (!has_own_past && rename_members(&r) && is_project) {
			give_to_project(&r);
		}
	}
	carries_fini(&r.carries);
}
