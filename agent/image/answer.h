/**
 * Answers RPC calls that need disk I/O. The `prepare` function builds the reply on a thread, and
 * the event loop then sends it, unless the caller has disconnected. A struct answer holds the state
 * of one such call, and is freed automatically when the call ends.
 */
#pragma once

#include "agent/image/peers.h"
#include "base/loop.h"

struct answer {
	void *arg;                 /* as passed to answer_in_thread_pool or answer_in_own_thread */
	ProtobufCMessage *request; /* a copy of the caller's request */
	ProtobufCMessage *reply;   /* set by `prepare` on success; freed with msg_free */
	struct sw_error err;       /* set by `prepare` on failure */
	/**
	 * Optional. If set, this node's images are reported to the managers before the reply is
	 * sent, because the caller's next request may depend on that report.
	 */
	struct peers *image_reporter;
	/* for answer.c only */
	struct sw_job job;
	struct rpc_stream *stream;
	void (*prepare)(struct answer *);
	bool is_slow; /* started by answer_in_own_thread */
};

/** For lookups that take milliseconds: `prepare` runs on the shared thread pool. */
void answer_in_thread_pool(uv_loop_t *loop, void *arg, struct rpc_stream *s,
			   const ProtobufCMessage *m, void (*prepare)(struct answer *));
/**
 * For work that may delete gigabytes: `prepare` runs on its own thread. The call is refused if too
 * many such jobs are running.
 */
void answer_in_own_thread(uv_loop_t *loop, void *arg, struct rpc_stream *s,
			  const ProtobufCMessage *m, void (*prepare)(struct answer *));
