/*
 * Finds a task's home: the node that holds the task's named local volumes, and on which the task
 * must therefore run.
 *
 * The home is chosen by the first of these rules that applies:
 * 1. If the task's slot (replica number) has used the volume before, the task returns to the node
 *    where the slot last used it.
 * 2. If another service in the same stack uses the volume, the task is placed on that service's
 *    node, so that all tasks that share a volume stay together.
 * 3. If no service uses the volume now, the task is placed on the node where the volume was last
 *    used.
 * 4. Otherwise the task may run on any node, and starts with an empty volume.
 *
 * If the chosen node can't take the task, the task waits. Starting it elsewhere would be
 * dangerous: a database with an empty volume looks healthy even though its data is missing. The
 * exception is a node that the service's placement constraints exclude: in that case, the task is
 * placed elsewhere.
 */
#include "base/clock.h"
#include "base/date.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/sched/internal.h"
#include "proto/local_data.h"
#include "proto/msg.h"
#include "proto/task_state.h"

/* ---- recording where the data is ---- */

/*
 * A VolumeCopy is the record of one volume on one node. Its "users" are the slots that use the
 * volume there. This function returns the record's ID, which is never 0.
 */
static uint64_t volume_copy_id(const char *name, uint64_t node_id)
{
	sw_autofree char *key = sw_asprintf("%s %llx", name, (unsigned long long)node_id);

	return sw_hash_str(key) | 1;
}

/* Returns the slot's index in c->users, or c->n_users if the slot does not use this copy. */
static size_t find_slot_in_users(const Pb__VolumeCopy *c, uint64_t service_id, uint32_t slot)
{
	size_t i = 0;

	while (i < c->n_users &&
	       (c->users[i]->service_id != service_id || c->users[i]->slot != slot))
		i++;
	return i;
}

static void drop_user(struct store_tx *tx, uint64_t copy_id, const Pb__Task *t)
{
	/* Read the record through `tx`, because an earlier call may have reordered its users. */
	const Pb__VolumeCopy *c = store_tx_get(tx, PB__KIND__KIND_VOLUME_COPY, copy_id);
	Pb__VolumeCopy *edited;
	size_t i;

	if (c == NULL)
		return;
	i = find_slot_in_users(c, t->service_id, t->slot);
	if (i == c->n_users)
		return;
	edited = store_tx_edit(tx, PB__KIND__KIND_VOLUME_COPY, copy_id);
	msg_free(&edited->users[i]->base);
	edited->users[i] = edited->users[--edited->n_users];
}

static void drop_user_on_other_nodes(struct store_tx *tx, const char *volume, const Pb__Task *t)
{
	struct store_iter it = {0}, tx_it = {0};
	const struct store_object *object;
	uint64_t id;

	for (const Pb__VolumeCopy *c;
	     (c = store_next_volume_copy(store_tx_get_store(tx), volume, &it)) != NULL;)
		if (c->node_id != t->node_id)
			drop_user(tx, c->id, t);
	/* The store does not yet have the copies that this transaction has created. */
	while (store_tx_next_changed_object(tx, PB__KIND__KIND_VOLUME_COPY, &tx_it, &id, &object)) {
		const Pb__VolumeCopy *c = (const Pb__VolumeCopy *)object;

		if (c != NULL && c->node_id != t->node_id && sw_streq(c->name, volume))
			drop_user(tx, id, t);
	}
}

static void add_user(struct store_tx *tx, const char *volume, const Pb__Service *s,
		     const Pb__Task *t)
{
	uint64_t id = volume_copy_id(volume, t->node_id);
	sw_autofree char *slot_name = sw_asprintf("%s.%u", s->spec->name, t->slot);
	Pb__VolumeCopy *c;

	if (store_tx_get(tx, PB__KIND__KIND_VOLUME_COPY, id) != NULL) {
		c = store_tx_edit(tx, PB__KIND__KIND_VOLUME_COPY, id);
	} else {
		c = sw_new(Pb__VolumeCopy);
		pb__volume_copy__init(c);
		c->id = id;
		c->node_id = t->node_id;
		msg_set_str(&c->name, volume);
		store_tx_create(tx, PB__KIND__KIND_VOLUME_COPY, c);
	}
	c->last_used_ms = store_tx_now(tx);
	msg_set_str(&c->last_user, slot_name);
	if (find_slot_in_users(c, t->service_id, t->slot) == c->n_users) {
		Pb__VolumeUser *u = sw_new(Pb__VolumeUser);

		pb__volume_user__init(u);
		u->service_id = t->service_id;
		u->slot = t->slot;
		msg_add(&c->users, &c->n_users, u);
	}
}

/*
 * Whether a newer task in the same slot has already started. If so, the newer task's node has the
 * data. This can happen when a node was unreachable for a while and only now reports that `t` has
 * started.
 */
static bool is_superseded(const struct store_tx *tx, const Pb__Task *t)
{
	struct store_iter it = {0};

	for (const Pb__Task *stored;
	     (stored = store_next_service_task(store_tx_get_store(tx), t->service_id, &it)) !=
	     NULL;) {
		const Pb__Task *newer_task =
			stored->slot == t->slot && stored->created_ms > t->created_ms
				? store_tx_get(tx, PB__KIND__KIND_TASK, stored->id)
				: NULL;

		if (newer_task != NULL &&
		    (newer_task->running_ms != 0 || task_state_info(newer_task->state)->started))
			return true;
	}
	return false;
}

void sched_record_volume_locations(struct store_tx *tx, const Pb__Task *t)
{
	const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, t->service_id);
	const Pb__Revision *r = store_tx_get(tx, PB__KIND__KIND_REVISION, t->revision_id);
	char **names = s != NULL && r != NULL ? task_get_local_volumes(s, r->task, t) : NULL;
	bool superseded = names != NULL && is_superseded(tx, t);

	for (char **name = names; !superseded && name != NULL && *name != NULL; name++) {
		drop_user_on_other_nodes(tx, *name, t);
		add_user(tx, *name, s, t);
	}
	sw_strv_free(names);
}

/* ---- finding a task's home node ---- */

/*
 * How strongly a task is tied to a node, weakest first. The values correspond to rules 4, 3, 2 and
 * 1 at the top of this file.
 */
enum affinity { AFFINITY_NONE, AFFINITY_UNUSED_COPY, AFFINITY_SHARED_COPY, AFFINITY_OWN_COPY };

struct home_search {
	const struct sched *sched;
	const struct store_tx *tx;
	const Pb__Service *service;
	const Pb__Task *task;
	Pb__Task *const *placed; /* tasks placed in the current transaction */
	size_t n_placed;
	/* the best candidate so far */
	enum affinity affinity;
	int64_t last_used_ms; /* when the volume was last used there */
	struct home_node *best;
};

/*
 * Makes the node the best candidate if it has a stronger affinity. In a tie, the node that used the
 * volume most recently wins.
 */
static void consider_node(struct home_search *search, enum affinity affinity, uint64_t node_id,
			  int64_t last_used_ms, const char *volume)
{
	if (store_node(search->sched->store, node_id) == NULL || affinity < search->affinity ||
	    (affinity == search->affinity && last_used_ms <= search->last_used_ms))
		return;
	search->affinity = affinity;
	search->last_used_ms = last_used_ms;
	search->best->node_id = node_id;
	free(search->best->volume);
	search->best->volume = sw_strdup(volume);
}

static bool copy_is_in_use(const struct home_search *search, const Pb__VolumeCopy *c)
{
	for (size_t i = 0; i < c->n_users; i++)
		if (store_service(search->sched->store, c->users[i]->service_id) != NULL)
			return true;
	return false;
}

static void consider_copy(struct home_search *search, const Pb__VolumeCopy *c, const char *volume)
{
	if (c == NULL || !sw_streq(c->name, volume))
		return;
	if (find_slot_in_users(c, search->task->service_id, search->task->slot) < c->n_users)
		consider_node(search, AFFINITY_OWN_COPY, c->node_id, c->last_used_ms, volume);
	else if (!copy_is_in_use(search, c))
		consider_node(search, AFFINITY_UNUSED_COPY, c->node_id, c->last_used_ms, volume);
}

/*
 * Considers every copy of the volume, including those that the current transaction creates. The new
 * copies matter if a task ends right after starting, because its replacement may be placed in the
 * same transaction that records the start.
 */
static void consider_copies(struct home_search *search, const char *volume)
{
	struct store_iter it = {0}, tx_it = {0};
	const struct store_object *object;
	uint64_t id;

	for (const Pb__VolumeCopy *c;
	     (c = store_next_volume_copy(search->sched->store, volume, &it)) != NULL;)
		consider_copy(search,
			      search->tx != NULL
				      ? store_tx_get(search->tx, PB__KIND__KIND_VOLUME_COPY, c->id)
				      : c,
			      volume);
	while (search->tx != NULL &&
	       store_tx_next_changed_object(search->tx, PB__KIND__KIND_VOLUME_COPY, &tx_it, &id,
					    &object))
		consider_copy(search, (const Pb__VolumeCopy *)object, volume);
}

static const Pb__Service *lookup_service(const struct home_search *search, uint64_t id)
{
	return search->tx != NULL ? store_tx_get(search->tx, PB__KIND__KIND_SERVICE, id)
				  : store_service(search->sched->store, id);
}

static const Pb__Revision *lookup_revision(const struct home_search *search, uint64_t id)
{
	return search->tx != NULL ? store_tx_get(search->tx, PB__KIND__KIND_REVISION, id)
				  : store_revision(search->sched->store, id);
}

/*
 * Whether another service in the stack also uses the volume. If so, all tasks that use the volume
 * should run on one node. Always returns false if the task's own service limits its replicas per
 * node, because it may then need several nodes.
 */
static bool volume_is_shared(const struct home_search *search, const char *volume)
{
	const Pb__Placement *p = search->service->spec->task->placement;
	struct store_iter it = {0};
	bool found = false;

	if (p != NULL && p->max_replicas_per_node != 0)
		return false;
	for (const Pb__Service *s;
	     !found && (s = store_next_stack_service(search->sched->store,
						     search->service->stack_id, &it)) != NULL;) {
		char **names = s->id != search->service->id
				       ? task_get_local_volumes(s, s->spec->task, search->task)
				       : NULL;

		found = sw_strv_has(names, volume);
		sw_strv_free(names);
	}
	return found;
}

/* Considers the node of `other_task` if that task is live and uses the volume. */
static void consider_task(struct home_search *search, const Pb__Task *other_task,
			  const char *volume, bool shared)
{
	const Pb__Service *s = lookup_service(search, other_task->service_id);
	const Pb__Revision *r = lookup_revision(search, other_task->revision_id);
	char **names;

	if (s == NULL || r == NULL ||
	    (other_task->service_id == search->task->service_id && !shared) ||
	    other_task->node_id == 0 || s->stack_id != search->service->stack_id ||
	    !task_counts_as_replica(other_task))
		return;
	names = task_get_local_volumes(s, r->task, other_task);
	if (sw_strv_has(names, volume))
		consider_node(search, AFFINITY_SHARED_COPY, other_task->node_id,
			      other_task->created_ms, volume);
	sw_strv_free(names);
}

static void consider_stack(struct home_search *search, const char *volume)
{
	struct store_iter service_it = {0};
	bool shared = volume_is_shared(search, volume);

	for (size_t i = 0; i < search->n_placed; i++)
		consider_task(search, search->placed[i], volume, shared);
	for (const Pb__Service *s;
	     (s = store_next_stack_service(search->sched->store, search->service->stack_id,
					   &service_it)) != NULL;) {
		struct store_iter task_it = {0};

		if (!spec_uses_local_volumes(s->spec->task))
			continue;
		for (const Pb__Task *other_task;
		     (other_task = store_next_service_task(search->sched->store, s->id,
							   &task_it)) != NULL;)
			consider_task(search, other_task, volume, shared);
	}
}

/* `g` supplies the task's service and the revision of the spec that the task runs. */
bool sched_find_home_node(const struct sched *s, const struct store_tx *tx,
			  const struct task_group *g, const Pb__Task *t, Pb__Task *const *placed,
			  size_t n_placed, struct home_node *ret)
{
	struct home_search search = {.sched = s,
				     .tx = tx,
				     .service = g->service,
				     .task = t,
				     .placed = placed,
				     .n_placed = n_placed,
				     .affinity = AFFINITY_NONE,
				     .best = ret};
	sw_autostrv char **names = NULL;

	*ret = (struct home_node){0};
	if (g->service != NULL && g->revision != NULL)
		names = task_get_local_volumes(g->service, g->revision->task, t);
	for (char **name = names; name != NULL && *name != NULL; name++) {
		consider_copies(&search, *name);
		if (g->service->stack_id != 0 && search.affinity < AFFINITY_OWN_COPY)
			consider_stack(&search, *name);
	}
	return ret->node_id != 0;
}

bool sched_must_colocate(const struct sched *s, const struct store_tx *tx,
			 const struct task_group *g, const Pb__Task *t)
{
	struct home_search search = {.sched = s, .tx = tx, .service = g->service, .task = t};
	sw_autostrv char **names = NULL;
	bool found = false;

	if (g->service != NULL && g->revision != NULL && g->service->stack_id != 0)
		names = task_get_local_volumes(g->service, g->revision->task, t);
	for (char **name = names; !found && name != NULL && *name != NULL; name++)
		found = volume_is_shared(&search, *name);
	return found;
}

static const char *hostname_of(const struct node_info *n)
{
	return n->node->description != NULL ? n->node->description->hostname : "an unnamed node";
}

char *sched_stranded_data_warning(const struct sched *s, const struct store_tx *tx,
				  uint64_t service_id)
{
	const Pb__Service *service = store_tx_get(tx, PB__KIND__KIND_SERVICE, service_id);
	Pb__Task t = PB__TASK__INIT;
	struct task_group g;
	char *warning = NULL;

	if (!spec_uses_local_volumes(service->spec->task))
		return NULL;
	t.service_id = service->id;
	t.revision_id = service->revision_id;
	task_group_init(&g, s, tx, &t);
	for (t.slot = 1; warning == NULL && t.slot <= service->spec->replicas; t.slot++) {
		struct home_node home;
		const struct node_info *n = sched_find_home_node(s, tx, &g, &t, NULL, 0, &home)
						    ? node_info_get(s, home.node_id)
						    : NULL;

		if (n != NULL && is_excluded_by_constraints(s, &g, n))
			warning = sw_asprintf(
				"service %s: the placement constraints exclude %s, which holds "
				"volume \"%s\", so the service will start elsewhere with "
				"an empty volume",
				service->spec->name, hostname_of(n), home.volume);
		free(home.volume);
	}
	task_group_fini(&g);
	return warning;
}

/* Describes the node's problem, as in "has been down since 2026-12-17 14:02 UTC". */
static char *describe_node_problem(const struct node_info *n, int failed_filter_index)
{
	struct sw_date d = sw_date_from_unix(n->node->state_ms / 1000);
	const char *reason = sched_filters[failed_filter_index].reason;

	if (n->node->state != PB__NODE_STATE__NODE_READY)
		return sw_asprintf("has been down since %04lld-%02d-%02d %02d:%02d UTC",
				   (long long)d.year, d.month, d.day, d.hour, d.minute);
	if (n->node->spec->availability != PB__AVAILABILITY__ACTIVE)
		return sw_asprintf("is %s and does not accept tasks",
				   n->node->spec->availability == PB__AVAILABILITY__DRAIN
					   ? "drained"
					   : "paused");
	/* A reason may end in " %s", a placeholder for a number of nodes. Omit that part. */
	return sw_asprintf("can't take the task: %.*s",
			   (int)(strlen(reason) - strlen(strstr(reason, " %s") ?: "")), reason);
}

char *sched_explain_wait_for_home_node(const struct sched *s, const struct home_node *h,
				       int failed_filter_index)
{
	const struct node_info *n = node_info_get(s, h->node_id);
	sw_autofree char *problem = describe_node_problem(n, failed_filter_index);

	return sw_asprintf("its volume \"%s\" is on %s, which %s. To start with an empty volume "
			   "elsewhere, run: swarmctl volume forget %s",
			   h->volume, hostname_of(n), problem, h->volume);
}
