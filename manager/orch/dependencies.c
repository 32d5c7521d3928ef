/*
 * Implements depends_on: a service gets no tasks until its dependencies are ready. Each dependency
 * has a condition (started, healthy or completed). The conditions need to be met only once: if a
 * dependency fails later, the service keeps running. See comeback.c for the order after a reboot.
 *
 * A deploy can ask for the conditions to be met again (control/deploy/redeploy.c). The service's old tasks
 * then keep running, and it gets no new ones. If a dependency fails meanwhile, the update is undone.
 * A deploy that starts stopped tasks waits in the same way.
 */
#include "manager/orch/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/store/completion.h"
#include "proto/condition/task.h"
#include "proto/condition/texts.h"
#include "proto/msg.h"

static struct ordered_map_key dependents_key(const char *dependency_name, uint64_t service_id)
{
	return ordered_map_pair_key(sw_hash_str(dependency_name), service_id);
}

/* During the update of its program, a service also depends on that program's migrations. */
static size_t count_dependencies(const Pb__Service *s)
{
	const Pb__JointUpdate *joint = service_joint_update(s);

	return s->spec->n_depends_on +
	       (joint != NULL && service_is_updating(s) ? joint->n_migrations : 0);
}

static const Pb__Dependency *nth_dependency(const Pb__Service *s, size_t i)
{
	size_t n_own = s->spec->n_depends_on;

	return i < n_own ? s->spec->depends_on[i] : s->joint_update->migrations[i - n_own];
}

static bool task_meets_condition(const Pb__Task *t, Pb__Condition c)
{
	if (task_is_stopped(t) || task_has_start_request(t))
		return false;
	switch (c) {
	case PB__CONDITION__SERVICE_COMPLETED:
		return t->state == PB__TASK_STATE__TASK_COMPLETE;
	case PB__CONDITION__SERVICE_HEALTHY:
		/* A task does not count as running until its health check has succeeded. */
		return task_is_serving(t);
	default:
		return t->state >= PB__TASK_STATE__TASK_STARTING &&
		       t->state <= PB__TASK_STATE__TASK_COMPLETE;
	}
}

static bool is_outdated(const struct service_view *v, const Pb__Service *s, const Pb__Task *t)
{
	const Pb__Revision *own = store_tx_get(v->tx, PB__KIND__KIND_REVISION, t->revision_id),
			   *current = store_tx_get(v->tx, PB__KIND__KIND_REVISION, s->revision_id);
	const Pb__Node *n = store_tx_get(v->tx, PB__KIND__KIND_NODE, t->node_id);

	if (own == NULL || current == NULL || own->id == current->id)
		return false;
	/* A change of placement alone replaces only the tasks whose node it rules out. */
	bool must_leave = n != NULL && task_counts_as_replica(t) &&
			  !v->orch->placement.task_may_stay(current->task, n);

	return revision_family_id(own) != revision_family_id(current) || must_leave;
}

/* Whether only the newest version of the dependency `s` can meet the condition. */
static bool needs_newest_version(const struct service_view *v, const Pb__Service *s,
				 const Pb__Dependency *d)
{
	return spec_updates_after(v->service->spec, d) && s->spec->schedule == NULL &&
	       !service_update_is_paused(s);
}

/*
 * Counts the service's slots (replicas) that have met the condition. Also counts its live tasks:
 * those that are meant to run and have not ended.
 */
static void count_satisfied_slots(const struct service_view *v, const Pb__Service *s,
				  const Pb__Dependency *d, uint64_t *ret_n_satisfied,
				  uint64_t *ret_n_live)
{
	bool only_newest = needs_newest_version(v, s, d);
	struct store_iter it = {0};
	sw_auto(ordered_map) struct ordered_map slots = {0}; /* a set: the values are dummies */

	*ret_n_live = 0;
	for (const Pb__Task *t;
	     (t = store_next_service_task(v->orch->store, s->id, &it)) != NULL;) {
		*ret_n_live += task_counts_as_replica(t);
		if (task_meets_condition(t, d->condition) && !(only_newest && is_outdated(v, s, t)))
			ordered_map_set(
				&slots,
				ordered_map_pair_key(t->slot, t->slot == 0 ? t->node_id : 0),
				v->orch);
	}
	*ret_n_satisfied = ordered_map_count(&slots);
}

/*
 * A job that has had a successful run meets every condition. Before that, a single task is enough
 * for "started" or "healthy".
 */
static bool job_meets_condition(const struct service_view *v, const Pb__Service *s,
				const Pb__Dependency *d)
{
	uint64_t n_satisfied, n_live;

	if (s->must_start && needs_newest_version(v, s, d)) /* another run is about to begin */
		return false;
	for (size_t i = 0; s->job != NULL && i < s->job->n_history; i++)
		if (s->job->history[i]->state == PB__JOB_STATE__JOB_SUCCEEDED &&
		    (s->job->history[i] == service_last_run(s) || !needs_newest_version(v, s, d)))
			return true;
	count_satisfied_slots(v, s, d, &n_satisfied, &n_live);
	return d->condition != PB__CONDITION__SERVICE_COMPLETED && n_satisfied > 0;
}

static bool is_condition_met(const struct service_view *v, const Pb__Service *s,
			     const Pb__Dependency *d)
{
	uint64_t n_satisfied, n_live;

	if (service_is_job(s))
		return job_meets_condition(v, s, d);
	count_satisfied_slots(v, s, d, &n_satisfied, &n_live);
	/* A dependency that merely lacks some replicas holds up no update. */
	if (v->n_tasks > 0 && n_satisfied > 0 && !service_is_updating(s) &&
	    d->condition != PB__CONDITION__SERVICE_COMPLETED)
		return true;
	if (service_is_global(s))
		return n_satisfied > 0 && n_satisfied >= n_live;
	return n_satisfied >= s->spec->replicas;
}

static const Pb__Service *find_service(const struct service_view *v, const char *name)
{
	const struct store_object *object =
		store_find_by_name(v->orch->store, PB__KIND__KIND_SERVICE, name);

	return object != NULL ? store_tx_get(v->tx, PB__KIND__KIND_SERVICE, object->id) : NULL;
}

/* Nothing will start it, so waiting would never end. A deploy that wants it has set `must_start`. */
static bool is_left_stopped(const struct service_view *v, const Pb__Service *s)
{
	uint64_t n_stopped = s->must_start ? 0 : store_count_stopped_slots(v->orch->store, s);

	/* To go on without a migration would put new code on old data. */
	return !service_is_job(s) && n_stopped > 0 && n_stopped >= s->spec->replicas;
}

/* Returns NULL if the condition is met, or else a description of what is still missing. */
static char *describe_unmet_condition(const struct service_view *v, const Pb__Dependency *d)
{
	static const char *const phrases[] = {"to be started", "to be healthy",
					      "to complete successfully"};
	const Pb__Service *s = find_service(v, d->service);

	if (s != NULL && (is_condition_met(v, s, d) || is_left_stopped(v, s)))
		return NULL;
	if (s == NULL)
		return sw_asprintf(SERVICE_WAITS_FOR "%s, which does not exist", d->service);
	return sw_asprintf(SERVICE_WAITS_FOR "%s %s", d->service,
			   phrases[(unsigned)d->condition % SW_COUNT(phrases)]);
}

static void set_watch(struct service_view *v, const char *name, bool watching)
{
	struct ordered_map_key key = dependents_key(name, v->service->id);

	if (watching)
		ordered_map_set(&v->orch->dependents, key, v->orch);
	else
		ordered_map_remove(&v->orch->dependents, key);
}

void dependencies_set_watch(struct service_view *v, bool watching)
{
	const Pb__ServiceSpec *s = v->service->spec;

	for (size_t i = 0; i < count_dependencies(v->service); i++)
		set_watch(v, nth_dependency(v->service, i)->service, watching);
	/* A sidecar always follows the tasks of its anchors. */
	for (size_t i = 0; s->task != NULL && i < s->task->n_anchors; i++)
		set_watch(v, s->task->anchors[i]->service, !v->service->removing);
}

/* ---- holding back an update ---- */

static bool is_update_held(const struct service_view *v)
{
	const Pb__Service *s = v->service;
	bool is_ordered = false;

	for (size_t i = 0; i < count_dependencies(s); i++)
		is_ordered |= spec_updates_after(s->spec, nth_dependency(s, i));
	if (service_is_job(s))
		return is_ordered && service_last_run(s) == NULL;
	return is_ordered && s->update != NULL &&
	       s->update->state == PB__UPDATE_STATE__UPDATE_RUNNING && s->prev_spec != NULL &&
	       s->prev_revision_id != 0;
}

/* Follows the chain of waiting services from `s` to the one that they all wait for. */
static const Pb__Service *find_root_blocker(const struct service_view *v, const Pb__Service *s)
{
	enum { CHAIN_MAX = 100 };

	for (int i = 0; s != NULL && *s->blocked_by != 0 && i < CHAIN_MAX; i++)
		s = find_service(v, s->blocked_by);
	return s;
}

static bool has_update_failed_since(const Pb__Service *s, int64_t since_ms)
{
	return s->update != NULL && s->update->started_ms >= since_ms &&
	       (service_update_is_paused(s) ||
		(s->update->automatic && s->update->state >= PB__UPDATE_STATE__ROLLBACK_RUNNING));
}

/* A migration often has its application's image, whose health check it never passes. */
static bool is_migrating(const Pb__Service *s, const Pb__Dependency *d, const Pb__Task *t)
{
	return (t->state == PB__TASK_STATE__TASK_RUNNING || task_awaits_health(t)) &&
	       t->restarts == 0 &&
	       (service_is_job(s) || d->condition == PB__CONDITION__SERVICE_COMPLETED);
}

/*
 * Returns why the held update must be undone, or NULL. `unmet` describes the unmet condition, if
 * any. There is no deadline while a migration or an import runs, because it may take hours.
 */
static char *find_reason_to_give_up(struct service_view *v, const Pb__Dependency *d,
				    const char *unmet)
{
	enum { RECHECK_MS = 1000 }; /* only direct dependencies are watched */
	const Pb__Service *s = find_root_blocker(v, find_service(v, d->service));
	int64_t since_ms = v->service->update->started_ms;
	struct store_iter it = {0};

	if (s != NULL &&
	    (has_update_failed_since(s, since_ms) || (unmet != NULL && service_run_has_failed(s))))
		return sw_asprintf("it depends on service %s, which %s", s->spec->name,
				   service_run_was_stopped(s) ? "was stopped" : "failed");
	if (unmet == NULL)
		return NULL;
	service_view_wake_at(v, (v->now_ms / RECHECK_MS + 1) * RECHECK_MS);
	for (const Pb__Task *t;
	     s != NULL && (t = store_next_service_task(v->orch->store, s->id, &it)) != NULL;)
		if (is_migrating(s, d, t) || task_may_be_loading(v->orch->store, s, t))
			return NULL;
	/* A change to the dependency, such as the end of its own wait, counts as progress. */
	if (s != NULL && s->updated_ms > since_ms)
		since_ms = s->updated_ms;
	return v->now_ms >= since_ms + update_progress_timeout_ms(v->service)
		       ? sw_asprintf("timed out %s", unmet)
		       : NULL;
}

bool dependencies_check_if_met(struct service_view *v)
{
	const Pb__ServiceSpec *s = v->service->spec;

	if (v->service->dependencies_met || count_dependencies(v->service) == 0 ||
	    (v->n_tasks > 0 && !is_update_held(v) && !v->service->must_start)) {
		dependencies_set_watch(v, false); /* comeback.c renews it while a task waits */
		return true;
	}
	for (size_t i = 0; i < count_dependencies(v->service); i++) {
		const Pb__Dependency *d = nth_dependency(v->service, i);
		bool is_removed_migration =
			i >= s->n_depends_on && find_service(v, d->service) == NULL;

		if (is_removed_migration || (v->n_tasks > 0 && !spec_updates_after(s, d)))
			continue;
		sw_autofree char *reason = describe_unmet_condition(v, d);
		sw_autofree char *failure =
			v->n_tasks > 0 && !service_is_job(v->service) && is_update_held(v)
				? find_reason_to_give_up(v, d, reason)
				: NULL;

		if (failure != NULL) {
			dependencies_set_watch(v, false);
			program_return_others(v);
			update_roll_back(v, failure);
			return false; /* the view is out of date until the next pass */
		}
		if (reason == NULL)
			continue;
		dependencies_set_watch(v, true);
		v->blocked.text = take_ptr(&reason);
		v->blocked.dependency = sw_strdup(d->service);
		return false;
	}
	dependencies_set_watch(v, false);
	service_view_edit_service(v)->dependencies_met = true;
	return true;
}

void dependencies_for_each_dependent(struct orch *o, const Pb__Service *s,
				     void (*visit)(struct orch *o, uint64_t service_id))
{
	uint64_t hash;
	struct ordered_map_iter it;

	if (ordered_map_count(&o->dependents) == 0)
		return;
	hash = dependents_key(s->spec->name, 0).first;
	it = ordered_map_seek(&o->dependents, ordered_map_id_key(hash));
	while (ordered_map_next_with_prefix(&it, hash) != NULL)
		visit(o, it.key.second);
}
