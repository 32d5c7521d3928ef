#include "cli/docker/remote_events.h"

#include "base/clock.h"
#include "base/ordered_map.h"
#include "cli/client/watch.h"
#include "cli/docker/remote.h"
#include "proto/condition/task.h"
#include "proto/container.h"
#include "proto/task_state.h"

enum { RETRY_MS = 250 };

/* What the listeners have been told about a container. */
struct announced {
	Pb__Event *event; /* the last one; its name and labels outlive the service */
	uint64_t task_id; /* of its present run */
	bool is_running;
	bool has_started; /* in that task */
	uint32_t restarts;
	Pb__TaskHealth health;
};

struct remote_events {
	struct dockerd *dockerd;
	uint64_t own_node_id;
	struct sw_list listeners;
	struct rpc_stream *stream; /* NULL while `retry_timer` is set */
	struct sw_timer retry_timer;
	struct sw_refcount refcount;
	struct watch watch;
	struct ordered_map announced; /* by the ID of the container's first task */
	bool has_begun;               /* a stream has sent its whole snapshot */
};

/* ---- making events ---- */

/* Tells one listener, or all if `only` is NULL. */
static void emit(struct remote_events *w, struct remote_listener *only, Pb__Event *e,
		 const char *action)
{
	msg_set_str(&e->action, action);
	sw_list_each (l, &w->listeners) {
		struct remote_listener *listener = sw_list_entry(l, struct remote_listener, link);

		if (w->has_begun && (only == NULL || only == listener))
			listener->on_event(listener, e);
	}
}

static void emit_health(struct remote_events *w, struct remote_listener *only,
			const struct announced *a)
{
	if (a->health == PB__TASK_HEALTH__HEALTH_HEALTHY)
		emit(w, only, a->event, "health_status: healthy");
	else if (a->health == PB__TASK_HEALTH__HEALTH_UNHEALTHY)
		emit(w, only, a->event, "health_status: unhealthy");
}

static void emit_die(struct remote_events *w, const struct announced *a, const Pb__Container *c)
{
	sw_automsg Pb__Event *e = msg_clone_of(Pb__Event, a->event);

	/* A container that was only told to stop has no exit code yet. */
	if (c != NULL && c->state != PB__CONTAINER_STATE__CONTAINER_REMOVING) {
		sw_autofree char *exit_code = sw_asprintf("%d", c->status->exit_code);

		msg_kv_set(&e->attributes, &e->n_attributes, "exitCode", exit_code);
	}
	emit(w, NULL, e, "die");
}

static void announce_state(struct remote_events *w, const Pb__Container *c)
{
	const Pb__Task *t = c->assignment->task;
	struct ordered_map_key key = ordered_map_id_key(container_first_task_id(t));
	struct announced *a = ordered_map_get(&w->announced, key), before = {0};

	if (a == NULL)
		ordered_map_set(&w->announced, key, a = sw_new(struct announced));
	before = *a;
	*a = (struct announced){.event = container_event_new(c, sw_wall_ms()),
				.task_id = t->id,
				.is_running = c->state == PB__CONTAINER_STATE__CONTAINER_RUNNING,
				.restarts = c->status->restarts,
				.health = c->status->health};
	bool had_started = before.task_id == t->id && before.has_started;
	bool is_same_run =
		had_started && before.is_running && a->is_running && before.restarts == a->restarts;
	/* The managers may hear of a short run only when it is over. */
	bool is_unseen_run = !had_started && task_has_ended(t) && task_has_run(t);

	a->has_started = had_started || a->is_running || is_unseen_run;
	if (before.event == NULL)
		emit(w, NULL, a->event, "create");
	if (before.is_running && !is_same_run)
		emit_die(w, a, c);
	if ((a->is_running && !is_same_run) || is_unseen_run)
		emit(w, NULL, a->event, "start");
	if (is_unseen_run)
		emit_die(w, a, c);
	if (a->is_running && (!is_same_run || a->health != before.health))
		emit_health(w, NULL, a);
	msg_cleanup(&before.event);
}

static void announce_task(struct remote_events *w, const Pb__Task *t)
{
	const struct announced *a =
		ordered_map_get(&w->announced, ordered_map_id_key(container_first_task_id(t)));
	const Pb__Task *present =
		a != NULL ? ordered_map_get(&w->watch.tasks, ordered_map_id_key(a->task_id)) : NULL;
	struct remote_container c;

	if (present != NULL && present->id != t->id && !container_task_stands_before(t, present))
		return;
	if (remote_container_init_listed(
		    &c, ordered_map_get(&w->watch.services, ordered_map_id_key(t->service_id)),
		    ordered_map_get(&w->watch.revisions, ordered_map_id_key(t->revision_id)), t,
		    w->own_node_id))
		announce_state(w, &c.info);
}

static void announce_removal(struct remote_events *w, const Pb__Task *t)
{
	struct ordered_map_key key = ordered_map_id_key(container_first_task_id(t));
	struct announced *a = ordered_map_get(&w->announced, key);

	if (a == NULL || a->task_id != t->id)
		return;
	ordered_map_remove(&w->announced, key);
	a->event->created_ms = sw_wall_ms();
	if (a->is_running)
		emit_die(w, a, NULL);
	emit(w, NULL, a->event, "destroy");
	msg_free(&a->event->base);
	free(a);
}

static void catch_up(struct remote_events *w, struct remote_listener *l)
{
	struct ordered_map_iter it = ordered_map_begin(&w->announced);

	for (struct announced *a; l->since_ms != 0 && (a = ordered_map_next(&it)) != NULL;) {
		const Pb__Task *t =
			ordered_map_get(&w->watch.tasks, ordered_map_id_key(a->task_id));

		if (!a->is_running || t == NULL || t->updated_ms < l->since_ms)
			continue;
		a->event->created_ms = t->updated_ms;
		emit(w, l, a->event, "start");
		emit_health(w, l, a);
	}
	l->on_caught_up(l);
}

static void announce_snapshot(struct watch *watch)
{
	struct remote_events *w = container_of(watch, struct remote_events, watch);
	struct ordered_map_iter it = ordered_map_begin(&watch->tasks);

	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;)
		announce_task(w, t);
	if (w->has_begun)
		return;
	w->has_begun = true;
	sw_list_each (l, &w->listeners)
		catch_up(w, sw_list_entry(l, struct remote_listener, link));
}

/* ---- the watch ---- */

/* A snapshot's tasks may come before their revisions, so they are announced at its end. */
static void watch_on_change(struct watch *watch, Pb__Kind kind, const void *old, const void *new)
{
	struct remote_events *w = container_of(watch, struct remote_events, watch);

	if (kind == PB__KIND__KIND_TASK && new == NULL)
		announce_removal(w, old);
	else if (kind == PB__KIND__KIND_TASK && watch->is_complete)
		announce_task(w, new);
}

static void watch_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	(void)s;
	watch_apply(&((struct remote_events *)arg)->watch, (const Pb__WatchEvent *)m);
}

static void watch_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct remote_events *w = arg;

	(void)s;
	(void)status;
	w->stream = NULL;
	watch_begin_stream(&w->watch);
	sw_timer_set(&w->retry_timer, RETRY_MS);
}

static void open_watch(struct sw_timer *retry_timer)
{
	static const struct rpc_stream_ops ops = {.on_message = watch_on_message,
						  .on_end = watch_on_end};
	struct remote_events *w = container_of(retry_timer, struct remote_events, retry_timer);
	Pb__Kind kinds[] = {PB__KIND__KIND_SERVICE, PB__KIND__KIND_REVISION, PB__KIND__KIND_TASK};
	Pb__WatchRequest request = PB__WATCH_REQUEST__INIT;

	request.kinds = kinds;
	request.n_kinds = SW_COUNT(kinds);
	request.snapshot = request.port_ranges = true;
	w->stream = rpc_call(w->dockerd->manager, &cli_methods[METHOD_Watch], 0, &ops, w);
	(void)!rpc_stream_send(w->stream, &request.base);
	rpc_stream_half_close(w->stream);
}

void remote_events_listen(struct dockerd *d, uint64_t own_node_id, struct remote_listener *l)
{
	struct remote_events *w = d->remote_events;

	if (w == NULL) {
		d->remote_events = w = sw_new(struct remote_events);
		w->dockerd = d;
		w->watch =
			(struct watch){.on_change = watch_on_change, .on_tick = announce_snapshot};
		w->own_node_id = own_node_id;
		sw_list_init(&w->listeners);
		sw_timer_init(&w->retry_timer, d->loop, &w->refcount, open_watch);
		open_watch(&w->retry_timer);
	}
	sw_list_append(&w->listeners, &l->link);
	if (w->has_begun)
		catch_up(w, l);
}

static void remote_events_free(struct sw_refcount *refcount)
{
	free(container_of(refcount, struct remote_events, refcount));
}

void remote_events_unlisten(struct dockerd *d, struct remote_listener *l)
{
	struct remote_events *w = d->remote_events;
	struct ordered_map_iter it = ordered_map_begin(&w->announced);

	sw_list_remove(&l->link);
	if (!sw_list_is_empty(&w->listeners))
		return;
	d->remote_events = NULL;
	if (w->stream != NULL) {
		rpc_stream_set_ops(w->stream, NULL, NULL);
		rpc_stream_cancel(w->stream);
	}
	watch_fini(&w->watch);
	for (struct announced *a; (a = ordered_map_next(&it)) != NULL;) {
		msg_free(&a->event->base);
		free(a);
	}
	ordered_map_fini(&w->announced);
	sw_timer_close(&w->retry_timer);
	sw_refcount_call_when_zero(&w->refcount, remote_events_free);
}
