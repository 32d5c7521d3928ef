/**
 * A pump carries bytes from a producer thread to an RPC stream. The buffer between the two is
 * bounded, so a slow stream slows the thread down. The thread is canceled when the RPC client
 * disconnects, or when the stream stalls (see `stall_timeout_ms`).
 */
#pragma once

#include "base/loop.h"
#include "proto/rpc/rpc.h"
#include "runtime/image/inflate.h"

#include <stdatomic.h>

struct pump_ops {
	/**
	 * Runs on the producer thread, and passes its output to `sink`, which blocks while the
	 * buffer is full.
	 */
	int (*produce)(void *arg, img_sink sink, void *sink_ctx, const atomic_bool *cancel,
		       struct sw_error *err);
	/**
	 * Runs on the event loop, and sends `n` bytes of the producer's output as one message.
	 * Returns false if the stream is full.
	 */
	bool (*send)(struct rpc_stream *s, const void *p, size_t n);
	/**
	 * Sends a final message. Runs on the event loop after `produce` has succeeded, just before
	 * the stream is ended. May be NULL.
	 */
	void (*send_final)(struct rpc_stream *s, void *arg);
	/**
	 * Performs any asynchronous work that must finish before `send_final`, and then calls `cb`.
	 * Runs on the event loop after `produce` has succeeded. May be NULL.
	 */
	void (*after_produce)(void *arg, void (*cb)(void *cb_arg), void *cb_arg);
	void (*free)(void *arg); /* frees the `arg` that was passed to pump_start */
	/** The RPC is canceled if the stream stays full for this long. 0 means no limit. */
	uint64_t stall_timeout_ms;
};

/**
 * Starts the thread, and takes ownership of `arg`. The pump always ends the stream, whether or not
 * `produce` succeeds.
 */
void pump_start(uv_loop_t *loop, struct rpc_stream *s, const struct pump_ops *ops, void *arg);
