#include "proto/rpc/blocking.h"

#include "base/assert.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "proto/msg.h"

#include <poll.h>

enum {
	QUEUE_WEIGHT_MAX = 1 << 20,
	MESSAGE_WEIGHT_MIN = 2048, /* or else empty messages could pile up without limit */
	CHUNK_BYTES = 256 << 10,
	CANCEL_POLL_MS = 200,
	KEEPALIVE_MS = 10000,
};

/* ---- queues; the bridge's lock must be held ---- */

struct rpc_queued {
	struct rpc_queued *next;
	ProtobufCMessage *message;
	size_t weight;
};

static void queue_add(struct rpc_queue *q, ProtobufCMessage *owned)
{
	struct rpc_queued *item = sw_new(struct rpc_queued);
	size_t size = protobuf_c_message_get_packed_size(owned);

	item->message = owned;
	item->weight = size > MESSAGE_WEIGHT_MIN ? size : MESSAGE_WEIGHT_MIN;
	*(q->first != NULL ? &q->last->next : &q->first) = item;
	q->last = item;
	q->weight += item->weight;
}

static ProtobufCMessage *queue_take(struct rpc_queue *q)
{
	sw_autofree struct rpc_queued *item = q->first;

	q->first = item->next;
	q->weight -= item->weight;
	return item->message;
}

/* ---- the bridge ---- */

struct errand { /* lives on the stack of the thread that waits for it */
	struct sw_list link;
	struct rpc_bridge *bridge;
	void (*begin)(void *arg, void *errand);
	void *arg;
	bool has_ended;
};

static void lock(struct rpc_bridge *b)
{
	pthread_mutex_lock(&b->lock);
}

static void unlock_and_wake_threads(struct rpc_bridge *b)
{
	pthread_cond_broadcast(&b->changed);
	pthread_mutex_unlock(&b->lock);
}

void rpc_errand_end(void *errand)
{
	struct errand *e = errand;
	struct rpc_bridge *b = e->bridge;

	lock(b);
	e->has_ended = true;
	unlock_and_wake_threads(b);
}

void rpc_bridge_await(struct rpc_bridge *b, void (*begin)(void *arg, void *errand), void *arg)
{
	struct errand e = {.bridge = b, .begin = begin, .arg = arg};

	lock(b);
	sw_list_append(&b->errands, &e.link);
	uv_async_send(&b->wakeup);
	while (!e.has_ended)
		pthread_cond_wait(&b->changed, &b->lock);
	pthread_mutex_unlock(&b->lock);
}

struct plain_errand {
	void (*fn)(void *arg);
	void *arg;
};

static void run_plain_errand(void *arg, void *errand)
{
	const struct plain_errand *e = arg;

	e->fn(e->arg);
	rpc_errand_end(errand);
}

void rpc_bridge_run(struct rpc_bridge *b, void (*fn)(void *arg), void *arg)
{
	rpc_bridge_await(b, run_plain_errand, &(struct plain_errand){fn, arg});
}

static int fail_as_stalled(const struct rpc_blocking *c, struct sw_error *err)
{
	return sw_fail(err, c->patience.code, "%s", c->patience.message);
}

/* Moves messages from the outbox to the stream, and lets more into the inbox. */
static void serve_queues(struct rpc_blocking *c, uint64_t now_ms)
{
	while (c->outbox.first != NULL && rpc_stream_send(c->stream, c->outbox.first->message)) {
		msg_free(queue_take(&c->outbox));
		c->stalls_at_ms = 0;
	}
	if (c->outbox.first != NULL && c->stalls_at_ms == 0 && c->patience.ms != 0)
		c->stalls_at_ms = now_ms + c->patience.ms;
	if (c->stalls_at_ms != 0 && now_ms >= c->stalls_at_ms && c->status.code == 0) {
		sw_warn("canceling a transfer, because the receiver has stopped reading",
			SW_ID("node", rpc_stream_peer(c->stream)->node_id));
		fail_as_stalled(c, &c->status);
		rpc_stream_cancel(c->stream);
	}
	if (c->is_paused && c->inbox.weight < QUEUE_WEIGHT_MAX / 2) {
		c->is_paused = false;
		c->active_ms = now_ms;
		rpc_stream_set_paused(c->stream, false);
	}
}

static void serve_calls(struct rpc_bridge *b)
{
	uint64_t now_ms = sw_mono_ms(), next_stall_ms = UINT64_MAX;

	lock(b);
	sw_list_each (l, &b->calls) {
		struct rpc_blocking *c = sw_list_entry(l, struct rpc_blocking, link);

		serve_queues(c, now_ms);
		if (c->stalls_at_ms > now_ms && c->stalls_at_ms < next_stall_ms)
			next_stall_ms = c->stalls_at_ms;
	}
	unlock_and_wake_threads(b);
	if (next_stall_ms != UINT64_MAX)
		sw_timer_set(&b->stall_timer, next_stall_ms - now_ms);
}

static void bridge_on_stall_timer(struct sw_timer *timer)
{
	serve_calls(container_of(timer, struct rpc_bridge, stall_timer));
}

static void bridge_on_wakeup(uv_async_t *wakeup)
{
	struct rpc_bridge *b = container_of(wakeup, struct rpc_bridge, wakeup);
	struct sw_list due, *l;

	/* Errands that arrive from now on wait for the next iteration, so none can starve the loop. */
	sw_list_init(&due);
	lock(b);
	while ((l = sw_list_pop(&b->errands)) != NULL)
		sw_list_append(&due, l);
	pthread_mutex_unlock(&b->lock);
	serve_calls(b);
	while ((l = sw_list_pop(&due)) != NULL) {
		struct errand *e = sw_list_entry(l, struct errand, link);

		e->begin(e->arg, e);
	}
}

void rpc_bridge_init(struct rpc_bridge *b, uv_loop_t *loop, struct sw_refcount *refcount)
{
	b->refcount = refcount;
	sw_refcount_acquire(refcount);
	sw_list_init(&b->errands);
	sw_list_init(&b->calls);
	pthread_mutex_init(&b->lock, NULL);
	pthread_cond_init(&b->changed, NULL);
	sw_timer_init(&b->stall_timer, loop, refcount, bridge_on_stall_timer);
	SW_ASSERT(uv_async_init(loop, &b->wakeup, bridge_on_wakeup) == 0);
}

static void bridge_on_closed(uv_handle_t *wakeup)
{
	sw_refcount_release(container_of(wakeup, struct rpc_bridge, wakeup)->refcount);
}

/* ---- a call, on the loop ---- */

static void call_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct rpc_blocking *c = arg;
	ProtobufCMessage *copy = msg_clone(m);

	lock(c->bridge);
	queue_add(&c->inbox, copy);
	if (c->inbox.weight > QUEUE_WEIGHT_MAX) {
		c->is_paused = true;
		rpc_stream_set_paused(s, true);
	}
	unlock_and_wake_threads(c->bridge);
}

static void call_on_half_close(struct rpc_stream *s, void *arg)
{
	struct rpc_blocking *c = arg;

	(void)s;
	lock(c->bridge);
	c->peer_is_done = c->is_served; /* a client has yet to learn the status */
	unlock_and_wake_threads(c->bridge);
}

static void call_on_writable(struct rpc_stream *s, void *arg)
{
	(void)s;
	serve_calls(((struct rpc_blocking *)arg)->bridge);
}

static void call_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct rpc_blocking *c = arg;

	(void)s;
	/* This comes first, so that a thread whose sends begin to fail is already canceled. */
	if (c->on_end != NULL)
		c->on_end(c);
	lock(c->bridge);
	sw_list_remove(&c->link);
	c->stream = NULL;
	if (c->status.code == 0)
		c->status = *status;
	unlock_and_wake_threads(c->bridge);
}

static const struct rpc_stream_ops call_ops = {call_on_message, call_on_half_close,
					       call_on_writable, call_on_end};

static void attach(struct rpc_blocking *c, struct rpc_stream *s, bool is_served)
{
	lock(c->bridge);
	SW_ASSERT(c->stream == NULL && c->inbox.first == NULL && c->outbox.first == NULL);
	sw_list_append(&c->bridge->calls, &c->link);
	c->stream = s;
	c->is_served = is_served;
	c->is_paused = c->peer_is_done = false;
	c->status = (struct sw_error){0};
	c->active_ms = c->sent_ms = sw_mono_ms();
	c->stalls_at_ms = 0;
	pthread_mutex_unlock(&c->bridge->lock);
}

void rpc_blocking_serve(struct rpc_blocking *c, struct rpc_stream *s)
{
	attach(c, s, /* is_served */ true);
	rpc_stream_set_ops(s, &call_ops, c);
}

struct rpc_stream *rpc_blocking_close(struct rpc_blocking *c)
{
	struct rpc_stream *s;

	lock(c->bridge);
	sw_list_remove(&c->link);
	s = take_ptr(&c->stream);
	while (c->inbox.first != NULL)
		msg_free(queue_take(&c->inbox));
	while (c->outbox.first != NULL)
		msg_free(queue_take(&c->outbox));
	unlock_and_wake_threads(c->bridge);
	if (s == NULL)
		return NULL;
	rpc_stream_set_ops(s, NULL, NULL);
	if (c->is_served)
		return s;
	rpc_stream_cancel(s);
	return NULL;
}

static void hang_up(void *arg)
{
	struct rpc_stream *served = rpc_blocking_close(arg);

	SW_ASSERT(served == NULL);
}

struct dialing {
	struct rpc_blocking *call;
	const struct rpc_dialing *how;
	struct sw_error err;
};

static void dial(void *arg)
{
	struct dialing *d = arg;
	struct rpc_channel *channel;

	hang_up(d->call);
	if ((channel = d->how->channel(d->how->arg, &d->err)) == NULL)
		return;
	attach(d->call, rpc_call(channel, d->how->method, d->how->timeout_ms, &call_ops, d->call),
	       /* is_served */ false);
	if (d->how->request == NULL)
		return;
	(void)!rpc_stream_send(d->call->stream, d->how->request); /* a new stream has room */
	rpc_stream_half_close(d->call->stream);
}

/* ---- a call, on a thread ---- */

int rpc_blocking_dial(struct rpc_blocking *c, const struct rpc_dialing *d, struct sw_error *err)
{
	struct dialing dialing = {c, d};

	rpc_bridge_run(c->bridge, dial, &dialing);
	return dialing.err.code != 0 ? sw_fail(err, dialing.err.code, "%s", dialing.err.msg) : 0;
}

void rpc_blocking_hang_up(struct rpc_blocking *c)
{
	rpc_bridge_run(c->bridge, hang_up, c);
}

/* The next five functions need the lock. */

static void post(struct rpc_blocking *c, ProtobufCMessage *owned)
{
	queue_add(&c->outbox, owned);
	c->sent_ms = sw_mono_ms();
	uv_async_send(&c->bridge->wakeup);
}

/* Only a thread that waits sends these, so that the peer notices one that is stuck. */
static void keep_alive(struct rpc_blocking *c)
{
	if (c->keepalive != NULL && c->stream != NULL && c->outbox.first == NULL &&
	    sw_mono_ms() - c->sent_ms >= KEEPALIVE_MS)
		post(c, msg_clone(c->keepalive));
}

static void wait_briefly(struct rpc_blocking *c)
{
	struct timespec t;

	keep_alive(c);
	clock_gettime(CLOCK_REALTIME, &t);
	t.tv_nsec += CANCEL_POLL_MS * 1000000L;
	t.tv_sec += t.tv_nsec / 1000000000L;
	t.tv_nsec %= 1000000000L;
	pthread_cond_timedwait(&c->bridge->changed, &c->bridge->lock, &t);
}

static int check_status(const struct rpc_blocking *c, struct sw_error *err)
{
	return c->status.code != 0 ? sw_fail(err, c->status.code, "%s", c->status.msg) : 0;
}

/* Waits until the outbox weighs less than `weight`. */
static int wait_for_room(struct rpc_blocking *c, size_t weight, struct sw_error *err)
{
	for (;; wait_briefly(c)) {
		if (*c->cancel)
			return sw_fail(err, SW_ECANCELED, "canceled");
		if (c->stream == NULL)
			return check_status(c, err)
				       ?: sw_fail(err, SW_EUNAVAIL, "the call ended early");
		if (c->outbox.weight < weight)
			return 0;
	}
}

int rpc_blocking_send(struct rpc_blocking *c, const ProtobufCMessage *m, struct sw_error *err)
{
	sw_automsg ProtobufCMessage *copy = msg_clone(m);
	int rc;

	lock(c->bridge);
	if ((rc = wait_for_room(c, QUEUE_WEIGHT_MAX, err)) == 0)
		post(c, take_ptr(&copy));
	c->active_ms = sw_mono_ms();
	pthread_mutex_unlock(&c->bridge->lock);
	return rc;
}

int rpc_blocking_send_bytes(struct rpc_blocking *c, const ProtobufCMessage *m,
			    ProtobufCBinaryData *field, const void *p, size_t n,
			    struct sw_error *err)
{
	int rc = 0;

	for (size_t done = 0; rc == 0 && done < n; done += field->len) {
		field->data = (uint8_t *)p + done;
		field->len = n - done < CHUNK_BYTES ? n - done : CHUNK_BYTES;
		rc = rpc_blocking_send(c, m, err);
	}
	return rc;
}

int rpc_blocking_flush(struct rpc_blocking *c, struct sw_error *err)
{
	int rc;

	lock(c->bridge);
	rc = c->outbox.first != NULL ? wait_for_room(c, 1, err) : 0;
	if (c->outbox.first == NULL) /* the peer may hang up as soon as it has the last message */
		rc = 0;
	pthread_mutex_unlock(&c->bridge->lock);
	return rc;
}

int rpc_blocking_receive(struct rpc_blocking *c, void *ret, struct sw_error *err)
{
	ProtobufCMessage *m = NULL;
	int rc = 0;

	lock(c->bridge);
	for (;; wait_briefly(c)) {
		if (*c->cancel) {
			rc = sw_fail(err, SW_ECANCELED, "canceled");
		} else if (c->inbox.first != NULL) {
			m = queue_take(&c->inbox);
			c->active_ms = sw_mono_ms();
		} else if (c->stream == NULL || c->peer_is_done) {
			rc = check_status(c, err);
		} else if (c->patience.ms != 0 && sw_mono_ms() - c->active_ms > c->patience.ms) {
			rc = fail_as_stalled(c, err);
		} else {
			continue;
		}
		break;
	}
	if (c->is_paused && c->inbox.weight < QUEUE_WEIGHT_MAX / 2)
		uv_async_send(&c->bridge->wakeup);
	pthread_mutex_unlock(&c->bridge->lock);
	*(void **)ret = m;
	return rc;
}

bool rpc_blocking_can_receive(struct rpc_blocking *c)
{
	lock(c->bridge);
	bool can = c->inbox.first != NULL || c->stream == NULL || c->peer_is_done || *c->cancel;

	pthread_mutex_unlock(&c->bridge->lock);
	return can;
}

/* ---- a thread with its own bridge ---- */

void rpc_thread_cancel(struct rpc_thread *t)
{
	lock(&t->bridge);
	t->is_canceled = true;
	unlock_and_wake_threads(&t->bridge);
	(void)!write(t->cancel_fds[1], "", 1);
}

int rpc_thread_poll(struct rpc_thread *t, int fd, short events, uint64_t timeout_ms)
{
	for (uint64_t now_ms = sw_mono_ms(), deadline_ms = now_ms + timeout_ms; !t->is_canceled;) {
		struct pollfd fds[] = {{t->cancel_fds[0], POLLIN}, {fd, events}};
		uint64_t left_ms = deadline_ms - now_ms;

		lock(&t->bridge);
		keep_alive(&t->call);
		pthread_mutex_unlock(&t->bridge.lock);
		(void)poll(fds, SW_COUNT(fds),
			   left_ms < KEEPALIVE_MS ? (int)left_ms : KEEPALIVE_MS);
		if (fds[1].revents != 0)
			return 0;
		if ((now_ms = sw_mono_ms()) >= deadline_ms)
			return SW_ETIMEOUT;
	}
	return SW_ECANCELED;
}

static void work_in_thread(struct sw_job *job)
{
	struct rpc_thread *t = container_of(job, struct rpc_thread, job);
	struct sw_error err = {0};

	if (t->cancel_fds[0] < 0)
		sw_fail(&t->result, SW_EFULL, "this node has too many open files");
	else if ((err.code = t->work(t, &err)) != 0)
		t->result = err;
	/* A served call must not end with success unless the caller gets every message. */
	if (t->call.is_served && rpc_blocking_flush(&t->call, &err) != 0 && t->result.code == 0)
		t->result = err;
}

static void thread_on_closed(struct sw_refcount *refcount)
{
	struct rpc_thread *t = container_of(refcount, struct rpc_thread, refcount);

	t->on_end(t);
}

static void thread_on_done(struct sw_job *job)
{
	struct rpc_thread *t = container_of(job, struct rpc_thread, job);
	struct rpc_stream *served = rpc_blocking_close(&t->call);

	if (served != NULL)
		rpc_stream_finish(served, &t->result);
	sw_close_fd(&t->cancel_fds[0]);
	sw_close_fd(&t->cancel_fds[1]);
	sw_timer_close(&t->bridge.stall_timer);
	uv_close((uv_handle_t *)&t->bridge.wakeup, bridge_on_closed);
	sw_refcount_call_when_zero(&t->refcount, thread_on_closed);
}

static void thread_on_served_call_end(struct rpc_blocking *c)
{
	rpc_thread_cancel(container_of(c, struct rpc_thread, call));
}

void rpc_thread_start(struct rpc_thread *t, uv_loop_t *loop, struct rpc_stream *served)
{
	if (uv_pipe(t->cancel_fds, UV_NONBLOCK_PIPE, UV_NONBLOCK_PIPE) != 0)
		t->cancel_fds[0] = t->cancel_fds[1] = -1;
	rpc_bridge_init(&t->bridge, loop, &t->refcount);
	t->call.bridge = &t->bridge;
	t->call.cancel = &t->is_canceled;
	if (served != NULL) {
		t->call.on_end = thread_on_served_call_end;
		rpc_blocking_serve(&t->call, served);
	}
	sw_job_start_on_own_thread(&t->job, loop, &t->refcount, work_in_thread, thread_on_done);
}
