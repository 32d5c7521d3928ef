/*
 * A program without a volume at the right path keeps its database in its container, and loses it at
 * the first update. Nodes look for such databases by themselves, so that a routine deploy need not ask.
 */
#include "manager/data/loose_data.h"

#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "base/units.h"
#include "manager/data/internal.h"
#include "proto/container.h"
#include "proto/data/access.h"
#include "proto/data/held_data.h"
#include "proto/msg.h"
#include "proto/revision.h"
#include "proto/service_state.h"
#include "proto/task_state.h"

static bool discards_containers(const struct data_review *r, const struct service_change *c)
{
	if (c->new->spec->replicas == 0 && c->old->spec->replicas > 0 && !service_is_global(c->new))
		return true;
	const Pb__Revision *before =
		store_tx_get(r->tx, PB__KIND__KIND_REVISION, c->old->revision_id);
	const Pb__Revision *after =
		store_tx_get(r->tx, PB__KIND__KIND_REVISION, c->new->revision_id);

	if (before == NULL || after == NULL)
		return false;
	return revision_lineage_id(before) != revision_lineage_id(after);
}

/* A stopped container has its files too. All replicas run one program, so the first will do. */
static const Pb__Task *find_first_task(const struct store *store, const Pb__Service *s)
{
	const Pb__Task *first = NULL;
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(store, s->id, &it)) != NULL;) {
		bool has_container = t->running_ms != 0 && task_counts_as_replica(t);

		if (has_container && (first == NULL || t->slot < first->slot))
			first = t;
	}
	return first;
}

/* The user has provided this place for the program's data, and the managers know of no write to it. */
static bool may_be_idle(const struct place *p, const Pb__Service *s, const Pb__Node *node)
{
	if (p->mount == NULL || p->name == NULL || !p->is_writable || !p->holds_data)
		return false;
	bool is_sent = p->mount->project != NULL && *p->mount->project->tree != 0;

	if (is_sent || !place_is_whole_directory(p) || mount_is_docker_socket(p->mount) ||
	    data_mark_at(s->spec, p->target) == DATA_SCRATCH)
		return false;
	const Pb__HeldData *item = held_data_find(node, p->name);

	return !held_data_has_files(item) || item->was_filled;
}

/* A copy of a running database may be torn, and one that starts on an empty volume makes new files. */
static char *advise_move(const struct data_review *r, const Pb__Service *s, const Pb__Task *t,
			 const char *directory)
{
	const char *name = s->spec->name;
	sw_autofree char *prefix = sw_asprintf("%s_", r->stack);
	const char *key = sw_skip_prefix(name, prefix) ?: name;
	sw_autofree char *task =
		t->slot != 0 ? sw_asprintf("%s.%u", name, t->slot) : sw_strdup(name);
	sw_autofree char *contents = sw_asprintf("%s/.", sw_streq(directory, "/") ? "" : directory);
	sw_autofree char *quoted = quote_shell_word(contents);
	/* Each database needs an archive of its own. */
	sw_autofree char *archive = r->report->n_risks == 0
					    ? sw_strdup("saved.tar")
					    : sw_asprintf("saved%zu.tar", r->report->n_risks + 1);
	sw_autofree char *save = sw_asprintf("\"swarmctl cp %s:%s - >%s\"", task, quoted, archive);
	sw_autofree char *load = sw_asprintf("\"swarmctl cp -a - %s:FOLDER <%s\"", task, archive);
	const char *edit = "Mount a volume at a FOLDER that has no code, and have the program keep "
			   "its database there";

	if (!spec_follows_compose(s->spec))
		return sw_asprintf(
			"to keep it, run %s while nothing writes to it. %s. Deploy with --yes and "
			"a command that only sleeps, run %s, and deploy the real command",
			save, edit, load);
	return sw_asprintf("to keep it, run \"swarmctl compose stop %s\" and %s. %s. Then run "
			   "\"swarmctl compose create --yes %s\", %s and \"swarmctl up -d\"",
			   key, save, edit, key, load);
}

/* `idle` is a mount that was probably meant for the database, or NULL. */
static void add_risk(struct data_review *r, const struct service_change *c, const Pb__Task *t,
		     const struct place *idle, const char *path)
{
	const char *name = c->old->spec->name;
	bool is_named = *path == '/';
	sw_autofree char *directory =
		is_named ? sw_path_resolve(path, "..") : sw_strdup("DIRECTORY");
	sw_autofree char *move = advise_move(r, c->old, t, directory);
	struct risk risk = {PB__RISK_KIND__RISK_HIDDEN_DATA, name, "", sw_hash_str(directory)};

	risk.owned_text = sw_asprintf(
		"service %s loses its database%s%s, which is in the container itself%s%s", name,
		is_named ? " " : "", is_named ? path : "",
		idle != NULL ? ", while nothing was ever written to its mount at " : "",
		idle != NULL ? idle->target : "");
	risk.owned_advice = sw_asprintf("%s. If nobody misses it, add \"" DATA_MARK_LABEL
					"%s=disposable\" to the service's deploy.labels",
					move, is_named ? directory : "/");
	review_add_risk(r, risk);
}

/* The new spec's marks count, so that one deploy can add them. */
static bool is_marked_disposable(const Pb__Service *s, const char *path)
{
	sw_autofree char *at = sw_path_clean_absolute(path);

	while (data_mark_at(s->spec, at) != DATA_SCRATCH) {
		if (sw_streq(at, "/"))
			return false;
		sw_autofree char *child = take_ptr(&at);

		at = sw_path_resolve(child, "..");
	}
	return true;
}

static char **ask_for_database(struct data_review *r, const Pb__Task *t)
{
	const char *path = review_ask_loose_database(r, t);

	return path != NULL ? sw_strv_add(NULL, path) : NULL;
}

static char **list_reported_databases(const Pb__Task *t)
{
	char **paths = NULL;

	for (size_t i = 0; i < t->n_diagnoses; i++)
		if (sw_streq(t->diagnoses[i]->code, "database-in-container") &&
		    t->diagnoses[i]->n_words > 0)
			paths = sw_strv_add(paths, t->diagnoses[i]->words[0]);
	return paths;
}

/* A node that has restarted no longer says what it had seen in a stopped container. */
static char **list_databases(struct data_review *r, const Pb__Task *t)
{
	char **paths = list_reported_databases(t);

	return paths == NULL && task_is_stopped(t) ? ask_for_database(r, t) : paths;
}

/* Replicas each have files of their own, and Redis saves its dump unasked. */
static bool looks_like_cache(const Pb__Service *s, const char *path)
{
	return service_count_writers(s) > 1 || service_is_global(s) ||
	       sw_ends_with(path, "/dump.rdb");
}

static void judge_change(struct data_review *r, const struct service_change *c)
{
	const struct store *store = store_tx_get_store(r->tx);
	const Pb__Task *t = find_first_task(store, c->old);

	if (t == NULL)
		return;
	const struct places *places = review_places_before(r, c->old, t->slot ?: 1);
	const struct place *idle = NULL;
	sw_autostrv char **paths = list_databases(r, t);

	for (size_t i = 0; idle == NULL && i < places_count(places); i++) {
		const struct place *p = places_nth(places, i);

		if (!may_be_idle(p, c->new, store_node(store, t->node_id)))
			continue;
		paths = paths ?: ask_for_database(r, t);
		if (paths == NULL)
			return;
		if (!review_ask_if_written(r, p->name, t->node_id))
			idle = p;
	}
	for (size_t i = 0; i < sw_strv_len(paths); i++)
		if (!is_marked_disposable(c->new, paths[i]) &&
		    (idle != NULL || !looks_like_cache(c->old, paths[i])))
			add_risk(r, c, t, idle, paths[i]);
}

/* Whether one of the new services may be a removed one under another name. */
static bool creates_service(const struct data_review *r)
{
	for (size_t i = 0; i < r->n_changes; i++)
		if (r->changes[i].old == NULL)
			return true;
	return false;
}

void loose_data_find(struct data_review *r)
{
	bool may_rename = creates_service(r);

	for (size_t i = 0; i < r->n_changes; i++) {
		const struct service_change *c = &r->changes[i];

		if (c->old == NULL || service_is_job(c->old))
			continue;
		if (c->new != NULL ? discards_containers(r, c) : may_rename)
			judge_change(r, &(struct service_change){c->old, c->new ?: c->old});
	}
}

int loose_data_check_can_leave(const struct store *s, const Pb__Task *t, struct sw_error *err)
{
	const Pb__Service *service = store_service(s, t->service_id);

	if (!task_counts_as_replica(t) || !service_has_places(service) || service_is_job(service) ||
	    service->spec->task->is_preview)
		return 0;
	sw_autostrv char **paths = list_reported_databases(t);

	for (size_t i = 0; i < sw_strv_len(paths); i++) {
		const char *name = service->spec->name;
		bool is_named = *paths[i] == '/';

		if (!is_marked_disposable(service, paths[i]) &&
		    !looks_like_cache(service, paths[i]))
			return sw_fail(
				err, SW_EPRECOND,
				"service %s would lose its database%s%.100s, which is in the "
				"container itself. " LOOSE_DATA_HINT,
				name, is_named ? " " : "", is_named ? paths[i] : "", name);
	}
	return 0;
}
