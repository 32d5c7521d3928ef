/*
 * Relays exec, copy and port-forwarding calls to a task. Each call begins with a start message,
 * which names the task and its node. From then on, messages are passed between the operator and
 * that node's agent. This file checks that the task is within the caller's projects, and that the node
 * can be reached. The agent checks that the task is running, and heeds no second start message.
 */
#include "manager/control/internal.h"

#include "base/id.h"
#include "base/str.h"
#include "manager/control/image/image_rights.h"
#include "manager/scope/gifts.h"
#include "proto/local.pb-c.h"
#include "proto/msg.h"
#include "proto/task_access.pb-c.h"

/* How long a follower waits to hear of a task that the caller has from the leader. */
enum { LAG_POLL_MS = 50, LAG_POLLS_MAX = 100 };

/* Returns the location (task and node) given in a start message, or NULL for any other message. */
static const Pb__TaskLocation *task_location_of(const ProtobufCMessage *m)
{
	const Pb__ExecRequest *exec = (const Pb__ExecRequest *)m;
	const Pb__CopyRequest *copy = (const Pb__CopyRequest *)m;
	const Pb__ForwardRequest *forward = (const Pb__ForwardRequest *)m;

	if (m->descriptor == &pb__exec_request__descriptor)
		return exec->part_case == PB__EXEC_REQUEST__PART_START ? exec->start->location
								       : NULL;
	if (m->descriptor == &pb__forward_request__descriptor)
		return forward->part_case == PB__FORWARD_REQUEST__PART_START
			       ? forward->start->location
			       : NULL;
	if (m->descriptor == &pb__copy_request__descriptor)
		return copy->part_case == PB__COPY_REQUEST__PART_START ? copy->start->location
								       : NULL;
	if (m->descriptor == &pb__task_image_request__descriptor)
		return ((const Pb__TaskImageRequest *)m)->location;
	return NULL;
}

/* The error messages are sentence fragments, because callers prefix them with the node's name. */
struct rpc_channel *control_get_agent_channel(struct control *c, uint64_t node_id,
					      struct sw_error *err)
{
	const Pb__Node *n = store_node(c->env.store, node_id);

	if (c->refcount.closing)
		sw_fail(err, SW_EUNAVAIL, "was not contacted: this manager is stopping");
	else if (n == NULL)
		sw_fail(err, SW_ENOTFOUND, "does not belong to this cluster");
	else if (n->state != PB__NODE_STATE__NODE_READY)
		sw_fail(err, SW_EUNAVAIL, "is down");
	else if (n->description == NULL || n->description->peer_port == 0 ||
		 *n->description->address == 0)
		sw_fail(err, SW_EPRECOND, "can't be reached (its address or port is unknown)");
	else
		return ctl_get_or_open_channel(c, n);
	return NULL;
}

static struct sw_error make_unreachable_task_error(const struct control *c,
						   const Pb__TaskLocation *location,
						   const struct sw_error *reason)
{
	const Pb__Node *n = store_node(c->env.store, location->node_id);
	struct sw_error err;

	sw_fail(&err, reason->code, "task %s is on node %s, which %s",
		sw_id_format(location->task_id).text,
		n != NULL && n->description != NULL ? n->description->hostname
						    : sw_id_format(location->node_id).text,
		reason->msg);
	return err;
}

static void refuse_task_call(struct rpc_stream *s, const struct sw_error *err)
{
	rpc_stream_set_ops(s, NULL, NULL);
	rpc_stream_finish(s, err);
}

/* Whether 127.0.0.1 in the task leads only to the caller's projects. */
static bool has_private_loopback(const struct rights *r, const Pb__Task *t)
{
	const Pb__Revision *revision = t != NULL ? store_revision(r->store, t->revision_id) : NULL;

	if (revision == NULL || !rights_cover_object(r, PB__KIND__KIND_TASK, t) ||
	    sw_streq(revision->task->network_mode, "host"))
		return false;
	for (size_t i = 0; i < revision->task->n_anchors; i++)
		if (revision->task->anchors[i]->network)
			return i < t->n_anchor_task_ids &&
			       has_private_loopback(r, store_task(r->store, t->anchor_task_ids[i]));
	return true;
}

/* Decides on the first message of every call that is relayed for a scoped caller. */
static int check_within_scope(const struct rights *r, ProtobufCMessage *m, struct sw_error *err)
{
	const Pb__TaskLocation *location = task_location_of(m);

	if (location == NULL)
		return rights_narrow_request(r, m, err);
	const Pb__Task *t = store_task(r->store, location->task_id);
	const Pb__Revision *revision = t != NULL ? store_revision(r->store, t->revision_id) : NULL;

	if (revision == NULL || t->node_id != location->node_id ||
	    !rights_cover_object(r, PB__KIND__KIND_TASK, t))
		return rights_require(r, NULL, "that task is not on that node, or", err);
	if (m->descriptor == &pb__forward_request__descriptor && !has_private_loopback(r, t))
		return rights_require(r, NULL, "the network that this task shares", err);
	/* The node looks only at the image's name. */
	if (m->descriptor == &pb__task_image_request__descriptor &&
	    !sw_streq(((const Pb__TaskImageRequest *)m)->image, revision->task->container->image))
		return rights_require(r, NULL, "an image other than the task's", err);
	return gifts_check_task(r->store, t, err);
}

static void relay_or_refuse(struct control *c, struct rpc_stream *s, const ProtobufCMessage *m)
{
	const struct rights rights = rights_of_call(c->env.store, s);
	const Pb__TaskLocation *location = task_location_of(m);
	/* A request that is about no task names its node. */
	const ProtobufCFieldDescriptor *node_field =
		protobuf_c_message_descriptor_get_field_by_name(m->descriptor, "node_id");
	sw_automsg ProtobufCMessage *narrowed = rights.is_scoped ? msg_clone(m) : NULL;
	struct rpc_channel *channel = NULL;
	struct sw_error err = {0};

	if (narrowed != NULL && check_within_scope(&rights, narrowed, &err) != 0) {
		refuse_task_call(s, &err);
		return;
	}
	if (node_field != NULL)
		channel = control_get_agent_channel(
			c, *(const uint64_t *)((const char *)m + node_field->offset), &err);
	else if (location == NULL)
		sw_fail(&err, SW_EINVAL, "the first message must name a task");
	else if ((channel = control_get_agent_channel(c, location->node_id, &err)) == NULL)
		err = make_unreachable_task_error(c, location, &err);
	if (channel != NULL)
		rpc_forward(s, channel, narrowed ?: m);
	else
		refuse_task_call(s, &err);
}

/* A scoped call that waits for this manager's store to have its task. */
struct held_call {
	struct control *control;
	struct rpc_stream *stream; /* NULL once the caller has gone */
	ProtobufCMessage *first_message;
	struct sw_timer timer;
	struct sw_refcount refcount;
	unsigned n_polls;
};

static bool names_unplaced_task(const struct store *store, const ProtobufCMessage *m)
{
	const Pb__TaskLocation *location = task_location_of(m);
	const Pb__Task *t = location != NULL ? store_task(store, location->task_id) : NULL;

	return location != NULL && (t == NULL || t->node_id == 0);
}

static void held_call_on_closed(struct sw_refcount *refcount)
{
	sw_autofree struct held_call *h = container_of(refcount, struct held_call, refcount);

	msg_free(h->first_message);
	sw_refcount_release(&h->control->refcount);
}

static void held_call_on_poll(struct sw_timer *timer)
{
	struct held_call *h = container_of(timer, struct held_call, timer);

	if (h->stream != NULL && !h->control->refcount.closing && ++h->n_polls < LAG_POLLS_MAX &&
	    names_unplaced_task(h->control->env.store, h->first_message)) {
		sw_timer_set(timer, LAG_POLL_MS);
		return;
	}
	if (h->stream != NULL) {
		rpc_stream_set_paused(h->stream, false);
		relay_or_refuse(h->control, h->stream, h->first_message);
	}
	sw_timer_close(timer);
	sw_refcount_call_when_zero(&h->refcount, held_call_on_closed);
}

static void held_call_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	((struct held_call *)arg)->stream = NULL;
}

static void relay_on_first_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_end = held_call_on_end};
	struct control *c = arg;
	struct held_call *h;

	if (!rights_of_call(c->env.store, s).is_scoped || !names_unplaced_task(c->env.store, m)) {
		relay_or_refuse(c, s, m);
		return;
	}
	h = sw_new(struct held_call);
	*h = (struct held_call){.control = c, .stream = s, .first_message = msg_clone(m)};
	sw_refcount_acquire(&c->refcount);
	sw_timer_init(&h->timer, c->env.loop, &h->refcount, held_call_on_poll);
	sw_timer_set(&h->timer, LAG_POLL_MS);
	rpc_stream_set_ops(s, &ops, h);
	rpc_stream_set_paused(s, true);
}

static void relay_on_half_close(struct rpc_stream *s, void *arg)
{
	struct sw_error err;

	(void)arg;
	sw_fail(&err, SW_EINVAL, "the stream ended without a request");
	refuse_task_call(s, &err);
}

static void relay_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	(void)arg;
}

void ctl_on_relayed_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_message = relay_on_first_message,
						  .on_half_close = relay_on_half_close,
						  .on_end = relay_on_end};

	(void)m;
	rpc_stream_set_ops(s, &ops, arg);
}
