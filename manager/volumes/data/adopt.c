/*
 * `volume adopt`: makes the records follow a node's disk. What the tasks use together with the
 * volume, and the node has too, becomes one group, and the leader's next pass switches that group to
 * the node as it would for a promotion. So whatever is replaced is kept, and this can be undone.
 * Kept data returns with the series and the migrations that its entry has recorded, or else begins a new series.
 *
 * Nothing is begun if the node is down or lacks the data, if several nodes have it and none is named, if a
 * group is busy, or if the kept data is in use. A first call only returns the question.
 */
#include "base/assert.h"
#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/companions.h"
#include "manager/data/copies.h"
#include "manager/data/undo_log.h"
#include "manager/sched/holders.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/members.h"
#include "manager/volumes/requests.h"
#include "manager/volumes/restore/joint_restore.h"
#include "manager/volumes/restore/restore_scope.h"
#include "manager/volumes/undo/undo_view.h"

enum { SLOTS_MAX = 100 }; /* of a service, that are searched for a name */

struct adoption {
	struct store_tx *tx;
	const struct sched *sched;
	const char *name, *kept_suffix;
	bool is_alone;
	const Pb__Node *target;
	char **names;       /* `name`, and what is used together with it and can be in a group */
	char **other_names; /* likewise, but single files, host paths and anonymous volumes */
};

static void adoption_fini(struct adoption *a)
{
	sw_strv_free(a->names);
	sw_strv_free(a->other_names);
}

/* ---- what is adopted ---- */

static void add_name(char ***names, const char *name)
{
	if (!sw_strv_has(*names, name))
		*names = sw_strv_add(*names, name);
}

/* Returns the target's copy of a host path whose take-over the records lack, or NULL. */
static char *find_taken_over(const struct adoption *a, const Pb__Service *s, const char *path)
{
	const Pb__Stack *stack = store_tx_get(a->tx, PB__KIND__KIND_STACK, s->stack_id);

	if (stack == NULL || !tie_is_host_path(path))
		return NULL;
	sw_autofree char *copy = claims_name_after_take_over(a->tx, stack->name, path);

	if (!claims_has(a->tx, a->target, copy) ||
	    held_data_epoch(held_data_find(a->target, copy)) == 0)
		return NULL;
	return take_ptr(&copy);
}

static bool is_user(const struct adoption *a, const Pb__Service *s, uint32_t slot)
{
	sw_auto(ties) struct ties ties = ties_of_slot(s, slot);

	for (size_t i = 0; i < ties.n; i++) {
		sw_autofree char *copy = find_taken_over(a, s, ties.items[i].name);

		if (copy != NULL && sw_streq(copy, a->name))
			return true;
	}
	return tie_hold_on_slot(s, slot, a->name) != HOLD_NONE;
}

static char *kept_name_of(const struct adoption *a, const char *name)
{
	return sw_asprintf("%s%s", name, a->kept_suffix);
}

static bool has_kept(const struct adoption *a, const char *name)
{
	sw_autofree char *kept = kept_name_of(a, name);

	if (a->is_alone && !sw_streq(name, a->name))
		return false;
	return *a->kept_suffix != 0 && held_data_has_files(held_data_find(a->target, kept));
}

/* A node stamps a single file only for a group. Kept data has no stamp, and may be all that is left. */
static bool can_hold_file(const struct adoption *a, const Pb__Service *s, const char *name)
{
	const Pb__Stack *stack = store_tx_get(a->tx, PB__KIND__KIND_STACK, s->stack_id);

	return held_data_epoch(held_data_find(a->target, name)) != 0 ||
	       (has_kept(a, name) && members_why_no_file(a->tx, stack) == NULL);
}

static void add_ties(struct adoption *a, const struct companion *c)
{
	for (const struct tie *tie = c->ties.items; tie != NULL && tie < c->ties.items + c->ties.n;
	     tie++) {
		sw_autofree char *copy = find_taken_over(a, c->service, tie->name);
		const Pb__Mount *m;

		if (copy != NULL)
			add_name(&a->names, copy);
		if (tie->hold == HOLD_NONE || copy != NULL)
			continue;
		m = tie->mount_index != SIZE_MAX
			    ? c->service->spec->task->container->mounts[tie->mount_index]
			    : NULL;
		/* A node lists an anonymous volume only if that has been in a group. */
		if (copies_find_group(a->tx, tie->name) != NULL ||
		    (tie->kind == TIE_ANONYMOUS && held_data_find(a->target, tie->name) != NULL) ||
		    (m != NULL && tie->hold == HOLD_HARD && member_name_is_valid(tie->name) &&
		     (m->project == NULL || !m->project->is_file ||
		      can_hold_file(a, c->service, tie->name))))
			add_name(&a->names, tie->name);
		else
			add_name(&a->other_names, tie->name);
	}
}

/* The records may know nothing, so the services' specs say what belongs together. */
static void add_ties_of_users(struct adoption *a, const Pb__Service *s)
{
	for (uint32_t slot = 1; slot <= SLOTS_MAX && (slot == 1 || slot <= s->spec->replicas);
	     slot++) {
		sw_auto(companions) struct companions c = {0};

		if (s->one_off || !is_user(a, s, slot))
			continue;
		c = companions_find(a->tx, s, s->spec->task, &(Pb__Task){.slot = slot});
		for (size_t i = 0; i < c.n; i++)
			if (!c.members[i].service->one_off)
				add_ties(a, &c.members[i]);
		return;
	}
}

static void find_names(struct adoption *a)
{
	const Pb__VolumeGroup *g = copies_find_group(a->tx, a->name);
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(store_tx_get_store(a->tx), PB__KIND__KIND_SERVICE, &it)) != NULL;)
		add_ties_of_users(a, (const Pb__Service *)o);
	for (size_t i = 0; g != NULL && i < g->n_members; i++)
		add_name(&a->names, g->members[i]->name);
	if (!sw_strv_has(a->other_names, a->name))
		add_name(member_name_is_valid(a->name) ? &a->names : &a->other_names, a->name);
}

/* Returns the record that tasks go by, or NULL. */
static const Pb__VolumeCopy *find_record(const struct store_tx *tx, const char *name)
{
	const Pb__VolumeCopy *best = NULL;
	struct copy_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = copies_next(tx, name, &it)) != NULL;) {
		if (c->group_id != 0)
			return c;
		if (!c->unchanged && (best == NULL || c->last_used_ms > best->last_used_ms))
			best = c;
	}
	return best;
}

/* An empty copy on the target must not take the place of files on another node. */
static bool goes_along(const struct adoption *a, const char *name)
{
	const Pb__HeldData *item = held_data_find(a->target, name);
	const Pb__VolumeCopy *c = find_record(a->tx, name);
	const Pb__Node *home =
		c != NULL ? store_tx_get(a->tx, PB__KIND__KIND_NODE, c->node_id) : NULL;

	if (has_kept(a, name) || held_data_has_files(item))
		return true;
	if (home == a->target) /* old records may lead to data that has left since */
		return !held_data_is_missing(home, name);
	return item != NULL && !item->is_gone && c != NULL &&
	       !held_data_has_files(held_data_find(home, name));
}

static bool is_same_host(const struct store *s, uint64_t old_id, const Pb__Node *n)
{
	return old_id != n->id && !row_node_is_ready(s, old_id) &&
	       sw_streq(row_node_name(s, old_id), n->description->hostname);
}

/* ---- the node ---- */

static int find_only_holder(struct adoption *a, const char *name, struct sw_error *err)
{
	const Pb__VolumeCopy *used = find_record(a->tx, a->name);
	sw_autofree char *shown = member_display_name(name);
	const Pb__Node *fallback = NULL;

	for (const Pb__Node *n = NULL; (n = holders_next(a->sched, name, n)) != NULL;) {
		if (n->state != PB__NODE_STATE__NODE_READY)
			continue;
		if (fallback != NULL)
			return sw_fail(
				err, SW_EINVAL,
				"%s and %s both have data as %s: name the node (\"swarmctl volume "
				"inspect\" compares them%s%s)",
				fallback->description->hostname, n->description->hostname, shown,
				used != NULL ? "; the records lead to " : "",
				used != NULL
					? row_node_name(store_tx_get_store(a->tx), used->node_id)
					: "");
		fallback = n;
	}
	a->target = fallback;
	if (fallback == NULL)
		return sw_fail(err, SW_ENOTFOUND,
			       "no node that is up has data as %s (swarmctl volume ls)", shown);
	return 0;
}

static int find_target(struct adoption *a, const char *ref, struct sw_error *err)
{
	const struct store *s = store_tx_get_store(a->tx);
	const Pb__VolumeCopy *c = find_record(a->tx, a->name);
	sw_autofree char *wanted = kept_name_of(a, a->name), *shown = member_display_name(wanted);
	int rc = *ref != 0 ? row_find_node(s, ref, &a->target, err)
			   : find_only_holder(a, wanted, err);

	if (rc != 0)
		return rc;
	SW_ASSERT(a->target != NULL);
	if (!row_node_is_ready(s, a->target->id) || a->target->description == NULL ||
	    held_data_of(a->target)->is_outdated)
		return sw_fail(err, SW_EPRECOND, "%s is down", ref);
	if (held_data_has_files(held_data_find(a->target, wanted)) ||
	    (*a->kept_suffix == 0 && c != NULL && is_same_host(s, c->node_id, a->target) &&
	     !held_data_is_missing(a->target, wanted)))
		return 0;
	return sw_fail(err, SW_ENOTFOUND, "%s has no data as %s (swarmctl volume ls)", ref, shown);
}

/* ---- checks ---- */

/* A group governs every task that uses a member's name, so each name must have one copy in use. */
static int check_name(const struct adoption *a, const char *name, struct sw_error *err)
{
	const struct store *s = store_tx_get_store(a->tx);
	const Pb__VolumeGroup *g = copies_find_group(a->tx, name);
	sw_autofree char *shown = member_display_name(name), *kept = kept_name_of(a, name);
	struct copy_iter it = {0};
	size_t n_used = 0;

	for (const Pb__VolumeCopy *c; g == NULL && (c = copies_next(a->tx, name, &it)) != NULL;)
		n_used += !c->unchanged && copy_firmest_hold(a->tx, c) == HOLD_HARD;
	if (n_used > 1)
		return sw_fail(
			err, SW_EPRECOND,
			"tasks use different data as %s on several nodes: give each a volume of "
			"its own",
			shown);
	if (has_kept(a, name) && volumes_check_kept_is_free(a->tx, kept, a->target->id, err) != 0)
		return err->code;
	return g != NULL ? volumes_check_is_steady(s, g, err)
				   ?: volumes_check_tasks_can_stop(a->tx, g, err)
			 : 0;
}

/* Returns the node of the data that tasks use under the name, unless that is the target's host. */
static const Pb__Node *find_other_home(const struct adoption *a, const char *name)
{
	const struct store *s = store_tx_get_store(a->tx);
	const Pb__VolumeCopy *c = find_record(a->tx, name);

	if (c == NULL || c->node_id == a->target->id || is_same_host(s, c->node_id, a->target))
		return NULL;
	return store_node(s, c->node_id);
}

static void describe_name(const struct adoption *a, const char *name, struct sw_buf *b)
{
	const char *target = a->target->description->hostname;
	const Pb__Node *replaced = find_other_home(a, name) ?: has_kept(a, name) ? a->target : NULL;
	const Pb__VolumeGroup *g = copies_find_group(a->tx, name);
	sw_autofree char *shown = member_display_name(name);

	if (has_kept(a, name))
		sw_buf_addf(b, "%s%s on %s becomes %s.", shown, a->kept_suffix, target, shown);
	else
		sw_buf_addf(b, "The tasks will use %s as it is on %s.", shown, target);
	if (replaced != NULL && !held_data_is_missing(replaced, name))
		sw_buf_addf(b, " The current data on %s will be set aside as kept data.",
			    row_node_name(store_tx_get_store(a->tx), replaced->id));
	if (g != NULL && g->ahead_id != 0)
		sw_buf_addf(b, " The later writes on %s will be set aside as kept data.",
			    row_node_name(store_tx_get_store(a->tx), g->ahead_id));
	sw_buf_add_char(b, '\n');
}

/* The command names no project, so all of them are named. */
static void name_projects(const struct adoption *a, const char *name, struct sw_buf *b)
{
	const char *stack;

	msg_free(&project_describe_data(a->tx, name, &stack)->base);
	sw_autofree char *others =
		*stack != 0 ? restore_scope_name_others(a->tx, name, stack) : NULL;

	if (others != NULL)
		sw_buf_addf(b, "That affects the stack %s and %s.\n", stack, others);
}

/* Returns the entry that has made the kept data, or NULL. */
static const Pb__DataChange *find_maker(const struct adoption *a, const char *name)
{
	sw_autofree char *kept = kept_name_of(a, name);
	const Pb__VolumeCopy *c = copies_find(a->tx, kept, a->target->id);

	return c != NULL ? undo_log_find_maker(store_tx_get_store(a->tx), c) : NULL;
}

static char **list_pieces(const Pb__DataChange *e)
{
	char **names = NULL;

	for (size_t i = 0; i < e->n_pieces; i++)
		names = sw_strv_add(names, e->pieces[i]->name);
	return names;
}

static char *describe_whole_way_back(const struct store *s, const Pb__DataChange *maker,
				     const char *project)
{
	sw_autofree char *undo = maker != NULL ? undo_view_advise_undo(s, maker) : NULL;

	if (undo != NULL)
		return sw_asprintf("To put back all that was replaced with it: %s", undo);
	return sw_asprintf("\"swarmctl stack data %s\" lists what else was kept", project);
}

/* A restore or a promotion has replaced a project's data at once, but this puts back only one group. */
static void warn_of_other_instant(const struct adoption *a, Pb__VolumeReply *reply)
{
	const Pb__VolumeGroup *g = copies_find_group(a->tx, a->name);

	if (g == NULL || !has_kept(a, a->name))
		return;
	const Pb__DataChange *maker = find_maker(a, a->name);
	bool has_joint_standby = *group_policy(g)->standby_project != 0;

	if (maker != NULL && *maker->project == 0)
		maker = NULL;
	if (!has_joint_standby && maker == NULL)
		return;
	const char *project = has_joint_standby ? g->policy->standby_project : maker->project;
	sw_autostrv char **names =
		has_joint_standby ? project_list_data(a->tx, project) : list_pieces(maker);
	sw_auto(sw_buf) struct sw_buf others = SW_BUF_INIT(65536);

	for (size_t i = 0; i < sw_strv_len(names); i++) {
		sw_autofree char *shown = member_display_name(names[i]);

		if (!sw_strv_has(a->names, names[i]) || !goes_along(a, names[i]))
			sw_buf_addf(&others, "%s%s", others.len > 0 ? ", " : "", shown);
	}
	if (others.len == 0)
		return;
	sw_autofree char *way_back =
		describe_whole_way_back(store_tx_get_store(a->tx), maker, project);

	msg_add(&reply->warnings, &reply->n_warnings,
		sw_asprintf(
			"the rest of %s's data stays as it is now (%s), so the two may not match, "
			"like a row whose file is missing. %s",
			project, sw_buf_str(&others), way_back));
}

/* Adds the question, and a warning for each thing that stays behind. */
static void describe(const struct adoption *a, Pb__VolumeReply *reply)
{
	const struct store *s = store_tx_get_store(a->tx);
	const char *target = a->target->description->hostname;
	struct sw_buf b = SW_BUF_INIT(65536);

	for (char **name = a->names; name != NULL && *name != NULL; name++) {
		sw_autofree char *shown = member_display_name(*name),
				 *move = tie_command("move", *name);
		const Pb__Node *home = find_other_home(a, *name);

		if (goes_along(a, *name)) {
			describe_name(a, *name, &b);
			name_projects(a, *name, &b);
		} else if (home != NULL) {
			msg_add(&reply->warnings, &reply->n_warnings,
				sw_asprintf("%s has no %s, which stays on %s. The tasks will wait "
					    "until "
					    "you run: %s %s",
					    target, shown, row_node_name(s, home->id), move,
					    target));
		}
	}
	for (char **name = a->other_names; name != NULL && *name != NULL; name++) {
		sw_autofree char *shown = member_display_name(*name);
		const Pb__Node *home = find_other_home(a, *name);

		if (home != NULL && !held_data_has_files(held_data_find(a->target, *name)))
			msg_add(&reply->warnings, &reply->n_warnings,
				sw_asprintf("the tasks will start without their %s %s, which stays "
					    "on %s",
					    tie_noun(*name), shown, row_node_name(s, home->id)));
	}
	warn_of_other_instant(a, reply);
	sw_buf_addf(&b, "Switch to the data on %s?", target);
	reply->question = sw_buf_take(&b);
}

/* ---- the records ---- */

/* Leaves one record of the name, on the node, with the users of the one that tasks went by. */
static const Pb__VolumeCopy *put_record(struct store_tx *tx, const char *name, uint64_t node_id)
{
	const Pb__VolumeCopy *old = find_record(tx, name);
	sw_automsg Pb__VolumeCopy *saved = old != NULL ? msg_clone_of(Pb__VolumeCopy, old) : NULL;
	Pb__VolumeCopy *c;

	while ((old = copies_next(tx, name, &(struct copy_iter){0})) != NULL)
		store_tx_remove(tx, PB__KIND__KIND_VOLUME_COPY, old->id);
	c = copies_record_unused(tx, name, node_id);
	if (saved != NULL) {
		c->last_used_ms = saved->last_used_ms;
		msg_set_str(&c->last_user, saved->last_user);
		for (size_t i = 0; i < saved->n_users; i++)
			msg_add(&c->users, &c->n_users, msg_clone(&saved->users[i]->base));
	}
	return c;
}

/* No node can put such data aside, so only the records change. Returns true if any has. */
static bool move_other_records(const struct adoption *a)
{
	bool has_moved = false;

	for (char **name = a->other_names; name != NULL && *name != NULL; name++) {
		const Pb__VolumeCopy *c = find_record(a->tx, *name);

		if ((c == NULL ||
		     !is_same_host(store_tx_get_store(a->tx), c->node_id, a->target)) &&
		    !held_data_has_files(held_data_find(a->target, *name)))
			continue;
		put_record(a->tx, *name, a->target->id);
		has_moved = true;
	}
	return has_moved;
}

/* Returns a group of exactly the names that go along. Its primary is where the records led. */
static Pb__VolumeGroup *form_group(const struct adoption *a, char *const *names)
{
	const Pb__VolumeCopy *first = find_record(a->tx, *names);
	sw_automsg Pb__VolumeGroup *old = first != NULL ? row_load(a->tx, first->group_id) : NULL;
	sw_auto(gathering) struct gathering x = {.node_id = a->target->id};

	if (first != NULL &&
	    (old != NULL || store_tx_get(a->tx, PB__KIND__KIND_NODE, first->node_id)))
		x.node_id = first->node_id;
	if (old != NULL) {
		sw_autofree bool *stays = sw_new_n(bool, old->n_members);

		for (size_t i = 0; i < old->n_members; i++)
			stays[i] = sw_strv_has(names, old->members[i]->name) ||
				   member_contains(old->members[i]->name, *names);
		members_split(a->tx, old, stays);
		row_save(a->tx, old);
	}
	for (char *const *name = names; *name != NULL; name++) {
		const Pb__VolumeCopy *c = find_record(a->tx, *name);

		if (c == NULL || old == NULL || c->group_id != old->id)
			c = put_record(a->tx, *name, x.node_id);
		msg_add(&x.copies, &x.n_copies, (void *)c);
	}
	return row_load(a->tx, members_unite(a->tx, &x));
}

static void aim_at_kept(const struct adoption *a, Pb__VolumeGroup *g, Pb__GroupMember *m)
{
	sw_autofree char *kept = kept_name_of(a, m->name);
	const Pb__VolumeCopy *c = copies_find(a->tx, kept, a->target->id);
	const Pb__DataChange *maker = find_maker(a, m->name);
	uint64_t series = 0;

	for (size_t i = 0; maker != NULL && i < maker->n_pieces; i++)
		if (sw_streq(maker->pieces[i]->kept, kept))
			series = maker->pieces[i]->series;
	row_aim_member(a->tx, g, m, kept, series);
	if (maker != NULL)
		joint_restore_bring_migrations(g->operation, maker->migrated);
	/* If the kept data was moved here, it has a group, which would miss it. */
	if (c != NULL && c->group_id != 0)
		store_tx_remove(a->tx, PB__KIND__KIND_VOLUME_COPY, c->id);
}

static int begin(const struct adoption *a, char *const *names, Pb__VolumeReply *reply,
		 struct sw_error *err)
{
	sw_autofree uint64_t *home_ids = sw_new_n(uint64_t, sw_strv_len(names));
	sw_automsg Pb__VolumeGroup *g = NULL;
	size_t n_homes = 0;
	int rc;

	for (char *const *name = names; *name != NULL; name++) {
		const Pb__Node *home = find_other_home(a, *name);

		if (home != NULL)
			home_ids[n_homes++] = home->id;
	}
	g = form_group(a, names);
	if ((rc = volumes_check_tasks_can_stop(a->tx, g, err)) != 0)
		return rc;
	for (char *const *name = names; *name != NULL; name++)
		claims_set_forgotten(a->tx, a->target->id, *name, false);
	volumes_begin_operation(a->tx, g, PB__GROUP_STATE__GROUP_PROMOTING, a->target->id, reply);
	g->operation->is_adoption = true;
	g->operation->displaced_ids = take_ptr(&home_ids);
	g->operation->n_displaced_ids = n_homes;
	for (size_t i = 0; i < g->n_members; i++)
		if (sw_strv_has(names, g->members[i]->name) && has_kept(a, g->members[i]->name))
			aim_at_kept(a, g, g->members[i]);
	row_save(a->tx, g);
	reply->group_id = g->id;
	return 0;
}

int volumes_adopt(struct store_tx *tx, const struct sched *sched, const Pb__VolumeAdoptRequest *r,
		  Pb__VolumeReply *reply, struct sw_error *err)
{
	sw_autofree char *name = member_parse_name(r->volume), *kept = member_parse_name(r->kept);
	sw_auto(adoption) struct adoption a = {tx, sched, name, sw_skip_prefix(kept, name) ?: "",
					       r->alone};
	sw_autostrv char **names = NULL;
	int rc;

	if (*kept != 0 && a.kept_suffix != member_kept_suffix(kept))
		return sw_fail(err, SW_EINVAL, "--from %.200s: expected %.200s.kept-NUMBER",
			       r->kept, r->volume);
	if ((rc = find_target(&a, r->node, err)) != 0)
		return rc;
	find_names(&a);
	if (sw_strv_has(a.names, name))
		names = sw_strv_add(names, name);
	else if (*kept != 0)
		return sw_fail(err, SW_EPRECOND, "only a volume or a directory can be put back");
	for (char **other = a.names; other != NULL && *other != NULL; other++)
		if (goes_along(&a, *other))
			add_name(&names, *other);
	for (char **each = names; rc == 0 && each != NULL && *each != NULL; each++)
		rc = check_name(&a, *each, err);
	if (rc != 0)
		return sw_wrap(err, "can't adopt %s", r->volume);
	reply->node_id = a.target->id;
	if (r->confirmed_node_id != a.target->id) {
		describe(&a, reply);
		return 0;
	}
	if (!move_other_records(&a) && names == NULL)
		return sw_fail(err, SW_ENOTFOUND, "no task keeps data in %s", r->volume);
	return names != NULL ? begin(&a, names, reply, err) : 0;
}
