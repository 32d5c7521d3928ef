#include "proto/replacement.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/container/compose_container.h"
#include "proto/format_features.h"
#include "proto/service_state.h"

#include <stdlib.h>

/* A client of release 0.6 sets a value, and sends the flag back as it came. */
bool update_omits_order(const Pb__UpdateConfig *c)
{
	return c == NULL || (c->omits_order && c->order == PB__UPDATE_ORDER__STOP_FIRST);
}

bool update_omits_failure_action(const Pb__UpdateConfig *c)
{
	return c == NULL ||
	       (c->omits_failure_action && c->failure_action == PB__FAILURE_ACTION__FAILURE_PAUSE);
}

bool spec_has_safe_defaults(const Pb__ServiceSpec *spec)
{
	const Pb__ContainerSpec *c = spec->task != NULL ? spec->task->container : NULL;

	return spec_follows_compose(spec) || (c != NULL && c->n_post_start > 0);
}

bool spec_has_default_order(const Pb__ServiceSpec *spec)
{
	return update_omits_order(spec->update) && spec_follows_compose(spec);
}

void spec_fit_omitted_keys(Pb__ServiceSpec *spec, uint32_t format)
{
	Pb__UpdateConfig *const configs[] = {spec->update, spec->rollback};

	if (spec_has_safe_defaults(spec) && format_has(format, FEATURE_OMITTED_UPDATE_KEYS))
		return;
	for (size_t i = 0; i < SW_COUNT(configs); i++)
		if (configs[i] != NULL)
			configs[i]->omits_order = configs[i]->omits_failure_action = false;
}

bool spec_asks_to_start_first(const Pb__ServiceSpec *spec)
{
	return spec->update != NULL && spec->update->order == PB__UPDATE_ORDER__START_FIRST;
}

bool spec_shares_its_data(const Pb__ServiceSpec *spec)
{
	return spec_asks_to_start_first(spec) && spec_follows_compose(spec) &&
	       spec->update->failure_action == PB__FAILURE_ACTION__FAILURE_ROLLBACK;
}

bool spec_looks_like_web(const Pb__ServiceSpec *spec)
{
	static const uint32_t web_ports[] = {80, 443, 3000, 4000, 5000, 8000, 8080, 8443};
	const struct known_ports ports = spec_known_ports(spec);

	for (size_t i = 0; i < ports.n; i++)
		for (size_t k = 0; k < SW_COUNT(web_ports); k++)
			if (ports.numbers[i] == web_ports[k])
				return true;
	return spec->n_http > 0;
}

bool spec_tasks_compete(const Pb__ServiceSpec *spec)
{
	const Pb__TaskSpec *t = spec->task;
	bool competes = spec->mode != PB__SERVICE_MODE__REPLICATED || spec->has_sidecars ||
			t->n_anchors > 0 || sw_streq(t->network_mode, "host") ||
			t->reservations != NULL || t->container->n_devices > 0 ||
			t->container->privileged ||
			(t->placement != NULL && t->placement->max_replicas_per_node > 0);

	for (size_t i = 0; i < t->n_networks; i++)
		competes |= *t->networks[i]->ipv4_address != 0;
	for (size_t i = 0; i < spec->n_ports; i++)
		competes |= spec->ports[i]->mode == PB__PUBLISH_MODE__PUBLISH_HOST;
	return competes;
}

const Pb__Mount *spec_writable_mount(const Pb__ServiceSpec *spec)
{
	const Pb__ContainerSpec *c = spec->task->container;

	for (size_t i = 0; i < c->n_mounts; i++)
		if (!c->mounts[i]->read_only && c->mounts[i]->type != PB__MOUNT_TYPE__MOUNT_TMPFS)
			return c->mounts[i];
	return NULL;
}

struct known_ports spec_known_ports(const Pb__ServiceSpec *spec)
{
	const Pb__TaskAssignment labels = assignment_of_task(spec, NULL);
	sw_autostrv char **exposed = NULL;
	struct known_ports ports = {0};

	for (size_t i = 0; i < spec->n_ports && ports.n < SW_COUNT(ports.numbers); i++)
		if (spec->ports[i]->protocol == PB__PROTOCOL__TCP)
			ports.numbers[ports.n++] = spec->ports[i]->target;
	ports.are_published = ports.n > 0;
	if (!ports.are_published)
		exposed = compose_container_exposed_ports(&labels);
	for (char **item = exposed; item != NULL && *item != NULL; item++)
		if (sw_ends_with(*item, "/tcp") && ports.n < SW_COUNT(ports.numbers))
			ports.numbers[ports.n++] = (uint32_t)strtoul(*item, NULL, 10);
	return ports;
}
