#include "manager/control/route/entry_settings.h"

#include "base/cidr.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/route/entry.h"
#include "proto/service_state.h"

#include <arpa/inet.h>

static bool subnet_has(const char *subnet, const char *address)
{
	struct sw_error ignored;
	struct in_addr in;
	unsigned prefix_len;
	uint32_t base;

	return inet_pton(AF_INET, address, &in) == 1 &&
	       cidr_parse(subnet, &base, &prefix_len, &ignored) == 0 &&
	       cidr_overlaps(base, prefix_len, ntohl(in.s_addr), 32);
}

/* Linux answers ARP for an address on lo. Each agent checks its other interfaces by itself. */
static int check_against_node(const char *address, const Pb__NodeDescription *d,
			      struct sw_error *err)
{
	if (sw_streq(address, d->address))
		return sw_fail(err, SW_EINVAL, "entry address %s is the address of node %s",
			       address, d->hostname);
	for (size_t i = 0; i < d->n_routes; i++)
		if (subnet_has(d->routes[i], address) && subnet_has(d->routes[i], d->address))
			return sw_fail(err, SW_EINVAL,
				       "entry address %s is in the subnet %s of node %s, where all "
				       "nodes would claim it at once: use keepalived instead",
				       address, d->routes[i], d->hostname);
	return 0;
}

static int check_address(const struct store *store, const char *address, struct sw_error *err)
{
	const Pb__EntrySettings *old = entry_settings(store_cluster(store));
	int rc = entry_check_address(address, err);
	struct store_iter it = {0};

	/* What a node has said since must not keep an operator from pausing the hook. */
	for (size_t i = 0; i < old->n_addresses; i++)
		if (sw_streq(address, old->addresses[i]))
			return 0;
	for (const Pb__Node *n; rc == 0 && (n = (const Pb__Node *)store_next(
						    store, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (n->description != NULL)
			rc = check_against_node(address, n->description, err);
	return rc;
}

static size_t count_managers(const struct store *store)
{
	struct store_iter it = {0};
	size_t n = 0;

	for (const struct store_object *o;
	     (o = store_next(store, PB__KIND__KIND_NODE, &it)) != NULL;)
		n += ((const Pb__Node *)o)->raft_id != 0;
	return n;
}

int entry_settings_check(const struct store *store, const Pb__EntrySettings *requested,
			 Pb__IdReply *reply, struct sw_error *err)
{
	const Pb__EntrySettings *old = entry_settings(store_cluster(store));

	if (requested == NULL || msg_equal(&old->base, &requested->base))
		return 0;
	if (requested->n_addresses > ENTRY_ADDRESSES_MAX)
		return sw_fail(err, SW_EINVAL, "too many entry addresses (%zu): the limit is %d",
			       requested->n_addresses, ENTRY_ADDRESSES_MAX);
	for (size_t i = 0; i < requested->n_addresses; i++)
		if (check_address(store, requested->addresses[i], err) != 0)
			return err->code;
	if (*requested->hook == 0)
		return 0;
	const Pb__Service *hook = (const Pb__Service *)store_find_by_name(
		store, PB__KIND__KIND_SERVICE, requested->hook);
	bool is_new = !sw_streq(requested->hook, old->hook);

	if (is_new && hook == NULL)
		return sw_fail(err, SW_ENOTFOUND,
			       "the entry hook, service %.100s, does not exist: deploy it first",
			       requested->hook);
	if (is_new && (hook->spec->replicas > 0 || service_is_global(hook)))
		return sw_fail(err, SW_EINVAL,
			       "service %.100s has tasks of its own: an entry hook needs \"deploy: "
			       "{replicas: 0}\"",
			       requested->hook);
	if (requested->paused)
		msg_add_str(&reply->warnings, &reply->n_warnings,
			    "the entry hook is paused until \"swarmctl update --entry-pause off\"");
	else if (count_managers(store) < 3)
		msg_add_str(
			&reply->warnings, &reply->n_warnings,
			"with fewer than three managers, the entry hook can't run while a manager "
			"is down");
	return 0;
}
