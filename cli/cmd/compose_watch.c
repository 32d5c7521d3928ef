#include "cli/cmd/compose_watch.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/container.h"
#include "proto/msg.h"

enum { RECONNECT_MS = 60 * 1000 };

static void emit_if(bool has_happened, struct compose_watch *w, const struct compose_container *c,
		    const char *action)
{
	if (has_happened && !w->watch.is_over)
		w->watch.is_over = !w->on_event(w, c, action);
}

/* A container may exit and start again between two reports, which only `restarts` then shows. */
static void compare(struct compose_watch *w, const Pb__Service *s, const Pb__Task *old,
		    const Pb__Task *new)
{
	sw_auto(compose_container) struct compose_container before = {0},
							    now = compose_container_of(s, new);
	bool was_running, is_running = now.state == CONTAINER_IS_RUNNING, has_exited;

	if (old != NULL)
		before = compose_container_of(s, old);
	was_running = before.state == CONTAINER_IS_RUNNING;
	has_exited = new->restarts > (old != NULL ? old->restarts : 0) ||
		     (now.state > CONTAINER_IS_RUNNING && before.state <= CONTAINER_IS_RUNNING) ||
		     (old != NULL && !task_has_ended(old) && task_has_ended(new) &&
		      new->state != PB__TASK_STATE__TASK_SHUTDOWN);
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

static void watch_on_change(struct watch *watch, Pb__Kind kind, const void *old, const void *new)
{
	struct compose_watch *w = container_of(watch, struct compose_watch, watch);

	if (kind != PB__KIND__KIND_TASK)
		return;
	const Pb__Task *t = new != NULL ? new : old;
	const Pb__Service *s = watch_service(watch, t->service_id);

	if (s == NULL || s->spec == NULL ||
	    !sw_streq(msg_kv_get(s->spec->labels, s->spec->n_labels, STACK_LABEL) ?: "",
		      w->project))
		return;
	if (new != NULL) {
		compare(w, s, old, new);
		return;
	}
	sw_auto(compose_container) struct compose_container c = compose_container_of(s, t);

	emit_if(c.state == CONTAINER_IS_RUNNING, w, &c, "die");
	emit_if(true, w, &c, "destroy");
}

void compose_watch_begin(struct compose_watch *w, struct cli *cli, const struct compose_view *v)
{
	w->cli = cli;
	w->project = v->name;
	w->watch = (struct watch){.on_change = watch_on_change, .outage_max_ms = RECONNECT_MS};
	for (size_t i = 0; i < v->services.n_items; i++)
		watch_preload(&w->watch, PB__KIND__KIND_SERVICE,
			      ((const Pb__Service *)v->services.items[i])->id,
			      msg_clone(v->services.items[i]));
	for (size_t i = 0; i < v->tasks.n_items; i++)
		watch_preload(&w->watch, PB__KIND__KIND_TASK,
			      ((const Pb__Task *)v->tasks.items[i])->id,
			      msg_clone(v->tasks.items[i]));
}

int compose_watch_run(struct compose_watch *w, uint64_t stack_id, struct sw_error *err)
{
	const Pb__WatchRequest request = watch_make_request(stack_id, 0 /* all services */);
	int64_t left_ms = w->until_ms - sw_wall_ms();
	int rc;

	if (w->until_ms != 0)
		w->watch.deadline_ms = sw_mono_ms() + (left_ms > 0 ? (uint64_t)left_ms : 0);
	w->watch.is_over = false;
	rc = watch_run(&w->watch, w->cli->client, &request, err);
	if (w->watch.was_interrupted)
		w->cli->exit_status = EXIT_INTERRUPTED;
	return rc;
}

void compose_watch_fini(struct compose_watch *w)
{
	watch_fini(&w->watch);
}
