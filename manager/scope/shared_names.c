#include "manager/scope/shared_names.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/scope/owner.h"
#include "proto/container.h"
#include "proto/container/compose_container.h"
#include "proto/msg.h"

static void find_joined_networks(struct outside *o)
{
	const struct store *store = store_tx_get_store(o->tx);
	const Pb__Stack *own = owner_find_named(o->tx, PB__KIND__KIND_STACK, o->project);
	struct store_iter it = {0};
	const Pb__Service *s;

	while ((s = (const Pb__Service *)store_next(store, PB__KIND__KIND_SERVICE, &it)) != NULL) {
		if (own != NULL && s->stack_id == own->id)
			continue;
		for (size_t i = 0; i < s->spec->task->n_networks; i++)
			ordered_map_set(&o->joined_networks,
					ordered_map_id_key(s->spec->task->networks[i]->network_id),
					(void *)s);
	}
	o->knows_joined_networks = true;
}

static bool is_joined_by_others(struct outside *o, uint64_t network_id)
{
	if (!o->knows_joined_networks)
		find_joined_networks(o);
	return ordered_map_has(&o->joined_networks, ordered_map_id_key(network_id));
}

static void add_name(struct outside *o, const char *name, const char *network, bool is_kept)
{
	if (!sw_is_empty(name))
		outside_add(o, "networks", false, "the name %s on network %s", name, network)
			->is_kept_if_held = is_kept;
}

/*
 * The container of shop's x-db is called shop-x-db-1, and so is that of shop-x's db. If the service
 * has its usual alias, that is a use already. Names in the DNS have no case, but projects' names do.
 */
static void add_derived_names(struct outside *o, const Pb__NetworkAttachment *a,
			      const char *network)
{
	const Pb__ServiceSpec *s = o->service;
	const Pb__TaskAssignment first = assignment_of_task(s, &(Pb__Task){.slot = 1});
	const char *rest = sw_skip_prefix(s->name, o->project);
	bool has_usual_alias = false;

	/* A one-off task's names end at random. */
	if (rest == NULL || *rest == 0 || msg_kv_get(s->labels, s->n_labels, ONE_OFF_LABEL) != NULL)
		return;
	for (size_t i = 0; i < a->n_aliases; i++)
		has_usual_alias |= sw_streq(a->aliases[i], rest + 1);
	if (has_usual_alias)
		return;
	sw_autofree char *container = compose_container_name(&first);

	add_name(o, container, network, /* is_kept */ true);
	if (strpbrk(rest, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") != NULL)
		add_name(o, s->name, network, /* is_kept */ true);
}

void shared_names_add(struct outside *o, const Pb__NetworkAttachment *a, bool is_own_network)
{
	const Pb__Network *n = store_tx_get(o->tx, PB__KIND__KIND_NETWORK, a->network_id);
	const char *network = n != NULL ? n->spec->name : "(removed)";
	const Pb__ContainerSpec *c = o->service->task->container;
	const char *names[] = {
		a->ipv4_address, a->ipv6_address, c->hostname, c->domainname,
		msg_kv_get(o->service->labels, o->service->n_labels, CONTAINER_NAME_LABEL)};

	if (is_own_network && !is_joined_by_others(o, a->network_id))
		return;
	for (size_t i = 0; i < SW_COUNT(names); i++)
		add_name(o, names[i], network, is_own_network);
	for (size_t i = 0; i < a->n_aliases; i++)
		add_name(o, a->aliases[i], network, is_own_network);
	add_derived_names(o, a, network);
}
