/*
 * Relays exec, copy and port-forwarding calls to a task. Each call begins with a start message,
 * which names the task and its node. From then on, messages are passed between the operator and
 * that node's agent. This file checks only that the node can be reached. The agent checks that the
 * task is running.
 */
#include "manager/control/internal.h"

#include "base/id.h"
#include "proto/local.pb-c.h"
#include "proto/task_access.pb-c.h"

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

static void relay_on_first_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__TaskLocation *location = task_location_of(m);
	/* A request that is about no task names its node. */
	const ProtobufCFieldDescriptor *node_field =
		protobuf_c_message_descriptor_get_field_by_name(m->descriptor, "node_id");
	struct rpc_channel *channel = NULL;
	struct control *c = arg;
	struct sw_error err;

	if (node_field != NULL)
		channel = control_get_agent_channel(
			c, *(const uint64_t *)((const char *)m + node_field->offset), &err);
	else if (location == NULL)
		sw_fail(&err, SW_EINVAL, "the first message must name a task");
	else if ((channel = control_get_agent_channel(c, location->node_id, &err)) == NULL)
		err = make_unreachable_task_error(c, location, &err);
	if (channel != NULL)
		rpc_forward(s, channel, m);
	else
		refuse_task_call(s, &err);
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
