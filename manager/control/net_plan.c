/*
 * Plans the probes for `swarmctl net check`. The nodes are arranged in a ring, sorted by ID. Each
 * node probes its own published ports and those of the next node. Every port on every node is thus
 * probed both locally and over the network. No matter how large the cluster is, each node makes
 * only two probes per port. Nodes that are down are left out. The proxy's ports are probed in the
 * same way, and each proxy also probes the way to the tasks of each route.
 */
#include "manager/control/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/control/route/http_answers.h"
#include "proto/condition/task.h"
#include "proto/msg.h"
#include "proto/network/ports.h"
#include "proto/probe.h"
#include "proto/route/http_route.h"
#include "proto/route/http_status.h"

#include <string.h>

enum { NAMED_SERVICES_MAX = 1000, PORTS_MAX = 20000 };

struct net_check_plan {
	const struct store *store;
	Pb__NetCheckReply *reply;
	const Pb__Node **nodes; /* in the order of reply->nodes */
	size_t *successor;      /* per node: the next node that is up, possibly itself */
	bool *has_task;         /* per node: whether it runs a task of the service being added */
	size_t ports_left;      /* how many more ports can be probed within the limits */
	bool has_routes;
};

/* ---- nodes ---- */

static bool is_up(const Pb__Node *n)
{
	return n->state == PB__NODE_STATE__NODE_READY && n->description != NULL &&
	       *n->description->address != 0;
}

static void plan_add_node(struct net_check_plan *p, const Pb__Node *n)
{
	Pb__NetCheckNode *node = sw_new(Pb__NetCheckNode);

	pb__net_check_node__init(node);
	node->id = n->id;
	msg_set_str(&node->name, n->description != NULL ? n->description->hostname : "?");
	p->nodes[p->reply->n_nodes] = n;
	msg_add(&p->reply->nodes, &p->reply->n_nodes, node);
}

/* Forms a ring of the nodes that are up: the last node's successor is the first node. */
static void link_nodes_into_ring(struct net_check_plan *p)
{
	size_t n_nodes = p->reply->n_nodes, last_index = n_nodes, next_index = n_nodes;

	for (size_t i = n_nodes; i-- > 0;) {
		if (!is_up(p->nodes[i]))
			continue;
		last_index = last_index == n_nodes ? i : last_index;
		p->successor[i] = next_index;
		next_index = i;
	}
	if (last_index != n_nodes)
		p->successor[last_index] = next_index;
}

/* Returns the node's index, or n_nodes if it is not found. */
static size_t find_node(const struct net_check_plan *p, uint64_t id)
{
	size_t lo = 0, hi = p->reply->n_nodes;

	while (lo < hi) {
		size_t mid = lo + (hi - lo) / 2;

		if (p->nodes[mid]->id < id)
			lo = mid + 1;
		else
			hi = mid;
	}
	return lo < p->reply->n_nodes && p->nodes[lo]->id == id ? lo : p->reply->n_nodes;
}

/* ---- what is not probed, and why ---- */

/* A published port that may be probed. */
struct candidate {
	const Pb__Service *service;
	const Pb__PortConfig *port;
	bool has_running_task, should_have_task;
	bool within_probe_budget;
};

/* Whether `host_ip` is a single address, as opposed to empty or a wildcard. */
static bool is_specific_address(const char *host_ip)
{
	return *host_ip != 0 && !sw_streq(host_ip, "0.0.0.0") && !sw_streq(host_ip, "::");
}

static bool lacks_expected_task(const struct candidate *c)
{
	return !c->has_running_task && c->should_have_task;
}

static bool has_no_running_task(const struct candidate *c)
{
	return !c->has_running_task;
}

static bool is_ephemeral_host_port(const struct candidate *c)
{
	return c->port->published == 0 && c->port->mode != PB__PUBLISH_MODE__PUBLISH_INGRESS;
}

static bool has_no_port_number(const struct candidate *c)
{
	return c->port->published == 0;
}

static bool is_sctp(const struct candidate *c)
{
	return c->port->protocol == PB__PROTOCOL__SCTP;
}

static bool is_bound_to_interface(const struct candidate *c)
{
	return *c->port->interface != 0;
}

/*
 * Probes go to the nodes' own addresses, which are IPv4, so a probe can't reach a port that is
 * published only on IPv6.
 */
static bool is_ipv6_only(const struct candidate *c)
{
	return sw_streq(c->port->host_ip, "::");
}

static bool exceeds_probe_budget(const struct candidate *c)
{
	return !c->within_probe_budget;
}

/* The reasons not to probe a port. The first one that applies is reported. */
static const struct skip_reason {
	bool (*applies)(const struct candidate *c);
	const char *text;
	bool is_failure; /* whether skipping the port makes the check fail */
} skip_reasons[] = {
	{lacks_expected_task, "no running task", true},
	{has_no_running_task, "no running task, and none is expected", false},
	{is_ephemeral_host_port,
	 "not probed: each task has its own port (see \"swarmctl service ps\")", false},
	{has_no_port_number, "not probed: no port has been assigned yet", true},
	{is_sctp, "not probed: SCTP probes are not supported", false},
	{is_bound_to_interface, "not probed: it is published on one interface only", false},
	{is_ipv6_only, "not probed: it is published on IPv6 addresses only", false},
	{exceeds_probe_budget,
	 "not probed: too many ports for one check; specify which services to check", true},
};

static const struct skip_reason *find_skip_reason(const struct candidate *c)
{
	for (const struct skip_reason *r = skip_reasons; r < skip_reasons + SW_COUNT(skip_reasons);
	     r++)
		if (r->applies(c))
			return r;
	return NULL;
}

/* ---- probes ---- */

/* Adds a probe of the most recently added port. A probe refers to its port and nodes by index. */
static void plan_add_probe(struct net_check_plan *p, size_t from_index, size_t to_index)
{
	Pb__NetCheckProbe *probe = sw_new(Pb__NetCheckProbe);

	pb__net_check_probe__init(probe);
	probe->port_index = (uint32_t)p->reply->n_ports - 1;
	probe->node_index = (uint32_t)to_index;
	msg_add(&p->reply->nodes[from_index]->probes, &p->reply->nodes[from_index]->n_probes,
		probe);
}

static void plan_add_port_probes(struct net_check_plan *p, const Pb__PortConfig *port)
{
	bool is_on_every_node = port->mode == PB__PUBLISH_MODE__PUBLISH_INGRESS;

	for (size_t i = 0; i < p->reply->n_nodes; i++) {
		size_t next_index = p->successor[i];

		if (!is_up(p->nodes[i]))
			continue;
		if (is_on_every_node || p->has_task[i])
			plan_add_probe(p, i, i);
		/*
		 * A port that is bound to a specific address is probed only locally: from another
		 * node, that address could lead to a different host.
		 */
		if (next_index != i && !is_specific_address(port->host_ip) &&
		    (is_on_every_node || p->has_task[next_index]))
			plan_add_probe(p, i, next_index);
	}
}

static void plan_add_port(struct net_check_plan *p, const struct candidate *c)
{
	const struct skip_reason *reason = find_skip_reason(c);
	Pb__NetCheckPort *port = sw_new(Pb__NetCheckPort);

	pb__net_check_port__init(port);
	msg_set_str(&port->service, c->service->spec->name);
	port->protocol = c->port->protocol;
	port->port = c->port->published;
	if (is_specific_address(c->port->host_ip))
		msg_set_str(&port->address, c->port->host_ip);
	msg_add(&p->reply->ports, &p->reply->n_ports, port);
	if (reason != NULL) {
		msg_set_str(&port->skip_reason, reason->text);
		port->fail_if_skipped = reason->is_failure;
		return;
	}
	p->ports_left--;
	plan_add_port_probes(p, c->port);
	if (c->port->extra_ports == 0)
		return;
	port = msg_clone_of(Pb__NetCheckPort, port);
	port->port++;
	sw_autofree char *text =
		sw_asprintf("not probed: the rest of a range, up to %u", port_last(c->port));

	msg_set_str(&port->skip_reason, text);
	msg_add(&p->reply->ports, &p->reply->n_ports, port);
}

/* ---- routes ---- */

static bool has_proxy(const Pb__Node *n)
{
	return is_up(n) && n->description->serves_http;
}

static Pb__NetCheckPort *plan_add_tcp_port(struct net_check_plan *p, const char *service,
					   uint32_t number)
{
	Pb__NetCheckPort *port = msg_new(&pb__net_check_port__descriptor);

	msg_set_str(&port->service, service);
	port->port = number;
	msg_add(&p->reply->ports, &p->reply->n_ports, port);
	return port;
}

static void plan_add_route(struct net_check_plan *p, struct candidate c, const Pb__HttpRule *rule)
{
	Pb__NetCheckPort *port = plan_add_tcp_port(p, c.service->spec->name, rule->port);
	const char *closed = http_answers_scan_tasks(p->store, c.service->id, rule->port).closed;
	Pb__PortConfig inside = PB__PORT_CONFIG__INIT;
	const struct skip_reason *reason;

	inside.published = port->inside_port = rule->inside_port;
	port->route = sw_asprintf("%s%s", rule->host, rule->path);
	/* This keeps it apart from a published port for a swarmctl that knows no routes. */
	msg_set_str(&port->address, "task");
	c.port = &inside;
	c.within_probe_budget = p->ports_left > 0;
	reason = find_skip_reason(&c);
	p->has_routes = true;
	if (reason != NULL || closed != NULL) {
		msg_set_str(&port->skip_reason, closed ?: reason->text);
		port->fail_if_skipped = closed != NULL || reason->is_failure;
		return;
	}
	p->ports_left--;
	for (size_t i = 0; i < p->reply->n_nodes; i++)
		if (has_proxy(p->nodes[i]) && http_node_probes(p->nodes[i]))
			plan_add_probe(p, i, i);
}

/* Rules with the same port share the way to the tasks, so the first one stands for all. */
static void plan_add_routes(struct net_check_plan *p, const struct candidate *c,
			    const Pb__HttpSite *site)
{
	sw_auto(ordered_map) struct ordered_map seen = {0};

	for (size_t i = 0; i < site->n_rules && p->reply->n_ports <= PORTS_MAX; i++)
		if (site->rules[i]->action == PB__HTTP_ACTION__ACTION_FORWARD &&
		    ordered_map_set(&seen, ordered_map_id_key(site->rules[i]->port), p) == NULL)
			plan_add_route(p, *c, site->rules[i]);
}

static void plan_add_proxy_port(struct net_check_plan *p, bool secure)
{
	plan_add_tcp_port(p, "(proxy)", http_entry_port(store_cluster(p->store), secure))
		->is_proxy = true;
	for (size_t i = 0; i < p->reply->n_nodes; i++) {
		size_t next_index = p->successor[i];

		if (has_proxy(p->nodes[i]))
			plan_add_probe(p, i, i);
		if (is_up(p->nodes[i]) && next_index != i && has_proxy(p->nodes[next_index]) &&
		    !http_node_forbids_probes(p->nodes[next_index]))
			plan_add_probe(p, i, next_index);
	}
}

/* ---- services ---- */

static void scan_tasks(struct net_check_plan *p, struct candidate *c)
{
	const Pb__ServiceSpec *spec = c->service->spec;
	struct store_iter it = {0};
	bool any_task_should_run = false;

	memset(p->has_task, 0, sizeof *p->has_task * p->reply->n_nodes);
	for (const Pb__Task *t;
	     (t = store_next_service_task(p->store, c->service->id, &it)) != NULL;) {
		size_t index = find_node(p, t->node_id);

		if (t->desired > PB__TASK_STATE__TASK_RUNNING)
			continue;
		any_task_should_run = true;
		if (index == p->reply->n_nodes || !is_up(p->nodes[index]) || !task_is_up(t))
			continue;
		p->has_task[index] = true;
		c->has_running_task = true;
	}
	c->should_have_task =
		spec->mode == PB__SERVICE_MODE__REPLICATED
			? spec->replicas > 0
			: spec->mode == PB__SERVICE_MODE__GLOBAL && any_task_should_run;
}

static void plan_add_service(struct net_check_plan *p, const Pb__Service *s)
{
	const Pb__HttpSite *site = store_http_site(p->store, s->id);
	struct candidate c = {.service = s};

	if (s->removing || (s->n_ports == 0 && site == NULL))
		return;
	scan_tasks(p, &c);
	if (site != NULL)
		plan_add_routes(p, &c, site);
	for (size_t i = 0; i < s->n_ports && p->reply->n_ports <= PORTS_MAX; i++) {
		c.port = s->ports[i];
		c.within_probe_budget = p->ports_left > 0;
		plan_add_port(p, &c);
	}
}

static void plan_add_all_services(struct net_check_plan *p)
{
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(p->store, PB__KIND__KIND_SERVICE, &it)) != NULL;)
		plan_add_service(p, (const Pb__Service *)object);
}

static int plan_add_named_services(struct control *c, struct net_check_plan *p,
				   const Pb__NetCheckRequest *r, struct sw_error *err)
{
	const Pb__Service *s;
	sw_auto(ordered_map) struct ordered_map seen = {0};
	int rc = 0;

	for (size_t i = 0; i < r->n_services && rc == 0; i++) {
		rc = ctl_find_service(c, r->services[i], &s, err);
		if (rc == 0 && ordered_map_set(&seen, ordered_map_id_key(s->id), p) == NULL)
			plan_add_service(p, s);
	}
	return rc;
}

int ctl_plan_net_check(struct control *c, const Pb__NetCheckRequest *r, Pb__NetCheckReply *ret,
		       struct sw_error *err)
{
	size_t n_nodes = store_count(c->env.store, PB__KIND__KIND_NODE);
	struct net_check_plan p = {.store = c->env.store, .reply = ret};
	struct store_iter it = {0};
	int rc = 0;

	if (r->n_services > NAMED_SERVICES_MAX)
		return sw_fail(err, SW_ETOOBIG,
			       "%zu services were specified; at most %d are allowed", r->n_services,
			       NAMED_SERVICES_MAX);
	p.nodes = sw_new_n(const Pb__Node *, n_nodes + 1);
	p.successor = sw_new_n(size_t, n_nodes + 1);
	p.has_task = sw_new_n(bool, n_nodes + 1);
	p.ports_left = n_nodes * PROBE_TARGETS_PER_NODE_MAX <= CTL_TOTAL_PROBES_MAX
			       ? PROBE_TARGETS_PER_NODE_MAX / 2
			       : CTL_TOTAL_PROBES_MAX / n_nodes / 2;
	if (store_count(p.store, PB__KIND__KIND_HTTP_SITE) >
	    0) /* keep room for the proxy's ports */
		p.ports_left -= p.ports_left < 2 ? p.ports_left : 2;
	for (const struct store_object *object;
	     (object = store_next(p.store, PB__KIND__KIND_NODE, &it)) != NULL;)
		plan_add_node(&p, (const Pb__Node *)object);
	link_nodes_into_ring(&p);
	if (r->n_services > 0)
		rc = plan_add_named_services(c, &p, r, err);
	else
		plan_add_all_services(&p);
	for (int secure = 0; p.has_routes && secure <= 1; secure++)
		plan_add_proxy_port(&p, secure);
	free(p.nodes);
	free(p.successor);
	free(p.has_task);
	if (rc == 0 && ret->n_ports > PORTS_MAX)
		rc = sw_fail(err, SW_ETOOBIG,
			     "more than %d ports are published; specify which services to check",
			     PORTS_MAX);
	return rc;
}

/* Whether the port is published for IPv4 and IPv6 clients alike. */
static bool is_dual_stack(const struct store *store, const Pb__NetCheckPort *port)
{
	const Pb__Service *s = (const Pb__Service *)store_find_by_name(
		store, PB__KIND__KIND_SERVICE, port->service);

	for (size_t i = 0; s != NULL && i < s->n_ports; i++)
		if (s->ports[i]->published == port->port && s->ports[i]->protocol == port->protocol)
			return *s->ports[i]->host_ip == 0;
	return false;
}

Pb__ProbeRequest *ctl_new_probe_request(const struct store *s, const Pb__NetCheckReply *plan,
					size_t node_index)
{
	const Pb__NetCheckNode *prober = plan->nodes[node_index];
	Pb__ProbeRequest *r = sw_new(Pb__ProbeRequest);

	pb__probe_request__init(r);
	for (size_t i = 0; i < prober->n_probes; i++) {
		const Pb__NetCheckPort *port = plan->ports[prober->probes[i]->port_index];
		const Pb__Node *target_node =
			store_node(s, plan->nodes[prober->probes[i]->node_index]->id);
		Pb__ProbeTarget *t = sw_new(Pb__ProbeTarget);

		pb__probe_target__init(t);
		msg_add(&r->targets, &r->n_targets, t);
		t->as_proxy = port->inside_port != 0;
		t->unseen = t->as_proxy || port->is_proxy;
		if (t->as_proxy) {
			msg_set_str(&t->address, HTTP_LANE_PROBED);
			t->port = port->inside_port;
			continue;
		}
		/*
		 * With `only_if_local` set, the agent skips the probe unless the address belongs to
		 * its own host.
		 */
		t->only_if_local = *port->address != 0;
		msg_set_str(&t->address,
			    t->only_if_local ? port->address : target_node->description->address);
		t->also_ipv6 =
			prober->probes[i]->node_index == node_index && is_dual_stack(s, port);
		t->port = port->port;
		t->protocol = port->protocol;
	}
	return r;
}
