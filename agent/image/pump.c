#include "agent/image/pump.h"

#include "base/list.h"
#include "base/log.h"

#include <pthread.h>
#include <string.h>

enum { QUEUED_CHUNKS_MAX = 8, CHUNK_BYTES = 256 << 10 };

/* Bytes that the producer thread has written, and that are waiting to be sent on the stream. */
struct chunk {
	struct sw_list link;
	size_t len;
	char data[];
};

/* Carries bytes from a producer thread to an RPC stream, through a bounded queue. */
struct pump {
	const struct pump_ops *ops;
	void *arg;
	struct rpc_stream *stream; /* NULL once the call has ended */
	uv_async_t wakeup;
	struct sw_timer stall_timer; /* runs while the stream is full */
	struct sw_refcount refcount;
	pthread_t thread;
	pthread_mutex_t lock;
	pthread_cond_t not_full;
	struct sw_list chunks;
	size_t n_chunks;
	bool thread_finished, thread_joined;
	atomic_bool canceled;
	struct sw_error err;
};

static int enqueue_chunks(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	struct pump *pump = ctx;

	while (n > 0) {
		size_t length = n < CHUNK_BYTES ? n : CHUNK_BYTES;
		struct chunk *chunk = sw_alloc(sizeof *chunk + length);

		chunk->len = length;
		memcpy(chunk->data, p, length);
		pthread_mutex_lock(&pump->lock);
		while (pump->n_chunks >= QUEUED_CHUNKS_MAX && !atomic_load(&pump->canceled))
			pthread_cond_wait(&pump->not_full, &pump->lock);
		sw_list_append(&pump->chunks, &chunk->link);
		pump->n_chunks++;
		pthread_mutex_unlock(&pump->lock);
		uv_async_send(&pump->wakeup);
		if (atomic_load(&pump->canceled))
			return sw_fail(err, SW_ECANCELED, "canceled");
		p = (const char *)p + length;
		n -= length;
	}
	return 0;
}

static void *pump_thread(void *ctx)
{
	struct pump *pump = ctx;
	struct sw_error err = {0};

	if (pump->ops->produce(pump->arg, enqueue_chunks, pump, &pump->canceled, &err) == 0)
		err = (struct sw_error){0}; /* forget errors that `produce` recovered from */
	pthread_mutex_lock(&pump->lock);
	pump->err = err;
	pump->thread_finished = true;
	pthread_mutex_unlock(&pump->lock);
	uv_async_send(&pump->wakeup);
	return NULL;
}

/*
 * Returns the next chunk without removing it from the list, or NULL if there is none. Sets
 * `*ret_finished` if the thread has finished.
 */
static struct chunk *peek_chunk(struct pump *pump, bool *ret_finished)
{
	struct chunk *chunk = NULL;

	pthread_mutex_lock(&pump->lock);
	if (!sw_list_is_empty(&pump->chunks))
		chunk = sw_list_entry(pump->chunks.next, struct chunk, link);
	*ret_finished = pump->thread_finished;
	pthread_mutex_unlock(&pump->lock);
	return chunk;
}

static void pump_on_closed(struct sw_refcount *refcount)
{
	struct pump *pump = container_of(refcount, struct pump, refcount);

	pthread_mutex_destroy(&pump->lock);
	pthread_cond_destroy(&pump->not_full);
	pump->ops->free(pump->arg);
	free(pump);
}

static void pump_on_wakeup_closed(uv_handle_t *h)
{
	struct pump *pump = container_of((uv_async_t *)h, struct pump, wakeup);

	sw_refcount_call_when_zero(&pump->refcount, pump_on_closed);
}

static void pump_finish(void *arg)
{
	struct pump *pump = arg;

	if (pump->stream != NULL) {
		if (pump->err.code == 0 && pump->ops->send_final != NULL)
			pump->ops->send_final(pump->stream, pump->arg);
		rpc_stream_set_ops(pump->stream, NULL, NULL);
		rpc_stream_finish(pump->stream, pump->err.code != 0 ? &pump->err : NULL);
		pump->stream = NULL;
	}
	sw_timer_close(&pump->stall_timer);
	uv_close((uv_handle_t *)&pump->wakeup, pump_on_wakeup_closed);
}

static void pump_on_wakeup(uv_async_t *h)
{
	struct pump *pump = container_of(h, struct pump, wakeup);
	struct chunk *chunk;
	bool finished;

	while ((chunk = peek_chunk(pump, &finished)) != NULL) {
		if (pump->stream != NULL &&
		    !pump->ops->send(pump->stream, chunk->data, chunk->len)) {
			if (pump->ops->stall_timeout_ms != 0 &&
			    !sw_timer_is_set(&pump->stall_timer))
				sw_timer_set(&pump->stall_timer, pump->ops->stall_timeout_ms);
			return; /* pump_on_writable will resume sending */
		}
		sw_timer_stop(&pump->stall_timer);
		pthread_mutex_lock(&pump->lock);
		sw_list_remove(&chunk->link);
		pump->n_chunks--;
		pthread_cond_signal(&pump->not_full);
		pthread_mutex_unlock(&pump->lock);
		free(chunk);
	}
	if (!finished || pump->thread_joined)
		return;
	pump->thread_joined = true;
	pthread_join(pump->thread, NULL);
	if (pump->err.code == 0 && pump->ops->after_produce != NULL)
		pump->ops->after_produce(pump->arg, pump_finish, pump);
	else
		pump_finish(pump);
}

static void pump_on_writable(struct rpc_stream *s, void *arg)
{
	(void)s;
	uv_async_send(&((struct pump *)arg)->wakeup);
}

static void pump_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct pump *pump = arg;

	(void)s;
	(void)status;
	pump->stream = NULL;
	sw_timer_stop(&pump->stall_timer);
	atomic_store(&pump->canceled, true);
	uv_async_send(&pump->wakeup); /* pump_on_wakeup drops the chunks, unblocking the thread */
}

static void pump_on_stall_timeout(struct sw_timer *t)
{
	struct pump *pump = container_of(t, struct pump, stall_timer);

	sw_warn("canceling a transfer, because the receiver has stopped reading",
		SW_ID("node", rpc_stream_peer(pump->stream)->node_id));
	rpc_stream_cancel(pump->stream); /* pump_on_stream_end will stop the thread */
}

void pump_start(uv_loop_t *loop, struct rpc_stream *s, const struct pump_ops *ops, void *arg)
{
	static const struct rpc_stream_ops stream_ops = {.on_writable = pump_on_writable,
							 .on_end = pump_on_stream_end};
	struct pump *pump = sw_new(struct pump);

	pump->ops = ops;
	pump->arg = arg;
	pump->stream = s;
	sw_list_init(&pump->chunks);
	sw_timer_init(&pump->stall_timer, loop, &pump->refcount, pump_on_stall_timeout);
	pthread_mutex_init(&pump->lock, NULL);
	pthread_cond_init(&pump->not_full, NULL);
	rpc_stream_set_ops(s, &stream_ops, pump);
	if (uv_async_init(loop, &pump->wakeup, pump_on_wakeup) != 0 ||
	    pthread_create(&pump->thread, NULL, pump_thread, pump) != 0)
		abort(); /* the host has run out of resources */
}
