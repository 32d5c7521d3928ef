/*
 * Keeps an account for each certificate that is connected to a server: how many connections it has,
 * and how many calls and messages it has sent lately.
 *
 * A worker that exceeds a rate is not refused, because any call may be a legitimate one. Its streams
 * are held until the rate allows more, and flow control then stops the sender. Calls and messages have
 * separate rates, so that a queue of calls does not delay the heartbeats in the worker's session.
 */
#include "base/mem.h"
#include "base/rate.h"
#include "base/str.h"
#include "proto/rpc/internal.h"

enum { TICK_MS = 20, MESSAGE_UNIT_BYTES = 1024 };

static const struct sw_rate_limit limits[N_CALLER_RATES] = {
	[CALLER_CALLS] = {.per_s = RPC_WORKER_CALLS_PER_S, .burst = RPC_WORKER_CALLS_BURST},
	[CALLER_MESSAGES] = {.per_s = RPC_WORKER_MESSAGES_PER_S,
			     .burst = RPC_WORKER_MESSAGES_BURST},
};

struct caller {
	char *key;
	unsigned n_conns;
	struct sw_rate rates[N_CALLER_RATES];
	struct sw_list held[N_CALLER_RATES]; /* streams, oldest first */
	struct sw_list link;                 /* in the server's `pending_callers` */
};

static uint64_t now_ms(const struct rpc_server *s)
{
	return uv_now(s->reactor.loop);
}

static void caller_free(void *arg)
{
	struct caller *caller = arg;

	free(caller->key);
	free(caller);
}

static void check_later(struct rpc_server *s, struct caller *caller)
{
	if (!sw_list_is_linked(&caller->link))
		sw_list_append(&s->pending_callers, &caller->link);
	if (!s->closing && !sw_timer_is_set(&s->callers_timer))
		sw_timer_set(&s->callers_timer, TICK_MS);
}

/* An account outlives its connections while it has debts, or reconnecting would cancel them. */
static void release_streams(struct rpc_server *s, struct caller *caller)
{
	bool has_held_streams = false, has_debts = false;

	for (size_t i = 0; i < N_CALLER_RATES; i++) {
		uint64_t n_left = sw_rate_left(&caller->rates[i], limits[i], now_ms(s));

		has_debts |= n_left < limits[i].burst;
		for (; n_left > 0 && !sw_list_is_empty(&caller->held[i]); n_left--)
			stream_schedule_delivery(sw_list_entry(sw_list_pop(&caller->held[i]),
							       struct rpc_stream, held_link));
		has_held_streams |= !sw_list_is_empty(&caller->held[i]);
	}
	if (has_held_streams || (has_debts && caller->n_conns == 0))
		return;
	sw_list_remove(&caller->link);
	if (caller->n_conns == 0)
		caller_free(sw_strmap_remove(&s->callers, caller->key));
}

static void callers_on_timer(struct sw_timer *t)
{
	struct rpc_server *s = container_of(t, struct rpc_server, callers_timer);

	sw_list_each_safe (l, &s->pending_callers)
		release_streams(s, sw_list_entry(l, struct caller, link));
	if (!sw_list_is_empty(&s->pending_callers))
		sw_timer_set(t, TICK_MS);
}

void callers_init(struct rpc_server *s)
{
	sw_list_init(&s->pending_callers);
	sw_timer_init(&s->callers_timer, s->reactor.loop, &s->refcount, callers_on_timer);
}

void callers_fini(struct rpc_server *s)
{
	sw_strmap_fini(&s->callers, caller_free);
}

unsigned callers_add_conn(struct conn *c)
{
	sw_autofree char *key = sw_asprintf("%d %s", (int)c->cert_role, c->name);

	c->caller = sw_strmap_get(&c->server->callers, key);
	if (c->caller == NULL) {
		c->caller = sw_new(struct caller);
		c->caller->key = take_ptr(&key);
		for (size_t i = 0; i < N_CALLER_RATES; i++)
			sw_list_init(&c->caller->held[i]);
		sw_strmap_set(&c->server->callers, c->caller->key, c->caller);
	}
	return ++c->caller->n_conns;
}

void callers_remove_conn(struct conn *c)
{
	struct caller *caller = take_ptr(&c->caller);

	if (caller != NULL && --caller->n_conns == 0)
		check_later(c->server, caller);
}

bool callers_must_hold(struct rpc_stream *s, enum caller_rate kind, size_t n_bytes)
{
	struct caller *caller = s->conn != NULL ? s->conn->caller : NULL;

	if (caller == NULL || s->conn->peer.role != RPC_ROLE_WORKER ||
	    !s->server->options.limits_workers)
		return false;
	if (sw_list_is_linked(&s->held_link))
		return true;
	if (sw_rate_left(&caller->rates[kind], limits[kind], now_ms(s->server)) > 0) {
		sw_rate_use(&caller->rates[kind], limits[kind], now_ms(s->server),
			    1 + n_bytes / MESSAGE_UNIT_BYTES);
		return false;
	}
	sw_list_append(&caller->held[kind], &s->held_link);
	check_later(s->server, caller);
	return true;
}
