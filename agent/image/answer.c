#include "agent/image/answer.h"

#include "base/mem.h"
#include "proto/msg.h"

/*
 * The limit on concurrent removals of images and volumes. All removals use the same disk, so a
 * higher limit would not make them faster.
 */
enum { REMOVALS_MAX = 8 };

static unsigned n_removals;

static void make_reply_in_thread(struct sw_job *j)
{
	struct answer_job *a = container_of(j, struct answer_job, job);

	a->make_reply(a);
}

static void send_reply(void *arg)
{
	struct answer_job *a = arg;

	if (a->err.code == 0 && a->on_success != NULL)
		a->on_success(a);
	if (a->stream != NULL) {
		rpc_stream_set_ops(a->stream, NULL, NULL);
		if (a->err.code == 0)
			rpc_stream_reply(a->stream, a->reply);
		else
			rpc_stream_finish(a->stream, &a->err);
	}
	n_removals -= a->is_removal;
	free(a->subject);
	msg_free(a->request);
	msg_free(a->reply);
	free(a);
}

static void answer_on_reply_ready(struct sw_job *j)
{
	struct answer_job *a = container_of(j, struct answer_job, job);

	if (a->before_report != NULL)
		a->before_report(a);
	/* If requested, report this node's images to the managers before replying. */
	if (a->report_images_via != NULL)
		peers_report_images(a->report_images_via, send_reply, a);
	else
		send_reply(a);
}

static void answer_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	((struct answer_job *)arg)->stream = NULL;
}

static struct answer_job *answer_new(void *arg, struct rpc_stream *s,
				     const ProtobufCMessage *request,
				     void (*make_reply)(struct answer_job *))
{
	static const struct rpc_stream_ops ops = {.on_end = answer_on_stream_end};
	struct answer_job *a = sw_new(struct answer_job);

	a->arg = arg;
	a->stream = s;
	a->request = msg_clone(request);
	a->make_reply = make_reply;
	rpc_stream_set_ops(s, &ops, a);
	return a;
}

void answer_in_thread_pool(uv_loop_t *loop, void *arg, struct rpc_stream *s,
			   const ProtobufCMessage *request, void (*make_reply)(struct answer_job *))
{
	sw_job_start(&answer_new(arg, s, request, make_reply)->job, loop, NULL,
		     make_reply_in_thread, answer_on_reply_ready);
}

void answer_removal_call_in_own_thread(uv_loop_t *loop, void *arg, struct rpc_stream *s,
				       const ProtobufCMessage *request,
				       void (*make_reply)(struct answer_job *))
{
	struct answer_job *a;
	struct sw_error err;

	if (n_removals >= REMOVALS_MAX) {
		sw_fail(&err, SW_EFULL, "%u removals are in progress on this node: try again later",
			n_removals);
		rpc_stream_finish(s, &err);
		return;
	}
	a = answer_new(arg, s, request, make_reply);
	a->is_removal = true;
	n_removals++;
	sw_job_start_on_own_thread(&a->job, loop, NULL, make_reply_in_thread,
				   answer_on_reply_ready);
}
