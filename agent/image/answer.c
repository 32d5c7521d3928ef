#include "agent/image/answer.h"

#include "base/mem.h"
#include "proto/msg.h"

enum { SLOW_JOBS_MAX = 8 }; /* these jobs share one disk, so more would not be faster */

static unsigned n_slow_jobs;

static void prepare_in_thread(struct sw_job *j)
{
	struct answer *a = container_of(j, struct answer, job);

	a->prepare(a);
}

static void send_reply(void *arg)
{
	struct answer *a = arg;

	if (a->stream != NULL) {
		rpc_stream_set_ops(a->stream, NULL, NULL);
		if (a->err.code == 0)
			rpc_stream_reply(a->stream, a->reply);
		else
			rpc_stream_finish(a->stream, &a->err);
	}
	n_slow_jobs -= a->is_slow;
	msg_free(a->request);
	msg_free(a->reply);
	free(a);
}

static void answer_on_prepared(struct sw_job *j)
{
	struct answer *a = container_of(j, struct answer, job);

	if (a->image_reporter != NULL)
		peers_report_images(a->image_reporter, send_reply, a);
	else
		send_reply(a);
}

static void answer_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	((struct answer *)arg)->stream = NULL;
}

static struct answer *answer_new(void *arg, struct rpc_stream *s, const ProtobufCMessage *m,
				 void (*prepare)(struct answer *))
{
	static const struct rpc_stream_ops ops = {.on_end = answer_on_stream_end};
	struct answer *a = sw_new(struct answer);

	a->arg = arg;
	a->stream = s;
	a->request = msg_clone(m);
	a->prepare = prepare;
	rpc_stream_set_ops(s, &ops, a);
	return a;
}

void answer_in_thread_pool(uv_loop_t *loop, void *arg, struct rpc_stream *s,
			   const ProtobufCMessage *m, void (*prepare)(struct answer *))
{
	sw_job_start(&answer_new(arg, s, m, prepare)->job, loop, NULL, prepare_in_thread,
		     answer_on_prepared);
}

void answer_in_own_thread(uv_loop_t *loop, void *arg, struct rpc_stream *s,
			  const ProtobufCMessage *m, void (*prepare)(struct answer *))
{
	struct answer *a;
	struct sw_error err;

	if (n_slow_jobs >= SLOW_JOBS_MAX) {
		sw_fail(&err, SW_EFULL, "%u removals are in progress on this node: try again later",
			n_slow_jobs);
		rpc_stream_finish(s, &err);
		return;
	}
	a = answer_new(arg, s, m, prepare);
	a->is_slow = true;
	n_slow_jobs++;
	sw_job_start_dedicated(&a->job, loop, NULL, prepare_in_thread, answer_on_prepared);
}
