#include "cli/deploy/wait_scope.h"

#include "base/mem.h"
#include "base/str.h"

struct known_service {
	char *name;
	uint64_t revision_id;
	bool has_converged;
};

bool wait_scope_includes(const struct wait_scope *scope, const Pb__Service *s)
{
	if (s->removing)
		return false;
	return scope->names == NULL || scope->service_id != 0 ||
	       sw_strv_has(scope->names, s->spec->name);
}

static void learn_services(struct wait_scope *scope, const struct observed_state *observed)
{
	struct ordered_map_iter it = ordered_map_begin(&observed->services);

	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL;) {
		if (!wait_scope_includes(scope, s) ||
		    (scope->service_id != 0 ? s->id != scope->service_id : s->one_off))
			continue;
		struct known_service *known = sw_new(struct known_service);

		known->name = sw_strdup(s->spec->name);
		known->revision_id = s->revision_id;
		ordered_map_set(&scope->known, it.key, known);
	}
	scope->has_begun = true;
}

/* A rollback has an outcome of its own, whoever began it. */
static bool is_rolled_back(const Pb__Service *s)
{
	return s->update != NULL && (s->update->state == PB__UPDATE_STATE__ROLLBACK_RUNNING ||
				     s->update->state == PB__UPDATE_STATE__ROLLBACK_PAUSED ||
				     s->update->state == PB__UPDATE_STATE__ROLLBACK_COMPLETED);
}

/* `s` is NULL if the service is gone. Returns what has happened to it, or NULL. */
static const char *find_interference(struct known_service *known, const Pb__Service *s)
{
	if (s == NULL || s->removing)
		return "removed";
	if (is_rolled_back(s))
		known->revision_id = s->revision_id;
	return s->revision_id != known->revision_id ? "changed" : NULL;
}

void wait_scope_update(struct wait_scope *scope, const struct observed_state *observed)
{
	if (!scope->has_begun)
		learn_services(scope, observed);
	struct ordered_map_iter it = ordered_map_begin(&scope->known);

	for (struct known_service *known; (known = ordered_map_next(&it)) != NULL;) {
		const Pb__Service *s = ordered_map_get(&observed->services, it.key);
		const char *verb;

		if (known->has_converged || scope->overtaken != NULL)
			continue;
		verb = find_interference(known, s);
		if (verb != NULL)
			scope->overtaken = sw_asprintf(
				"another command has %s service %s before this change converged",
				verb, known->name);
		else
			known->has_converged = outcome_has_converged(observed, s);
	}
}

void wait_scope_fini(struct wait_scope *scope)
{
	struct ordered_map_iter it = ordered_map_begin(&scope->known);

	for (struct known_service *known; (known = ordered_map_next(&it)) != NULL;) {
		free(known->name);
		free(known);
	}
	ordered_map_fini(&scope->known);
	free(scope->overtaken);
}
