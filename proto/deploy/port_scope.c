#include "proto/deploy/port_scope.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/network/ports.h"
#include "proto/node/pin.h"

bool host_ip_is_wildcard(const char *host_ip)
{
	return *host_ip == 0 || sw_streq(host_ip, "0.0.0.0") || sw_streq(host_ip, "::");
}

bool host_ip_is_loopback(const char *host_ip)
{
	return sw_skip_prefix(host_ip, "127.") != NULL || sw_streq(host_ip, "::1");
}

bool service_spec_has_ports(const Pb__ServiceSpec *s)
{
	return s->n_ports > 0 || sw_streq(s->task->network_mode, "host");
}

/* A port is still recognized after its service was renamed, or after it got another number. */
static const Pb__PortConfig *find_bound(const Pb__PortScope *scope, const char *service,
					const Pb__PortConfig *port)
{
	const Pb__PortConfig *best = NULL;
	int best_score = 0;

	for (size_t i = 0; i < scope->n_ports; i++) {
		const Pb__PortConfig *bound = scope->ports[i];
		bool has_number = port->published != 0 && bound->published == port->published;
		bool has_target = sw_streq(bound->name, service) && bound->target == port->target;
		int score =
			4 * has_number + 2 * has_target + sw_streq(bound->host_ip, port->host_ip);

		if (bound->protocol == port->protocol && (has_number || has_target) &&
		    score > best_score) {
			best = bound;
			best_score = score;
		}
	}
	return best;
}

static bool publishes(const Pb__ServiceSpec *s, const Pb__PortConfig *port)
{
	for (size_t i = 0; i < s->n_ports; i++)
		if (port_first_shared(s->ports[i], port) != 0)
			return true;
	return false;
}

bool port_scope_apply(const Pb__PortScope *scope, Pb__ServiceSpec *s)
{
	sw_automsg Pb__ServiceSpec *before = msg_clone_of(Pb__ServiceSpec, s);

	for (size_t i = 0; i < s->n_ports && *s->task->network_mode == 0; i++) {
		Pb__PortConfig *port = s->ports[i];
		const Pb__PortConfig *bound = find_bound(scope, s->name, port);

		/* Even "0.0.0.0" is no request to open a port: it may be a variable's default. */
		if (bound != NULL && *bound->host_ip != 0 && host_ip_is_wildcard(port->host_ip) &&
		    *port->interface == 0)
			msg_set_str(&port->host_ip, bound->host_ip);
		if (bound == NULL && *port->host_ip == 0 && *port->interface == 0)
			msg_set_str(&port->host_ip, scope->default_address);
		/* Clients know the number that Docker has chosen. */
		if (bound != NULL && port->published == 0 && s->replicas == 1 &&
		    !publishes(s, bound))
			port->published = bound->published;
		if (scope->node_id != 0)
			port->mode = PB__PUBLISH_MODE__PUBLISH_HOST;
	}
	/* A port in host mode is wherever its task is. A sidecar follows its anchor. */
	if (scope->node_id != 0 && service_spec_has_ports(s) && s->task->n_anchors == 0)
		service_spec_pin(s, scope->node_id);
	return !msg_equal(&before->base, &s->base);
}

int port_scope_read(const Pb__Config *config, const char *stack, Pb__PortScope **ret,
		    struct sw_error *err)
{
	*ret = NULL;
	if (config == NULL)
		return 0;
	*ret = msg_unpack(&pb__port_scope__descriptor, config->spec->data.data,
			  config->spec->data.len);
	if (*ret == NULL)
		return sw_fail(err, SW_ECORRUPT,
			       "config %s does not say where Docker had the ports. To go by the "
			       "files, run \"swarmctl adopt --open-ports --force %s\"",
			       config->spec->name, stack);
	return 0;
}

char *port_scope_explain(const Pb__PortScope *scope, const char *stack)
{
	if (scope->node_id != 0)
		return sw_asprintf(
			"The ports of %s keep the addresses and the node that they had in Docker. "
			"For a move, a standby or a drain, first run: swarmctl adopt --open-ports "
			"%s",
			stack, stack);
	return sw_asprintf(
		"The ports of %s keep the addresses that they had in Docker. To go by the "
		"files, first run: swarmctl adopt --open-ports --force %s",
		stack, stack);
}

bool port_scope_may_apply(const Pb__StackSpec *spec)
{
	for (size_t i = 0; i < spec->n_services; i++)
		if (service_spec_has_ports(spec->services[i]))
			return true;
	return false;
}

int port_scope_enforce(const Pb__Config *config, Pb__StackSpec *spec, Pb__StackApplyReply *reply,
		       struct sw_error *err)
{
	sw_automsg Pb__PortScope *scope = NULL;
	bool has_narrowed = false;

	if (!port_scope_may_apply(spec))
		return 0;
	if (port_scope_read(config, spec->name, &scope, err) != 0)
		return err->code;
	for (size_t i = 0; scope != NULL && i < spec->n_services; i++)
		has_narrowed |= port_scope_apply(scope, spec->services[i]);
	if (has_narrowed)
		msg_add(&reply->notices, &reply->n_notices, port_scope_explain(scope, spec->name));
	return 0;
}
