/*
 * Gets an image as a task would, before the deploy that needs it is applied. The caller has its answer
 * within seconds, and asks again while the pull goes on. Pulls of one name share their download.
 */
#include "agent/image/images.h"

#include "base/loop.h"
#include "base/mem.h"
#include "base/outside.h"
#include "base/str.h"
#include "proto/peer.pb-c.h"

enum { ANSWER_WITHIN_MS = 3000 };

struct prefetch {
	const struct images_env *env;
	struct rpc_stream *stream; /* NULL once the call is over */
	struct sw_job job;
	struct sw_timer timer;
	struct sw_refcount refcount;
	char *name, *auth;
	bool forbids_pull;
	bool is_present;
};

static void answer(struct prefetch *p, const Pb__ResolveReply *reply)
{
	struct rpc_stream *stream = take_ptr(&p->stream);

	if (stream == NULL)
		return;
	rpc_stream_set_ops(stream, NULL, NULL);
	rpc_stream_reply(stream, &reply->base);
}

static void prefetch_on_closed(struct sw_refcount *refcount)
{
	struct prefetch *p = container_of(refcount, struct prefetch, refcount);

	explicit_bzero(p->auth, strlen(p->auth));
	free(p->auth);
	free(p->name);
	free(p);
}

/* These are the node's own troubles, or an outage. They say nothing about the image. */
static bool may_pass(const struct sw_error *err)
{
	return sw_error_is_outage(err) || err->code == SW_EFULL || err->code == SW_ECANCELED;
}

/* `err` is NULL if the node has the image. */
static void finish(struct prefetch *p, const struct sw_error *err)
{
	Pb__ResolveReply reply = PB__RESOLVE_REPLY__INIT;
	sw_autofree char *prefix = sw_asprintf("can't pull %s: ", p->name);

	reply.is_fetched = err == NULL;
	if (err != NULL) {
		char *cause = (char *)(sw_skip_prefix(err->msg, prefix) ?: err->msg);

		*(may_pass(err) ? &reply.delay : &reply.refusal) = cause;
	}
	answer(p, &reply);
	sw_timer_close(&p->timer);
	sw_refcount_call_when_zero(&p->refcount, prefetch_on_closed);
}

static void prefetch_on_reported(void *arg)
{
	finish(arg, NULL);
}

static void prefetch_on_pulled(struct img_pull *pull, const char *image_id,
			       const struct sw_error *err, void *ctx)
{
	struct prefetch *p = ctx;

	(void)pull;
	(void)image_id;
	if (err != NULL) {
		finish(p, err);
		return;
	}
	/* Once the managers know, whichever node gets the task can fetch the image from here. */
	peers_report_images(p->env->peers, prefetch_on_reported, p);
}

static void prefetch_on_timer(struct sw_timer *timer)
{
	struct prefetch *p = container_of(timer, struct prefetch, timer);
	Pb__ResolveReply reply = PB__RESOLVE_REPLY__INIT;
	struct sw_error outage;

	if (img_pull_find_outage(p->env->puller, p, &outage))
		reply.delay = outage.msg;
	answer(p, &reply);
}

static void look_for_image_in_thread(struct sw_job *j)
{
	struct prefetch *p = container_of(j, struct prefetch, job);
	struct img_image *image = NULL;

	p->is_present = img_store_get(p->env->store, p->name, &image, NULL) == 0;
	img_image_free(image);
}

static void prefetch_on_looked(struct sw_job *j)
{
	struct prefetch *p = container_of(j, struct prefetch, job);
	const char *auth = *p->auth != 0 ? p->auth : NULL;
	struct sw_error err;

	if (p->is_present) {
		finish(p, NULL);
	} else if (p->forbids_pull) {
		sw_fail(&err, SW_ENOTFOUND, "it is not there, and pull_policy is \"never\"");
		finish(p, &err);
	} else if (img_pull(p->env->puller, p->name, auth, prefetch_on_pulled, p, &err) != 0) {
		finish(p, &err);
	}
}

static void prefetch_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	((struct prefetch *)arg)->stream = NULL;
}

void prefetch_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_end = prefetch_on_stream_end};
	const Pb__ResolveRequest *request = (const Pb__ResolveRequest *)m;
	struct prefetch *p = sw_new(struct prefetch);

	p->env = arg;
	p->stream = s;
	p->name = sw_strdup(request->name);
	p->auth = sw_strdup(request->auth);
	p->forbids_pull = request->forbids_pull;
	rpc_stream_set_ops(s, &ops, p);
	sw_timer_init(&p->timer, p->env->loop, &p->refcount, prefetch_on_timer);
	sw_timer_set(&p->timer, ANSWER_WITHIN_MS);
	sw_job_start(&p->job, p->env->loop, NULL, look_for_image_in_thread, prefetch_on_looked);
}
