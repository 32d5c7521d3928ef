/* Stops and starts the containers of services that follow Compose's rules (docs/tasks.md). */
#include "manager/control/container/service_action.h"

#include "base/id.h"
#include "base/process.h"
#include "base/str.h"
#include "manager/control/container/job_action.h"
#include "manager/control/deploy/redeploy.h"
#include "manager/control/internal.h"
#include "manager/store/completion.h"
#include "manager/store/task_requests.h"
#include "proto/condition/task.h"
#include "proto/msg.h"
#include "proto/service_state.h"

enum { GRACE_MAX_MS = 24 * 3600 * 1000 };

static int parse_request(const Pb__ServiceActionRequest *r, Pb__TaskRequest *ret,
			 struct sw_error *err)
{
	pb__task_request__init(ret);
	ret->action = r->action;
	ret->grace_ms = r->grace_ms < GRACE_MAX_MS ? r->grace_ms : GRACE_MAX_MS;
	if ((unsigned)r->action > PB__TASK_ACTION__TASK_ACTION_UNPAUSE)
		return sw_fail(err, SW_EUNSUPP, "unknown action %d", r->action);
	if (*r->signal != 0 && (ret->signal = (uint32_t)sw_signal_number(r->signal)) == 0)
		return sw_fail(err, SW_EINVAL, "invalid signal: %.40s", r->signal);
	return 0;
}

static void mark_service(struct store_tx *tx, const Pb__Service *s, bool stopped)
{
	if (s->stopped == stopped && !(stopped && s->must_start))
		return;
	Pb__Service *edited = store_tx_edit(tx, PB__KIND__KIND_SERVICE, s->id);

	edited->stopped = stopped;
	edited->must_start &= !stopped;
	edited->must_create &= stopped;
}

/* The service's containers are its live tasks, and the last task of each slot. */
static bool is_container(const struct ordered_map *newest, const Pb__Task *t)
{
	return task_counts_as_replica(t) || newest_tasks_has(newest, t);
}

/* A pause or a signal leaves nothing to start again, so the containers of jobs can have them too. */
static int check_action(const Pb__Service *s, Pb__TaskAction action, struct sw_error *err)
{
	bool kills_one_off = s->one_off && action == PB__TASK_ACTION__TASK_ACTION_KILL;

	if (task_action_uses_freezer(action) || kills_one_off)
		return 0;
	return task_requests_check_service(s, err);
}

/* Any action through swarmctl shows that an operator has seen to the container. */
static void note_who_stops(struct store_tx *tx, const Pb__Task *t,
			   const Pb__ServiceActionRequest *r)
{
	bool is_stop = r->action == PB__TASK_ACTION__TASK_ACTION_STOP ||
		       r->action == PB__TASK_ACTION__TASK_ACTION_KILL;
	bool is_by_socket = r->is_from_socket && is_stop;

	if (is_by_socket == t->stopped_by_socket || (is_by_socket && task_is_stopped(t)))
		return;
	((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, t->id))->stopped_by_socket =
		is_by_socket;
}

int ctl_tx_for_service_action(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			      ProtobufCMessage *reply_message, struct sw_error *err)
{
	const Pb__ServiceActionRequest *r = (const Pb__ServiceActionRequest *)m;
	Pb__ServiceActionReply *reply = (Pb__ServiceActionReply *)reply_message;
	const Pb__Task *named = store_task(c->env.store, r->task_id);
	struct store_iter it = {0};
	Pb__TaskRequest request;
	const Pb__Service *s;
	int rc = parse_request(r, &request, err) ?: ctl_find_service(c, r->ref, &s, err);

	if (rc == 0 && service_is_job(s) && !s->one_off && r->task_id == 0 &&
	    !task_action_uses_freezer(r->action)) {
		job_action_apply(tx, s, &request, reply);
		return 0;
	}
	if (rc != 0 || (rc = check_action(s, r->action, err)) != 0)
		return rc;
	sw_auto(ordered_map) struct ordered_map newest = store_newest_tasks(c->env.store, s);

	if (r->task_id != 0 &&
	    (named == NULL || named->service_id != s->id || !is_container(&newest, named)))
		return sw_fail(err, SW_ENOTFOUND, "service %s has no current task %s",
			       s->spec->name, sw_id_format(r->task_id).text);
	reply->service_id = s->id;
	for (const Pb__Task *t; (t = store_next_service_task(c->env.store, s->id, &it)) != NULL;) {
		if ((named != NULL && t != named) || !is_container(&newest, t))
			continue;
		note_who_stops(tx, t, r);
		if (task_requests_put(tx, s, t, &request))
			msg_add(&reply->tasks, &reply->n_tasks,
				msg_clone(store_tx_get(tx, PB__KIND__KIND_TASK, t->id)));
	}
	if (named == NULL && r->action != PB__TASK_ACTION__TASK_ACTION_KILL &&
	    !task_action_uses_freezer(r->action))
		mark_service(tx, s, r->action == PB__TASK_ACTION__TASK_ACTION_STOP);
	return 0;
}

static bool has_stopped_container(const struct store *store, const Pb__Service *s)
{
	sw_auto(ordered_map) struct ordered_map newest = store_newest_tasks(store, s);
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(store, s->id, &it)) != NULL;)
		if (task_is_stopped(t) && is_container(&newest, t))
			return true;
	return false;
}

static bool can_run_again(const Pb__ServiceSpec *spec)
{
	return rules_of_service(spec)->keeps_containers && spec->schedule == NULL;
}

/*
 * The deploy may have removed the cause of a failure without changing the service, as a registry's
 * login does. So replicas that have given up, or that sit out a long delay, try again now. Returns
 * true if there were any.
 */
static bool retry_failing_tasks(struct store_tx *tx, const Pb__Service *s)
{
	const struct store *store = store_tx_get_store(tx);
	const Pb__Service *deployed = store_tx_get(tx, PB__KIND__KIND_SERVICE, s->id);
	bool has_asked = false;

	if (deployed->revision_id != s->revision_id || service_is_updating(s) ||
	    service_update_is_paused(s) || task_requests_check_service(s, NULL) != 0)
		return false;
	sw_auto(ordered_map) struct ordered_map newest = store_newest_tasks(store, s);
	struct ordered_map_iter it = ordered_map_begin(&newest);

	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;) {
		if (!task_is_failing(t) || task_container_phase(t) == CONTAINER_IS_RUNNING ||
		    t->successor == PB__SUCCESSOR__SUCCESSOR_UNWANTED)
			continue;
		task_requests_put_retry(tx, s, t);
		has_asked = true;
	}
	return has_asked;
}

static bool unpause_tasks(struct store_tx *tx, const Pb__Service *s)
{
	struct store_iter it = {0};
	bool has_asked = false;

	for (const Pb__Task *t;
	     (t = store_next_service_task(store_tx_get_store(tx), s->id, &it)) != NULL;) {
		if (!task_is_paused(t) || !task_counts_as_replica(t))
			continue;
		task_requests_put_action(tx, s, t, PB__TASK_ACTION__TASK_ACTION_UNPAUSE);
		has_asked = true;
	}
	return has_asked;
}

static bool has_live_task(const struct store *store, const Pb__Service *s)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(store, s->id, &it)) != NULL;)
		if (task_counts_as_replica(t) && !task_is_stopped(t))
			return true;
	return false;
}

/* As in Compose, a pre_start hook runs again if its service starts while no replica runs. */
static bool is_hook_due(const struct store *store, const Pb__Service *s, bool reruns)
{
	const char *name = spec_pre_start_owner(s->spec);
	const Pb__Service *owner = NULL;

	if (name != NULL)
		owner = (const Pb__Service *)store_find_by_name(store, PB__KIND__KIND_SERVICE,
								name);
	return owner != NULL && (reruns || owner->stopped || has_stopped_container(store, owner)) &&
	       !has_live_task(store, owner);
}

static bool needs_start(const struct store_tx *tx, const Pb__Service *s, bool reruns)
{
	const struct store *store = store_tx_get_store(tx);
	const Pb__Service *deployed = store_tx_get(tx, PB__KIND__KIND_SERVICE, s->id);

	if (s->stopped || s->must_create || service_run_was_stopped(s) ||
	    has_stopped_container(store, s))
		return true;
	if (!can_run_again(s->spec))
		return false;
	return service_last_run_has_state(deployed, PB__JOB_STATE__JOB_FAILED) ||
	       is_hook_due(store, s, reruns);
}

/*
 * Makes the exited containers of a service count as stopped, so that they start when their turn
 * comes. Unlike a forced update, that keeps their files, and pushes no release out of the stack's
 * history. Returns true if there were any.
 */
static bool mark_finished_as_stopped(struct store_tx *tx, const Pb__Service *s)
{
	const struct store *store = store_tx_get_store(tx);
	size_t n_marked = 0;

	if (!can_run_again(s->spec) || spec_pre_start_owner(s->spec) != NULL)
		return false;
	if (service_is_job(s))
		return service_last_run_has_state(s, PB__JOB_STATE__JOB_SUCCEEDED);
	sw_auto(ordered_map) struct ordered_map newest = store_newest_tasks(store, s);
	struct ordered_map_iter it = ordered_map_begin(&newest);

	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;) {
		if (!task_has_ended(t) ||
		    (t->state == PB__TASK_STATE__TASK_SHUTDOWN && service_is_global(s)) ||
		    t->desired == PB__TASK_STATE__TASK_REMOVE)
			continue;
		((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, t->id))->stopped = true;
		n_marked++;
	}
	/* The last run's failure has paused its update, but no older version is left to protect. */
	if (n_marked > 0 && !has_live_task(store, s) &&
	    service_update_is_paused(store_tx_get(tx, PB__KIND__KIND_SERVICE, s->id))) {
		Pb__Service *edited = store_tx_edit(tx, PB__KIND__KIND_SERVICE, s->id);

		msg_free(&edited->update->base);
		edited->update = NULL;
	}
	return n_marked > 0;
}

/* Returns true if there was something to start. */
static bool start_service(struct store_tx *tx, const Pb__Service *s, bool reruns)
{
	bool has_unpaused = rules_of_service(s->spec)->keeps_containers && unpause_tasks(tx, s);
	bool has_finished = reruns && mark_finished_as_stopped(tx, s);

	if (!has_finished && !needs_start(tx, s, reruns))
		return retry_failing_tasks(tx, s) || has_unpaused;
	Pb__Service *edited = store_tx_edit(tx, PB__KIND__KIND_SERVICE, s->id);

	edited->stopped = edited->must_create = edited->dependencies_met = false;
	edited->must_start = true;
	return true;
}

/* Containers that the deploy does not replace stay as they are. A job has none before its run. */
static void create_without_start(struct store_tx *tx, uint64_t service_id, bool is_new)
{
	Pb__Service *s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, service_id);

	s->must_create = !service_is_job(s);
	if (is_new || redeploy_gives_new_tasks(tx, s)) {
		s->stopped = true;
		s->must_start = false;
	}
}

int service_action_check_deploy(const struct deployment *d, struct sw_error *err)
{
	for (size_t i = 0; d->request->no_start && i < d->spec->n_services; i++) {
		const Pb__ServiceSpec *spec = d->spec->services[i];

		if (deployment_selects(d, spec) && !rules_of_service(spec)->keeps_containers)
			return sw_fail(
				err, SW_EPRECOND,
				"service %s: creating it without a start needs Compose's rules",
				spec->name);
	}
	return 0;
}

static bool is_needed_running(const Pb__StackSpec *stack, const Pb__ServiceSpec *spec)
{
	for (size_t i = 0; i < stack->n_services; i++) {
		for (size_t k = 0; k < stack->services[i]->n_depends_on; k++) {
			const Pb__Dependency *d = stack->services[i]->depends_on[k];

			if (sw_streq(d->service, spec->name) &&
			    d->condition != PB__CONDITION__SERVICE_COMPLETED)
				return true;
		}
	}
	return spec->n_ports + spec->n_http > 0;
}

/*
 * A database that was told to shut down exits with 0, just like a script that has done its work and
 * must not do it again. Only the user can tell them apart, so the deploy names those in doubt.
 */
static void note_if_left_finished(const struct store_tx *tx, const Pb__StackSpec *stack,
				  const Pb__Service *s, Pb__StackApplyReply *reply)
{
	const Pb__Service *deployed = store_tx_get(tx, PB__KIND__KIND_SERVICE, s->id);
	sw_autofree char *prefix = sw_asprintf("%s_", stack->name);
	const char *key = sw_skip_prefix(s->spec->name, prefix);

	if (key != NULL && rules_of_service(s->spec)->keeps_containers && !service_is_job(s) &&
	    deployed->revision_id == s->revision_id &&
	    store_count_completed_slots(store_tx_get_store(tx), s) > 0 &&
	    is_needed_running(stack, s->spec))
		msg_add(&reply->notes, &reply->n_notes,
			sw_asprintf("%s has exited with 0, and does not run. To start it: swarmctl "
				    "compose -p %s start %s",
				    s->spec->name, stack->name, key));
}

/* Whether the service has done its work, and the deploy does not ask for that again. */
static bool stays_finished(const struct deployment *d, const char *name)
{
	const Pb__Service *s =
		(const Pb__Service *)store_find_by_name(d->store, PB__KIND__KIND_SERVICE, name);

	if (s == NULL ||
	    redeploy_gives_new_tasks(d->tx, store_tx_get(d->tx, PB__KIND__KIND_SERVICE, s->id)))
		return false;
	if (service_is_job(s))
		return service_last_run_has_state(s, PB__JOB_STATE__JOB_SUCCEEDED);
	return store_count_completed_slots(d->store, s) >= s->spec->replicas;
}

static bool awaits_dependencies(const struct deployment *d, const char *name)
{
	const Pb__Service *s =
		(const Pb__Service *)store_find_by_name(d->store, PB__KIND__KIND_SERVICE, name);

	if (s == NULL)
		return true;
	const Pb__Service *deployed = store_tx_get(d->tx, PB__KIND__KIND_SERVICE, s->id);

	return !deployed->dependencies_met || needs_start(d->tx, s, /* reruns */ false);
}

/* Adds the names of the services that must run before `spec` can: for their network, or their health. */
static void add_prerequisites(const struct deployment *d, const Pb__ServiceSpec *spec,
			      struct sw_strmap *names)
{
	bool needs_others = spec->task->n_anchors + spec->n_depends_on > 0;

	if (!needs_others || !deployment_selects(d, spec) || stays_finished(d, spec->name))
		return;
	for (size_t i = 0; i < spec->task->n_anchors; i++)
		if (spec->task->anchors[i]->network)
			sw_strmap_set(names, spec->task->anchors[i]->service, NULL);
	if (!awaits_dependencies(d, spec->name))
		return;
	for (size_t i = 0; i < spec->n_depends_on; i++)
		if (spec->depends_on[i]->condition == PB__CONDITION__SERVICE_HEALTHY)
			sw_strmap_set(names, spec->depends_on[i]->service, NULL);
}

/* A finished service usually stays so, but not if another would then wait for ever. */
static bool must_rerun(const struct deployment *d, const Pb__Service *s,
		       const struct sw_strmap *prerequisites)
{
	const Pb__DeployIntent *intent = d->request->intent;
	/* `compose run` and `scale` keep the release, and so they leave its data alone too. */
	bool pays_debts = intent == NULL || intent->recreate != PB__RECREATE__RECREATE_NONE;

	return d->request->rerun_finished || (pays_debts && service_is_owed(s)) ||
	       (sw_strmap_has(prerequisites, s->spec->name) && !service_is_job(s) &&
		stays_finished(d, s->spec->name));
}

void service_action_start_selected(struct deployment *d)
{
	struct sw_strmap prerequisites = {0};

	for (size_t i = 0; i < d->spec->n_services; i++)
		add_prerequisites(d, d->spec->services[i], &prerequisites);
	for (size_t i = 0; i < d->spec->n_services; i++) {
		const Pb__ServiceSpec *spec = d->spec->services[i];
		uint64_t id;

		if (!deployment_selects(d, spec) ||
		    ctl_find_by_name(d->tx, PB__KIND__KIND_SERVICE, spec->name, &id) != 0)
			continue;
		const Pb__Service *old = store_service(d->store, id);

		if (d->request->no_start)
			create_without_start(d->tx, id, old == NULL);
		else if (old != NULL &&
			 start_service(d->tx, old, must_rerun(d, old, &prerequisites)))
			deployment_edit_note(d, id)->is_started = true;
		else if (old != NULL)
			note_if_left_finished(d->tx, d->spec, old, d->reply);
	}
	sw_strmap_fini(&prerequisites, NULL);
}
