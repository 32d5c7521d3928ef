/*
 * Implements the Watch method, which sends each change in the store to every client that is
 * watching. A stream's queue is bounded, but changes must never be dropped silently. So if a
 * client is too slow, its stream ends with an error that asks the client to start over.
 *
 * A client may ask for an initial snapshot. The snapshot is sent in pages, as fast as the client
 * consumes them. Meanwhile, a change is sent only if it affects an object on an earlier page; later
 * pages will be up to date anyway. A SYNC event marks the end of the snapshot; at that point, the
 * client's state is consistent.
 */
#include "manager/control/internal.h"

#include "base/mem.h"
#include "manager/control/operator/visible.h"
#include "manager/store/events.h"
#include "manager/store/selection.h"
#include "proto/msg.h"
#include "proto/network/ports.h"

/* Pages are kept small so that the stream's queue still has plenty of room for change events. */
enum { PAGE_MAX_BYTES = 128 << 10, PAGE_MAX_OBJECTS = 20000 };

struct watch {
	struct sw_list link;
	struct control *control;
	struct rpc_stream *stream;
	Pb__WatchRequest *request;
	/*
	 * The kind and ID of the last object that the snapshot has covered. `cursor_kind` is
	 * STORE_KIND_COUNT once the snapshot is complete.
	 */
	Pb__Kind cursor_kind;
	uint64_t cursor_id;
	bool sync_sent;          /* the SYNC event has been sent */
	uint64_t kills_after_id; /* with `kills_ago_ms`: the events up to this one are too old */
};

static void watch_free(struct watch *w)
{
	sw_list_remove(&w->link);
	msg_free(&w->request->base);
	free(w);
}

static void watch_abort(struct watch *w, int code, const char *reason)
{
	struct sw_error err;

	sw_fail(&err, code, "%s", reason);
	rpc_stream_set_ops(w->stream, NULL, NULL);
	rpc_stream_finish(w->stream, &err);
	watch_free(w);
}

static bool is_kind_watched(const Pb__WatchRequest *r, Pb__Kind kind)
{
	for (size_t i = 0; i < r->n_kinds; i++)
		if (r->kinds[i] == kind)
			return true;
	/* The later kinds must be asked for by name. */
	return r->n_kinds == 0 && kind <= PB__KIND__KIND_VOLUME_COPY;
}

static uint64_t service_id_of(Pb__Kind kind, const struct store_object *object)
{
	switch (kind) {
	case PB__KIND__KIND_TASK:
		return ((const Pb__Task *)object)->service_id;
	case PB__KIND__KIND_SERVICE:
		return object->id;
	case PB__KIND__KIND_REVISION:
		return ((const Pb__Revision *)object)->service_id;
	default:
		return 0;
	}
}

/* Returns `node_id` for a task, `id` for a node, and 0 for any other object. */
static uint64_t node_id_of(Pb__Kind kind, const struct store_object *object)
{
	if (kind == PB__KIND__KIND_TASK)
		return ((const Pb__Task *)object)->node_id;
	return kind == PB__KIND__KIND_NODE ? object->id : 0;
}

static bool wants_only_kills(const Pb__WatchRequest *r, Pb__Kind kind)
{
	return kind == PB__KIND__KIND_EVENT && r->kills_ago_ms != 0 && !is_kind_watched(r, kind);
}

/* The event names its service and stack itself, because they may be gone. */
static bool is_watched_kill(const Pb__WatchRequest *r, const Pb__Event *e)
{
	return e->service_id != 0 && (r->service_id == 0 || e->service_id == r->service_id) &&
	       (r->stack_id == 0 || e->stack_id == r->stack_id);
}

static bool is_watched(const struct watch *w, Pb__Kind kind, const struct store_object *object)
{
	const Pb__WatchRequest *r = w->request;
	uint64_t service_id = service_id_of(kind, object);
	const Pb__Service *service;

	if (wants_only_kills(r, kind))
		return is_watched_kill(r, (const Pb__Event *)object);
	if (!is_kind_watched(r, kind))
		return false;
	if (kind == PB__KIND__KIND_EVENT && object->created_ms < r->since_ms)
		return false;
	if (r->service_id != 0 && service_id != r->service_id)
		return false;
	if (r->node_id != 0 && node_id_of(kind, object) != r->node_id)
		return false;
	if (r->stack_id == 0 || kind == PB__KIND__KIND_NODE)
		return true;
	if (kind == PB__KIND__KIND_STACK)
		return object->id == r->stack_id;
	if (kind == PB__KIND__KIND_SERVICE)
		return ((const Pb__Service *)object)->stack_id == r->stack_id;
	service = store_service(w->control->env.store, service_id);
	return service != NULL && service->stack_id == r->stack_id;
}

/* Returns false if the queue is full. An object that the caller may not see is passed over. */
static bool send_event(struct watch *w, Pb__Kind kind, Pb__WatchEvent__Action action,
		       const struct store_object *object, uint64_t log_index)
{
	const struct rights rights = rights_of_call(w->control->env.store, w->stream);
	Pb__WatchEvent e = PB__WATCH_EVENT__INIT;
	bool sent;

	if (object != NULL && !visible_to(&rights, kind, object))
		return true;
	e.kind = kind;
	e.action = action;
	e.index = log_index;
	if (action == PB__WATCH_EVENT__ACTION__SYNC)
		e.time_ms = w->control->env.proposer.wall_ms(w->control->env.proposer.arg);
	if (object != NULL) {
		struct store_object *copy = visible_copy(&rights, kind, object);

		if (!w->request->port_ranges)
			ports_expand_all(&copy->base);
		e.id = object->id;
		e.object.len = msg_pack(&copy->base, &e.object.data);
		msg_free(&copy->base);
	}
	sent = rpc_stream_send(w->stream, &e.base);
	free(e.object.data);
	return sent;
}

void ctl_watch_on_change(struct control *c, const struct store_change *change, uint64_t log_index)
{
	const struct store_object *object = change->new != NULL ? change->new : change->old;

	sw_list_each_safe (l, &c->watch_streams) {
		struct watch *w = sw_list_entry(l, struct watch, link);
		Pb__WatchEvent__Action action = change->new != NULL
							? PB__WATCH_EVENT__ACTION__PUT
							: PB__WATCH_EVENT__ACTION__REMOVE;

		/* Skip objects that the snapshot has yet to reach. */
		if (change->kind > w->cursor_kind ||
		    (change->kind == w->cursor_kind && change->id > w->cursor_id))
			continue;
		if (is_watched(w, change->kind, object) &&
		    !send_event(w, change->kind, action, object, log_index))
			watch_abort(w, SW_EFULL, "the watch fell behind: start a new one");
	}
}

void ctl_end_watch_streams(struct control *c, const char *reason)
{
	sw_list_each_safe (l, &c->watch_streams)
		watch_abort(sw_list_entry(l, struct watch, link), SW_EUNAVAIL, reason);
}

/* Sends the remaining objects of the cursor's kind. Returns false if the page is full first. */
static bool send_rest_of_kind(struct watch *w, int *n_visited)
{
	sw_auto(selection) struct selection selection = {
		.store = w->control->env.store,
		.kind = w->cursor_kind,
		.stack_id = w->request->stack_id,
		.service_id = w->request->service_id,
		.node_id = w->request->node_id,
		.iter.after_id = w->cursor_id,
	};

	while (*n_visited < PAGE_MAX_OBJECTS &&
	       rpc_stream_queued_bytes(w->stream) < PAGE_MAX_BYTES) {
		const struct store_object *object = selection_next(&selection);

		if (object == NULL)
			return true;
		if (is_watched(w, w->cursor_kind, object) &&
		    !send_event(w, w->cursor_kind, PB__WATCH_EVENT__ACTION__PUT, object,
				object->version))
			return false;
		w->cursor_id = object->id;
		(*n_visited)++;
	}
	return false;
}

static void send_snapshot_page(struct watch *w)
{
	const struct store *store = w->control->env.store;
	int n_visited = 0;

	while (w->cursor_kind < STORE_KIND_COUNT) {
		bool has_kills = wants_only_kills(w->request, w->cursor_kind);

		if (has_kills && w->cursor_id < w->kills_after_id)
			w->cursor_id = w->kills_after_id;
		if ((has_kills || is_kind_watched(w->request, w->cursor_kind)) &&
		    !send_rest_of_kind(w, &n_visited))
			break;
		w->cursor_kind++;
		w->cursor_id = 0;
	}
	w->sync_sent = w->cursor_kind == STORE_KIND_COUNT &&
		       send_event(w, PB__KIND__KIND_NONE, PB__WATCH_EVENT__ACTION__SYNC, NULL,
				  store_applied_index(store));
	if (!w->sync_sent)
		rpc_stream_notify_when_empty(w->stream);
}

static void watch_on_writable(struct rpc_stream *s, void *arg)
{
	struct watch *w = arg;

	(void)s;
	if (!w->sync_sent)
		send_snapshot_page(w);
}

static void watch_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	watch_free(arg);
}

static const struct rpc_stream_ops watch_ops = {.on_writable = watch_on_writable,
						.on_end = watch_on_end};

void ctl_on_watch(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct control *c = arg;
	struct watch *w = sw_new(struct watch);

	w->control = c;
	w->stream = s;
	w->request = msg_clone_of(Pb__WatchRequest, (const Pb__WatchRequest *)m);
	int64_t now_ms = c->env.proposer.wall_ms(c->env.proposer.arg);

	if (w->request->kills_ago_ms < (uint64_t)now_ms)
		w->kills_after_id = events_id_before(now_ms - (int64_t)w->request->kills_ago_ms);
	sw_list_append(&c->watch_streams, &w->link);
	rpc_stream_set_ops(s, &watch_ops, w);
	w->cursor_kind = w->request->snapshot ? PB__KIND__KIND_CLUSTER : STORE_KIND_COUNT;
	send_snapshot_page(w);
}
