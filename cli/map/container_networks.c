/* Builds the ports and the endpoints in a container's JSON. */
#include "base/digest.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/map/container_parts.h"
#include "cli/map/written.h"
#include "cli/output/output.h"
#include "proto/container.h"
#include "proto/container/compose_container.h"
#include "proto/enum_names.h"
#include "proto/task_state.h"

/* ---- ports ---- */

/*
 * Adds a host address and port to the bindings of one container port. `key` has the form "80/tcp".
 * Port 0 is written as an empty string.
 */
static void add_binding(json_t *ports, const char *key, const char *address, uint32_t port)
{
	if (!json_is_array(json_object_get(ports, key)))
		json_object_set_new(ports, key, json_array());
	json_array_append_new(
		json_object_get(ports, key),
		json_pack("{ssso}", "HostIp", address, "HostPort", json_sprintf("%.0u", port)));
}

/* A client may leave out either member of a binding. */
static void complete_bindings(json_t *ports)
{
	const char *key;
	json_t *bindings;

	json_object_foreach (ports, key, bindings)
		for (size_t i = 0; i < json_array_size(bindings); i++)
			json_object_update_missing_new(
				json_array_get(bindings, i),
				json_pack("{ssss}", "HostIp", "", "HostPort", ""));
}

/*
 * Lists only the ports that are published on the container's own node (host mode). Ports that are
 * published on every node belong to the service, not to the container, except under Compose's rules.
 */
static void write_ports(json_t *j, const Pb__Container *c)
{
	json_t *exposed_ports = json_at_path(j, "Config.ExposedPorts"),
	       *requested_ports = json_object(), *bound_ports = json_object(), *unused_value;
	sw_autostrv char **expose = compose_container_exposed_ports(c->assignment);
	const char *exposed_key;

	for (char **port = expose; port != NULL && *port != NULL; port++)
		json_object_set_new(exposed_ports, *port, json_object());
	json_object_foreach (exposed_ports, exposed_key, unused_value) {
		json_object_set_new(bound_ports, exposed_key, json_null());
	}
	for (size_t i = 0; i < c->revision->n_ports; i++) {
		const Pb__PortConfig *p = c->revision->ports[i];
		sw_autofree char *key = sw_asprintf(
			"%u/%s", p->target, docker_enum_name(docker_protocol_names, p->protocol));
		bool is_own = p->mode == PB__PUBLISH_MODE__PUBLISH_HOST;

		if (!is_own && !is_compose_container(c->assignment))
			continue;
		json_object_set_new(exposed_ports, key, json_object());
		add_binding(requested_ports, key, p->host_ip, p->published);
		if (is_own || p->published != 0)
			add_binding(bound_ports, key, *p->host_ip != 0 ? p->host_ip : "0.0.0.0",
				    is_own ? task_host_port(c->assignment->task, p, i)
					   : p->published);
		else if (json_object_get(bound_ports, key) ==
			 NULL) /* only the service has the number */
			json_object_set_new(bound_ports, key, json_null());
	}
	if (c->state != PB__CONTAINER_STATE__CONTAINER_RUNNING ||
	    sw_streq(c->revision->task->network_mode, "none"))
		json_object_clear(bound_ports);
	if (json_at_path(j, "HostConfig.PortBindings") == NULL)
		set_json_at_path(j, "HostConfig.PortBindings", json_incref(requested_ports));
	json_decref(requested_ports);
	complete_bindings(json_at_path(j, "HostConfig.PortBindings"));
	if (json_object_size(exposed_ports) == 0)
		json_object_del(json_object_get(j, "Config"), "ExposedPorts");
	set_json_at_path(j, "NetworkSettings.Ports", bound_ports);
}

/* ---- endpoints ---- */

/* A container that is being removed may still be running. */
static bool has_endpoints(const Pb__Container *c)
{
	return c->state == PB__CONTAINER_STATE__CONTAINER_RUNNING ||
	       c->state == PB__CONTAINER_STATE__CONTAINER_REMOVING;
}

static bool has_never_started(const Pb__Container *c)
{
	return c->state == PB__CONTAINER_STATE__CONTAINER_CREATED;
}

/* Endpoints and sandboxes have no IDs here. Clients only tell them apart, or test for "". */
static json_t *derived_id_json(const Pb__Container *c, const char *part)
{
	sw_autofree char *text =
		sw_asprintf("%s %s", sw_id_format(c->assignment->task->id).text, part);
	char id[SW_SHA256_HEX_SIZE];

	return json_string(has_endpoints(c) ? sw_sha256_hex(text, strlen(text), id) : "");
}

static json_t *no_addresses_json(void)
{
	return json_pack("{sssssisssssssssi}", "EndpointID", "", "IPAddress", "", "IPPrefixLen", 0,
			 "Gateway", "", "MacAddress", "", "IPv6Gateway", "", "GlobalIPv6Address",
			 "", "GlobalIPv6PrefixLen", 0);
}

static json_t *empty_endpoint_json(const Pb__Container *c, const char *network_id)
{
	json_t *j = json_pack("{sssnsnsnsnsnsi}", "NetworkID",
			      has_never_started(c) ? "" : network_id, "IPAMConfig", "Links",
			      "Aliases", "DriverOpts", "DNSNames", "GwPriority", 0);

	json_object_update_new(j, no_addresses_json());
	json_object_set_new(j, "EndpointID", derived_id_json(c, network_id));
	return j;
}

static void write_address(json_t *j, uint32_t address, const Pb__Network *n)
{
	set_json_at_path(j, "IPAddress", address_to_json(address, 0));
	set_json_at_path(j, "IPPrefixLen", json_integer(n->prefix_len));
	set_json_at_path(j, "Gateway", address_to_json(n->gateway, 0));
	set_json_at_path(j, "MacAddress",
			 json_sprintf("02:42:%02x:%02x:%02x:%02x", address >> 24,
				      address >> 16 & 255, address >> 8 & 255, address & 255));
}

static void add_name(json_t *names, const char *name)
{
	for (size_t i = 0; i < json_array_size(names); i++)
		if (sw_streq(json_string_value(json_array_get(names, i)), name))
			return;
	if (*name != 0)
		json_array_append_new(names, sanitized_json_string(name));
}

static void write_names(json_t *j, const Pb__NetworkAttachment *attachment, const Pb__Container *c,
			const struct docker_json_context *json_context)
{
	sw_autofree char *name = container_name(c);
	sw_autofree char *short_id =
		sw_asprintf("%.12s", container_id_of(c->assignment->task).text);
	sw_autojson json_t *aliases = json_array(), *dns_names = json_array();

	if (is_compose_container(c->assignment))
		add_name(aliases, name);
	add_name(dns_names, name);
	/* In swarm mode, the aliases lead to the service. */
	for (size_t i = 0; !is_swarm_mode_task(c) && i < attachment->n_aliases; i++) {
		add_name(aliases, attachment->aliases[i]);
		add_name(dns_names, attachment->aliases[i]);
	}
	add_name(dns_names, short_id);
	add_name(dns_names, c->revision->task->container->hostname);
	/* Without this alias, docker-compose 1 would disconnect the container to add it. */
	if (json_context->has_id_alias)
		add_name(aliases, short_id);
	if (json_array_size(aliases) > 0)
		json_object_set(j, "Aliases", aliases);
	if (!has_never_started(c))
		json_object_set(j, "DNSNames", dns_names);
}

static json_t *endpoint_json(const Pb__NetworkAttachment *attachment, const Pb__Container *c,
			     const struct docker_json_context *json_context)
{
	const Pb__Network *n = cli_find_by_id(&json_context->networks, attachment->network_id);
	const Pb__Task *t = c->assignment->task;
	json_t *j = empty_endpoint_json(c, sw_id_format(attachment->network_id).text);

	for (size_t i = 0; n != NULL && has_endpoints(c) && i < t->n_networks; i++)
		if (t->networks[i]->network_id == n->id)
			write_address(j, t->networks[i]->address, n);
	if (*attachment->ipv4_address != 0)
		set_json_text_at_path(j, "IPAMConfig.IPv4Address", attachment->ipv4_address);
	else if (is_swarm_mode_task(c) &&
		 is_set_at_path(j, "IPAddress")) /* the managers have fixed it */
		set_json_text_at_path(j, "IPAMConfig.IPv4Address",
				      json_text_at_path(j, "IPAddress"));
	if (attachment->n_driver_opts > 0)
		set_json_at_path(
			j, "DriverOpts",
			cli_labels_to_json(attachment->driver_opts, attachment->n_driver_opts));
	write_names(j, attachment, c, json_context);
	return j;
}

static json_t *networks_json(const Pb__Container *c, const struct docker_json_context *json_context)
{
	const Pb__TaskSpec *spec = c->revision->task;
	const char *mode = *spec->network_mode != 0 ? spec->network_mode : "bridge";
	json_t *j = json_object();

	if (spec_has_network_owner(spec))
		return j;
	for (size_t i = 0; i < spec->n_networks; i++)
		json_object_set_new(j, spec->networks[i]->name,
				    endpoint_json(spec->networks[i], c, json_context));
	if (spec->standalone != NULL && *spec->network_mode == 0 ? spec_is_on_default_bridge(spec)
								 : spec->n_networks == 0)
		json_object_set_new(j, mode, empty_endpoint_json(c, mode));
	if (has_endpoints(c) && c->bridge_address != 0 && json_context->bridge != NULL)
		write_address(json_object_get(j, mode), c->bridge_address, json_context->bridge);
	return j;
}

/* The endpoint on the default bridge is repeated at the top, for clients that know no networks. */
static void write_sandbox(json_t *settings, const Pb__Container *c)
{
	const json_t *bridge = json_at_path(settings, "Networks.bridge");
	sw_autojson json_t *addresses = no_addresses_json();
	const char *key;
	json_t *empty;

	json_object_foreach (addresses, key, empty)
		json_object_set(settings, key, json_object_get(bridge, key) ?: empty);
	json_object_set_new(settings, "SandboxID", derived_id_json(c, "sandbox"));
	json_object_set_new(settings, "SandboxKey",
			    c->pid != 0 ? json_sprintf("/proc/%u/ns/net", c->pid)
					: json_string(""));
}

void write_container_networks(json_t *j, const Pb__Container *c,
			      const struct docker_json_context *json_context)
{
	json_t *networks = networks_json(c, json_context);

	write_ports(j, c);
	set_json_at_path(j, "NetworkSettings.Networks", networks);
	if (c->revision->task->standalone != NULL)
		written_restore_endpoints(networks, c->revision->task->standalone->written);
	/* Before API 1.44, a client could give this address only for the first network. */
	if (is_set_at_path(j, "Config.MacAddress") &&
	    c->state != PB__CONTAINER_STATE__CONTAINER_EXITED)
		json_object_set(json_object_iter_value(json_object_iter(networks)), "MacAddress",
				json_at_path(j, "Config.MacAddress"));
	write_sandbox(json_object_get(j, "NetworkSettings"), c);
}

void docker_network_add_container(json_t *network, const Pb__Container *c,
				  const struct docker_json_context *json_context)
{
	sw_autojson json_t *endpoints = networks_json(c, json_context);
	sw_autofree char *name = container_name(c);
	const json_t *endpoint = json_object_get(endpoints, json_text_at_path(network, "Name"));
	json_t *address;

	if (endpoint == NULL || c->state != PB__CONTAINER_STATE__CONTAINER_RUNNING)
		return;
	address = is_set_at_path(endpoint, "IPAddress")
			  ? json_sprintf("%s/%lld", json_text_at_path(endpoint, "IPAddress"),
					 json_integer_value(json_at_path(endpoint, "IPPrefixLen")))
			  : json_string("");
	set_json_at_path(json_at_path(network, "Containers"),
			 container_id_of(c->assignment->task).text,
			 json_pack("{sssssssoss}", "Name", name, "EndpointID",
				   json_text_at_path(endpoint, "EndpointID"), "MacAddress",
				   json_text_at_path(endpoint, "MacAddress"), "IPv4Address",
				   address, "IPv6Address", ""));
}
