/*
 * A hub schedules the work of one server or channel. At the end of a loop iteration, it runs the
 * callbacks of the streams that have pending events ("ready" streams), and then flushes the
 * connections that have output ("dirty" connections). It also enforces the streams' deadlines.
 */
#include "base/assert.h"
#include "proto/rpc/internal.h"

enum { READ_BUF_BYTES = 64 * 1024 };

static void move_all(struct sw_list *from, struct sw_list *to)
{
	struct sw_list *link;

	sw_list_init(to);
	while ((link = sw_list_pop(from)) != NULL)
		sw_list_append(to, link);
}

void hub_run(struct hub *h)
{
	struct sw_list batch, *link;

	/*
	 * Streams that become ready during this run are served in the next one, so that a busy
	 * stream can't starve the others.
	 */
	move_all(&h->ready, &batch);
	while ((link = sw_list_pop(&batch)) != NULL)
		stream_deliver_events(sw_list_entry(link, struct rpc_stream, ready_link));
	move_all(&h->dirty, &batch);
	while ((link = sw_list_pop(&batch)) != NULL)
		conn_flush(sw_list_entry(link, struct conn, dirty_link));
	h->after_run(h);
}

static void hub_on_iteration_end(struct sw_deferred *deferred_run)
{
	hub_run(container_of(deferred_run, struct hub, deferred_run));
}

static void hub_on_timer(struct sw_timer *t)
{
	struct hub *h = container_of(t, struct hub, timer);
	uint64_t now_ms = uv_now(h->loop);

	h->timer_due_ms = 0;
	for (;;) {
		struct omap_iter it = omap_begin(&h->deadlines);
		struct rpc_stream *s = omap_next(&it);

		if (s == NULL)
			return;
		if (s->deadline_ms > now_ms) {
			h->timer_due_ms = s->deadline_ms;
			sw_timer_set(&h->timer, s->deadline_ms - now_ms);
			return;
		}
		omap_remove(&h->deadlines, it.key);
		s->deadline_id = 0;
		stream_on_deadline(s);
	}
}

void stream_set_deadline(struct rpc_stream *s, uint64_t deadline_ms)
{
	struct hub *h = s->hub;
	uint64_t now_ms = uv_now(h->loop);

	if (s->deadline_id != 0)
		omap_remove(&h->deadlines, omap_pair_key(s->deadline_ms, s->deadline_id));
	s->deadline_id = 0;
	if (deadline_ms == 0) {
		if (omap_count(&h->deadlines) == 0) {
			sw_timer_stop(&h->timer);
			h->timer_due_ms = 0;
		}
		return;
	}
	s->deadline_ms = deadline_ms;
	s->deadline_id = ++h->last_deadline_id;
	omap_set(&h->deadlines, omap_pair_key(deadline_ms, s->deadline_id), s);
	if (h->timer_due_ms == 0 || deadline_ms < h->timer_due_ms) {
		h->timer_due_ms = deadline_ms;
		sw_timer_set(&h->timer, deadline_ms > now_ms ? deadline_ms - now_ms : 0);
	}
}

void hub_init(struct hub *h, uv_loop_t *loop, struct sw_refcount *refcount,
	      void (*after_run)(struct hub *))
{
	h->loop = loop;
	h->refcount = refcount;
	h->after_run = after_run;
	sw_list_init(&h->ready);
	sw_list_init(&h->dirty);
	sw_deferred_init(&h->deferred_run, loop, refcount, hub_on_iteration_end);
	sw_timer_init(&h->timer, loop, refcount, hub_on_timer);
	h->read_buf = sw_alloc(READ_BUF_BYTES);
}

void hub_wake(struct hub *h)
{
	sw_deferred_schedule(&h->deferred_run);
}

void hub_close(struct hub *h)
{
	SW_ASSERT(h->n_streams == 0);
	sw_deferred_close(&h->deferred_run);
	sw_timer_close(&h->timer);
}

void hub_fini(struct hub *h)
{
	omap_fini(&h->deadlines);
	free(h->read_buf);
}
