/**
 * Answers RPC calls that need disk I/O. A callback, `make_reply`, does the work on a separate
 * thread. The event loop then sends the reply, unless the client has disconnected. The state of
 * each call is kept in a `struct answer_job`, which is freed automatically when the call ends.
 */
#pragma once

#include "agent/image/peers.h"
#include "base/loop.h"

struct answer_job {
	void *arg;                 /* as passed to one of the functions below */
	ProtobufCMessage *request; /* a copy of the client's request */
	ProtobufCMessage *reply;   /* set by `make_reply` on success; freed with msg_free */
	struct sw_error err;       /* set by `make_reply` on failure */
	/**
	 * Optional: the module that tells the managers which images this node has. If it is set,
	 * the images are reported before the reply is sent, because the client's next request may
	 * depend on that report.
	 */
	struct peers *report_images_via;
	/* for answer.c only */
	struct sw_job job;
	struct rpc_stream *stream;
	void (*make_reply)(struct answer_job *);
	bool is_removal; /* counts toward the limit on concurrent removals */
};

/** For lookups that take milliseconds: `make_reply` runs on the shared thread pool. */
void answer_in_thread_pool(uv_loop_t *loop, void *arg, struct rpc_stream *s,
			   const ProtobufCMessage *request,
			   void (*make_reply)(struct answer_job *));
/**
 * For removals, which may delete gigabytes: `make_reply` runs on its own thread. The call is
 * refused if too many removals are running.
 */
void answer_removal_call_in_own_thread(uv_loop_t *loop, void *arg, struct rpc_stream *s,
				       const ProtobufCMessage *request,
				       void (*make_reply)(struct answer_job *));
