/* Lists the problems of services: the judge's findings, and what is wrong with their routes and ports. */
#include "base/escape.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/undo_log.h"
#include "manager/http/logins.h"
#include "manager/http/open_ports.h"
#include "manager/overview/internal.h"
#include "manager/store/completion.h"
#include "manager/volumes/undo/undo_view.h"
#include "proto/condition/task.h"
#include "proto/condition/texts.h"
#include "proto/data/volume_group.h"
#include "proto/generation.h"
#include "proto/local_data.h"
#include "proto/msg.h"
#include "proto/network/ports.h"
#include "proto/route/http_maintenance.h"
#include "proto/route/http_route.h"
#include "proto/route/http_status.h"
#include "proto/service_state.h"

#include <stdio.h>

enum { CLOSEST_FIT_TTL_MS = 10000 }; /* how long describe_closest_fit caches a result */
/* For so long after its data was replaced, a failing service is offered its earlier files. */
enum { RECENT_CHANGE_MS = 7 * 24 * 3600 * 1000 };

static Pb__Problem *new_problem(enum problem_id id, const Pb__Service *s)
{
	Pb__Problem *p =
		problem_new(&problem_rows[id], &(struct problem_words){.service = s->spec->name});

	p->service_id = s->id;
	return p;
}

/* ---- routes ---- */

static void check_certificates(struct survey *sv, const Pb__Service *s, const Pb__HttpSite *site)
{
	const Pb__Certificate *previous = NULL;
	Pb__Problem *p = NULL;

	for (size_t i = 0; i < site->n_rules; i++) {
		const Pb__Certificate *c =
			store_certificate(sv->store, http_certificate_id(site->rules[i]->host));

		if (c == previous || !http_rule_needs_certificate(site->rules[i]) ||
		    !http_certificate_needs_attention(c, sv->context->now_ms))
			continue;
		sw_autofree char *text = http_describe_certificate(c, sv->context->now_ms);

		previous = c;
		if (p == NULL)
			p = new_problem(PROBLEM_CERTIFICATE_NEEDED, s);
		if (p->n_details < PROBLEM_NAMES_MAX)
			problem_add_detail(p, "%s: %s.", c->name, text);
	}
	if (p != NULL)
		survey_add(sv, p);
}

static void check_logins(struct survey *sv, const Pb__Service *s, const Pb__HttpSite *site)
{
	for (size_t i = 0; i < site->n_rules; i++) {
		sw_autofree char *outage = logins_find_outage(sv->store, site->rules[i]);

		if (outage == NULL)
			continue;
		Pb__Problem *p = new_problem(PROBLEM_ROUTE_REFUSED, s);

		problem_add_detail(p, "%s%s is closed: %s.", site->rules[i]->host,
				   site->rules[i]->path, outage);
		survey_add(sv, p);
		return;
	}
}

static void check_refused_routes(struct survey *sv, const Pb__Service *s, const Pb__HttpSite *site)
{
	/* A service that is served in part is listed only for a while. */
	bool is_old_news = http_site_forwards(site) && !http_site_lacks_authenticator(site) &&
			   sv->context->now_ms - site->updated_ms >= NOTICE_TTL_MS;
	size_t n_harmless = 0;

	for (size_t i = 0; i < site->n_problems; i++)
		n_harmless += site_problem_is_harmless(site->problems[i]);
	if (site->n_problems == n_harmless || is_old_news) {
		check_logins(sv, s, site);
		return;
	}
	Pb__Problem *p = new_problem(PROBLEM_ROUTE_REFUSED, s);

	p->since_ms = site->updated_ms;
	for (size_t i = 0; i < site->n_problems && i < PROBLEM_NAMES_MAX; i++)
		problem_add_sentence(p, site->problems[i]);
	survey_add(sv, p);
}

static void add_maintenance(struct survey *sv, const Pb__Service *s)
{
	const Pb__HttpMaintenance *m = s->maintenance;
	Pb__Problem *p = new_problem(PROBLEM_MAINTENANCE, s);
	sw_autofree char *state = http_maintenance_describe(m);
	sw_autofree char *one_line = sw_strdup(m->message);

	for (char *newline = one_line; (newline = strchr(newline, '\n')) != NULL;)
		*newline = ' ';
	sw_autofree char *message = sw_escape_controls(one_line);

	p->since_ms = m->since_ms;
	problem_add_detail(p, "The maintenance page is %s.", state);
	if (*m->actor != 0)
		problem_add_detail(p, "It was turned on by %s.", m->actor);
	if (*message != 0)
		problem_add_detail(p, "It says: %s", message);
	survey_add(sv, p);
}

static void check_restore_page(struct survey *sv, const Pb__Service *s, const Pb__HttpSite *site)
{
	if (s->maintenance != NULL ||
	    !http_maintenance_is_automatic(http_maintenance_of_site(site)))
		return;
	Pb__Problem *p = new_problem(PROBLEM_AWAY_FOR_RESTORE, s);

	p->since_ms = site->updated_ms;
	problem_add_detail(p,
			   "That ends when it and the services with its project's data are back.");
	survey_add(sv, p);
}

/* ---- findings ---- */

/*
 * Called by sched_explain for each node. Remembers the node that comes closest to having room for
 * the task.
 */
static void update_closest_fit(void *arg, const struct sched_node_result *result)
{
	struct closest_fit *closest_fit = arg;
	double fit_score = result->requested != NULL
				   ? sched_fit_score(result->requested, result->free_nano_cpus,
						     result->free_memory)
				   : -1;

	if (fit_score <= closest_fit->fit_score)
		return;
	closest_fit->fit_score = fit_score;
	snprintf(closest_fit->text, sizeof closest_fit->text,
		 "The closest fit is %s, which is short of %s.",
		 store_object_name(PB__KIND__KIND_NODE, (const struct store_object *)result->node),
		 result->detail);
}

/* Returns a sentence about the node that comes closest to fitting the task, or "". */
static const char *describe_closest_fit(struct survey *sv, const Pb__Task *t)
{
	struct closest_fit *cache = sv->overview->closest_fits, *free_entry = NULL;

	for (size_t i = 0; i < SW_COUNT(sv->overview->closest_fits); i++)
		if (cache[i].expires_ms <= sv->context->now_ms)
			free_entry = &cache[i];
		else if (cache[i].task_id == t->id)
			return cache[i].text;
	/* Other reasons, such as the node that holds the task's volumes, already explain the wait. */
	if (free_entry == NULL || sv->context->sched == NULL || t->node_id != 0 ||
	    t->reason != PB__TASK_REASON__REASON_NO_NODE)
		return "";
	*free_entry = (struct closest_fit){.task_id = t->id,
					   .expires_ms = sv->context->now_ms + CLOSEST_FIT_TTL_MS,
					   .fit_score = -1};
	sched_explain(sv->context->sched, t, update_closest_fit, free_entry);
	return free_entry->text;
}

/* An update that was resumed has a later start than the others of its deploy. */
static int64_t find_start_of_deploy(const struct store *store, const Pb__Service *s)
{
	const Pb__Stack *stack = store_stack(store, s->stack_id);
	struct store_iter it = {0};

	for (const Pb__StackGeneration *g;
	     stack != NULL && (g = store_next_generation(store, stack->id, &it)) != NULL;)
		if (g->generation == stack->generation && g->created_ms < s->update->started_ms)
			return g->created_ms;
	return s->update->started_ms;
}

/* Returns the generation that a rollback would return to, or NULL. */
static const Pb__StackGeneration *find_way_back(const struct store *store, uint64_t stack_id)
{
	const Pb__Stack *stack = store_stack(store, stack_id);
	const Pb__StackGeneration *newest = NULL;
	struct store_iter it = {0};

	for (const Pb__StackGeneration *g;
	     stack != NULL && (g = store_next_generation(store, stack_id, &it)) != NULL;)
		if (generation_is_way_back(g, stack->generation) &&
		    (newest == NULL || g->generation > newest->generation))
			newest = g;
	return newest;
}

/* Returns NULL if there is no way back, or if that generation lacks the service. */
static const Pb__ServiceSpec *find_spec_after_rollback(const struct store *store,
						       const Pb__Service *s)
{
	const Pb__StackGeneration *g = find_way_back(store, s->stack_id);

	return g != NULL ? stack_spec_find_service(g->spec, s->spec->name) : NULL;
}

/* The previous spec does not show this once a restart, such as a carry's, has followed the deploy. */
static bool rollback_mounts_other_volume(const struct store *store, const Pb__Service *s)
{
	const Pb__ServiceSpec *earlier = find_spec_after_rollback(store, s);
	const Pb__ContainerSpec *now = s->spec->task->container;

	for (size_t i = 0; earlier != NULL && i < earlier->task->container->n_mounts; i++) {
		const Pb__Mount *then = earlier->task->container->mounts[i];

		for (size_t k = 0; then->type == PB__MOUNT_TYPE__MOUNT_VOLUME && k < now->n_mounts;
		     k++)
			if (!now->mounts[k]->read_only &&
			    sw_streq(now->mounts[k]->target, then->target) &&
			    !sw_streq(now->mounts[k]->source, then->source))
				return true;
	}
	return false;
}

/* A stack's rollback also takes back the services whose updates have succeeded. */
static bool deploy_has_changed_data(const struct store *store, const Pb__Service *failed)
{
	struct store_iter it = {0};

	if (failed->update == NULL)
		return false;
	int64_t start_ms = find_start_of_deploy(store, failed);

	for (const Pb__Service *s;
	     (s = store_next_stack_service(store, failed->stack_id, &it)) != NULL;) {
		bool is_of_same_deploy = s->update != NULL && s->update->started_ms >= start_ms;

		if ((is_of_same_deploy && update_changes_data(s)) ||
		    rollback_mounts_other_volume(store, s))
			return true;
	}
	return false;
}

/* Returns the change that has lately given the service other files or a release, unless a deploy has followed. */
static const Pb__DataChange *find_recent_change(const struct survey *sv, const Pb__Service *s)
{
	const Pb__Stack *stack = store_stack(sv->store, s->stack_id);
	const Pb__DataChange *change =
		stack != NULL ? undo_log_find_last_of_release(sv->store, stack) : NULL;

	if (change == NULL || sv->context->now_ms - change->created_ms > RECENT_CHANGE_MS)
		return NULL;
	/* A migration changes data that the services which need it don't mount. */
	if (change->n_backups > 0)
		return change;
	sw_auto(ties) struct ties ties = ties_of_slot(s, 1);

	for (size_t i = 0; i < change->n_pieces; i++)
		if (ties_find(&ties, change->pieces[i]->name) != NULL)
			return change;
	return NULL;
}

/* Then the service that has failed returns to the original of its carry by itself. */
static bool would_undo_break_others(const struct survey *sv, const Pb__Service *failed)
{
	const Pb__DataChange *change = find_recent_change(sv, failed);
	struct store_iter it = {0};

	if (change == NULL || !update_has_failed_on_carry(failed, change))
		return false;
	for (const Pb__Service *s;
	     (s = store_next_stack_service(sv->store, failed->stack_id, &it)) != NULL;)
		if (update_works_on_staying_data(s, change))
			return true;
	return false;
}

#define ONLY_RELEASE_LABEL "To return only the release, and keep the data as it is now"

/* A program may refuse the files that it has been given, and no rollback brings its own back. */
static void offer_undo(const struct survey *sv, Pb__Problem *problem, const Pb__Service *s,
		       const Pb__DataChange *last)
{
	/* After several failed deploys, the last one's backup has what the first has damaged. */
	struct store_tx *view = store_tx_new(sv->store, 0);
	const Pb__DataChange *change =
		(last->n_backups > 0 ? undo_log_find_first_bad(view, last) : NULL) ?: last;

	store_tx_free(view);
	char *command = undo_view_advise_undo(sv->store, change);

	if (command == NULL)
		return;
	/* The present release may have migrated the data, or have come with data of its own. */
	bool has_new_release = change->n_backups > 0 || change->new_generation_id != 0;

	if (has_new_release && strstr(problem->command, " rollback ") != NULL) {
		problem_add_choice(problem, ONLY_RELEASE_LABEL, sw_strdup(problem->command));
		problem_set_next_step(problem,
				      sw_asprintf("swarmctl service logs %s", s->spec->name));
	}
	sw_autofree char *label = sw_asprintf(
		"To return %s to its data%s from before %s, and set later writes aside",
		change->project, change->new_generation_id != 0 ? " and its release" : "",
		undo_log_describe_kind(change->kind));

	problem_add_choice(problem, label, command);
}

static bool was_restored_from(const struct store *store, const Pb__ReplacedData *piece,
			      const Pb__SavedPoint *point)
{
	const Pb__VolumeCopy *c =
		store_next_volume_copy(store, piece->name, &(struct store_iter){0});
	const Pb__VolumeGroup *g = c != NULL ? store_volume_group(store, c->group_id) : NULL;

	return g != NULL && sw_skip_prefix(group_operation(g)->snapshot, point->snapshot) != NULL;
}

/*
 * A project's newest backup is often the one before its last deploy, and so is of the release before.
 * Returns that deploy's entry, if the restore has given its backup to the present release.
 */
static const Pb__DataChange *find_deploy_of_backup(const struct store *store,
						   const Pb__DataChange *restore)
{
	struct store_iter it = {0};

	if (restore->kind != PB__DATA_CHANGE_KIND__CHANGE_RESTORE ||
	    restore->new_generation_id != 0)
		return NULL;
	for (const Pb__DataChange *e;
	     (e = store_next_data_change(store, restore->project, &it)) != NULL;) {
		bool has_changed_release = e->new_generation_id != 0 && e->generation_id != 0;

		for (size_t i = 0; has_changed_release && e->n_backups > 0 && i < restore->n_pieces;
		     i++)
			if (was_restored_from(store, restore->pieces[i], e->backups[0]))
				return e;
	}
	return NULL;
}

static void offer_release_of_backup(const struct survey *sv, Pb__Problem *problem,
				    const Pb__DataChange *restore)
{
	const Pb__DataChange *deploy = find_deploy_of_backup(sv->store, restore);
	char *command = deploy != NULL ? undo_view_advise_undo(sv->store, deploy) : NULL;

	if (command != NULL)
		problem_add_choice(
			problem,
			"To run the restored backup with the release that wrote it, and set "
			"later writes aside",
			command);
}

static bool is_paused_update(const struct finding *f)
{
	return f->kind == FINDING_UPDATE_PAUSED || f->kind == FINDING_ROLLBACK_PAUSED;
}

static bool is_failure_of_program(const struct finding *f)
{
	return f->kind == FINDING_FAILING || f->kind == FINDING_CRASH_LOOP ||
	       f->kind == FINDING_GAVE_UP;
}

/* The update that a carry begins only restarts the tasks, so there is nothing to roll back. */
static bool is_only_restart(const Pb__Service *s)
{
	if (s->prev_spec == NULL || s->prev_spec->task == NULL || s->update == NULL ||
	    s->update->is_of_stack)
		return false;
	sw_automsg Pb__ServiceSpec *before = msg_clone_of(Pb__ServiceSpec, s->prev_spec);

	before->task->force_update = s->spec->task->force_update;
	return msg_equal(&before->base, &s->spec->base);
}

/* Swarm's own rollback returns no data, and a migration that has failed may have changed some. */
static bool is_failure_of_release(const struct finding *f)
{
	return is_paused_update(f) || f->kind == FINDING_ROLLED_BACK ||
	       f->kind == FINDING_RUN_FAILED;
}

static void advise_after_data_change(const struct survey *sv, Pb__Problem *problem,
				     const struct condition *c, const struct finding *f)
{
	const Pb__Service *s = c->service;
	bool has_failed_to_restart = is_paused_update(f) && is_only_restart(s);

	if (!is_failure_of_release(f) && !is_failure_of_program(f))
		return;
	const Pb__DataChange *change = find_recent_change(sv, s);

	if (change == NULL)
		return;
	if (has_failed_to_restart && c->n_running >= c->n_replicas) {
		/* Its files have been put back since. Only another update ends the pause. */
		problem_set_next_step(
			problem, sw_asprintf("swarmctl service update --force %s", s->spec->name));
		return;
	}
	if (has_failed_to_restart)
		problem_set_next_step(problem,
				      sw_asprintf("swarmctl service logs %s", s->spec->name));
	offer_undo(sv, problem, s, change);
	offer_release_of_backup(sv, problem, change);
}

/* Whether the stack has generations, but none that a rollback would return to. */
static bool has_no_way_back(const struct store *store, uint64_t stack_id)
{
	return store_stack(store, stack_id) != NULL &&
	       store_next_generation(store, stack_id, &(struct store_iter){0}) != NULL &&
	       find_way_back(store, stack_id) == NULL;
}

/* Returns a service that has the generation's update, and has not been rolled back or changed since. */
static const Pb__Service *find_service_of_release(const struct store *store,
						  const Pb__StackGeneration *g)
{
	struct store_iter it = {0};

	for (const Pb__Service *s; (s = store_next_stack_service(store, g->stack_id, &it)) != NULL;)
		if (!s->removing && !service_is_job(s) && s->update != NULL &&
		    s->update->is_of_stack && s->update->started_ms >= g->created_ms &&
		    s->update->state < PB__UPDATE_STATE__ROLLBACK_RUNNING)
			return s;
	return NULL;
}

/* An undo would set later writes aside, so this choice comes before it. */
static void offer_rollback(const struct survey *sv, Pb__Problem *problem, const Pb__Service *s)
{
	const Pb__Stack *stack = store_stack(sv->store, s->stack_id);
	const Pb__DataChange *change = find_recent_change(sv, s);
	const Pb__StackGeneration *g = NULL;
	struct store_iter it = {0};

	while (stack != NULL && (g = store_next_generation(sv->store, stack->id, &it)) != NULL &&
	       g->generation != stack->generation)
		continue;
	bool is_offered_undo =
		change != NULL && change->kind == PB__DATA_CHANGE_KIND__CHANGE_DEPLOY;

	if (g == NULL || (!g->failed && !is_offered_undo) || problem->can_roll_back)
		return;
	const Pb__Service *left = find_service_of_release(sv->store, g);

	if (left == NULL || deploy_has_changed_data(sv->store, left))
		return;
	if (left != s)
		problem_add_detail(problem, "%s still runs that release.", left->spec->name);
	problem_add_choice(problem, ONLY_RELEASE_LABEL,
			   sw_asprintf("swarmctl stack rollback %s", stack->name));
}

/* Returns the service whose failure has rolled this one back, or NULL. The caller frees the name. */
static char *find_culprit(const Pb__Service *s)
{
	return s->update != NULL ? rollback_find_culprit(s->update) : NULL;
}

static bool has_ended_before(const Pb__UpdateStatus *u, const Pb__UpdateStatus *other)
{
	return other != NULL && u->completed_ms != 0 && u->completed_ms < other->started_ms;
}

static void name_followers(const struct survey *sv, Pb__Problem *problem, const Pb__Service *failed)
{
	sw_auto(sw_buf) struct sw_buf names = SW_BUF_INIT(1 << 16);
	struct store_iter it = {0};
	size_t n = 0;

	for (const Pb__Service *s;
	     failed->stack_id != 0 &&
	     (s = store_next_stack_service(sv->store, failed->stack_id, &it)) != NULL;) {
		sw_autofree char *culprit = find_culprit(s);

		if (culprit != NULL && sw_streq(culprit, failed->spec->name) &&
		    !has_ended_before(s->update, failed->update) && n++ < PROBLEM_NAMES_MAX)
			sw_buf_addf(&names, "%s%s", n > 1 ? ", " : "", s->spec->name);
	}
	if (n > 0)
		problem_add_detail(problem, "Rolled back with it: %s%s.", sw_buf_str(&names),
				   n > PROBLEM_NAMES_MAX ? " and more" : "");
}

/* A deploy that only leaves a service out makes no generation, so just the project's record shows it. */
static bool was_left_out_since(const struct store *store, const Pb__Service *s,
			       const Pb__StackGeneration *g)
{
	const Pb__Project *project = (const Pb__Project *)store_find_by_name(
		store, PB__KIND__KIND_PROJECT, g->spec->name);
	sw_autofree char *prefix = sw_asprintf("%s_", g->spec->name);
	const char *key = sw_skip_prefix(s->spec->name, prefix);

	if (project == NULL || project->identity == NULL || key == NULL ||
	    !spec_follows_compose(s->spec) || project->updated_ms <= g->created_ms)
		return false;
	for (size_t i = 0; i < project->identity->n_services; i++)
		if (sw_streq(project->identity->services[i]->name, key))
			return false;
	return true;
}

/* One that is newer than the generation has come through Docker's API, with the stack's label. */
static bool is_orphan(const struct store *store, const Pb__Service *s)
{
	const Pb__Stack *stack = store_stack(store, s->stack_id);
	struct store_iter it = {0};

	if (stack == NULL)
		return false;
	for (const Pb__StackGeneration *g;
	     (g = store_next_generation(store, stack->id, &it)) != NULL;)
		if (g->generation == stack->generation && g->spec != NULL)
			return s->created_ms <= g->created_ms &&
			       (stack_spec_find_service(g->spec, s->spec->name) == NULL ||
				was_left_out_since(store, s, g));
	return false;
}

static void check_owed_migration(struct survey *sv, const Pb__Service *s)
{
	if (s->removing || !service_is_owed(s))
		return;
	Pb__Problem *p = new_problem(PROBLEM_MIGRATION_OWED, s);

	problem_add_detail(p, "A restore or an undo has brought data from before it. The next "
			      "\"swarmctl up\" runs it.");
	survey_add(sv, p);
}

static void check_orphan(struct survey *sv, const Pb__Service *s, const Pb__HttpSite *site)
{
	if (site->n_rules == 0 || s->stopped || !is_orphan(sv->store, s))
		return;
	Pb__Problem *p = new_problem(PROBLEM_ORPHAN_ROUTE, s);

	problem_add_detail(p, "Visitors can still reach it at %s.",
			   *site->rules[0]->host != 0 ? site->rules[0]->host : "any host name");
	survey_add(sv, p);
}

static void check_open_ports(struct survey *sv, const Pb__Service *s, const Pb__HttpSite *site)
{
	if (s->removing || s->one_off || s->stopped)
		return;
	sw_auto(open_ports) struct open_ports ports = open_ports_find(s->spec, site);
	Pb__Problem *p = NULL;

	for (size_t i = 0; i < ports.n && i < PROBLEM_NAMES_MAX; i++) {
		if (ports.items[i].is_meant)
			continue;
		sw_autofree char *text = open_port_describe(&ports.items[i]);
		sw_autofree char *advice = open_port_advise(&ports.items[i], s->spec->name);

		if (p == NULL)
			p = new_problem(PROBLEM_PORT_OPEN, s);
		problem_add_detail(p, "It %s.", text);
		problem_add_sentence(p, advice);
	}
	if (p != NULL)
		survey_add(sv, p);
}

static void check_service(struct survey *sv, const struct condition *c)
{
	const Pb__Service *s = c->service;
	const Pb__HttpSite *site = store_http_site(sv->store, s->id);
	const struct finding *f = condition_main_finding(c);
	struct finding_hints hints = {0};
	const struct store_object *node = NULL;

	if (!s->removing && !s->one_off && site != NULL) {
		check_certificates(sv, s, site);
		check_refused_routes(sv, s, site);
		check_restore_page(sv, s, site);
		check_orphan(sv, s, site);
	}
	if (!s->removing && s->maintenance != NULL)
		add_maintenance(sv, s);
	check_open_ports(sv, s, site);
	check_owed_migration(sv, s);
	if (c->harmed_task != NULL)
		survey_add_silent_fault(sv, s, c->harmed_task);
	sw_autofree char *culprit = find_culprit(s);

	/* One failure is one alert. `explain` still tells of each service that has followed it. */
	if (f == NULL || (f->kind == FINDING_ROLLED_BACK && culprit != NULL && sv->only == NULL))
		return;
	if (f->task != NULL)
		node = store_get(sv->store, PB__KIND__KIND_NODE, f->task->node_id);
	if (node != NULL)
		hints.node = store_object_name(PB__KIND__KIND_NODE, node);
	if (s->update != NULL)
		hints.failed_task = store_task(sv->store, s->update->failed_task_id);
	hints.has_no_way_back = has_no_way_back(sv->store, s->stack_id);
	bool spares_others = f->kind == FINDING_UPDATE_PAUSED && would_undo_break_others(sv, s);

	hints.goes_back_alone =
		spares_others || update_survives_rollback(s, find_way_back(sv->store, s->stack_id));
	/* `explain` goes on to list every node's reason. */
	if (f->kind == FINDING_NO_NODE && f->task != NULL && sv->overview != NULL)
		hints.closest_fit = describe_closest_fit(sv, f->task);
	Pb__Problem *problem = finding_describe(c, f, &hints);

	if (*problem->rollback_stack != 0 && deploy_has_changed_data(sv->store, s))
		problem_look_before_rollback(problem, s);
	if (f->kind == FINDING_ROLLED_BACK || is_paused_update(f))
		name_followers(sv, problem, s);
	if (!hints.has_no_way_back && (is_failure_of_release(f) || is_failure_of_program(f)))
		offer_rollback(sv, problem, s);
	if (!spares_others)
		advise_after_data_change(sv, problem, c, f);
	survey_add(sv, problem);
}

void survey_services(struct survey *sv)
{
	struct ordered_map_iter it = ordered_map_begin(&sv->services);

	for (size_t i = 0; sv->overview != NULL && i < sv->overview->services.n_items; i++)
		check_service(sv, &sv->verdicts[i].condition);
	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL;) {
		const struct condition c = store_judge(sv->store, s, sv->context->now_ms);

		check_service(sv, &c);
	}
}

/* ---- ports ---- */

/* The ports of one service that programs on the hosts have kept. */
struct held_ports {
	Pb__Problem *problem;
	size_t n;
};

static void note_kept_port(struct ordered_map *by_service, const Pb__Service *s,
			   const Pb__KeptPort *port, const char *node_name)
{
	struct held_ports *kept = ordered_map_get(by_service, ordered_map_id_key(s->id));

	if (kept == NULL) {
		kept = sw_new(struct held_ports);
		kept->problem = new_problem(PROBLEM_PORT_KEPT, s);
		ordered_map_set(by_service, ordered_map_id_key(s->id), kept);
	}
	if (kept->n++ >= PROBLEM_NAMES_MAX)
		return;
	sw_autofree char *text = kept_port_describe(port, node_name);

	problem_add_detail(kept->problem, "%s: %s.", s->spec->name, text);
}

void survey_kept_ports(struct survey *sv)
{
	sw_auto(ordered_map) struct ordered_map by_service = {0};

	for (size_t i = 0; i < sv->n_nodes; i++) {
		const Pb__Node *n = sv->nodes[i];
		const Pb__NodeDescription *d = n->description;

		for (size_t k = 0; d != NULL && !node_is_down(n) && k < d->n_kept_ports; k++) {
			const Pb__Service *s =
				store_service(sv->store, d->kept_ports[k]->service_id);

			if (s == NULL || s->removing)
				continue;
			if (survey_has_service(sv, s->id) || survey_has_node(sv, n->id))
				note_kept_port(&by_service, s, d->kept_ports[k], d->hostname);
		}
	}
	struct ordered_map_iter it = ordered_map_begin(&by_service);

	for (struct held_ports *kept; (kept = ordered_map_next(&it)) != NULL; free(kept)) {
		if (kept->n > PROBLEM_NAMES_MAX)
			problem_add_detail(kept->problem, "And %zu more.",
					   kept->n - PROBLEM_NAMES_MAX);
		problem_add_detail(kept->problem,
				   "Stop the program, or publish another port or address.");
		survey_add(sv, kept->problem);
	}
}
