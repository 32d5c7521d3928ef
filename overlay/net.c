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

void net_schedule_order(struct net *n)
{
	n->dirty = true;
	if (!n->closing)
		sw_later_schedule(&n->later);
}

void net_mark_all_dirty(struct net *n)
{
	struct omap_iter it = omap_begin(&n->sandboxes);
	struct network *network;
	struct sandbox *sandbox;

	n->verify_host = true;
	while ((sandbox = omap_next(&it)) != NULL)
		sandbox->dirty = true;
	it = omap_begin(&n->networks);
	while ((network = omap_next(&it)) != NULL)
		network->dirty = true;
	net_schedule_order(n);
}

/* ---- removals ---- */

/** Adjusts the number of removals in progress for an ID or a VNI. `delta` is 1 or -1. */
static void adjust_removal_count(struct net *n, uint64_t id, enum removal_kind kind, intptr_t delta)
{
	struct omap_key key = {id, kind};
	intptr_t count = (intptr_t)omap_get(&n->removals, key) + delta;

	if (count > 0)
		omap_set(&n->removals, key, (void *)count);
	else
		omap_remove(&n->removals, key);
}

/** Marks the removal of a namespace as in progress (`delta` is 1), or as finished (-1). */
static void track_removal(struct net *n, const struct sync_drop *d, intptr_t delta)
{
	adjust_removal_count(n, d->id, d->is_sandbox ? REMOVAL_SANDBOX : REMOVAL_NETWORK, delta);
	if (!d->is_sandbox)
		adjust_removal_count(n, d->offset_or_vni, REMOVAL_VNI, delta);
}

bool net_is_removing(const struct net *n, uint64_t id, enum removal_kind kind)
{
	return omap_has(&n->removals, omap_pair(id, kind));
}

/*
 * VNI 0 stands for a network left by an earlier run. Its real VNI is not known, so its removal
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

void net_drop_namespace(struct net *n, char *takes_path, uint64_t id, uint32_t offset_or_vni,
			bool is_sandbox)
{
	sw_grow(n->drops, n->cap_drops, n->n_drops + 1);
	n->drops[n->n_drops] = (struct sync_drop){.path = takes_path,
						  .id = id,
						  .offset_or_vni = offset_or_vni,
						  .is_sandbox = is_sandbox};
	track_removal(n, &n->drops[n->n_drops++], 1);
	net_schedule_order(n);
}

/** Returns the cleanup order that is waiting to be submitted, creating it if necessary. */
static struct sync_order *pending_cleanup(struct net *n)
{
	if (n->cleanup == NULL) {
		n->cleanup = sync_order_new(n->run_dir, n->name_prefix);
		n->cleanup->cleanup = true;
	}
	return n->cleanup;
}

static void add_drops(struct sync_order *order, struct sync_drop *takes_drops, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		sw_grow(order->drops, order->cap_drops, order->n_drops + 1);
		order->drops[order->n_drops++] = takes_drops[i];
	}
	free(takes_drops);
}

/**
 * Queues the cleanup that follows a finished order: removing the namespaces that no rule leads to
 * any more, and closing the sockets that the order no longer needs.
 */
static void queue_cleanup(struct net *n, const struct sync_order *order)
{
	size_t count = n->n_disconnecting;

	n->n_disconnecting = 0;
	if (count > 0)
		add_drops(pending_cleanup(n), take_ptr(&n->disconnecting), count);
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

/** Reports the queued creation failures. Any that a callback adds are left for the next call. */
static void report_creation_failures(struct sw_list *failures)
{
	struct sw_list *l, batch;

	sw_list_init(&batch);
	while ((l = sw_list_pop(failures)) != NULL)
		sw_list_append(&batch, l);
	while ((l = sw_list_pop(&batch)) != NULL) {
		struct creation_failure *c = sw_list_entry(l, struct creation_failure, link);

		if (c->on_created != NULL)
			c->on_created(c->arg, NULL, &c->err);
		free(c);
	}
}

/* ---- orders ---- */

static void maybe_submit_order(struct net *n)
{
	struct sync_order *order;

	if (n->order_running || n->closing || !n->dirty)
		return;
	/*
	 * Until the caller has declared what to keep (net_sandbox_keep, net_remove_leftovers), an
	 * order would remove the ports that the agent published before it restarted.
	 */
	if (!n->leftovers_removed && n->n_drops == 0 && omap_count(&n->networks) == 0 &&
	    omap_count(&n->sandboxes) == 0)
		return;
	n->dirty = false;
	order = sync_order_new(n->run_dir, n->name_prefix);
	order->host = n->host;
	order->verify_host = n->verify_host;
	n->verify_host = false;
	n->order_started_ms = sw_mono_ms();
	order_add_networks(n, order);
	order_add_sandboxes(n, order);
	if (order->update_all) { /* this order removes the rules that refer to dropped namespaces */
		n->disconnecting = take_ptr(&n->drops);
		n->n_disconnecting = n->n_drops;
		n->n_drops = n->cap_drops = 0;
	}
	order_add_gate(n, order);
	order_add_wireguard(n, order);
	serving_callbacks_assign(n);
	n->order_running = true;
	applier_submit(n->appliers[APPLIER_CREATE], order);
}

static void net_on_later(struct sw_later *l)
{
	struct net *n = container_of(l, struct net, later);

	report_creation_failures(&n->creation_failures);
	maybe_submit_order(n);
}

static void notify_applied(const struct net *n, struct network *network, uint64_t version,
			   const struct sw_error *err)
{
	network->namespace_version = 0;
	network->failed = err != NULL;
	/*
	 * The addresses are marked reachable even after an error, so that an unrelated failure does
	 * not break name resolution.
	 */
	view_mark_applied(network->view, version);
	if (!n->closing)
		n->on_applied(n->arg, network->view->network_id, version, err);
}

/**
 * A version of a network counts as applied only once every sandbox has been updated to that
 * version.
 */
static void record_network_results(struct net *n, const struct sync_order *order)
{
	struct omap_iter it = omap_begin(&n->networks);

	for (size_t i = 0; i < order->n_nets; i++) {
		const struct sync_net *result = &order->nets[i];
		struct network *network = network_get(n, result->plan.id);

		if (network != NULL && result->err.code != 0)
			notify_applied(n, network, result->version, &result->err);
		else if (network != NULL)
			network->namespace_version = result->version;
	}
	for (struct network *network; order->update_all && (network = omap_next(&it)) != NULL;
	     network->sandbox_update_failed = false)
		if (network->namespace_version != 0 && !network->sandbox_update_failed)
			notify_applied(n, network, network->namespace_version, NULL);
	dns_server_retry_deferred(n->dns);
}

unsigned net_count_pending(const struct net *n)
{
	struct omap_iter it = omap_begin(&n->networks);
	unsigned pending = 0;

	for (const struct network *network; (network = omap_next(&it)) != NULL;)
		pending += network->dirty || network->namespace_version != 0 || network->failed;
	return pending;
}

const char *net_firewall_error(const struct net *n)
{
	return n->firewall_error;
}

/** Stores the order's firewall error, and logs it unless it is the same as the previous one. */
static void record_firewall_result(struct net *n, const struct sync_order *order)
{
	const char *reason = order->firewall_err.code != 0 ? order->firewall_err.msg : "";

	if (!order->verify_host || order->err.code != 0)
		return;
	n->has_legacy_iptables = order->has_legacy_iptables;
	if (*reason != 0 && !sw_streq(reason, n->firewall_error))
		sw_warn("the host's firewall may block container traffic",
			SW_ERR(&order->firewall_err));
	free(n->firewall_error);
	n->firewall_error = sw_strdup(reason);
}

static void continue_closing(struct net *n);

static void net_on_order_done(void *arg, struct sync_order *order)
{
	struct net *n = arg;

	n->order_running = false;
	if (order->err.code != 0) {
		sw_warn("failed to configure the host's network", SW_ERR(&order->err));
		n->verify_host = true;
	}
	queue_cleanup(n, order);
	order->to_close.n = 0;
	/*
	 * Updating all sandboxes may take up at most a third of the applier's time (net_order.c).
	 */
	if (order->update_all)
		n->update_all_due_ms = sw_mono_ms() + 2 * (sw_mono_ms() - n->order_started_ms);
	net_lb_record_results(n, order);
	record_network_results(n, order);
	gate_record_result(n, order);
	record_firewall_result(n, order);
	for (size_t i = 0; i < order->n_sandboxes; i++)
		sandbox_record_result(n, &order->sandboxes[i]);
	sync_order_free(order);
	if (n->closing) {
		continue_closing(n);
		return;
	}
	serving_callbacks_run(n);
	start_cleanup(n);
	maybe_submit_order(n);
}

/*
 * Sandboxes that were waiting for this order's removals are still marked dirty, so the next order
 * includes them.
 */
static void net_on_cleanup_done(void *arg, struct sync_order *order)
{
	struct net *n = arg;

	n->cleanup_running = false;
	if (order->err.code != 0)
		sw_warn("failed to clean up the host's network configuration", SW_ERR(&order->err));
	for (size_t i = 0; i < order->n_drops; i++) {
		const struct sync_drop *d = &order->drops[i];

		if (d->is_sandbox && d->offset_or_vni != 0)
			omap_remove(&n->used_offsets, omap_id(d->offset_or_vni));
		track_removal(n, d, -1);
	}
	bool had_drops = order->n_drops > 0;
	sync_order_free(order);
	if (n->closing) {
		continue_closing(n);
		return;
	}
	start_cleanup(n);
	if (had_drops)
		net_schedule_order(n);
}

static void time_out_sandbox(struct net *n, struct sandbox *sandbox)
{
	struct creation_failure *c = sw_new(struct creation_failure);

	c->on_created = take_ptr(&sandbox->on_created);
	c->arg = sandbox->created_arg;
	(void)sw_fail(&c->err, SW_ETIMEOUT,
		      "the managers did not send the task's networks within 30 s");
	sw_list_append(&n->creation_failures, &c->link);
	sandbox_drop(n, sandbox);
	net_schedule_order(n);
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
		 fingerprint = n->has_legacy_iptables ? rules_iptables_fingerprint() : 0;
	bool rules_changed =
		generation != n->host_nft_generation || fingerprint != n->iptables_fingerprint;

	fail_overdue_sandboxes(n);
	net_check_underlay(n, full_check);
	dns_server_retry_deferred(n->dns);
	if (full_check)
		net_mark_all_dirty(n);
	if (full_check)
		net_lb_trim_history(n);
	n->host_nft_generation = generation;
	n->iptables_fingerprint = fingerprint;
	n->verify_host = n->verify_host || rules_changed;
	if (full_check || n->retry_rules || rules_changed)
		net_schedule_order(n);
	sw_timer_set(&n->tick, sw_ms_to_next_period(TICK_MS));
}

/* ---- networks ---- */

void net_apply_view(struct net *n, const Pb__NetworkView *v)
{
	struct network *network = network_add(n, v->network_id);

	if (!view_merge(network->view, v))
		return;
	network->dirty = true;
	network->leftover = false;
	n->host.vxlan_port = (uint16_t)network->view->vxlan_port;
	n->host.encrypted_vxlan_port = (uint16_t)(n->host.vxlan_port + 1);
	if (v->network_id == PB__NETWORK_ID__NETWORK_INGRESS) {
		n->gate_from_saved_state = false;
		gate_update(n);
	} else
		lb_refresh(network->lb, network->view, sw_rand_u64(&n->rand));
	net_schedule_order(n);
}

static void network_free(struct network *network)
{
	lb_free(network->lb);
	view_free(network->view);
	free(network);
}

void net_forget_network(struct net *n, uint64_t network_id)
{
	struct network *network = omap_remove(&n->networks, omap_id(network_id));
	uint32_t vni;

	if (network == NULL)
		return;
	vni = network->view->network != NULL ? network->view->network->vni : 0;
	network_free(network);
	net_drop_namespace(n, sync_net_path(n->run_dir, network_id), network_id, vni,
			   /* is_sandbox */ false);
}

void net_remove_leftovers(struct net *n)
{
	struct omap_iter it = omap_begin(&n->sandboxes);
	struct sandbox *sandbox;
	struct network *network;

	while ((sandbox = omap_next(&it)) != NULL) {
		if (sandbox->state != SANDBOX_LEFTOVER)
			continue;
		sandbox_drop(n, sandbox);
		it = omap_begin(&n->sandboxes);
	}
	it = omap_begin(&n->networks);
	while ((network = omap_next(&it)) != NULL) {
		if (!network->leftover)
			continue;
		net_forget_network(n, network->view->network_id);
		it = omap_begin(&n->networks);
	}
	n->leftovers_removed = true;
	net_schedule_order(n);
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
	omap_fini(&n->used_offsets);
	omap_fini(&n->removals);
	omap_fini(&n->notify_after_next);
	omap_fini(&n->notify_after_current);
	if (n->cleanup != NULL)
		sync_order_free(n->cleanup);
	for (size_t i = 0; i < n->n_drops; i++)
		free(n->drops[i].path);
	free(n->drops);
	gate_free(n->gate);
	explicit_bzero(&n->wireguard_key, sizeof n->wireguard_key);
	free(n->wireguard_error);
	free(n->firewall_error);
	free(n->run_dir);
	free(n->name_prefix);
	sw_close_p(&n->rules_fd);
	free(n);
}

char *net_gate_interface_name(const char *prefix)
{
	return sw_asprintf("%.5sup", prefix);
}

static int net_setup(struct net *n, const struct net_options *options, struct sw_error *err)
{
	sw_autofree char *gate_interface = net_gate_interface_name(n->name_prefix);
	void (*const on_done[APPLIER_COUNT])(void *, struct sync_order *) = {
		[APPLIER_CREATE] = net_on_order_done,
		[APPLIER_REMOVE] = net_on_cleanup_done,
	};
	sw_autofree char *folder = namespace_folder(n);
	int rc = parse_egress_subnet(options->egress_subnet != NULL ? options->egress_subnet
								    : "172.18.0.0/16",
				     &n->host, err);

	n->underlay_mtu = options->underlay_mtu;
	n->mtu_configured = n->underlay_mtu != 0;
	if (rc == 0 && !n->mtu_configured)
		rc = find_underlay_mtu(options->underlay_address, n->underlay_name,
				       &n->underlay_mtu, err);
	n->host.underlay_address = n->underlay_address;
	n->host.underlay_mtu = n->underlay_mtu;
	net_set_smallest_mtu(n, n->underlay_mtu);
	snprintf(n->host.gate_interface, sizeof n->host.gate_interface, "%s", gate_interface);
	snprintf(n->host.wireguard_interface, sizeof n->host.wireguard_interface, "%.5swg",
		 n->name_prefix);
	n->host.agent_port = options->agent_port;
	n->host.vxlan_port = VXLAN_PORT;
	n->host.encrypted_vxlan_port = VXLAN_PORT + 1;
	if (rc == 0)
		rc = find_existing_namespaces(n, err);
	if (rc == 0 && options->isolate_mounts)
		ns_isolate_folder(folder);
	if (rc == 0)
		wireguard_init_key(n);
	return rc < 0 ? rc : appliers_start(n->loop, on_done, n, n->appliers, err);
}

int net_open(uv_loop_t *loop, const struct net_options *options, struct net **ret,
	     struct sw_error *err)
{
	struct net *n;
	int rc;

	if (sw_is_empty(options->name_prefix) || strlen(options->name_prefix) > PREFIX_MAX ||
	    strspn(options->name_prefix, "abcdefghijklmnopqrstuvwxyz0123456789") !=
		    strlen(options->name_prefix))
		return sw_fail(err, SW_EINVAL,
			       "interface prefix must be 1 to %d lowercase letters or digits",
			       PREFIX_MAX);
	n = sw_new(struct net);
	n->loop = loop;
	n->run_dir = sw_strdup(options->run_dir);
	n->name_prefix = sw_strdup(options->name_prefix);
	n->node_id = options->node_id;
	n->underlay_address = options->underlay_address;
	n->on_applied = options->on_applied;
	n->on_mtu_change = options->on_mtu_change;
	n->arg = options->arg;
	sw_rand_init(&n->rand, sw_rand_seed());
	n->gate = gate_new(gate_local_address, n);
	n->rules_fd = rules_open_socket();
	n->firewall_error = sw_strdup("");
	n->verify_host = true;
	rc = net_setup(n, options, err);
	if (rc < 0) {
		free_sandboxes_and_networks(n);
		net_free(n);
		return rc;
	}
	sw_list_init(&n->creation_failures);
	sw_later_init(&n->later, loop, &n->closer, net_on_later);
	sw_timer_init(&n->tick, loop, &n->closer, net_on_tick);
	sw_timer_set(&n->tick, TICK_MS);
	n->dns = dns_server_new(loop, &n->closer, options->upstream_dns, sandbox_get_views, n);
	gate_load_saved(n);
	*ret = n;
	return 0;
}

static void net_on_closed(struct sw_closer *c)
{
	struct net *n = container_of(c, struct net, closer);
	void (*cb)(void *) = n->on_closed;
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
	struct sync_order *order = take_ptr(&n->cleanup);
	struct omap_iter it = omap_begin(&n->sandboxes);
	struct network *network;
	struct sandbox *sandbox;

	order = order != NULL ? order : sync_order_new(n->run_dir, n->name_prefix);
	while ((sandbox = omap_next(&it)) != NULL)
		net_drop_namespace(n, sw_strdup(sandbox->path), sandbox->task_id, sandbox->offset,
				   /* is_sandbox */ true);
	it = omap_begin(&n->networks);
	while ((network = omap_next(&it)) != NULL)
		net_drop_namespace(n, sync_net_path(n->run_dir, network->view->network_id),
				   network->view->network_id, 0, /* is_sandbox */ false);
	gate_remove_saved(n);
	wireguard_delete_key(n->run_dir);
	order->host = n->host;
	order->teardown = true;
	add_drops(order, take_ptr(&n->drops), n->n_drops);
	n->n_drops = n->cap_drops = 0;
	n->destroying = false;
	n->destroyed = true;
	n->order_running = true;
	applier_submit(n->appliers[APPLIER_CREATE], order);
}

/**
 * Completes the shutdown once no order is running. Called by net_close, and again whenever an order
 * finishes.
 */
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
		if (sandbox->on_created != NULL) {
			struct creation_failure *c = sw_new(struct creation_failure);

			c->on_created = take_ptr(&sandbox->on_created);
			c->arg = sandbox->created_arg;
			(void)sw_fail(&c->err, SW_ECANCELED, "the agent is stopping");
			sw_list_append(&n->creation_failures, &c->link);
		}
	report_creation_failures(&n->creation_failures);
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
	n->on_closed = cb;
	n->closed_arg = arg;
	continue_closing(n);
}

void net_destroy(struct net *n, void (*cb)(void *), void *arg)
{
	n->destroying = true;
	net_close(n, cb, arg);
}
