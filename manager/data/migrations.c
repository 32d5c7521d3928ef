#include "manager/data/migrations.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/backup/backup_tags.h"
#include "proto/msg.h"
#include "proto/service_state.h"

static uint64_t hash_words(uint64_t hash, char *const *words, size_t n)
{
	for (size_t i = 0; i < n; i++)
		hash = hash * 31 + sw_hash_str(words[i]);
	return hash * 31 + n;
}

/* The names of the service and its image are left out, so that a renamed project has the same keys. */
static uint64_t key_of(const struct store_tx *tx, const Pb__Service *job)
{
	const Pb__ContainerSpec *c = job->spec->task->container;
	uint64_t key = sw_hash_str(strchr(c->image, '@') ?: c->image);

	key = hash_words(key, c->entrypoint, c->n_entrypoint);
	key = hash_words(key, c->command, c->n_command);
	key = hash_words(key, c->env, c->n_env);
	/* The statements may be in a mounted folder, or in a config. */
	for (size_t i = 0; i < c->n_mounts; i++)
		if (c->mounts[i]->project != NULL && c->mounts[i]->read_only)
			key += sw_hash_str(c->mounts[i]->project->tree);
	for (size_t i = 0; i < c->n_configs; i++) {
		const Pb__Config *config =
			store_tx_get(tx, PB__KIND__KIND_CONFIG, c->configs[i]->object_id);

		if (config != NULL)
			key += sw_hash(config->spec->data.data, config->spec->data.len);
	}
	return key;
}

static bool has_key(const Pb__MigrationList *list, uint64_t key)
{
	for (size_t i = 0; i < list->n_keys; i++)
		if (list->keys[i] == key)
			return true;
	return false;
}

Pb__MigrationList *migrations_list(const struct store *s, const Pb__Stack *stack)
{
	Pb__MigrationList *list = stack->migrated != NULL
					  ? msg_clone(&stack->migrated->base)
					  : msg_new(&pb__migration_list__descriptor);
	struct store_tx *view = store_tx_new(s, 0);
	struct store_iter it = {0};

	for (const Pb__Service *job; (job = store_next_stack_service(s, stack->id, &it)) != NULL;)
		if (service_is_migration(job) &&
		    service_last_run_has_state(job, PB__JOB_STATE__JOB_SUCCEEDED) &&
		    !service_is_owed(job) && !has_key(list, key_of(view, job)))
			migration_list_add(list, key_of(view, job));
	store_tx_free(view);
	return list;
}

void migrations_remember(const struct store *s, Pb__Stack *stack)
{
	sw_automsg Pb__MigrationList *list = migrations_list(s, stack);

	msg_cleanup(&stack->migrated);
	stack->migrated = list->n_keys > 0 ? take_ptr(&list) : NULL;
}

static bool is_about_to_run(const Pb__Service *job)
{
	return !job->stopped && (service_last_run(job) == NULL || job->must_start ||
				 service_last_run_has_state(job, PB__JOB_STATE__JOB_ACTIVE));
}

/* With a run on record that has had no task, the job does not start, and its dependents do. */
static void pass_over(Pb__Service *s, int64_t now_ms)
{
	Pb__JobRun *run = msg_new(&pb__job_run__descriptor);

	if (s->job == NULL)
		s->job = msg_new(&pb__job_status__descriptor);
	for (size_t i = 0; i < s->job->n_history; i++)
		if (s->job->history[i]->state == PB__JOB_STATE__JOB_ACTIVE) {
			s->job->history[i]->state = PB__JOB_STATE__JOB_REPLACED;
			s->job->history[i]->ended_ms = now_ms;
		}
	run->number = ++s->job->runs;
	run->started_ms = run->ended_ms = now_ms;
	run->state = PB__JOB_STATE__JOB_SUCCEEDED;
	run->revision_id = s->revision_id;
	run->total = run->completed = run->deleted_completed_tasks = s->spec->replicas;
	msg_add(&s->job->history, &s->job->n_history, run);
	s->must_start = false;
	s->dependencies_met = true;
}

static void follow_data(struct store_tx *tx, const Pb__Service *service,
			const Pb__MigrationList *done)
{
	if (!service_is_migration(service) || service->removing)
		return;
	Pb__Service *s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, service->id);
	bool was_cut_short = service_last_run_has_state(s, PB__JOB_STATE__JOB_ACTIVE);

	if (is_about_to_run(s))
		pass_over(s, store_tx_now(tx));
	/* The next deploy runs one that has failed or was stopped in any case. */
	if (service_last_run_has_state(s, PB__JOB_STATE__JOB_SUCCEEDED))
		s->job->is_owed = done != NULL ? !has_key(done, key_of(tx, s))
					       : s->job->is_owed || was_cut_short;
}

void migrations_follow_data(struct store_tx *tx, const Pb__Stack *stack,
			    const Pb__MigrationList *done)
{
	const struct store *store = store_tx_get_store(tx);
	struct store_iter stored = {0}, changes = {0};

	for (const Pb__Service *s;
	     (s = store_next_stack_service(store, stack->id, &stored)) != NULL;)
		follow_data(tx, s, done);
	for (struct store_change c; store_tx_next_change(tx, PB__KIND__KIND_SERVICE, &changes, &c);)
		if (c.old == NULL && c.new != NULL &&
		    ((const Pb__Service *)c.new)->stack_id == stack->id)
			follow_data(tx, (const Pb__Service *)c.new, done);
	if (done != NULL && (done->n_keys > 0 || stack->migrated != NULL)) {
		Pb__Stack *edited = store_tx_edit(tx, PB__KIND__KIND_STACK, stack->id);

		msg_cleanup(&edited->migrated);
		edited->migrated = msg_clone_of(Pb__MigrationList, done);
	}
}
