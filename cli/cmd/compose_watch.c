#include "cli/cmd/compose_watch.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/container.h"
#include "proto/msg.h"

enum { TICK_MS = 200, RECONNECT_MS = 60 * 1000 };

static void keep(struct ordered_map *objects, uint64_t id, void *owned_object)
{
	msg_free(ordered_map_set(objects, ordered_map_id_key(id), owned_object));
}

void compose_watch_begin(struct compose_watch *w, struct cli *cli, const struct compose_view *v)
{
	w->cli = cli;
	w->project = v->name;
	for (size_t i = 0; i < v->services.n_items; i++)
		keep(&w->services, ((const Pb__Service *)v->services.items[i])->id,
		     msg_clone(v->services.items[i]));
	for (size_t i = 0; i < v->tasks.n_items; i++)
		keep(&w->tasks, ((const Pb__Task *)v->tasks.items[i])->id,
		     msg_clone(v->tasks.items[i]));
}

static void emit_if(bool has_happened, struct compose_watch *w, const struct compose_container *c,
		    const char *action)
{
	if (has_happened && !w->is_over)
		w->is_over = !w->on_event(w, c, action);
}

/* A container may exit and start again between two reports, which only `restarts` then shows. */
static void compare(struct compose_watch *w, const Pb__Service *s, const Pb__Task *old,
		    const Pb__Task *new)
{
	sw_auto(compose_container) struct compose_container before = {0},
							    now = compose_container_of(s, new);
	bool was_running, is_running = now.state == COMPOSE_RUNNING, has_exited;

	if (old != NULL)
		before = compose_container_of(s, old);
	was_running = before.state == COMPOSE_RUNNING;
	has_exited = new->restarts > (old != NULL ? old->restarts : 0) ||
		     (now.state > COMPOSE_RUNNING && before.state <= COMPOSE_RUNNING);
	emit_if(old == NULL, w, &now, "create");
	emit_if(has_exited && !was_running && (new->running_ms != 0 || new->restarts > 0), w, &now,
		"start");
	emit_if(has_exited, w, &now, "die");
	emit_if(is_running && (has_exited || !was_running), w, &now, "start");
	if (!is_running || (old != NULL && old->health == new->health))
		return;
	emit_if(new->health == PB__TASK_HEALTH__HEALTH_HEALTHY, w, &now, "health_status: healthy");
	emit_if(new->health == PB__TASK_HEALTH__HEALTH_UNHEALTHY, w, &now,
		"health_status: unhealthy");
}

static void note_service(struct compose_watch *w, const Pb__WatchEvent *e)
{
	sw_automsg Pb__Service *s =
		msg_unpack(&pb__service__descriptor, e->object.data, e->object.len);

	/* A removed service stays known, because its tasks may be removed after it. */
	if (s != NULL && s->spec != NULL &&
	    sw_streq(msg_kv_get(s->spec->labels, s->spec->n_labels, STACK_LABEL) ?: "", w->project))
		keep(&w->services, e->id, take_ptr(&s));
}

static void note_task(struct compose_watch *w, const Pb__WatchEvent *e)
{
	sw_automsg Pb__Task *old = ordered_map_remove(&w->tasks, ordered_map_id_key(e->id)),
			    *new = NULL;
	const Pb__Service *s;

	if (e->action == PB__WATCH_EVENT__ACTION__PUT)
		new = msg_unpack(&pb__task__descriptor, e->object.data, e->object.len);
	if (new == NULL && old == NULL)
		return;
	s = ordered_map_get(&w->services, ordered_map_id_key((new ?: old)->service_id));
	if (s != NULL && new != NULL) {
		compare(w, s, old, new);
		keep(&w->tasks, e->id, take_ptr(&new));
	} else if (s != NULL) {
		sw_auto(compose_container) struct compose_container c =
			compose_container_of(s, old);

		emit_if(c.state == COMPOSE_RUNNING, w, &c, "die");
		emit_if(true, w, &c, "destroy");
	}
}

static void watch_on_tick(void *arg)
{
	struct compose_watch *w = arg;

	w->is_over |= w->until_ms != 0 && sw_wall_ms() > w->until_ms;
	if (w->is_over)
		client_cancel_call(w->cli->client);
}

static void watch_on_message(const ProtobufCMessage *m, void *arg)
{
	const Pb__WatchEvent *e = (const Pb__WatchEvent *)m;

	if (e->kind == PB__KIND__KIND_SERVICE && e->action == PB__WATCH_EVENT__ACTION__PUT)
		note_service(arg, e);
	else if (e->kind == PB__KIND__KIND_TASK)
		note_task(arg, e);
	watch_on_tick(arg);
}

static void watch_on_interrupt(void *arg)
{
	struct compose_watch *w = arg;

	w->cli->exit_status = EXIT_INTERRUPTED;
	w->is_over = true;
	watch_on_tick(w);
}

int compose_watch_run(struct compose_watch *w, uint64_t stack_id, struct sw_error *err)
{
	static const struct client_stream_ops ops = {.on_message = watch_on_message,
						     .on_tick = watch_on_tick,
						     .tick_ms = TICK_MS,
						     .on_interrupt = watch_on_interrupt};
	Pb__Kind kinds[] = {PB__KIND__KIND_SERVICE, PB__KIND__KIND_TASK};
	Pb__WatchRequest request = PB__WATCH_REQUEST__INIT;
	struct sw_backoff backoff = {.first_ms = 50, .max_ms = 1000};
	uint64_t deadline_ms = 0;

	request.kinds = kinds;
	request.n_kinds = SW_COUNT(kinds);
	request.stack_id = stack_id;
	request.snapshot = request.port_ranges = true;
	while (!w->is_over) {
		uint64_t began_ms = sw_mono_ms();
		int rc = client_call_streaming(w->cli->client, METHOD_Watch, &request.base, &ops, w,
					       err);

		/* A watch that lasted was in order, so the time for finding a manager starts anew. */
		if (deadline_ms == 0 || sw_mono_ms() - began_ms > RECONNECT_MS)
			deadline_ms = sw_mono_ms() + RECONNECT_MS;
		if (rc != 0 &&
		    ((!sw_code_is_retryable(rc) && rc != SW_EFULL && rc != SW_ECANCELED) ||
		     sw_mono_ms() > deadline_ms))
			return rc;
		if (!w->is_over)
			client_backoff_sleep(&backoff);
	}
	return 0;
}

static void free_objects(struct ordered_map *objects)
{
	struct ordered_map_iter it = ordered_map_begin(objects);

	for (ProtobufCMessage *m; (m = ordered_map_next(&it)) != NULL;)
		msg_free(m);
	ordered_map_fini(objects);
}

void compose_watch_fini(struct compose_watch *w)
{
	free_objects(&w->services);
	free_objects(&w->tasks);
}
