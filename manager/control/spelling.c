/*
 * Keeps the order and spelling of a service's old spec wherever the new spec is equivalent.
 * Docker's CLI sorts ports, secrets and configs, and writes CAP_NET_ADMIN for net_admin; swarmctl
 * keeps the stack file's order and spelling. Deploying the same file with both tools must not look
 * like a change.
 */
#include "manager/control/internal.h"

#include "proto/msg.h"
#include "proto/msg_merge.h"

#include <strings.h>

/* If both lists of messages have the same elements, reorders `list` to match `old_list`. */
static void keep_order(const void *old_list, size_t n_old, void *list, size_t n)
{
	ProtobufCMessage *const *old = old_list, **next = list;

	if (!msg_same_set(old, n_old, next, n))
		return;
	for (size_t i = 0; i < n; i++) {
		msg_free(next[i]);
		next[i] = msg_clone(old[i]);
	}
}

static const char *without_cap_prefix(const char *capability)
{
	return strncasecmp(capability, "CAP_", 4) == 0 ? capability + 4 : capability;
}

static bool has_all_capabilities(char *const *list, char *const *required, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		size_t k = 0;

		while (k < n && strcasecmp(without_cap_prefix(list[k]),
					   without_cap_prefix(required[i])) != 0)
			k++;
		if (k == n)
			return false;
	}
	return true;
}

static void keep_capability_spelling(char *const *old, size_t n_old, char **next, size_t n)
{
	enum { CAPABILITIES_MAX = 64 };

	if (n != n_old || n > CAPABILITIES_MAX || !has_all_capabilities(old, next, n) ||
	    !has_all_capabilities(next, old, n))
		return;
	for (size_t i = 0; i < n; i++) {
		free(next[i]);
		next[i] = sw_strdup(old[i]);
	}
}

void ctl_keep_order_and_spelling(const Pb__ServiceSpec *old, Pb__ServiceSpec *next)
{
	const Pb__ContainerSpec *a = old->task->container, *b = next->task->container;

	keep_order(old->ports, old->n_ports, next->ports, next->n_ports);
	keep_order(a->secrets, a->n_secrets, b->secrets, b->n_secrets);
	keep_order(a->configs, a->n_configs, b->configs, b->n_configs);
	keep_capability_spelling(a->cap_add, a->n_cap_add, b->cap_add, b->n_cap_add);
	keep_capability_spelling(a->cap_drop, a->n_cap_drop, b->cap_drop, b->n_cap_drop);
}
