/*
 * The event loop's side of networking: stores the desired state, sends orders (batches of work) one
 * at a time to the applier thread, which changes the kernel, and reports the results. Every change
 * sets a dirty flag and schedules a deferred callback; an order includes everything that is dirty
 * at that point. Every 30 s, everything is marked dirty, so that drift is repaired.
 */
#include "overlay/net.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/net_internal.h"
#include "overlay/ns.h"
#include "overlay/rules.h"

#include <stdio.h>

enum {
	TICK_MS = 1000,
	TICKS_PER_FULL_CHECK = 30,
	PREFIX_MAX = 5,
	VXLAN_PORT = 4789,
};

struct network *network_get(const struct net *n, uint64_t id)
{
	return omap_get(&n->networks, omap_id(id));
}

struct network *network_add(struct net *n, uint64_t id)
{
	struct network *network = network_get(n, id);

	if (network != NULL)
		return network;
	network = sw_new(struct network);
	network->view = view_new(id);
	network->lb = lb_new(id);
	omap_set(&n->networks, omap_id(id), network);
	return network;
}

void net_kick(struct net *n)
{
	n->dirty = true;
	if (!n->closing)
		sw_later_call(&n->later);
}

void net_mark_all_dirty(struct net *n)
{
	struct omap_iter it = omap_begin(&n->sandboxes);
	struct network *network;
	struct sandbox *sandbox;

	n->verify = true;
	while ((sandbox = omap_next(&it)) != NULL)
		sandbox->dirty = true;
	it = omap_begin(&n->networks);
	while ((network = omap_next(&it)) != NULL)
		network->dirty = true;
	net_kick(n);
}

/* ---- removals ---- */

/** Adjusts the number of removals in progress for an ID or a VNI. `delta` is 1 or -1. */
static void count_removal(struct net *n, uint64_t id, enum removal_kind kind, intptr_t delta)
{
	struct omap_key key = {id, kind};
	intptr_t count = (intptr_t)omap_get(&n->removals, key) + delta;

	if (count > 0)
		omap_set(&n->removals, key, (void *)count);
	else
		omap_remove(&n->removals, key);
}

static void count_drop(struct net *n, const struct sync_drop *d, intptr_t delta)
{
	count_removal(n, d->id, d->sandbox ? REMOVAL_SANDBOX : REMOVAL_NETWORK, delta);
	if (!d->sandbox)
		count_removal(n, d->number, REMOVAL_VNI, delta);
}

bool net_is_removing(const struct net *n, uint64_t id, enum removal_kind kind)
{
	return omap_has(&n->removals, omap_pair(id, kind));
}

/*
 * A removal with VNI 0 is that of a network left by an earlier run. Its VNI is not known, so it
 * conflicts with every overlay network.
 */
bool network_awaits_removal(const struct net *n, const struct network *network)
{
	const struct view *v = network->view;

	return net_is_removing(n, v->network_id, REMOVAL_NETWORK) ||
	       (v->network != NULL && view_is_overlay(v) &&
		(net_is_removing(n, v->network->vni, REMOVAL_VNI) ||
		 net_is_removing(n, 0, REMOVAL_VNI)));
}

void net_drop_path(struct net *n, char *takes_path, uint64_t id, uint32_t offset_or_vni,
		   bool is_sandbox)
{
	sw_grow(n->drops, n->cap_drops, n->n_drops + 1);
	n->drops[n->n_drops] = (struct sync_drop){
		.path = takes_path, .id = id, .number = offset_or_vni, .sandbox = is_sandbox};
	count_drop(n, &n->drops[n->n_drops++], 1);
	net_kick(n);
}

/** Returns the next cleanup order, and creates it if necessary. */
static struct sync *pending_cleanup(struct net *n)
{
	if (n->cleanup == NULL) {
		n->cleanup = sync_new(n->run_dir, n->prefix);
		n->cleanup->cleanup = true;
	}
	return n->cleanup;
}

static void add_drops(struct sync *order, struct sync_drop *takes_drops, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		sw_grow(order->drops, order->cap_drops, order->n_drops + 1);
		order->drops[order->n_drops++] = takes_drops[i];
	}
	free(takes_drops);
}

/**
 * Queues the cleanup after an order: removing the namespaces that it disconnected, and closing its
 * unused sockets.
 */
static void queue_cleanup(struct net *n, const struct sync *order)
{
	size_t count = n->n_leaving;

	n->n_leaving = 0;
	if (count > 0)
		add_drops(pending_cleanup(n), take_ptr(&n->leaving), count);
	for (size_t i = 0; i < order->to_close.n; i++) {
		struct sync_close_list *list = &pending_cleanup(n)->to_close;

		sw_grow(list->fds, list->cap, list->n + 1);
		list->fds[list->n++] = order->to_close.fds[i];
	}
}

static void start_cleanup(struct net *n)
{
	if (n->cleanup_running || n->cleanup == NULL || n->closing)
		return;
	n->cleanup_running = true;
	applier_submit(n->appliers[APPLIER_REMOVE], take_ptr(&n->cleanup));
}

/** Completions that the callbacks add are left for the next call. */
static void run_completions(struct sw_list *completions)
{
	struct sw_list *l, batch;

	sw_list_init(&batch);
	while ((l = sw_list_pop(completions)) != NULL)
		sw_list_append(&batch, l);
	while ((l = sw_list_pop(&batch)) != NULL) {
		struct completion *c = sw_list_entry(l, struct completion, link);

		if (c->created != NULL)
			c->created(c->arg, NULL, &c->err);
		free(c);
	}
}

/* ---- orders ---- */

static void maybe_submit_order(struct net *n)
{
	struct sync *order;

	if (n->order_running || n->closing || !n->dirty)
		return;
	/*
	 * Until the caller has declared what to keep (net_keep, net_settle), an order would remove
	 * the ports that the agent published before it restarted.
	 */
	if (!n->settled && n->n_drops == 0 && omap_count(&n->networks) == 0 &&
	    omap_count(&n->sandboxes) == 0)
		return;
	n->dirty = false;
	order = sync_new(n->run_dir, n->prefix);
	order->host = n->host;
	order->verify = n->verify;
	n->verify = false;
	n->ordered_ms = sw_mono_ms();
	net_order_networks(n, order);
	net_order_sandboxes(n, order);
	if (order->full) { /* this order disconnects everything in `drops` */
		n->leaving = take_ptr(&n->drops);
		n->n_leaving = n->n_drops;
		n->n_drops = n->cap_drops = 0;
	}
	gate_order(n, order);
	wireguard_order(n, order);
	sandboxes_order_serving(n);
	n->order_running = true;
	applier_submit(n->appliers[APPLIER_CREATE], order);
}

static void net_on_later(struct sw_later *l)
{
	struct net *n = container_of(l, struct net, later);

	run_completions(&n->completions);
	maybe_submit_order(n);
}

static void notify_applied(const struct net *n, struct network *network, uint64_t version,
			   const struct sw_error *err)
{
	network->kernel_version = 0;
	network->failed = err != NULL;
	/*
	 * The addresses are marked reachable even after an error, so that an unrelated failure does
	 * not break name resolution.
	 */
	view_applied(network->view, version);
	if (!n->closing)
		n->on_applied(n->arg, network->view->network_id, version, err);
}

/**
 * A version of a network counts as applied only when all sandboxes have been updated to it, too.
 */
static void record_network_results(struct net *n, const struct sync *order)
{
	struct omap_iter it = omap_begin(&n->networks);

	for (size_t i = 0; i < order->n_nets; i++) {
		const struct sync_net *result = &order->nets[i];
		struct network *network = network_get(n, result->plan.id);

		if (network != NULL && result->err.code != 0)
			notify_applied(n, network, result->version, &result->err);
		else if (network != NULL)
			network->kernel_version = result->version;
	}
	for (struct network *network; order->full && (network = omap_next(&it)) != NULL;
	     network->update_failed = false)
		if (network->kernel_version != 0 && !network->update_failed)
			notify_applied(n, network, network->kernel_version, NULL);
	dns_server_retry_deferred(n->dns);
}

unsigned net_pending(const struct net *n)
{
	struct omap_iter it = omap_begin(&n->networks);
	unsigned pending = 0;

	for (const struct network *network; (network = omap_next(&it)) != NULL;)
		pending += network->dirty || network->kernel_version != 0 || network->failed;
	return pending;
}

const char *net_firewall_error(const struct net *n)
{
	return n->firewall_error;
}

/** Logs a firewall error only once, however often the change is retried. */
static void record_firewall_result(struct net *n, const struct sync *order)
{
	const char *reason = order->firewall.code != 0 ? order->firewall.msg : "";

	if (!order->verify || order->err.code != 0)
		return;
	n->iptables = order->iptables;
	if (*reason != 0 && !sw_streq(reason, n->firewall_error))
		sw_warn("the host's firewall may stop containers' traffic",
			SW_ERR(&order->firewall));
	free(n->firewall_error);
	n->firewall_error = sw_strdup(reason);
}

static void continue_closing(struct net *n);

static void net_on_order_done(void *arg, struct sync *order)
{
	struct net *n = arg;

	n->order_running = false;
	if (order->err.code != 0) {
		sw_warn("host network not applied", SW_ERR(&order->err));
		n->verify = true;
	}
	queue_cleanup(n, order);
	order->to_close.n = 0;
	if (order->full) /* limits such orders to a third of the time; see net_order.c */
		n->next_full_ms = sw_mono_ms() + 2 * (sw_mono_ms() - n->ordered_ms);
	balance_record_results(n, order);
	record_network_results(n, order);
	gate_record_result(n, order);
	record_firewall_result(n, order);
	for (size_t i = 0; i < order->n_sandboxes; i++)
		sandbox_record_result(n, &order->sandboxes[i]);
	sync_free(order);
	if (n->closing) {
		continue_closing(n);
		return;
	}
	sandboxes_notify_serving(n);
	start_cleanup(n);
	maybe_submit_order(n);
}

/*
 * Sandboxes that were waiting for these removals are still marked dirty, so the next order includes
 * them.
 */
static void net_on_cleanup_done(void *arg, struct sync *order)
{
	struct net *n = arg;

	n->cleanup_running = false;
	if (order->err.code != 0)
		sw_warn("failed to remove the host's network setup", SW_ERR(&order->err));
	for (size_t i = 0; i < order->n_drops; i++) {
		const struct sync_drop *d = &order->drops[i];

		if (d->sandbox && d->number != 0)
			omap_remove(&n->offsets, omap_id(d->number));
		count_drop(n, d, -1);
	}
	bool had_drops = order->n_drops > 0;
	sync_free(order);
	if (n->closing) {
		continue_closing(n);
		return;
	}
	start_cleanup(n);
	if (had_drops)
		net_kick(n);
}

static void time_out_sandbox(struct net *n, struct sandbox *sandbox)
{
	struct completion *c = sw_new(struct completion);

	c->created = take_ptr(&sandbox->done);
	c->arg = sandbox->arg;
	(void)sw_fail(&c->err, SW_ETIMEOUT,
		      "the managers did not send the task's networks within 30 s");
	sw_list_append(&n->completions, &c->link);
	sandbox_drop(n, sandbox);
	net_kick(n);
}

static void fail_overdue_sandboxes(struct net *n)
{
	struct omap_iter it = omap_begin(&n->sandboxes);
	uint64_t now_ms = sw_mono_ms();

	for (struct sandbox *sandbox; (sandbox = omap_next(&it)) != NULL;) {
		uint64_t task_id = sandbox->task_id;

		if (sandbox->state != SANDBOX_WAITING || now_ms <= sandbox->deadline_ms)
			continue;
		time_out_sandbox(n, sandbox);
		it = omap_seek(&n->sandboxes, omap_id(task_id + 1));
	}
}

static void net_on_tick(struct sw_timer *t)
{
	struct net *n = container_of(t, struct net, tick);
	bool full_check = ++n->ticks % TICKS_PER_FULL_CHECK == 0;
	uint32_t generation = rules_generation(n->rules_fd),
		 fingerprint = n->iptables ? rules_iptables_fingerprint() : 0;
	bool rules_changed = generation != n->rules || fingerprint != n->legacy_rules;

	fail_overdue_sandboxes(n);
	net_follow_underlay(n, full_check);
	dns_server_retry_deferred(n->dns);
	if (full_check)
		net_mark_all_dirty(n);
	if (full_check)
		balance_trim_history(n);
	n->rules = generation;
	n->legacy_rules = fingerprint;
	n->verify = n->verify || rules_changed;
	if (full_check || n->lb_failed || rules_changed)
		net_kick(n);
	sw_timer_set(&n->tick, TICK_MS);
}

/* ---- networks ---- */

void net_apply(struct net *n, const Pb__NetworkView *v)
{
	struct network *network = network_add(n, v->network_id);

	if (!view_merge(network->view, v))
		return;
	network->dirty = true;
	network->found = false;
	n->host.port = (uint16_t)network->view->vxlan_port;
	n->host.wireguard_port = (uint16_t)(n->host.port + 1);
	if (v->network_id == PB__NETWORK_ID__NETWORK_INGRESS) {
		n->gate_from_saved_state = false;
		gate_changed(n);
	} else
		lb_refresh(network->lb, network->view, sw_rand_u64(&n->rand));
	net_kick(n);
}

static void network_free(struct network *network)
{
	lb_free(network->lb);
	view_free(network->view);
	free(network);
}

void net_forget(struct net *n, uint64_t network_id)
{
	struct network *network = omap_remove(&n->networks, omap_id(network_id));
	uint32_t vni;

	if (network == NULL)
		return;
	vni = network->view->network != NULL ? network->view->network->vni : 0;
	network_free(network);
	net_drop_path(n, sync_net_path(n->run_dir, network_id), network_id, vni,
		      /* is_sandbox */ false);
}

void net_settle(struct net *n)
{
	struct omap_iter it = omap_begin(&n->sandboxes);
	struct sandbox *sandbox;
	struct network *network;

	while ((sandbox = omap_next(&it)) != NULL) {
		if (sandbox->state != SANDBOX_FOUND)
			continue;
		it = omap_seek(&n->sandboxes, omap_id(sandbox->task_id));
		sandbox_drop(n, sandbox);
		it = omap_begin(&n->sandboxes);
	}
	it = omap_begin(&n->networks);
	while ((network = omap_next(&it)) != NULL) {
		if (!network->found)
			continue;
		net_forget(n, network->view->network_id);
		it = omap_begin(&n->networks);
	}
	n->settled = true;
	net_kick(n);
}

/* ---- lifecycle ---- */

static void free_sandboxes_and_networks(struct net *n)
{
	struct omap_iter it = omap_begin(&n->sandboxes);
	struct network *network;
	struct sandbox *sandbox;

	while ((sandbox = omap_next(&it)) != NULL)
		sandbox_free(n, sandbox);
	it = omap_begin(&n->networks);
	while ((network = omap_next(&it)) != NULL)
		network_free(network);
	omap_fini(&n->sandboxes);
	omap_fini(&n->networks);
	n->sandboxes = n->networks = (struct omap){0};
}

static void net_free(struct net *n)
{
	omap_fini(&n->offsets);
	omap_fini(&n->removals);
	omap_fini(&n->serving_next);
	omap_fini(&n->serving_ordered);
	if (n->cleanup != NULL)
		sync_free(n->cleanup);
	for (size_t i = 0; i < n->n_drops; i++)
		free(n->drops[i].path);
	free(n->drops);
	gate_free(n->gate);
	explicit_bzero(&n->key, sizeof n->key);
	free(n->wireguard_error);
	free(n->firewall_error);
	free(n->run_dir);
	free(n->prefix);
	sw_close_p(&n->rules_fd);
	free(n);
}

char *net_gate_interface(const char *prefix)
{
	return sw_asprintf("%.5sup", prefix);
}

static int net_setup(struct net *n, const struct net_options *options, struct sw_error *err)
{
	sw_autofree char *gate_interface = net_gate_interface(n->prefix);
	void (*const on_done[APPLIERS])(void *, struct sync *) = {
		[APPLIER_CREATE] = net_on_order_done,
		[APPLIER_REMOVE] = net_on_cleanup_done,
	};
	sw_autofree char *folder = namespace_folder(n);
	int rc = parse_egress_subnet(options->egress_subnet != NULL ? options->egress_subnet
								    : "172.18.0.0/16",
				     &n->host, err);

	n->mtu = options->underlay_mtu;
	n->mtu_configured = n->mtu != 0;
	if (rc == 0 && !n->mtu_configured)
		rc = find_underlay_mtu(options->underlay, n->underlay_name, &n->mtu, err);
	n->host.underlay = n->underlay;
	n->host.underlay_mtu = n->mtu;
	net_set_smallest_mtu(n, n->mtu);
	snprintf(n->host.up, sizeof n->host.up, "%s", gate_interface);
	snprintf(n->host.wireguard, sizeof n->host.wireguard, "%.5swg", n->prefix);
	n->host.agent_port = options->agent_port;
	n->host.port = VXLAN_PORT;
	n->host.wireguard_port = VXLAN_PORT + 1;
	if (rc == 0)
		rc = find_existing_namespaces(n, err);
	if (rc == 0 && options->isolate_mounts)
		ns_isolate_folder(folder);
	if (rc == 0)
		wireguard_open(n);
	return rc < 0 ? rc : appliers_start(n->loop, on_done, n, n->appliers, err);
}

int net_open(uv_loop_t *loop, const struct net_options *options, struct net **ret,
	     struct sw_error *err)
{
	struct net *n;
	int rc;

	if (sw_is_empty(options->prefix) || strlen(options->prefix) > PREFIX_MAX ||
	    strspn(options->prefix, "abcdefghijklmnopqrstuvwxyz0123456789") !=
		    strlen(options->prefix))
		return sw_fail(err, SW_EINVAL, "interface prefix must be 1 to %d of a-z and 0-9",
			       PREFIX_MAX);
	n = sw_new(struct net);
	n->loop = loop;
	n->run_dir = sw_strdup(options->run_dir);
	n->prefix = sw_strdup(options->prefix);
	n->node_id = options->node_id;
	n->underlay = options->underlay;
	n->on_applied = options->on_applied;
	n->on_underlay = options->on_underlay;
	n->arg = options->arg;
	sw_rand_init(&n->rand, sw_rand_seed());
	n->gate = gate_new(gate_local_address, n);
	n->rules_fd = rules_open();
	n->firewall_error = sw_strdup("");
	n->verify = true;
	rc = net_setup(n, options, err);
	if (rc < 0) {
		free_sandboxes_and_networks(n);
		net_free(n);
		return rc;
	}
	sw_list_init(&n->completions);
	sw_later_init(&n->later, loop, &n->closer, net_on_later);
	sw_timer_init(&n->tick, loop, &n->closer, net_on_tick);
	sw_timer_set(&n->tick, TICK_MS);
	n->dns = dns_server_new(loop, &n->closer, options->upstream_dns, sandbox_views, n);
	gate_load(n);
	*ret = n;
	return 0;
}

static void net_on_closed(struct sw_closer *c)
{
	struct net *n = container_of(c, struct net, closer);
	void (*cb)(void *) = n->closed;
	void *arg = n->closed_arg;
	sw_autofree char *folder = namespace_folder(n);

	if (n->destroyed)
		ns_release_folder(folder);
	net_free(n);
	if (cb != NULL)
		cb(arg);
}

static void net_on_applier_stopped(void *arg)
{
	struct net *n = arg;

	sw_closer_drop(&n->closer);
}

/**
 * Submits the order that removes everything: the networks and sandboxes, then the gate and the
 * host's rules.
 */
static void submit_teardown(struct net *n)
{
	struct sync *order = take_ptr(&n->cleanup);
	struct omap_iter it = omap_begin(&n->sandboxes);
	struct network *network;
	struct sandbox *sandbox;

	order = order != NULL ? order : sync_new(n->run_dir, n->prefix);
	while ((sandbox = omap_next(&it)) != NULL)
		net_drop_path(n, sw_strdup(sandbox->path), sandbox->task_id, sandbox->offset,
			      /* is_sandbox */ true);
	it = omap_begin(&n->networks);
	while ((network = omap_next(&it)) != NULL)
		net_drop_path(n, sync_net_path(n->run_dir, network->view->network_id),
			      network->view->network_id, 0, /* is_sandbox */ false);
	gate_remove_saved(n);
	wireguard_forget_key(n->run_dir);
	order->host = n->host;
	order->teardown = true;
	add_drops(order, take_ptr(&n->drops), n->n_drops);
	n->n_drops = n->cap_drops = 0;
	n->destroying = false;
	n->destroyed = true;
	n->order_running = true;
	applier_submit(n->appliers[APPLIER_CREATE], order);
}

/** Called by net_close, and again after each order that finishes, until no order is running. */
static void continue_closing(struct net *n)
{
	struct omap_iter it = omap_begin(&n->sandboxes);
	struct sandbox *sandbox;

	if (n->order_running || n->cleanup_running)
		return;
	if (n->destroying) {
		submit_teardown(n);
		return;
	}
	while ((sandbox = omap_next(&it)) != NULL)
		if (sandbox->done != NULL) {
			struct completion *c = sw_new(struct completion);

			c->created = take_ptr(&sandbox->done);
			c->arg = sandbox->arg;
			(void)sw_fail(&c->err, SW_ECANCELED, "the agent is stopping");
			sw_list_append(&n->completions, &c->link);
		}
	run_completions(&n->completions);
	free_sandboxes_and_networks(n);
	dns_server_close(n->dns);
	sw_later_close(&n->later);
	sw_timer_close(&n->tick);
	sw_closer_hold(&n->closer);
	applier_stop(n->appliers[APPLIER_CREATE], net_on_applier_stopped);
	sw_closer_hold(&n->closer);
	applier_stop(n->appliers[APPLIER_REMOVE], net_on_applier_stopped);
	sw_closer_close(&n->closer, net_on_closed);
}

void net_close(struct net *n, void (*cb)(void *), void *arg)
{
	n->closing = true;
	n->closed = cb;
	n->closed_arg = arg;
	continue_closing(n);
}

void net_destroy(struct net *n, void (*cb)(void *), void *arg)
{
	n->destroying = true;
	net_close(n, cb, arg);
}
