/*
 * Waits for services to converge, or for a service or stack to be removed, and shows the progress.
 */
#include "cli/deploy/wait.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/ordered_map.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/client/dialect.h"
#include "cli/client/link.h"
#include "cli/deploy/wait_departures.h"
#include "cli/deploy/wait_diagnoses.h"
#include "cli/deploy/wait_http.h"
#include "cli/deploy/wait_kills.h"
#include "cli/deploy/wait_owners.h"
#include "cli/deploy/wait_report.h"
#include "cli/deploy/wait_routes.h"
#include "cli/deploy/wait_scope.h"
#include "cli/deploy/wait_scripts.h"
#include "cli/output/aftermath.h"
#include "cli/output/ansi.h"
#include "cli/output/board.h"
#include "cli/output/guard.h"
#include "cli/output/human.h"
#include "proto/condition/texts.h"
#include "proto/msg.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <unistd.h>

enum {
	TABLE_MIN_LINES = 5,       /* no footer leaves the table fewer lines than this */
	ADVICE_PATIENCE_MS = 5000, /* longer than a node takes to report its data */
};

#define WATCHING_TEXT "Watching for early failures. Ctrl-C only ends this wait.\n"

/* The state of a command that waits for services to converge. */
struct waiter {
	struct waiting *waiting;
	struct reporter *out;
	uint64_t began_ms;
	struct watch watch;
	struct wait_scope scope;
	bool needs_redraw;
	bool may_have_diagnosis;   /* a task with one has changed since the last tick */
	bool may_miss_kill;        /* a task that may have been killed is gone from the watch */
	uint64_t advised_since_ms; /* since when a task has been asking for a command, or 0 */
	bool is_deploy;            /* of new specs: no rollback, and no change of data or places */
	bool succeeds_without_lost_data; /* it has done its part, and was not the cause of that loss */
	bool stdout_is_terminal, quiet;
	bool shows_only_own; /* the command is about some services, and not about their stack */
	bool has_explained_watching; /* the output, if it is not a terminal, has WATCHING_TEXT */
	char *last_printed;          /* the progress table as it was last printed */
	struct sw_buf all_printed;   /* off a terminal, every line so far */
	unsigned n_link_notices;     /* when the table was last drawn */
};

/*
 * A new task without a health check counts as ready once it has stayed up for the monitor period
 * (--update-monitor). The environment variable SWARM_MONITOR overrides that period, for scripts and
 * tests that deploy often. If the variable is unset, *ret_ms is -1, or 0 for docker-compose.
 */
static int read_monitor_override(int64_t *ret_ms, struct sw_error *err)
{
	const char *text = getenv("SWARM_MONITOR");
	int64_t ns;

	*ret_ms = dialect()->start_is_enough ? 0 : -1;
	if (sw_is_empty(text))
		return 0;
	if (!unit_parse_duration(text, &ns) || ns < 0)
		return sw_fail(err, SW_EINVAL, "SWARM_MONITOR=%s: expected a duration, such as 5s",
			       text);
	*ret_ms = ns / 1000000;
	return 0;
}

/* ---- the progress table, or "board" (cli/output/board.h) ---- */

struct state_text {
	char text[80];
};

/* The row may point into `buffer`, whose text stays empty unless the service is on trial. */
static struct board_row progress_row(const struct waiter *w, const Pb__Service *s,
				     struct state_text *buffer)
{
	struct progress p = wait_scope_judge(&w->scope, s);
	struct board_row row = {.name = s->spec->name,
				.running = p.n_reached,
				.desired = p.n_wanted,
				.state = condition_label(&p.condition),
				.reason = "",
				.converged = p.condition.has_converged};
	char period[40];

	/* A check that has retries left is how most programs start. */
	if (p.problem_task != NULL && !row.converged &&
	    (!w->out->remarks.are_held || w->stdout_is_terminal ||
	     p.problem_task->reason != PB__TASK_REASON__REASON_HEALTH_CHECK))
		row.reason = p.problem_task->message;
	if (row.converged && w->stdout_is_terminal && wait_scope_awaits_stop(&w->scope, s))
		row.reason = "an old task has yet to stop";
	if (p.trial_state != NULL) {
		unit_format_duration(p.trial_ms * 1000000, period);
		snprintf(buffer->text, sizeof buffer->text, "%s; watching it for %s", p.trial_state,
			 period);
		row.state = buffer->text;
	}
	return row;
}

static int compare_by_name(const void *pa, const void *pb)
{
	const struct board_row *a = pa, *b = pb;

	return human_compare_names(a->name, b->name);
}

/*
 * Replaces the previous table, which is just above the cursor. The terminal may have been resized
 * in the meantime.
 */
static void redraw_in_place(struct waiter *w, const struct board_row *rows, size_t n,
			    bool is_watching)
{
	struct winsize size = {0};
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(1 << 20);

	if (ioctl(w->out->out_fd, TIOCGWINSZ, &size) != 0 || size.ws_col == 0 || size.ws_row == 0)
		size = (struct winsize){.ws_col = 80, .ws_row = 24};
	/* Leave the terminal's last line free for the cursor. */
	unsigned height = size.ws_row - 1u,
		 footer_height = board_count_lines(WATCHING_TEXT, size.ws_col);
	bool has_footer = is_watching && height >= footer_height + MIN(n + 1, TABLE_MIN_LINES);

	board_format_table(&b, rows, n, size.ws_col, has_footer ? height - footer_height : height,
			   ansi_has_color(w->out->out_fd));
	if (has_footer)
		sw_buf_add_str(&b, WATCHING_TEXT);
	/* What was said about the link stands below the last table, and must stay. */
	if (w->n_link_notices != link_count_notices())
		free(take_ptr(&w->last_printed));
	w->n_link_notices = link_count_notices();
	if (w->last_printed != NULL && is_watching && sw_streq(w->last_printed, sw_buf_str(&b)))
		return;
	if (w->last_printed != NULL) { /* move the cursor up, and erase everything below it */
		sw_autofree char *erase =
			sw_asprintf(ANSI_UP_FORMAT ANSI_ERASE_BELOW,
				    board_count_lines(w->last_printed, size.ws_col));

		guard_put_raw(w->out->out, erase);
	}
	guard_put_raw(w->out->out, sw_buf_str(&b));
	free(w->last_printed);
	w->last_printed = sw_strdup(sw_buf_str(&b));
}

static void print_changes(struct waiter *w, const struct board_row *rows, size_t n,
			  bool is_watching)
{
	sw_auto(sw_buf) struct sw_buf current = SW_BUF_INIT(1 << 20),
				      changes = SW_BUF_INIT(1 << 20);

	board_format_plain(&current, rows, n);
	/* A crash loop goes through the same states again and again. Only the outcome is repeated. */
	board_append_changed_lines(
		&changes, w->watch.is_over ? w->last_printed ?: "" : sw_buf_str(&w->all_printed),
		sw_buf_str(&current));
	sw_buf_add_str(&w->all_printed, sw_buf_str(&changes));
	fputs(sw_buf_str(&changes), w->out->out);
	if (is_watching && !w->has_explained_watching)
		fputs(WATCHING_TEXT, w->out->out);
	w->has_explained_watching |= is_watching;
	free(w->last_printed);
	w->last_printed = sw_strdup(sw_buf_str(&current));
}

static void show_progress(struct waiter *w)
{
	struct ordered_map_iter it = ordered_map_begin(&w->watch.services);
	sw_autofree struct board_row *rows = NULL;
	sw_autofree struct state_text *texts = NULL;
	bool is_watching = false;
	size_t n = 0;

	if (w->quiet || !w->needs_redraw || w->scope.overtaken != NULL)
		return;
	rows = sw_new_n(struct board_row, ordered_map_count(&w->watch.services) + 1);
	texts = sw_new_n(struct state_text, ordered_map_count(&w->watch.services) + 1);
	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL;) {
		if ((s->one_off || w->shows_only_own) && !wait_scope_includes(&w->scope, s))
			continue;
		rows[n] = progress_row(w, s, &texts[n]);
		if (rows[n].converged && reporter_omits_service(w->out, s->spec->name))
			continue;
		is_watching |= *texts[n++].text != 0;
	}
	w->needs_redraw = is_watching; /* no event tells of the end of a first start's period */
	if (n > 1)
		qsort(rows, n, sizeof *rows, compare_by_name);
	if (w->stdout_is_terminal)
		redraw_in_place(w, rows, n, is_watching);
	else
		print_changes(w, rows, n, is_watching);
	fflush(w->out->out);
}

/* ---- the watch ---- */

/*
 * A task that advises a command about its data waits for the operator, and not for time. Only a deploy
 * gives that data's node the time to return.
 */
static void give_up_on_advice(struct waiter *w)
{
	const Pb__Service *s = watch_service(&w->watch, w->scope.pending_id);
	const Pb__Task *t = wait_scope_find_data_wait(&w->scope, s);
	bool is_lost = t != NULL && wait_is_for_lost_data(t->message);
	uint64_t now_ms = sw_mono_ms();

	if (t == NULL || (w->is_deploy && !is_lost)) {
		w->advised_since_ms = 0;
		return;
	}
	w->advised_since_ms = w->advised_since_ms ?: now_ms;
	if (now_ms - w->advised_since_ms <= ADVICE_PATIENCE_MS)
		return;
	if (is_lost && w->succeeds_without_lost_data) {
		w->scope.excuses_lost_data = true;
		w->advised_since_ms = 0;
	} else {
		w->scope.undecided_id = t->service_id;
		w->watch.deadline_ms = now_ms;
	}
}

/* Judges every service. Time alone can finish one, when its monitor period ends. */
static void waiter_on_tick(struct watch *watch)
{
	struct waiter *w = container_of(watch, struct waiter, watch);
	bool is_first = w->scope.terms.watch_start_ms == 0;

	watch->is_over = wait_scope_look(&w->scope, w->began_ms);
	w->needs_redraw |= watch->is_over;
	give_up_on_advice(w);
	/* A warning stands below the last table, and must stay. */
	if (w->may_have_diagnosis && !watch->is_over &&
	    wait_diagnoses_warn(w->waiting, &w->scope) && w->stdout_is_terminal)
		free(take_ptr(&w->last_printed));
	w->may_have_diagnosis = false;
	/* The first table waits for a tick, because most of its rows are about to change. */
	if (watch->is_over || !is_first)
		show_progress(w);
}

/* A task can end and be removed in one change. */
static bool may_have_been_killed(const Pb__Task *t)
{
	return t->killed_after_ms != 0 || (task_has_run(t) && !task_has_ended(t));
}

/* The wait can't end while one service is unfinished, so a change need not cost a look at all. */
static void waiter_on_change(struct watch *watch, Pb__Kind kind, const void *old, const void *new)
{
	struct waiter *w = container_of(watch, struct waiter, watch);
	const void *object = new != NULL ? new : old;
	uint64_t id = kind == PB__KIND__KIND_TASK ? ((const Pb__Task *)object)->service_id
						  : ((const Pb__Service *)object)->id;

	w->needs_redraw = true;
	if (kind == PB__KIND__KIND_TASK && new != NULL)
		w->may_have_diagnosis |= ((const Pb__Task *)new)->n_diagnoses > 0;
	if (kind == PB__KIND__KIND_TASK && new == NULL)
		w->may_miss_kill |= may_have_been_killed(old);
	/* The removal of a service comes to light just before a snapshot is complete. */
	if (!watch->is_complete && (new != NULL || kind == PB__KIND__KIND_TASK))
		return;
	w->scope.now_ms = sw_wall_ms() + watch->clock_offset_ms;
	/* The rollbacks of its program's other services may come next, so a tick ends that wait. */
	bool is_pending =
		wait_scope_is_pending(&w->scope, id) ||
		(kind == PB__KIND__KIND_SERVICE &&
		 new != NULL &&service_joint_update(new) != NULL &&service_update_is_paused(new));

	watch->is_over = w->scope.overtaken != NULL;
	if (is_pending || id != w->scope.pending_id || watch->is_over || !watch->is_complete)
		return;
	for (struct ordered_map_iter it =
		     ordered_map_seek(&watch->services, ordered_map_id_key(id));
	     ordered_map_next(&it) != NULL;) {
		w->scope.pending_id = it.key.first;
		if (wait_scope_is_pending(&w->scope, w->scope.pending_id))
			return;
	}
	waiter_on_tick(watch);
}

int wait_run_watch(struct waiting *waiting, struct watch *w, const Pb__WatchRequest *request,
		   uint64_t timeout_ms, struct sw_error *err)
{
	/* A command may wait for several objects in turn. One Ctrl-C ends all of those waits. */
	if (*waiting->out->exit_status == EXIT_INTERRUPTED)
		return 0;
	w->deadline_ms = sw_mono_ms() + (waiting->timeout_ms ?: timeout_ms);
	int rc = watch_run(w, waiting->client, request, err);

	if (rc == 0 && w->was_interrupted)
		*waiting->out->exit_status = EXIT_INTERRUPTED;
	return rc;
}

int wait_conclude(struct waiting *waiting, const struct wait_scope *scope, uint64_t stack_id,
		  bool prints_addresses, struct sw_error *err)
{
	struct ordered_map_iter it = ordered_map_begin(&scope->watch->services);
	sw_automsg Pb__HttpListReply *routes = NULL;

	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL;)
		waiting->has_running_tasks |= wait_scope_includes(scope, s) &&
					      wait_scope_judge(scope, s).condition.n_live > 0;
	aftermath_warn_about_tasks(waiting, scope->watch);
	kills_report_wait(waiting, scope, stack_id);
	if (scope->overtaken != NULL)
		return sw_fail(err, SW_EPRECOND, "%s", scope->overtaken);
	const Pb__Service *half_set_up = scripts_report_failures(waiting->out, scope);

	if (wait_report(waiting->out, scope, err) != 0) {
		wait_diagnoses_explain_failure(waiting, scope);
		if (scope->has_replaced_data)
			owners_explain_failure(waiting, scope);
		return routes_explain_failure(waiting, scope, stack_id, err);
	}
	(void)wait_diagnoses_warn(waiting, scope);
	if (half_set_up != NULL)
		return sw_fail(err, SW_EPRECOND,
			       "%s runs, but its init scripts did not complete; run: swarmctl "
			       "service logs %s",
			       half_set_up->spec->name, half_set_up->spec->name);
	if (routes_await(waiting, scope, stack_id, &routes, err) != 0 ||
	    aftermath_report(waiting, scope->watch, stack_id, scope->service_id,
			     scope->terms.command_start_ms, prints_addresses, err) != 0)
		return err->code;
	if (routes != NULL && !scope->terms.start_is_enough)
		http_report_routes(waiting, &scope->watch->services, routes);
	return 0;
}

static int wait_for_services(struct waiting *waiting, uint64_t stack_id, uint64_t service_id,
			     bool rollback_requested, bool is_up, struct sw_error *err)
{
	const Pb__WatchRequest request = watch_make_request(stack_id, service_id);
	struct waiter w = {
		.waiting = waiting,
		.out = waiting->out,
		.began_ms = waiting->began_ms,
		.watch = {.on_change = waiter_on_change, .on_tick = waiter_on_tick},
		/* A stack's rollback deploys an old spec, so each service gets an ordinary update. */
		.scope = {.watch = &w.watch,
			  .terms = {.wants_rollback = rollback_requested && stack_id == 0,
				    .is_of_stack = stack_id != 0 && !waiting->is_outside_releases,
				    .start_is_enough = is_up && dialect()->start_is_enough,
				    .fails_on_unhealthy = dialect()->fails_on_unhealthy},
			  .excuses_jobs = rollback_requested && stack_id != 0,
			  .offers_undo = waiting->data_change != NULL
						 ? waiting->data_change->n_backups > 0
						 : waiting->first_bad_change != 0,
			  .is_rehearsal = waiting->is_rehearsal,
			  .has_replaced_data = waiting->has_replaced_data,
			  .keeps_specs = waiting->keeps_specs,
			  .awaits_moves = waiting->moves_tasks,
			  .service_id = service_id,
			  .names = waiting->deployed_services},
		.is_deploy =
			!waiting->keeps_specs && !waiting->has_replaced_data && !rollback_requested,
		.succeeds_without_lost_data =
			waiting->has_replaced_data || waiting->excuses_lost_data,
		.all_printed = SW_BUF_INIT(64 << 20),
		.shows_only_own = waiting->is_outside_releases,
		.stdout_is_terminal = isatty(waiting->out->out_fd) == 1,
		.quiet = waiting->out->is_quiet || dialect()->has_compose_streams};
	int rc = read_monitor_override(&w.scope.terms.monitor_ms, err)
			 ?: wait_run_watch(waiting, &w.watch, &request, WAIT_DEFAULT_TIMEOUT_MS,
					   err);

	waiting->removes_tasks |= w.may_miss_kill;
	if (rc == 0 && w.watch.was_interrupted && !waiting->is_rehearsal)
		fprintf(waiting->out->err, "Interrupted. The change continues in the background; "
					   "check its progress with: swarmctl service ls\n");
	else if (rc == 0 && !w.watch.was_interrupted)
		rc = wait_conclude(waiting, &w.scope, stack_id, is_up && !w.quiet, err);
	wait_scope_fini(&w.scope);
	watch_fini(&w.watch);
	free(w.last_printed);
	sw_buf_fini(&w.all_printed);
	return rc;
}

int wait_until_converged(struct waiting *waiting, uint64_t stack_id, uint64_t service_id,
			 bool rollback_requested, struct sw_error *err)
{
	return wait_for_services(waiting, stack_id, service_id, rollback_requested,
				 /* is_up */ false, err);
}

int wait_until_up(struct waiting *waiting, uint64_t stack_id, struct sw_error *err)
{
	return wait_for_services(waiting, stack_id, 0 /* all services */,
				 /* rollback_requested */ false,
				 /* is_up */ true, err);
}

/* ---- removals ---- */

struct removal {
	struct watch watch;
	const struct ordered_map *objects;
	uint64_t id;
};

static void removal_on_tick(struct watch *w)
{
	const struct removal *r = container_of(w, struct removal, watch);

	w->is_over = w->is_complete && !ordered_map_has(r->objects, ordered_map_id_key(r->id));
}

static void removal_on_change(struct watch *w, Pb__Kind kind, const void *old, const void *new)
{
	(void)kind, (void)old, (void)new;
	removal_on_tick(w);
}

int wait_until_removed(struct waiting *waiting, Pb__Kind kind, uint64_t id, const char *name,
		       struct sw_error *err)
{
	bool is_stack = kind == PB__KIND__KIND_STACK;
	Pb__WatchRequest request = PB__WATCH_REQUEST__INIT;
	struct removal r = {.watch = {.on_change = removal_on_change, .on_tick = removal_on_tick},
			    .objects = is_stack ? &r.watch.stacks : &r.watch.services,
			    .id = id};
	int rc;

	request.kinds = &kind;
	request.n_kinds = 1;
	request.snapshot = true;
	request.stack_id = is_stack ? id : 0;
	request.service_id = is_stack ? 0 : id;
	rc = wait_run_watch(waiting, &r.watch, &request, WAIT_DEFAULT_TIMEOUT_MS, err);
	if (rc == 0 && r.watch.has_timed_out)
		rc = sw_fail(err, SW_ETIMEOUT, "%s is still being removed", name);
	if (rc == 0 && r.watch.is_over) {
		kills_report_removed(waiting, request.stack_id, request.service_id);
		rc = departures_wait(waiting, id, name, err);
	}
	watch_fini(&r.watch);
	return rc;
}
