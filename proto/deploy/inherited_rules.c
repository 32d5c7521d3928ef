#include "proto/deploy/inherited_rules.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/compose_rules.h"
#include "proto/container/compose_container.h"
#include "proto/container/restart_label.h"
#include "proto/data/anonymous_volumes.h"
#include "proto/deploy/rules.h"
#include "proto/expand.h"
#include "proto/msg.h"
#include "proto/stack_index.h"

#define EFFECTS_OF_SWITCH                                                                        \
	"without a restart policy, a container now runs again even after it has succeeded, and " \
	"a bad update is no longer rolled back by default. To go back, run \"swarmctl up\""

static const char *label_of(const Pb__ServiceSpec *spec, const char *key)
{
	return msg_kv_get(spec->labels, spec->n_labels, key);
}

/* ---- restoring one spec ---- */

static int compare_keys(const void *a, const void *b)
{
	return strcmp((*(Pb__KeyValue *const *)a)->key, (*(Pb__KeyValue *const *)b)->key);
}

/* Another order would look like a change. Clients sort their labels, but some are added later. */
static void order_labels(Pb__ServiceSpec *spec, const Pb__ServiceSpec *deployed)
{
	const size_t n = spec->n_labels;

	SW_ASSERT(n > 0);
	qsort(spec->labels, n, sizeof *spec->labels, compare_keys);
	if (deployed->n_labels != n)
		return;
	sw_autofree Pb__KeyValue **ordered = sw_new_n(Pb__KeyValue *, n);
	sw_autofree bool *is_taken = sw_new_n(bool, n);

	for (size_t i = 0; i < n; i++) {
		Pb__KeyValue **found = bsearch(&deployed->labels[i], spec->labels, n,
					       sizeof *spec->labels, compare_keys);

		if (found == NULL || is_taken[found - spec->labels])
			return;
		is_taken[found - spec->labels] = true;
		ordered[i] = *found;
	}
	memcpy(spec->labels, ordered, n * sizeof *ordered);
}

static void restore_labels(Pb__ServiceSpec *spec, const Pb__ServiceSpec *deployed)
{
	/* Files that are read by other rules give none of these, or give them only in some cases. */
	static const char *const keys[] = {
		ANONYMOUS_VOLUMES_LABEL, COMPATIBILITY_LABEL, CONFIG_HASH_LABEL,
		CONTAINER_NAME_LABEL,    EXPOSE_LABEL,        RESTART_LABEL};
	const char *wait = anonymous_policy_names[ANONYMOUS_WAIT];
	/* "keep" is the default of mixed rules for a service that may move. Waiting loses no data. */
	bool has_mixed_default =
		anonymous_policy_of(spec->labels, spec->n_labels) == ANONYMOUS_KEEP &&
		anonymous_policy_of(deployed->labels, deployed->n_labels) == ANONYMOUS_WAIT;

	msg_kv_set(&spec->labels, &spec->n_labels, RULES_LABEL, RULES_COMPOSE);
	if (has_mixed_default)
		msg_kv_set(&spec->labels, &spec->n_labels, ANONYMOUS_VOLUMES_LABEL, wait);
	for (size_t i = 0; i < SW_COUNT(keys); i++) {
		const char *value = label_of(deployed, keys[i]);

		if (value != NULL && label_of(spec, keys[i]) == NULL)
			msg_kv_set(&spec->labels, &spec->n_labels, keys[i], value);
	}
	/* A new service from a file with version 3.x has no policy yet. */
	if (deployed->task == NULL && label_of(spec, ANONYMOUS_VOLUMES_LABEL) == NULL)
		msg_kv_set(&spec->labels, &spec->n_labels, ANONYMOUS_VOLUMES_LABEL, wait);
	order_labels(spec, deployed);
}

/* The default is "on-failure" under `swarmctl up`, and "none" under the name docker-compose. */
static void restore_restart_default(Pb__ServiceSpec *spec, const Pb__ServiceSpec *deployed)
{
	const Pb__RestartPolicy *old = deployed->task != NULL ? deployed->task->restart : NULL;
	bool is_job = spec->mode == PB__SERVICE_MODE__REPLICATED_JOB ||
		      spec->mode == PB__SERVICE_MODE__GLOBAL_JOB;
	bool never_restarted = old != NULL && old->condition == PB__RESTART_CONDITION__RESTART_NONE;

	if (spec->task->restart != NULL || is_job)
		return;
	spec->task->restart = msg_new(&pb__restart_policy__descriptor);
	spec->task->restart->condition = never_restarted
						 ? PB__RESTART_CONDITION__RESTART_NONE
						 : PB__RESTART_CONDITION__RESTART_ON_FAILURE;
}

/* Adds what cli/compose adds under Compose's rules. `deployed` is NULL for a new service. */
static void restore(Pb__ServiceSpec *spec, const Pb__ServiceSpec *deployed)
{
	static const Pb__ServiceSpec no_spec = PB__SERVICE_SPEC__INIT;
	const Pb__Resources *limits = spec->task->limits;

	restore_labels(spec, deployed ?: &no_spec);
	restore_restart_default(spec, deployed ?: &no_spec);
	escape_container_templates(spec->task->container);
	if (limits != NULL && limits->block_io != NULL)
		limits->block_io->best_effort = false;
}

/* ---- a stack ---- */

/* The caller frees the result, which has an entry for each service of `spec`: NULL if it is new. */
static const Pb__ServiceSpec **match_deployed(const Pb__StackSpec *spec,
					      const struct deploy_state *state)
{
	sw_auto(stack_index) struct stack_index index = stack_index_make(spec);
	const Pb__ServiceSpec **deployed = sw_new_n(const Pb__ServiceSpec *, spec->n_services + 1);

	for (size_t i = 0; i < state->n_services; i++) {
		const Pb__Service *s = state->services[i];
		size_t position = stack_index_position(&index, s->spec->name);

		if (position != SIZE_MAX && !s->removing && !s->one_off)
			deployed[position] = s->spec;
	}
	return deployed;
}

static bool needs_protection(const Pb__StackSpec *spec, const struct deploy_state *state)
{
	return !rules_of_stack(spec)->are_kept && deploy_state_follows_compose(state, spec);
}

/*
 * An older client sends the same with and without `--rules stack`. To keep the rules by mistake costs
 * a second deploy. To drop them by mistake replaces a database, and runs a finished job for ever.
 */
void inherited_rules_apply_to_stack(Pb__StackSpec *spec, const struct deploy_state *state,
				    Pb__StackApplyReply *reply)
{
	if (!needs_protection(spec, state))
		return;
	sw_autofree const Pb__ServiceSpec **deployed = match_deployed(spec, state);
	bool has_kept = false;

	for (size_t i = 0; i < spec->n_services; i++) {
		Pb__ServiceSpec *s = spec->services[i];
		bool is_complete = s->task != NULL && s->task->container != NULL;
		bool has_other_rules =
			deployed[i] != NULL && !rules_of_service(deployed[i])->are_kept;

		if (!is_complete || has_other_rules) /* the first is refused later */
			continue;
		restore(s, deployed[i]);
		has_kept = true;
	}
	if (has_kept)
		msg_add(&reply->warnings, &reply->n_warnings,
			sw_asprintf("stack %s keeps Compose's rules, under which it was deployed. "
				    "This client has read the files by other rules, so prefer "
				    "\"swarmctl up\". To switch, use \"--rules stack\" with "
				    "swarmctl 0.5 or later",
				    spec->name));
}

void inherited_rules_warn_of_switch(const Pb__StackApplyRequest *r,
				    const struct deploy_state *state, Pb__StackApplyReply *reply)
{
	if (rules_of(r->intent->follows_compose)->are_kept ||
	    !deploy_state_follows_compose(state, r->spec))
		return;
	msg_add(&reply->warnings, &reply->n_warnings,
		sw_asprintf("stack %s changes from Compose's rules to a stack's: %s", r->spec->name,
			    EFFECTS_OF_SWITCH));
}

/* ---- one service ---- */

/*
 * `service update --label-rm` sends back the rest of the deployed spec. A client that makes its spec
 * from a file, such as `docker stack deploy`, also lacks the other things that the rules have added.
 */
static bool has_removed_label(const Pb__ServiceSpec *spec, const Pb__ServiceSpec *deployed)
{
	bool lacks_restart = spec->task->restart == NULL && deployed->task->restart != NULL;
	bool lacks_policy = label_of(spec, ANONYMOUS_VOLUMES_LABEL) == NULL &&
			    label_of(deployed, ANONYMOUS_VOLUMES_LABEL) != NULL;

	return !lacks_restart && !lacks_policy;
}

void inherited_rules_apply_to_service(Pb__ServiceSpec *spec, const Pb__ServiceSpec *deployed,
				      Pb__IdReply *reply)
{
	if (!rules_of_service(deployed)->are_kept || rules_of_service(spec)->are_kept)
		return;
	if (label_of(spec, RULES_LABEL) != NULL || has_removed_label(spec, deployed)) {
		msg_add(&reply->warnings, &reply->n_warnings,
			sw_asprintf("service %s changes from Compose's rules to a stack's: %s",
				    spec->name, EFFECTS_OF_SWITCH));
		return;
	}
	restore(spec, deployed);
	msg_add(&reply->warnings, &reply->n_warnings,
		sw_asprintf("service %s keeps Compose's rules, under which it was deployed. To "
			    "switch, use \"swarmctl stack deploy --rules stack\"",
			    spec->name));
}
