/*
 * Undoes changes to a service's spec that affect only order or spelling. Docker's CLI sorts ports,
 * secrets and configs, and rewrites net_admin as CAP_NET_ADMIN, whereas swarmctl keeps the stack
 * file's order and spelling. Deploying a file with one tool and then with the other must not look
 * like a change.
 */
#include "manager/control/internal.h"

#include "base/path.h"
#include "manager/control/data/project_record.h"
#include "proto/container/secret_env.h"
#include "proto/msg.h"
#include "proto/msg_merge.h"
#include "proto/network/ports.h"

#include <strings.h>

/* If both lists of messages have the same elements, reorders `list` to match `old_list`. */
static void keep_old_order(const void *old_list, size_t n_old, void *list, size_t n)
{
	ProtobufCMessage *const *old_messages = old_list, **messages = list;

	if (!msg_lists_equal_unordered(old_messages, n_old, messages, n))
		return;
	for (size_t i = 0; i < n; i++) {
		msg_free(messages[i]);
		messages[i] = msg_clone(old_messages[i]);
	}
}

/* The same ports may also be grouped differently: release 0.1 stored a range port by port. */
static void keep_old_ports(const Pb__ServiceSpec *old_spec, Pb__ServiceSpec *spec)
{
	if (!ports_equivalent(old_spec->ports, old_spec->n_ports, spec->ports, spec->n_ports))
		return;
	while (spec->n_ports > 0)
		msg_free(&spec->ports[--spec->n_ports]->base);
	for (size_t i = 0; i < old_spec->n_ports; i++)
		msg_add(&spec->ports, &spec->n_ports, msg_clone(&old_spec->ports[i]->base));
}

static const char *without_cap_prefix(const char *capability)
{
	return strncasecmp(capability, "CAP_", 4) == 0 ? capability + 4 : capability;
}

/* Whether `list` contains every capability in `required`. Both have n elements. */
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

static void keep_old_capability_list(char *const *old_list, size_t n_old, char **list, size_t n)
{
	enum { CAPABILITIES_MAX = 64 };

	if (n != n_old || n > CAPABILITIES_MAX || !has_all_capabilities(old_list, list, n) ||
	    !has_all_capabilities(list, old_list, n))
		return;
	for (size_t i = 0; i < n; i++) {
		free(list[i]);
		list[i] = sw_strdup(old_list[i]);
	}
}

/* The Docker API stores the relative target "a" as "/./a". Release 0.1 stored "/a". */
static void keep_old_config_targets(const Pb__ContainerSpec *old, const Pb__ContainerSpec *c)
{
	for (size_t i = 0; i < c->n_configs; i++)
		for (size_t k = 0; k < old->n_configs; k++)
			if (sw_path_equal(c->configs[i]->target, old->configs[k]->target))
				msg_set_str(&c->configs[i]->target, old->configs[k]->target);
}

void ctl_undo_cosmetic_changes(const Pb__ServiceSpec *old_spec, Pb__ServiceSpec *new_spec)
{
	const Pb__ContainerSpec *old_container = old_spec->task->container,
				*new_container = new_spec->task->container;

	keep_old_ports(old_spec, new_spec);
	ctl_keep_project_mounts(old_spec, new_spec);
	/* If two secrets set the same variable, the later one wins. */
	if (secret_env_has_same_order(old_container, new_container))
		keep_old_order(old_container->secrets, old_container->n_secrets,
			       new_container->secrets, new_container->n_secrets);
	keep_old_config_targets(old_container, new_container);
	keep_old_order(old_container->configs, old_container->n_configs, new_container->configs,
		       new_container->n_configs);
	keep_old_capability_list(old_container->cap_add, old_container->n_cap_add,
				 new_container->cap_add, new_container->n_cap_add);
	keep_old_capability_list(old_container->cap_drop, old_container->n_cap_drop,
				 new_container->cap_drop, new_container->n_cap_drop);
}
