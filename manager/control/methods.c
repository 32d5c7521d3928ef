/* Turns the rows of proto/methods.h into the tables that a manager serves. */
#include "manager/control/internal.h"

#include "manager/control/operator/rights.h"
#include "proto/adopt.pb-c.h"
#include "proto/local.pb-c.h"
#include "proto/methods.h"
#include "proto/project.pb-c.h"

/* Returns false if it has refused the call. */
static bool admit_request(const struct control *c, struct rpc_stream *s, const ProtobufCMessage *m)
{
	const struct rights rights = rights_of_call(c->env.store, s);
	struct sw_error err;

	if (rights_check_request(&rights, m, &err) == 0)
		return true;
	rpc_stream_finish(s, &err);
	return false;
}

/* The index of each write method in control_methods, which lists the write methods first. */
enum {
#define X(name, snake_name, routing, callers) WRITE_##snake_name,
	CONTROL_WRITES(X)
#undef X
};

#define X(name, snake_name, routing, callers)                                                   \
	static void on_##snake_name(struct rpc_stream *s, const ProtobufCMessage *m, void *arg) \
	{                                                                                       \
		static const struct ctl_write_method method = {                                 \
			&control_methods[WRITE_##snake_name], ctl_tx_for_##snake_name};         \
                                                                                                \
		if (admit_request(arg, s, m))                                                   \
			ctl_start_write(arg, s, m, &method);                                    \
	}
CONTROL_WRITES(X)
#undef X

#define X(name, snake_name, routing, callers)                                                   \
	static void on_##snake_name(struct rpc_stream *s, const ProtobufCMessage *m, void *arg) \
	{                                                                                       \
		if (admit_request(arg, s, m))                                                   \
			ctl_on_##snake_name(s, m, arg);                                         \
	}
CONTROL_READS(X)
CONTROL_QUERIES(X)
#undef X

#define ROW(name, snake_name, routing, callers) \
	{RPC_Control_##name, callers, routing, on_##snake_name},
/* A call with a single request is relayed like a stream. */
#define WITH_STREAMS(path, request, reply, kind) path, request, reply, RPC_BIDI
#define AS_STREAM(signature)                     WITH_STREAMS(signature)
#define RELAY_ROW(name, snake_name, routing, callers) \
	{AS_STREAM(RPC_Control_##name), callers, routing, ctl_on_relayed_call},

const struct rpc_method control_methods[] = {CONTROL_WRITES(ROW) CONTROL_READS(ROW){0}};
const struct rpc_method control_task_methods[] = {CONTROL_QUERIES(ROW)
							  CONTROL_RELAYS(RELAY_ROW){0}};
