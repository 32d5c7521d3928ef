#include "manager/monitor/webhooks.h"

#include "base/backoff.h"
#include "base/blocking.h"
#include "base/curl.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/monitor/payload.h"
#include "manager/store/events.h"
#include "proto/cluster.h"
#include "proto/format_version.h"
#include "proto/msg.h"

enum {
	BATCH_DELAY_MS = 2000, /* how long events are collected, to be sent together */
	MAX_RETRY_DELAY_MS = 60000,
	POST_TIMEOUT_S = 30,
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
	char *url, *body;
	uint64_t last_event_index; /* Raft index of the newest event in the post; 0 for a test */
	struct sw_error err;       /* SW_EINVAL if the server would never accept this post */
};

struct webhooks {
	uv_loop_t *loop;
	struct sw_refcount *refcount;
	struct store *store;
	struct proposer proposer;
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

	return may_deliver(s->owner) && position < c->n_webhooks ? c->webhooks[position] : NULL;
}

static void sender_reschedule(struct sender *s, uint64_t delay_ms)
{
	s->busy = false;
	if (sender_webhook(s) != NULL)
		sw_timer_set(&s->timer, delay_ms);
}

/* ---- recording a post's result in the store ---- */

static void record_result(struct sender *s);

static void sender_go_on(struct sender *s)
{
	const Pb__Webhook *hook = sender_webhook(s);
	bool must_back_off = s->failing && hook != NULL && !hook->is_testing;

	sender_reschedule(s, must_back_off ? sw_backoff_next(&s->backoff, s->owner->proposer.rand)
					   : BATCH_DELAY_MS);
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
static void apply_result(const struct sender *s, const Pb__Cluster *c, Pb__Webhook *hook)
{
	bool is_test = s->last_event_index == 0;

	if (is_test)
		hook->is_testing = false;
	if (!s->failing && hook->delivered_index < s->last_event_index)
		hook->delivered_index = s->last_event_index;
	if (s->err.code == 0)
		msg_set_str(&hook->error, "");
	else if ((is_test || *hook->error == 0) &&
		 format_version_of_cluster(c) >= FORMAT_VERSION(0, 3))
		msg_set_str(&hook->error, s->err.msg);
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

	if (!may_deliver(w) || (position = cluster_find_webhook(c, s->url)) == c->n_webhooks) {
		sender_reschedule(s, BATCH_DELAY_MS);
		return;
	}
	tx = store_tx_new(w->store, w->proposer.wall_ms(w->proposer.arg));
	old = c->webhooks[position];
	hook = ((Pb__Cluster *)store_tx_edit(tx, PB__KIND__KIND_CLUSTER, c->id))
		       ->webhooks[position];
	apply_result(s, c, hook);
	if (s->err.code != 0 && hook->delivered_index != old->delivered_index) {
		sw_autofree char *number = sw_asprintf("%zu", position + 1);
		sw_autofree char *message =
			sw_asprintf("a batch of events was not delivered: %s", s->err.msg);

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

static size_t discard_response(char *p, size_t size, size_t n, void *arg)
{
	(void)p, (void)arg;
	return size * n;
}

static void send_post_in_thread(struct sw_job *j)
{
	SW_WARN_IF_ON_LOOP_THREAD();
	struct sender *s = container_of(j, struct sender, job);
	char message[CURL_ERROR_SIZE] = "";
	struct curl_slist *headers;
	const struct curl_lib *lib;
	long status = 0;
	CURLcode rc;
	CURL *handle;

	if (sw_curl_open(&lib, &handle, &s->err) != 0)
		return;
	headers = lib->slist_append(NULL, "Content-Type: application/json");
	sw_curl_prepare(lib, handle, s->url, message, &s->owner->closing);
	lib->easy_setopt(handle, CURLOPT_FOLLOWLOCATION, 0L); /* a redirect would drop the body */
	lib->easy_setopt(handle, CURLOPT_TIMEOUT, (long)POST_TIMEOUT_S);
	lib->easy_setopt(handle, CURLOPT_HTTPHEADER, headers);
	lib->easy_setopt(handle, CURLOPT_POSTFIELDS, s->body);
	lib->easy_setopt(handle, CURLOPT_WRITEFUNCTION, discard_response);
	rc = lib->easy_perform(handle);
	lib->easy_getinfo(handle, CURLINFO_RESPONSE_CODE, &status);
	if (rc != CURLE_OK)
		sw_fail(&s->err, SW_EUNAVAIL, "%s",
			message[0] != 0 ? message : lib->easy_strerror(rc));
	else if (status / 100 != 2)
		sw_fail(&s->err,
			status == 400 || status == 413 || status == 422 ? SW_EINVAL : SW_EUNAVAIL,
			"the server answered with status %ld", status);
	lib->easy_cleanup(handle);
	lib->slist_free_all(headers);
}

static void post_on_done(struct sw_job *j)
{
	struct sender *s = container_of(j, struct sender, job);

	free(take_ptr(&s->body));
	s->failing = s->err.code != 0 && s->err.code != SW_EINVAL;
	if (s->failing) /* The URL is not logged, because it may contain a secret token. */
		sw_warn("webhook failed, retrying", SW_INT("webhook", s - s->owner->senders + 1),
			SW_ERR(&s->err));
	else
		sw_backoff_reset(&s->backoff);
	record_result(s);
}

static void sender_on_timer(struct sw_timer *t)
{
	struct sender *s = container_of(t, struct sender, timer);
	const Pb__Webhook *hook = sender_webhook(s);

	s->last_event_index = 0;
	if (hook != NULL && hook->is_testing)
		s->body = payload_build_test(s->owner->proposer.wall_ms(s->owner->proposer.arg));
	else if (hook != NULL)
		s->body = payload_build_next(s->owner->store, hook, &s->last_event_index);
	if (s->body == NULL) {
		s->failing = false;
		return;
	}
	free(s->url);
	s->url = sw_strdup(hook->url);
	s->err = (struct sw_error){0};
	s->busy = true;
	sw_job_start_on_own_thread(&s->job, s->owner->loop, s->owner->refcount, send_post_in_thread,
				   post_on_done);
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
		if (s->failing && !sw_streq(s->url, hook->url)) {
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
			      const struct proposer *proposer)
{
	struct webhooks *w = sw_new(struct webhooks);

	w->loop = loop;
	w->refcount = refcount;
	w->store = store;
	w->proposer = *proposer;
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
		free(w->senders[i].url);
	free(w);
}
