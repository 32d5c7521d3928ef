/**
 * Replies to RPC calls that need disk I/O: a thread prepares the reply, and the loop sends it. The
 * caller may have disconnected by then. Each `struct answer` is freed automatically after the
 * reply.
 */
#pragma once

#include "agent/image/peers.h"
#include "base/loop.h"

struct answer {
	void *owner;               /* as passed to answer_in_thread_pool or answer_in_own_thread */
	ProtobufCMessage *request; /* a copy */
	ProtobufCMessage *reply;   /* `work` sets it on success; freed with msg_free */
	struct sw_error err;       /* `work` sets it on failure */
	/**
	 * Optional. If set, this node's images are reported to the managers before the reply is
	 * sent, because the caller's next request may depend on that report.
	 */
	struct peers *report_to;
	/* for answer.c only */
	struct sw_job job;
	struct rpc_stream *stream;
	void (*work)(struct answer *);
	bool is_slow; /* started by answer_in_own_thread */
};

/** For lookups that take milliseconds: `work` runs on the shared thread pool. */
void answer_in_thread_pool(uv_loop_t *loop, void *owner, struct rpc_stream *s,
			   const ProtobufCMessage *m, void (*work)(struct answer *));
/**
 * For work that may delete gigabytes: `work` runs on its own thread. The call is refused if too
 * many such jobs are running.
 */
void answer_in_own_thread(uv_loop_t *loop, void *owner, struct rpc_stream *s,
			  const ProtobufCMessage *m, void (*work)(struct answer *));
