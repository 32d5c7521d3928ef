/*
 * Keeps a history of recent events of containers, their networks and images, and delivers new events to two kinds of listener. A
 * "watch" is a callback inside the agent. A "reader" is a client's RPC call.
 */
#include "agent/call/event_history.h"

#include "agent/call/call.h"
#include "agent/call/runs.h"
#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "proto/container.h"
#include "proto/msg.h"

enum { HISTORY_MAX_BYTES = 64 * 1024 }; /* about 150 events */

struct event_history {
	const struct tasks *tasks;
	struct sw_list entries; /* struct entry, oldest first */
	struct sw_list watches; /* struct event_history_watch; each follows one task */
	struct sw_list readers; /* struct reader; each follows all tasks */
	size_t n_bytes;
};

struct entry {
	struct sw_list link;
	ProtobufCBinaryData packed; /* a packed Pb__Event */
};

/* A Local.ContainerEvents call, which receives the events of all containers. */
struct reader {
	struct call call;
	struct sw_list link;
};

/*
 * Docker's names for the events. An event that is not listed here goes only to the watches, not to
 * the readers or the history.
 */
static const char *const docker_event_names[] = {
	[TASK_EVENT_CREATE] = "create",
	[TASK_EVENT_START] = "start",
	[TASK_EVENT_HEALTHY] = "health_status: healthy",
	[TASK_EVENT_UNHEALTHY] = "health_status: unhealthy",
	[TASK_EVENT_KILL] = "kill",
	[TASK_EVENT_STOP] = "stop",
	[TASK_EVENT_OOM] = "oom",
	[TASK_EVENT_DIE] = "die",
	[TASK_EVENT_DESTROY] = "destroy",
	[TASK_EVENT_RENAME] = "rename",
	[TASK_EVENT_UPDATE] = "update",
	[TASK_EVENT_PAUSE] = "pause",
	[TASK_EVENT_UNPAUSE] = "unpause",
	[TASK_EVENT_COMMIT] = "commit",
	[TASK_EVENT_EXEC_CREATE] = "exec_create",
	[TASK_EVENT_EXEC_START] = "exec_start",
	[TASK_EVENT_EXEC_DIE] = "exec_die",
	[TASK_EVENT_RESTART] = "restart",
};

struct event_history *event_history_new(const struct tasks *tasks)
{
	struct event_history *history = sw_new(struct event_history);

	history->tasks = tasks;
	sw_list_init(&history->entries);
	sw_list_init(&history->watches);
	sw_list_init(&history->readers);
	return history;
}

void event_history_add_watch(struct event_history *history, struct event_history_watch *w)
{
	sw_list_append(&history->watches, &w->link);
}

static void reader_close(struct reader *r)
{
	sw_list_remove(&r->link);
	call_close(&r->call);
}

/*
 * Sends the entry's event to the reader. If `entry` is NULL, sends the marker that separates past
 * events from new ones. Returns false if the reader was too slow and was dropped.
 */
static bool reader_send(struct reader *r, const struct entry *entry)
{
	Pb__WatchEvent m = PB__WATCH_EVENT__INIT;
	struct sw_error err;

	m.kind = PB__KIND__KIND_EVENT;
	if (entry != NULL)
		m.object = entry->packed;
	else
		m.action = PB__WATCH_EVENT__ACTION__SYNC;
	if (rpc_stream_send(r->call.stream, &m.base))
		return true;
	sw_fail(&err, SW_EFULL, "the event reader fell behind");
	call_finish(&r->call, &err);
	reader_close(r);
	return false;
}

static void add_to_history(struct event_history *history, struct entry *owned_entry)
{
	sw_list_append(&history->entries, &owned_entry->link);
	history->n_bytes += owned_entry->packed.len;
	while (history->n_bytes > HISTORY_MAX_BYTES) {
		struct entry *oldest =
			sw_list_entry(sw_list_pop(&history->entries), struct entry, link);

		history->n_bytes -= oldest->packed.len;
		free(oldest->packed.data);
		free(oldest);
	}
}

static void publish(struct event_history *history, const Pb__Event *e)
{
	struct entry *entry = sw_new(struct entry);

	entry->packed.len = msg_pack(&e->base, &entry->packed.data);
	sw_list_each_safe (l, &history->readers)
		reader_send(sw_list_entry(l, struct reader, link), entry);
	add_to_history(history, entry);
}

/* ---- images and networks ---- */

static Pb__Event *event_new(const char *kind, const char *action, const char *actor,
			    const char *name)
{
	Pb__Event *e = msg_new(&pb__event__descriptor);

	e->created_ms = sw_wall_ms();
	msg_set_str(&e->kind, kind);
	msg_set_str(&e->action, action);
	msg_set_str(&e->message, actor);
	msg_set_str(&e->name, name);
	return e;
}

void event_history_add_image_event(struct event_history *history, const char *action,
				   const char *actor, const char *name)
{
	sw_automsg Pb__Event *e = event_new("image", action, actor, name);

	publish(history, e);
}

static void publish_network_event(struct event_history *history, uint64_t task_id,
				  const char *action, const char *network_id, const char *name)
{
	sw_automsg Pb__Event *e = event_new("network", action, network_id, name);

	msg_kv_set(&e->attributes, &e->n_attributes, "container", container_id(task_id).text);
	publish(history, e);
}

static bool is_on_network(const Pb__TaskSpec *spec, uint64_t network_id)
{
	for (size_t i = 0; spec != NULL && i < spec->n_networks; i++)
		if (spec->networks[i]->network_id == network_id)
			return true;
	return false;
}

/* Publishes an event for each network that `spec` has and `other` lacks. */
static void publish_missing_networks(struct event_history *history, uint64_t task_id,
				     const char *action, const Pb__TaskSpec *spec,
				     const Pb__TaskSpec *other)
{
	if (spec == NULL)
		return;
	if (spec_is_on_default_bridge(spec) && (other == NULL || !spec_is_on_default_bridge(other)))
		publish_network_event(history, task_id, action, "bridge", "bridge");
	for (size_t i = 0; i < spec->n_networks; i++)
		if (!is_on_network(other, spec->networks[i]->network_id))
			publish_network_event(history, task_id, action,
					      sw_id_format(spec->networks[i]->network_id).text,
					      spec->networks[i]->name);
}

void event_history_add_network_changes(struct event_history *history, uint64_t task_id,
				       const Pb__TaskSpec *before, const Pb__TaskSpec *after)
{
	publish_missing_networks(history, task_id, "disconnect", before, after);
	publish_missing_networks(history, task_id, "connect", after, before);
}

/* ---- containers ---- */

void event_history_record(struct event_history *history, const Pb__Container *c,
			  enum task_event event)
{
	sw_automsg Pb__Event *e = container_event_new(c, sw_wall_ms());
	sw_autofree char *exit_code = sw_asprintf("%d", c->status->exit_code);

	e->action = sw_strdup(docker_event_names[event]);
	if (event == TASK_EVENT_DIE)
		msg_kv_set(&e->attributes, &e->n_attributes, "exitCode", exit_code);
	publish(history, e);
}

void event_history_add_exec(struct event_history *history, uint64_t task_id, enum task_event event,
			    const char *exec_id, const char *detail)
{
	Pb__Container c;

	if (tasks_describe(history->tasks, task_id, &c, NULL) != 0)
		return;
	sw_automsg Pb__Event *e = container_event_new(&c, sw_wall_ms());

	msg_kv_set(&e->attributes, &e->n_attributes, "execID", exec_id);
	if (event == TASK_EVENT_EXEC_DIE) {
		e->action = sw_strdup(docker_event_names[event]);
		msg_kv_set(&e->attributes, &e->n_attributes, "exitCode", detail);
	} else {
		e->action = sw_asprintf("%s: %.200s", docker_event_names[event], detail);
	}
	publish(history, e);
}

void event_history_add(struct event_history *history, uint64_t task_id, enum task_event event)
{
	Pb__Container c, other_run;

	if (tasks_describe(history->tasks, task_id, &c, NULL) != 0)
		return;
	uint64_t first_task_id = container_first_task_id(c.assignment->task);
	/* A container is gone only when the last of its runs is. */
	bool concerns_container =
		event != TASK_EVENT_DESTROY ||
		!runs_describe_present(history->tasks, first_task_id, task_id, &other_run);

	if (event == TASK_EVENT_START)
		event_history_add_network_changes(history, first_task_id, NULL, c.revision->task);
	if (docker_event_names[event] != NULL && concerns_container)
		event_history_record(history, &c, event);
	if (event == TASK_EVENT_DIE)
		event_history_add_network_changes(history, first_task_id, c.revision->task, NULL);
	sw_list_each_safe (l, &history->watches) {
		struct event_history_watch *w = sw_list_entry(l, struct event_history_watch, link);
		bool follows_container = w->first_task_id != 0;

		if (follows_container ? w->first_task_id == first_task_id && concerns_container
				      : w->task_id == task_id)
			w->on_event(w, &c, event);
	}
}

static void reader_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	reader_close(arg);
}

void container_events_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_end = reader_on_stream_end};
	static struct call_kind kind = {.plural_name = "event readers", .max_open = 512};
	struct event_history *history = ((const struct call_env *)arg)->event_history;
	struct reader *r = call_new(arg, s, &ops, &kind, sizeof *r);

	if (r == NULL)
		return;
	sw_list_append(&history->readers, &r->link);
	if (((const Pb__ContainerEventsRequest *)m)->include_past)
		sw_list_each (l, &history->entries)
			if (!reader_send(r, sw_list_entry(l, struct entry, link)))
				return;
	reader_send(r, NULL);
}
