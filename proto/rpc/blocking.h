/**
 * RPC streams for threads that are written as plain blocking code. The stream itself stays on the
 * loop. Messages pass through two queues, under one rule for all callers:
 *
 * - Back pressure: a queue holds 1 MiB or 512 messages. Beyond that, sending blocks the thread, and
 *   receiving pauses the stream.
 * - Cancellation: every wait for the peer ends when the call does, when its `cancel` flag is set, or
 *   when the peer has used up the call's patience.
 */
#pragma once

#include "base/list.h"
#include "base/loop.h"
#include "proto/rpc/rpc.h"

#include <pthread.h>
#include <stdatomic.h>

/* ---- a bridge lets any number of threads reach one loop ---- */

struct rpc_bridge { /* the members are private */
	uv_async_t wakeup;
	struct sw_timer stall_timer;
	struct sw_refcount *refcount;
	pthread_mutex_t lock; /* for `errands`, and for the private members of all calls */
	pthread_cond_t changed;
	struct sw_list errands, calls;
};

/** On the loop. `refcount` may be NULL for a bridge that lasts as long as the program. */
void rpc_bridge_init(struct rpc_bridge *b, uv_loop_t *loop, struct sw_refcount *refcount);

/** On a thread: runs `fn` on the loop, and waits for it. */
void rpc_bridge_run(struct rpc_bridge *b, void (*fn)(void *arg), void *arg);
/**
 * On a thread: runs `begin` on the loop, and waits until the loop has passed `errand` to
 * rpc_errand_end. This wait is never canceled, so what `begin` starts needs a deadline of its own.
 */
void rpc_bridge_await(struct rpc_bridge *b, void (*begin)(void *arg, void *errand), void *arg);
void rpc_errand_end(void *errand);

/* ---- one call ---- */

/** How long the peer may send or read nothing, and the error that follows. 0 means no limit. */
struct rpc_patience {
	uint64_t ms;
	int code;
	const char *message;
};

struct rpc_queue {
	struct rpc_queued *first, *last;
	size_t weight;
};

/** The owner sets the first members, and leaves the others zero. */
struct rpc_blocking {
	struct rpc_bridge *bridge;
	const atomic_bool *cancel; /* a change is noticed within 200 ms */
	struct rpc_patience patience;
	const ProtobufCMessage *keepalive;      /* if not NULL, is sent every 10 s of a wait */
	void (*on_end)(struct rpc_blocking *c); /* on the loop, if the call ends; may be NULL */

	struct sw_list link;
	struct rpc_stream *stream; /* NULL unless the call is going on */
	bool is_served, is_paused;
	bool peer_is_done; /* the client of a served call has sent its last message */
	struct sw_error status;
	struct rpc_queue inbox, outbox;
	uint64_t active_ms, sent_ms;
	uint64_t stalls_at_ms; /* 0 unless the stream is full */
};

/** On the loop: takes over the callbacks of a stream that this side serves. */
void rpc_blocking_serve(struct rpc_blocking *c, struct rpc_stream *s);
/**
 * On the loop: empties the queues, and lets go of the stream. A dialed call is canceled. The stream
 * of a served call is returned for the caller to finish, unless it has ended.
 */
struct rpc_stream *rpc_blocking_close(struct rpc_blocking *c);

/* The other functions are for threads. Several threads may send on one call. */

struct rpc_dialing {
	/** Runs on the loop. Returns NULL and sets *err if there is no channel. */
	struct rpc_channel *(*channel)(void *arg, struct sw_error *err);
	void *arg;
	const struct rpc_method *method; /* must stay valid until the call is closed */
	const ProtobufCMessage *request; /* the call's only request, or NULL if several follow */
	uint64_t timeout_ms;             /* for the whole call; 0 means no limit */
};

/** Begins a call, in place of any earlier one. */
int rpc_blocking_dial(struct rpc_blocking *c, const struct rpc_dialing *d,
		      struct sw_error *err) SW_MUST_CHECK;
/** Has the loop close a dialed call. */
void rpc_blocking_hang_up(struct rpc_blocking *c);
/** Queues a copy of the message. */
int rpc_blocking_send(struct rpc_blocking *c, const ProtobufCMessage *m,
		      struct sw_error *err) SW_MUST_CHECK;
/** Sends `n` bytes as one or more copies of `m`. `field` is the member of `m` that carries them. */
int rpc_blocking_send_bytes(struct rpc_blocking *c, const ProtobufCMessage *m,
			    ProtobufCBinaryData *field, const void *p, size_t n,
			    struct sw_error *err) SW_MUST_CHECK;
/** Waits until the stream has taken all queued messages. */
int rpc_blocking_flush(struct rpc_blocking *c, struct sw_error *err) SW_MUST_CHECK;
/**
 * Stores the next message in the pointer at `ret`, for the caller to free. After the last message,
 * stores NULL and returns the call's status.
 */
int rpc_blocking_receive(struct rpc_blocking *c, void *ret, struct sw_error *err) SW_MUST_CHECK;
/** Whether rpc_blocking_receive would return at once. */
bool rpc_blocking_can_receive(struct rpc_blocking *c);

/* ---- a thread with its own bridge and call ---- */

/** Is embedded in its owner, who sets `work`, `on_end` and the call's `patience` and `keepalive`. */
struct rpc_thread {
	int (*work)(struct rpc_thread *t, struct sw_error *err);
	/** The last callback, on the loop. The owner may free the thread in it. */
	void (*on_end)(struct rpc_thread *t);
	struct rpc_blocking call;
	struct rpc_bridge bridge;
	atomic_bool is_canceled;
	struct sw_error result; /* of `work`; its code is 0 for success */

	int cancel_fds[2]; /* a pipe, which is readable once the thread is canceled */
	struct sw_job job;
	struct sw_refcount refcount;
};

/**
 * On the loop. `served` is a call for the thread to answer, or NULL. That call ends with the work's
 * result, and the work is canceled if the call ends first.
 */
void rpc_thread_start(struct rpc_thread *t, uv_loop_t *loop, struct rpc_stream *served);
/** On the loop, at any time before `on_end`. */
void rpc_thread_cancel(struct rpc_thread *t);
/**
 * On the thread: waits until `fd`, which may be -1, is ready for `events`. Returns SW_ETIMEOUT or
 * SW_ECANCELED otherwise.
 */
int rpc_thread_poll(struct rpc_thread *t, int fd, short events, uint64_t timeout_ms) SW_MUST_CHECK;
