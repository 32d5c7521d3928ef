#include "cli/output/ports.h"

#include "base/mem.h"
#include "cli/output/addresses.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "proto/ports.h"

enum { WARNINGS_MAX = 10 };

int ports_fit_to_cluster(struct client *c, Pb__StackSpec *spec, struct sw_error *err)
{
	const Pb__Empty request = PB__EMPTY__INIT;
	sw_automsg Pb__ClusterReply *reply = NULL;
	bool has_range = false;
	int rc;

	for (size_t i = 0; i < spec->n_services; i++)
		has_range |= ports_have_range(spec->services[i]->ports, spec->services[i]->n_ports);
	if (!has_range)
		return 0;
	rc = client_call(c, METHOD_ClusterGet, &request.base, &reply, err);
	if (rc == 0 && format_version_of_cluster(reply->cluster) < FORMAT_VERSION(0, 2))
		ports_expand_all(&spec->base);
	return rc;
}

static bool any_publishes_port(const struct ordered_map *services)
{
	struct ordered_map_iter it = ordered_map_begin(services);

	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL;)
		if (s->n_ports > 0)
			return true;
	return false;
}

int ports_report(struct cli *cli, const struct watch *observed, bool prints_addresses,
		 struct sw_error *err)
{
	const struct ordered_map *services = &observed->services;
	sw_auto(object_list) struct object_list nodes = {0};
	size_t n_kept = 0;

	if (any_publishes_port(services) &&
	    cli_fetch_all(cli, PB__KIND__KIND_NODE, &nodes, err) != 0)
		return sw_wrap(err, "the tasks are running, but their ports can't be checked");
	for (size_t i = 0; i < nodes.n_items; i++) {
		const Pb__NodeDescription *d = ((const Pb__Node *)nodes.items[i])->description;

		for (size_t k = 0; d != NULL && k < d->n_kept_ports; k++) {
			const Pb__KeptPort *kept = d->kept_ports[k];
			const Pb__Service *s =
				ordered_map_get(services, ordered_map_id_key(kept->service_id));

			if (s == NULL || n_kept++ >= WARNINGS_MAX)
				continue;
			sw_autofree char *text = kept_port_describe(kept, d->hostname);

			cli_warn("service %s: %s", s->spec->name, text);
		}
	}
	if (n_kept > WARNINGS_MAX)
		cli_warn("programs on the hosts keep %zu more ports", n_kept - WARNINGS_MAX);
	if (prints_addresses)
		addresses_print(cli, observed, &nodes);
	return 0;
}
