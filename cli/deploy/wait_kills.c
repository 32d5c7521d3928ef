#include "cli/deploy/wait_kills.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/container/grace_period.h"

enum { READ_TIMEOUT_MS = 10000, SERVICES_MAX = 10 };

static void report(struct waiting *waiting, uint64_t service_id, const char *name, const char *what)
{
	if (!waiting_is_news(waiting, sw_id_format(service_id).text))
		return;
	if (waiting->n_killed_services < SERVICES_MAX)
		reporter_warn(waiting->out,
			      "%s was %s, so it may have lost work. If it needs longer to stop, "
			      "raise its stop_grace_period. If it ignores the signal, set "
			      "\"init: true\"",
			      name, what);
	else if (waiting->n_killed_services == SERVICES_MAX)
		reporter_warn(waiting->out, "more containers were killed like that: see "
					    "\"swarmctl events --since 10m\"");
	waiting->n_killed_services++;
}

void kills_report_task(struct waiting *waiting, const char *service, const Pb__Task *t)
{
	sw_autofree char *name =
		t->slot != 0 ? sw_asprintf("%s.%u", service, t->slot) : sw_strdup(service);
	sw_autofree char *what = grace_describe_kill(t->killed_after_ms);

	report(waiting, t->service_id, name, what);
}

/* The record is of the last exit, which for a task that has ended is the one that ended it. */
static bool was_killed_by_command(const struct wait_scope *scope, const Pb__Task *t)
{
	return t->killed_after_ms != 0 && task_has_ended(t) &&
	       t->state_ms >= scope->terms.command_start_ms && !t->stopped;
}

void kills_report_wait(struct waiting *waiting, const struct wait_scope *scope, uint64_t stack_id)
{
	struct ordered_map_iter it = ordered_map_begin(&scope->watch->tasks);

	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;) {
		const Pb__Service *s = watch_service(scope->watch, t->service_id);

		if (s != NULL && wait_scope_includes(scope, s) && was_killed_by_command(scope, t))
			kills_report_task(waiting, s->spec->name, t);
	}
	if (waiting->removes_tasks && scope->watch->is_complete)
		kills_report_removed(waiting, stack_id, scope->service_id);
}

static void snapshot_on_tick(struct watch *w)
{
	w->is_over = true;
}

void kills_report_removed(struct waiting *waiting, uint64_t stack_id, uint64_t service_id)
{
	/* A request without a kind would be for all of them. This one has at most one object. */
	Pb__Kind kind = stack_id != 0 ? PB__KIND__KIND_STACK : PB__KIND__KIND_SERVICE;
	Pb__WatchRequest request = PB__WATCH_REQUEST__INIT;
	sw_auto(watch) struct watch w = {.on_tick = snapshot_on_tick,
					 .deadline_ms = sw_mono_ms() + READ_TIMEOUT_MS};
	struct sw_error err;

	request.kinds = &kind;
	request.n_kinds = 1;
	request.stack_id = stack_id;
	request.service_id = service_id;
	request.snapshot = true;
	/* The request's way costs the first moment of the command, when no grace period has ended. */
	request.kills_ago_ms = sw_mono_ms() - waiting->began_ms + 1;
	/* The change itself has been made, so this is no reason for the command to fail. */
	if (watch_run(&w, waiting->client, &request, &err) != 0) {
		waiting_warn(waiting, "can't tell whether a container had to be killed: %s",
			     err.msg);
		return;
	}
	int64_t began_ms =
		sw_wall_ms() + w.clock_offset_ms - (int64_t)(sw_mono_ms() - waiting->began_ms);
	struct ordered_map_iter it = ordered_map_begin(&w.events);

	for (const Pb__Event *e; (e = ordered_map_next(&it)) != NULL;)
		if (e->created_ms >= began_ms)
			report(waiting, e->service_id, e->name, e->message);
}
