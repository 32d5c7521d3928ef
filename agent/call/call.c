/* Common code for creating, answering and freeing long-running RPC calls. */
#include "agent/call/call.h"

#include "base/mem.h"
#include "base/trouble.h"

void *call_new(const struct call_env *env, struct rpc_stream *s, const struct rpc_stream_ops *ops,
	       struct call_kind *kind, size_t size)
{
	struct sw_error err;
	struct call *c;

	if (kind->n_open >= kind->max_open) {
		sw_fail(&err, SW_EFULL, "node %s has reached its limit of %u %s: try again later",
			env->hostname, kind->n_open, kind->plural_name);
		sw_trouble_note("has refused requests about its containers", err.msg,
				SW_TROUBLE_INCIDENT_MS);
		rpc_stream_finish(s, &err);
		return NULL;
	}
	kind->n_open++;
	c = sw_alloc(size);
	c->env = env;
	c->kind = kind;
	c->stream = s;
	rpc_stream_set_ops(s, ops, c);
	return c;
}

void call_finish(struct call *c, const struct sw_error *err)
{
	struct rpc_stream *s = take_ptr(&c->stream);

	rpc_stream_set_ops(s, NULL, NULL);
	rpc_stream_finish(s, err);
}

void call_reply(struct call *c, const ProtobufCMessage *m)
{
	struct rpc_stream *s = take_ptr(&c->stream);

	rpc_stream_set_ops(s, NULL, NULL);
	rpc_stream_reply(s, m);
}

void call_reject_missing_request(struct call *c)
{
	struct sw_error err;

	sw_fail(&err, SW_EINVAL, "the stream ended without a request");
	call_finish(c, &err);
}

static void call_on_closed(struct sw_refcount *refcount)
{
	struct call *c = container_of(refcount, struct call, refcount);

	c->kind->n_open--;
	free(c);
}

void call_close(struct call *c)
{
	sw_refcount_call_when_zero(&c->refcount, call_on_closed);
}
