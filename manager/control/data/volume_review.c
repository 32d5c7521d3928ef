/*
 * Works out what a deploy does to backups and standbys. A key covers a whole group, so this looks at
 * the services that go together, before and after the deploy.
 */
#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"
#include "manager/control/internal.h"
#include "manager/data/companion_pool.h"
#include "manager/data/copies.h"
#include "manager/data/review.h"
#include "manager/volumes/backup/backup_gaps.h"
#include "manager/volumes/backup/left_out.h"
#include "manager/volumes/backup/memory_data.h"
#include "manager/volumes/backup/project_data.h"
#include "proto/data/data_mark.h"
#include "proto/msg_merge.h"
#include "proto/standby/sync_state.h"

/* The services as `tx` has them, and the policies of the stack that is being deployed. */
struct view {
	const struct store_tx *tx;
	const Pb__Stack *stack;
	struct companion_pool pool;
	struct ordered_map covers; /* (service, 0) -> its struct cover, once that is known */
	struct sw_strmap users;    /* a mount's source -> the first stored service that has it */
	struct ordered_map gaps;   /* the hashes of the names of what the backups lack so far */
	struct data_review *review;
};

static void view_fini(struct view *v)
{
	struct ordered_map_iter it = ordered_map_begin(&v->covers);

	for (void *c; (c = ordered_map_next(&it)) != NULL;)
		free(c);
	ordered_map_fini(&v->covers);
	ordered_map_fini(&v->gaps);
	companion_pool_fini(&v->pool);
	sw_strmap_fini(&v->users, NULL);
}

/* The keys that apply to one service's data. */
struct cover {
	const Pb__VolumePolicy *backup, *standby, *sync;
	const Pb__VolumePolicy *rival; /* has another x-backup than `backup` */
};

static void add_policy(struct cover *c, const Pb__VolumePolicy *p)
{
	if (p->sync_size != 0 && c->sync == NULL)
		c->sync = p;
	if ((p->standby_every_ms != 0 || p->sync_size != 0) && c->standby == NULL)
		c->standby = p;
	if (p->backup != NULL && c->backup == NULL)
		c->backup = p;
	else if (p->backup != NULL && !msg_equal(&p->backup->base, &c->backup->backup->base))
		c->rival = p;
}

/* A stack's policies are sorted by source. Returns the first that does not come before this one. */
static size_t seek_policy(const Pb__Stack *stack, const char *source)
{
	size_t low = 0, high = stack->n_volume_policies;

	while (low < high) {
		size_t middle = (low + high) / 2;

		if (strcmp(stack->volume_policies[middle]->source, source) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static void add_policies_of(struct cover *c, const struct view *v, const Pb__Service *s)
{
	const Pb__Stack *stack = v->stack;

	if (s->stack_id != stack->id)
		stack = store_tx_get(v->tx, PB__KIND__KIND_STACK, s->stack_id);
	for (size_t i = 0; stack != NULL && i < s->spec->task->container->n_mounts; i++) {
		const char *source = s->spec->task->container->mounts[i]->source;

		for (size_t k = seek_policy(stack, source);
		     k < stack->n_volume_policies &&
		     sw_streq(stack->volume_policies[k]->source, source);
		     k++)
			if (!stack->volume_policies[k]->is_default)
				add_policy(c, stack->volume_policies[k]);
	}
}

/* Services that go together have one cover, so it is worked out for the first and kept for all. */
static struct cover find_cover(struct view *v, const Pb__Service *s)
{
	const struct cover *known = ordered_map_get(&v->covers, ordered_map_id_key(s->id));
	struct cover c = {0};

	if (known != NULL)
		return *known;
	sw_auto(companions) struct companions all = companion_pool_find(&v->pool, s);

	for (size_t i = 0; i < all.n; i++)
		if (!all.members[i].service->one_off)
			add_policies_of(&c, v, all.members[i].service);
	const Pb__VolumePolicy *defaults = members_default_policy(v->stack);

	if (c.backup == NULL && defaults != NULL && defaults->backup != NULL)
		c.backup = defaults;
	if (c.standby == NULL && defaults != NULL && defaults->standby_every_ms != 0)
		c.standby = defaults;
	for (size_t i = 0; i < all.n; i++)
		free(ordered_map_set(&v->covers, ordered_map_id_key(all.members[i].service->id),
				     sw_memdup(&c, sizeof c)));
	return c;
}

static void find_users(struct view *v)
{
	struct store_iter it = {0};

	for (const Pb__Service *s; (s = store_next_stack_service(store_tx_get_store(v->tx),
								 v->stack->id, &it)) != NULL;) {
		const Pb__ContainerSpec *c = s->spec->task->container;

		for (size_t i = 0; !s->one_off && i < c->n_mounts; i++)
			if (!sw_strmap_has(&v->users, c->mounts[i]->source))
				sw_strmap_set(&v->users, c->mounts[i]->source, (void *)s);
	}
}

static const char *describe_keys(bool has_backup, bool has_standby)
{
	if (has_backup && has_standby)
		return "backups and standby";
	return has_backup ? "backups" : "standby";
}

/* Services that go together come to the same conclusions, which are reported once. */
static void add_once(char ***lines, size_t *n, char *owned_text)
{
	sw_autofree char *text = owned_text;

	for (size_t i = 0; i < *n; i++)
		if (sw_streq((*lines)[i], text))
			return;
	msg_add_str(lines, n, text);
}

static void add_warning(Pb__StackApplyReply *reply, char *owned_text)
{
	add_once(&reply->warnings, &reply->n_warnings, owned_text);
}

static void warn_about_left_out(const struct view *v, const Pb__Service *s, const struct cover *c,
				Pb__StackApplyReply *reply)
{
	sw_auto(sw_buf) struct sw_buf list = SW_BUF_INIT(LEFT_OUT_MAX_BYTES);
	const Pb__VolumePolicy *p = c->backup ?: c->standby;
	sw_autofree char *name = NULL;

	if (p == NULL)
		return;
	name = member_display_name(p->is_default ? "the project" : p->source);
	left_out_add_service(v->tx, s, /* is_forecast */ true, &list);
	if (list.len > 0)
		add_warning(reply, sw_asprintf("the %s of %s will leave out %s: " LEFT_OUT_ADVICE,
					       describe_keys(c->backup != NULL, c->standby != NULL),
					       name, sw_buf_str(&list)));
	if (list.len > 0 && c->sync != NULL)
		add_warning(reply, sw_asprintf("%s will not fail over to its standby "
					       "once a task has written to data that is left out",
					       name));
}

static const char *name_missing_key(const struct cover *old, bool ends_backups)
{
	if (ends_backups)
		return "x-backup or x-swarm-backup";
	return old->standby->is_default ? "x-swarm-standby" : "x-standby";
}

static void add_risk(struct view *before, const char *data, char *owned_text, const char *key)
{
	review_add_omission(
		before->review,
		(struct risk){PB__RISK_KIND__RISK_LOST_PROTECTION, "", data,
			      sw_hash_str(owned_text), owned_text,
			      sw_asprintf("to keep that, deploy a file that has %s", key)});
}

/* Call this for a source that no service had before. Returns true if it has added a risk. */
static bool judge_new_source(struct view *before, const Pb__Service *s, const struct cover *c,
			     const char *source)
{
	const Pb__Service *former = store_tx_get(before->tx, PB__KIND__KIND_SERVICE, s->id);

	if (former == NULL)
		return false;
	struct cover old = find_cover(before, former);
	sw_autofree char *name = member_display_name(source);
	bool ends_backups = old.backup != NULL && c->backup == NULL,
	     ends_standby = old.standby != NULL && c->standby == NULL;

	if (!ends_backups && !ends_standby)
		return false;
	add_risk(before, source,
		 sw_asprintf("the data of %s had %s, but %s, which it now mounts, has none",
			     s->spec->name, ends_backups ? "backups" : "a standby", name),
		 name_missing_key(&old, ends_backups));
	return true;
}

/*
 * A volume that no service mounts any more keeps its last policy, so only those in use count. `reply`
 * is NULL for a change that is no deploy.
 */
static void judge_endings(struct view *before, const Pb__Service *s, const struct cover *c,
			  Pb__StackApplyReply *reply)
{
	sw_auto(ties) struct ties ties = ties_of_slot(s, 1);
	bool has_named_new_source = false;

	for (const struct tie *tie = ties.items; tie != NULL && tie < ties.items + ties.n; tie++) {
		const char *source;
		const Pb__Service *user;

		if (tie->mount_index == SIZE_MAX || tie->hold == HOLD_NONE ||
		    !member_name_is_valid(tie->name))
			continue;
		source = s->spec->task->container->mounts[tie->mount_index]->source;
		user = sw_strmap_get(&before->users, source);
		if (user == NULL && !has_named_new_source)
			has_named_new_source = judge_new_source(before, s, c, source);
		if (user == NULL)
			continue;
		struct cover old = find_cover(before, user);
		sw_autofree char *name = member_display_name(source);
		bool ends_backups = old.backup != NULL && c->backup == NULL,
		     ends_standby = old.standby != NULL && c->standby == NULL;

		if (reply != NULL && old.sync != NULL && c->sync == NULL)
			add_once(&reply->notes, &reply->n_notes,
				 sw_asprintf("%s goes back to one disk, with no automatic "
					     "failover. Its tasks restart once",
					     name));
		if (!ends_backups && !ends_standby)
			continue;
		add_risk(before, source,
			 sw_asprintf("this ends the %s of %s",
				     describe_keys(ends_backups, ends_standby), name),
			 name_missing_key(&old, ends_backups));
	}
}

static void note_new_sync(const Pb__Stack *old, const Pb__VolumePolicy *p,
			  Pb__StackApplyReply *reply)
{
	sw_autofree char *name = member_display_name(p->source);
	uint64_t old_size = stack_sync_size(old, p->source);

	if (p->sync_size > old_size)
		add_once(
			&reply->notes, &reply->n_notes,
			sw_asprintf(
				"%s is on one disk until \"swarmctl volume ls\" says \"in sync\"%s",
				name,
				old_size == 0 ? ". If it exists already, its tasks restart once"
					      : ", because it grows"));
}

/* ---- what no backup can hold ---- */

enum { REMEMBERED_GAPS_MAX = 500 };

static void note_gap(struct view *v, uint64_t hash)
{
	ordered_map_set(&v->gaps, ordered_map_id_key(hash), v);
}

/* Returns the names of what the backups of the view's stored services lack. The caller frees them. */
static char **list_gaps(struct view *v)
{
	struct store_iter it = {0};
	char **names = NULL;

	for (const Pb__Service *s; (s = store_next_stack_service(store_tx_get_store(v->tx),
								 v->stack->id, &it)) != NULL;) {
		if (s->one_off || find_cover(v, s).backup == NULL)
			continue;
		sw_auto(backup_gaps) struct backup_gaps gaps =
			backup_gaps_of_service(v->tx, v->stack, s);

		for (size_t i = 0; i < gaps.n; i++)
			names = sw_strv_add(names, gaps.items[i].name);
		/* A spec of release 0.6 does not say whether such a volume had x-cache or x-shared. */
		for (size_t i = 0; i < s->spec->task->container->n_mounts; i++) {
			const Pb__Mount *m = s->spec->task->container->mounts[i];
			sw_autofree char *name = backup_gaps_name_volume(s, m);

			if (m->type == PB__MOUNT_TYPE__MOUNT_VOLUME && m->cache &&
			    !data_mark_is_disposable(s->spec, m))
				names = sw_strv_add(names, name);
		}
	}
	return names;
}

/* After `down`, the project's record stands in for the services. */
static void find_known_gaps(struct view *before, const char *stack)
{
	const Pb__Project *record = (const Pb__Project *)store_find_by_name(
		store_tx_get_store(before->tx), PB__KIND__KIND_PROJECT, stack);
	const Pb__Stack *old = before->stack;
	sw_autostrv char **names =
		old != NULL && old->n_volume_policies > 0 ? list_gaps(before) : NULL;

	for (char **name = names; name != NULL && *name != NULL; name++)
		note_gap(before, sw_hash_str(*name));
	if (record == NULL || record->last_deploy == NULL ||
	    (old != NULL && !old->removing && !old->is_incomplete))
		return;
	for (size_t i = 0; i < record->last_deploy->n_backup_gaps; i++)
		note_gap(before, record->last_deploy->backup_gaps[i]);
}

void ctl_remember_backup_gaps(const struct store *store, const Pb__Stack *stack,
			      Pb__LastDeploy *last)
{
	if (stack->n_volume_policies == 0)
		return;
	struct store_tx *unchanged = store_tx_new(store, 0);
	struct view v = {unchanged, stack, .pool.tx = unchanged};
	sw_autostrv char **names = list_gaps(&v);
	size_t n = sw_strv_len(names);

	last->n_backup_gaps = n < REMEMBERED_GAPS_MAX ? n : REMEMBERED_GAPS_MAX;
	last->backup_gaps = sw_new_n(uint64_t, last->n_backup_gaps + 1);
	for (size_t i = 0; i < last->n_backup_gaps; i++)
		last->backup_gaps[i] = sw_hash_str(names[i]);
	view_fini(&v);
	store_tx_free(unchanged);
}

/* Returns true if the service's backups have a gap that is new, and so a risk. */
static bool judge_gaps(struct view *before, const struct view *after, const Pb__Service *s,
		       const struct cover *c)
{
	bool has_risk = false;

	if (c->backup == NULL)
		return false;
	sw_auto(backup_gaps) struct backup_gaps gaps =
		backup_gaps_of_service(after->tx, after->stack, s);

	for (size_t i = 0; i < gaps.n; i++) {
		struct backup_gap *gap = &gaps.items[i];

		if (ordered_map_has(&before->gaps, ordered_map_id_key(sw_hash_str(gap->name))))
			continue;
		review_add_omission(before->review,
				    (struct risk){PB__RISK_KIND__RISK_PARTIAL_BACKUP, s->spec->name,
						  gap->name, 0, take_ptr(&gap->text),
						  take_ptr(&gap->advice)});
		has_risk = true;
	}
	return has_risk;
}

/* A deploy of some services may give backups to all. */
static void judge_gaps_of_others(struct view *before, struct view *after)
{
	struct store_iter it = {0};

	for (const Pb__Service *s;
	     (s = project_next_service(after->tx, after->stack, &it)) != NULL;) {
		const struct cover c = find_cover(after, s);

		(void)judge_gaps(before, after, s, &c);
	}
}

/* A synchronous disk is mounted in the place of each member, which must therefore be a directory. */
static int check_single_files(const struct view *after, const Pb__Service *s, const struct cover *c,
			      struct sw_error *err)
{
	const Pb__ContainerSpec *container = s->spec->task->container;

	for (size_t i = 0; c->sync != NULL && i < container->n_mounts; i++) {
		const Pb__Mount *m = container->mounts[i];

		if (m->project == NULL || !m->project->is_file)
			continue;
		const Pb__VolumeGroup *g = copies_find_group(after->tx, m->source);
		const Pb__GroupMember *member = g != NULL ? group_find_member(g, m->source) : NULL;

		if (sw_streq(c->sync->source, m->source) ||
		    (member != NULL && sw_streq(member->name, m->source)))
			return sw_fail(
				err, SW_EINVAL,
				"a synchronous standby can't hold the single file at %.200s of "
				"%s: mount its directory",
				m->target, s->spec->name);
	}
	return 0;
}

/* ---- a change ---- */

static int review_service(struct view *before, struct view *after, const Pb__Service *s,
			  Pb__StackApplyReply *reply, struct sw_error *err)
{
	struct cover c = find_cover(after, s);

	/* A way back has the keys of two versions, of which the first applies. */
	if (c.rival != NULL && !before->review->goes_back) {
		sw_autofree char *first = member_display_name(c.backup->source),
				 *second = member_display_name(c.rival->source);

		return sw_fail(err, SW_EINVAL,
			       "%.150s and %.150s are used together, so they are backed up as one, "
			       "but their x-backup keys differ: keep one, which covers both",
			       first, second);
	}
	if (check_single_files(after, s, &c, err) != 0)
		return err->code;
	if (!judge_gaps(before, after, s, &c))
		warn_about_left_out(after, s, &c, reply);
	if (before->stack != NULL && before->stack->n_volume_policies > 0)
		judge_endings(before, s, &c, reply);
	return 0;
}

static void warn_about_scattered_data(const struct sw_strmap *sources, const Pb__ServiceSpec *s,
				      const Pb__VolumePolicy *defaults, Pb__StackApplyReply *reply)
{
	const char *key = defaults->backup != NULL ? "x-swarm-backup" : "x-swarm-standby";

	for (size_t i = 0; i < s->task->container->n_mounts; i++) {
		sw_autofree char *text =
			ctl_describe_scattered_data(sources, s, s->task->container->mounts[i]);

		if (text != NULL)
			add_warning(reply, sw_asprintf("%s %s", key, text));
	}
}

static bool changes_mounts(const struct store *store, const Pb__Service *s)
{
	const Pb__Service *old = store_service(store, s->id);

	if (old == NULL)
		return false;
	const Pb__ContainerSpec *was = old->spec->task->container, *is = s->spec->task->container;

	return !msg_lists_equal_unordered((ProtobufCMessage *const *)was->mounts, was->n_mounts,
					  (ProtobufCMessage *const *)is->mounts, is->n_mounts);
}

void ctl_review_service_protection(struct data_review *review, const Pb__Service *s)
{
	const struct store *store = store_tx_get_store(review->tx);
	const Pb__Stack *stack = store_stack(store, s->stack_id);

	struct unsaved_memory memory;

	if (stack == NULL || stack->n_volume_policies == 0 ||
	    !(changes_mounts(store, s) || memory_data_find_unsaved(s, &memory)))
		return;
	struct store_tx *unchanged = store_tx_new(store, store_tx_now(review->tx));
	struct view before = {unchanged, stack, .pool.tx = unchanged, .review = review};
	struct view after = {review->tx, stack, .pool.tx = review->tx};
	struct store_iter it = {0};

	find_users(&before);
	find_known_gaps(&before, stack->name);
	/* The service may have been the link between another's data and a key. */
	for (const Pb__Service *old;
	     (old = store_next_stack_service(store, stack->id, &it)) != NULL;) {
		const Pb__Service *next = store_tx_get(review->tx, PB__KIND__KIND_SERVICE, old->id);

		if (next == NULL || next->removing || next->one_off)
			continue;
		const struct cover c = find_cover(&after, next);

		(void)judge_gaps(&before, &after, next, &c);
		judge_endings(&before, next, &c, /* reply */ NULL);
	}
	view_fini(&before);
	view_fini(&after);
	store_tx_free(unchanged);
}

int ctl_review_volume_policies(struct data_review *review, const Pb__StackSpec *spec,
			       uint64_t stack_id, Pb__StackApplyReply *reply, struct sw_error *err)
{
	struct store_tx *tx = review->tx;
	const struct store *store = store_tx_get_store(tx);
	const Pb__Stack *old = (const Pb__Stack *)store_get(store, PB__KIND__KIND_STACK, stack_id);
	sw_automsg Pb__Stack *stack = NULL;
	struct store_tx *unchanged;
	int rc = 0;

	if (spec->n_volume_policies == 0 && (old == NULL || old->n_volume_policies == 0))
		return 0;
	stack = old != NULL ? msg_clone_of(Pb__Stack, old) : msg_new(&pb__stack__descriptor);
	stack->id = stack_id;
	ctl_put_volume_policies(tx, spec, stack);
	unchanged = store_tx_new(store, store_tx_now(tx));
	struct view before = {unchanged, old, .pool.tx = unchanged, .review = review};
	struct view after = {tx, stack, .pool.tx = tx};
	struct sw_strmap sources = ctl_index_sources(spec);

	if (old != NULL)
		find_users(&before);
	find_known_gaps(&before, spec->name);
	for (size_t i = 0; rc == 0 && i < spec->n_services; i++) {
		uint64_t id;

		if (members_default_policy(stack) != NULL)
			warn_about_scattered_data(&sources, spec->services[i],
						  members_default_policy(stack), reply);
		if (ctl_find_by_name(tx, PB__KIND__KIND_SERVICE, spec->services[i]->name, &id) == 0)
			rc = review_service(&before, &after,
					    store_tx_get(tx, PB__KIND__KIND_SERVICE, id), reply,
					    err);
	}
	if (rc == 0 && old != NULL && !old->removing)
		judge_gaps_of_others(&before, &after);
	sw_strmap_fini(&sources, free);
	view_fini(&before);
	view_fini(&after);
	store_tx_free(unchanged);
	for (size_t i = 0; i < stack->n_volume_policies; i++)
		note_new_sync(old, stack->volume_policies[i], reply);
	return rc ?: ctl_review_sync_disks(tx, spec, old, stack, reply, err);
}
