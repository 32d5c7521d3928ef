/*
 * Tracks sandboxes, the network namespaces of containers, on the event loop: handles
 * requests to create and remove them, adds them to orders for the applier thread, and records the
 * results.
 */
#include "base/clock.h"
#include "base/id.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/net_internal.h"

#include <stdio.h>

enum { VIEW_WAIT_MS = 30000, OFFSET_FIRST = 2, OFFSET_LAST = 60000 };

struct sandbox *sandbox_get(const struct net *n, uint64_t task_id)
{
	return omap_get(&n->sandboxes, omap_id(task_id));
}

char *sandbox_path(const struct net *n, uint64_t task_id, uint32_t offset)
{
	return sw_asprintf("%s/netns/s-%s-%u", n->run_dir, sw_id(task_id).s, offset);
}

void sandbox_free(struct net *n, struct sandbox *b)
{
	(void)n;
	if (b->resolver != NULL)
		dns_sandbox_close(b->resolver);
	free(b->path);
	free(b->networks);
	free(b->balanced);
	free(b->ports);
	sw_strv_free(b->dns);
	free(b);
}

void sandbox_drop(struct net *n, struct sandbox *b)
{
	omap_remove(&n->sandboxes, omap_id(b->task_id));
	if (b->state == SANDBOX_WAITING && b->offset != 0)
		omap_remove(&n->offsets, omap_id(b->offset));
	if (b->state != SANDBOX_WAITING)
		net_drop_path(n, take_ptr(&b->path), b->task_id, b->offset, true);
	sandbox_free(n, b);
}

static void fail_create(struct net *n, struct sandbox *b, const struct sw_error *err)
{
	struct completion *c = sw_new(struct completion);

	c->created = b->done;
	c->arg = b->arg;
	c->err = *err;
	b->done = NULL;
	sw_list_append(&n->completions, &c->link);
	sw_later_call(&n->later);
}

static void sandbox_copy_spec(struct sandbox *b, const struct net_sandbox *s)
{
	b->task_id = s->task_id;
	b->egress = s->egress;
	b->networks = sw_new_n(Pb__TaskNetwork, s->n_networks + 1);
	for (size_t i = 0; i < s->n_networks; i++)
		b->networks[i] = *s->networks[i];
	b->n_networks = s->n_networks;
	b->balanced = sw_new_n(uint64_t, s->n_networks + 1);
	b->ports = sw_memdup(s->ports, s->n_ports * sizeof *s->ports);
	b->n_ports = s->n_ports;
	for (size_t i = 0; i < s->n_dns; i++)
		b->dns = sw_strv_add(b->dns, s->dns[i]);
}

/**
 * Allocates an offset, the position of a sandbox's address in the egress subnet. Offsets on the
 * gate's main bridge are used round-robin, to delay the reuse of addresses. The branch bridges add
 * a hop, so they are used only when the main bridge is full.
 */
static int allocate_offset(struct net *n, uint32_t *ret, struct sw_error *err)
{
	uint32_t size = n->host.prefix >= 17 ? (1u << (32 - n->host.prefix)) - 6 : OFFSET_LAST;
	uint32_t main_bridge_size = size < PLAN_BRANCH_SIZE ? size : PLAN_BRANCH_SIZE - 1;
	uint32_t offset = n->last_offset;

	for (uint32_t i = OFFSET_FIRST; i <= main_bridge_size + size; i++) {
		if (i <= main_bridge_size)
			offset = offset < OFFSET_FIRST || offset >= main_bridge_size ? OFFSET_FIRST
										     : offset + 1;
		else
			offset = i - main_bridge_size + 1;
		if (offset > size || omap_has(&n->offsets, omap_id(offset)))
			continue;
		omap_set(&n->offsets, omap_id(offset), n);
		n->last_offset = *ret = offset;
		return 0;
	}
	return sw_fail(err, SW_EFULL, "no address left in this node's egress subnet (/%u)",
		       n->host.prefix);
}

static bool ports_conflict(const struct net_port *a, const struct net_port *b)
{
	return a->protocol == b->protocol && a->published == b->published &&
	       addr_bind_conflicts(&a->host, &b->host);
}

/** Published ports are rules, not sockets, so binding the port would not detect a conflict with one
 * of them. */
static int check_ports(struct net *n, const struct net_sandbox *s, struct sw_error *err)
{
	struct omap_iter it = omap_begin(&n->sandboxes);
	struct sandbox *b;

	if (s->n_ports > 0 && !s->egress)
		return sw_fail(
			err, SW_EPRECOND,
			"a container that is only on internal networks cannot publish ports");
	while ((b = omap_next(&it)) != NULL)
		for (size_t i = 0; i < b->n_ports; i++)
			for (size_t k = 0; k < s->n_ports; k++)
				if (ports_conflict(&b->ports[i], &s->ports[k]))
					return sw_fail(err, SW_EEXIST,
						       "host port %u is already published by task "
						       "%s on this node",
						       s->ports[k].published, sw_id(b->task_id).s);
	return 0;
}

void net_sandbox_create(struct net *n, const struct net_sandbox *s,
			void (*done)(void *arg, const char *netns, const struct sw_error *err),
			void *arg)
{
	struct sandbox *b = sandbox_get(n, s->task_id);
	struct sw_error err = {0};
	int rc = 0;

	if (b != NULL && b->state == SANDBOX_FOUND) {
		sandbox_drop(n, b);
		b = NULL;
	}
	if (b != NULL)
		rc = sw_fail(&err, SW_EEXIST, "task %s already has a sandbox", sw_id(s->task_id).s);
	b = sw_new(struct sandbox);
	b->done = done;
	b->arg = arg;
	sandbox_copy_spec(b, s);
	if (rc == 0)
		rc = check_ports(n, s, &err);
	if (rc == 0 && s->egress)
		rc = allocate_offset(n, &b->offset, &err);
	if (rc < 0) {
		fail_create(n, b, &err);
		sandbox_free(n, b);
		return;
	}
	b->path = sandbox_path(n, b->task_id, b->offset);
	b->state = SANDBOX_WAITING;
	b->dirty = true;
	b->deadline_ms = sw_mono_ms() + VIEW_WAIT_MS;
	omap_set(&n->sandboxes, omap_id(b->task_id), b);
	net_kick(n);
}

/**
 * Stops sending connections to the sandbox's endpoints, without waiting for the managers to remove
 * them.
 */
static void drop_endpoints(struct net *n, const struct sandbox *b)
{
	for (size_t i = 0; i < b->n_networks; i++) {
		struct network *network = network_get(n, b->networks[i].network_id);

		if (network == NULL || !view_drop_endpoint(network->view, b->task_id))
			continue;
		lb_refresh(network->lb, network->view, sw_rand_u64(&n->rand));
		network->dirty = true;
	}
}

bool net_sandbox_set_serving(struct net *n, uint64_t task_id, bool serving,
			     void (*applied)(void *arg), void *arg)
{
	struct sandbox *b = sandbox_get(n, task_id);

	if (b == NULL)
		return false;
	gate_set_serving(n->gate, task_id, serving);
	if (!gate_task_changed(n, task_id) || gate_state(n->gate) == n->gate_applied)
		return false;
	b->on_serving = applied;
	b->serving_arg = arg;
	omap_set(&n->serving_next, omap_id(task_id), n);
	return true;
}

void sandboxes_order_serving(struct net *n)
{
	n->serving_ordered = n->serving_next;
	n->serving_next = (struct omap){0};
}

void sandboxes_notify_serving(struct net *n)
{
	sw_auto(omap) struct omap ordered = n->serving_ordered;
	struct omap_iter it = omap_begin(&ordered);

	n->serving_ordered = (struct omap){0};
	while (omap_next(&it) != NULL) {
		const struct sandbox *b = sandbox_get(n, it.key.a);

		if (b != NULL && b->on_serving != NULL && !omap_has(&n->serving_next, it.key))
			b->on_serving(b->serving_arg);
	}
}

void net_sandbox_remove(struct net *n, uint64_t task_id)
{
	struct sandbox *b = sandbox_get(n, task_id);
	struct sw_error err = {0};

	if (b == NULL)
		return;
	if (b->done != NULL) {
		(void)sw_fail(&err, SW_ECANCELED, "removed while it was being created");
		fail_create(n, b, &err);
	}
	drop_endpoints(n, b);
	sandbox_drop(n, b);
	gate_forget_task(n->gate, task_id);
	gate_task_changed(n, task_id);
	net_kick(n);
}

const char *net_keep(struct net *n, const struct net_sandbox *s)
{
	struct sandbox *b = sandbox_get(n, s->task_id);

	if (b == NULL || b->state != SANDBOX_FOUND || s->egress != (b->offset != 0))
		return NULL;
	sandbox_copy_spec(b, s);
	/* The sandbox's networks stay as they are until their views arrive. */
	for (size_t i = 0; i < b->n_networks; i++) {
		struct network *network = network_get(n, b->networks[i].network_id);

		if (network != NULL)
			network->found = false;
	}
	b->state = SANDBOX_READY;
	b->dirty = true;
	gate_task_changed(n, b->task_id);
	net_kick(n);
	return b->path;
}

bool sandbox_can_be_created(const struct net *n, const struct sandbox *b)
{
	if (net_is_removing(n, b->task_id, REMOVAL_SANDBOX))
		return false;
	for (size_t i = 0; i < b->n_networks; i++) {
		const struct network *network = network_get(n, b->networks[i].network_id);

		if (network == NULL || network->view->network == NULL ||
		    network_awaits_removal(n, network))
			return false;
	}
	return true;
}

size_t sandbox_views(void *arg, uint64_t task_id, const struct view **ret, size_t max)
{
	const struct net *n = arg;
	const struct sandbox *b = sandbox_get(n, task_id);
	size_t count = 0;

	for (size_t i = 0; b != NULL && i < b->n_networks && count < max; i++) {
		const struct network *network = network_get(n, b->networks[i].network_id);

		if (network != NULL && network->view->network != NULL)
			ret[count++] = network->view;
	}
	return count;
}

void sandbox_plan(const struct net *n, const struct sandbox *b, struct sync *s)
{
	struct sync_sandbox *item;
	struct plan_if *interface;

	sw_grow(s->sandboxes, s->cap_sandboxes, s->n_sandboxes + 1);
	item = &s->sandboxes[s->n_sandboxes++];
	*item = (struct sync_sandbox){.plan.task_id = b->task_id,
				      .path = sw_strdup(b->path),
				      .probe = b->state == SANDBOX_CREATING,
				      .rules = b->rules,
				      .want_dns = b->resolver == NULL};
	item->plan.ifs = sw_new_n(struct plan_if, b->n_networks + 1);
	for (size_t i = 0; i < b->n_networks; i++) {
		const struct view *v = network_get(n, b->networks[i].network_id)->view;

		if (!view_has_devices(v))
			continue;
		interface = &item->plan.ifs[item->plan.n_ifs++];
		interface->network_id = v->network_id;
		interface->address = b->networks[i].address;
		interface->prefix = (uint8_t)(v->network->prefix <= 32 ? v->network->prefix : 32);
		interface->mtu = net_mtu_of(n, v);
		snprintf(interface->outer, sizeof interface->outer, "v%s", sw_id(b->task_id).s);
		snprintf(interface->bridge, sizeof interface->bridge, "br0");
	}
	if (!b->egress)
		return;
	interface = &item->plan.ifs[item->plan.n_ifs++];
	interface->address = n->host.address - 1 + b->offset;
	interface->prefix = n->host.prefix;
	interface->mtu = n->host.mtu;
	plan_outer_name(interface->outer, n->prefix, b->offset);
	plan_bridge_name(interface->bridge, b->offset);
	item->plan.gateway = n->host.address;
	item->plan.ipv6 = n->host.ipv6;
}

void sandbox_order_ports(const struct net *n, const struct sandbox *b, struct sync *s)
{
	for (size_t i = 0; b->egress && i < b->n_ports; i++) {
		const struct net_port *p = &b->ports[i];

		sw_grow(s->ports, s->cap_ports, s->n_ports + 1);
		s->ports[s->n_ports++] =
			(struct nat_port){.task_id = b->task_id,
					  .protocol = p->protocol,
					  .published = p->published,
					  .target = p->target,
					  .host = p->host,
					  .address = n->host.address - 1 + b->offset};
	}
}

void sandbox_record_result(struct net *n, struct sync_sandbox *result)
{
	struct sandbox *b = sandbox_get(n, result->plan.task_id);
	void (*done)(void *, const char *, const struct sw_error *);
	void *arg;

	/*
	 * A waiting sandbox has not been part of any order, so the result belongs to an earlier
	 * sandbox of the same task, which was removed.
	 */
	if (b == NULL || b->state == SANDBOX_WAITING) {
		sw_close_p(&result->udp);
		return;
	}
	if (result->udp >= 0)
		b->resolver = dns_sandbox_open(n->dns, b->task_id, result->udp, b->dns, b->egress);
	done = b->done;
	arg = b->arg;
	b->done = NULL;
	if (b->state == SANDBOX_CREATING && result->err.code != 0) {
		sandbox_drop(n, b);
		net_kick(n);
		if (done != NULL)
			done(arg, NULL, &result->err);
		return;
	}
	if (result->rules_changed)
		balance_reset(n, b);
	if (b->state != SANDBOX_READY)
		gate_task_changed(n, b->task_id);
	b->state = SANDBOX_READY;
	if (result->err.code != 0)
		sw_warn("failed to repair a sandbox", SW_ID("task", b->task_id),
			SW_ERR(&result->err));
	if (done != NULL)
		done(arg, b->path, NULL);
}
