#include "manager/control/deploy/redeploy.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/orch/orch.h"
#include "manager/store/completion.h"
#include "manager/store/task_requests.h"
#include "manager/volumes/carry/carry.h"
#include "proto/compose_rules.h"
#include "proto/condition/task.h"
#include "proto/deploy/fate.h"
#include "proto/msg.h"
#include "proto/replacement.h"
#include "proto/revision.h"
#include "proto/service_state.h"
#include "proto/task_state.h"

static bool has_given_up(const struct store *store, const Pb__Service *s)
{
	struct store_iter it = {0};
	const Pb__RestartPolicy *p = s->spec->task->restart;
	bool has_tasks = false;

	if (service_is_job(s))
		return s->spec->schedule == NULL &&
		       service_last_run_has_state(s, PB__JOB_STATE__JOB_FAILED);
	if (p == NULL ||
	    (p->condition != PB__RESTART_CONDITION__RESTART_NONE && p->max_attempts == 0))
		return false;
	for (const Pb__Task *t; (t = store_next_service_task(store, s->id, &it)) != NULL;) {
		if (t->desired <= PB__TASK_STATE__TASK_RUNNING || task_is_stopped(t))
			return false;
		has_tasks |= t->desired != PB__TASK_STATE__TASK_REMOVE;
	}
	return has_tasks && store_count_completed_slots(store, s) == 0;
}

/* Every new value of `force_update` is set here, so that the plan can give its reason. */
static void renew_tasks(struct deployment *d, const Pb__Service *s, Pb__ServiceSpec *new_spec,
			uint64_t force_update, Pb__PlanReason reason)
{
	new_spec->task->force_update = force_update;
	deployment_edit_note(d, s->id)->renewal = reason;
}

static bool gets_another_try(const struct deployment *d, const Pb__Service *old,
			     const Pb__ServiceSpec *new_spec)
{
	/* A rerun starts the failed containers as they are. */
	if (d->request->rerun_finished)
		return false;
	return rules_of_service(new_spec)->retries_given_up && deployment_selects(d, new_spec) &&
	       has_given_up(d->store, old);
}

static bool have_same_containers(const Pb__ServiceSpec *a, const Pb__ServiceSpec *b)
{
	return ctl_same_containers(a->task, b->task) &&
	       ctl_same_ports(a->ports, a->n_ports, b->ports, b->n_ports);
}

void redeploy_set_force_update(struct deployment *d, const Pb__Service *old,
			       Pb__ServiceSpec *new_spec)
{
	const uint64_t deployed = old->spec->task->force_update;
	const uint64_t requested = new_spec->task->force_update;

	new_spec->task->force_update = deployed;
	/* A pre_start hook runs again along with its service, and not because it has finished. */
	if (spec_pre_start_owner(new_spec) != NULL)
		return;
	/* New tasks are no setting to take back, unless the update that brought them is stuck. */
	bool ignores_request = d->is_rollback && have_same_containers(old->spec, new_spec) &&
			       !service_update_is_paused(old);

	if (requested != 0 && requested != deployed && !ignores_request)
		renew_tasks(d, old, new_spec, requested, PB__PLAN_REASON__PLAN_REASON_FORCED);
	else if (gets_another_try(d, old, new_spec))
		renew_tasks(d, old, new_spec, deployed + 1, PB__PLAN_REASON__PLAN_REASON_GAVE_UP);
}

/* Whether the spec's tasks end for good when they succeed, as those of a job do. */
static bool could_be_job(const Pb__ServiceSpec *spec)
{
	return spec->mode == PB__SERVICE_MODE__REPLICATED && spec->task->restart != NULL &&
	       spec->task->restart->condition != PB__RESTART_CONDITION__RESTART_ANY &&
	       spec->n_http == 0 && spec->rebalance == PB__REBALANCE__REBALANCE_NEVER &&
	       msg_kv_get(spec->labels, spec->n_labels, NOT_A_JOB_LABEL) == NULL;
}

int redeploy_choose_mode(bool is_awaited, const Pb__Service *old, Pb__ServiceSpec *spec,
			 struct sw_error *err)
{
	/* One that has become a job stays one, even if nothing waits for it any longer. */
	bool is_job = old != NULL && old->spec->mode == PB__SERVICE_MODE__REPLICATED_JOB &&
		      old->spec->schedule == NULL && old->spec->task->restart != NULL;

	if (could_be_job(spec)) {
		is_job |= is_awaited;
		/* What an earlier release deployed as a service must not run again for nothing. */
		if (old != NULL && !service_is_job(old)) {
			ctl_undo_cosmetic_changes(old->spec, spec);
			is_job &= !msg_equal(&old->spec->task->base, &spec->task->base);
		}
		if (is_job && (old == NULL || !service_is_global(old))) {
			spec->mode = PB__SERVICE_MODE__REPLICATED_JOB;
			spec->max_concurrent = spec->replicas;
			return 0;
		}
	}
	return old != NULL ? ctl_check_mode_unchanged(old, spec, err) : 0;
}

static uint64_t family_of(const struct store_tx *tx, const Pb__Service *s)
{
	const Pb__Revision *r = store_tx_get(tx, PB__KIND__KIND_REVISION, s->revision_id);

	return r != NULL && r->family_id != 0 ? r->family_id : s->revision_id;
}

/* Returns the service as `tx` leaves it, or NULL if it is new. */
static const Pb__Service *find_existing(const struct store_tx *tx, const char *name)
{
	const struct store_object *old =
		store_find_by_name(store_tx_get_store(tx), PB__KIND__KIND_SERVICE, name);

	return old != NULL ? store_tx_get(tx, PB__KIND__KIND_SERVICE, old->id) : NULL;
}

bool redeploy_gives_new_tasks(const struct store_tx *tx, const Pb__Service *s)
{
	return s != NULL &&
	       family_of(tx, s) != family_of(tx, store_service(store_tx_get_store(tx), s->id));
}

/* Like find_existing, but also finds a service that `tx` creates. */
static const Pb__Service *find_deployed(const struct store_tx *tx, const char *name)
{
	uint64_t id;

	if (ctl_find_by_name(tx, PB__KIND__KIND_SERVICE, name, &id) != 0)
		return NULL;
	return store_tx_get(tx, PB__KIND__KIND_SERVICE, id);
}

static const Pb__Service *stored_version_of(const struct store_tx *tx, const Pb__Service *s)
{
	return store_service(store_tx_get_store(tx), s->id);
}

static const Pb__Revision *revision_of(const struct store_tx *tx, const Pb__Service *s)
{
	return store_tx_get(tx, PB__KIND__KIND_REVISION, s->revision_id);
}

/* Returns 0 if `s` is NULL. */
static uint64_t lineage_of(const struct store_tx *tx, const Pb__Service *s)
{
	const Pb__Revision *r = s != NULL ? revision_of(tx, s) : NULL;

	return r != NULL ? revision_lineage_id(r) : 0;
}

/* `s` is an existing service as `tx` leaves it, or NULL. */
static bool is_recreated(const struct store_tx *tx, const Pb__Service *s)
{
	return s != NULL && lineage_of(tx, s) != lineage_of(tx, stored_version_of(tx, s));
}

/* ---- the facts that decide a service's fate ---- */

/* A pre_start hook runs whenever its service gets new tasks. */
static bool is_hook_of_renewed_service(const struct store_tx *tx, const Pb__Service *s)
{
	const char *owner = spec_pre_start_owner(s->spec);

	if (owner == NULL)
		return false;
	if (find_existing(tx, owner) != NULL)
		return redeploy_gives_new_tasks(tx, find_existing(tx, owner));
	return find_deployed(tx, owner) != NULL; /* the job has outlived a service of that name */
}

static bool has_changed_hook(const struct store_tx *tx, const Pb__Service *s)
{
	if (spec_pre_start_owner(s->spec) != NULL)
		return false;
	for (size_t i = 0; i < s->spec->n_depends_on; i++) {
		const char *name = s->spec->depends_on[i]->service;
		const Pb__Service *job = find_deployed(tx, name);

		if (job == NULL || spec_pre_start_owner(job->spec) == NULL)
			continue;
		if (!spec_awaits_completion_of(stored_version_of(tx, s)->spec, name) ||
		    is_recreated(tx, find_existing(tx, name)))
			return true;
	}
	return false;
}

/* Returns the name of one with `restart: true`, or NULL. */
static const char *find_recreated_dependency(const struct store_tx *tx, const Pb__Service *s)
{
	for (size_t i = 0; i < s->spec->n_depends_on; i++) {
		const Pb__Dependency *dependency = s->spec->depends_on[i];

		if (dependency->restart && is_recreated(tx, find_existing(tx, dependency->service)))
			return dependency->service;
	}
	return NULL;
}

static bool has_recreated_anchor(const struct store_tx *tx, const Pb__Service *s)
{
	for (size_t i = 0; i < s->spec->task->n_anchors; i++)
		if (is_recreated(tx, find_existing(tx, s->spec->task->anchors[i]->service)))
			return true;
	return false;
}

/* Whether the deploy changes nothing about the service's containers, except for `force_update`. */
static bool has_same_settings(const struct deployment *d, const Pb__Service *s)
{
	const Pb__ServiceSpec *old = stored_version_of(d->tx, s)->spec;
	sw_automsg Pb__ServiceSpec *spec = msg_clone_of(Pb__ServiceSpec, s->spec);

	spec->task->force_update = old->task->force_update;
	return have_same_containers(spec, old);
}

bool redeploy_changes_containers(const struct deployment *d, const Pb__Service *s)
{
	return redeploy_gives_new_tasks(d->tx, s) && !has_same_settings(d, s);
}

static bool never_recreates(const struct deployment *d)
{
	return d->request->intent != NULL &&
	       d->request->intent->recreate == PB__RECREATE__RECREATE_NONE;
}

/* Returns 0 unless the request has the service's settings from Compose files. */
static uint64_t wanted_fingerprint(const struct deployment *d, const Pb__Service *s)
{
	const Pb__TaskSpec *task = s->spec->task;

	if (!sw_strmap_has(&d->untraced_hashes, s->spec->name))
		return 0;
	sw_autofree uint64_t *lineage_ids = sw_new_n(uint64_t, task->n_anchors + 1);

	for (size_t i = 0; i < task->n_anchors; i++)
		lineage_ids[i] = lineage_of(d->tx, find_deployed(d->tx, task->anchors[i]->service));
	return fate_fingerprint(sw_strmap_get(&d->untraced_hashes, s->spec->name), lineage_ids,
				task->n_anchors);
}

static bool has_lineage(const Pb__Service *s)
{
	return rules_of_service(s->spec)->restarts_with_files;
}

/* The services that `s` depends on must have met their fates already. */
static enum fate find_fate(const struct deployment *d, const Pb__Service *s)
{
	const struct store_tx *tx = d->tx;
	const Pb__Revision *deployed = revision_of(tx, stored_version_of(tx, s));
	const Pb__PlanReason renewal = deployment_get_note(d, s->id).renewal;
	bool is_retried =
		renewal == PB__PLAN_REASON__PLAN_REASON_GAVE_UP && has_same_settings(d, s);
	/* A rollback brings back the `force_update` from before a restart, which is no setting. */
	bool undoes_renewal = d->is_rollback && renewal == PB__PLAN_REASON__PLAN_REASON_FORCED &&
			      has_same_settings(d, s);
	bool has_own_change = is_recreated(tx, s) && !is_retried && !undoes_renewal;
	const struct fate_facts facts = {
		.has_changed = has_own_change || has_changed_hook(tx, s),
		.must_run = is_retried || is_hook_of_renewed_service(tx, s),
		.is_selected = deployment_selects(d, s->spec),
		.never_recreates = never_recreates(d),
		.anchor_is_recreated = has_recreated_anchor(tx, s),
		.dependency_is_recreated = find_recreated_dependency(tx, s) != NULL,
		.deployed_fingerprint = deployed != NULL ? deployed->fingerprint : 0,
		.wanted_fingerprint = wanted_fingerprint(d, s),
	};

	if (has_lineage(s))
		return fate_decide(&facts);
	/* Any other service gets new containers wherever Compose would restart them. */
	bool gets_new_tasks = facts.has_changed || facts.must_run || facts.dependency_is_recreated;

	return gets_new_tasks ? FATE_RECREATE : FATE_LEAVE;
}

/* ---- carrying it out ---- */

static void give_new_tasks(struct deployment *d, const Pb__Service *s, Pb__PlanReason reason)
{
	Pb__ServiceSpec *spec = msg_clone_of(Pb__ServiceSpec, s->spec);
	struct service_note *note = deployment_edit_note(d, s->id);
	int change;

	if (!note->is_updated && note->restart_number == 0)
		note->restart_number = ++d->n_restarts;
	renew_tasks(d, s, spec, spec->task->force_update + 1, reason);
	ctl_put_service(d->control, d->tx, spec, s->stack_id, &change);
	d->reply->changed = true;
}

/* Returns the service's revision if this deploy has made it, and it begins a family. Else NULL. */
static Pb__Revision *edit_new_revision(struct deployment *d, uint64_t service_id)
{
	const Pb__Service *s = store_tx_get(d->tx, PB__KIND__KIND_SERVICE, service_id);

	if (store_revision(d->store, s->revision_id) != NULL ||
	    revision_of(d->tx, s)->family_id != 0)
		return NULL;
	return store_tx_edit(d->tx, PB__KIND__KIND_REVISION, s->revision_id);
}

static void continue_lineage(struct deployment *d, uint64_t service_id)
{
	const Pb__Revision *deployed = revision_of(d->tx, store_service(d->store, service_id));
	Pb__Revision *r = edit_new_revision(d, service_id);

	if (r == NULL || deployed == NULL)
		return;
	r->lineage_id = revision_lineage_id(deployed);
	r->fingerprint = deployed->fingerprint;
}

/* Under `compose create`, a restart goes only halfway. The next start does the rest. */
static void stop_containers(struct deployment *d, const Pb__Service *s)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(d->store, s->id, &it)) != NULL;)
		if (task_counts_as_replica(t))
			task_requests_put_action(d->tx, s, t, PB__TASK_ACTION__TASK_ACTION_STOP);
}

static Pb__PlanReason reason_for(const struct deployment *d, const Pb__Service *s, enum fate fate)
{
	bool follows_another = fate == FATE_RESTART || !has_lineage(s) ||
			       s->spec->task->n_anchors > 0 || has_changed_hook(d->tx, s);

	return follows_another ? PB__PLAN_REASON__PLAN_REASON_DEPENDENCY
			       : PB__PLAN_REASON__PLAN_REASON_SETTINGS;
}

/* Two tasks that run at once can't have the same files. A service that has failed has no visitors. */
static bool overlaps(const struct deployment *d, const Pb__Service *s)
{
	bool has_failed =
		deployment_get_note(d, s->id).renewal == PB__PLAN_REASON__PLAN_REASON_GAVE_UP;

	return spec_asks_to_start_first(s->spec) ||
	       (!has_failed && orch_starts_first_for_visitors(d->store, s));
}

/* Returns whether this call has given the service new tasks. `s` may be NULL. */
static bool meet_fate(struct deployment *d, const Pb__Service *s)
{
	if (s == NULL)
		return false;
	const uint64_t id = s->id;
	bool had_new_tasks = redeploy_gives_new_tasks(d->tx, s);

	/* The copy stops its tasks in any case. As an update, that is something a client can wait for. */
	if (carry_begins_for(d->tx, s)) {
		if (!had_new_tasks)
			give_new_tasks(d, s, PB__PLAN_REASON__PLAN_REASON_CARRY);
		return !had_new_tasks;
	}
	enum fate fate = find_fate(d, s);
	bool keeps_files = fate == FATE_RESTART && !overlaps(d, s);

	if (fate == FATE_LEAVE)
		return false;
	if (fate == FATE_RESTART && d->request->no_start && !had_new_tasks && !service_is_job(s)) {
		stop_containers(d, s);
		return false;
	}
	if (!had_new_tasks)
		give_new_tasks(d, s, reason_for(d, s, fate));
	if (keeps_files)
		continue_lineage(d, id);
	return !had_new_tasks;
}

/* Call this once all lineages are known, because a sidecar's fingerprint has those of its anchors. */
static void record_fingerprint(struct deployment *d, const Pb__Service *s)
{
	if (s == NULL || !has_lineage(s))
		return;
	/* With --no-recreate, an existing service keeps its spec, whatever the files say. */
	if (never_recreates(d) && stored_version_of(d->tx, s) != NULL)
		return;
	Pb__Revision *r = edit_new_revision(d, s->id);

	if (r != NULL && r->lineage_id == 0)
		r->fingerprint = wanted_fingerprint(d, s);
}

/* ---- the whole ---- */

static bool is_ordered(const Pb__ServiceSpec *spec)
{
	for (size_t i = 0; i < spec->n_depends_on; i++)
		if (spec_updates_after(spec, spec->depends_on[i]))
			return true;
	return false;
}

static bool awaits_dependencies(const struct deployment *d, const Pb__Service *s)
{
	if (!d->is_rollback || service_is_job(s))
		return true;
	/* If a sidecar went first, it would join the anchor's old task, and then be stopped again. */
	return has_lineage(s) && has_recreated_anchor(d->tx, s) && has_same_settings(d, s);
}

/* The job of a hook is a part of its service, so it goes without --remove-orphans. */
static void remove_dropped_hooks(struct deployment *d)
{
	struct store_iter it = {0};

	for (const Pb__Service *s;
	     (s = store_next_stack_service(d->store, d->stack_id, &it)) != NULL;) {
		const char *owner = spec_pre_start_owner(s->spec);

		if (owner == NULL || s->one_off || s->removing)
			continue;
		if (stack_index_find(&d->index, owner) == NULL ||
		    stack_index_find(&d->index, s->spec->name) != NULL)
			continue;
		((Pb__Service *)store_tx_edit(d->tx, PB__KIND__KIND_SERVICE, s->id))->removing =
			true;
		d->reply->changed = true;
	}
}

/* As in Compose, `up` undoes `compose scale`, even if the files give no number. */
static void note_scaling(const Pb__Service *old, const Pb__ServiceSpec *spec,
			 Pb__StackApplyReply *reply)
{
	if (rules_of_service(spec)->announces_scaling && !service_is_global(old) &&
	    old->spec->replicas != spec->replicas)
		msg_add(&reply->notes, &reply->n_notes,
			sw_asprintf("Scaling service %s from %llu to %llu", spec->name,
				    (unsigned long long)old->spec->replicas,
				    (unsigned long long)spec->replicas));
}

static bool has_running_task(const struct store *store, const Pb__Service *s)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(store, s->id, &it)) != NULL;)
		if (task_is_serving(t))
			return true;
	return false;
}

/* As in Compose, `up db` does not restart the dependents that a plain `up` would. */
static void note_left_out_dependent(const struct deployment *d, const Pb__Service *s)
{
	if (deployment_selects(d, s->spec) || redeploy_gives_new_tasks(d->tx, s) ||
	    service_is_job(s))
		return;
	const char *dependency = find_recreated_dependency(d->tx, s);

	if (dependency == NULL || !has_running_task(d->store, s))
		return;
	sw_autofree char *prefix = sw_asprintf("%s_", d->spec->name);

	msg_add(&d->reply->notes, &d->reply->n_notes,
		sw_asprintf(
			"Service %s is not restarted along with %s, because the command leaves it "
			"out. To restart it, run: swarmctl compose restart %s",
			s->spec->name, dependency,
			sw_skip_prefix(s->spec->name, prefix) ?: s->spec->name));
}

void redeploy_order_updates(struct deployment *d)
{
	const Pb__StackSpec *spec = d->spec;
	struct store_tx *tx = d->tx;
	const Pb__ServiceSpec *cyclic;
	/* In this order, one round follows a whole chain of restarts. Hooks take another. */
	sw_autofree size_t *order = stack_index_order(&d->index, &cyclic);

	remove_dropped_hooks(d);
	for (bool changed = true; changed;) {
		changed = false;
		for (size_t i = 0; i < spec->n_services; i++) {
			const Pb__Service *s = find_existing(tx, spec->services[order[i]]->name);

			changed |= meet_fate(d, s);
		}
	}
	for (size_t i = 0; i < spec->n_services; i++) {
		const Pb__Service *s = find_existing(tx, spec->services[i]->name);

		record_fingerprint(d, find_deployed(tx, spec->services[i]->name));
		if (s == NULL)
			continue;
		note_scaling(store_service(d->store, s->id), s->spec, d->reply);
		note_left_out_dependent(d, s);
		if (s->update != NULL && s->update->started_ms == store_tx_now(tx) &&
		    store_tx_changes_object(tx, PB__KIND__KIND_SERVICE, s->id))
			((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, s->id))
				->update->is_of_stack = true;
		if (redeploy_gives_new_tasks(tx, s) && is_ordered(s->spec) &&
		    store_next_service_task(d->store, s->id, &(struct store_iter){0}) != NULL)
			((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, s->id))
				->dependencies_met = !awaits_dependencies(d, s);
	}
}

static bool has_renewed_dependency(const struct store_tx *tx, const Pb__ServiceSpec *spec)
{
	for (size_t i = 0; i < spec->n_depends_on; i++) {
		const Pb__Dependency *d = spec->depends_on[i];
		const Pb__Service *s = find_existing(tx, d->service);

		if (spec_updates_after(spec, d) && redeploy_gives_new_tasks(tx, s) && !s->stopped)
			return true;
	}
	return false;
}

void redeploy_order_file_updates(struct store_tx *tx)
{
	const struct store *store = store_tx_get_store(tx);
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(store, PB__KIND__KIND_SERVICE, &it)) != NULL;) {
		const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, object->id);

		if (redeploy_gives_new_tasks(tx, s) && has_renewed_dependency(tx, s->spec))
			((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, s->id))
				->dependencies_met = false;
	}
}
