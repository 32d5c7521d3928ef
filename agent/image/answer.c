#include "agent/image/answer.h"

#include "base/mem.h"
#include "proto/msg.h"

enum { SLOW_JOBS_MAX = 8 }; /* running more at once would be no faster on a single disk */

static unsigned n_slow_jobs;

static void answer_work(struct sw_job *j)
{
	struct answer *a = container_of(j, struct answer, job);

	a->work(a);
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

static void answer_on_done(struct sw_job *j)
{
	struct answer *a = container_of(j, struct answer, job);

	if (a->report_to != NULL)
		peers_report(a->report_to, send_reply, a);
	else
		send_reply(a);
}

static void answer_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	((struct answer *)arg)->stream = NULL;
}

static struct answer *answer_new(void *owner, struct rpc_stream *s, const ProtobufCMessage *m,
				 void (*work)(struct answer *))
{
	static const struct rpc_stream_ops ops = {.on_end = answer_on_end};
	struct answer *a = sw_new(struct answer);

	a->owner = owner;
	a->stream = s;
	a->request = msg_clone(m);
	a->work = work;
	rpc_stream_set_ops(s, &ops, a);
	return a;
}

void answer_in_thread_pool(uv_loop_t *loop, void *owner, struct rpc_stream *s,
			   const ProtobufCMessage *m, void (*work)(struct answer *))
{
	sw_job_start(&answer_new(owner, s, m, work)->job, loop, NULL, answer_work, answer_on_done);
}

void answer_in_own_thread(uv_loop_t *loop, void *owner, struct rpc_stream *s,
			  const ProtobufCMessage *m, void (*work)(struct answer *))
{
	struct answer *a;
	struct sw_error err;

	if (n_slow_jobs >= SLOW_JOBS_MAX) {
		sw_fail(&err, SW_EFULL, "%u removals are in progress on this node: try again later",
			n_slow_jobs);
		rpc_stream_finish(s, &err);
		return;
	}
	a = answer_new(owner, s, m, work);
	a->is_slow = true;
	n_slow_jobs++;
	sw_job_start_dedicated(&a->job, loop, NULL, answer_work, answer_on_done);
}
