#include "manager/volumes/backup/project_data.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/places.h"
#include "manager/volumes/requests.h"
#include "proto/data/held_data.h"
#include "proto/data/project_mount.h"
#include "proto/image_name.h"

enum { SLOTS_MAX = 1000 };

const Pb__Stack *project_find_deployed(const struct store_tx *tx, const char *stack)
{
	const Pb__Stack *found = store_tx_find_by_name(tx, PB__KIND__KIND_STACK, stack);

	return found != NULL && !found->removing ? found : NULL;
}

const Pb__Service *project_next_service(const struct store_tx *tx, const Pb__Stack *stack,
					struct store_iter *it)
{
	const Pb__Service *s;

	while (stack != NULL &&
	       (s = store_next_stack_service(store_tx_get_store(tx), stack->id, it)) != NULL) {
		s = store_tx_get(tx, PB__KIND__KIND_SERVICE, s->id);
		if (s != NULL && !s->one_off && !s->removing)
			return s;
	}
	return NULL;
}

/* ---- listing ---- */

uint32_t project_count_slots(const Pb__Service *s)
{
	if (s->spec->replicas > SLOTS_MAX)
		return SLOTS_MAX;
	return s->spec->replicas > 0 ? (uint32_t)s->spec->replicas : 1;
}

/* A directory inside another goes by the name of its group's member. */
static void add_data(const struct store_tx *tx, const Pb__VolumeCopy *c, char ***names)
{
	const Pb__VolumeGroup *g = copies_find_group(tx, c->name);
	const Pb__GroupMember *m = g != NULL ? group_find_member(g, c->name) : NULL;
	const char *name = m != NULL ? m->name : c->name;

	if (m != NULL ? m->origin == PB__ORIGIN__ORIGIN_NONE : members_why_not(tx, c) != NULL)
		return;
	if (!sw_strv_has(*names, name))
		*names = sw_strv_add(*names, name);
}

static void add_data_of_slot(const struct store_tx *tx, const Pb__Service *s, uint32_t slot,
			     char ***names)
{
	sw_auto(ties) struct ties ties = ties_of_slot(s, slot);

	for (size_t i = 0; i < ties.n; i++) {
		struct copy_iter it = {0};

		if (ties.items[i].hold == HOLD_NONE)
			continue;
		for (const Pb__VolumeCopy *c;
		     (c = copies_next(tx, ties.items[i].name, &it)) != NULL;)
			add_data(tx, c, names);
	}
}

static const Pb__DataPlace *find_former_place(const Pb__VolumeCopy *c, const char *stack)
{
	for (size_t i = 0; c->hidden_from == NULL && i < c->n_former_places; i++)
		if (sw_streq(c->former_places[i]->stack, stack))
			return c->former_places[i];
	return NULL;
}

char **project_list_data(const struct store_tx *tx, const char *stack)
{
	const Pb__Stack *deployed = project_find_deployed(tx, stack);
	const struct store_object *o;
	struct store_iter it = {0};
	char **names = NULL;

	for (const Pb__Service *s; (s = project_next_service(tx, deployed, &it)) != NULL;)
		for (uint32_t slot = 1; slot <= project_count_slots(s); slot++)
			add_data_of_slot(tx, s, slot, &names);
	while (deployed == NULL &&
	       (o = store_next(store_tx_get_store(tx), PB__KIND__KIND_VOLUME_COPY, &it)) != NULL) {
		const Pb__VolumeCopy *c = store_tx_get(tx, PB__KIND__KIND_VOLUME_COPY, o->id);

		if (c != NULL && find_former_place(c, stack) != NULL)
			add_data(tx, c, &names);
	}
	return names;
}

void project_add_data_of(const struct store_tx *tx, const Pb__Service *s, char ***names)
{
	for (uint32_t slot = 1; slot <= project_count_slots(s); slot++)
		add_data_of_slot(tx, s, slot, names);
}

static bool service_mounts(const Pb__Service *s, const char *name)
{
	for (uint32_t slot = 1; slot <= project_count_slots(s); slot++) {
		sw_auto(ties) struct ties ties = ties_of_slot(s, slot);

		for (size_t i = 0; i < ties.n; i++)
			if (member_contains(name, ties.items[i].name))
				return true;
	}
	return false;
}

bool project_mounts(const struct store_tx *tx, const Pb__Stack *stack, const char *name)
{
	struct store_iter it = {0};

	for (const Pb__Service *s; (s = project_next_service(tx, stack, &it)) != NULL;)
		if (service_mounts(s, name))
			return true;
	return false;
}

static bool is_other_version(const char *image, const char *saved)
{
	sw_autofree char *a = image_full_name(image), *b = image_full_name(saved);
	const char *tag = strrchr(a, ':');

	return !sw_streq(image, saved) && tag != NULL && strncmp(a, b, (size_t)(tag - a) + 1) == 0;
}

/* A backup names one of the data's services, but `service update` may have changed another. */
static char *find_updated_image(const struct store_tx *tx, const Pb__Stack *stack, const char *name,
				const Pb__BackupItem *saved)
{
	for (size_t i = 0; stack != NULL && *saved->image != 0 && i < stack->n_departed; i++) {
		const Pb__Service *s =
			store_tx_find_by_name(tx, PB__KIND__KIND_SERVICE, stack->departed[i]);
		sw_autofree char *image =
			s != NULL && service_mounts(s, name) ? service_image_line(s->spec) : NULL;

		if (image != NULL && is_other_version(image, saved->image))
			return take_ptr(&image);
	}
	return NULL;
}

char *project_find_image_for(const struct store_tx *tx, const Pb__Stack *stack, const char *name,
			     const Pb__BackupItem *saved)
{
	struct store_iter it = {0};
	char *found = find_updated_image(tx, stack, name, saved);

	if (found != NULL)
		return found;
	for (const Pb__Service *s; (s = project_next_service(tx, stack, &it)) != NULL;) {
		if (!service_mounts(s, name))
			continue;
		sw_autofree char *image = service_image_line(s->spec);

		if (sw_streq(s->spec->name, saved->service)) {
			free(found);
			return take_ptr(&image);
		}
		/* The service may have been renamed. */
		if (found == NULL || sw_streq(image, saved->image)) {
			free(found);
			found = take_ptr(&image);
		}
	}
	return found ?: sw_strdup("");
}

/* ---- places ---- */

char *project_find_data_at(const struct store_tx *tx, const Pb__BackupItem *item)
{
	const Pb__Service *s = store_tx_find_by_name(tx, PB__KIND__KIND_SERVICE, item->service);

	if (s == NULL || s->removing || item->slot == 0)
		return NULL;
	sw_auto(ties) struct ties ties = ties_of_slot(s, item->slot);

	for (size_t i = 0; i < ties.n; i++) {
		const struct tie *tie = &ties.items[i];
		bool is_there = tie->target != NULL && sw_streq(tie->target, item->path);

		if (is_there && tie->hold != HOLD_NONE && member_name_is_valid(tie->name))
			return sw_strdup(tie->name);
	}
	return NULL;
}

void project_set_place(Pb__BackupItem *item, const Pb__Service *s, uint32_t slot, const char *path)
{
	sw_autofree char *image = service_image_line(s->spec);

	msg_set_str(&item->service, s->spec->name);
	msg_set_str(&item->image, image);
	item->slot = slot;
	msg_set_str(&item->path, path);
}

/* Returns the name of the user's stack, or NULL if the user no longer mounts the copy. */
static const char *take_place_of_user(const struct store_tx *tx, const Pb__VolumeCopy *c,
				      const Pb__VolumeUser *user, Pb__BackupItem *item)
{
	const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, user->service_id);

	if (s == NULL || s->one_off)
		return NULL;
	sw_auto(ties) struct ties ties = ties_of_slot(s, user->slot);
	const struct tie *tie = ties_find(&ties, c->name);
	const Pb__Stack *stack = store_tx_get(tx, PB__KIND__KIND_STACK, s->stack_id);

	if (tie == NULL || tie->target == NULL)
		return NULL;
	project_set_place(item, s, user->slot, tie->target);
	return stack != NULL ? stack->name : "";
}

static const char *take_place(const struct store_tx *tx, const Pb__VolumeCopy *c,
			      Pb__BackupItem *item)
{
	for (size_t i = 0; i < c->n_users; i++) {
		const char *stack = take_place_of_user(tx, c, c->users[i], item);

		if (stack != NULL)
			return stack;
	}
	/* Other data has taken the place of what is hidden, and a restore must not confuse them. */
	if (c->hidden_from != NULL)
		msg_set_str(&item->image, c->hidden_from->image_line);
	if (c->n_former_places == 0 || c->hidden_from != NULL)
		return "";
	const Pb__DataPlace *place = c->former_places[0];

	msg_set_str(&item->service, place->service);
	msg_set_str(&item->image, place->image_line);
	item->slot = place->slot;
	msg_set_str(&item->path, place->target);
	return place->stack;
}

Pb__BackupItem *project_describe_data(const struct store_tx *tx, const char *name,
				      const char **ret_stack)
{
	const Pb__VolumeGroup *g = copies_find_group(tx, name);
	const Pb__VolumeCopy *c = g != NULL ? copies_find(tx, name, g->primary_id)
					    : copies_next(tx, name, &(struct copy_iter){0});
	Pb__BackupItem *item = msg_new(&pb__backup_item__descriptor);
	const Pb__GroupMember *m = g != NULL ? group_find_member(g, name) : NULL;
	const char *stack = "";

	msg_set_str(&item->name, name);
	for (size_t i = 0; m != NULL && i < m->n_formers; i++)
		msg_add(&item->formers, &item->n_formers, msg_clone(&m->formers[i]->base));
	if (c != NULL) {
		stack = take_place(tx, c, item);
		msg_set_str(&item->node, row_node_name(store_tx_get_store(tx), c->node_id));
	}
	if (ret_stack != NULL)
		*ret_stack = stack;
	return item;
}

/* Returns the stack of the item's service, or "". One that was renamed to `project` counts as that. */
static const char *find_writers_stack(const struct store_tx *tx, const char *project,
				      const Pb__BackupItem *item)
{
	const Pb__Service *s = store_tx_find_by_name(tx, PB__KIND__KIND_SERVICE, item->service);
	const Pb__Stack *stack =
		s != NULL ? store_tx_get(tx, PB__KIND__KIND_STACK, s->stack_id) : NULL;
	struct copy_iter it = {0};

	if (stack != NULL)
		return stack->name;
	for (const Pb__VolumeCopy *c; (c = copies_next(tx, item->name, &it)) != NULL;)
		for (size_t i = 0; i < c->n_former_places; i++) {
			const Pb__DataPlace *was = c->former_places[i];

			if (sw_streq(was->service, item->service))
				return sw_streq(was->later_stack, project) ? project : was->stack;
		}
	return "";
}

bool project_has_written(const struct store_tx *tx, const char *project, const Pb__BackupItem *item)
{
	/* A service that has left no record may have been the project's own, under an earlier name. */
	const char *stack = find_writers_stack(tx, project, item);
	bool is_of_neighbor = *project != 0 && *stack != 0 && !sw_streq(stack, project);

	return *item->image != 0 && !is_of_neighbor;
}

/* The service may have got another release just before its data is replaced. The caller frees the result. */
static char *find_writers_image(const struct store_tx *tx, const struct undo_log_change *change,
				const Pb__BackupItem *item)
{
	const Pb__StackGeneration *replaced = undo_log_find_replaced_release(tx, change);

	if (replaced == NULL)
		return sw_strdup(project_has_written(tx, change->project, item) ? item->image : "");
	for (size_t i = 0; i < replaced->spec->n_services; i++)
		if (sw_streq(replaced->spec->services[i]->name, item->service))
			return service_image_line(replaced->spec->services[i]);
	return sw_strdup("");
}

void project_record_replacement(struct store_tx *tx, struct undo_log_change change,
				const Pb__GroupMember *m, uint64_t node_id, uint64_t next_epoch)
{
	const Pb__Node *node = store_node(store_tx_get_store(tx), node_id);
	const char *stack;
	sw_automsg Pb__BackupItem *item = project_describe_data(tx, m->name, &stack);
	const char *in_projects = sw_skip_prefix(m->name, PROJECTS_DIR "/") ?: "";
	sw_autofree char *owner =
		*stack != 0 ? sw_strdup(stack) : sw_strndup(in_projects, strcspn(in_projects, "/"));
	Pb__ReplacedData piece = PB__REPLACED_DATA__INIT;

	if (*change.project == 0)
		change.project = owner;
	sw_autofree char *image_line = find_writers_image(tx, &change, item);

	piece.name = m->name;
	piece.node_id = node_id;
	piece.series = member_series(m);
	piece.image_line = image_line;
	piece.epoch = next_epoch;
	piece.lineage = m->lineage;
	piece.copied_ms = undo_log_find_copying_ms(tx, &change, m);
	bool has_no_files = held_data_of(node)->is_complete &&
			    !held_data_has_files(held_data_find(node, m->name));

	/* What a removed node had is lost already, and must not keep the other pieces from returning. */
	piece.was_empty = has_no_files || node == NULL;
	if (change.kind == PB__DATA_CHANGE_KIND__CHANGE_CARRY)
		piece.source = m->copy_from;
	undo_log_add(tx, &change, &piece);
}

/* ---- policies ---- */

Pb__BackupPolicy *project_find_own_backup(const struct store_tx *tx, const Pb__VolumeGroup *g,
					  const char *stack)
{
	sw_auto(gathering) struct gathering x = {0};

	/* The row may not have had its turn since the stack or the cluster's format has changed. */
	members_gather_group(tx, g, &x);
	const Pb__VolumePolicy *p = x.is_mounted ? x.policy : group_policy(g);

	if (p->backup == NULL || sw_streq(p->project, stack))
		return NULL;
	return msg_clone_of(Pb__BackupPolicy, p->backup);
}

char *project_release_of(const Pb__Stack *stack)
{
	if (stack == NULL)
		return sw_strdup("");
	return sw_hex(stack->digest.data, stack->digest.len, sw_alloc(2 * stack->digest.len + 1));
}

/* While the project is down, or has only x-backup keys, its groups know best. */
static const char *find_usual_target(const struct store_tx *tx, const char *stack)
{
	const Pb__VolumePolicy *p = members_default_policy(project_find_deployed(tx, stack));
	const char *other = "";

	if (p != NULL && p->backup != NULL)
		return p->backup->target;
	sw_autostrv char **names = project_list_data(tx, stack);

	for (size_t i = 0; i < sw_strv_len(names); i++) {
		const Pb__VolumeGroup *g = copies_find_group(tx, names[i]);

		if (g == NULL)
			continue;
		p = group_policy(g);
		if (p->backup != NULL && sw_streq(p->project, stack))
			return p->backup->target;
		if (*other == 0)
			other = p->backup != NULL ? p->backup->target : group_backup(g)->target;
	}
	return other;
}

int project_find_target(const struct store_tx *tx, const char *stack, const char *name,
			const Pb__BackupTarget **ret, struct sw_error *err)
{
	return volumes_find_target(tx, "", *name != 0 ? name : find_usual_target(tx, stack), ret,
				   err);
}
