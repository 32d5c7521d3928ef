/*
 * Collects the log lines of a task, a service or a stack. The client that asked for the logs is
 * called the reader. For each node that has any of the requested tasks, we open one stream
 * (Peer.Logs) to the node's agent. If a node can't be reached, the reader gets a notice with the
 * node's name, and the other nodes' streams continue. If the reader is slow, the nodes' streams are
 * paused, so that nothing is dropped.
 *
 * For a merged request, the lines pass through log_order.c, and every node is asked, because any of
 * them may have kept the logs of removed tasks. One node can then hold up all lines, so each has a
 * deadline.
 *
 * With --follow, new streams are opened as needed when tasks or nodes change, and a broken stream
 * is reopened after a short delay. A reopened stream repeats some lines. We drop those, so that
 * each task's log continues after the last line that the reader received.
 */
#include "manager/control/internal.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/search.h"
#include "base/str.h"
#include "manager/control/monitor/log_order.h"
#include "manager/control/operator/visible.h"
#include "proto/methods.h"
#include "proto/monitor/log_selection.h"
#include "proto/msg.h"
#include "proto/peer.pb-c.h"
#include "proto/task_state.h"

#include <stdio.h>

enum {
	RETRY_MS = 1000,
	/* how long to wait for our store to reach the Raft index given in the request */
	STORE_WAIT_TIMEOUT_MS = 5000,
	MAX_CLOCK_SKEW_MS = 10000, /* the nodes' clocks may differ by this much */
	/*
	 * Deadlines for a node that all lines are waiting for, in ticks of RETRY_MS. A tick is slow
	 * if the node has sent fewer than SLOW_TICK_LINES in it.
	 */
	SILENT_TICKS_MAX = 15,
	SLOW_TICKS_MAX = 300,
	SLOW_TICK_LINES = 100,
	UNTIL_GRACE_MS = 2000, /* for the last lines before `until_ms` to arrive */
};

static const struct rpc_method logs_method = {RPC_Peer_Logs};

struct log_reader {
	struct sw_list link; /* in control.log_readers */
	struct control *control;
	struct rpc_stream *stream;
	Pb__LogsRequest *request;
	uint64_t task_id, service_id, stack_id; /* at most one of these is set */
	int64_t started_ms;                     /* wall-clock time of the request */
	bool initialized;                       /* the initial streams have been opened */
	struct ordered_map sources;             /* node ID -> struct source */
	struct sw_list backlog; /* struct queued_line: lines that the reader can't accept yet */
	/* the rest is for merged requests */
	char *name;    /* of the service or stack, if nodes are to select tasks by name */
	char *project; /* for a scoped reader: the only stack in which `name` selects a service */
	bool is_known; /* the store or a node knows the target */
	struct sw_search search;
	struct log_order order;
	bool has_reported_drops;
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
	bool has_answered;
	bool is_paused;
	bool is_late; /* the stream is not one of the initial ones */
	/* the rest is for merged requests */
	struct log_input input;
	int64_t dropped_ms;    /* the node has deleted lines up to this time */
	char *dropped_service; /* whose lines those were, in a stack; may be NULL */
	bool has_unreadable_logs;
	unsigned n_silent_ticks, n_slow_ticks, n_lines_in_tick;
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

static void source_update_pause(struct source *src)
{
	bool paused =
		!sw_list_is_empty(&src->log_reader->backlog) || log_input_is_full(&src->input);

	if (src->stream == NULL || src->is_paused == paused)
		return;
	src->is_paused = paused;
	rpc_stream_set_paused(src->stream, paused);
}

static void update_pauses(struct log_reader *r)
{
	struct ordered_map_iter it = ordered_map_begin(&r->sources);

	for (struct source *src; (src = ordered_map_next(&it)) != NULL;)
		source_update_pause(src);
}

static void forward_message(struct log_reader *r, const ProtobufCMessage *m)
{
	struct queued_line *queued;

	if (sw_list_is_empty(&r->backlog) && rpc_stream_send(r->stream, m))
		return;
	queued = sw_new(struct queued_line);
	queued->message = msg_clone(m);
	sw_list_append(&r->backlog, &queued->link);
	update_pauses(r);
}

/* Sends the reader a notice about a node. `text` follows its name, as in "node n1 is down". */
static void send_notice(struct source *src, const char *text)
{
	const Pb__Node *node = store_node(src->log_reader->control->env.store, src->node_id);
	struct sw_id_text id = sw_id_format(src->node_id);
	sw_autofree char *notice = sw_asprintf(
		"node %s %s",
		node != NULL && node->description != NULL ? node->description->hostname : id.text,
		text);
	Pb__LogLine line = PB__LOG_LINE__INIT;

	line.notice = notice;
	forward_message(src->log_reader, &line.base);
}

static void report_missing_lines(struct source *src, const char *reason)
{
	char text[400];

	if (src->notice_sent)
		return;
	src->notice_sent = true;
	if (src->n_tasks == 0)
		snprintf(text, sizeof text, "%.220s: any logs that it has retained are missing",
			 reason);
	else
		snprintf(text, sizeof text, "%.220s: the logs of %zu task%s are missing", reason,
			 src->n_tasks, src->n_tasks == 1 ? "" : "s");
	send_notice(src, text);
}

/* Names the nodes that have deleted lines of the requested span. A full tail shortens the span. */
static void report_dropped_lines(struct log_reader *r, int64_t first_line_ms)
{
	struct ordered_map_iter it = ordered_map_begin(&r->sources);
	bool tail_is_full = r->order.tail >= 0 && r->order.n_past_lines >= r->order.tail;
	int64_t from_ms = tail_is_full ? first_line_ms : r->request->since_ms;
	char time[32];

	r->has_reported_drops = true;
	for (struct source *src; (src = ordered_map_next(&it)) != NULL;) {
		if (src->dropped_ms <= 0 || src->dropped_ms < from_ms)
			continue;
		sw_autofree char *text =
			sw_asprintf("has dropped lines up to %s, for their age or for room%s%s",
				    sw_time_rfc3339(src->dropped_ms, time),
				    src->dropped_service != NULL ? "; the latest were of " : "",
				    src->dropped_service ?: "");

		send_notice(src, text);
	}
}

/* Sends the merged lines that are ready, for as long as the reader accepts them. */
static void release_lines(struct log_reader *r)
{
	while (r->request->merged && r->initialized && sw_list_is_empty(&r->backlog)) {
		sw_automsg Pb__LogLine *line = NULL;
		struct log_input *input = log_order_pop(&r->order, &line);

		if (!r->has_reported_drops &&
		    (line != NULL || (input == NULL && r->order.n_awaited == 0)))
			report_dropped_lines(r, line != NULL ? line->time_ms : INT64_MAX);
		if (input == NULL)
			return;
		if (line != NULL)
			forward_message(r, &line->base);
		source_update_pause(container_of(input, struct source, input));
	}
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
	log_input_fini(&src->input);
	free(src->dropped_service);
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
	log_order_fini(&r->order);
	free(r->name);
	free(r->project);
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

static int fail_not_found(const struct log_reader *r, struct sw_error *err)
{
	struct ordered_map_iter it = ordered_map_begin(&r->sources);

	for (const struct source *src; (src = ordered_map_next(&it)) != NULL;)
		if (src->notice_sent)
			return sw_fail(err, SW_ENOTFOUND,
				       "the nodes that answered have no logs of %s",
				       r->request->ref);
	return sw_fail(err, SW_ENOTFOUND, "no such %s: %s",
		       r->request->is_stack ? "stack" : "task or service", r->request->ref);
}

static bool has_ended(const struct log_reader *r)
{
	struct ordered_map_iter it = ordered_map_begin(&r->sources);

	if (r->order.n_awaited > 0)
		return false;
	if (!r->is_known ||
	    (r->request->until_ms != 0 && sw_wall_ms() - UNTIL_GRACE_MS > r->request->until_ms))
		return true;
	for (const struct source *src; (src = ordered_map_next(&it)) != NULL;)
		if (!src->finished)
			return false;
	return !follows_forever(r);
}

/* Sends what is ready. If the logs have ended, finishes the call, frees `r` and returns true. */
static bool reader_advance(struct log_reader *r)
{
	struct sw_error err;

	release_lines(r);
	if (!sw_list_is_empty(&r->backlog) || !has_ended(r))
		return false;
	if (!r->is_known)
		fail_not_found(r, &err);
	reader_finish(r, r->is_known ? NULL : &err);
	return true;
}

static void arm_retry_timer(struct control *c)
{
	if (!sw_timer_is_set(&c->logs_retry_timer))
		sw_timer_set(&c->logs_retry_timer, RETRY_MS);
}

/* ---- receiving from the nodes ---- */

/* Whether a node's name for a removed task is harmless to print, and belongs to the target. */
static bool is_plausible_task_name(const struct log_reader *r, const char *name)
{
	static const char allowed[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-";
	const char *rest = r->name != NULL ? sw_skip_prefix(name, r->name) : NULL;
	uint64_t slot;

	if (rest == NULL || strlen(rest) > 128 || rest[strspn(rest, allowed)] != 0)
		return false;
	if (r->request->is_stack)
		return *rest == '_';
	return *rest == 0 || (*rest == '.' && sw_parse_u64(rest + 1, UINT32_MAX, &slot));
}

static char *name_task(const struct log_reader *r, const Pb__Task *t, const Pb__Service *s,
		       const Pb__LogLine *line)
{
	if (s != NULL)
		return t->slot != 0 ? task_short_name(t, s) : sw_strdup(s->spec->name);
	if (is_plausible_task_name(r, line->task))
		return sw_strdup(line->task);
	return sw_strdup(line->task_id != 0 ? sw_id_format(line->task_id).text : "");
}

static bool skips_kept(const Pb__LogsRequest *request)
{
	return request->selection != NULL && request->selection->skips_kept;
}

/*
 * Whether a line is older than the request, and was sent only because we asked for too much: a late
 * stream starts early and has no tail, and a name also selects containers that await removal.
 */
static bool is_unwanted_past(const struct source *src, const Pb__Task *t, const struct position *p,
			     int64_t time_ms)
{
	const struct log_reader *r = src->log_reader;

	if (time_ms >= r->started_ms)
		return false;
	if (t == NULL && r->name != NULL && skips_kept(r->request))
		return true;
	return src->is_late && r->request->tail >= 0 && (p == NULL || p->n_lines == 0) &&
	       (t == NULL || t->created_ms < r->started_ms);
}

/* A line's node is named from the connection, and its task from the store if that has the task. */
static void source_on_line(struct source *src, Pb__LogLine line)
{
	struct log_reader *r = src->log_reader;
	const struct store *store = r->control->env.store;
	const struct store_object *node = store_get(store, PB__KIND__KIND_NODE, src->node_id);
	const Pb__Task *t = store_task(store, line.task_id);
	const Pb__Service *s = t != NULL ? store_service(store, t->service_id) : NULL;
	struct position *position = find_or_add_position(src, line.task_id);
	sw_autofree char *task_name = NULL;

	src->n_lines_in_tick++;
	if (node == NULL || (t != NULL && t->node_id != 0 && t->node_id != src->node_id) ||
	    is_unwanted_past(src, t, position, line.time_ms) ||
	    (position != NULL && !position_advance(position, line.time_ms)))
		return;
	task_name = name_task(r, t, s, &line);
	line.task = task_name;
	line.node_id = src->node_id;
	line.node = (char *)store_object_name(PB__KIND__KIND_NODE, node);
	line.notice = (char *)""; /* only managers send notices */
	line.merged = r->request->merged;
	line.partial &= r->search.len == 0;
	src->notice_sent = false;
	if (!r->request->merged)
		forward_message(r, &line.base);
	else
		log_order_push(&r->order, &src->input, &line);
}

static void source_on_progress(struct source *src, const Pb__LogProgress *p,
			       const char *dropped_service)
{
	struct log_reader *r = src->log_reader;
	int64_t latest_ms = sw_wall_ms() + MAX_CLOCK_SKEW_MS;

	r->is_known |= p->n_logs > 0 || p->dropped_ms > 0;
	src->dropped_ms = p->dropped_ms < latest_ms ? p->dropped_ms : latest_ms;
	free(take_ptr(&src->dropped_service));
	if (r->request->is_stack && is_plausible_task_name(r, dropped_service))
		src->dropped_service = sw_strdup(dropped_service);
	if (p->n_unreadable > 0 && !src->has_unreadable_logs) {
		src->has_unreadable_logs = true;
		send_notice(src, "can't read some of the logs: check its disk");
	}
	if (p->counted)
		log_order_count(&r->order, &src->input, p->n_lines);
	if (p->caught_up)
		log_order_stop_awaiting(&r->order, &src->input);
}

static void source_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__LogLine *line = (const Pb__LogLine *)m;
	struct source *src = arg;

	(void)s;
	src->has_answered = true;
	src->n_silent_ticks = 0;
	if (line->progress == NULL)
		source_on_line(src, *line);
	else if (src->log_reader->request->merged)
		source_on_progress(src, line->progress, line->task);
	release_lines(src->log_reader);
	source_update_pause(src);
}

/* Call this when the source has lost its stream, or could not get one. */
static void source_stop(struct source *src)
{
	src->finished = !follows_forever(src->log_reader);
	log_order_stop_awaiting(&src->log_reader->order, &src->input);
}

static void source_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct source *src = arg;
	struct log_reader *r = src->log_reader;
	char reason[300];

	(void)s;
	src->stream = NULL;
	source_stop(src);
	if (status->code != 0) {
		snprintf(reason, sizeof reason, "is not responding (%.250s)", status->msg);
		report_missing_lines(src, reason);
	}
	if (!reader_advance(r))
		arm_retry_timer(r->control);
}

/* `selection` is storage for the request. */
static void add_merge_options(const struct source *src, Pb__TaskLogsRequest *request,
			      Pb__LogSelection *selection)
{
	struct log_reader *r = src->log_reader;
	const Pb__LogsRequest *asked = r->request;

	request->merged = true;
	request->until_ms = asked->until_ms;
	request->search = asked->search;
	request->ignore_case = asked->ignore_case;
	request->context = asked->context;
	request->selection = asked->selection;
	if (asked->selection != NULL)
		*selection = *asked->selection;
	if (r->name != NULL && r->project == NULL) {
		*(asked->is_stack ? &request->stack_name : &request->service_name) = r->name;
	} else if (r->name != NULL && log_selection_has_service(selection, r->name)) {
		request->stack_name = r->project;
		selection->services = &r->name;
		selection->n_services = 1;
		request->selection = selection;
	}
	/* A node without tasks is asked again when it gets one. */
	request->follow &= src->n_tasks > 0;
	if (r->initialized) { /* removed tasks have no positions, so their lines would repeat */
		selection->skips_kept = true;
		request->selection = selection;
	}
}

static void source_open_stream(struct source *src)
{
	static const struct rpc_stream_ops ops = {.on_message = source_on_message,
						  .on_end = source_on_end};
	struct log_reader *r = src->log_reader;
	Pb__TaskLogsRequest request = PB__TASK_LOGS_REQUEST__INIT;
	Pb__LogSelection selection = PB__LOG_SELECTION__INIT;
	struct store_iter it = {0};
	struct rpc_channel *channel;
	struct sw_error err;

	channel = control_get_agent_channel(r->control, src->node_id, &err);
	if (channel == NULL) {
		source_stop(src);
		report_missing_lines(src, err.msg);
		return;
	}
	/* These come from the Docker socket, where a collector makes one for each container. */
	if (!r->request->merged)
		channel = ctl_get_narrow_channel(r->control, src->node_id);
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
	const Pb__Task *named = store_task(r->control->env.store, r->task_id);

	if (named != NULL && r->request->whole_container)
		request.first_task_id = named->first_task_id;
	sw_autofree uint64_t *service_ids =
		sw_new_n(uint64_t, store_count(r->control->env.store, PB__KIND__KIND_SERVICE) + 1);

	request.service_ids = service_ids;
	if (r->service_id != 0)
		service_ids[request.n_service_ids++] = r->service_id;
	for (const Pb__Service *s;
	     r->stack_id != 0 &&
	     (s = store_next_stack_service(r->control->env.store, r->stack_id, &it)) != NULL;)
		service_ids[request.n_service_ids++] = s->id;
	if (r->request->merged)
		add_merge_options(src, &request, &selection);
	src->stream = rpc_call(channel, &logs_method, /* no timeout */ 0, &ops, src);
	(void)!rpc_stream_send(src->stream, &request.base); /* the first message always fits */
	rpc_stream_half_close(src->stream);
	src->is_paused = false;
	src->is_late = r->initialized;
	source_update_pause(src);
}

/* ---- choosing the nodes ---- */

static struct source *add_source(struct log_reader *r, uint64_t node_id)
{
	struct source *src = sw_new(struct source);

	src->log_reader = r;
	src->node_id = src->input.node_id = node_id;
	if (r->request->merged && !r->initialized)
		log_order_await(&r->order, &src->input);
	else
		log_order_stop_awaiting(&r->order, &src->input);
	ordered_map_set(&r->sources, ordered_map_id_key(node_id), src);
	return src;
}

static void add_nodes_that_keep_logs(struct log_reader *r)
{
	const struct store *store = r->control->env.store;
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(store, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (store_node(store, o->id)->description != NULL &&
		    !ordered_map_has(&r->sources, ordered_map_id_key(o->id)))
			(void)add_source(r, o->id);
}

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
	if (src == NULL)
		src = add_source(r, t->node_id);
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
 * Gives up on a node that is down or too slow, because its connection could stay open without ever
 * delivering anything.
 */
static void source_abandon_stream(struct source *src, const char *reason)
{
	bool is_needed = src->n_tasks > 0 || !src->input.is_caught_up;

	if (src->stream != NULL) {
		rpc_stream_set_ops(src->stream, NULL, NULL);
		rpc_stream_cancel(take_ptr(&src->stream));
	}
	source_stop(src);
	if (is_needed)
		report_missing_lines(src, reason);
}

/* Applies the deadlines. Time that is spent waiting for the reader or for other nodes is free. */
static void source_tick(struct source *src)
{
	struct log_reader *r = src->log_reader;

	if (!src->input.is_awaited || src->is_paused)
		return;
	/* The node may not have been called yet, because its connection waits for its turn. */
	if (rpc_dialer_is_behind(&r->control->agent_dialer) && !src->has_answered)
		return;
	src->n_silent_ticks++;
	src->n_slow_ticks += src->n_lines_in_tick < SLOW_TICK_LINES;
	src->n_lines_in_tick = 0;
	if (src->n_silent_ticks > SILENT_TICKS_MAX)
		source_abandon_stream(src, "is not responding (timed out)");
	else if (src->n_slow_ticks > SLOW_TICKS_MAX)
		source_abandon_stream(src, "takes too long");
}

/* Finds the service of a name such as "web.2", and narrows the request to that slot. */
static bool select_replica(const struct rights *rights, Pb__LogsRequest *request,
			   const struct store_object **ret)
{
	const char *dot = strrchr(request->ref, '.');
	uint64_t slot;

	if (!request->merged || request->is_stack || request->selection != NULL || dot == NULL ||
	    !sw_parse_u64(dot + 1, UINT32_MAX, &slot) || slot == 0)
		return false;
	sw_autofree char *name = sw_strndup(request->ref, (size_t)(dot - request->ref));

	*ret = store_find_by_name(rights->store, PB__KIND__KIND_SERVICE, name);
	if (*ret == NULL || !visible_to(rights, PB__KIND__KIND_SERVICE, *ret))
		return false;
	request->selection = msg_new(&pb__log_selection__descriptor);
	request->selection->slot = (uint32_t)slot;
	return true;
}

static void report_disabled_logging(struct log_reader *r, const Pb__Service *s)
{
	const Pb__LogDriver *driver = s->spec->task != NULL ? s->spec->task->log : NULL;
	Pb__LogLine line = PB__LOG_LINE__INIT;

	if (driver == NULL || !sw_streq(driver->name, "none"))
		return;
	sw_autofree char *notice = sw_asprintf(
		"service %s has the log driver \"none\", which keeps no lines", s->spec->name);

	line.notice = notice;
	forward_message(r, &line.base);
}

/*
 * Chooses the reader's project in which to look for a service's kept logs. For a service that is gone,
 * it goes by the name. A wrong guess finds nothing, because nodes record the stack of each log.
 */
static char *choose_project(const struct rights *rights, const struct log_reader *r)
{
	const Pb__Service *s = store_service(rights->store, r->service_id);
	const Pb__Stack *stack = s != NULL ? store_stack(rights->store, s->stack_id) : NULL;
	sw_autostrv char **projects = rights_list_projects(rights);
	const char *longest = "";

	if (stack != NULL)
		return sw_strdup(stack->name);
	for (char **p = projects; p != NULL && *p != NULL; p++)
		if (*(sw_skip_prefix(r->name, *p) ?: "") == '_' && strlen(*p) > strlen(longest))
			longest = *p;
	return sw_strdup(longest);
}

static int resolve_target(struct log_reader *r, struct sw_error *err)
{
	const struct store *store = r->control->env.store;
	const struct rights rights = rights_of_call(store, r->stream);
	Pb__LogsRequest *request = r->request;
	Pb__Kind kind = request->is_stack ? PB__KIND__KIND_STACK : PB__KIND__KIND_SERVICE;
	bool reads_kept = request->merged && !skips_kept(request);
	const struct store_object *object;
	int rc = visible_find(&rights, kind, request->ref, &object, err);

	r->is_known = true;
	if (rc == 0 || select_replica(&rights, request, &object)) {
		*(request->is_stack ? &r->stack_id : &r->service_id) = object->id;
		/* Only a name also selects the services that are created later. */
		if (reads_kept || (request->merged && request->follow))
			r->name = sw_strdup(store_object_name(kind, object));
		if (reads_kept && !request->is_stack)
			report_disabled_logging(r, store_service(store, object->id));
	} else if (!request->is_stack &&
		   visible_find(&rights, PB__KIND__KIND_TASK, request->ref, &object, NULL) == 0) {
		r->task_id = object->id;
	} else if (reads_kept && rc == SW_ENOTFOUND && *request->ref != 0 &&
		   (!request->is_stack || rights_cover(&rights, request->ref))) {
		r->name = sw_strdup(request->ref);
		r->is_known = false;
	} else {
		return request->is_stack ? rc : fail_not_found(r, err);
	}
	if (rights.is_scoped && r->name != NULL && !request->is_stack)
		r->project = choose_project(&rights, r);
	return 0;
}

/* A service or stack that is created again under its name continues the log. */
static void follow_name(struct log_reader *r)
{
	const struct rights rights = rights_of_call(r->control->env.store, r->stream);
	Pb__Kind kind = r->request->is_stack ? PB__KIND__KIND_STACK : PB__KIND__KIND_SERVICE;
	const struct store_object *object;

	if (visible_find(&rights, kind, r->name, &object, NULL) == 0 &&
	    sw_streq(store_object_name(kind, object), r->name))
		*(r->request->is_stack ? &r->stack_id : &r->service_id) = object->id;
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
		arm_retry_timer(r->control);
		return false;
	}
	if (!r->initialized && resolve_target(r, &err) != 0) {
		reader_finish(r, &err);
		return true;
	}
	if (r->name != NULL)
		follow_name(r);
	track_tasks(r);
	if (r->name != NULL && !r->initialized && !skips_kept(r->request))
		add_nodes_that_keep_logs(r);
	it = ordered_map_begin(&r->sources);
	for (struct source *src; (src = ordered_map_next(&it)) != NULL;) {
		const Pb__Node *n = store_node(r->control->env.store, src->node_id);

		if (src->finished)
			continue;
		if (n == NULL || n->state != PB__NODE_STATE__NODE_READY)
			source_abandon_stream(src, "is down");
		else if (src->stream == NULL && (src->n_tasks > 0 || !r->initialized))
			source_open_stream(src);
	}
	r->initialized = true;
	/* A node that has sent one line is not awaited now, but may be again. */
	if (r->request->merged)
		arm_retry_timer(r->control);
	return reader_advance(r);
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
	struct control *c = container_of(t, struct control, logs_retry_timer);

	sw_list_each_safe (l, &c->log_readers) {
		struct log_reader *r = sw_list_entry(l, struct log_reader, link);
		struct ordered_map_iter it = ordered_map_begin(&r->sources);

		for (struct source *src; (src = ordered_map_next(&it)) != NULL;)
			source_tick(src);
	}
	refresh_all_readers(c);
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
	if (!reader_advance(r))
		update_pauses(r);
}

static void logs_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	reader_free(arg);
}

static int read_options(struct log_reader *r, struct sw_error *err)
{
	Pb__LogsRequest *request = r->request;

	request->merged |= request->until_ms != 0 || *request->search != 0;
	request->follow &= request->until_ms == 0 || request->until_ms > r->started_ms;
	if (request->since_ago_ms != 0 && request->since_ago_ms < (uint64_t)r->started_ms)
		request->since_ms = r->started_ms - (int64_t)request->since_ago_ms;
	r->order.tail = request->tail;
	return log_selection_check_context(request->context, request->search, request->tail, err)
		       ?: sw_search_init(&r->search, request->search, request->ignore_case, err);
}

void ctl_on_service_logs(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_writable = logs_on_writable,
						  .on_end = logs_on_end};
	struct control *c = arg;
	struct log_reader *r = sw_new(struct log_reader);
	struct sw_error err = {0};

	r->control = c;
	r->stream = s;
	r->request = (Pb__LogsRequest *)msg_clone(m);
	r->started_ms = sw_wall_ms();
	sw_list_init(&r->backlog);
	sw_list_append(&c->log_readers, &r->link);
	rpc_stream_set_ops(s, &ops, r);
	if (c->refcount.closing)
		sw_fail(&err, SW_EUNAVAIL, "this manager is stopping");
	if (err.code != 0 || read_options(r, &err) != 0) {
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
