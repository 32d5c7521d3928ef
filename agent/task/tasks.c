/*
 * Keeps this node's tasks in line with the assignments that the managers send; see tasks.h. A
 * revision is one version of a service's task spec.
 *
 * Some of the ordered maps in this file are used as sets. A map's values must not be NULL, so these
 * sets store a pointer to the `struct tasks` as a dummy value. In a map that is keyed by ID,
 * `key.first` is the ID.
 */
#include "agent/task/data.h"
#include "agent/task/hooks.h"
#include "agent/task/host_ports.h"
#include "agent/task/listening.h"
#include "agent/task/project.h"
#include "agent/task/records.h"
#include "agent/task/task.h"
#include "base/clock.h"
#include "base/id.h"
#include "base/log.h"
#include "base/ordered_map.h"
#include "base/str.h"
#include "base/trouble.h"
#include "proto/image/registry_login.h"
#include "proto/msg.h"
#include "proto/task_state.h"

/* A timer callback restarts or stops at most this many tasks, since each can take milliseconds. */
enum { TASKS_PER_CALLBACK_MAX = 16 };

/*
 * Only a few containers are created at a time, so a task may have to wait for a permit to start. A
 * task may also have to wait until the previous task in its slot (replica number) has stopped.
 */
struct tasks {
	struct tasks_env env;
	struct start_limiter start_limiter;
	unsigned
		wakeups; /* the bits of enum task_wakeup that the waiting tasks have yet to hear of */
	bool has_snapshot; /* a manager has sent a snapshot: the full list of assignments */
	struct sw_deferred deferred_wakeup; /* passes them on, and hands out permits */
	struct ordered_map tasks;           /* task ID -> struct task */
	struct ordered_map revisions;       /* revision ID -> Pb__Revision */
	struct ordered_map registries;      /* registry ID -> Pb__Registry, with its credentials */
	struct ordered_map secrets;         /* secret ID -> Pb__Secret */
	struct ordered_map configs;         /* config ID -> Pb__Config */
	struct ordered_map network_ids;     /* set of IDs of the networks known to this node */
	struct ordered_map networks;        /* network ID -> Pb__Network */
	struct sw_timer due_timer;          /* fires when a task is due to restart or stop */
	struct sw_timer stall_timer;        /* checks for tasks that are stuck in a step */
	struct probes *probes;              /* runs the tasks' health checks */
	struct host_shutdown host_shutdown;
	void (*on_all_removed)(void *);
	void *all_removed_arg;
};

/*
 * Returns the time at which the task next needs attention, or UINT64_MAX for never. A stopping task
 * is polled until its connections have closed, and a task that has exited may be due for a restart.
 */
static uint64_t next_due_ms(const struct task *t)
{
	if (t->step == STEP_STOPPING && t->stop.delay.next_poll_ms != 0)
		return t->stop.delay.next_poll_ms;
	if (t->step == STEP_RUNNING && t->listening.due_ms != 0 && !t->busy)
		return t->listening.due_ms;
	return task_restart_due_ms(t);
}

void tasks_rearm_timer(struct tasks *tasks)
{
	struct ordered_map_iter it = ordered_map_begin(&tasks->tasks);
	uint64_t earliest_ms = UINT64_MAX, now_ms = sw_mono_ms();

	for (const struct task *t; (t = ordered_map_next(&it)) != NULL;)
		earliest_ms = next_due_ms(t) < earliest_ms ? next_due_ms(t) : earliest_ms;
	if (earliest_ms != UINT64_MAX)
		sw_timer_set(&tasks->due_timer, earliest_ms > now_ms ? earliest_ms - now_ms : 0);
}

/*
 * Restarts or stops the tasks that are due. A task is skipped if it already has an operation in
 * progress.
 */
static void tasks_on_due_timer(struct sw_timer *timer)
{
	struct tasks *tasks = container_of(timer, struct tasks, due_timer);
	struct ordered_map due_tasks = {0};
	struct ordered_map_iter it = ordered_map_begin(&tasks->tasks);
	uint64_t now_ms = sw_mono_ms();
	unsigned n_left_in_batch = TASKS_PER_CALLBACK_MAX;

	for (struct task *t; (t = ordered_map_next(&it)) != NULL;)
		if (next_due_ms(t) <= now_ms && !t->busy)
			ordered_map_set(&due_tasks, ordered_map_pair_key(next_due_ms(t), t->id), t);
	it = ordered_map_begin(&due_tasks);
	for (struct task *t; n_left_in_batch-- > 0 && (t = ordered_map_next(&it)) != NULL;) {
		if (t->step == STEP_STOPPING)
			task_stop_when_idle(t);
		else if (t->step == STEP_RUNNING)
			listening_poll(t);
		else
			task_restart(t);
	}
	ordered_map_fini(&due_tasks);
	tasks_rearm_timer(tasks);
}

static void tasks_on_stall_check(struct sw_timer *timer)
{
	struct tasks *tasks = container_of(timer, struct tasks, stall_timer);
	struct ordered_map to_retry = {0};
	struct ordered_map_iter it = ordered_map_begin(&tasks->tasks);

	for (struct task *t; (t = ordered_map_next(&it)) != NULL;)
		if (task_check_for_stall(t))
			ordered_map_set(&to_retry, it.key, t);
	it = ordered_map_begin(&to_retry);
	for (struct task *t; (t = ordered_map_next(&it)) != NULL;)
		task_advance(t);
	ordered_map_fini(&to_retry);
	sw_timer_set(timer, sw_ms_until_next_period(STALL_CHECK_INTERVAL_MS));
}

/* ---- waiting for a permit or a slot ---- */

static void tasks_on_wakeup(struct sw_deferred *deferred)
{
	struct tasks *tasks = container_of(deferred, struct tasks, deferred_wakeup);
	unsigned wakeups = tasks->wakeups;
	uint64_t id = 0;

	tasks->wakeups = 0;
	for (struct task *t; wakeups != 0 && (t = tasks_next_task(tasks, id)) != NULL;) {
		id = t->id; /* task_advance may free the task */
		if (task_is_woken_by(t, wakeups))
			task_advance(t);
	}
	for (struct start_permit *next; (next = start_limiter_next(&tasks->start_limiter)) != NULL;)
		task_advance(container_of(next, struct task, wait.permit));
}

void tasks_retry_waiting_for_volumes(struct tasks *tasks)
{
	tasks->wakeups |= WAKE_BY_VOLUMES;
	sw_deferred_schedule(&tasks->deferred_wakeup);
}

bool tasks_acquire_permit(struct tasks *tasks, struct task *t)
{
	t->wait.permit.service_id = t->assignment->task->service_id;
	return start_limiter_acquire(&tasks->start_limiter, &t->wait.permit);
}

bool tasks_status_can_wait(const struct tasks *tasks, const Pb__TaskStatus *status)
{
	const struct task *t = ordered_map_get(&tasks->tasks, ordered_map_id_key(status->task_id));

	/* The managers must learn at once where data is, and what a Docker client has started. */
	if (t == NULL || status->data != NULL || task_is_standalone(t))
		return false;
	switch (status->state) {
	case PB__TASK_STATE__TASK_PREPARING:
		return true;
	case PB__TASK_STATE__TASK_READY:
		return t->wait.reasons == 0;
	case PB__TASK_STATE__TASK_STARTING: /* it lasts if it has a health check or a hook to pass */
		return t->step == STEP_STARTING && rt_health_config_of(t->container) == NULL &&
		       !hooks_are_pending(t);
	case PB__TASK_STATE__TASK_RUNNING:
		return start_limiter_has_backlog(&tasks->start_limiter) && !status->restarting &&
		       status->health != PB__TASK_HEALTH__HEALTH_UNHEALTHY;
	default:
		return false;
	}
}

void tasks_release_permit(struct tasks *tasks, struct task *t)
{
	if (start_limiter_release(&tasks->start_limiter, &t->wait.permit))
		sw_deferred_schedule(&tasks->deferred_wakeup);
}

bool tasks_slot_is_taken(const struct tasks *tasks, const struct task *t)
{
	struct ordered_map_iter it = ordered_map_begin(&tasks->tasks);

	for (const struct task *other;
	     t->assignment->task->slot != 0 && (other = ordered_map_next(&it)) != NULL;)
		if (other != t && tasks_share_slot(other, t) &&
		    (other->step == STEP_STOPPING ||
		     (other->step == STEP_RUNNING && task_should_stop(other))))
			return true;
	return false;
}

void tasks_release_slot(struct tasks *tasks, const struct task *t)
{
	if (t->assignment->task->slot == 0)
		return;
	tasks->wakeups |= WAKE_BY_SLOT;
	sw_deferred_schedule(&tasks->deferred_wakeup);
}

struct tasks *tasks_new(const struct tasks_env *env)
{
	struct tasks *tasks = sw_new(struct tasks);

	tasks->env = *env;
	tasks->probes = probes_new(env->loop, env->rand);
	start_limiter_init(&tasks->start_limiter, uv_available_parallelism());
	sw_deferred_init(&tasks->deferred_wakeup, env->loop, NULL, tasks_on_wakeup);
	sw_timer_init(&tasks->due_timer, env->loop, NULL, tasks_on_due_timer);
	sw_timer_init(&tasks->stall_timer, env->loop, NULL, tasks_on_stall_check);
	host_shutdown_init(&tasks->host_shutdown, env->loop);
	sw_timer_set(&tasks->stall_timer, STALL_CHECK_INTERVAL_MS);
	return tasks;
}

/* ---- records ---- */

void tasks_save_record(struct tasks *tasks, struct task *t)
{
	Pb__TaskRecord record = PB__TASK_RECORD__INIT;
	struct sw_error err;

	record.assignment = t->assignment;
	record.revision = t->revision;
	record.egress = t->has_egress;
	record.should_run = task_is_standalone(t) ? t->standalone.should_run : t->restart.is_owed;
	record.post_start_done = t->hooks.n_post_start_done;
	record.stopped = t->stop.stays_down;
	record.request_done = t->status.request_done;
	record.hostname_is_id = t->hostname_is_id;
	record.named_after_id = t->status.named_after_id;
	record.interrupted = t->reboot.interrupted;
	record.restarts = t->status.restarts;
	record.exits = t->status.exits;
	record.last_exit_ms = t->status.last_exit_ms;
	record.last_exit = t->status.last_exit;
	record.healthy = t->status.health == PB__TASK_HEALTH__HEALTH_HEALTHY;
	record.started_ms = t->started_wall_ms;
	if (t->probe.error != NULL || t->hooks.post_start_error != NULL)
		record.health_error = t->probe.error ?: t->hooks.post_start_error;
	if (!task_state_info(t->status.state)->live)
		record.status = (Pb__TaskStatus *)&t->status;
	if (records_save(tasks->env.records_dir, &record, &t->record_digest, &err) != 0)
		sw_trouble_note("could not save the record of a task", err.msg,
				SW_TROUBLE_INCIDENT_MS);
}

/*
 * Saves the task's record at two stages. It is first saved while the task is being prepared, so
 * that a restarted agent can recognize the container. It is saved again when the task has ended, to
 * preserve the outcome.
 */
void tasks_save_if_needed(struct tasks *tasks, struct task *t)
{
	/*
	 * A queued task need not be saved, because it has no container yet. Also, if a thousand
	 * tasks arrive at once, saving them all would delay the start of the first container.
	 */
	bool queued = t->step == STEP_IDLE || start_permit_is_queued(&t->wait.permit);
	/* Once a task is being removed, how it ended no longer matters. */
	bool being_removed = t->assignment->task->desired == PB__TASK_STATE__TASK_REMOVE;

	if ((t->status.state <= PB__TASK_STATE__TASK_PREPARING && !queued) ||
	    (!task_state_info(t->status.state)->live && !being_removed))
		tasks_save_record(tasks, t);
}

void tasks_delete_task(struct tasks *tasks, struct task *t)
{
	task_emit_event(t, TASK_EVENT_DESTROY);
	records_remove(tasks->env.records_dir, t->id);
	ordered_map_remove(&tasks->tasks, ordered_map_id_key(t->id));
	task_free(t);
	if (tasks->on_all_removed != NULL && ordered_map_count(&tasks->tasks) == 0) {
		void (*cb)(void *) = tasks->on_all_removed;

		tasks->on_all_removed = NULL;
		cb(tasks->all_removed_arg);
	}
}

static void restore_task_from_record(void *arg, Pb__TaskRecord *owned_record)
{
	struct tasks *tasks = arg;
	struct task *t = task_new(tasks, &tasks->env, owned_record->assignment->task->id);
	struct net_sandbox_spec sandbox;

	t->assignment = owned_record->assignment;
	t->revision = owned_record->revision;
	host_ports_keep(t);
	t->has_egress = owned_record->egress;
	t->hostname_is_id = owned_record->hostname_is_id;
	t->standalone.should_run = owned_record->should_run && task_is_standalone(t);
	t->restart.is_owed = owned_record->should_run && !task_is_standalone(t);
	t->started_wall_ms = owned_record->started_ms;
	owned_record->assignment = NULL;
	owned_record->revision = NULL;
	task_restore_from_record(t, rt_find(tasks->env.rt, sw_id_format(t->id).text), owned_record);
	msg_free(&owned_record->base);
	ordered_map_set(&tasks->tasks, ordered_map_id_key(t->id), t);
	task_project_take_over(t);
	task_data_learn(t);
	if (t->step >= STEP_CREATED && t->step <= STEP_STOPPING && *tasks->env.net != NULL &&
	    task_make_sandbox_spec(t, &sandbox)) {
		const char *netns = net_sandbox_adopt(*tasks->env.net, &sandbox);

		t->holds_sandbox = netns != NULL;
		t->netns = netns != NULL ? sw_strdup(netns) : NULL;
		for (size_t i = 0; i < t->assignment->task->n_networks; i++)
			ordered_map_set(
				&tasks->network_ids,
				ordered_map_id_key(t->assignment->task->networks[i]->network_id),
				tasks);
		free((void *)sandbox.ports);
	}
}

static void tasks_on_stray_removed(struct rt_container *c, const struct sw_error *err, void *ctx)
{
	(void)c;
	(void)ctx;
	if (err != NULL)
		sw_warn("can't remove a stray container", SW_ERR(err));
}

int tasks_load(struct tasks *tasks, struct sw_error *err)
{
	unsigned n_damaged;
	int rc = records_load(tasks->env.records_dir, restore_task_from_record, tasks, &n_damaged,
			      err);
	struct rt_container *next;

	if (rc != 0)
		return rc;
	if (n_damaged > 0)
		sw_trouble_note("has discarded damaged records of tasks",
				"their containers are replaced; check the disk",
				SW_TROUBLE_INCIDENT_MS);
	/* Remove stray containers, which belong to no task. */
	for (struct rt_container *c = rt_next_container(tasks->env.rt, NULL); c != NULL; c = next) {
		struct sw_error remove_err;
		uint64_t id;

		next = rt_next_container(tasks->env.rt, c);
		if (sw_id_parse(rt_container_id(c), &id) &&
		    ordered_map_has(&tasks->tasks, ordered_map_id_key(id)))
			continue;
		rt_keep_volumes(c,
				NULL); /* without its record, we can't tell whether they matter */
		if (rt_remove(c, tasks_on_stray_removed, NULL, &remove_err) != 0)
			sw_warn("can't remove a stray container", SW_ERR(&remove_err));
	}
	tasks_rearm_timer(tasks);
	sw_info("reattached to existing tasks", SW_INT("count", ordered_map_count(&tasks->tasks)));
	return 0;
}

/* ---- assignments ---- */

static void cache_object(struct ordered_map *map, uint64_t id, const ProtobufCMessage *object)
{
	msg_free(ordered_map_set(map, ordered_map_id_key(id), msg_clone(object)));
}

static void cache_objects(struct tasks *tasks, const Pb__Assignments *m)
{
	for (size_t i = 0; i < m->n_revisions; i++)
		cache_object(&tasks->revisions, m->revisions[i]->id, &m->revisions[i]->base);
	for (size_t i = 0; i < m->n_secrets; i++)
		cache_object(&tasks->secrets, m->secrets[i]->id, &m->secrets[i]->base);
	for (size_t i = 0; i < m->n_configs; i++)
		cache_object(&tasks->configs, m->configs[i]->id, &m->configs[i]->base);
	if (m->snapshot) { /* logins may have been removed while we had no session */
		struct ordered_map_iter it = ordered_map_begin(&tasks->registries);

		for (ProtobufCMessage *r; (r = ordered_map_next(&it)) != NULL;)
			msg_free(r);
		ordered_map_fini(&tasks->registries);
	}
	for (size_t i = 0; i < m->n_registries; i++) {
		const Pb__Registry *r = m->registries[i];

		if (r->spec != NULL)
			cache_object(&tasks->registries, r->id, &r->base);
		else
			msg_free(ordered_map_remove(&tasks->registries, ordered_map_id_key(r->id)));
	}
}

static void forget_network(struct tasks *tasks, uint64_t network_id)
{
	ordered_map_remove(&tasks->network_ids, ordered_map_id_key(network_id));
	msg_free(ordered_map_remove(&tasks->networks, ordered_map_id_key(network_id)));
	if (*tasks->env.net != NULL)
		net_forget_network(*tasks->env.net, network_id);
}

static void apply_networks(struct tasks *tasks, const Pb__Assignments *m)
{
	for (size_t i = 0; i < m->n_networks; i++) {
		const Pb__NetworkView *view = m->networks[i];

		if (view->network != NULL && view->network->spec != NULL)
			cache_object(&tasks->networks, view->network_id, &view->network->base);
		ordered_map_set(&tasks->network_ids, ordered_map_id_key(view->network_id), tasks);
		if (*tasks->env.net != NULL)
			net_apply_view(*tasks->env.net, view);
	}
	for (size_t i = 0; i < m->n_removed_networks; i++)
		forget_network(tasks, m->removed_networks[i]);
}

/*
 * Drops the networks that no task uses. This is done whenever a manager sends the full list of
 * assignments, because networks may have been removed while this node was disconnected from the
 * managers.
 */
static void drop_unused_networks(struct tasks *tasks)
{
	struct ordered_map used = {0}, unused = {0};
	struct ordered_map_iter it = ordered_map_begin(&tasks->tasks);

	/* Nothing would drop the network of an unassigned task later. */
	for (const struct task *t; (t = ordered_map_next(&it)) != NULL;)
		for (size_t i = 0; !t->unassigned && i < t->assignment->task->n_networks; i++)
			ordered_map_set(
				&used,
				ordered_map_id_key(t->assignment->task->networks[i]->network_id),
				tasks);
	ordered_map_set(&used, ordered_map_id_key(PB__NETWORK_ID__NETWORK_INGRESS), tasks);
	it = ordered_map_begin(&tasks->network_ids);
	while (ordered_map_next(&it) != NULL)
		if (!ordered_map_has(&used, it.key))
			ordered_map_set(&unused, it.key, tasks);
	it = ordered_map_begin(&unused);
	while (ordered_map_next(&it) != NULL)
		forget_network(tasks, it.key.first);
	ordered_map_fini(&used);
	ordered_map_fini(&unused);
}

static void apply_task(struct tasks *tasks, const Pb__TaskAssignment *assignment,
		       struct ordered_map *changed_tasks)
{
	const Pb__Task *task = assignment->task;
	struct task *t = ordered_map_get(&tasks->tasks, ordered_map_id_key(task->id));
	const Pb__Revision *revision =
		ordered_map_get(&tasks->revisions, ordered_map_id_key(task->revision_id));

	if (t == NULL) {
		/* Ignore an unknown task that has already ended. */
		if (task_has_ended(task))
			return;
		if (revision == NULL || revision->task == NULL ||
		    revision->task->container == NULL) {
			sw_warn("task assigned without its revision", SW_ID("task", task->id));
			return;
		}
		t = task_new(tasks, &tasks->env, task->id);
		t->hostname_is_id = true;
		ordered_map_set(&tasks->tasks, ordered_map_id_key(task->id), t);
	}
	if (t->revision != NULL && task_is_standalone(t) && revision != NULL &&
	    revision->id != t->revision->id && revision->task != NULL &&
	    revision->task->standalone != NULL && revision->task->container != NULL)
		standalone_take_revision(t, assignment, revision);
	/* The task has taken over its predecessor's addresses (manager/alloc/succession.c). */
	bool has_new_addresses = t->assignment != NULL && !task_is_standalone(t) &&
				 t->step < STEP_STARTING &&
				 !task_has_same_addresses(t->assignment->task, task);

	msg_free(t->assignment != NULL ? &t->assignment->base : NULL);
	t->assignment = msg_clone_of(Pb__TaskAssignment, assignment);
	host_ports_keep(t);
	t->must_rejoin |= has_new_addresses && t->holds_sandbox;
	if (t->revision == NULL) {
		t->revision = msg_clone_of(Pb__Revision, revision);
		task_end_if_forgotten(t);
	}
	listening_recheck(t);
	/*
	 * Record on disk that the task must stop. That way, even if the agent crashes, the task is
	 * not started again, and its replacement still waits for it to stop.
	 */
	if (t->step > STEP_IDLE && t->step < STEP_ENDED &&
	    (task->desired > PB__TASK_STATE__TASK_RUNNING || has_new_addresses))
		tasks_save_record(tasks, t);
	ordered_map_set(changed_tasks, ordered_map_id_key(t->id), t);
}

static void mark_unassigned(struct task *t, struct ordered_map *changed_tasks)
{
	t->unassigned = true;
	ordered_map_set(changed_tasks, ordered_map_id_key(t->id), t);
}

/* A task that is missing from a snapshot is no longer assigned to this node. */
static void mark_unlisted_tasks_unassigned(struct tasks *tasks, const Pb__Assignments *m,
					   struct ordered_map *changed_tasks)
{
	struct ordered_map listed = {0};
	struct ordered_map_iter it = ordered_map_begin(&tasks->tasks);

	for (size_t i = 0; i < m->n_tasks; i++)
		if (m->tasks[i]->task != NULL)
			ordered_map_set(&listed, ordered_map_id_key(m->tasks[i]->task->id), tasks);
	for (struct task *t; (t = ordered_map_next(&it)) != NULL;)
		if (!ordered_map_has(&listed, ordered_map_id_key(t->id)))
			mark_unassigned(t, changed_tasks);
	ordered_map_fini(&listed);
}

/*
 * Tasks are advanced only after the whole message has been handled. One message may both start a
 * task and stop its predecessor, and the new task must then wait for the old one.
 */
static void advance_changed_tasks(struct ordered_map *changed_tasks)
{
	struct ordered_map_iter it = ordered_map_begin(changed_tasks);

	for (struct task *t; (t = ordered_map_next(&it)) != NULL;)
		task_advance(t);
	ordered_map_fini(changed_tasks);
}

static const Pb__Registry *find_registry(const struct tasks *tasks, const char *name)
{
	struct ordered_map_iter it = ordered_map_begin(&tasks->registries);

	for (const Pb__Registry *r; (r = ordered_map_next(&it)) != NULL;)
		if (sw_streq(r->spec->name, name))
			return r;
	return NULL;
}

/* Drops the revisions, secrets, configs and credentials that no task refers to. */
static void drop_unused_objects(struct tasks *tasks)
{
	struct ordered_map used = {0};
	struct ordered_map *const maps[] = {&tasks->revisions, &tasks->secrets, &tasks->configs,
					    &tasks->registries};
	struct ordered_map_iter it = ordered_map_begin(&tasks->tasks);

	for (struct task *t; (t = ordered_map_next(&it)) != NULL;) {
		const Pb__ContainerSpec *spec = t->revision->task->container;
		sw_autostrv char **login_names = registry_login_names_of_container(spec);

		ordered_map_set(&used, ordered_map_id_key(t->revision->id), tasks);
		for (char **name = login_names; *name != NULL; name++) {
			const Pb__Registry *registry = find_registry(tasks, *name);

			if (registry != NULL)
				ordered_map_set(&used, ordered_map_id_key(registry->id), tasks);
		}
		for (size_t i = 0; i < spec->n_secrets; i++)
			ordered_map_set(&used, ordered_map_id_key(spec->secrets[i]->object_id),
					tasks);
		for (size_t i = 0; i < spec->n_configs; i++)
			ordered_map_set(&used, ordered_map_id_key(spec->configs[i]->object_id),
					tasks);
	}
	for (size_t k = 0; k < SW_COUNT(maps); k++) {
		struct ordered_map unused = {0};

		it = ordered_map_begin(maps[k]);
		while (ordered_map_next(&it) != NULL)
			if (!ordered_map_has(&used, it.key))
				ordered_map_set(&unused, it.key, tasks);
		it = ordered_map_begin(&unused);
		while (ordered_map_next(&it) != NULL)
			msg_free(ordered_map_remove(maps[k], it.key));
		ordered_map_fini(&unused);
	}
	ordered_map_fini(&used);
}

void tasks_apply_assignments(struct tasks *tasks, const Pb__Assignments *m)
{
	struct ordered_map changed_tasks = {0};

	tasks->has_snapshot |= m->snapshot;
	cache_objects(tasks, m);
	apply_networks(tasks, m);
	for (size_t i = 0; i < m->n_tasks; i++)
		if (m->tasks[i]->task != NULL)
			apply_task(tasks, m->tasks[i], &changed_tasks);
	if (m->snapshot)
		mark_unlisted_tasks_unassigned(tasks, m, &changed_tasks);
	for (size_t i = 0; i < m->n_removed_tasks; i++) {
		struct task *t =
			ordered_map_get(&tasks->tasks, ordered_map_id_key(m->removed_tasks[i]));

		if (t != NULL)
			mark_unassigned(t, &changed_tasks);
	}
	advance_changed_tasks(&changed_tasks);
	if (m->snapshot)
		drop_unused_networks(tasks);
	drop_unused_objects(tasks);
}

void tasks_report_all(struct tasks *tasks)
{
	struct ordered_map_iter it = ordered_map_begin(&tasks->tasks);

	for (struct task *t; (t = ordered_map_next(&it)) != NULL;) {
		task_data_learn(t);
		tasks->env.on_status(tasks->env.arg, &t->status);
	}
}

void tasks_on_container_exit(struct tasks *tasks, struct rt_container *c, const struct rt_exit *e)
{
	uint64_t id;
	struct task *t = sw_id_parse(rt_container_id(c), &id)
				 ? ordered_map_get(&tasks->tasks, ordered_map_id_key(id))
				 : NULL;

	if (t != NULL && t->container == c && t->step < STEP_ENDED)
		task_on_exit(t, e);
}

void tasks_remove_all(struct tasks *tasks, void (*cb)(void *), void *arg)
{
	struct ordered_map all_tasks = {0};
	struct ordered_map_iter it = ordered_map_begin(&tasks->tasks);

	for (struct task *t; (t = ordered_map_next(&it)) != NULL;)
		mark_unassigned(t, &all_tasks);
	if (ordered_map_count(&all_tasks) == 0) {
		cb(arg);
		return;
	}
	tasks->on_all_removed = cb;
	tasks->all_removed_arg = arg;
	advance_changed_tasks(&all_tasks);
}

/* ---- queries ---- */

struct probes *tasks_get_probes(const struct tasks *tasks)
{
	return tasks->probes;
}

struct host_shutdown *tasks_get_host_shutdown(struct tasks *tasks)
{
	return &tasks->host_shutdown;
}

bool tasks_is_host_shutting_down(const struct tasks *tasks)
{
	return tasks->host_shutdown.tasks != NULL;
}

bool tasks_are_all_being_removed(const struct tasks *tasks)
{
	return tasks->on_all_removed != NULL;
}

char *tasks_registry_auth(const struct tasks *tasks, const char *image)
{
	sw_autostrv char **names = registry_login_names(image);
	char *logins = NULL;

	for (char **name = names; *name != NULL; name++) {
		const Pb__Registry *r = find_registry(tasks, *name);

		if (r != NULL)
			registry_logins_append(&logins, r->spec->auth);
	}
	return logins;
}

bool tasks_must_wait_for_secrets(const struct tasks *tasks, const Pb__ContainerSpec *c)
{
	return !tasks->has_snapshot && c->n_secrets + c->n_configs > 0;
}

const Pb__Secret *tasks_find_secret(const struct tasks *tasks, uint64_t id)
{
	return ordered_map_get(&tasks->secrets, ordered_map_id_key(id));
}

const Pb__Config *tasks_find_config(const struct tasks *tasks, uint64_t id)
{
	return ordered_map_get(&tasks->configs, ordered_map_id_key(id));
}

bool tasks_network_is_internal(const struct tasks *tasks, uint64_t id)
{
	const Pb__Network *n = ordered_map_get(&tasks->networks, ordered_map_id_key(id));

	return n != NULL && n->spec->internal;
}

static void *first_value_after_id(const struct ordered_map *map, uint64_t id)
{
	/* ordered_map_id_key(id) is the pair (id, 0), so this seeks just past it. */
	struct ordered_map_iter it = ordered_map_seek(map, ordered_map_pair_key(id, 1));

	return ordered_map_next(&it);
}

const Pb__Network *tasks_next_network(const struct tasks *tasks, uint64_t after_id)
{
	return first_value_after_id(&tasks->networks, after_id);
}

struct task *tasks_next_task(const struct tasks *tasks, uint64_t after_id)
{
	return first_value_after_id(&tasks->tasks, after_id);
}

size_t tasks_count(const struct tasks *tasks)
{
	return ordered_map_count(&tasks->tasks);
}

size_t tasks_count_running(const struct tasks *tasks)
{
	struct ordered_map_iter it = ordered_map_begin(&tasks->tasks);
	size_t n = 0;

	for (const struct task *t; (t = ordered_map_next(&it)) != NULL;)
		n += t->step == STEP_RUNNING;
	return n;
}

bool tasks_is_task_finished(const struct tasks *tasks, uint64_t task_id)
{
	const struct task *t = ordered_map_get(&tasks->tasks, ordered_map_id_key(task_id));

	return t == NULL || t->step >= STEP_ENDED ||
	       (task_must_stay_stopped(t) && t->step != STEP_RUNNING);
}

char *task_display_name(const Pb__TaskAssignment *a)
{
	return a->task->slot != 0 ? sw_asprintf("%s.%u", a->service_name, a->task->slot)
				  : sw_strdup(a->service_name);
}

void tasks_for_each_container(const struct tasks *tasks,
			      void (*cb)(const Pb__TaskAssignment *a, const struct rt_container *c,
					 void *arg),
			      void *arg)
{
	struct ordered_map_iter it = ordered_map_begin(&tasks->tasks);

	for (const struct task *t; (t = ordered_map_next(&it)) != NULL;)
		if (t->container != NULL && t->assignment != NULL)
			cb(t->assignment, t->container, arg);
}

struct rt_container *tasks_get_running_container(const struct tasks *tasks, uint64_t task_id,
						 struct sw_error *err)
{
	const struct task *t = ordered_map_get(&tasks->tasks, ordered_map_id_key(task_id));

	if (t == NULL)
		sw_fail(err, SW_ENOTFOUND, "task %s is not on node %s", sw_id_format(task_id).text,
			tasks->env.hostname);
	else if (t->status.stopped && t->step < STEP_ENDED)
		sw_fail(err, SW_EPRECOND, "task %s is stopped: start it first",
			sw_id_format(task_id).text);
	else if (task_is_between_runs(t))
		sw_fail(err, SW_EPRECOND, "task %s is waiting to be restarted",
			sw_id_format(task_id).text);
	else if (t->step > STEP_RUNNING ||
		 (t->step == STEP_RUNNING && rt_state_of(t->container) == RT_EXITED))
		sw_fail(err, SW_EPRECOND, "task %s has ended, or is being stopped",
			sw_id_format(task_id).text);
	else if (t->step < STEP_RUNNING || rt_state_of(t->container) != RT_RUNNING)
		sw_fail(err, SW_EPRECOND, "task %s is not running yet", sw_id_format(task_id).text);
	else
		return t->container;
	return NULL;
}
