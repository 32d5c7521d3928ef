/**
 * Connects a thread that produces bytes to the stream that sends them. The buffer between the two
 * is bounded, so a slow stream slows the thread down. The thread is cancelled when the caller
 * disconnects.
 */
#pragma once

#include "base/loop.h"
#include "proto/rpc/rpc.h"
#include "runtime/image/inflate.h"

#include <stdatomic.h>

struct pump_ops {
	/** Runs on the thread. The sink blocks while the stream is full. */
	int (*work)(void *arg, img_sink sink, void *sink_ctx, const atomic_bool *cancel,
		    struct sw_error *err);
	/** Runs on the loop: sends one piece as a message. Returns false if the stream is full. */
	bool (*send)(struct rpc_stream *s, const void *p, size_t n);
	/**
	 * Runs on the loop after `work` has succeeded, just before the stream is finished. May be
	 * NULL.
	 */
	void (*send_final)(struct rpc_stream *s, void *arg);
	/**
	 * Runs on the loop after `work` has succeeded, before `send_final`. The reply is held back
	 * until this function calls `cb`. May be NULL.
	 */
	void (*before_reply)(void *arg, void (*cb)(void *cb_arg), void *cb_arg);
	void (*free)(void *arg);
};

/** Takes ownership of `arg`. Always ends the stream, now or later. */
void pump_start(uv_loop_t *loop, struct rpc_stream *s, const struct pump_ops *ops, void *arg);
