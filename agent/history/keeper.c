#include "agent/history/keeper.h"

#include "agent/history/history_db.h"
#include "base/list.h"
#include "base/log.h"
#include "base/loop.h"
#include "base/mem.h"
#include "proto/msg.h"

enum { QUERIES_MAX = 32, SAMPLES_MAX = 10, MARKS_MAX = 4000 };

/* A sample to write, a query to answer, or with neither, the order to delete the file. */
struct errand {
	struct sw_list link;
	int64_t time_ms;
	Pb__HistorySample *sample;
	Pb__NodeHistoryRequest *request;
	struct rpc_stream *stream; /* NULL once the caller has disconnected */
	Pb__NodeHistory *reply;
	struct sw_error write_err, read_err;
};

struct keeper {
	uv_loop_t *loop;
	struct sw_list errands;
	unsigned n_queries, n_samples; /* waiting or in progress */
	Pb__KeptMarks *marks;          /* waiting */
	bool is_failing;               /* the last sample was not written */
	/* The job owns these while `current` is set. */
	struct sw_job job;
	struct errand *current;
	Pb__KeptMarks *current_marks;
	struct history_db db;
};

struct keeper *keeper_new(uv_loop_t *loop, const char *state_dir)
{
	struct keeper *k = sw_new(struct keeper);

	k->loop = loop;
	k->db.path = sw_asprintf("%s/history.db", state_dir);
	k->marks = msg_new(&pb__kept_marks__descriptor);
	sw_list_init(&k->errands);
	return k;
}

static void run_errand_in_thread(struct sw_job *job)
{
	struct keeper *k = container_of(job, struct keeper, job);
	struct errand *e = k->current;

	if (e->sample == NULL && e->request == NULL)
		history_db_remove(&k->db);
	else if (e->sample != NULL || k->current_marks->n_marks > 0)
		e->write_err.code = history_db_write(&k->db, e->time_ms, e->sample,
						     k->current_marks, &e->write_err);
	if (e->request != NULL)
		e->read_err.code = history_db_read(&k->db, e->request, &e->reply, &e->read_err);
}

static void errand_end(struct keeper *k, struct errand *e)
{
	if (e->stream != NULL) {
		rpc_stream_set_ops(e->stream, NULL, NULL);
		if (e->reply != NULL)
			rpc_stream_reply(e->stream, &e->reply->base);
		else
			rpc_stream_finish(e->stream, &e->read_err);
	}
	k->n_queries -= e->request != NULL;
	k->n_samples -= e->sample != NULL;
	msg_cleanup(&e->sample);
	msg_cleanup(&e->request);
	msg_cleanup(&e->reply);
	free(e);
}

static void keeper_on_errand_done(struct sw_job *job);

static void start_next_errand(struct keeper *k)
{
	while (k->current == NULL && !sw_list_is_empty(&k->errands)) {
		struct errand *e = sw_list_entry(sw_list_pop(&k->errands), struct errand, link);

		if (e->request != NULL && e->stream == NULL) {
			errand_end(k, e);
			continue;
		}
		k->current = e;
		k->current_marks = k->marks;
		k->marks = msg_new(&pb__kept_marks__descriptor);
		sw_job_start_on_own_thread(&k->job, k->loop, NULL, run_errand_in_thread,
					   keeper_on_errand_done);
	}
}

/* Puts marks that were not written back, ahead of those that have come since. */
static void requeue_marks(struct keeper *k)
{
	sw_automsg Pb__KeptMarks *newer = k->marks;

	k->marks = take_ptr(&k->current_marks);
	for (size_t i = 0; i < newer->n_marks; i++)
		keeper_add_mark(k, newer->marks[i]);
	newer->n_marks = 0;
}

static void keeper_on_errand_done(struct sw_job *job)
{
	struct keeper *k = container_of(job, struct keeper, job);
	struct errand *e = take_ptr(&k->current);
	bool has_failed = e->write_err.code != 0;

	if (e->sample != NULL && has_failed != k->is_failing) {
		k->is_failing = has_failed;
		if (has_failed)
			sw_warn("failed to record history", SW_ERR(&e->write_err));
		else
			sw_info("recording history again");
	}
	if (has_failed)
		requeue_marks(k);
	msg_free((ProtobufCMessage *)take_ptr(&k->current_marks));
	errand_end(k, e);
	start_next_errand(k);
}

static void add_errand(struct keeper *k, struct errand *e)
{
	k->n_queries += e->request != NULL;
	k->n_samples += e->sample != NULL;
	sw_list_append(&k->errands, &e->link);
	start_next_errand(k);
}

void keeper_add_sample(struct keeper *k, int64_t time_ms, Pb__HistorySample *owned_sample)
{
	struct errand *e;

	if (k->n_samples == SAMPLES_MAX) {
		msg_free(&owned_sample->base);
		return;
	}
	e = sw_new(struct errand);
	e->time_ms = time_ms;
	e->sample = owned_sample;
	add_errand(k, e);
}

bool keeper_add_mark(struct keeper *k, Pb__KeptMark *owned_mark)
{
	if (k->marks->n_marks == MARKS_MAX) {
		msg_free(&owned_mark->base);
		return false;
	}
	msg_add(&k->marks->marks, &k->marks->n_marks, owned_mark);
	return true;
}

void keeper_forget(struct keeper *k)
{
	add_errand(k, sw_new(struct errand));
}

static void errand_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s, (void)status;
	((struct errand *)arg)->stream = NULL;
}

void keeper_answer(struct keeper *k, struct rpc_stream *s, const Pb__NodeHistoryRequest *request)
{
	static const struct rpc_stream_ops ops = {.on_end = errand_on_stream_end};
	struct errand *e;
	struct sw_error err;

	if (k->n_queries == QUERIES_MAX) {
		sw_fail(&err, SW_EFULL, "%d requests for history are waiting: try again",
			QUERIES_MAX);
		rpc_stream_finish(s, &err);
		return;
	}
	e = sw_new(struct errand);
	e->request = msg_clone(&request->base);
	e->stream = s;
	rpc_stream_set_ops(s, &ops, e);
	add_errand(k, e);
}
