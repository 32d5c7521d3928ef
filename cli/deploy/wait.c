/*
 * Waits for services to converge, or for a service or stack to be removed, and shows the progress.
 */
#include "cli/deploy/wait.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/ordered_map.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/client/outcome.h"
#include "cli/deploy/wait_http.h"
#include "cli/deploy/wait_scope.h"
#include "cli/output/board.h"
#include "cli/output/human.h"
#include "cli/output/ports.h"
#include "cli/project/project.h"
#include "proto/container.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "proto/task_state.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <unistd.h>

enum {
	DEFAULT_TIMEOUT_MS = 10 * 60 * 1000,
	TICK_MS = 100,
	TABLE_MIN_LINES = 5, /* no footer leaves the table fewer lines than this */
	LOG_TAIL_LINES = 10,
	LOG_TIMEOUT_MS = 30000, /* for all tasks; the node of a failing task is often overloaded */
	LOG_TIMEOUT_MIN_MS = 1000,
};

#define WATCHING_TEXT "Watching for early failures. Ctrl-C only ends this wait.\n"

/*
 * The state of a command that is waiting. The command learns of changes through a watch, which is a
 * stream from a manager. A watch delivers a snapshot of the objects, followed by their changes.
 */
struct waiter {
	struct cli *cli;
	struct client *client;
	/*
	 * The object whose removal we are waiting for. `removal_id` is 0 if we are waiting for
	 * services to converge instead.
	 */
	Pb__Kind removal_kind;
	uint64_t removal_id;
	uint64_t deadline_ms;           /* on the monotonic clock */
	struct observed_state observed; /* the latest known services and tasks */
	struct wait_scope scope;
	int64_t clock_offset_ms; /* the managers' clock minus ours */
	bool still_exists;       /* the object being removed still exists */
	bool any_service_paused, any_service_rolled_back, any_service_failed;
	bool snapshot_complete; /* the whole snapshot has arrived */
	bool needs_redraw;
	bool done, timed_out, interrupted;
	bool stdout_is_terminal, quiet, is_for_stack;
	bool has_explained_watching; /* the output, if it is not a terminal, has WATCHING_TEXT */
	char *last_printed;          /* the progress table as it was last printed */
};

/*
 * A new task without a health check counts as ready once it has stayed up for the monitor period
 * (--update-monitor). The environment variable SWARM_MONITOR overrides that period, for scripts and
 * tests that deploy often. If the variable is unset, *ret_ms is -1.
 */
static int read_monitor_override(int64_t *ret_ms, struct sw_error *err)
{
	const char *text = getenv("SWARM_MONITOR");
	int64_t ns;

	*ret_ms = -1;
	if (sw_is_empty(text))
		return 0;
	if (!unit_parse_duration(text, &ns) || ns < 0)
		return sw_fail(err, SW_EINVAL, "SWARM_MONITOR=%s: expected a duration, such as 5s",
			       text);
	*ret_ms = ns / 1000000;
	return 0;
}

int wait_parse_timeout(const struct cli *cli, uint64_t *ret_ms, struct sw_error *err)
{
	const char *text = cli_option_value(cli, "timeout");
	uint32_t seconds;
	int64_t ns;

	if (cli_option_number(cli, "wait-timeout", INT32_MAX, &seconds, err) != 0)
		return err->code;
	if (seconds > 0)
		*ret_ms = seconds * UINT64_C(1000);
	if (text == NULL)
		return 0;
	if (!unit_parse_duration(text, &ns) || ns <= 0)
		return sw_fail(err, SW_EINVAL,
			       "--timeout: expected a duration such as 90s or 10m, not \"%s\"",
			       text);
	*ret_ms = unit_ns_to_ms(ns);
	return 0;
}

static void evaluate_services(struct waiter *w)
{
	if (!w->snapshot_complete || w->removal_id != 0)
		return;
	w->observed.now_ms = sw_wall_ms() + w->clock_offset_ms;
	wait_scope_update(&w->scope, &w->observed);

	struct ordered_map_iter it = ordered_map_begin(&w->observed.services);
	bool all_finished =
		ordered_map_count(&w->scope.known) + ordered_map_count(&w->observed.services) > 0;

	w->any_service_failed = w->any_service_paused = w->any_service_rolled_back = false;
	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL;) {
		if (!wait_scope_includes(&w->scope, s))
			continue;
		all_finished &= outcome_has_converged(&w->observed, s) ||
				outcome_has_failed(&w->observed, s);
		w->any_service_failed |= outcome_has_failed(&w->observed, s);
		w->any_service_paused |= service_update_is_paused(s);
		w->any_service_rolled_back |= outcome_was_rolled_back(&w->observed, s);
	}
	w->done = all_finished || w->scope.overtaken != NULL;
}

/* ---- the progress table, or "board" (cli/output/board.h) ---- */

struct state_text {
	char text[80];
};

/* Returns false unless the service has nothing left to do but to outlast its monitor period. */
static bool describe_watching(const struct waiter *w, const Pb__Service *s, struct state_text *ret)
{
	struct outcome_trial trial = outcome_find_trial(&w->observed, s);
	char period[40];

	if (trial.state == NULL)
		return false;
	unit_format_duration(trial.period_ms * 1000000, period);
	snprintf(ret->text, sizeof ret->text, "%s; watching it for %s", trial.state, period);
	return true;
}

static struct board_row progress_row(const struct waiter *w, const Pb__Service *s)
{
	struct outcome_tally tally = outcome_count_tasks(&w->observed, s);
	bool converged = outcome_has_converged(&w->observed, s);

	return (struct board_row){.name = s->spec->name,
				  .running = tally.n_running,
				  .desired = tally.n_desired,
				  .state = outcome_state_text(&w->observed, s),
				  .reason = tally.problem_task != NULL && !converged
						    ? tally.problem_task->message
						    : "",
				  .converged = converged};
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

	if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_col == 0 || size.ws_row == 0)
		size = (struct winsize){.ws_col = 80, .ws_row = 24};
	/* Leave the terminal's last line free for the cursor. */
	unsigned height = size.ws_row - 1u,
		 footer_height = board_count_lines(WATCHING_TEXT, size.ws_col);
	bool has_footer = is_watching && height >= footer_height + MIN(n + 1, TABLE_MIN_LINES);

	board_format_table(&b, rows, n, size.ws_col, has_footer ? height - footer_height : height);
	if (has_footer)
		sw_buf_add_str(&b, WATCHING_TEXT);
	if (w->last_printed != NULL && is_watching && sw_streq(w->last_printed, sw_buf_str(&b)))
		return;
	if (w->last_printed != NULL) /* move the cursor up, and erase everything below it */
		printf("\033[%uA\033[J", board_count_lines(w->last_printed, size.ws_col));
	fputs(sw_buf_str(&b), stdout);
	free(w->last_printed);
	w->last_printed = sw_strdup(sw_buf_str(&b));
}

static void print_changes(struct waiter *w, const struct board_row *rows, size_t n,
			  bool is_watching)
{
	sw_auto(sw_buf) struct sw_buf current = SW_BUF_INIT(1 << 20),
				      changes = SW_BUF_INIT(1 << 20);

	board_format_plain(&current, rows, n);
	board_append_changed_lines(&changes, w->last_printed != NULL ? w->last_printed : "",
				   sw_buf_str(&current));
	fputs(sw_buf_str(&changes), stdout);
	if (is_watching && !w->has_explained_watching)
		fputs(WATCHING_TEXT, stdout);
	w->has_explained_watching |= is_watching;
	free(w->last_printed);
	w->last_printed = sw_strdup(sw_buf_str(&current));
}

static void show_progress(struct waiter *w)
{
	struct ordered_map_iter it = ordered_map_begin(&w->observed.services);
	sw_autofree struct board_row *rows = NULL;
	sw_autofree struct state_text *texts = NULL;
	bool is_watching = false;
	size_t n = 0;

	if (w->quiet || !w->snapshot_complete || !w->needs_redraw || w->removal_id != 0 ||
	    w->scope.overtaken != NULL)
		return;
	rows = sw_new_n(struct board_row, ordered_map_count(&w->observed.services) + 1);
	texts = sw_new_n(struct state_text, ordered_map_count(&w->observed.services) + 1);
	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL; n++) {
		rows[n] = progress_row(w, s);
		if (describe_watching(w, s, &texts[n])) {
			rows[n].state = texts[n].text;
			is_watching = true;
		}
	}
	w->needs_redraw = is_watching; /* no event tells of the end of a first start's period */
	if (n > 1)
		qsort(rows, n, sizeof *rows, compare_by_name);
	if (w->stdout_is_terminal)
		redraw_in_place(w, rows, n, is_watching);
	else
		print_changes(w, rows, n, is_watching);
	fflush(stdout);
}

static void print_task_status(const Pb__Task *t, const Pb__Service *s)
{
	sw_autofree char *name = task_short_name(t, s);

	fprintf(stderr, "%s: %s: %s\n", name, task_state_name(t),
		t->message[0] != 0 ? t->message : "no reason given yet");
}

/* Lists each task that should be running but is not, and says why. */
static void print_why_not_converged(const struct waiter *w)
{
	struct ordered_map_iter it = ordered_map_begin(&w->observed.services);

	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL;) {
		struct outcome_tally tally = outcome_count_tasks(&w->observed, s);
		struct ordered_map_iter task_it = ordered_map_begin(&w->observed.tasks);

		if (s->blocked_reason[0] != 0)
			fprintf(stderr, "%s: %s\n", s->spec->name, s->blocked_reason);
		if (s->update != NULL && outcome_has_failed(&w->observed, s))
			fprintf(stderr, "%s: %s\n", s->spec->name, s->update->message);
		for (const Pb__Task *t; (t = ordered_map_next(&task_it)) != NULL;)
			if (t->service_id == s->id && t->desired <= PB__TASK_STATE__TASK_RUNNING &&
			    (t->restarting || t->state != PB__TASK_STATE__TASK_RUNNING) &&
			    !task_is_stopped(t) && t != tally.problem_task)
				print_task_status(t, s);
		if (tally.problem_task != NULL && !outcome_has_converged(&w->observed, s))
			print_task_status(tally.problem_task, s);
	}
}

struct log_tail {
	const char *task_name;
	bool heading_printed;
};

/*
 * Prints one line of a task's log. The heading is printed with the first line, so a task that has
 * no output gets no heading.
 */
static void print_log_line(const ProtobufCMessage *m, void *arg)
{
	const Pb__LogLine *line = (const Pb__LogLine *)m;
	struct log_tail *tail = arg;

	if (!tail->heading_printed)
		fprintf(stderr, "Last output of %s:\n", tail->task_name);
	tail->heading_printed = true;
	if (line->notice[0] != 0)
		fprintf(stderr, "    (%s)\n", line->notice);
	else
		fprintf(stderr, "    %.*s\n", (int)line->line.len, (const char *)line->line.data);
}

/* A rollback has stopped the task that caused it, and with that cleared its message. */
static const Pb__Task *find_rolled_back_task(const struct waiter *w, const Pb__Service *s)
{
	struct ordered_map_iter it = ordered_map_begin(&w->observed.tasks);
	const Pb__Task *found = NULL;

	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;) {
		if (t->service_id != s->id || t->revision_id == s->revision_id ||
		    t->created_ms < w->observed.command_start_ms)
			continue;
		if (t->restarts > 0 || t->state == PB__TASK_STATE__TASK_FAILED)
			return t;
		if (found == NULL || t->created_ms > found->created_ms)
			found = t;
	}
	return found;
}

/* Prints the last log lines of failing tasks, which usually explain why they exited. */
static void print_logs_of_failing_tasks(struct waiter *w)
{
	struct client_stream_ops ops = {.on_message = print_log_line};
	uint64_t deadline_ms = sw_mono_ms() + LOG_TIMEOUT_MS;
	struct ordered_map_iter it = ordered_map_begin(&w->observed.services);

	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL;) {
		const Pb__Task *t = outcome_find_crashing_task(&w->observed, s),
			       *problem_task = outcome_count_tasks(&w->observed, s).problem_task;
		Pb__LogsRequest req = PB__LOGS_REQUEST__INIT;
		sw_autofree char *task_name = NULL;
		uint64_t now_ms = sw_mono_ms();
		struct sw_id_text id;
		struct sw_error err;
		int rc;

		/* With a health check, a task can run and fail without ever counting as running. */
		if (problem_task != NULL &&
		    (problem_task->running_ms != 0 || problem_task->restarting ||
		     problem_task->state == PB__TASK_STATE__TASK_FAILED ||
		     task_is_left_unhealthy(problem_task)))
			t = problem_task;
		if (outcome_was_rolled_back(&w->observed, s) ||
		    (service_is_updating(s) && s->update->automatic))
			t = find_rolled_back_task(w, s) ?: t;
		if (t == NULL || (outcome_has_converged(&w->observed, s) &&
				  !outcome_has_failed(&w->observed, s)))
			continue;
		id = sw_id_format(t->id);
		req.ref = id.text;
		req.tail = LOG_TAIL_LINES;
		req.until_ms = task_failed_exit_ms(t);
		task_name = task_short_name(t, s);
		ops.timeout_ms = MAX(deadline_ms, now_ms + LOG_TIMEOUT_MIN_MS) - now_ms;
		rc = client_call_streaming(w->client, METHOD_ServiceLogs, &req.base, &ops,
					   &(struct log_tail){.task_name = task_name}, &err);
		if (rc != 0 && sw_code_is_retryable(rc))
			fprintf(stderr,
				"Can't read the output of %s (%s); try: swarmctl service logs %s\n",
				task_name, err.msg, s->spec->name);
	}
}

/* Says what runs after an update that has failed, and how to undo one that is paused. */
static void print_what_runs(const struct waiter *w, const Pb__Service *s)
{
	struct ordered_map_iter it = ordered_map_begin(&w->observed.tasks);
	const char *stack = msg_kv_get(s->spec->labels, s->spec->n_labels, STACK_LABEL);
	bool is_paused = s->update->state == PB__UPDATE_STATE__UPDATE_PAUSED;
	size_t n_old = 0, n_new = 0;

	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;) {
		if (t->service_id != s->id || t->state != PB__TASK_STATE__TASK_RUNNING ||
		    t->desired > PB__TASK_STATE__TASK_RUNNING || t->restarting)
			continue;
		/* A rollback has made the previous revision the current one. */
		if (t->created_ms >= w->observed.command_start_ms &&
		    (t->revision_id == s->revision_id) == is_paused)
			n_new++;
		else
			n_old++;
	}
	if (n_old + n_new == 0)
		fprintf(stderr, "%s is down: none of its tasks is running\n", s->spec->name);
	else
		fprintf(stderr,
			"%s now runs %zu task%s of the previous version, and %zu of the new\n",
			s->spec->name, n_old, n_old == 1 ? "" : "s", n_new);
	if (is_paused && w->is_for_stack && stack != NULL)
		fprintf(stderr, "To go back, run: swarmctl stack rollback %s\n", stack);
	else if (is_paused)
		fprintf(stderr, "To go back, run: swarmctl service rollback %s\n", s->spec->name);
}

static void print_failure(struct waiter *w)
{
	struct ordered_map_iter it = ordered_map_begin(&w->observed.services);

	print_why_not_converged(w);
	print_logs_of_failing_tasks(w);
	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL;)
		if (!service_is_job(s) && outcome_count_tasks(&w->observed, s).n_desired > 0 &&
		    (service_update_is_paused(s) || outcome_was_rolled_back(&w->observed, s)))
			print_what_runs(w, s);
}

static void warn_about_other_services(const struct waiter *w)
{
	struct ordered_map_iter it = ordered_map_begin(&w->observed.services);

	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL;)
		if (!s->removing && outcome_has_failed(&w->observed, s))
			fprintf(stderr,
				"%s has failed, but is not part of this deploy; to see why, run: "
				"swarmctl explain %s\n",
				s->spec->name, s->spec->name);
}

/* ---- the watch ---- */

static void apply_event(struct ordered_map *objects, const ProtobufCMessageDescriptor *descriptor,
			const Pb__WatchEvent *event)
{
	ProtobufCMessage *object = NULL;

	if (event->action == PB__WATCH_EVENT__ACTION__PUT)
		object = msg_unpack(descriptor, event->object.data, event->object.len);
	msg_free(object != NULL ? ordered_map_set(objects, ordered_map_id_key(event->id), object)
				: ordered_map_remove(objects, ordered_map_id_key(event->id)));
}

static void watch_on_snapshot_complete(struct waiter *w, int64_t manager_now_ms)
{
	w->snapshot_complete = true;
	w->clock_offset_ms = manager_now_ms - sw_wall_ms();
	if (w->observed.watch_start_ms != 0)
		return;
	w->observed.watch_start_ms = manager_now_ms;
	w->observed.command_start_ms = manager_now_ms - (int64_t)(sw_mono_ms() - w->cli->began_ms);
}

static void watch_on_event(const ProtobufCMessage *m, void *arg)
{
	struct waiter *w = arg;
	const Pb__WatchEvent *event = (const Pb__WatchEvent *)m;

	w->needs_redraw = true;
	if (event->action == PB__WATCH_EVENT__ACTION__SYNC)
		watch_on_snapshot_complete(w, event->time_ms);
	else if (event->kind == PB__KIND__KIND_SERVICE)
		apply_event(&w->observed.services, &pb__service__descriptor, event);
	else if (event->kind == PB__KIND__KIND_TASK)
		apply_event(&w->observed.tasks, &pb__task__descriptor, event);
	if (w->removal_id != 0 && event->id == w->removal_id && event->kind == w->removal_kind) {
		w->still_exists = event->action == PB__WATCH_EVENT__ACTION__PUT;
		w->done = !w->still_exists;
	}
	if (w->removal_id != 0 && w->snapshot_complete && !w->still_exists)
		w->done = true;
	evaluate_services(w);
	if (w->done) {
		show_progress(w);
		client_cancel_call(w->client);
	}
}

static void watch_on_tick(void *arg)
{
	struct waiter *w = arg;

	evaluate_services(w); /* the new tasks' monitor period may have ended by now */
	w->needs_redraw |= w->done;
	show_progress(w);
	if (w->done) {
		client_cancel_call(w->client);
	} else if (sw_mono_ms() >= w->deadline_ms) {
		w->timed_out = true;
		client_cancel_call(w->client);
	}
}

static void watch_on_interrupt(void *arg)
{
	struct waiter *w = arg;

	w->interrupted = true;
	client_cancel_call(w->client);
}

static void clear_objects(struct ordered_map *objects)
{
	struct ordered_map_iter it = ordered_map_begin(objects);

	for (ProtobufCMessage *o; (o = ordered_map_next(&it)) != NULL;)
		msg_free(o);
	ordered_map_fini(objects);
}

/*
 * Runs the watch until the wait is over. The manager may end a watch early, for example if the
 * leader changes or we read too slowly. In that case, a new watch is started.
 */
static int run_watch(struct waiter *w, const Pb__WatchRequest *req, struct sw_error *err)
{
	const struct client_stream_ops ops = {.on_message = watch_on_event,
					      .on_tick = watch_on_tick,
					      .tick_ms = TICK_MS,
					      .on_interrupt = watch_on_interrupt};
	struct sw_backoff backoff = {.first_ms = 50, .max_ms = 1000};
	int rc;

	/* A command may wait for several objects in turn. One Ctrl-C ends all of those waits. */
	if (w->cli->exit_status == EXIT_INTERRUPTED)
		return 0;
	do {
		clear_objects(&w->observed.services);
		clear_objects(&w->observed.tasks);
		w->snapshot_complete = w->still_exists = false;
		rc = client_call_streaming(w->client, METHOD_Watch, &req->base, &ops, w, err);
		if (rc != 0 && rc != SW_EUNAVAIL && rc != SW_EFULL && rc != SW_ENOTLEADER &&
		    rc != SW_ETIMEOUT && rc != SW_EUNKNOWN && rc != SW_ECANCELED)
			return rc;
		if (rc != 0)
			client_backoff_sleep(&backoff); /* another manager is taking over */
		w->timed_out = !w->done && sw_mono_ms() >= w->deadline_ms;
	} while (!w->done && !w->timed_out && !w->interrupted);
	return 0;
}

static int wait_init(struct waiter *w, struct cli *cli, struct sw_error *err)
{
	uint64_t timeout_ms = DEFAULT_TIMEOUT_MS;
	int rc = wait_parse_timeout(cli, &timeout_ms, err);

	if (rc == 0)
		rc = read_monitor_override(&w->observed.monitor_ms, err);
	w->cli = cli;
	w->deadline_ms = sw_mono_ms() + timeout_ms;
	w->stdout_is_terminal = isatty(STDOUT_FILENO) == 1;
	w->quiet = cli_flag_is_on(cli, "quiet");
	return rc != 0 ? rc : cli_get_client(cli, &w->client, err);
}

/* Converts an unsuccessful wait into an error, and sets the matching exit status. */
static int fail_not_converged(struct waiter *w, struct sw_error *err)
{
	if (w->any_service_paused) {
		w->cli->exit_status = EXIT_PAUSED;
		return sw_fail(err, SW_EPRECOND, "update paused");
	}
	if (w->any_service_rolled_back) {
		w->cli->exit_status = EXIT_ROLLED_BACK;
		return sw_fail(err, SW_EPRECOND, "the update was rolled back");
	}
	struct ordered_map_iter it = ordered_map_begin(&w->observed.services);

	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL;)
		if (outcome_lacks_grant(&w->observed, s))
			return sw_fail(err, SW_EPRECOND,
				       "service %s will start once a node allows its privileges; "
				       "for the missing line, run: swarmctl explain %s",
				       s->spec->name, s->spec->name);
	if (w->any_service_failed)
		return sw_fail(err, SW_EPRECOND,
			       "the service did not converge: its tasks keep failing");
	return sw_fail(err, SW_ETIMEOUT,
		       "timed out waiting for the change to complete; "
		       "it continues in the background");
}

Pb__WatchRequest wait_make_request(uint64_t stack_id, uint64_t service_id)
{
	static Pb__Kind kinds[] = {PB__KIND__KIND_SERVICE, PB__KIND__KIND_TASK};
	Pb__WatchRequest req = PB__WATCH_REQUEST__INIT;

	req.kinds = kinds;
	req.n_kinds = SW_COUNT(kinds);
	req.stack_id = stack_id;
	req.service_id = service_id;
	req.port_ranges = true;
	req.snapshot = true;
	return req;
}

static int wait_for_services(struct cli *cli, uint64_t stack_id, uint64_t service_id,
			     bool rollback_requested, bool prints_addresses, struct sw_error *err)
{
	const Pb__WatchRequest req = wait_make_request(stack_id, service_id);
	struct waiter w = {
		.observed = {.rollback_requested = rollback_requested,
			     .nodes_await_ports = cli->cluster_format >= FORMAT_VERSION(0, 3)},
		.scope = {.service_id = service_id, .names = cli->deployed_services},
		.is_for_stack = stack_id != 0};
	int rc = wait_init(&w, cli, err);

	if (rc == 0)
		rc = run_watch(&w, &req, err);
	project_print_notices(&w.observed);
	if (rc == 0 && w.interrupted) {
		fprintf(stderr, "Interrupted. The change continues in the background; "
				"check its progress with: swarmctl service ls\n");
		cli->exit_status = EXIT_INTERRUPTED;
	} else if (rc == 0 && w.scope.overtaken != NULL) {
		rc = sw_fail(err, SW_EPRECOND, "%s", w.scope.overtaken);
	} else if (rc == 0 && (w.timed_out || w.any_service_failed)) {
		print_failure(&w);
		rc = fail_not_converged(&w, err);
	} else if (rc == 0) {
		warn_about_other_services(&w);
		rc = ports_report(cli, &w.observed, prints_addresses && !w.quiet, err)
			     ?: wait_for_routes(cli, stack_id, service_id, &w.observed.services,
						err);
	}
	wait_scope_fini(&w.scope);
	clear_objects(&w.observed.services);
	clear_objects(&w.observed.tasks);
	free(w.last_printed);
	return rc;
}

int wait_until_converged(struct cli *cli, uint64_t stack_id, uint64_t service_id,
			 bool rollback_requested, struct sw_error *err)
{
	return wait_for_services(cli, stack_id, service_id, rollback_requested,
				 /* prints_addresses */ false, err);
}

int wait_until_up(struct cli *cli, uint64_t stack_id, struct sw_error *err)
{
	return wait_for_services(cli, stack_id, 0 /* all services */,
				 /* rollback_requested */ false,
				 /* prints_addresses */ true, err);
}

int wait_until_removed(struct cli *cli, Pb__Kind kind, uint64_t id, const char *name,
		       struct sw_error *err)
{
	Pb__WatchRequest req = PB__WATCH_REQUEST__INIT;
	struct waiter w = {.removal_kind = kind, .removal_id = id};
	int rc = wait_init(&w, cli, err);

	req.kinds = &kind;
	req.n_kinds = 1;
	req.snapshot = true;
	if (kind == PB__KIND__KIND_STACK)
		req.stack_id = id;
	else
		req.service_id = id;
	if (rc == 0)
		rc = run_watch(&w, &req, err);
	if (rc == 0 && w.interrupted)
		cli->exit_status = EXIT_INTERRUPTED;
	if (rc == 0 && w.timed_out)
		rc = sw_fail(err, SW_ETIMEOUT, "%s is still being removed", name);
	clear_objects(&w.observed.services);
	clear_objects(&w.observed.tasks);
	free(w.last_printed);
	return rc;
}
