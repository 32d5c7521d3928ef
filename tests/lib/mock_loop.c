/*
 * Replaces base/loop.c with a queue of callbacks that is driven by a fake clock. Also makes random
 * numbers repeatable.
 */
#include "base/assert.h"
#include "base/list.h"
#include "base/loop.h"
#include "base/mem.h"
#include "tests/lib/mock.h"
#include "tests/unit/frozen_time.h"

#include <sys/random.h>

/* A callback that is scheduled for NEVER_DUE runs only when the test triggers it explicitly. */
#define NEVER_DUE UINT64_MAX

struct callback {
	struct sw_list link;
	uint64_t due_ms;
	void (*run)(void *);
	void *arg;
};

static struct sw_list queue;
static unsigned random_seed;

ssize_t getrandom(void *p, size_t n, unsigned flags)
{
	for (size_t i = 0; i < n; i++)
		((uint8_t *)p)[i] = (uint8_t)rand_r(&random_seed);
	return (ssize_t)n;
}

uint64_t uv_now(const uv_loop_t *loop)
{
	return fake_now_ms;
}

void mock_loop_reset(void)
{
	sw_list_init(&queue);
	fake_now_ms = 10000000;
	random_seed = 1;
}

static void schedule(uint64_t due_ms, void (*run)(void *), void *arg)
{
	struct callback *c = sw_new(struct callback);

	*c = (struct callback){.due_ms = due_ms, .run = run, .arg = arg};
	sw_list_append(&queue, &c->link);
}

/* Returns the first queued callback with this function and argument. A NULL `arg` is a wildcard. */
static struct callback *find_callback(void (*run)(void *), const void *arg)
{
	sw_list_each (l, &queue) {
		struct callback *c = sw_list_entry(l, struct callback, link);

		if (c->run == run && (arg == NULL || c->arg == arg))
			return c;
	}
	return NULL;
}

static void callback_cancel(struct callback *c)
{
	if (c != NULL)
		sw_list_remove(&c->link);
	free(c);
}

static void callback_run(struct callback *c)
{
	sw_list_remove(&c->link);
	c->run(c->arg);
	free(c);
}

static void run_until(uint64_t end_ms)
{
	for (;;) {
		struct callback *next = NULL;

		sw_list_each (l, &queue) {
			struct callback *c = sw_list_entry(l, struct callback, link);

			if (c->due_ms <= end_ms && (next == NULL || c->due_ms < next->due_ms))
				next = c;
		}
		if (next == NULL)
			break;
		fake_now_ms = next->due_ms;
		callback_run(next);
	}
	fake_now_ms = end_ms;
}

void mock_loop_defer(void (*cb)(void *), void *arg)
{
	schedule(fake_now_ms, cb, arg);
}

void mock_loop_run_due_callbacks(void)
{
	run_until(fake_now_ms);
}

void mock_loop_advance_time(char *ms_text)
{
	run_until(fake_now_ms + strtoull(ms_text, NULL, 10));
}

/* ---- base/loop.h ---- */

/* A refcount tracks an object's open handles, and runs a callback once the object can be freed. */
void sw_refcount_acquire(struct sw_refcount *refcount)
{
	refcount->n_open_handles++;
}

void sw_refcount_release(struct sw_refcount *refcount)
{
	SW_ASSERT(refcount->n_open_handles > 0);
	if (--refcount->n_open_handles == 0 && refcount->closing)
		refcount->cb(refcount);
}

void sw_refcount_call_when_zero(struct sw_refcount *refcount, void (*cb)(struct sw_refcount *))
{
	refcount->closing = true;
	refcount->cb = cb;
	if (refcount->n_open_handles == 0)
		cb(refcount);
}

static void on_handle_closed(void *refcount)
{
	sw_refcount_release(refcount);
}

static void timer_on_due(void *t)
{
	((struct sw_timer *)t)->cb(t);
}

void sw_timer_init(struct sw_timer *t, uv_loop_t *loop, struct sw_refcount *refcount,
		   void (*cb)(struct sw_timer *))
{
	*t = (struct sw_timer){.cb = cb, .refcount = refcount};
	sw_refcount_acquire(refcount);
}

void sw_timer_set(struct sw_timer *t, uint64_t delay_ms)
{
	SW_ASSERT(t->cb != NULL);
	sw_timer_stop(t);
	schedule(fake_now_ms + delay_ms, timer_on_due, t);
}

void sw_timer_stop(struct sw_timer *t)
{
	callback_cancel(find_callback(timer_on_due, t));
}

bool sw_timer_is_set(const struct sw_timer *t)
{
	return find_callback(timer_on_due, t) != NULL;
}

void sw_timer_close(struct sw_timer *t)
{
	sw_timer_stop(t);
	t->cb = NULL;
	mock_loop_defer(on_handle_closed, t->refcount);
}

static void deferred_on_due(void *d)
{
	((struct sw_deferred *)d)->cb(d);
}

void sw_deferred_init(struct sw_deferred *d, uv_loop_t *loop, struct sw_refcount *refcount,
		      void (*cb)(struct sw_deferred *))
{
	*d = (struct sw_deferred){.cb = cb, .refcount = refcount};
	sw_refcount_acquire(refcount);
}

/* A deferred callback runs only once, even if it is scheduled several times before it runs. */
void sw_deferred_schedule(struct sw_deferred *d)
{
	SW_ASSERT(d->cb != NULL);
	if (find_callback(deferred_on_due, d) == NULL)
		mock_loop_defer(deferred_on_due, d);
}

void sw_deferred_close(struct sw_deferred *d)
{
	callback_cancel(find_callback(deferred_on_due, d));
	d->cb = NULL;
	mock_loop_defer(on_handle_closed, d->refcount);
}

static void job_on_due(void *arg)
{
	struct sw_job *j = arg;
	struct sw_refcount *refcount = j->refcount;

	j->work(j);
	j->done(j);
	sw_refcount_release(refcount);
}

void sw_job_start_on_own_thread(struct sw_job *j, uv_loop_t *loop, struct sw_refcount *refcount,
				void (*work)(struct sw_job *), void (*done)(struct sw_job *))
{
	*j = (struct sw_job){.work = work, .done = done, .refcount = refcount};
	sw_refcount_acquire(refcount);
	schedule(NEVER_DUE, job_on_due, j);
	mock_print("a job starts");
}

bool mock_loop_run_job(void)
{
	struct callback *c = find_callback(job_on_due, NULL);

	if (c == NULL)
		return false;
	callback_run(c);
	return true;
}

/* ---- TCP: a connection attempt stays pending until it is refused or closed ---- */

int uv_tcp_init(uv_loop_t *loop, uv_tcp_t *tcp)
{
	*tcp = (uv_tcp_t){0};
	return 0;
}

int uv_is_closing(const uv_handle_t *h)
{
	return h->close_cb != NULL;
}

static void tcp_on_connect_failed(void *tcp)
{
	uv_connect_t *request = ((uv_tcp_t *)tcp)->connect_req;

	request->cb(request, uv_is_closing(tcp) ? UV_ECANCELED : UV_ECONNREFUSED);
}

int uv_tcp_connect(uv_connect_t *request, uv_tcp_t *tcp, const struct sockaddr *to,
		   uv_connect_cb cb)
{
	char host[64], port[8];

	SW_ASSERT(getnameinfo(to, sizeof(struct sockaddr_storage), host, sizeof host, port,
			      sizeof port, NI_NUMERICHOST | NI_NUMERICSERV) == 0);
	mock_print("tcp: connect to %s port %s", host, port);
	request->cb = cb;
	tcp->connect_req = request;
	schedule(NEVER_DUE, tcp_on_connect_failed, tcp);
	return 0;
}

static void tcp_on_closed(void *tcp)
{
	struct callback *pending_connect = find_callback(tcp_on_connect_failed, tcp);

	if (pending_connect != NULL) {
		mock_print("tcp: stop connecting");
		callback_run(pending_connect);
	}
	((uv_handle_t *)tcp)->close_cb(tcp);
}

void uv_close(uv_handle_t *h, uv_close_cb cb)
{
	h->close_cb = cb;
	mock_loop_defer(tcp_on_closed, h);
}

void mock_loop_refuse_connections(char *args)
{
	for (struct callback *c; (c = find_callback(tcp_on_connect_failed, NULL)) != NULL;)
		callback_run(c);
}
