#include "manager/control/network/database_ports.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/network/database_port.h"
#include "proto/network/ports.h"

static bool is_on_all_addresses(const Pb__PortConfig *p)
{
	bool has_any_address =
		*p->host_ip == 0 || sw_streq(p->host_ip, "0.0.0.0") || sw_streq(p->host_ip, "::");

	return p->protocol == PB__PROTOCOL__TCP && has_any_address && *p->interface == 0;
}

static bool opens(Pb__PortConfig *const *ports, size_t n, uint32_t target)
{
	for (size_t i = 0; i < n; i++)
		if (is_on_all_addresses(ports[i]) && ports[i]->target == target)
			return true;
	return false;
}

static char *describe(const char *service, const Pb__PortConfig *p)
{
	bool is_ingress = p->mode == PB__PUBLISH_MODE__PUBLISH_INGRESS;
	sw_autofree char *port =
		p->published != 0 ? sw_asprintf("port %u", p->published) : sw_strdup("a free port");

	return sw_asprintf("service %s opens %s (%s) on all addresses of %s, and a host's "
			   "firewall, such as "
			   "ufw, does not cover published ports. To keep it private, publish it as "
			   "\"127.0.0.1:%u:%u\", or not at all: other services need no published "
			   "port, and you "
			   "can use \"swarmctl port-forward %s %u\"",
			   service, port, database_name_of_port(p->target),
			   is_ingress ? "every node" : "its node", p->published ?: p->target,
			   p->target, service, p->target);
}

void database_ports_add_warnings(const struct store *store, const Pb__ServiceSpec *spec,
				 char ***warnings, size_t *n_warnings)
{
	const Pb__Service *old =
		(const Pb__Service *)store_find_by_name(store, PB__KIND__KIND_SERVICE, spec->name);

	/* `docker run` prints what Docker does. */
	if (spec->task->standalone != NULL)
		return;
	for (size_t i = 0, n_covered; i < spec->n_ports; i += n_covered) {
		Pb__PortConfig p;

		n_covered = ports_next_range(spec->ports + i, spec->n_ports - i, &p);
		/* A wide range has such a number only by chance. */
		if (p.extra_ports > 0 || database_name_of_port(p.target) == NULL ||
		    !is_on_all_addresses(&p))
			continue;
		bool was_open =
			old != NULL && opens(old->spec->ports, old->spec->n_ports, p.target);

		if (!was_open && !opens(spec->ports, i, p.target))
			msg_add(warnings, n_warnings, describe(spec->name, &p));
	}
}
