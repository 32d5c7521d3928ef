#include "manager/monitor/webhooks.h"

#include "base/backoff.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/monitor/payload.h"
#include "manager/monitor/post.h"
#include "manager/store/events.h"
#include "proto/backup/cluster_pause.h"
#include "proto/cluster.h"
#include "proto/msg.h"

#include <sys/param.h>

enum {
	BATCH_DELAY_MS = 2000, /* how long events are collected, to be sent together */
	MAX_RETRY_DELAY_MS = 60000,
	MAX_RETRY_AFTER_S = 600, /* a server must not silence the alerts for longer */
	PING_INTERVAL_MS = 60000,
};

/*
 * A sender delivers one webhook's events in HTTP POST requests ("posts"). Senders are matched to
 * webhooks by position: senders[i] serves webhooks[i] of the cluster object.
 */
struct sender {
	struct webhooks *owner;
	struct sw_timer timer;
	struct sw_backoff backoff;
	bool busy;    /* a post is being sent, or its delivery is being recorded */
	bool failing; /* the last post failed */
	/* The members below describe the latest post. While `job` runs, its thread owns them. */
	struct sw_job job;
	struct post post;
	bool is_test, is_ping;
	uint64_t last_event_index; /* Raft index of the newest event in the post, or 0 */
};

struct webhooks {
	uv_loop_t *loop;
	struct sw_refcount *refcount;
	struct store *store;
	struct proposer proposer;
	webhooks_barrier_fn *commit_barrier;
	struct store_watcher watcher;
	bool is_leader;
	atomic_bool closing;
	struct sender senders[CLUSTER_WEBHOOKS_MAX];
};

static bool may_deliver(const struct webhooks *w)
{
	return w->is_leader && !w->closing && store_cluster(w->store) != NULL;
}

/* Returns the webhook that the sender should deliver to now, or NULL if there is none. */
static const Pb__Webhook *sender_webhook(const struct sender *s)
{
	const Pb__Cluster *c = store_cluster(s->owner->store);
	size_t position = (size_t)(s - s->owner->senders);

	if (!may_deliver(s->owner) || position >= c->n_webhooks)
		return NULL;
	Pb__Webhook *hook = c->webhooks[position];

	/* A paused cluster posts only the tests that an operator asks for. */
	return !cluster_is_paused(c) || hook->is_testing ? hook : NULL;
}

static void sender_reschedule(struct sender *s, uint64_t delay_ms)
{
	s->busy = false;
	if (sender_webhook(s) != NULL)
		sw_timer_set(&s->timer, delay_ms);
}

/* ---- recording a post's result in the store ---- */

static void record_result(struct sender *s);

static bool is_as_last_time(const struct sender *s, const Pb__Webhook *hook)
{
	return sw_streq(s->post.url, hook->url) && s->is_ping == (hook->is_ping != 0);
}

static uint64_t choose_retry_delay_ms(struct sender *s)
{
	uint64_t own_ms = sw_backoff_next(&s->backoff, s->owner->proposer.rand);
	uint64_t asked_s = (uint64_t)MAX(s->post.retry_after_s, 0);

	return MAX(own_ms, MIN(asked_s, MAX_RETRY_AFTER_S) * 1000);
}

static void sender_go_on(struct sender *s)
{
	const Pb__Webhook *hook = sender_webhook(s);
	bool may_pause = hook != NULL && !hook->is_testing;

	if (may_pause && s->failing)
		sender_reschedule(s, choose_retry_delay_ms(s));
	else if (may_pause && s->is_ping && is_as_last_time(s, hook))
		sender_reschedule(s, PING_INTERVAL_MS);
	else
		sender_reschedule(s, BATCH_DELAY_MS);
}

static void sender_on_recorded(void *arg, int rc, const struct sw_error *err)
{
	(void)err;
	if (rc == SW_ECONFLICT)
		record_result(arg);
	else
		sender_go_on(arg);
}

/* Of a series of failures only the first is recorded, so that retries cost no Raft entries. */
static void apply_result(const struct sender *s, Pb__Webhook *hook)
{
	if (s->is_test)
		hook->is_testing = false;
	if (!s->failing && hook->delivered_index < s->last_event_index)
		hook->delivered_index = s->last_event_index;
	if (s->post.err.code == 0)
		msg_set_str(&hook->error, "");
	else if (s->is_test || *hook->error == 0)
		msg_set_str(&hook->error, s->post.err.msg);
}

/*
 * The webhook is looked up by URL, because it may have been removed from the list, or moved within
 * it, during the post.
 */
static void record_result(struct sender *s)
{
	const struct webhooks *w = s->owner;
	const Pb__Cluster *c = store_cluster(w->store);
	const Pb__Webhook *old;
	Pb__Webhook *hook;
	struct store_tx *tx;
	size_t position;

	if (!may_deliver(w) || (position = cluster_find_webhook(c, s->post.url)) == c->n_webhooks) {
		sender_reschedule(s, BATCH_DELAY_MS);
		return;
	}
	tx = store_tx_new(w->store, w->proposer.wall_ms(w->proposer.arg));
	old = c->webhooks[position];
	hook = ((Pb__Cluster *)store_tx_edit(tx, PB__KIND__KIND_CLUSTER, c->id))
		       ->webhooks[position];
	apply_result(s, hook);
	if (s->post.err.code != 0 && hook->delivered_index != old->delivered_index) {
		sw_autofree char *number = sw_asprintf("%zu", position + 1);
		sw_autofree char *message =
			sw_asprintf("a batch of events was not delivered: %s", s->post.err.msg);

		events_add(tx, w->proposer.rand,
			   &(struct event){PAYLOAD_WEBHOOK_KIND, "skip", 0, number, message});
	}
	if (msg_equal(&hook->base, &old->base))
		sender_go_on(s);
	else
		w->proposer.propose(w->proposer.arg, tx, sender_on_recorded, s);
	store_tx_free(tx);
}

/* ---- posting ---- */

static void send_post_in_thread(struct sw_job *j)
{
	struct sender *s = container_of(j, struct sender, job);

	post_send(&s->post, &s->owner->closing);
}

static void post_on_done(struct sw_job *j)
{
	struct sender *s = container_of(j, struct sender, job);

	free(take_ptr(&s->post.body));
	s->failing = s->post.err.code != 0 && s->post.err.code != SW_EINVAL;
	if (s->failing) /* The URL is not logged, because it may contain a secret token. */
		sw_warn("webhook failed, retrying", SW_INT("webhook", s - s->owner->senders + 1),
			SW_ERR(&s->post.err));
	else
		sw_backoff_reset(&s->backoff);
	record_result(s);
}

static void start_post(struct sender *s)
{
	sw_job_start_on_own_thread(&s->job, s->owner->loop, s->owner->refcount, send_post_in_thread,
				   post_on_done);
}

static void ping_on_committed(void *arg, int rc)
{
	struct sender *s = arg;

	if (rc == 0 && may_deliver(s->owner))
		start_post(s);
	else
		sender_reschedule(s, BATCH_DELAY_MS);
}

static void sender_on_timer(struct sw_timer *t)
{
	struct sender *s = container_of(t, struct sender, timer);
	const Pb__Webhook *hook = sender_webhook(s);
	const struct webhooks *w = s->owner;
	char *body = NULL;

	s->last_event_index = 0;
	s->is_ping = hook != NULL && hook->is_ping;
	s->is_test = hook != NULL && hook->is_testing;
	if (s->is_test && !s->is_ping)
		body = payload_build_test(w->proposer.wall_ms(w->proposer.arg));
	else if (hook != NULL && !s->is_ping)
		body = payload_build_next(w->store, hook, &s->last_event_index);
	if (body == NULL && !s->is_ping) {
		s->failing = false;
		return;
	}
	post_prepare(&s->post, hook, body);
	s->busy = true;
	if (s->is_ping) /* a ping vouches for the cluster, so it must follow a commit */
		w->commit_barrier(w->proposer.arg, ping_on_committed, s);
	else
		start_post(s);
}

/* ---- lifecycle ---- */

static void wake_senders(void *arg)
{
	struct webhooks *w = arg;

	for (struct sender *s = w->senders; s < w->senders + CLUSTER_WEBHOOKS_MAX; s++) {
		const Pb__Webhook *hook = sender_webhook(s);

		if (hook == NULL || s->busy)
			continue;
		/* A different URL means a different webhook, so the backoff starts over. */
		if ((s->failing || s->is_ping) && !is_as_last_time(s, hook)) {
			s->is_ping = false;
			s->failing = false;
			sw_backoff_reset(&s->backoff);
			sw_timer_stop(&s->timer);
		}
		if (hook->is_testing)
			sw_timer_set(&s->timer, 0);
		else if (!sw_timer_is_set(&s->timer))
			sw_timer_set(&s->timer, BATCH_DELAY_MS);
	}
}

static void webhooks_on_change(void *arg, const struct store_change *c, uint64_t index)
{
	(void)index;
	if (c->new != NULL &&
	    (c->kind == PB__KIND__KIND_EVENT || c->kind == PB__KIND__KIND_CLUSTER))
		wake_senders(arg);
}

struct webhooks *webhooks_new(uv_loop_t *loop, struct sw_refcount *refcount, struct store *store,
			      const struct proposer *proposer, webhooks_barrier_fn *commit_barrier)
{
	struct webhooks *w = sw_new(struct webhooks);

	w->loop = loop;
	w->refcount = refcount;
	w->store = store;
	w->proposer = *proposer;
	w->commit_barrier = commit_barrier;
	for (struct sender *s = w->senders; s < w->senders + CLUSTER_WEBHOOKS_MAX; s++) {
		s->owner = w;
		s->backoff = (struct sw_backoff){.first_ms = BATCH_DELAY_MS,
						 .max_ms = MAX_RETRY_DELAY_MS};
		sw_timer_init(&s->timer, loop, refcount, sender_on_timer);
	}
	w->watcher = (struct store_watcher){
		.on_change = webhooks_on_change, .on_reset = wake_senders, .arg = w};
	store_watch(store, &w->watcher);
	return w;
}

void webhooks_set_is_leader(struct webhooks *w, bool is_leader)
{
	w->is_leader = is_leader;
	wake_senders(w);
}

unsigned webhooks_count_failing(const struct webhooks *w)
{
	unsigned n = 0;

	for (size_t i = 0; i < CLUSTER_WEBHOOKS_MAX; i++)
		n += w->senders[i].failing && sender_webhook(&w->senders[i]) != NULL;
	return n;
}

void webhooks_close(struct webhooks *w)
{
	w->closing = true;
	store_unwatch(w->store, &w->watcher);
	for (size_t i = 0; i < CLUSTER_WEBHOOKS_MAX; i++)
		sw_timer_close(&w->senders[i].timer);
}

void webhooks_free(struct webhooks *w)
{
	for (size_t i = 0; i < CLUSTER_WEBHOOKS_MAX; i++)
		post_fini(&w->senders[i].post);
	free(w);
}
