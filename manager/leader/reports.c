#include "manager/leader/reports.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/claims.h"
#include "manager/data/copies.h"
#include "manager/data/deletions.h"
#include "manager/leader/migrate.h"
#include "manager/store/events.h"
#include "manager/store/reasons.h"
#include "manager/store/task_requests.h"
#include "proto/condition/task.h"
#include "proto/container/grace_period.h"
#include "proto/msg.h"
#include "proto/network/ports.h"

struct report { /* either `status` or `description` is set */
	uint64_t node_id;
	Pb__TaskStatus *status;
	Pb__NodeDescription *description;
};

enum report_kind { REPORT_STATUS, REPORT_DESCRIPTION };

/* The leader writes reports to the store in passes. Each pass is one transaction. */
struct reports {
	struct ordered_map waiting;   /* (task or node ID, enum report_kind) -> struct report */
	struct ordered_map in_flight; /* the reports in the current pass, keyed like `waiting` */
};

static void report_free(struct report *report)
{
	if (report == NULL)
		return;
	msg_free(report->status != NULL ? &report->status->base : NULL);
	msg_free(report->description != NULL ? &report->description->base : NULL);
	free(report);
}

static void drop_reports(struct ordered_map *m)
{
	struct ordered_map_iter it = ordered_map_begin(m);

	for (struct report *report; (report = ordered_map_next(&it)) != NULL;)
		report_free(report);
	ordered_map_fini(m);
	*m = (struct ordered_map){0};
}

struct reports *reports_new(void)
{
	return sw_new(struct reports);
}

void reports_clear(struct reports *r)
{
	drop_reports(&r->waiting);
	drop_reports(&r->in_flight);
}

void reports_free(struct reports *r)
{
	reports_clear(r);
	free(r);
}

/*
 * Queues `report`, replacing any waiting report with the same key. If the waiting report has a
 * later task state, `report` is dropped instead, because a task's state never goes backwards.
 */
static void add_report(struct reports *r, struct ordered_map_key key, struct report *report)
{
	const struct report *old = ordered_map_get(&r->waiting, key);

	if (old != NULL && old->status != NULL && old->status->state > report->status->state)
		report_free(report);
	else
		report_free(ordered_map_set(&r->waiting, key, report));
}

void reports_add_status(struct reports *r, uint64_t node_id, const Pb__TaskStatus *s)
{
	struct report *report = sw_new(struct report);

	report->node_id = node_id;
	report->status = msg_clone_of(Pb__TaskStatus, s);
	migrate_status(report->status);
	add_report(r, ordered_map_pair_key(s->task_id, REPORT_STATUS), report);
}

void reports_add_description(struct reports *r, uint64_t node_id, const Pb__NodeDescription *d)
{
	struct report *report = sw_new(struct report);

	report->node_id = node_id;
	report->description = msg_clone_of(Pb__NodeDescription, d);
	add_report(r, ordered_map_pair_key(node_id, REPORT_DESCRIPTION), report);
}

static void add_reset_event(struct store_tx *tx, const Pb__Task *t)
{
	sw_autofree char *name =
		task_short_name(t, store_tx_get(tx, PB__KIND__KIND_SERVICE, t->service_id));
	struct sw_rand rand;

	sw_rand_init(&rand, t->id);
	events_add(tx, &rand,
		   &(struct event){"task", "reset", t->id, name,
				   "it failed again after a restart, so its files were reset; its "
				   "volumes are intact"});
}

/*
 * A restarted agent reports a task that awaits its health check as STARTING, because it does not
 * know that an earlier run of the container has made the task RUNNING.
 */
static const Pb__TaskStatus *as_restarting(const Pb__Task *t, const Pb__TaskStatus *s,
					   Pb__TaskStatus *buffer)
{
	if (t == NULL || !t->restarting || s->state != PB__TASK_STATE__TASK_STARTING ||
	    s->restarts < t->restarts)
		return s;
	*buffer = *s;
	buffer->state = PB__TASK_STATE__TASK_RUNNING;
	buffer->restarting = true;
	return buffer;
}

/* Returns the task's service if its containers may be stopped, and otherwise NULL. */
static const Pb__Service *stoppable_service(const struct store_tx *tx, const Pb__Task *t)
{
	const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, t->service_id);

	return s != NULL && task_requests_check_service(s, NULL) == 0 ? s : NULL;
}

/*
 * Whether no request explains why the node has stopped the container. That leaves its Docker socket.
 * A signal may take effect long after its request is done, so a kill always explains it.
 */
static bool was_stopped_unasked(const struct store_tx *tx, const Pb__Task *old, uint64_t done)
{
	bool was_killed =
		old->request != NULL && old->request->action == PB__TASK_ACTION__TASK_ACTION_KILL;

	return done == old->request_done && !task_has_request(old) && !was_killed &&
	       !stoppable_service(tx, old)->stopped;
}

/*
 * Takes the node's word on whether the container is stopped. This does not depend on the reported
 * state, which may be an earlier one if the agent has restarted.
 */
static void apply_stop(struct store_tx *tx, const Pb__Task *old, const Pb__TaskStatus *s)
{
	uint64_t serial = task_request_serial(old);
	uint64_t done = s->request_done < serial ? s->request_done : serial;
	/* A power failure may have cost the node its latest record. */
	bool stopped = s->stopped || (old->stopped && done <= old->request_done &&
				      s->reason == PB__TASK_REASON__REASON_REBOOT);

	if (done < old->request_done || (done == old->request_done && stopped == old->stopped) ||
	    (stopped && !old->stopped && stoppable_service(tx, old) == NULL))
		return;
	Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, old->id);

	if (stopped != t->stopped)
		t->state_ms = store_tx_now(tx);
	t->stopped = stopped;
	if (!stopped && old->stopped)
		t->stopped_by_socket = false;
	else if (stopped && !old->stopped && was_stopped_unasked(tx, old, done))
		t->stopped_by_socket = true;
	if (done > t->request_done)
		msg_set_str(&t->request_error, s->request_error);
	t->request_done = done;
}

static void apply_pause(struct store_tx *tx, const Pb__Task *old, const Pb__TaskStatus *s)
{
	if (s->paused != old->paused && s->request_done >= old->request_done)
		((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, old->id))->paused = s->paused;
}

static void apply_run_again(struct store_tx *tx, const struct report *report)
{
	const Pb__Task *t = store_tx_get(tx, PB__KIND__KIND_TASK, report->status->task_id);

	if (report->status->run_again && t != NULL && t->node_id == report->node_id &&
	    task_has_ended(t) && !task_has_start_request(t) && stoppable_service(tx, t) != NULL)
		task_requests_put_action(tx, stoppable_service(tx, t), t,
					 PB__TASK_ACTION__TASK_ACTION_START);
}

/* The node's clock may be wrong, but only the node can date what is reported late. */
static int64_t plausible_time_ms(const struct store_tx *tx, const Pb__Task *t, int64_t reported_ms)
{
	int64_t now_ms = store_tx_now(tx);

	return reported_ms >= t->created_ms && reported_ms < now_ms ? reported_ms : now_ms;
}

/* Like apply_stop, this does not depend on the reported state. */
static void apply_exits(struct store_tx *tx, const Pb__Task *old, const Pb__TaskStatus *s)
{
	if (s->exits <= old->exits)
		return;
	Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, old->id);

	t->exits = s->exits;
	t->last_exit_ms = plausible_time_ms(tx, t, s->last_exit_ms);
	msg_set_str(&t->last_exit, s->last_exit);
}

static void apply_memory_kill(struct store_tx *tx, const Pb__Task *old, const Pb__TaskStatus *s)
{
	if (s->out_of_memory_ms <= old->out_of_memory_ms)
		return;
	Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, old->id);

	t->out_of_memory_ms = s->out_of_memory_ms == s->last_exit_ms
				      ? t->last_exit_ms
				      : plausible_time_ms(tx, t, s->out_of_memory_ms);
}

static bool has_kill_event(const struct store_tx *tx, uint64_t service_id)
{
	struct store_change c;

	for (struct store_iter it = {0}; store_tx_next_change(tx, PB__KIND__KIND_EVENT, &it, &c);)
		if (c.new != NULL && ((const Pb__Event *)c.new)->service_id == service_id)
			return true;
	return false;
}

/*
 * The task may be removed in this very pass, so the event is not left to events_record_changes. One
 * stands for all replicas that are killed together, which could otherwise fill the log.
 */
static void add_kill_event(struct store_tx *tx, const Pb__Task *t)
{
	const Pb__Service *service = store_tx_get(tx, PB__KIND__KIND_SERVICE, t->service_id);
	struct sw_rand rand;

	if (service == NULL || has_kill_event(tx, service->id))
		return;
	sw_autofree char *name = task_short_name(t, service);
	sw_autofree char *message = grace_describe_kill(t->killed_after_ms);

	sw_rand_init(&rand, t->id);
	events_add(tx, &rand,
		   &(struct event){"task", "kill", t->id, name, message, .killed_in = service});
}

/* The time is the node's, and only tells one kill from the next. A restarted agent reports none. */
static void apply_grace_kill(struct store_tx *tx, const Pb__Task *old, const Pb__TaskStatus *s)
{
	bool is_new_kill = s->killed_ms != old->killed_ms;

	if (s->killed_ms == 0 || (!is_new_kill && s->killed_after_ms == old->killed_after_ms))
		return;
	Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, old->id);

	t->killed_ms = s->killed_ms;
	t->killed_after_ms = s->killed_after_ms;
	if (is_new_kill && t->killed_after_ms != 0)
		add_kill_event(tx, t);
}

/* A node can only choose a name that looks like an ID, and only once for each of its tasks. */
static void apply_hostname(struct store_tx *tx, const Pb__Task *old, const Pb__TaskStatus *s)
{
	if (s->named_after_id == 0 || old->named_after_id != 0)
		return;
	Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, old->id);

	t->named_after_id = s->named_after_id;
}

/* A node can only replace a port that the managers have chosen, and only with another such port. */
static void apply_host_ports(struct store_tx *tx, const Pb__Task *old, const Pb__TaskStatus *s)
{
	if (s->n_host_ports != old->n_host_ports)
		return;
	for (size_t i = 0; i < s->n_host_ports; i++) {
		uint32_t port = s->host_ports[i];
		bool is_ephemeral = port >= EPHEMERAL_PORT_FIRST && port <= EPHEMERAL_PORT_LAST;

		if (old->host_ports[i] == 0 || old->host_ports[i] == port || !is_ephemeral)
			continue;
		Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, old->id);

		t->host_ports[i] = port;
	}
}

/* They may come after the task's end. A restarted agent has forgotten those of an ended task. */
static void apply_diagnoses(struct store_tx *tx, const Pb__Task *old, const Pb__TaskStatus *s)
{
	bool is_same = s->n_diagnoses == old->n_diagnoses;

	for (size_t i = 0; is_same && i < s->n_diagnoses; i++)
		is_same = msg_equal(&s->diagnoses[i]->base, &old->diagnoses[i]->base);
	if (is_same || (task_has_ended(old) && old->n_diagnoses > 0))
		return;
	Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, old->id);

	while (t->n_diagnoses > 0)
		msg_free(&t->diagnoses[--t->n_diagnoses]->base);
	free(take_ptr(&t->diagnoses));
	for (size_t i = 0; i < s->n_diagnoses; i++)
		msg_add(&t->diagnoses, &t->n_diagnoses, msg_clone(&s->diagnoses[i]->base));
}

static void apply_message(const struct store_tx *tx, Pb__Task *t, const Pb__TaskStatus *s)
{
	task_set_message(tx, t, s->reason, s->message);
	if (t->reason == PB__TASK_REASON__REASON_UNKNOWN)
		return;
	t->closed_port = s->closed_port;
	msg_set_str(&t->notice, s->notice);
}

/* Copies a reported status to its task, unless the status is outdated or contains nothing new. */
static void apply_status(struct store_tx *tx, const struct report *report)
{
	const Pb__Task *old = store_tx_get(tx, PB__KIND__KIND_TASK, report->status->task_id);
	Pb__TaskStatus buffer;
	const Pb__TaskStatus *s = as_restarting(old, report->status, &buffer);
	Pb__Task *t;

	if (old != NULL && old->node_id == report->node_id && s->data != NULL)
		copies_record_changes(tx, old, s->data);
	if (old == NULL || old->node_id != report->node_id ||
	    old->state < PB__TASK_STATE__TASK_ASSIGNED)
		return;
	apply_diagnoses(tx, old, s);
	if (task_has_ended(old))
		return;
	/* The edits below may be made to `old` itself. */
	bool has_recovered = task_has_recovered(old, store_tx_now(tx));
	bool is_another_run =
		s->restarts > old->restarts || (old->running_ms != 0 && !task_is_up(old));

	apply_stop(tx, old, s);
	apply_pause(tx, old, s);
	apply_exits(tx, old, s);
	apply_memory_kill(tx, old, s);
	apply_grace_kill(tx, old, s);
	apply_hostname(tx, old, s);
	apply_host_ports(tx, old, s);
	if (s->state < old->state)
		return;
	copies_record_status(tx, old, s);
	if (s->state == old->state && sw_streq(s->message, old->message) &&
	    s->restarts == old->restarts && s->restarting == old->restarting &&
	    s->health == old->health)
		return;
	t = store_tx_edit(tx, PB__KIND__KIND_TASK, s->task_id);
	if (has_recovered)
		task_forgive_restarts(tx, t);
	if (s->state > t->state)
		t->state_ms = store_tx_now(tx);
	t->state = s->state;
	if (s->state == PB__TASK_STATE__TASK_RUNNING && t->running_ms == 0)
		t->running_ms = store_tx_now(tx);
	t->started_ms = s->started_ms ?: t->started_ms;
	if (!sw_is_empty(s->image_command) &&
	    strlen(s->image_command) <= TASK_IMAGE_COMMAND_MAX_BYTES)
		msg_set_str(&t->image_command, s->image_command);
	if (s->reset_at_restart > t->restarts && s->reset_at_restart <= s->restarts)
		add_reset_event(tx, t);
	t->restarts = s->restarts;
	t->restarting =
		(s->restarting || task_is_stopped(t)) && s->state == PB__TASK_STATE__TASK_RUNNING;
	t->health = s->health;
	t->exit_code = s->exit_code;
	t->pid = s->pid;
	if (task_is_up(t) && (is_another_run || (t->restarts > 0 && t->up_again_ms == 0)))
		t->up_again_ms = store_tx_now(tx);
	apply_message(tx, t, s);
}

static void apply_description(struct store_tx *tx, const struct report *report)
{
	const Pb__Node *old = store_tx_get(tx, PB__KIND__KIND_NODE, report->node_id);
	Pb__Node *n;

	if (old == NULL || (old->description != NULL &&
			    msg_equal(&old->description->base, &report->description->base)))
		return;
	deletions_follow_inventory(tx, old, report->description->data);
	n = store_tx_edit(tx, PB__KIND__KIND_NODE, old->id);
	if (n->description == NULL ||
	    !sw_streq(n->description->address, report->description->address))
		n->address_changed_ms = store_tx_now(tx);
	msg_free(n->description != NULL ? &n->description->base : NULL);
	n->description = msg_clone_of(Pb__NodeDescription, report->description);
	claims_prune_forgotten(n);
}

bool reports_apply(struct reports *r, struct store_tx *tx, size_t max_changes)
{
	while (ordered_map_count(&r->waiting) > 0) {
		struct ordered_map_iter it = ordered_map_begin(&r->waiting);
		struct report *report = ordered_map_next(&it);

		if (store_tx_change_count(tx) >= max_changes)
			return false;
		if (report->status != NULL) {
			apply_status(tx, report);
			apply_run_again(tx, report);
		} else {
			apply_description(tx, report);
		}
		ordered_map_remove(&r->waiting, it.key);
		report_free(ordered_map_set(&r->in_flight, it.key, report));
	}
	return true;
}

void reports_finish_pass(struct reports *r, bool committed)
{
	struct ordered_map_iter it = ordered_map_begin(&r->in_flight);

	if (committed) {
		drop_reports(&r->in_flight);
		return;
	}
	for (struct report *report; (report = ordered_map_next(&it)) != NULL;) {
		if (ordered_map_has(&r->waiting, it.key))
			report_free(report); /* a newer report arrived during the pass */
		else
			ordered_map_set(&r->waiting, it.key, report);
	}
	ordered_map_fini(&r->in_flight);
	r->in_flight = (struct ordered_map){0};
}

bool reports_are_pending(const struct reports *r)
{
	return ordered_map_count(&r->waiting) > 0;
}
