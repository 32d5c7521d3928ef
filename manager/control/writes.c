/*
 * Executes the RPC methods that change the state. Each write builds a transaction from the current
 * state, proposes it to Raft, and replies to the caller. After a conflict, the transaction is built
 * again. If the method's `build` function returns SW_EUNAVAIL, the write waits for the store to
 * change.
 *
 * An exclusive write (see exclusive.c) must run alone. It waits until no writes are in flight, and
 * it blocks later writes. Any waiting write is dropped if its caller disconnects.
 */
#include "manager/control/internal.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/deploy/overtaking.h"
#include "manager/control/operator/rights.h"
#include "manager/control/operator/scoped_writes.h"
#include "manager/scope/event_owners.h"
#include "manager/store/events.h"
#include "proto/msg.h"

#include <stdio.h>

enum {
	MAX_ATTEMPTS = 20, /* how many times a write is attempted if it keeps conflicting */
	DEADLINE_CHECK_INTERVAL_MS = 250, /* how often to check the waiting writes' deadlines */
	/*
	 * A waiting write gives up when its deadline is this close. Giving up early lets us tell
	 * the caller what the write was waiting for; otherwise, the caller would see only a
	 * timeout.
	 */
	DEADLINE_MARGIN_MS = 750,
};

/* The state of one write, from its request to its reply. */
struct write_op {
	struct sw_list link; /* in control.waiting_writes or control.proposed_writes */
	struct control *control;
	struct rpc_stream *stream; /* NULL once the caller has disconnected */
	const struct ctl_write_method *write_method;
	ProtobufCMessage *request, *reply;
	char *actor;       /* the caller's name, recorded in events */
	bool is_from_node; /* what a node reports is the cluster's own doing, and has no actor */
	enum rpc_role role;
	uint32_t release; /* the caller's */
	uint64_t arrival; /* its number in the order of deploys, unless it has a turn */
	char *stack; /* the one that it deploys or removes, as of the last attempt; may be NULL */
	unsigned n_attempts;
	bool in_flight; /* its transaction has been proposed, and the result is pending */
	struct sw_error wait_reason;
	ctl_write_cb *on_end; /* for the leader's own writes, which have no stream */
	void *on_end_arg;
};

/* Ends this write's exclusive access, if it has any, and wakes the waiting writes. */
static void release_exclusivity(struct write_op *op)
{
	struct control *c = op->control;

	if (c->exclusive_write == op)
		c->exclusive_write = NULL;
	if (!sw_list_is_empty(&c->waiting_writes) && !c->refcount.closing)
		sw_deferred_schedule(&c->deferred_write_retry);
}

static void op_free(struct write_op *op)
{
	struct control *c = op->control;

	sw_list_remove(&op->link);
	release_exclusivity(op);
	msg_free(op->request);
	free(op->actor);
	free(op->stack);
	msg_free(op->reply);
	free(op);
	sw_refcount_release(&c->refcount);
}

static void op_finish(struct write_op *op, const struct sw_error *err)
{
	struct rpc_stream *s = op->stream;

	if (s != NULL) {
		rpc_stream_set_ops(s, NULL, NULL);
		if (err != NULL && err->code != 0)
			rpc_stream_finish(s, err);
		else
			rpc_stream_reply(s, op->reply);
	}
	if (op->on_end != NULL)
		op->on_end(op->on_end_arg, err != NULL && err->code != 0 ? err : NULL);
	op_free(op);
}

static void op_attempt(struct write_op *op);

static void op_on_proposal_result(void *arg, int rc, const struct sw_error *err)
{
	struct write_op *op = arg;

	op->in_flight = false;
	sw_list_remove(&op->link);
	op->control->n_writes_in_flight--;
	release_exclusivity(op);
	if (rc == SW_ECONFLICT && op->n_attempts < MAX_ATTEMPTS && op->stream != NULL) {
		op_attempt(op);
		return;
	}
	op_finish(op, rc != 0 ? err : NULL);
}

static void op_wait(struct write_op *op, const struct sw_error *reason)
{
	op->wait_reason = *reason;
	if (!sw_list_is_linked(&op->link))
		sw_list_append(&op->control->waiting_writes, &op->link);
	if (!sw_timer_is_set(&op->control->write_deadline_timer))
		sw_timer_set(&op->control->write_deadline_timer, DEADLINE_CHECK_INTERVAL_MS);
}

static bool is_near_deadline(const struct write_op *op)
{
	uint64_t deadline_ms = op->stream != NULL ? rpc_stream_deadline(op->stream) : 0;

	return deadline_ms != 0 &&
	       uv_now(op->control->env.loop) + DEADLINE_MARGIN_MS >= deadline_ms;
}

static void writes_on_deadline_timer(struct sw_timer *t)
{
	struct control *c = container_of(t, struct control, write_deadline_timer);

	sw_list_each_safe (l, &c->waiting_writes) {
		struct write_op *op = sw_list_entry(l, struct write_op, link);
		struct sw_error err;

		if (!is_near_deadline(op))
			continue;
		sw_fail(&err, SW_EPRECOND, "timed out: %s", op->wait_reason.msg);
		op_finish(op, &err);
	}
	if (!sw_list_is_empty(&c->waiting_writes))
		sw_timer_set(t, DEADLINE_CHECK_INTERVAL_MS);
}

/* The code is one that clients don't retry. */
static int fail_with_outage(const struct control *c, struct sw_error *err)
{
	return sw_fail(err, SW_EPRECOND, "the change was not made: %s", c->outage);
}

/*
 * A deploy that finds nothing to change has no transaction that could conflict. So it must not be
 * built while another deploy of its stack is in flight, which would then take effect after it.
 */
static bool must_wait_for_stack(struct write_op *op)
{
	struct control *c = op->control;
	const char *stack = overtaking_stack_of(c->env.store, op->write_method, op->request);

	free(take_ptr(&op->stack));
	if (stack == NULL || c->refcount.closing)
		return false;
	op->stack = sw_strdup(stack);
	sw_list_each_safe (l, &c->proposed_writes) {
		const struct write_op *other = sw_list_entry(l, struct write_op, link);

		if (other->stack != NULL && sw_streq(other->stack, stack))
			return true;
	}
	return false;
}

static void op_attempt(struct write_op *op)
{
	struct control *c = op->control;
	const struct rights rights = rights_of(c->env.store, op->role, op->actor);
	struct store_tx *tx;
	struct sw_error err = {0};
	bool is_exclusive;
	int rc;

	if (c->exclusive_write != NULL && c->exclusive_write != op && !c->refcount.closing &&
	    *c->outage == 0) {
		sw_fail(&err, SW_EUNAVAIL, "another change must finish first");
		op_wait(op, &err);
		return;
	}
	if (must_wait_for_stack(op)) {
		sw_fail(&err, SW_EUNAVAIL, "another change of stack %s must finish first",
			op->stack);
		op_wait(op, &err);
		return;
	}
	tx = store_tx_new(c->env.store, c->env.proposer.wall_ms(c->env.proposer.arg));
	op->n_attempts++;
	msg_free(op->reply);
	op->reply = msg_new(op->write_method->method->reply_type);
	rc = ctl_check_disk_space(c->env.store, op->write_method->method, &err);
	c->write_arrival = op->arrival;
	c->write_release = op->release;
	if (rc == 0)
		rc = ctl_build_write(c, &rights, op->write_method, tx, op->request, op->reply,
				     &err);
	c->write_arrival = c->write_release = 0;
	if (*c->outage != 0 && (rc == SW_EUNAVAIL || (rc == 0 && !store_tx_is_empty(tx))))
		rc = fail_with_outage(c, &err);
	is_exclusive = rc == 0 && ctl_write_is_exclusive(tx);
	if (is_exclusive)
		c->exclusive_write = op;
	else if (c->exclusive_write == op)
		release_exclusivity(op); /* the rebuilt transaction is not exclusive */
	if ((rc == SW_EUNAVAIL || (is_exclusive && c->n_writes_in_flight > 0)) &&
	    !c->refcount.closing) {
		op->n_attempts--; /* waiting does not count as an attempt */
		if (rc == 0)
			sw_fail(&err, SW_EUNAVAIL, "other changes must finish first");
		op_wait(op, &err);
	} else if (rc != 0 || store_tx_is_empty(tx)) {
		op_finish(op, rc != 0 ? &err : NULL);
	} else {
		op->in_flight = true;
		sw_list_append(&c->proposed_writes, &op->link);
		c->n_writes_in_flight++;
		events_record_changes(tx, c->env.proposer.rand);
		event_owners_record(tx);
		if (!op->is_from_node)
			events_set_actor(tx, op->actor);
		c->env.proposer.propose(c->env.proposer.arg, tx, op_on_proposal_result, op);
	}
	store_tx_free(tx);
}

static void op_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct write_op *op = arg;

	(void)s;
	(void)status;
	op->stream = NULL;
	if (!op->in_flight)
		op_free(op);
}

static const struct rpc_stream_ops op_stream_ops = {.on_end = op_on_stream_end};

static struct write_op *op_new(struct control *c, const ProtobufCMessage *request,
			       const struct ctl_write_method *w, const char *actor)
{
	struct write_op *op = sw_new(struct write_op);

	op->control = c;
	op->write_method = w;
	op->arrival = overtaking_note_arrival(c);
	op->request = msg_clone(request);
	op->actor = sw_strdup(actor);
	sw_refcount_acquire(&c->refcount);
	return op;
}

void ctl_start_write(struct control *c, struct rpc_stream *s, const ProtobufCMessage *request,
		     const struct ctl_write_method *w)
{
	struct write_op *op = op_new(c, request, w, rights_of_call(c->env.store, s).name);

	op->stream = s;
	op->role = rpc_stream_peer(s)->role;
	op->release = rpc_stream_peer_release(s);
	op->is_from_node = rpc_stream_peer(s)->node_id != 0;
	rpc_stream_set_ops(s, &op_stream_ops, op);
	op_attempt(op);
}

void ctl_start_own_write(struct control *c, const char *actor, const ProtobufCMessage *request,
			 const struct ctl_write_method *w, ctl_write_cb *on_end, void *arg)
{
	struct write_op *op = op_new(c, request, w, actor);

	op->role = RPC_ROLE_LOCAL;
	op->on_end = on_end;
	op->on_end_arg = arg;
	op_attempt(op);
}

static void retry_waiting_writes(struct sw_deferred *deferred)
{
	struct control *c = container_of(deferred, struct control, deferred_write_retry);
	struct sw_list to_retry;

	/*
	 * A write that must keep waiting rejoins c->waiting_writes. We first move all the writes to
	 * a separate list, so that each is tried only once.
	 */
	sw_list_init(&to_retry);
	for (struct sw_list *link; (link = sw_list_pop(&c->waiting_writes)) != NULL;)
		sw_list_append(&to_retry, link);
	for (struct sw_list *link; (link = sw_list_pop(&to_retry)) != NULL;)
		op_attempt(sw_list_entry(link, struct write_op, link));
}

void control_set_outage(struct control *c, const char *reason)
{
	struct sw_error err;

	snprintf(c->outage, sizeof c->outage, "%s", reason);
	if (*reason == 0)
		return;
	fail_with_outage(c, &err);
	for (struct sw_list *link; (link = sw_list_pop(&c->waiting_writes)) != NULL;)
		op_finish(sw_list_entry(link, struct write_op, link), &err);
	/* After SW_EUNKNOWN a client would try again, and then hear that nothing was changed. */
	sw_fail(&err, SW_ETIMEOUT, "the change is not stored yet, but may still take effect: %s",
		reason);
	for (struct sw_list *link; (link = sw_list_pop(&c->proposed_writes)) != NULL;) {
		struct write_op *op = sw_list_entry(link, struct write_op, link);

		if (op->stream == NULL)
			continue;
		rpc_stream_set_ops(op->stream, NULL, NULL);
		rpc_stream_finish(take_ptr(&op->stream), &err);
	}
}

void ctl_writes_init(struct control *c)
{
	sw_list_init(&c->proposed_writes);
	sw_list_init(&c->waiting_writes);
	sw_deferred_init(&c->deferred_write_retry, c->env.loop, &c->refcount, retry_waiting_writes);
	sw_timer_init(&c->write_deadline_timer, c->env.loop, &c->refcount,
		      writes_on_deadline_timer);
}

void ctl_writes_on_change(struct control *c, Pb__Kind kind)
{
	/* Tasks and events change often, but such changes never unblock a waiting write. */
	if (kind == PB__KIND__KIND_TASK || kind == PB__KIND__KIND_EVENT)
		return;
	if (!sw_list_is_empty(&c->waiting_writes) && !c->refcount.closing)
		sw_deferred_schedule(&c->deferred_write_retry);
}

void ctl_writes_close(struct control *c)
{
	struct sw_error err;

	sw_fail(&err, SW_ECANCELED, "this manager is stopping: try another manager");
	for (struct sw_list *link; (link = sw_list_pop(&c->waiting_writes)) != NULL;)
		op_finish(sw_list_entry(link, struct write_op, link), &err);
	sw_deferred_close(&c->deferred_write_retry);
	sw_timer_close(&c->write_deadline_timer);
}
