#include "cli/cmd/up_follow.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/dialect.h"
#include "cli/cmd/compose_state.h"
#include "cli/deploy/wait.h"
#include "proto/container.h"

enum { EXIT_LINE_DELAY_MS = 200, EXIT_LINES_MAX_BYTES = 1 << 20, LOGS_RETRY_MS = 2000 };

/* The values of `replicas`. */
static char was_running[] = "Running", was_idle[] = "idle", has_started[] = "Started";

/* ---- the options ---- */

bool up_aborts_on_exit(const struct cli *cli)
{
	return cli_shared_flag(cli, "abort-on-container-exit") ||
	       cli_shared_value(cli, "exit-code-from") != NULL ||
	       cli_shared_flag(cli, "abort-on-container-failure");
}

static bool option_has_value(const struct cli *cli, const char *option, const char *value)
{
	const char *given;

	for (size_t i = 0; (given = cli_shared_nth_value(cli, option, i)) != NULL; i++)
		if (sw_streq(given, value))
			return true;
	return false;
}

static bool is_shown(const struct cli *cli, const struct compose_result *project, const char *key)
{
	if (option_has_value(cli, "no-attach", key))
		return false;
	if (cli_shared_value(cli, "attach") != NULL)
		return option_has_value(cli, "attach", key);
	if (sw_strv_has(project->unattached_keys, key))
		return false;
	return cli->n_args == 0 || sw_strv_has(cli->args, key) ||
	       cli_shared_flag(cli, "attach-dependencies");
}

int up_find_shown_keys(const struct cli *cli, const struct compose_result *project, char ***ret,
		       struct sw_error *err)
{
	const char *key;

	*ret = sw_new(char *);
	for (size_t i = 0; i < project->spec->n_services; i++) {
		key = project->spec->services[i]->name + strlen(project->name) + 1;
		if (is_shown(cli, project, key))
			*ret = sw_strv_add(*ret, key);
	}
	for (size_t i = 0; (key = cli_shared_nth_value(cli, "attach", i)) != NULL; i++)
		if (!sw_strv_has(*ret, key) && !option_has_value(cli, "no-attach", key))
			return sw_fail(err, SW_EINVAL,
				       "cannot attach to services not included in up: %s", key);
	return 0;
}

/* ---- events ---- */

/* Returns a name such as "web-1", which points into the container's. */
static const char *short_name(const struct up_follower *f, const struct compose_container *c)
{
	const char *rest = sw_skip_prefix(c->name, f->view->name);

	return rest != NULL && *rest == '-' ? rest + 1 : c->name;
}

static void print_exit_lines(struct up_follower *f)
{
	log_printer_end_line(&f->logs.printer);
	fputs(sw_buf_str(&f->exit_lines), stdout);
	fflush(stdout);
	sw_buf_fini(&f->exit_lines);
	f->exit_lines = (struct sw_buf)SW_BUF_INIT(EXIT_LINES_MAX_BYTES);
}

static void note_exit(struct up_follower *f, const struct compose_container *c)
{
	if (!dialect()->has_compose_streams || !task_has_run(c->task))
		return;
	if (f->exit_lines.len == 0)
		f->exit_lines_due_ms = sw_mono_ms() + EXIT_LINE_DELAY_MS;
	sw_buf_addf(&f->exit_lines, "%s exited with code %d%s\n", short_name(f, c),
		    c->task->exit_code, c->state != CONTAINER_IS_EXITED ? " (restarting)" : "");
}

static void abort_if_asked(struct up_follower *f, const struct compose_container *c)
{
	const Pb__Task *t = c->task;
	bool has_failed = t->exit_code != 0 || task_state_info(t->state)->failed;
	bool is_named = option_has_value(f->cli, "exit-code-from", c->key);

	if (!up_aborts_on_exit(f->cli) ||
	    (!has_failed && cli_shared_flag(f->cli, "abort-on-container-failure")))
		return;
	/* Other services wait for a job to succeed. Compose takes even that for the end. */
	if (!has_failed && service_is_job(c->service) && !is_named && !dialect()->attaches)
		return;
	f->aborting_key = sw_strdup(c->key);
	f->exit_code = t->exit_code ?: has_failed;
	if (t->exit_code == 0 && has_failed)
		fprintf(stderr, "%s failed: %s\n", c->name, t->message);
	else if (!dialect()->has_compose_streams)
		fprintf(stderr, "%s exited with code %d\n", c->name, t->exit_code);
}

/* The view is still the one from before the deploy. */
static void report_creation(const struct up_follower *f, const struct compose_container *c)
{
	const Pb__Service *old = cli_find_by_id(&f->view->services, c->service->id);

	if (old == NULL || !sw_strmap_has(&f->replicas, c->name))
		report_resource("Container", c->name, "Created");
	else if (old->revision_id != c->task->revision_id)
		report_resource("Container", c->name, "Recreated");
}

/* After an update that starts first, the name belongs to a container that runs. */
static bool has_started_successor(const struct up_follower *f, const struct compose_container *c)
{
	sw_auto(task_list) struct task_list tasks = watch_tasks_of(&f->watch.watch, c->service->id);

	for (size_t i = 0; i < tasks.n; i++) {
		const Pb__Task *t = tasks.items[i];

		if (t->id == c->task->id || !task_counts_as_replica(t) || !task_has_run(t))
			continue;
		sw_auto(compose_container) struct compose_container other =
			compose_container_of(c->service, t);

		if (sw_streq(other.name, c->name))
			return true;
	}
	return false;
}

static bool follower_on_event(struct compose_watch *w, const struct compose_container *c,
			      const char *action)
{
	struct up_follower *f = container_of(w, struct up_follower, watch);
	const Pb__Task *t = c->task;

	if (!f->all_have_started && t->state == PB__TASK_STATE__TASK_SHUTDOWN &&
	    sw_streq(action, "die") && !has_started_successor(f, c))
		report_resource("Container", c->name, "Stopped");
	if (t->desired != PB__TASK_STATE__TASK_REMOVE &&
	    (sw_streq(action, "start") || sw_streq(action, "die")))
		ordered_map_remove(&f->idle_tasks, ordered_map_id_key(t->id));
	/* A one-off task is somebody else's, and one that is shut down makes way for another. */
	if (c->service->one_off || t->state == PB__TASK_STATE__TASK_SHUTDOWN ||
	    t->desired == PB__TASK_STATE__TASK_REMOVE)
		return true;
	if (!f->all_have_started && sw_streq(action, "create")) {
		report_creation(f, c);
		sw_strmap_set(&f->replicas, c->name, was_idle);
	}
	if (!f->all_have_started && sw_streq(action, "health_status: healthy"))
		report_resource("Container", c->name, "Healthy");
	if (sw_streq(action, "die") && !f->is_detached &&
	    (sw_strv_has(f->awaited_keys, c->key) || !dialect()->attaches)) {
		note_exit(f, c);
		abort_if_asked(f, c);
	}
	return f->aborting_key == NULL;
}

/* Says once that a container has started, or why it can't be placed. */
static void report_task(struct up_follower *f, const Pb__Service *s, const Pb__Task *t)
{
	sw_auto(compose_container) struct compose_container c = compose_container_of(s, t);
	sw_autofree char *reason = NULL;
	bool is_new = t->created_ms >= f->scope.terms.command_start_ms;

	if (sw_strmap_get(&f->replicas, c.name) == was_idle && task_has_run(t) &&
	    (is_new || (c.state == CONTAINER_IS_RUNNING && t->revision_id == s->revision_id))) {
		sw_strmap_set(&f->replicas, c.name, has_started);
		report_resource("Container", c.name, has_started);
	}
	if (task_phase(t) != PHASE_UNPLACED)
		return;
	reason = sw_asprintf("%s waits: %s", c.name, t->message);
	if (!sw_strmap_has(&f->told, reason))
		cli_warn("%s", reason);
	sw_strmap_set(&f->told, reason, f);
}

static bool awaits_an_exit(const struct up_follower *f)
{
	const struct watch *w = &f->watch.watch;

	for (char **key = f->awaited_keys; *key != NULL; key++) {
		sw_autofree char *name = sw_asprintf("%s_%s", f->view->name, *key);
		const Pb__Service *s = watch_service_named(w, name);
		sw_auto(task_list) struct task_list tasks =
			watch_tasks_of(w, s != NULL ? s->id : 0);

		if (s != NULL && !progress_is_at_rest(s, &tasks, f->scope.now_ms))
			return true;
	}
	return false;
}

/* Ends the watch whenever up_follower_run has something to do. */
static void follower_on_tick(struct watch *w)
{
	struct up_follower *f = container_of(w, struct up_follower, watch.watch);
	struct ordered_map_iter it = ordered_map_begin(&w->tasks);

	if (!f->all_have_started) {
		w->is_over |= f->all_have_started =
			wait_scope_look(&f->scope, f->cli->waiting.began_ms);
		for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;)
			if (watch_service(w, t->service_id) != NULL &&
			    wait_scope_includes(&f->scope, watch_service(w, t->service_id)))
				report_task(f, watch_service(w, t->service_id), t);
	} else {
		w->is_over |= f->all_have_exited = !awaits_an_exit(f);
	}
	if (!w->is_over && f->exit_lines.len > 0 && sw_mono_ms() >= f->exit_lines_due_ms)
		print_exit_lines(f);
	if (!f->is_detached && f->logs.stream == NULL && sw_mono_ms() >= f->logs_retry_ms)
		w->is_over = true;
}

/* ---- the command ---- */

int up_follower_begin(struct up_follower *f, const struct compose_result *project,
		      struct sw_error *err)
{
	const char *exit_code_key = cli_shared_value(f->cli, "exit-code-from");
	struct compose_view *v = f->view;

	if (exit_code_key != NULL && !compose_has_service(project, exit_code_key))
		return sw_fail(err, SW_EINVAL, "--exit-code-from: no such service: %s",
			       exit_code_key);
	if (up_find_shown_keys(f->cli, project, &f->shown_keys, err) != 0)
		return err->code;
	/* As in Compose, that is the named services, or else the shown ones, or else all. */
	for (size_t i = 0; i < project->spec->n_services; i++) {
		const char *key = project->spec->services[i]->name + strlen(project->name) + 1;
		char **wanted = f->cli->args ?: f->shown_keys;

		if (*wanted == NULL || sw_strv_has(wanted, key) ||
		    sw_streq(key, exit_code_key ?: ""))
			f->awaited_keys = sw_strv_add(f->awaited_keys, key);
	}
	for (size_t i = 0; i < v->n_containers; i++)
		sw_strmap_set(&f->replicas, v->containers[i].name,
			      v->containers[i].state == CONTAINER_IS_RUNNING ? was_running
									     : was_idle);
	for (size_t i = 0; i < v->n_containers; i++)
		if (v->containers[i].state == CONTAINER_IS_EXITED)
			ordered_map_set(&f->idle_tasks,
					ordered_map_id_key(v->containers[i].task->id), f);
	f->exit_lines = (struct sw_buf)SW_BUF_INIT(EXIT_LINES_MAX_BYTES);
	f->watch.on_event = follower_on_event;
	compose_watch_begin(&f->watch, f->cli, v);
	f->watch.watch.on_tick = follower_on_tick;
	compose_logs_init(&f->logs, f->cli, v, f->shown_keys);
	f->logs.printer.only_stdout = !dialect()->has_compose_streams;
	return f->is_detached ? 0 : compose_logs_skip(&f->logs, err);
}

static bool is_cut_short(const struct up_follower *f)
{
	return f->aborting_key != NULL || f->cli->exit_status != 0 || f->watch.watch.has_timed_out;
}

/* The logs have a stream of their own, which breaks when its manager goes away. */
static int follow_until(struct up_follower *f, const bool *is_done, struct sw_error *err)
{
	int rc = 0;

	while (rc == 0 && !*is_done && !is_cut_short(f)) {
		if (!f->is_detached && f->logs.stream == NULL)
			rc = compose_logs_follow_in_background(&f->logs, err);
		f->logs_retry_ms = sw_mono_ms() + LOGS_RETRY_MS;
		rc = rc ?: compose_watch_run(&f->watch, f->view->stack_id, err);
	}
	return rc;
}

static void announce_attachment(const struct up_follower *f, const struct compose_result *project)
{
	const char *separator = "Attaching to ";

	for (char **key = f->shown_keys; *key != NULL; key++) {
		sw_autofree char *name = sw_asprintf("%s_%s", project->name, *key);
		const Pb__ServiceSpec *s = stack_spec_find_service(project->spec, name);

		for (uint64_t i = 1; s != NULL && i <= s->replicas; i++) {
			printf("%s%s-%llu", separator, *key, (unsigned long long)i);
			separator = ", ";
		}
	}
	putchar('\n');
	fflush(stdout);
}

static void report_untouched_containers(const struct up_follower *f)
{
	const struct watch *w = &f->watch.watch;
	struct ordered_map_iter it = ordered_map_begin(&w->tasks);

	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;) {
		const Pb__Service *s = watch_service(w, t->service_id);

		if (s == NULL || !wait_scope_includes(&f->scope, s) || !task_counts_as_replica(t))
			continue;
		sw_auto(compose_container) struct compose_container c = compose_container_of(s, t);

		if (sw_strmap_get(&f->replicas, c.name) == was_running)
			report_resource("Container", c.name, was_running);
	}
}

static int await_starts(struct up_follower *f, struct sw_error *err)
{
	struct cli *cli = f->cli;
	/* With --attach or without -d, the user waits for the programs, however long they take. */
	uint64_t timeout_ms = f->is_detached ? WAIT_DEFAULT_TIMEOUT_MS : 0;
	int rc = cli_parse_timeout(cli, &timeout_ms, err);

	f->scope =
		(struct wait_scope){.watch = &f->watch.watch,
				    .terms = {.is_of_stack = true,
					      .start_is_enough = !cli_shared_flag(cli, "wait"),
					      .fails_on_unhealthy = dialect()->fails_on_unhealthy},
				    .names = cli->waiting.deployed_services};
	f->watch.watch.deadline_ms = timeout_ms != 0 ? sw_mono_ms() + timeout_ms : 0;
	rc = rc ?: follow_until(f, &f->all_have_started, err);
	f->watch.watch.deadline_ms = 0;
	if (rc != 0 || f->aborting_key != NULL || cli->exit_status != 0)
		return rc;
	report_untouched_containers(f);
	return wait_conclude(cli_waiting(cli), &f->scope, f->view->stack_id,
			     /* prints_addresses */ false, err);
}

static int stop_containers(struct up_follower *f, const char *announcement, struct sw_error *err)
{
	/* Compose leaves the dependencies of named services running. */
	char **keys = dialect()->attaches ? f->cli->args : NULL;
	int status = f->cli->exit_status, rc;

	fprintf(stderr, "%s\n", announcement);
	f->cli->exit_status = 0; /* or else the stop would take itself for interrupted */
	rc = compose_view_refresh(f->cli, keys, VIEW_ACTIVE_ONLY, f->view, err)
		     ?: compose_stop_selection(f->cli, f->view, err);
	f->cli->exit_status = status;
	return rc;
}

/* If another container ended the run, the named one has been stopped, with a code of its own. */
static int final_exit_code(const struct up_follower *f)
{
	const char *key = cli_shared_value(f->cli, "exit-code-from");

	if (key == NULL || sw_streq(key, f->aborting_key ?: ""))
		return f->exit_code;
	for (size_t i = 0; i < f->view->n_containers; i++) {
		const struct compose_container *c = &f->view->containers[i];
		bool is_of_earlier_run =
			ordered_map_has(&f->idle_tasks, ordered_map_id_key(c->task->id));

		if (sw_streq(c->key, key) && c->state == CONTAINER_IS_EXITED &&
		    task_has_run(c->task) && !is_of_earlier_run)
			return c->task->exit_code;
	}
	fprintf(stderr, "%s has not run, so it has not passed\n", key);
	return f->exit_code ?: EXIT_FAILED;
}

static void follower_on_signal(uv_signal_t *handle, int signum)
{
	struct up_follower *f = handle->data;

	(void)signum;
	f->watch.watch.was_interrupted = true;
	f->cli->exit_status = EXIT_INTERRUPTED;
}

/*
 * A watch handles signals only while it runs. One that came between two of them would end the program, and
 * leave the containers running. A second signal still does that.
 */
static int follow_to_end(struct up_follower *f, struct sw_error *err)
{
	static const int signals[] = {SIGINT, SIGTERM};
	uv_signal_t handles[SW_COUNT(signals)];
	struct rpc_channel *channel;
	uv_loop_t *loop;
	int rc = client_connect_manager(f->cli->client, &channel, &loop, err);

	if (rc != 0)
		return rc;
	for (size_t i = 0; i < SW_COUNT(signals); i++) {
		uv_signal_init(loop, &handles[i]);
		handles[i].data = f;
		uv_signal_start_oneshot(&handles[i], follower_on_signal, signals[i]);
		uv_unref((uv_handle_t *)&handles[i]);
	}
	rc = await_starts(f, err) ?: follow_until(f, &f->all_have_exited, err);
	for (size_t i = 0; i < SW_COUNT(signals); i++)
		uv_close((uv_handle_t *)&handles[i], NULL);
	uv_run(loop, UV_RUN_NOWAIT);
	return rc;
}

int up_follower_run(struct up_follower *f, struct sw_error *err)
{
	struct cli *cli = f->cli;
	int rc;

	if (f->is_detached)
		return await_starts(f, err);
	if (dialect()->has_compose_streams)
		announce_attachment(f, &f->view->files);
	rc = follow_to_end(f, err);
	if (rc == 0 && f->aborting_key != NULL)
		rc = stop_containers(f, "Aborting on container exit...", err);
	else if (rc == 0 && cli->exit_status == EXIT_INTERRUPTED && dialect()->attaches)
		rc = stop_containers(f, "Gracefully stopping...", err);
	/* The last lines may still have been on their way. */
	if (rc == 0)
		rc = compose_view_refresh(cli, NULL, 0, f->view, err);
	if (rc == 0 && f->view->n_containers > 0)
		rc = compose_logs_print(&f->logs, err);
	print_exit_lines(f);
	if (rc == 0 && cli->exit_status == 0)
		cli->exit_status = final_exit_code(f) & 255;
	return rc;
}

void up_follower_fini(struct up_follower *f)
{
	compose_logs_fini(&f->logs);
	wait_scope_fini(&f->scope);
	compose_watch_fini(&f->watch);
	sw_strv_free(f->shown_keys);
	sw_strv_free(f->awaited_keys);
	sw_strmap_fini(&f->replicas, NULL);
	ordered_map_fini(&f->idle_tasks);
	sw_strmap_fini(&f->told, NULL);
	sw_buf_fini(&f->exit_lines);
	free(f->aborting_key);
}
