#include "manager/monitor/bulletins.h"

#include "base/log.h"
#include "base/mem.h"
#include "manager/monitor/payload.h"
#include "manager/monitor/post.h"
#include "proto/backup/cluster_pause.h"
#include "proto/cluster.h"

#include <string.h>

enum { QUEUE_MAX = 4, RETRY_STEP_MS = 2000, ATTEMPTS_MAX = 60 };

/* The posts for the webhook at one position in the list. While `job` runs, it owns the first. */
struct queue {
	struct bulletins *owner;
	struct post posts[QUEUE_MAX];
	size_t n_posts;
	uint64_t n_attempts;
	struct sw_timer timer;
	struct sw_job job;
};

struct bulletins {
	uv_loop_t *loop;
	struct sw_refcount *refcount;
	atomic_bool closing;
	struct queue queues[CLUSTER_WEBHOOKS_MAX];
};

static void drop_post(struct queue *q, size_t i)
{
	post_fini(&q->posts[i]);
	q->n_posts--;
	memmove(q->posts + i, q->posts + i + 1, (q->n_posts - i) * sizeof *q->posts);
	q->posts[q->n_posts] = (struct post){0};
}

static void send_in_thread(struct sw_job *j)
{
	struct queue *q = container_of(j, struct queue, job);

	post_send(&q->posts[0], &q->owner->closing);
}

static void queue_on_sent(struct sw_job *j)
{
	struct queue *q = container_of(j, struct queue, job);
	const struct sw_error *err = &q->posts[0].err;

	if (err->code != 0)
		sw_warn("webhook failed", SW_INT("webhook", q - q->owner->queues + 1), SW_ERR(err));
	q->n_attempts++;
	if (err->code == 0 || err->code == SW_EINVAL || q->n_attempts == ATTEMPTS_MAX) {
		drop_post(q, 0);
		q->n_attempts = 0;
	}
	if (q->n_posts > 0 && !q->owner->closing)
		sw_timer_set(&q->timer, q->n_attempts * RETRY_STEP_MS);
}

static void queue_on_timer(struct sw_timer *t)
{
	struct queue *q = container_of(t, struct queue, timer);

	sw_job_start_on_own_thread(&q->job, q->owner->loop, q->owner->refcount, send_in_thread,
				   queue_on_sent);
}

void bulletins_post(struct bulletins *b, const Pb__Cluster *cluster, const Pb__Event *e)
{
	if (cluster_is_paused(cluster))
		return;
	for (size_t i = 0; cluster != NULL && i < cluster->n_webhooks && i < SW_COUNT(b->queues);
	     i++) {
		char *body = payload_build_one(cluster->webhooks[i], e);
		struct queue *q = &b->queues[i];

		if (body == NULL)
			continue;
		if (q->n_posts == QUEUE_MAX)
			drop_post(q, 1); /* the newest one says how things stand */
		post_prepare(&q->posts[q->n_posts++], cluster->webhooks[i], body);
		if (q->n_posts == 1)
			sw_timer_set(&q->timer, 0);
	}
}

struct bulletins *bulletins_new(uv_loop_t *loop, struct sw_refcount *refcount)
{
	struct bulletins *b = sw_new(struct bulletins);

	b->loop = loop;
	b->refcount = refcount;
	for (size_t i = 0; i < SW_COUNT(b->queues); i++) {
		b->queues[i].owner = b;
		sw_timer_init(&b->queues[i].timer, loop, refcount, queue_on_timer);
	}
	return b;
}

void bulletins_close(struct bulletins *b)
{
	b->closing = true;
	for (size_t i = 0; i < SW_COUNT(b->queues); i++)
		sw_timer_close(&b->queues[i].timer);
}

void bulletins_free(struct bulletins *b)
{
	for (size_t i = 0; i < SW_COUNT(b->queues); i++)
		while (b->queues[i].n_posts > 0)
			drop_post(&b->queues[i], 0);
	free(b);
}
