/**
 * Calls that were started before their answers are needed, so that they share one round trip. Each
 * is a paused stream, which the client takes over when the command makes the same call. A call that
 * nobody takes over has no effect, so a wrong guess costs only time.
 */
#pragma once

#include "cli/client/methods.h"

enum { AHEAD_CALLS_MAX = 16 };

/** Starts zeroed, and must not move. */
struct ahead {
	struct ahead_call {
		ProtobufCMessage *request; /* NULL if this entry is free */
		enum cli_method method;
		struct rpc_stream *stream; /* NULL until the call has started */
		uint64_t started_ms;
	} calls[AHEAD_CALLS_MAX];
};

/** Notes a call, unless there is no room for it. Copies `request`. */
void ahead_add(struct ahead *a, enum cli_method m, const ProtobufCMessage *request);
/** Starts the calls that have not started yet. Those that are cut off or time out are forgotten. */
void ahead_start(struct ahead *a, struct rpc_channel *channel, uint64_t timeout_ms);
/**
 * Returns the paused stream of an equal call, or NULL if there is none or its answer is too old. The
 * caller must set the stream's callbacks before the loop runs again.
 */
struct rpc_stream *ahead_take(struct ahead *a, enum cli_method m, const ProtobufCMessage *request);
/** Cancels and forgets all calls. */
void ahead_drop(struct ahead *a);
