/*
 * Implements the Peer.Logs call, which sends the logs of this node's tasks to a manager. The logs
 * are read no faster than the stream accepts them. If the request sets `follow`, a timer fires
 * every POLL_INTERVAL_MS to read new lines and to scan the node's containers for new tasks.
 */
#include "agent/call/call.h"

#include "base/mem.h"
#include "base/ordered_map.h"
#include "proto/control.pb-c.h"
#include "proto/msg.h"
#include "proto/peer.pb-c.h"
#include "runtime/log/reader.h"

enum { POLL_INTERVAL_MS = 250, LINES_PER_BATCH = 1000, SUBSCRIPTIONS_MAX = 256 };

/* The log of one task. */
struct task_log {
	uint64_t task_id;
	char *task_name;
	struct log_reader *reader; /* NULL if the log has ended or does not exist */
	uint64_t last_seen_scan;   /* value of n_scans when the container was last seen */
};

/* The state of one Peer.Logs call. */
struct subscription {
	const struct call_env *env;
	struct sw_refcount refcount;
	struct rpc_stream *stream;
	Pb__TaskLogsRequest *request;
	struct ordered_map task_logs; /* struct task_log, by task ID */
	struct sw_timer poll_timer;
	uint64_t n_scans;         /* how many times the containers have been scanned */
	uint64_t current_task_id; /* the task whose log is being read */
	Pb__LogLine *unsent_line; /* a line that has been read but not yet sent */
};

static unsigned n_subscriptions;

static void subscription_on_closed(struct sw_refcount *refcount)
{
	struct subscription *sub = container_of(refcount, struct subscription, refcount);

	free(sub);
	n_subscriptions--;
}

static void task_log_free(struct task_log *log)
{
	log_reader_close(log->reader);
	free(log->task_name);
	free(log);
}

static void subscription_close(struct subscription *sub)
{
	struct ordered_map_iter it = ordered_map_begin(&sub->task_logs);

	for (struct task_log *log; (log = ordered_map_next(&it)) != NULL;)
		task_log_free(log);
	ordered_map_fini(&sub->task_logs);
	msg_free(sub->unsent_line != NULL ? &sub->unsent_line->base : NULL);
	msg_free(&sub->request->base);
	sw_timer_close(&sub->poll_timer);
	sw_refcount_call_when_zero(&sub->refcount, subscription_on_closed);
}

static void subscription_finish(struct subscription *sub)
{
	rpc_stream_set_ops(sub->stream, NULL, NULL);
	rpc_stream_finish(sub->stream, NULL);
	subscription_close(sub);
}

/* ---- task selection ---- */

static bool contains_id(uint64_t id, const uint64_t *ids, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (ids[i] == id)
			return true;
	return false;
}

static void track_container_log(const Pb__TaskAssignment *assignment,
				const struct rt_container *container, void *arg)
{
	uint64_t task_id = assignment->task->id, service_id = assignment->task->service_id;
	struct subscription *sub = arg;
	/*
	 * `tail` applies only to the tasks found by the first scan. The logs of later tasks are
	 * sent in full.
	 */
	const struct log_options options = {.since_ns = sub->request->since_ms * 1000000,
					    .tail = sub->n_scans > 1 ? -1 : sub->request->tail,
					    .follow = sub->request->follow};
	struct task_log *log = ordered_map_get(&sub->task_logs, ordered_map_id_key(task_id));

	if (log != NULL)
		log->last_seen_scan = sub->n_scans;
	if (log != NULL ||
	    (!contains_id(task_id, sub->request->task_ids, sub->request->n_task_ids) &&
	     !contains_id(service_id, sub->request->service_ids, sub->request->n_service_ids)))
		return;
	log = sw_new(struct task_log);
	log->task_id = task_id;
	log->last_seen_scan = sub->n_scans;
	log->task_name = task_display_name(assignment);
	log->reader = log_reader_open(rt_log_path(container), &options);
	ordered_map_set(&sub->task_logs, ordered_map_id_key(task_id), log);
}

/* ---- lines ---- */

static Pb__LogLine *new_log_line(const struct subscription *sub, const struct task_log *log,
				 const struct log_record *record)
{
	Pb__LogLine *line = sw_new(Pb__LogLine);

	pb__log_line__init(line);
	line->task_id = log->task_id;
	line->partial = record->partial;
	line->node_id = *sub->env->node_id;
	line->is_stderr = record->stream == LOG_STDERR;
	line->time_ms = record->time_ns / 1000000;
	line->line = (ProtobufCBinaryData){record->len, sw_memdup(record->text, record->len)};
	line->task = sw_strdup(log->task_name);
	line->node = sw_strdup(sub->env->hostname);
	return line;
}

/* Returns false if the stream is full. */
static bool flush_unsent_line(struct subscription *sub)
{
	if (sub->unsent_line == NULL)
		return true;
	if (!rpc_stream_send(sub->stream, &sub->unsent_line->base))
		return false;
	msg_free(&sub->unsent_line->base);
	sub->unsent_line = NULL;
	return true;
}

/* Reads the next line of the log into sub->unsent_line. Returns LOG_RECORD if there was one. */
static int read_next_line(struct subscription *sub, struct task_log *log)
{
	/*
	 * If the request sets `until_tasks_end`, a log is followed only until its task ends. We
	 * must check whether the task has ended before we read. Otherwise, the container could
	 * write more and exit between the read and the check, and its last lines would be lost.
	 */
	bool stop_at_eof =
		!sub->request->follow || (sub->request->until_tasks_end &&
					  tasks_is_task_finished(sub->env->tasks, log->task_id));
	struct log_record record;
	struct sw_error err;
	int result = log->reader != NULL ? log_reader_next(log->reader, &record, &err) : LOG_END;

	if (result == LOG_RECORD) {
		sub->unsent_line = new_log_line(sub, log, &record);
	} else if (result == LOG_END && log->last_seen_scan != sub->n_scans &&
		   tasks_is_task_finished(sub->env->tasks, log->task_id)) {
		/* The container was removed. Close its log, so that the disk space is freed. */
		task_log_free(
			ordered_map_remove(&sub->task_logs, ordered_map_id_key(log->task_id)));
	} else if (result < 0 || (result == LOG_END && stop_at_eof)) {
		log_reader_close(log->reader);
		log->reader = NULL;
	}
	return result;
}

static bool subscription_is_finished(const struct subscription *sub)
{
	struct ordered_map_iter it = ordered_map_begin(&sub->task_logs);

	if (sub->request->follow && !sub->request->until_tasks_end)
		return false;
	for (const struct task_log *log; (log = ordered_map_next(&it)) != NULL;)
		if (log->reader != NULL)
			return false;
	return true;
}

/*
 * Sends lines, task by task, until there are no more or the stream is full. Sending resumes later,
 * from the poll timer or from logs_on_writable.
 */
static void send_lines(struct subscription *sub)
{
	unsigned n_lines = 0;
	size_t n_idle_logs = 0; /* consecutive logs that had no new line */

	if (sub->n_scans == 0 || sub->request->follow) {
		sub->n_scans++;
		tasks_for_each_container(sub->env->tasks, track_container_log, sub);
	}
	while (flush_unsent_line(sub)) {
		struct ordered_map_iter it =
			ordered_map_seek(&sub->task_logs, ordered_map_id_key(sub->current_task_id));
		struct task_log *log = ordered_map_next(&it);

		if (log == NULL && sub->current_task_id != 0) {
			sub->current_task_id = 0;
			continue;
		}
		if (log == NULL || n_idle_logs > ordered_map_count(&sub->task_logs))
			break;
		if (n_lines++ >= LINES_PER_BATCH) { /* yield to the event loop */
			sw_timer_set(&sub->poll_timer, 0);
			return;
		}
		sub->current_task_id = log->task_id;
		switch (read_next_line(sub, log)) {
		case LOG_RECORD:
			n_idle_logs = 0;
			break;
		case LOG_AGAIN:
			n_idle_logs = 0;
			/* The reader did a lot of work without finding a line, so yield. */
			n_lines = LINES_PER_BATCH;
			break;
		default:
			sub->current_task_id++; /* move on to the next task's log */
			n_idle_logs++;
		}
	}
	if (sub->unsent_line != NULL)
		return; /* logs_on_writable will resume sending */
	if (subscription_is_finished(sub))
		subscription_finish(sub);
	else
		sw_timer_set(&sub->poll_timer, POLL_INTERVAL_MS);
}

static void logs_on_poll(struct sw_timer *t)
{
	send_lines(container_of(t, struct subscription, poll_timer));
}

static void logs_on_writable(struct rpc_stream *s, void *arg)
{
	(void)s;
	send_lines(arg);
}

static void logs_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	subscription_close(arg);
}

void logs_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_writable = logs_on_writable,
						  .on_end = logs_on_stream_end};
	struct sw_error err;
	struct subscription *sub;

	if (n_subscriptions >= SUBSCRIPTIONS_MAX) {
		sw_fail(&err, SW_EFULL,
			"this node is already serving %u log subscriptions: try again later",
			n_subscriptions);
		rpc_stream_finish(s, &err);
		return;
	}
	sub = sw_new(struct subscription);
	n_subscriptions++;
	sub->env = arg;
	sub->stream = s;
	sub->request = msg_clone_of(Pb__TaskLogsRequest, (const Pb__TaskLogsRequest *)m);
	sw_timer_init(&sub->poll_timer, sub->env->loop, &sub->refcount, logs_on_poll);
	rpc_stream_set_ops(s, &ops, sub);
	send_lines(sub);
}
