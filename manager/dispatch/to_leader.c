/* Collects the sessions' heartbeats, statuses and descriptions into reports for the leader. */
#include "manager/dispatch/dispatcher_internal.h"

#include "base/clock.h"
#include "base/mem.h"
#include "proto/msg.h"

/*
 * A manager without agents still reports to the leader at this interval, so that the leader can
 * check that all managers hold the same data.
 */
enum { EMPTY_REPORT_INTERVAL_MS = 5000 };
/*
 * The limits of one report to the leader. An item is a task status or a node description.
 * Heartbeats do not count toward the limits, and are always included.
 */
enum { REPORT_MAX_ITEMS = 2000, REPORT_MAX_BYTES = 1 << 20 };
/*
 * A report may cost the leader a pass and a Raft entry. Beyond this rate, a node's news waits for the
 * next round of heartbeats. Only each task's latest status is kept, so no backlog builds up.
 */
static const struct sw_rate_limit urgent_reports = {.per_s = 50, .burst = 5000};

struct budget { /* the space left in a report */
	size_t items, bytes;
};

static bool spend_budget(struct budget *b, const ProtobufCMessage *m)
{
	size_t size = protobuf_c_message_get_packed_size(m);

	if (b->items == 0 || b->bytes < size)
		return false;
	b->items--;
	b->bytes -= size;
	return true;
}

static bool is_description_stored(const struct session_stream *s)
{
	const Pb__Node *n = store_node(s->dispatcher->env.store, s->node_id);

	return n != NULL && n->description != NULL &&
	       msg_equal(&n->description->base, &s->description->base);
}

static Pb__NodeReport *build_node_report(struct session_stream *s, struct budget *budget)
{
	Pb__NodeReport *r = sw_new(Pb__NodeReport);
	struct ordered_map_iter it = ordered_map_begin(&s->statuses);
	bool everything_fits = true;

	pb__node_report__init(r);
	r->node_id = s->node_id;
	r->applied_index = assigner_acked_index(s->dispatcher->assigner, s->node_id);
	/*
	 * Resend the node's description if the store has a different one. Ours may have been lost
	 * in a change of leader, or overwritten by the node's old session on another manager.
	 */
	if (s->heard_from_agent && s->description != NULL && !is_description_stored(s))
		s->description_sent = false;
	if (!s->description_sent && s->description != NULL) {
		everything_fits = spend_budget(budget, &s->description->base);
		if (everything_fits)
			r->description = msg_clone_of(Pb__NodeDescription, s->description);
		s->description_sent = everything_fits;
	}
	for (struct status_entry *entry;
	     s->has_unsent_data && (entry = ordered_map_next(&it)) != NULL;) {
		if (entry->sent)
			continue;
		if (!spend_budget(budget, &entry->status->base)) {
			everything_fits = false;
			break;
		}
		entry->sent = true;
		msg_add(&r->statuses, &r->n_statuses, msg_clone(&entry->status->base));
	}
	s->in_report = true;
	s->heartbeat_pending = s->heard_from_agent = false;
	s->has_unsent_data = !everything_fits;
	sw_list_remove(&s->report_link);
	if (s->has_unsent_data)
		sw_list_append(&s->dispatcher->to_report, &s->report_link);
	return r;
}

static void requeue_failed_report(struct dispatcher *d, const Pb__StatusBatch *batch)
{
	for (size_t i = 0; i < batch->n_nodes; i++) {
		struct session_stream *s = dispatcher_session(d, batch->nodes[i]->node_id);

		if (s == NULL)
			continue;
		s->heartbeat_pending = s->has_unsent_data = true;
		if (batch->nodes[i]->description != NULL)
			s->description_sent = false;
		for (size_t k = 0; k < batch->nodes[i]->n_statuses; k++) {
			struct status_entry *entry = ordered_map_get(
				&s->statuses,
				ordered_map_id_key(batch->nodes[i]->statuses[k]->task_id));

			if (entry != NULL)
				entry->sent = false;
		}
	}
}

static void dispatcher_on_reported(void *arg, int rc, uint64_t leader_raft_index)
{
	struct dispatcher *d = arg;
	sw_automsg Pb__StatusBatch *batch = take_ptr(&d->report_in_flight);

	d->is_reporting = false;
	if (rc == 0)
		d->failing_since_ms = 0;
	else if (d->failing_since_ms == 0)
		d->failing_since_ms = sw_mono_ms();
	if (rc != 0)
		requeue_failed_report(d, batch);
	for (size_t i = 0; i < batch->n_nodes; i++) {
		struct session_stream *s = dispatcher_session(d, batch->nodes[i]->node_id);

		if (s != NULL && s->in_report && rc == 0)
			assigner_set_leader_raft_index(d->assigner, s->node_id, leader_raft_index);
		if (s != NULL)
			s->in_report = false;
	}
	/* Send any remaining data at once. After a failure, the heartbeat timer retries. */
	if (rc == 0 && (!sw_list_is_empty(&d->to_report) || d->heartbeats_are_due))
		dispatcher_schedule_flush(d);
	sw_refcount_release(&d->refcount);
}

static void add_node_report(Pb__StatusBatch *batch, struct session_stream *s, struct budget *budget)
{
	if (s->has_hello && !s->in_report)
		msg_add(&batch->nodes, &batch->n_nodes, build_node_report(s, budget));
}

/* Nodes take turns, so that a node with a constant backlog does not hold up the others. */
static void add_node_reports(struct dispatcher *d, Pb__StatusBatch *batch)
{
	struct ordered_map_iter it = ordered_map_begin(&d->sessions);
	struct budget budget = {REPORT_MAX_ITEMS, REPORT_MAX_BYTES};

	while (budget.items > 0 && !sw_list_is_empty(&d->to_report)) {
		struct session_stream *s = sw_list_entry(sw_list_pop(&d->to_report),
							 struct session_stream, report_link);

		add_node_report(batch, s, &budget);
		if (s->has_hello && s->has_unsent_data)
			budget.items = 0;
	}
	for (struct session_stream *s;
	     d->heartbeats_are_due && (s = ordered_map_next(&it)) != NULL;)
		if (s->heartbeat_pending || s->has_unsent_data)
			add_node_report(batch, s, &budget);
}

void to_leader_queue(struct session_stream *s)
{
	s->has_unsent_data = true;
	if (sw_list_is_linked(&s->report_link) ||
	    sw_rate_left(&s->report_rate, urgent_reports, sw_mono_ms()) == 0)
		return;
	sw_rate_use(&s->report_rate, urgent_reports, sw_mono_ms(), 1);
	sw_list_append(&s->dispatcher->to_report, &s->report_link);
	dispatcher_schedule_flush(s->dispatcher);
}

void to_leader_flush(struct dispatcher *d)
{
	bool must_report = d->heartbeats_are_due &&
			   sw_mono_ms() - d->reported_at_ms >= EMPTY_REPORT_INTERVAL_MS;
	Pb__StatusBatch *batch;

	if (d->is_reporting || d->refcount.closing)
		return;
	batch = msg_new(&pb__status_batch__descriptor);
	add_node_reports(d, batch);
	d->heartbeats_are_due = false;
	if (batch->n_nodes == 0 && !must_report) {
		msg_free(&batch->base);
		return;
	}
	d->is_reporting = true;
	d->reported_at_ms = sw_mono_ms();
	d->report_in_flight = batch;
	sw_refcount_acquire(&d->refcount);
	d->env.send_reports(d->env.arg, batch, dispatcher_on_reported, d);
}
