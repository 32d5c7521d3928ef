#include "manager/control/deploy/stack_merge.h"

#include "base/mem.h"
#include "manager/control/deploy/stack_checks.h"
#include "manager/control/network/adopted_ports.h"
#include "manager/control/operator/visible.h"
#include "proto/deploy/inherited_rules.h"
#include "proto/deploy/merge.h"

/* Borrows its objects from the store. */
struct object_vector {
	const void **items;
	size_t n, capacity;
};

static void object_vector_fini(struct object_vector *v)
{
	free(v->items);
}

static void object_vector_add(struct object_vector *v, const void *object)
{
	sw_grow(v->items, v->capacity, v->n + 1);
	v->items[v->n++] = object;
}

bool stack_merge_is_renewed(const struct store *store, const Pb__Service *s,
			    const Pb__DeployTurn *turn)
{
	const Pb__Revision *r = store_revision(store, s->revision_id);

	/* The later revisions of a family have kept the tasks of its first one. */
	if (r != NULL && r->family_id != 0)
		r = store_revision(store, r->family_id);
	return turn != NULL && r != NULL && r->version > turn->index;
}

static struct object_vector list_services(const struct store *store, uint64_t stack_id)
{
	struct object_vector services = {0};
	struct store_iter it = {0};

	for (const Pb__Service *s;
	     stack_id != 0 && (s = store_next_stack_service(store, stack_id, &it)) != NULL;)
		object_vector_add(&services, s);
	return services;
}

static void add_tasks(struct object_vector *tasks, const struct store *store, const Pb__Service *s)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(store, s->id, &it)) != NULL;)
		object_vector_add(tasks, t);
}

/* A limited operator's merge sees the networks that its client could list, and no others. */
static void add_networks(struct object_vector *networks, const struct control *c)
{
	struct store_iter it = {0};

	for (const struct store_object *n;
	     (n = store_next(c->env.store, PB__KIND__KIND_NETWORK, &it)) != NULL;)
		if (c->writer == NULL || visible_to(c->writer, PB__KIND__KIND_NETWORK, n))
			object_vector_add(networks, n);
}

/* Every service is checked in full later. This refuses only those that the merge can't handle. */
static int check_services(const struct control *c, const Pb__StackApplyRequest *r,
			  const struct deploy_state *state, struct sw_error *err)
{
	for (size_t i = 0; i < r->spec->n_services; i++) {
		const Pb__ServiceSpec *s = r->spec->services[i];
		bool is_incomplete = s->task == NULL || s->task->container == NULL;
		/* The check also bounds the number of ports, on which the scope's cost depends. */
		bool may_be_narrowed = state->port_scope != NULL && s->n_ports > 0;
		bool needs_check = may_be_narrowed || (is_incomplete && r->intent != NULL);

		if (needs_check && ctl_check_service(c, s, err) != 0)
			return err->code;
	}
	return 0;
}

/* A client reads the files by the rules of the deployed stack, so it saw one without Compose's. */
static int check_rules(const Pb__StackApplyRequest *r, const struct deploy_state *state,
		       struct sw_error *err)
{
	if (r->intent->follows_compose || r->intent->chose_rules ||
	    !deploy_state_follows_compose(state, r->spec))
		return 0;
	return sw_fail(err, SW_ECONFLICT,
		       "stack %s got Compose's rules while this deploy was being prepared, so "
		       "nothing was changed: run the command again",
		       r->spec->name);
}

static int merge_with_intent(const struct control *c, Pb__StackApplyRequest *r,
			     struct deploy_state state, Pb__StackApplyReply *reply,
			     struct sw_error *err)
{
	const struct merge_needs needs = merge_needs(r);
	sw_auto(object_vector) struct object_vector tasks = {0}, networks = {0}, renewed = {0};

	for (size_t i = 0; i < state.n_services; i++) {
		if (needs.tasks)
			add_tasks(&tasks, c->env.store, state.services[i]);
		if (stack_merge_is_renewed(c->env.store, state.services[i], r->turn))
			object_vector_add(&renewed, state.services[i]);
	}
	if (needs.networks)
		add_networks(&networks, c);
	state.tasks = (const Pb__Task *const *)tasks.items;
	state.n_tasks = tasks.n;
	state.networks = (const Pb__Network *const *)networks.items;
	state.n_networks = networks.n;
	state.renewed = (const Pb__Service *const *)renewed.items;
	state.n_renewed = renewed.n;
	if (check_rules(r, &state, err) != 0 || merge_with_deployed(r, &state, reply, err) != 0)
		return err->code;
	inherited_rules_warn_of_switch(r, &state, reply);
	/* The unselected services have made the spec larger. */
	return stack_check_limits(r->spec, err);
}

int stack_merge(const struct control *c, Pb__StackApplyRequest *r, bool is_rollback,
		Pb__StackApplyReply *reply, struct sw_error *err)
{
	const struct store *store = c->env.store;
	const struct store_object *stack =
		store_find_by_name(store, PB__KIND__KIND_STACK, r->spec->name);
	const uint64_t stack_id = stack != NULL ? stack->id : 0;
	sw_auto(object_vector) struct object_vector services = list_services(store, stack_id);
	const struct deploy_state state = {
		.stack_id = stack_id,
		.services = (const Pb__Service *const *)services.items,
		.n_services = services.n,
		.port_scope = adopted_ports_find(store, r->spec->name),
	};

	if (check_services(c, r, &state, err) != 0)
		return err->code;
	if (r->intent != NULL)
		return merge_with_intent(c, r, state, reply, err);
	if (!is_rollback) /* that restores the rules of its target */
		inherited_rules_apply_to_stack(r->spec, &state, reply);
	return merge_without_intent(r, &state, reply, err) ?: stack_check_limits(r->spec, err);
}
