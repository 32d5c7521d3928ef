/*
 * Keeps the most recent generations (deployed versions) of each stack, for rollbacks. A generation
 * stores the IDs of its secrets and configs, not their data. The secrets and configs are therefore
 * kept while a generation refers to them (manager/orch/stacks.c).
 */
#include "manager/control/internal.h"

#include "base/mem.h"
#include "manager/data/release_spec.h"
#include "manager/data/undo_log.h"
#include "manager/store/completion.h"
#include "proto/condition/placeless.h"
#include "proto/generation.h"
#include "proto/msg.h"
#include "proto/task_state.h"

#include <inttypes.h>
#include <string.h>

enum { GENERATIONS_KEPT = 10 };
/* A service that fails later than this has probably worked before. */
enum { FIRST_START_MAX_MS = 60 * 60 * 1000 };

/*
 * The last good generation stays, however many failed ones follow it. So do those that ran before the
 * latest changes to the project's data.
 */
static void prune_generations(const struct store *s, struct store_tx *tx, uint64_t stack_id,
			      uint64_t newest_generation)
{
	struct store_iter it = {0};
	uint64_t last_good = 0;

	for (const Pb__StackGeneration *g; (g = store_next_generation(s, stack_id, &it)) != NULL;)
		if (!((const Pb__StackGeneration *)store_tx_get(tx, PB__KIND__KIND_STACK_GENERATION,
								g->id))
			     ->failed &&
		    g->generation > last_good)
			last_good = g->generation;
	it = (struct store_iter){0};
	for (const Pb__StackGeneration *g; (g = store_next_generation(s, stack_id, &it)) != NULL;)
		if (g->generation + GENERATIONS_KEPT <= newest_generation &&
		    g->generation != last_good &&
		    !undo_log_pins_generation(s, g->spec->name, g->id))
			store_tx_remove(tx, PB__KIND__KIND_STACK_GENERATION, g->id);
}

/*
 * A container that has done its work may be started again, as by a scheduler, and a failure then says
 * nothing about its release. Without restarts, only such a start gives it a second run.
 */
static bool may_have_completed(const struct store *s, const Pb__Service *service)
{
	struct store_iter it = {0};

	if (!service_may_complete(service))
		return false;
	bool never_restarts =
		service->spec->task->restart->condition == PB__RESTART_CONDITION__RESTART_NONE;

	for (const Pb__Task *t; (t = store_next_service_task(s, service->id, &it)) != NULL;) {
		bool has_lost_first_run =
			t->first_task_id != 0 && store_task(s, t->first_task_id) == NULL;

		if (t->state == PB__TASK_STATE__TASK_COMPLETE ||
		    (never_restarts && has_lost_first_run))
			return true;
	}
	return false;
}

static bool has_successful_run(const Pb__Service *service)
{
	for (size_t i = 0; service->job != NULL && i < service->job->n_history; i++)
		if (service->job->history[i]->state == PB__JOB_STATE__JOB_SUCCEEDED)
			return true;
	return false;
}

static bool has_never_started(const struct store *s, const Pb__Service *service, int64_t now_ms)
{
	if (service->update != NULL || now_ms - service->created_ms > FIRST_START_MAX_MS)
		return false;
	const struct condition c = store_judge(s, service, now_ms);

	return condition_is_down(&c) && !may_have_completed(s, service) &&
	       !has_successful_run(service);
}

/* Whether the generation's update has started no task, because no node takes one. */
static bool has_found_no_node(const struct store *s, const Pb__Service *service,
			      const Pb__StackGeneration *g)
{
	const Pb__UpdateStatus *u = service->update;
	struct store_iter it = {0};
	bool has_refused_task = false;

	if (u == NULL || u->state != PB__UPDATE_STATE__UPDATE_RUNNING ||
	    u->started_ms < g->created_ms)
		return false;
	for (const Pb__Task *t; (t = store_next_service_task(s, service->id, &it)) != NULL;) {
		if (t->revision_id != service->revision_id)
			continue;
		if (t->node_id != 0 && t->created_ms >= u->started_ms)
			return false;
		has_refused_task |= task_phase(t) == PHASE_UNPLACED && *t->message != 0 &&
				    !task_lacked_place_before(t, u->started_ms);
	}
	return has_refused_task;
}

/* An update that still waits for its migration has never served, so a rollback must not go there. */
static bool has_never_worked(const struct store *s, const Pb__Service *service,
			     const Pb__StackGeneration *g, int64_t now_ms)
{
	if (service->update != NULL && service->update->state == PB__UPDATE_STATE__UPDATE_RUNNING &&
	    spec_awaits_completion_of(service->spec, service->blocked_by))
		return true;
	if (has_found_no_node(s, service, g))
		return true;
	return service->created_ms >= g->created_ms && has_never_started(s, service, now_ms);
}

/* A new service has no update that could fail, so it is judged when the next deploy comes. */
static void judge_previous_generation(const struct store *s, struct store_tx *tx, uint64_t stack_id,
				      uint64_t previous)
{
	const Pb__StackGeneration *g;
	struct store_iter it = {0};

	while ((g = store_next_generation(s, stack_id, &it)) != NULL && g->generation != previous)
		continue;
	it = (struct store_iter){0};
	for (const Pb__Service *service;
	     g != NULL && (service = store_next_stack_service(s, stack_id, &it)) != NULL;)
		if (has_never_worked(s, service, g, store_tx_now(tx)))
			((Pb__StackGeneration *)store_tx_edit(tx, PB__KIND__KIND_STACK_GENERATION,
							      g->id))
				->failed = true;
}

static void wipe_data(ProtobufCBinaryData *blob)
{
	if (blob->data != NULL)
		explicit_bzero(blob->data, blob->len);
	free(blob->data);
	*blob = (ProtobufCBinaryData){0};
}

static void replace_data_with_ids(const struct store_tx *tx, Pb__StackGeneration *g)
{
	Pb__StackSpec *spec = g->spec;

	g->secret_ids = sw_new_n(uint64_t, spec->n_secrets);
	g->config_ids = sw_new_n(uint64_t, spec->n_configs);
	g->n_secret_ids = spec->n_secrets;
	g->n_config_ids = spec->n_configs;
	for (size_t i = 0; i < spec->n_secrets; i++) {
		wipe_data(&spec->secrets[i]->data);
		(void)ctl_find_by_name(tx, PB__KIND__KIND_SECRET, spec->secrets[i]->name,
				       &g->secret_ids[i]);
	}
	for (size_t i = 0; i < spec->n_configs; i++) {
		wipe_data(&spec->configs[i]->data);
		(void)ctl_find_by_name(tx, PB__KIND__KIND_CONFIG, spec->configs[i]->name,
				       &g->config_ids[i]);
	}
}

void ctl_save_generation(struct control *c, struct store_tx *tx, uint64_t stack_id,
			 uint64_t generation, const Pb__StackSpec *spec, const char *commit)
{
	Pb__StackGeneration *g = sw_new(Pb__StackGeneration);

	pb__stack_generation__init(g);
	g->id = ctl_new_id(c);
	g->stack_id = stack_id;
	g->generation = generation;
	if (commit != NULL)
		msg_set_str(&g->commit, commit);
	g->spec = msg_clone_of(Pb__StackSpec, spec);
	for (size_t i = 0; i < g->spec->n_services; i++)
		ctl_normalize_ports(g->spec->services[i]);
	release_set_name(tx, stack_id, g->spec);
	replace_data_with_ids(tx, g);
	store_tx_create(tx, PB__KIND__KIND_STACK_GENERATION, g);
	judge_previous_generation(c->env.store, tx, stack_id, generation - 1);
	prune_generations(c->env.store, tx, stack_id, generation);
}

/*
 * Finds a generation by number. The number 0 means the previous generation, skipping any that
 * failed.
 */
static const Pb__StackGeneration *find_generation(const struct store *s, const Pb__Stack *stack,
						  uint64_t generation)
{
	const Pb__StackGeneration *best = NULL;
	struct store_iter it = {0};

	for (const Pb__StackGeneration *g; (g = store_next_generation(s, stack->id, &it)) != NULL;)
		if (generation != 0 ? g->generation == generation
				    : generation_is_way_back(g, stack->generation) &&
					      (best == NULL || g->generation > best->generation))
			best = g;
	return best;
}

int ctl_find_generation(const struct store *store, const Pb__Stack *stack, uint64_t generation,
			const Pb__StackGeneration **ret, struct sw_error *err)
{
	const Pb__StackGeneration *g = *ret = find_generation(store, stack, generation);

	if (g == NULL && generation == 0 && stack->generation > 1)
		return sw_fail(err, SW_EPRECOND,
			       "stack %s has no earlier generation to roll back to, because each "
			       "one has failed too. Correct your files and deploy again, or choose "
			       "a generation from \"swarmctl stack history %s\"",
			       stack->name, stack->name);
	if (g == NULL && generation == 0)
		return sw_fail(err, SW_EPRECOND,
			       "stack %s has no earlier generation to roll back to", stack->name);
	if (g == NULL)
		return sw_fail(err, SW_ENOTFOUND,
			       "stack %s has no generation %" PRIu64 ": the current one is %" PRIu64
			       ", and only the last %d are retained",
			       stack->name, generation, stack->generation, GENERATIONS_KEPT);
	return 0;
}

int ctl_load_generation(const struct store *store, const Pb__Stack *stack, uint64_t generation,
			Pb__StackSpec **ret, const Pb__StackGeneration **ret_stored,
			struct sw_error *err)
{
	const Pb__StackGeneration *g;

	if (ctl_find_generation(store, stack, generation, &g, err) != 0)
		return err->code;
	*ret = release_load_spec(store, g);
	*ret_stored = g;
	return 0;
}
