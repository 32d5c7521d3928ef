/*
 * Collects the log lines of a task, a service or a stack. The client that asked for the logs is
 * called the reader. For each node that has any of the requested tasks, we open one stream
 * (Peer.Logs) to the node's agent. If a node can't be reached, the reader gets a notice with the
 * node's name, and the other nodes' streams continue. If the reader is slow, the nodes' streams are
 * paused, so that nothing is dropped.
 *
 * With --follow, new streams are opened as needed when tasks or nodes change, and a broken stream
 * is reopened after a short delay. A reopened stream repeats some lines. We drop those, so that
 * each task's log continues after the last line that the reader received.
 */
#include "manager/control/internal.h"

#include "base/clock.h"
#include "base/id.h"
#include "proto/methods.h"
#include "proto/msg.h"
#include "proto/peer.pb-c.h"
#include "proto/task_state.h"

#include <stdio.h>

enum {
	RETRY_MS = 1000,
	/* how long to wait for our store to reach the Raft index given in the request */
	STORE_WAIT_TIMEOUT_MS = 5000,
	MAX_CLOCK_SKEW_MS = 10000, /* the nodes' clocks may differ by this much */
};

static const struct rpc_method logs_method = {RPC_Peer_Logs};

struct log_reader {
	struct sw_list link; /* in control.log_readers */
	struct control *control;
	struct rpc_stream *stream;
	Pb__LogsRequest *request;
	uint64_t task_id, service_id, stack_id; /* exactly one of these is set */
	int64_t started_ms;                     /* wall-clock time of the request */
	bool initialized;                       /* the initial streams have been opened */
	struct ordered_map sources;             /* node ID -> struct source */
	struct sw_list backlog; /* struct queued_line: lines that the reader can't accept yet */
};

/* One node's stream of lines for a reader. */
struct source {
	struct log_reader *log_reader;
	uint64_t node_id;
	struct rpc_stream *stream;    /* NULL if the stream has broken or ended */
	bool finished;                /* no more lines will arrive */
	bool notice_sent;             /* a notice has been sent since the last line */
	struct ordered_map positions; /* task ID -> struct position */
	size_t n_tasks;               /* how many of the requested tasks are on this node */
};

/* How much of one task's log the reader has received. */
struct position {
	int64_t time_ms;     /* the timestamp of the last line */
	size_t n_lines;      /* how many of the received lines have that timestamp */
	bool catching_up;    /* the stream was reopened, and has not yet delivered a new line */
	size_t n_duplicates; /* lines at `time_ms` that the reopened stream has repeated */
};

struct queued_line {
	struct sw_list link;
	ProtobufCMessage *message;
};

/* ---- sending to the reader ---- */

static void set_sources_paused(struct log_reader *r, bool paused)
{
	struct ordered_map_iter it = ordered_map_begin(&r->sources);

	for (struct source *src; (src = ordered_map_next(&it)) != NULL;)
		if (src->stream != NULL)
			rpc_stream_set_paused(src->stream, paused);
}

static void forward_message(struct log_reader *r, const ProtobufCMessage *m)
{
	struct queued_line *queued;

	if (sw_list_is_empty(&r->backlog) && rpc_stream_send(r->stream, m))
		return;
	queued = sw_new(struct queued_line);
	queued->message = msg_clone(m);
	sw_list_append(&r->backlog, &queued->link);
	set_sources_paused(r, true);
}

static void send_notice(struct log_reader *r, const char *text)
{
	Pb__LogLine line = PB__LOG_LINE__INIT;

	line.notice = (char *)text;
	forward_message(r, &line.base);
}

/*
 * Sends the reader a notice that a node's lines are missing. `reason` follows the node's name in
 * the notice, as in "node n1 is down".
 */
static void report_missing_lines(struct source *src, const char *reason)
{
	const Pb__Node *node = store_node(src->log_reader->control->env.store, src->node_id);
	struct sw_id_text id = sw_id_format(src->node_id);
	char text[400];

	if (src->notice_sent)
		return;
	src->notice_sent = true;
	snprintf(text, sizeof text, "node %s %.220s: the logs of %zu task%s are missing",
		 node != NULL && node->description != NULL ? node->description->hostname : id.text,
		 reason, src->n_tasks, src->n_tasks == 1 ? "" : "s");
	send_notice(src->log_reader, text);
}

/* ---- positions in the tasks' logs ---- */

/*
 * Returns the position in a task's log, or NULL if the task is not assigned to the source's node.
 * That check stops a hostile node from using up our memory by inventing task IDs.
 */
static struct position *find_or_add_position(struct source *src, uint64_t task_id)
{
	struct position *p = ordered_map_get(&src->positions, ordered_map_id_key(task_id));
	const Pb__Task *t;

	if (p != NULL)
		return p;
	t = store_task(src->log_reader->control->env.store, task_id);
	if (t == NULL || t->node_id != src->node_id)
		return NULL;
	p = sw_new(struct position);
	ordered_map_set(&src->positions, ordered_map_id_key(task_id), p);
	return p;
}

/* Advances the position past a line. Returns false if the reader already has that line. */
static bool position_advance(struct position *p, int64_t time_ms)
{
	if (p->catching_up && time_ms < p->time_ms)
		return false;
	if (p->catching_up && time_ms == p->time_ms && p->n_duplicates++ < p->n_lines)
		return false;
	*p = (struct position){.time_ms = time_ms,
			       .n_lines = time_ms == p->time_ms ? p->n_lines + 1 : 1};
	return true;
}

/*
 * Call this before reopening a stream, so that repeated lines are skipped. Returns the timestamp of
 * the oldest position, or INT64_MAX if the source has no positions.
 */
static int64_t rewind_positions(struct source *src)
{
	struct ordered_map_iter it = ordered_map_begin(&src->positions);
	int64_t oldest_ms = INT64_MAX;

	for (struct position *p; (p = ordered_map_next(&it)) != NULL;) {
		p->catching_up = true;
		p->n_duplicates = 0;
		oldest_ms = p->time_ms < oldest_ms ? p->time_ms : oldest_ms;
	}
	return oldest_ms;
}

static void forget_removed_tasks(struct source *src)
{
	struct ordered_map_iter it = ordered_map_begin(&src->positions);

	while (ordered_map_next(&it) != NULL) {
		uint64_t task_id = it.key.first;

		if (store_task(src->log_reader->control->env.store, task_id) != NULL)
			continue;
		free(ordered_map_remove(&src->positions, ordered_map_id_key(task_id)));
		it = ordered_map_seek(&src->positions, ordered_map_id_key(task_id));
	}
}

/* ---- lifecycle ---- */

static void source_free(struct source *src)
{
	struct ordered_map_iter it = ordered_map_begin(&src->positions);

	for (struct position *p; (p = ordered_map_next(&it)) != NULL;)
		free(p);
	ordered_map_fini(&src->positions);
	if (src->stream != NULL) {
		rpc_stream_set_ops(src->stream, NULL, NULL);
		rpc_stream_cancel(src->stream);
	}
	free(src);
}

static void reader_free(struct log_reader *r)
{
	struct ordered_map_iter it = ordered_map_begin(&r->sources);

	sw_list_remove(&r->link);
	for (struct source *src; (src = ordered_map_next(&it)) != NULL;)
		source_free(src);
	ordered_map_fini(&r->sources);
	for (struct sw_list *l; (l = sw_list_pop(&r->backlog)) != NULL;) {
		struct queued_line *queued = sw_list_entry(l, struct queued_line, link);

		msg_free(queued->message);
		free(queued);
	}
	msg_free(&r->request->base);
	free(r);
}

static void reader_finish(struct log_reader *r, const struct sw_error *err)
{
	rpc_stream_set_ops(r->stream, NULL, NULL);
	rpc_stream_finish(r->stream, err);
	reader_free(r);
}

/* Whether the reader keeps following the logs even after the tasks have ended. */
static bool follows_forever(const struct log_reader *r)
{
	return r->request->follow && !r->request->until_tasks_end;
}

/* If the logs have ended, finishes the call, frees `r` and returns true. */
static bool reader_maybe_finish(struct log_reader *r)
{
	struct ordered_map_iter it = ordered_map_begin(&r->sources);

	if (follows_forever(r) || !sw_list_is_empty(&r->backlog))
		return false;
	for (const struct source *src; (src = ordered_map_next(&it)) != NULL;)
		if (!src->finished)
			return false;
	reader_finish(r, NULL);
	return true;
}

/* ---- receiving from the nodes ---- */

/* A task that the store no longer has is named by its ID. */
static char *name_task(const struct store *store, const Pb__Task *t, uint64_t task_id)
{
	const Pb__Service *s = t != NULL ? store_service(store, t->service_id) : NULL;

	if (s == NULL)
		return sw_strdup(task_id != 0 ? sw_id_format(task_id).text : "");
	return t->slot != 0 ? task_short_name(t, s) : sw_strdup(s->spec->name);
}

/* A line's node and task are named from the connection and the store, whatever the node claims. */
static void source_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct source *src = arg;
	const struct store *store = src->log_reader->control->env.store;
	const struct store_object *node = store_get(store, PB__KIND__KIND_NODE, src->node_id);
	Pb__LogLine line = *(const Pb__LogLine *)m;
	const Pb__Task *t = store_task(store, line.task_id);
	struct position *position = find_or_add_position(src, line.task_id);
	sw_autofree char *task_name = NULL;

	(void)s;
	if (node == NULL || (t != NULL && t->node_id != 0 && t->node_id != src->node_id) ||
	    (position != NULL && !position_advance(position, line.time_ms)))
		return;
	line.task = task_name = name_task(store, t, line.task_id);
	line.node_id = src->node_id;
	line.node = (char *)store_object_name(PB__KIND__KIND_NODE, node);
	line.notice = (char *)""; /* only managers send notices */
	src->notice_sent = false;
	forward_message(src->log_reader, &line.base);
}

static void source_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct source *src = arg;
	struct log_reader *r = src->log_reader;
	char reason[300];

	(void)s;
	src->stream = NULL;
	src->finished = !follows_forever(r);
	if (status->code != 0) {
		snprintf(reason, sizeof reason, "is not responding (%.250s)", status->msg);
		report_missing_lines(src, reason);
	}
	if (!reader_maybe_finish(r) && !sw_timer_is_set(&r->control->logs_retry_timer))
		sw_timer_set(&r->control->logs_retry_timer, RETRY_MS);
}

static void source_open_stream(struct source *src)
{
	static const struct rpc_stream_ops ops = {.on_message = source_on_message,
						  .on_end = source_on_end};
	struct log_reader *r = src->log_reader;
	Pb__TaskLogsRequest request = PB__TASK_LOGS_REQUEST__INIT;
	struct store_iter it = {0};
	struct rpc_channel *channel;
	struct sw_error err;

	channel = control_get_agent_channel(r->control, src->node_id, &err);
	if (channel == NULL) {
		src->finished = !follows_forever(r);
		report_missing_lines(src, err.msg);
		return;
	}
	request.follow = r->request->follow;
	request.until_tasks_end = r->request->until_tasks_end;
	/*
	 * --tail applies only to the initial streams. A stream that is opened later gets every line
	 * logged since the request was made.
	 */
	request.tail = r->initialized ? -1 : r->request->tail;
	request.since_ms = r->request->since_ms;
	if (r->initialized) {
		int64_t from_ms = r->started_ms - MAX_CLOCK_SKEW_MS;
		int64_t oldest_position_ms = rewind_positions(src);

		from_ms = oldest_position_ms < from_ms ? oldest_position_ms : from_ms;
		request.since_ms = from_ms > request.since_ms ? from_ms : request.since_ms;
	}
	if (r->task_id != 0) {
		request.task_ids = &r->task_id;
		request.n_task_ids = 1;
	}
	sw_autofree uint64_t *service_ids =
		sw_new_n(uint64_t, store_count(r->control->env.store, PB__KIND__KIND_SERVICE) + 1);

	request.service_ids = service_ids;
	if (r->service_id != 0)
		service_ids[request.n_service_ids++] = r->service_id;
	for (const Pb__Service *s;
	     r->stack_id != 0 &&
	     (s = store_next_stack_service(r->control->env.store, r->stack_id, &it)) != NULL;)
		service_ids[request.n_service_ids++] = s->id;
	src->stream = rpc_call(channel, &logs_method, /* no timeout */ 0, &ops, src);
	(void)!rpc_stream_send(src->stream, &request.base); /* the first message always fits */
	rpc_stream_half_close(src->stream);
	if (!sw_list_is_empty(&r->backlog))
		rpc_stream_set_paused(src->stream, true);
}

/* ---- choosing the nodes ---- */

/*
 * If the task has started, finds or creates the source for the task's node, and increments the
 * source's `n_tasks`.
 */
static void track_task(struct log_reader *r, const Pb__Task *t)
{
	struct source *src;

	if (t == NULL || t->node_id == 0 || t->state < PB__TASK_STATE__TASK_STARTING)
		return;
	src = ordered_map_get(&r->sources, ordered_map_id_key(t->node_id));
	if (src == NULL && r->initialized && !follows_forever(r))
		return;
	if (src == NULL) {
		src = sw_new(struct source);
		src->log_reader = r;
		src->node_id = t->node_id;
		ordered_map_set(&r->sources, ordered_map_id_key(src->node_id), src);
	}
	src->n_tasks++;
}

static void track_service_tasks(struct log_reader *r, uint64_t service_id)
{
	struct store_iter it = {0};

	for (const Pb__Task *t;
	     (t = store_next_service_task(r->control->env.store, service_id, &it)) != NULL;)
		track_task(r, t);
}

static void track_tasks(struct log_reader *r)
{
	struct ordered_map_iter source_it = ordered_map_begin(&r->sources);
	struct store_iter it = {0};

	for (struct source *src; (src = ordered_map_next(&source_it)) != NULL;) {
		src->n_tasks = 0;
		forget_removed_tasks(src);
	}
	if (r->task_id != 0)
		track_task(r, store_task(r->control->env.store, r->task_id));
	if (r->service_id != 0)
		track_service_tasks(r, r->service_id);
	for (const Pb__Service *s;
	     r->stack_id != 0 &&
	     (s = store_next_stack_service(r->control->env.store, r->stack_id, &it)) != NULL;)
		track_service_tasks(r, s->id);
}

/*
 * Gives up on a node that is down, because its connection could stay open without ever delivering
 * anything.
 */
static void source_abandon_stream(struct source *src)
{
	if (src->stream != NULL) {
		rpc_stream_set_ops(src->stream, NULL, NULL);
		rpc_stream_cancel(take_ptr(&src->stream));
	}
	src->finished = !follows_forever(src->log_reader);
	if (src->n_tasks > 0)
		report_missing_lines(src, "is down");
}

static int resolve_target(struct log_reader *r, struct sw_error *err)
{
	const struct store *store = r->control->env.store;
	const struct store_object *object;

	if (r->request->is_stack) {
		if (store_find_by_id_or_name(store, PB__KIND__KIND_STACK, r->request->ref, &object,
					     err) != 0)
			return err->code;
		r->stack_id = object->id;
	} else if (store_find_by_id_or_name(store, PB__KIND__KIND_SERVICE, r->request->ref, &object,
					    NULL) == 0) {
		r->service_id = object->id;
	} else if (store_find_by_id_or_name(store, PB__KIND__KIND_TASK, r->request->ref, &object,
					    NULL) == 0) {
		r->task_id = object->id;
	} else {
		return sw_fail(err, SW_ENOTFOUND, "no such task or service: %s", r->request->ref);
	}
	return 0;
}

/*
 * Whether to wait for our store to catch up with the latest Raft index that the reader has seen.
 * Until it catches up, the requested task may be missing from our store, or may appear not to have
 * started yet.
 */
static bool must_wait_for_store(const struct log_reader *r)
{
	return store_applied_index(r->control->env.store) < r->request->min_index &&
	       sw_wall_ms() - r->started_ms < STORE_WAIT_TIMEOUT_MS;
}

/*
 * Opens a stream to each node that needs one. Returns true if the logs have ended and `r` has been
 * freed.
 */
static bool refresh_sources(struct log_reader *r)
{
	struct ordered_map_iter it;
	struct sw_error err;

	if (!r->initialized && must_wait_for_store(r)) {
		if (!sw_timer_is_set(&r->control->logs_retry_timer))
			sw_timer_set(&r->control->logs_retry_timer, RETRY_MS);
		return false;
	}
	if (!r->initialized && resolve_target(r, &err) != 0) {
		reader_finish(r, &err);
		return true;
	}
	track_tasks(r);
	it = ordered_map_begin(&r->sources);
	for (struct source *src; (src = ordered_map_next(&it)) != NULL;) {
		const Pb__Node *n = store_node(r->control->env.store, src->node_id);

		if (src->finished)
			continue;
		if (n == NULL || n->state != PB__NODE_STATE__NODE_READY)
			source_abandon_stream(src);
		else if (src->stream == NULL && src->n_tasks > 0)
			source_open_stream(src);
	}
	r->initialized = true;
	return reader_maybe_finish(r);
}

static void refresh_all_readers(struct control *c)
{
	sw_list_each_safe (l, &c->log_readers)
		(void)refresh_sources(sw_list_entry(l, struct log_reader, link));
}

static void logs_on_refresh(struct sw_deferred *deferred)
{
	refresh_all_readers(container_of(deferred, struct control, deferred_logs_refresh));
}

static void logs_on_retry(struct sw_timer *t)
{
	refresh_all_readers(container_of(t, struct control, logs_retry_timer));
}

void ctl_logs_on_change(struct control *c)
{
	if (!sw_list_is_empty(&c->log_readers))
		sw_deferred_schedule(&c->deferred_logs_refresh);
}

/* ---- the reader ---- */

static void logs_on_writable(struct rpc_stream *s, void *arg)
{
	struct log_reader *r = arg;

	while (!sw_list_is_empty(&r->backlog)) {
		struct queued_line *queued =
			sw_list_entry(r->backlog.next, struct queued_line, link);

		if (!rpc_stream_send(s, queued->message))
			return;
		sw_list_remove(&queued->link);
		msg_free(queued->message);
		free(queued);
	}
	if (!reader_maybe_finish(r))
		set_sources_paused(r, false);
}

static void logs_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	reader_free(arg);
}

void ctl_on_service_logs(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_writable = logs_on_writable,
						  .on_end = logs_on_end};
	struct control *c = arg;
	struct log_reader *r = sw_new(struct log_reader);
	struct sw_error err;

	r->control = c;
	r->stream = s;
	r->request = (Pb__LogsRequest *)msg_clone(m);
	r->started_ms = sw_wall_ms();
	sw_list_init(&r->backlog);
	sw_list_append(&c->log_readers, &r->link);
	rpc_stream_set_ops(s, &ops, r);
	if (c->refcount.closing) {
		sw_fail(&err, SW_EUNAVAIL, "this manager is stopping");
		reader_finish(r, &err);
		return;
	}
	(void)refresh_sources(r);
}

void ctl_logs_init(struct control *c)
{
	sw_list_init(&c->log_readers);
	sw_deferred_init(&c->deferred_logs_refresh, c->env.loop, &c->refcount, logs_on_refresh);
	sw_timer_init(&c->logs_retry_timer, c->env.loop, &c->refcount, logs_on_retry);
}

void control_end_log_streams(struct control *c)
{
	struct sw_error err;

	sw_fail(&err, SW_EUNAVAIL, "this manager is stopping");
	while (!sw_list_is_empty(&c->log_readers))
		reader_finish(sw_list_entry(c->log_readers.next, struct log_reader, link), &err);
}

void ctl_logs_close(struct control *c)
{
	control_end_log_streams(c);
	sw_deferred_close(&c->deferred_logs_refresh);
	sw_timer_close(&c->logs_retry_timer);
}
