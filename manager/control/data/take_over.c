#include "manager/control/data/take_over.h"

#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "manager/control/internal.h"
#include "manager/data/claims.h"
#include "manager/data/copies.h"
#include "manager/volumes/carry/carry.h"
#include "manager/volumes/carry/mounters.h"
#include "manager/volumes/row.h"
#include "proto/data/project_mount.h"
#include "proto/msg.h"

static const Pb__Project *find_project(const struct store_tx *tx, const char *stack)
{
	const struct store_object *o =
		store_find_by_name(store_tx_get_store(tx), PB__KIND__KIND_PROJECT, stack);

	return o != NULL ? store_tx_get(tx, PB__KIND__KIND_PROJECT, o->id) : NULL;
}

/* ---- redirecting ---- */

/*
 * Returns the stack's copy of a host path, or NULL. For an absolute path the copy's own record says
 * so, and therefore a restore on another cluster has the same effect.
 */
static char *find_copy_of(const struct store_tx *tx, const char *stack, const char *host_path)
{
	const Pb__Project *project = find_project(tx, stack);
	sw_autofree char *path = sw_path_clean(host_path), *outer = sw_strdup(path);

	if (!tie_is_host_path(path))
		return NULL;
	for (size_t i = 0; project != NULL && i < project->n_sources; i++) {
		const Pb__ProjectSource *source = project->sources[i];

		if (*source->taken_from != 0 && member_contains(source->taken_from, path)) {
			sw_autofree char *place = project_source_path(stack, source->name);

			if (copies_next(tx, place, &(struct copy_iter){0}) != NULL)
				return sw_asprintf("%s%s", place,
						   path + strlen(source->taken_from));
		}
	}
	for (; *outer != 0; *strrchr(outer, '/') = 0) {
		sw_autofree char *place = project_source_path(stack, outer);

		if (copies_next(tx, place, &(struct copy_iter){0}) != NULL)
			return project_source_path(stack, path);
	}
	return NULL;
}

void take_over_redirect(const struct store_tx *tx, const char *stack, const Pb__ServiceSpec *spec)
{
	const Pb__ContainerSpec *c = spec->task != NULL ? spec->task->container : NULL;

	if (stack == NULL || c == NULL || spec->mode == PB__SERVICE_MODE__GLOBAL ||
	    spec->mode == PB__SERVICE_MODE__GLOBAL_JOB)
		return;
	for (size_t i = 0; i < c->n_mounts; i++) {
		Pb__Mount *m = c->mounts[i];
		sw_autofree char *place = NULL;

		if (m->type != PB__MOUNT_TYPE__MOUNT_BIND || m->project != NULL || m->cache ||
		    (place = find_copy_of(tx, stack, m->source)) == NULL)
			continue;
		msg_set_str(&m->source, place);
		m->create_host_path = true;
		m->project = msg_new(&pb__project_mount__descriptor);
		m->project->shared = true;
	}
}

void take_over_redirect_stack(const struct store_tx *tx, const Pb__StackSpec *spec)
{
	for (size_t i = 0; i < spec->n_services; i++)
		take_over_redirect(tx, spec->name, spec->services[i]);
	for (size_t i = 0; i < spec->n_volume_policies; i++) {
		sw_autofree char *place =
			find_copy_of(tx, spec->name, spec->volume_policies[i]->source);

		if (place != NULL)
			msg_set_str(&spec->volume_policies[i]->source, place);
	}
}

/* ---- the request ---- */

static int find_used_copy(const struct store_tx *tx, const char *name, const Pb__VolumeCopy **ret,
			  struct sw_error *err)
{
	const struct store *s = store_tx_get_store(tx);
	struct copy_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = copies_next(tx, name, &it)) != NULL;) {
		if (copy_firmest_hold(tx, c) == HOLD_NONE)
			continue;
		if (*ret != NULL)
			return sw_fail(err, SW_EPRECOND,
				       "tasks have different data in %.200s on %s and on %s", name,
				       row_node_name(s, (*ret)->node_id),
				       row_node_name(s, c->node_id));
		*ret = c;
	}
	if (*ret == NULL)
		return sw_fail(err, SW_ENOTFOUND,
			       "no service keeps data in %.200s (\"swarmctl stack data STACK\" "
			       "lists the names)",
			       name);
	return 0;
}

/* Returns NULL unless a stack's service has the path in a plain bind mount. */
static const Pb__Stack *find_stack(const struct store *store, const Pb__VolumeCopy *c)
{
	for (size_t i = 0; i < c->n_users; i++) {
		const Pb__Service *s = store_service(store, c->users[i]->service_id);

		for (size_t k = 0; s != NULL && !s->removing && s->stack_id != 0 &&
				   k < s->spec->task->container->n_mounts;
		     k++)
			if (sw_path_equal(s->spec->task->container->mounts[k]->source, c->name))
				return (const Pb__Stack *)store_get(store, PB__KIND__KIND_STACK,
								    s->stack_id);
	}
	return NULL;
}

/* A writer of a directory around the path would go on with the original. */
static int check_is_outermost(const struct store_tx *tx, const Pb__VolumeCopy *c,
			      struct sw_error *err)
{
	sw_autofree char *path = sw_strdup(c->name);

	for (char *slash; (slash = strrchr(path, '/')) != NULL;) {
		*slash = 0;
		const Pb__VolumeCopy *outer = copies_find(tx, path, c->node_id);

		if (outer != NULL && copy_firmest_hold(tx, outer) != HOLD_NONE)
			return sw_fail(err, SW_EPRECOND,
				       "%.150s is a part of %.150s, which %s writes to: copy that "
				       "path instead",
				       c->name, path, outer->last_user);
	}
	return 0;
}

/* Call this once the stack's own mounts lead to the copy. */
static int check_nobody_stays(const struct store_tx *tx, const Pb__VolumeCopy *c,
			      struct sw_error *err)
{
	sw_autofree char *names = mounters_name(tx, c);

	if (names == NULL)
		return 0;
	return sw_fail(err, SW_EPRECOND,
		       "%.120s would continue to use the original of %.120s, and see no new files: "
		       "only the stack's own services follow the copy, and no global ones. Remove "
		       "those mounts first, or add --force",
		       names, c->name);
}

/* Makes find_copy_of lead to `place`, if the project names the host path by a relative one. */
static void mark_sources(struct store_tx *tx, const char *stack, const char *host_path,
			 const char *place)
{
	sw_autofree char *absolute_place = project_source_path(stack, host_path);
	const Pb__Project *old = find_project(tx, stack);

	if (old == NULL || sw_streq(place, absolute_place))
		return;
	Pb__Project *project = store_tx_edit(tx, PB__KIND__KIND_PROJECT, old->id);

	for (size_t i = 0; i < project->n_sources; i++) {
		Pb__ProjectSource *source = project->sources[i];
		sw_autofree char *path = sw_path_clean(source->host_path);

		if (source->kind != PB__PROJECT_SOURCE_KIND__SOURCE_HOST ||
		    !member_contains(host_path, path))
			continue;
		source->kind = PB__PROJECT_SOURCE_KIND__SOURCE_DATA;
		source->node_id = 0;
		msg_set_str(&source->taken_from, path);
		msg_set_str(&source->host_path, "");
	}
}

static void update_service(struct control *c, struct store_tx *tx, const char *stack,
			   const Pb__Service *old)
{
	sw_automsg Pb__ServiceSpec *spec = msg_clone_of(Pb__ServiceSpec, old->spec);
	Pb__Service *s;
	int change;

	take_over_redirect(tx, stack, spec);
	if (old->removing || old->one_off || msg_equal(&spec->base, &old->spec->base))
		return;
	ctl_put_service(c, tx, take_ptr(&spec), old->stack_id, &change);
	/* A rollback of this update would return to the original, and miss the later writes. */
	s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, old->id);
	msg_free((ProtobufCMessage *)take_ptr(&s->prev_spec));
	s->prev_revision_id = 0;
}

static void update_stack(struct control *c, struct store_tx *tx, const Pb__Stack *stack)
{
	struct store_iter it = {0};

	for (const Pb__Service *s;
	     (s = store_next_stack_service(c->env.store, stack->id, &it)) != NULL;)
		update_service(c, tx, stack->name, s);
}

/* Returns true if the service mounts a host path whose copy is being adopted. */
static bool mark_adopted_copies(struct store_tx *tx, const char *stack, const Pb__Service *s)
{
	sw_auto(ties) struct ties ties = ties_of_slot(s, 1);
	bool has_any = false;

	for (size_t i = 0; i < ties.n; i++) {
		const char *path = ties.items[i].name;
		sw_autofree char *place = claims_name_after_take_over(tx, stack, path);
		const Pb__VolumeGroup *g = copies_find_group(tx, place);

		if (tie_is_host_path(path) && g != NULL &&
		    store_tx_changes_object(tx, PB__KIND__KIND_VOLUME_GROUP, g->id)) {
			mark_sources(tx, stack, path, place);
			has_any = true;
		}
	}
	return has_any;
}

void take_over_resume(struct control *c, struct store_tx *tx)
{
	struct store_iter stacks = {0};

	for (const Pb__Stack *stack;
	     (stack = (const Pb__Stack *)store_next(c->env.store, PB__KIND__KIND_STACK, &stacks)) !=
	     NULL;) {
		struct store_iter it = {0};
		bool has_any = false;

		for (const Pb__Service *s;
		     (s = store_next_stack_service(c->env.store, stack->id, &it)) != NULL;)
			has_any |= mark_adopted_copies(tx, stack->name, s);
		if (has_any)
			update_stack(c, tx, stack);
	}
}

/* The command may have been interrupted, and then its repetition follows what it had begun. */
static bool describe_earlier_take_over(const struct store_tx *tx, const char *host_path,
				       Pb__VolumeReply *reply)
{
	const struct store *s = store_tx_get_store(tx);
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_STACK, &it)) != NULL;) {
		sw_autofree char *place = find_copy_of(tx, ((const Pb__Stack *)o)->name, host_path);

		if (place == NULL)
			continue;
		const Pb__VolumeGroup *g = copies_find_group(tx, place);

		reply->name = member_display_name(place);
		reply->stack_id = o->id;
		reply->group_id = g != NULL ? g->id : 0;
		return true;
	}
	return false;
}

int ctl_tx_for_volume_take_over(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
				ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__VolumeTakeOverRequest *r = (const Pb__VolumeTakeOverRequest *)m;
	sw_autofree char *name = member_parse_name(r->name), *place = NULL;
	Pb__VolumeReply *started = (Pb__VolumeReply *)reply;
	const Pb__VolumeCopy *copy = NULL;
	const Pb__Stack *stack;
	int rc = find_used_copy(tx, name, &copy, err);

	if (rc == SW_ENOTFOUND && describe_earlier_take_over(tx, name, started))
		return 0;
	/* Once a project's folder has been taken over, its name means the stack's own copy. */
	bool is_own_folder = sw_path_is_within(name, PROJECTS_DIR) &&
			     copies_next(tx, name, &(struct copy_iter){0}) != NULL;

	if (is_own_folder)
		return 0;
	if (rc != 0 || copy == NULL)
		return rc;
	if (!tie_is_host_path(name)) {
		((Pb__VolumeCopy *)store_tx_edit(tx, PB__KIND__KIND_VOLUME_COPY, copy->id))
			->joins_on_request = false;
		return 0;
	}
	if ((stack = find_stack(c->env.store, copy)) == NULL)
		return sw_fail(err, SW_EPRECOND,
			       "no stack has %.200s in a plain bind mount: in a stack, mount a "
			       "named volume instead, and deploy with --carry-data",
			       name);
	if ((rc = check_is_outermost(tx, copy, err)) != 0)
		return rc;
	place = claims_name_after_take_over(tx, stack->name, name);
	if (copies_find(tx, place, copy->node_id) == NULL)
		copies_record_unused(tx, place, copy->node_id);
	mark_sources(tx, stack->name, name, place);
	update_stack(c, tx, stack);
	rc = carry_begin(tx, &(struct carry){copy, .own_path = "", .to = place}, &started->group_id,
			 err);
	if (rc == 0 && !r->force)
		rc = check_nobody_stays(tx, copy, err);
	mounters_warn(tx, copy, &started->warnings, &started->n_warnings);
	started->name = member_display_name(place);
	started->stack_id = stack->id;
	store_tx_remove(tx, PB__KIND__KIND_VOLUME_COPY, copy->id);
	return rc;
}
