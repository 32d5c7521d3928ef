#include "cli/client/watch.h"

#include "base/assert.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/link.h"
#include "proto/msg.h"

#include <stddef.h>

enum { TICK_MS = 100 };

/* In the order in which the managers remove objects, so that a removed task has its service. */
static const struct kind_row {
	Pb__Kind kind;
	const ProtobufCMessageDescriptor *descriptor;
	size_t map_offset;
} kinds[] = {
	{PB__KIND__KIND_TASK, &pb__task__descriptor, offsetof(struct watch, tasks)},
	{PB__KIND__KIND_REVISION, &pb__revision__descriptor, offsetof(struct watch, revisions)},
	{PB__KIND__KIND_SERVICE, &pb__service__descriptor, offsetof(struct watch, services)},
	{PB__KIND__KIND_STACK, &pb__stack__descriptor, offsetof(struct watch, stacks)},
	{PB__KIND__KIND_EVENT, &pb__event__descriptor, offsetof(struct watch, events)},
};

/* ---- the copy ---- */

static const struct kind_row *row_of(Pb__Kind kind)
{
	for (size_t i = 0; i < SW_COUNT(kinds); i++)
		if (kinds[i].kind == kind)
			return &kinds[i];
	return NULL;
}

static struct ordered_map *objects_of(struct watch *w, const struct kind_row *row)
{
	return (void *)((char *)w + row->map_offset);
}

static void update_index(struct watch *w, Pb__Kind kind, uint64_t id, void *object, bool adds)
{
	struct ordered_map *index = &w->tasks_by_service;
	struct ordered_map_key key = {.second = id};

	if (object != NULL && kind == PB__KIND__KIND_TASK) {
		key.first = ((const Pb__Task *)object)->service_id;
	} else if (object != NULL && kind == PB__KIND__KIND_SERVICE) {
		const Pb__ServiceSpec *spec = ((const Pb__Service *)object)->spec;

		key.first = sw_hash_str(spec != NULL ? spec->name : "");
		index = &w->services_by_name;
	} else {
		return;
	}
	if (adds)
		ordered_map_set(index, key, object);
	else
		ordered_map_remove(index, key);
}

/* Returns the object that `owned_object` replaces. Either may be NULL. */
static void *exchange(struct watch *w, const struct kind_row *row, uint64_t id, void *owned_object)
{
	struct ordered_map *objects = objects_of(w, row);
	void *old = owned_object != NULL
			    ? ordered_map_set(objects, ordered_map_id_key(id), owned_object)
			    : ordered_map_remove(objects, ordered_map_id_key(id));

	update_index(w, row->kind, id, old, /* adds */ false);
	update_index(w, row->kind, id, owned_object, /* adds */ true);
	return old;
}

static void change(struct watch *w, const struct kind_row *row, uint64_t id, void *owned_object)
{
	sw_automsg ProtobufCMessage *old = exchange(w, row, id, owned_object);

	if (w->on_change != NULL && (old != NULL || owned_object != NULL))
		w->on_change(w, row->kind, old, owned_object);
}

void watch_preload(struct watch *w, Pb__Kind kind, uint64_t id, void *owned_object)
{
	SW_ASSERT(row_of(kind) != NULL);
	msg_free(exchange(w, row_of(kind), id, owned_object));
}

void watch_begin_stream(struct watch *w)
{
	w->is_complete = false;
	for (size_t i = 0; i < SW_COUNT(kinds); i++)
		for (struct ordered_map_iter it = ordered_map_begin(objects_of(w, &kinds[i]));
		     ordered_map_next(&it) != NULL;)
			ordered_map_set(&w->unconfirmed, ordered_map_pair_key(i, it.key.first), w);
}

static void end_snapshot(struct watch *w, int64_t manager_now_ms)
{
	for (struct ordered_map_iter it = ordered_map_begin(&w->unconfirmed);
	     ordered_map_next(&it) != NULL;)
		change(w, &kinds[it.key.first], it.key.second, NULL);
	ordered_map_fini(&w->unconfirmed);
	w->clock_offset_ms = manager_now_ms - sw_wall_ms();
	w->is_complete = true;
	if (w->on_tick != NULL)
		w->on_tick(w);
}

void watch_apply(struct watch *w, const Pb__WatchEvent *e)
{
	const struct kind_row *row = row_of(e->kind);
	void *object = NULL;

	if (e->action == PB__WATCH_EVENT__ACTION__SYNC) {
		end_snapshot(w, e->time_ms);
		return;
	}
	if (row == NULL)
		return;
	if (e->action == PB__WATCH_EVENT__ACTION__PUT)
		object = msg_unpack(row->descriptor, e->object.data, e->object.len);
	ordered_map_remove(&w->unconfirmed, ordered_map_pair_key((uint64_t)(row - kinds), e->id));
	w->raft_index = e->index;
	change(w, row, e->id, object);
}

void watch_fini(struct watch *w)
{
	for (size_t i = 0; i < SW_COUNT(kinds); i++) {
		struct ordered_map_iter it = ordered_map_begin(objects_of(w, &kinds[i]));

		for (ProtobufCMessage *m; (m = ordered_map_next(&it)) != NULL;)
			msg_free(m);
		ordered_map_fini(objects_of(w, &kinds[i]));
	}
	ordered_map_fini(&w->tasks_by_service);
	ordered_map_fini(&w->services_by_name);
	ordered_map_fini(&w->unconfirmed);
}

const Pb__Service *watch_service(const struct watch *w, uint64_t id)
{
	return ordered_map_get(&w->services, ordered_map_id_key(id));
}

const Pb__Service *watch_service_named(const struct watch *w, const char *name)
{
	uint64_t hash = sw_hash_str(name);
	struct ordered_map_iter it =
		ordered_map_seek(&w->services_by_name, ordered_map_id_key(hash));

	for (const Pb__Service *s; (s = ordered_map_next_with_prefix(&it, hash)) != NULL;)
		if (s->spec != NULL && sw_streq(s->spec->name, name))
			return s;
	return NULL;
}

struct task_list watch_tasks_of(const struct watch *w, uint64_t service_id)
{
	struct ordered_map_iter it =
		ordered_map_seek(&w->tasks_by_service, ordered_map_id_key(service_id));
	struct task_list tasks = {0};

	for (const Pb__Task *t; (t = ordered_map_next_with_prefix(&it, service_id)) != NULL;)
		task_list_add(&tasks, t);
	return tasks;
}

/* ---- the stream ---- */

Pb__WatchRequest watch_make_request(uint64_t stack_id, uint64_t service_id)
{
	static Pb__Kind services_and_tasks[] = {PB__KIND__KIND_SERVICE, PB__KIND__KIND_TASK};
	Pb__WatchRequest request = PB__WATCH_REQUEST__INIT;

	request.kinds = services_and_tasks;
	request.n_kinds = SW_COUNT(services_and_tasks);
	request.stack_id = stack_id;
	request.service_id = service_id;
	request.snapshot = request.port_ranges = true;
	return request;
}

static bool has_ended(struct watch *w)
{
	w->has_timed_out = !w->is_over && w->deadline_ms != 0 && sw_mono_ms() >= w->deadline_ms;
	return w->is_over || w->has_timed_out || w->was_interrupted;
}

static void stream_on_message(const ProtobufCMessage *m, void *arg)
{
	struct watch *w = arg;

	if (w->is_over) /* the user reports on the state that ended its wait */
		return;
	watch_apply(w, (const Pb__WatchEvent *)m);
	if (w->is_over)
		client_cancel_call(w->client);
}

static void stream_on_tick(void *arg)
{
	struct watch *w = arg;

	/* Without a link the copy is stale, so the passing of time must not lead to a verdict. */
	bool is_current = w->is_complete && !client_has_lost_link(w->client);

	if (is_current && !w->is_over && w->on_tick != NULL)
		w->on_tick(w);
	if (has_ended(w))
		client_cancel_call(w->client);
}

static void stream_on_interrupt(void *arg)
{
	struct watch *w = arg;

	w->was_interrupted = true;
	client_cancel_call(w->client);
}

/* A manager also ends the stream of a client that reads too slowly. */
static bool is_worth_another_stream(int rc)
{
	return sw_code_is_retryable(rc) || rc == SW_EFULL || rc == SW_EUNKNOWN ||
	       rc == SW_ECANCELED;
}

int watch_run(struct watch *w, struct client *c, const Pb__WatchRequest *request,
	      struct sw_error *err)
{
	static const struct client_stream_ops ops = {.on_message = stream_on_message,
						     .on_tick = stream_on_tick,
						     .tick_ms = TICK_MS,
						     .on_interrupt = stream_on_interrupt};
	struct sw_backoff backoff = {.first_ms = 50, .max_ms = 1000};
	uint64_t answered_ms = sw_mono_ms();

	SW_ASSERT(request->snapshot);
	w->client = c;
	do {
		watch_begin_stream(w);
		int rc = client_call_streaming(c, METHOD_Watch, &request->base, &ops, w, err);

		if (w->is_complete)
			answered_ms = sw_mono_ms();
		if (rc != 0 && !is_worth_another_stream(rc))
			return rc;
		if (rc != 0 && w->outage_max_ms != 0 &&
		    sw_mono_ms() - answered_ms > w->outage_max_ms)
			return rc;
		if (!has_ended(w))
			client_backoff_sleep(&backoff); /* another manager is taking over */
	} while (!has_ended(w));
	return 0;
}
