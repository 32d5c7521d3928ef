#include "cli/deploy/docker_ports.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/network/ports.h"

static bool is_published(const Pb__ServiceSpec *spec, const Pb__PortConfig *port)
{
	for (size_t i = 0; spec != NULL && i < spec->n_ports; i++) {
		const Pb__PortConfig *p = spec->ports[i];

		if (p->protocol == port->protocol && p->mode == port->mode &&
		    port_binding(p) == port_binding(port) && p->published <= port->published &&
		    port_last(port) <= port_last(p))
			return true;
	}
	return false;
}

void docker_ports_add(struct docker_ports *p, const Pb__ServiceSpec *spec,
		      const Pb__ServiceSpec *deployed)
{
	/* The managers may have grouped the same ports into other ranges. */
	if (deployed != NULL &&
	    ports_equivalent(spec->ports, spec->n_ports, deployed->ports, deployed->n_ports))
		return;
	for (size_t i = 0; i < spec->n_ports; i++) {
		if (spec->ports[i]->published == 0 || is_published(deployed, spec->ports[i]))
			continue;
		sw_grow(p->items, p->capacity, p->n_items + 1);
		p->items[p->n_items++] = (struct new_port){spec->name, spec->ports[i]};
	}
}

void docker_ports_ask(struct docker_ports *p, struct docker_query *q)
{
	sw_autostrv char **ranges = NULL;

	if (p->n_items == 0)
		return;
	for (size_t i = 0; i < p->n_items; i++) {
		const Pb__PortConfig *port = p->items[i].config;
		sw_autofree char *range = sw_asprintf("%u-%u/%s", port->published, port_last(port),
						      port_protocol_name(port->protocol));

		ranges = sw_strv_add(ranges, range);
	}
	p->containers_index = docker_query_add_containers(q, "publish", ranges);
	/* No container shows the ingress ports of Docker's swarm mode. */
	p->services_index = docker_query_add(q, sw_strdup("/services"));
}

static bool addresses_overlap(const char *a, const char *b)
{
	const char *any = strchr(a, ':') != NULL ? "::" : "0.0.0.0";

	if (*a == 0 || *b == 0 || sw_streq(a, b))
		return true;
	return (strchr(a, ':') != NULL) == (strchr(b, ':') != NULL) &&
	       (sw_streq(a, any) || sw_streq(b, any));
}

/* `theirs` lists a container's or a service's ports. Returns one that `ours` covers, or 0. */
static uint32_t find_shared_port(const Pb__PortConfig *ours, const json_t *theirs)
{
	for (size_t i = 0; i < json_array_size(theirs); i++) {
		const json_t *p = json_array_get(theirs, i);
		const json_t *protocol =
			json_object_get(p, "Type") ?: json_object_get(p, "Protocol");
		json_int_t number = json_integer_value(
			json_object_get(p, "PublicPort") ?: json_object_get(p, "PublishedPort"));

		if (number >= ours->published && number <= port_last(ours) &&
		    sw_streq(json_string_value(protocol) ?: "",
			     port_protocol_name(ours->protocol)) &&
		    addresses_overlap(ours->host_ip,
				      json_string_value(json_object_get(p, "IP")) ?: ""))
			return (uint32_t)number;
	}
	return 0;
}

/* `owners` lists containers or services. Returns whether one of them has the port. */
static bool warn_if_taken(const struct reporter *out, const struct new_port *port,
			  const json_t *owners, const char *node)
{
	for (size_t i = 0; i < json_array_size(owners); i++) {
		const json_t *owner = json_array_get(owners, i);
		const json_t *spec = json_object_get(owner, "Spec"); /* only a service has one */
		const json_t *endpoint = json_object_get(owner, "Endpoint") ?: owner;
		uint32_t number =
			find_shared_port(port->config, json_object_get(endpoint, "Ports"));
		sw_autofree char *name = NULL;

		if (number == 0)
			continue;
		name = docker_query_get_text(
			json_object_get(spec, "Name")
				?: json_array_get(json_object_get(owner, "Names"), 0));
		reporter_warn(out,
			      "%s takes port %u/%s from Docker's %s %s on %s%s. \"swarmctl adopt\" "
			      "moves a project here with its data",
			      *port->service != 0 ? port->service : "the service", number,
			      port_protocol_name(port->config->protocol),
			      spec != NULL ? "service" : "container", name + (*name == '/'), node,
			      port->config->mode == PB__PUBLISH_MODE__PUBLISH_HOST
				      ? ", if it runs there"
				      : "");
		return true;
	}
	return false;
}

void docker_ports_warn(const struct reporter *out, const struct docker_ports *p,
		       const struct docker_query *q)
{
	/* A port that Docker has on a hundred nodes still gets one warning. */
	sw_autofree bool *has_warned = sw_new_n(bool, p->n_items + 1);

	for (size_t n = 0; p->n_items > 0 && n < q->reply->n_nodes; n++) {
		const Pb__NodeAdoptReply *r = q->reply->nodes[n];
		sw_autojson json_t *containers = docker_query_get_answer(r, p->containers_index);
		sw_autojson json_t *services = docker_query_get_answer(r, p->services_index);

		for (size_t i = 0; i < p->n_items; i++)
			has_warned[i] = has_warned[i] ||
					warn_if_taken(out, &p->items[i], containers, r->node) ||
					warn_if_taken(out, &p->items[i], services, r->node);
	}
}

void docker_ports_fini(struct docker_ports *p)
{
	free(p->items);
}

void docker_ports_check_service(struct client *c, const struct reporter *out,
				const Pb__ServiceSpec *spec, const Pb__ServiceSpec *deployed)
{
	sw_auto(docker_ports) struct docker_ports ports = {0};
	sw_auto(docker_query) struct docker_query q = {0};

	docker_ports_add(&ports, spec, deployed);
	if (ports.n_items == 0)
		return;
	docker_ports_ask(&ports, &q);
	docker_query_run(c, out, &q);
	docker_ports_warn(out, &ports, &q);
}
