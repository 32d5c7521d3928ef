/* The commands of `compose` that change what runs: stop, start, restart, kill, rm and scale. */
#include "cli/cmd/cmd.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/cmd/compose_state.h"
#include "cli/deploy/action.h"
#include "cli/deploy/deploy.h"
#include "cli/deploy/wait.h"
#include "cli/project/project.h"
#include "proto/msg.h"
#include "proto/service_state.h"
#include "proto/task_state.h"

/* The deployed services that a command acts on. */
struct batch {
	const Pb__Service **services;
	size_t n;
};

static void batch_fini(struct batch *b)
{
	free(b->services);
}

static bool batch_has(const struct batch *b, const char *name)
{
	for (size_t i = 0; i < b->n; i++)
		if (sw_streq(b->services[i]->spec->name, name))
			return true;
	return false;
}

static void batch_add(struct batch *b, const Pb__Service *s)
{
	if (batch_has(b, s->spec->name))
		return;
	b->services = sw_realloc(b->services, (b->n + 1) * sizeof(Pb__Service *));
	b->services[b->n++] = s;
}

static struct batch batch_of_selection(const struct compose_view *v)
{
	struct batch b = {0};

	for (size_t i = 0; i < v->n_containers; i++)
		batch_add(&b, v->containers[i].service);
	return b;
}

/* A job may have no container: it has not been due yet, or its run is on a lost node. */
static void batch_add_named_jobs(struct batch *b, const struct compose_view *v, char *const *keys)
{
	for (size_t i = 0; i < v->services.n_items; i++) {
		const Pb__Service *s = (const Pb__Service *)v->services.items[i];
		sw_autofree char *key = compose_key_of_service(s);

		if (service_is_job(s) && !s->one_off && !s->removing && sw_strv_has(keys, key))
			batch_add(b, s);
	}
}

static const Pb__Dependency *find_dependency(const Pb__Service *s, const Pb__Service *other)
{
	for (size_t i = 0; i < s->spec->n_depends_on; i++)
		if (sw_streq(s->spec->depends_on[i]->service, other->spec->name))
			return s->spec->depends_on[i];
	return NULL;
}

/* Adds what the batch depends on or, for a restart, what asks to be restarted along with it. */
static void batch_add_related(struct batch *b, const struct compose_view *v, bool is_restart)
{
	/* The batch grows while it is walked. */
	for (size_t i = 0; i < b->n; i++)
		for (size_t k = 0; k < v->services.n_items; k++) {
			const Pb__Service *other = (const Pb__Service *)v->services.items[k];
			const Pb__Dependency *d = is_restart
							  ? find_dependency(other, b->services[i])
							  : find_dependency(b->services[i], other);

			if (d != NULL && (!is_restart || d->restart) && !other->removing)
				batch_add(b, other);
		}
}

/* Moves the services that wait for no other in `rest` to the result. */
static struct batch take_next_level(struct batch *rest, bool dependents_first)
{
	struct batch level = {0};
	size_t n_kept = 0;

	for (size_t i = 0; i < rest->n; i++) {
		bool must_wait = false;

		for (size_t k = 0; k < rest->n; k++)
			must_wait |=
				find_dependency(rest->services[dependents_first ? k : i],
						rest->services[dependents_first ? i : k]) != NULL;
		if (!must_wait)
			batch_add(&level, rest->services[i]);
	}
	if (level.n ==
	    0) /* the managers refuse cycles, but this loop must end whatever they send */
		batch_add(&level, rest->services[0]);
	for (size_t i = 0; i < rest->n; i++)
		if (!batch_has(&level, rest->services[i]->spec->name))
			rest->services[n_kept++] = rest->services[i];
	rest->n = n_kept;
	return level;
}

/* The view is from before the action. */
static void report(const struct compose_view *v, const Pb__Service *s, const char *outcome)
{
	if (sw_streq(outcome, "Killed") && s->block == PB__BLOCK__BLOCK_LOST_RUN) {
		fprintf(stderr, " The lost run of %s was given up\n", s->spec->name);
		return;
	}
	if (sw_streq(outcome, "Started") && s->spec->schedule != NULL &&
	    s->spec->schedule->suspend) {
		cli_warn("%s does not run while its schedule has \"suspend: true\"", s->spec->name);
		return;
	}
	for (size_t i = 0; i < v->n_containers; i++) {
		const struct compose_container *c = &v->containers[i];
		const Pb__Node *node = cli_find_by_id(&v->nodes, c->task->node_id);
		const char *text = outcome;

		if (sw_streq(outcome, "Started") && compose_container_is_up(c))
			text = "was not stopped";
		else if (sw_streq(outcome, "Killed") && c->state == CONTAINER_IS_EXITED)
			text = "was not running";
		else if (s->spec->mode == PB__SERVICE_MODE__GLOBAL && node != NULL &&
			 node->state != PB__NODE_STATE__NODE_READY)
			text = "is on a node that is down";
		if (c->service == s)
			fprintf(stderr, " Container %s %s\n", c->name, text);
	}
}

/* ---- acting on containers ---- */

static int read_request(const struct cli *cli, Pb__TaskAction action, Pb__ServiceActionRequest *ret,
			struct sw_error *err)
{
	const char *text = cli_option_value(cli, "stop-timeout");
	int64_t seconds = 0;

	if (text != NULL && !sw_parse_i64(text, -1, INT32_MAX, &seconds))
		return sw_fail(err, SW_EINVAL,
			       "--timeout: expected a number of seconds, not \"%s\"", text);
	ret->action = action;
	ret->signal = (char *)(cli_option_value(cli, "signal") ?: "");
	/* To Docker, -1 means no limit. To the managers, it means the container's own period. */
	ret->grace_ms = text == NULL ? -1 : 1000 * (seconds >= 0 ? seconds : INT32_MAX);
	return 0;
}

static bool is_active(const struct compose_view *v, const Pb__Service *s)
{
	for (size_t i = 0; i < v->n_containers; i++)
		if (v->containers[i].service == s && v->containers[i].state != CONTAINER_IS_EXITED)
			return true;
	return false;
}

/* A job runs when it is deployed or due, so a command for the whole project leaves it alone. */
static bool is_left_out(const struct cli *cli, const struct compose_view *v, const Pb__Service *s,
			bool is_stop)
{
	const char *rest = sw_skip_prefix(s->spec->name, v->name);
	const char *key = rest != NULL && *rest == '_' ? rest + 1 : s->spec->name;

	if (!service_is_job(s))
		return false;
	if (is_stop && !is_active(v, s) && s->spec->schedule == NULL && *s->blocked_reason == 0 &&
	    !service_last_run_has_state(s, PB__JOB_STATE__JOB_ACTIVE))
		return true;
	if (sw_strv_has(cli->args, key)) {
		if (cli_option_value(cli, "timeout") != NULL)
			cli_warn("%s is a job, so it gets its stop_grace_period instead of "
				 "--timeout",
				 s->spec->name);
		return false;
	}
	if (is_stop && !s->stopped)
		cli_warn("%s is a job, so it is stopped only by name: swarmctl compose stop %s",
			 s->spec->name, key);
	return is_stop || !s->stopped;
}

static int act_on_level(struct cli *cli, const struct compose_view *v, const struct batch *level,
			const Pb__ServiceActionRequest *model, struct sw_error *err)
{
	static const char *const outcomes[] = {[PB__TASK_ACTION__TASK_ACTION_START] = "Started",
					       [PB__TASK_ACTION__TASK_ACTION_STOP] = "Stopped",
					       [PB__TASK_ACTION__TASK_ACTION_RESTART] = "Restarted",
					       [PB__TASK_ACTION__TASK_ACTION_KILL] = "Killed"};
	bool is_stop = model->action == PB__TASK_ACTION__TASK_ACTION_STOP ||
		       model->action == PB__TASK_ACTION__TASK_ACTION_KILL;
	sw_autofree Pb__ServiceActionRequest *requests =
		sw_new_n(Pb__ServiceActionRequest, level->n);
	sw_autofree Pb__ServiceActionRequest **list =
		sw_new_n(Pb__ServiceActionRequest *, level->n);
	sw_auto(batch) struct batch asked = {0};
	int rc;

	for (size_t i = 0; i < level->n; i++) {
		if (is_left_out(cli, v, level->services[i], is_stop))
			continue;
		requests[i] = *model;
		requests[i].ref = level->services[i]->spec->name;
		list[asked.n] = &requests[i];
		batch_add(&asked, level->services[i]);
	}
	rc = action_run(cli, list, asked.n, err);
	for (size_t i = 0; rc == 0 && i < asked.n; i++)
		report(v, asked.services[i], outcomes[model->action]);
	return rc;
}

/* Before its dependents start, a service must be what they ask for, such as healthy. */
static int await_conditions(struct cli *cli, const struct batch *level, const struct batch *rest,
			    struct sw_error *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && cli->exit_status == 0 && i < level->n; i++) {
		bool is_awaited = cli_flag_is_on(cli, "wait");

		for (size_t k = 0; k < rest->n; k++) {
			const Pb__Dependency *d =
				find_dependency(rest->services[k], level->services[i]);

			is_awaited |= d != NULL && d->condition != PB__CONDITION__SERVICE_STARTED;
		}
		if (is_awaited)
			rc = wait_until_converged(cli, 0, level->services[i]->id, false, err);
	}
	return rc;
}

/* Empties the batch. As in Compose, dependents stop before what they need, and start after it. */
static int act_in_order(struct cli *cli, const struct compose_view *v, struct batch *rest,
			Pb__TaskAction action, struct sw_error *err)
{
	Pb__ServiceActionRequest model = PB__SERVICE_ACTION_REQUEST__INIT;
	int rc = read_request(cli, action, &model, err);

	if (rc == 0 && rest->n > 0 && action == PB__TASK_ACTION__TASK_ACTION_KILL)
		return act_on_level(cli, v, rest, &model, err);
	while (rc == 0 && cli->exit_status == 0 && rest->n > 0) {
		sw_auto(batch) struct batch level =
			take_next_level(rest, action == PB__TASK_ACTION__TASK_ACTION_STOP);

		rc = act_on_level(cli, v, &level, &model, err);
		if (rc == 0 && action != PB__TASK_ACTION__TASK_ACTION_STOP)
			rc = await_conditions(cli, &level, rest, err);
	}
	return rc;
}

int compose_stop_selection(struct cli *cli, const struct compose_view *v, struct sw_error *err)
{
	sw_auto(batch) struct batch b = batch_of_selection(v);

	return act_in_order(cli, v, &b, PB__TASK_ACTION__TASK_ACTION_STOP, err);
}

/* Under Compose a mounted file is live, so people edit one and restart its reader. */
static void warn_about_edits(struct cli *cli, const struct compose_view *v)
{
	const struct compose_options options = {.name = v->name,
						.compose_rules = true,
						.is_silent = true,
						.services = cli->args,
						.no_dependencies = true};
	sw_auto(compose_result) struct compose_result project = {0};
	struct sw_error ignored;

	if (v->files.name != NULL && deploy_load_files(cli, &options, &project, &ignored) == 0)
		project_warn_about_unsent_files(cli, &project);
}

static int act(struct cli *cli, Pb__TaskAction action, const char *verb, struct sw_error *err)
{
	bool is_start = action == PB__TASK_ACTION__TASK_ACTION_START,
	     is_restart = action == PB__TASK_ACTION__TASK_ACTION_RESTART;
	sw_auto(compose_view) struct compose_view v = {0};
	sw_auto(batch) struct batch b = {0};
	int rc = compose_view_open(cli, cli->args,
				   cli_flag_is_on(cli, "remove-orphans") ? 0 : VIEW_ACTIVE_ONLY, &v,
				   err);

	if (rc != 0)
		return rc;
	b = batch_of_selection(&v);
	batch_add_named_jobs(&b, &v, cli->args);
	if (b.n == 0 && is_start)
		return sw_fail(
			err, SW_EPRECOND,
			"there is no container to start: \"swarmctl compose up\" creates them");
	cli_name_context(cli, verb, v.name);
	if (b.n == 0)
		cli_warn("project %s has no such container here", v.name);
	cli_add_option(cli, "quiet", "true"); /* waiting for a dependency shows no progress */
	if (is_start || (is_restart && !cli_flag_is_on(cli, "no-deps")))
		batch_add_related(&b, &v, is_restart);
	compose_view_select(&v, NULL, 0); /* the batch may have grown */
	rc = act_in_order(cli, &v, &b, action, err);
	if (rc == 0 && (is_start || is_restart))
		warn_about_edits(cli, &v);
	return rc;
}

int cmd_compose_stop(struct cli *cli, struct sw_error *err)
{
	return act(cli, PB__TASK_ACTION__TASK_ACTION_STOP, "Stopping", err);
}

int cmd_compose_start(struct cli *cli, struct sw_error *err)
{
	return act(cli, PB__TASK_ACTION__TASK_ACTION_START, "Starting", err);
}

int cmd_compose_restart(struct cli *cli, struct sw_error *err)
{
	return act(cli, PB__TASK_ACTION__TASK_ACTION_RESTART, "Restarting", err);
}

int cmd_compose_kill(struct cli *cli, struct sw_error *err)
{
	return act(cli, PB__TASK_ACTION__TASK_ACTION_KILL, "Killing", err);
}

/* ---- removing ---- */

int compose_remove_services(struct cli *cli, const struct compose_view *v,
			    const Pb__Service *const *services, size_t n_services,
			    struct sw_error *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < n_services; i++) {
		Pb__Ref request = PB__REF__INIT;
		sw_automsg Pb__IdReply *reply = NULL;
		struct sw_id_text id = sw_id_format(services[i]->id);

		request.ref = id.text;
		rc = cli_call_rpc(cli, METHOD_ServiceRemove, &request.base, &reply, err);
	}
	for (size_t i = 0; rc == 0 && i < n_services; i++) {
		const Pb__Service *s = services[i];

		rc = wait_until_removed(cli, PB__KIND__KIND_SERVICE, s->id, s->spec->name, err);
		if (rc != 0 || cli->exit_status != 0)
			return rc;
		report(v, s, "Removed");
	}
	return rc;
}

static int remove_batch(struct cli *cli, const struct compose_view *v, const struct batch *b,
			struct sw_error *err)
{
	sw_autostrv char **volumes = NULL;
	int rc = compose_remove_services(cli, v, b->services, b->n, err);

	if (rc != 0 || cli->exit_status != 0 || !cli_flag_is_on(cli, "volumes"))
		return rc;
	return compose_remove_volumes(cli, &volumes, b->services, b->n, err);
}

static bool confirm_removal(struct cli *cli, const struct compose_view *v, const struct batch *b)
{
	sw_auto(sw_buf) struct sw_buf question = SW_BUF_INIT(1 << 20);

	for (size_t i = 0; i < v->n_containers; i++)
		if (batch_has(b, v->containers[i].service->spec->name))
			sw_buf_addf(&question, "%s%s", question.len > 0 ? ", " : "Going to remove ",
				    v->containers[i].name);
	sw_buf_add_str(&question, ". Are you sure?");
	return cli_confirm(cli, sw_buf_str(&question));
}

int cmd_compose_rm(struct cli *cli, struct sw_error *err)
{
	sw_auto(compose_view) struct compose_view v = {0};
	sw_auto(batch) struct batch b = {0};
	int rc = compose_view_open(cli, cli->args, VIEW_ACTIVE_ONLY | VIEW_ONE_OFFS, &v, err);

	if (rc != 0)
		return rc;
	cli_name_context(cli, "Removing containers of", v.name);
	/* A service is removed as a whole. A schedule is at work even between its runs. */
	for (size_t i = 0; i < v.n_containers; i++) {
		const Pb__Service *s = v.containers[i].service;

		if (cli_flag_is_on(cli, "stop") || (!is_active(&v, s) && s->spec->schedule == NULL))
			batch_add(&b, s);
		else if (v.containers[i].state == CONTAINER_IS_EXITED)
			cli_warn("%s stays, because its service is still active",
				 v.containers[i].name);
	}
	if (b.n == 0) {
		puts("No stopped containers");
		return 0;
	}
	if (!cli_flag_is_on(cli, "force") && !confirm_removal(cli, &v, &b))
		return sw_fail(err, SW_ECANCELED,
			       "nothing was removed; to skip the question, use -f");
	return remove_batch(cli, &v, &b, err);
}

/* ---- scale ---- */

int cmd_compose_scale(struct cli *cli, struct sw_error *err)
{
	sw_auto(compose_view) struct compose_view v = {0};
	sw_auto(batch) struct batch stopped = {0};
	sw_autostrv char **keys = NULL, **words = sw_strv_split("service scale --", ' ');
	int rc;

	for (size_t i = 0; i < cli->n_args; i++) {
		sw_autofree char *key = sw_strndup(cli->args[i], strcspn(cli->args[i], "="));

		if (cli->args[i][strlen(key)] == 0)
			return sw_fail(err, SW_EINVAL, "\"%s\": expected SERVICE=REPLICAS", key);
		keys = sw_strv_add(keys, key);
	}
	if ((rc = compose_view_open(cli, keys, 0, &v, err)) != 0)
		return rc;
	cli_name_context(cli, "Scaling", v.name);
	for (size_t i = 0; i < cli->n_args; i++) {
		sw_autofree char *word = sw_asprintf("%s_%s", v.name, cli->args[i]);

		words = sw_strv_add(words, word);
	}
	/* As in Compose, the number is that of the replicas that run afterward. */
	for (size_t i = 0; i < v.n_containers; i++) {
		sw_autofree char *to_zero = sw_asprintf("%s=0", v.containers[i].key);

		if (task_is_stopped(v.containers[i].task) && !sw_strv_has(cli->args, to_zero))
			batch_add(&stopped, v.containers[i].service);
	}
	rc = act_in_order(cli, &v, &stopped, PB__TASK_ACTION__TASK_ACTION_START, err)
		     ?: cli_run_nested(cli, (const char *const *)words, err);
	return rc == SW_ENOTFOUND ? sw_wrap(err, "to deploy a service, use \"up --scale\"") : rc;
}
