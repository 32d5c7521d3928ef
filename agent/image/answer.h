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
	 * If `make_reply` changes this node's images, it can point this field at the agent's
	 * `struct peers`. That object then reports the images to the managers before the reply is
	 * sent, so that the client can use the images at once.
	 */
	struct peers *report_images_via;
	/** If `make_reply` sets this, it is called on the event loop before that report. */
	void (*before_report)(struct answer_job *);
	/** If `make_reply` sets this, it is called on the event loop before a successful reply. */
	void (*on_success)(struct answer_job *);
	char *subject; /* for on_success; freed with the job */
	/* for answer.c only */
	struct sw_job job;
	struct rpc_stream *stream;
	void (*make_reply)(struct answer_job *);
	bool is_removal; /* counts toward the limit on concurrent removals */
};

/** Runs `make_reply` in the shared thread pool. Use this for work that takes milliseconds. */
void answer_in_thread_pool(uv_loop_t *loop, void *arg, struct rpc_stream *s,
			   const ProtobufCMessage *request,
			   void (*make_reply)(struct answer_job *));
/**
 * Runs `make_reply` on its own thread. Use this to remove images or volumes, which can be slow. The
 * call is refused if too many removals are running.
 */
void answer_removal_call_in_own_thread(uv_loop_t *loop, void *arg, struct rpc_stream *s,
				       const ProtobufCMessage *request,
				       void (*make_reply)(struct answer_job *));
