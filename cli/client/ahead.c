#include "cli/client/ahead.h"

#include "base/assert.h"
#include "base/clock.h"
#include "base/mem.h"
#include "proto/msg.h"

/* The cluster's state is read again after a long build. A registry's answer costs more, and keeps. */
enum { STATE_MAX_AGE_MS = 5000 };

void ahead_add(struct ahead *a, enum cli_method m, const ProtobufCMessage *request)
{
	SW_ASSERT(cli_methods[m].routing == RPC_TO_LEADER_WITH_RETRY); /* it may run twice */
	for (struct ahead_call *call = a->calls; call < a->calls + AHEAD_CALLS_MAX; call++)
		if (call->request == NULL) {
			*call = (struct ahead_call){.request = msg_clone(request), .method = m};
			return;
		}
}

static struct rpc_stream *release(struct ahead_call *call)
{
	msg_free(take_ptr(&call->request));
	return take_ptr(&call->stream);
}

static void cancel(struct ahead_call *call)
{
	struct rpc_stream *s = release(call);

	if (s == NULL)
		return;
	rpc_stream_set_ops(s, NULL, NULL);
	rpc_stream_set_paused(s, false); /* a paused stream that is complete is not freed */
	rpc_stream_cancel(s);
}

/* While it is paused, a stream ends only if it is cut off. The manager's own errors wait in it. */
static void ahead_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s, (void)status;
	release(arg);
}

void ahead_start(struct ahead *a, struct rpc_channel *channel, uint64_t timeout_ms)
{
	static const struct rpc_stream_ops ops = {.on_end = ahead_on_end};

	for (struct ahead_call *call = a->calls; call < a->calls + AHEAD_CALLS_MAX; call++) {
		if (call->request == NULL || call->stream != NULL)
			continue;
		call->started_ms = sw_mono_ms();
		call->stream = rpc_call(channel, &cli_methods[call->method],
					call->method == METHOD_Watch ? 0 : timeout_ms, &ops, call);
		rpc_stream_set_paused(call->stream, true);
		if (rpc_stream_send(call->stream, call->request))
			rpc_stream_half_close(call->stream);
		else
			cancel(call);
	}
}

struct rpc_stream *ahead_take(struct ahead *a, enum cli_method m, const ProtobufCMessage *request)
{
	for (struct ahead_call *call = a->calls; call < a->calls + AHEAD_CALLS_MAX; call++) {
		if (call->stream == NULL || call->method != m || !msg_equal(call->request, request))
			continue;
		if (m == METHOD_ImageResolve || sw_mono_ms() - call->started_ms <= STATE_MAX_AGE_MS)
			return release(call);
		cancel(call);
	}
	return NULL;
}

void ahead_drop(struct ahead *a)
{
	for (size_t i = 0; i < AHEAD_CALLS_MAX; i++)
		cancel(&a->calls[i]);
}
