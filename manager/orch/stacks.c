/*
 * Removes a stack's objects once nothing uses them. A stack is removed in this order: its services,
 * then its networks, secrets and configs, and finally the stack itself. Volumes stay until they are
 * removed explicitly. A network stays as long as a service of another stack uses it.
 *
 * An object is retired if it is an old version of a secret or config, or if the stack file no
 * longer declares it. A retired object stays as long as a revision (a version of a service's task
 * spec) or a generation (a deployed version of the stack) refers to it.
 *
 * The functions in this file use only the `orch` and `tx` fields of struct service_view.
 */
#include "manager/orch/internal.h"

#include <string.h>

#include "base/mem.h"

static bool revision_uses(const Pb__Revision *r, uint64_t object_id)
{
	const Pb__TaskSpec *t = r->task;

	for (size_t i = 0; t != NULL && i < t->n_networks; i++)
		if (t->networks[i]->network_id == object_id)
			return true;
	for (size_t i = 0; t != NULL && i < t->container->n_secrets; i++)
		if (t->container->secrets[i]->object_id == object_id)
			return true;
	for (size_t i = 0; t != NULL && i < t->container->n_configs; i++)
		if (t->container->configs[i]->object_id == object_id)
			return true;
	return false;
}

static bool has_id(const uint64_t *ids, size_t n, uint64_t id)
{
	for (size_t i = 0; i < n; i++)
		if (ids[i] == id)
			return true;
	return false;
}

static bool is_used_by_generation(const struct service_view *v, uint64_t stack_id,
				  uint64_t object_id)
{
	struct store_iter it = {0};

	for (const Pb__StackGeneration *g;
	     (g = store_next_generation(v->orch->store, stack_id, &it)) != NULL;)
		if (store_tx_get(v->tx, PB__KIND__KIND_STACK_GENERATION, g->id) != NULL &&
		    (has_id(g->secret_ids, g->n_secret_ids, object_id) ||
		     has_id(g->config_ids, g->n_config_ids, object_id)))
			return true;
	return false;
}

static bool is_used_by_revision(const struct service_view *v, uint64_t object_id)
{
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(v->orch->store, PB__KIND__KIND_REVISION, &it)) != NULL;)
		if (store_tx_get(v->tx, PB__KIND__KIND_REVISION, object->id) != NULL &&
		    revision_uses((const Pb__Revision *)object, object_id))
			return true;
	return false;
}

/*
 * Removes the stack's unused objects: all of them if the stack is being removed, and otherwise only
 * the retired ones. Returns false if an object had to stay because it is in use.
 */
static bool remove_unused_objects(struct service_view *v, uint64_t stack_id, bool removing_stack)
{
	static const Pb__Kind kinds[] = {PB__KIND__KIND_NETWORK, PB__KIND__KIND_SECRET,
					 PB__KIND__KIND_CONFIG};
	bool any_left = false;

	for (size_t k = 0; k < SW_COUNT(kinds); k++) {
		struct store_iter it = {0};

		for (const struct store_object *object;
		     (object = store_next(v->orch->store, kinds[k], &it)) != NULL;) {
			if (store_stack_id_of(kinds[k], object) != stack_id ||
			    (!removing_stack && !store_object_is_retired(kinds[k], object)))
				continue;
			if (is_used_by_revision(v, object->id) ||
			    (!removing_stack && is_used_by_generation(v, stack_id, object->id)))
				any_left = true;
			else
				store_tx_remove(v->tx, kinds[k], object->id);
		}
	}
	return !any_left;
}

static void remove_generations(struct service_view *v, uint64_t stack_id)
{
	struct store_iter it = {0};

	for (const Pb__StackGeneration *g;
	     (g = store_next_generation(v->orch->store, stack_id, &it)) != NULL;)
		store_tx_remove(v->tx, PB__KIND__KIND_STACK_GENERATION, g->id);
}

/* A `stack_id` of 0 selects the objects that belong to no stack. */
void stack_reconcile(struct service_view *v, uint64_t stack_id)
{
	const Pb__Stack *s =
		stack_id != 0 ? store_tx_get(v->tx, PB__KIND__KIND_STACK, stack_id) : NULL;
	struct store_iter it = {0};

	if (s == NULL && stack_id != 0)
		return;
	if (s == NULL || !s->removing) {
		remove_unused_objects(v, stack_id, /* removing_stack */ false);
		return;
	}
	for (const Pb__Service *svc;
	     (svc = store_next_stack_service(v->orch->store, stack_id, &it)) != NULL;)
		if (store_tx_get(v->tx, PB__KIND__KIND_SERVICE, svc->id) != NULL)
			return;
	if (remove_unused_objects(v, stack_id, /* removing_stack */ true)) {
		remove_generations(v, stack_id);
		store_tx_remove(v->tx, PB__KIND__KIND_STACK, stack_id);
	}
}
