/*
 * This part of the networking code runs on the event loop. It stores the desired state, and sends
 * changes to an "applier" thread, which configures the kernel. The changes go out in batches, one
 * batch at a time, and the results are reported through callbacks. Each change sets a dirty flag
 * and schedules a deferred callback, which puts everything that is dirty into a batch. Every 30 s,
 * everything is marked dirty, so that any drift from the desired state is repaired.
 *
 * A sandbox is a container's network namespace, and a view is the managers' description of a
 * network. The gate is the namespace that routes outbound traffic (egress) and traffic to published
 * ports.
 */
#include "overlay/net.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/trouble.h"
#include "overlay/kernel/ns.h"
#include "overlay/kernel/rules.h"
#include "overlay/net_internal.h"

#include <stdio.h>

enum {
	TICK_MS = 1000,
	TICKS_PER_FULL_CHECK = 30,
	NAME_PREFIX_LEN_MAX = 5,
	VXLAN_PORT = 4789,
};

struct network *network_get(const struct host_networking *net, uint64_t id)
{
	return ordered_map_get(&net->networks, ordered_map_id_key(id));
}

struct network *network_get_or_add(struct host_networking *net, uint64_t id)
{
	struct network *network = network_get(net, id);

	if (network != NULL)
		return network;
	network = sw_new(struct network);
	network->view = view_new(id);
	network->router.lb = lb_new();
	ordered_map_set(&net->networks, ordered_map_id_key(id), network);
	return network;
}

void net_schedule_batch(struct host_networking *net)
{
	net->dirty = true;
	if (!net->closing)
		sw_deferred_schedule(&net->deferred_work);
}

void net_mark_all_dirty(struct host_networking *net)
{
	struct ordered_map_iter it = ordered_map_begin(&net->sandboxes);
	struct network *network;
	struct sandbox *sandbox;

	net->should_verify_host_setup = true;
	while ((sandbox = ordered_map_next(&it)) != NULL)
		sandbox->dirty = true;
	it = ordered_map_begin(&net->networks);
	while ((network = ordered_map_next(&it)) != NULL)
		network->dirty = network->should_verify = true;
	net_schedule_batch(net);
}

/* ---- removals ---- */

/*
 * Adds `delta` (1 or -1) to the number of removals in progress for `id`. Depending on `kind`, `id`
 * is a task ID, a network ID or a VXLAN network identifier (VNI).
 */
static void adjust_removal_count(struct host_networking *net, uint64_t id, enum removal_kind kind,
				 intptr_t delta)
{
	struct ordered_map_key key = {id, kind};
	intptr_t count = (intptr_t)ordered_map_get(&net->removals_in_progress, key) + delta;

	if (count > 0)
		ordered_map_set(&net->removals_in_progress, key, (void *)count);
	else
		ordered_map_remove(&net->removals_in_progress, key);
}

/* Marks the removal of a namespace as in progress (`delta` is 1), or as finished (-1). */
static void track_removal(struct host_networking *net, const struct sync_removal *removal,
			  intptr_t delta)
{
	adjust_removal_count(net, removal->id,
			     removal->is_sandbox ? REMOVAL_SANDBOX : REMOVAL_NETWORK, delta);
	if (!removal->is_sandbox)
		adjust_removal_count(net, removal->vni, REMOVAL_VNI, delta);
}

bool net_is_removing(const struct host_networking *net, uint64_t id, enum removal_kind kind)
{
	return ordered_map_has(&net->removals_in_progress, ordered_map_pair_key(id, kind));
}

/*
 * A network must wait while another network with the same VNI is being removed. We don't know the
 * VNIs of networks that an earlier run of the agent left behind, and record them as 0. While such a
 * network is being removed, all overlay networks must wait.
 */
bool network_is_blocked_by_removal(const struct host_networking *net, const struct network *network)
{
	const struct view *v = network->view;

	return net_is_removing(net, v->network_id, REMOVAL_NETWORK) ||
	       (v->network != NULL && view_is_overlay(v) &&
		(net_is_removing(net, v->network->vni, REMOVAL_VNI) ||
		 net_is_removing(net, 0, REMOVAL_VNI)));
}

static void queue_removal(struct host_networking *net, struct sync_removal removal)
{
	sw_grow(net->queued_removals, net->cap_queued_removals, net->n_queued_removals + 1);
	net->queued_removals[net->n_queued_removals++] = removal;
	track_removal(net, &removal, 1);
	net_schedule_batch(net);
}

void net_queue_sandbox_removal(struct host_networking *net, struct sandbox *sandbox)
{
	uint64_t *network_ids = sw_new_n(uint64_t, sandbox->n_networks + 1);

	for (size_t i = 0; i < sandbox->n_networks; i++) {
		struct network *network = network_get(net, sandbox->networks[i].network_id);

		network_ids[i] = sandbox->networks[i].network_id;
		if (network != NULL)
			network->n_leaving++;
	}
	sandbox_remove_route(net, sandbox);
	queue_removal(net, (struct sync_removal){.path = take_ptr(&sandbox->path),
						 .id = sandbox->task_id,
						 .egress_offset = sandbox->egress_offset,
						 .lacks_egress_link = sandbox->is_standalone &&
								      !sandbox->has_egress,
						 .is_sandbox = true,
						 .network_ids = network_ids,
						 .n_networks = sandbox->n_networks});
}

static void queue_network_removal(struct host_networking *net, uint64_t network_id, uint32_t vni)
{
	net_remove_saved_view(net, network_id);
	queue_removal(net,
		      (struct sync_removal){.path = sync_network_path(net->run_dir, network_id),
					    .id = network_id,
					    .vni = vni});
}

/* Returns the cleanup batch that is waiting to be submitted, creating it if necessary. */
static struct sync_batch *ensure_cleanup_batch(struct host_networking *net)
{
	if (net->cleanup_batch == NULL) {
		net->cleanup_batch = sync_batch_new(net->run_dir, net->name_prefix);
		net->cleanup_batch->is_cleanup = true;
	}
	return net->cleanup_batch;
}

static void batch_add_removals(struct sync_batch *batch, struct sync_removal *owned_removals,
			       size_t n_removals)
{
	for (size_t i = 0; i < n_removals; i++) {
		sw_grow(batch->removals, batch->cap_removals, batch->n_removals + 1);
		batch->removals[batch->n_removals++] = owned_removals[i];
	}
	free(owned_removals);
}

/*
 * Queues the cleanup that follows a finished batch: removing the namespaces that no rule refers to
 * anymore.
 */
static void queue_cleanup(struct host_networking *net)
{
	size_t n_removals = net->n_removals_after_batch;

	net->n_removals_after_batch = 0;
	if (n_removals > 0)
		batch_add_removals(ensure_cleanup_batch(net), take_ptr(&net->removals_after_batch),
				   n_removals);
}

static void start_cleanup(struct host_networking *net)
{
	if (net->cleanup_running || net->cleanup_batch == NULL || net->closing)
		return;
	net->cleanup_running = true;
	applier_submit(net->appliers[CLEANUP_APPLIER], take_ptr(&net->cleanup_batch));
}

/*
 * Reports the queued creation failures. Failures that the callbacks add in the meantime are left
 * for the next call.
 */
static void report_creation_failures(struct sw_list *failures)
{
	struct sw_list *l, to_report;

	sw_list_init(&to_report);
	while ((l = sw_list_pop(failures)) != NULL)
		sw_list_append(&to_report, l);
	while ((l = sw_list_pop(&to_report)) != NULL) {
		struct creation_failure *failure = sw_list_entry(l, struct creation_failure, link);

		if (failure->on_created != NULL)
			failure->on_created(failure->arg, NULL, &failure->err);
		free(failure);
	}
}

/* ---- batches ---- */

static void maybe_submit_batch(struct host_networking *net)
{
	struct sync_batch *batch;

	if (net->batch_running || net->closing || !net->dirty)
		return;
	/*
	 * Just after an agent restart, the desired state is still empty, and applying it would
	 * remove the ports that are already published. Wait until the agent calls net_sandbox_adopt
	 * or net_remove_leftovers.
	 */
	if (!net->leftovers_removed && net->n_queued_removals == 0 &&
	    ordered_map_count(&net->networks) == 0 && ordered_map_count(&net->sandboxes) == 0)
		return;
	net->dirty = false;
	batch = sync_batch_new(net->run_dir, net->name_prefix);
	batch->gate.is_gateway_table_stale = gate_update_proxy_source(net);
	batch->host = net->host;
	batch->proxy_ports = net->proxy_ports;
	batch->should_verify_host_setup = net->should_verify_host_setup;
	net->should_verify_host_setup = false;
	batch_add_sandboxes(net, batch);
	batch_add_networks(net, batch);
	batch_add_nodes(net, batch);
	/*
	 * A namespace can be removed only when no rule refers to it. This batch deletes such rules,
	 * so the queued removals can follow it.
	 */
	net->removals_after_batch = take_ptr(&net->queued_removals);
	net->n_removals_after_batch = net->n_queued_removals;
	net->n_queued_removals = net->cap_queued_removals = 0;
	batch_add_gate(net, batch);
	batch_add_wireguard(net, batch);
	attach_gate_callbacks_to_batch(net);
	net->batch_running = true;
	applier_submit(net->appliers[MAIN_APPLIER], batch);
}

static void net_on_deferred_work(struct sw_deferred *d)
{
	struct host_networking *net = container_of(d, struct host_networking, deferred_work);

	report_creation_failures(&net->creation_failures);
	maybe_submit_batch(net);
}

static void notify_applied(const struct host_networking *net, struct network *network,
			   uint64_t version, const struct sw_error *err)
{
	network->in_progress = false;
	network->apply_failed = err != NULL;
	/*
	 * DNS answers contain only the addresses that are marked as applied. We mark the view as
	 * applied even after an error, so that an unrelated failure does not break name resolution.
	 */
	view_mark_applied(network->view, version);
	if (!net->closing)
		net->on_applied(net->arg, network->view->network_id, version, err);
}

static void record_network_results(struct host_networking *net, const struct sync_batch *batch)
{
	for (size_t i = 0; i < batch->n_networks; i++) {
		const struct sync_network *result = &batch->networks[i];
		struct network *network = network_get(net, result->desired.id);

		if (network == NULL || !network->in_progress)
			continue; /* it was forgotten while the batch ran */
		router_record_result(net, network, result);
		notify_applied(net, network, result->version,
			       result->err.code != 0 ? &result->err : NULL);
	}
	dns_server_retry_deferred_queries(net->dns);
}

unsigned net_count_unapplied_networks(const struct host_networking *net)
{
	struct ordered_map_iter it = ordered_map_begin(&net->networks);
	unsigned n_unapplied = 0;

	for (const struct network *network; (network = ordered_map_next(&it)) != NULL;)
		n_unapplied += network->dirty || network->in_progress || network->apply_failed;
	return n_unapplied;
}

const char *net_firewall_error(const struct host_networking *net)
{
	return net->firewall_error;
}

void net_set_proxy_ports(struct host_networking *net, uint16_t plain, uint16_t tls)
{
	if (net->proxy_ports.are_known && net->proxy_ports.plain == plain &&
	    net->proxy_ports.tls == tls)
		return;
	net->proxy_ports = (struct sync_proxy_ports){true, plain, tls};
	net->should_verify_host_setup = true;
	net_schedule_batch(net);
}

static const char firewall_trouble[] = "has a firewall that may block traffic";

static void record_firewall_result(struct host_networking *net, const struct sync_batch *batch)
{
	const char *reason = batch->firewall_err.code != 0 ? batch->firewall_err.msg : "";

	if (!batch->should_verify_host_setup || batch->err.code != 0)
		return;
	net->has_legacy_iptables = batch->has_legacy_iptables;
	sw_trouble_set(firewall_trouble, reason);
	free(net->firewall_error);
	net->firewall_error = sw_strdup(reason);
}

const char *net_setup_error(const struct host_networking *net)
{
	return net->setup_error;
}

/* Every batch repeats what has failed, so the last one tells whether a failure persists. */
static void record_setup_result(struct host_networking *net, const struct sync_batch *batch)
{
	const struct sw_error *err = batch->err.code != 0 ? &batch->err : &batch->gate.err;
	char text[sizeof net->setup_error] = "";

	for (size_t i = 0; i < batch->n_networks && err->code == 0; i++)
		if (batch->networks[i].rules_failed)
			err = &batch->networks[i].err;
	if (err->code != 0)
		snprintf(text, sizeof text, "%.*s", (int)strcspn(err->msg, "\n"), err->msg);
	if (sw_streq(text, net->setup_error))
		return;
	memcpy(net->setup_error, text, sizeof text);
	if (net->on_report_change != NULL && !net->closing)
		net->on_report_change(net->arg);
}

static void continue_closing(struct host_networking *net);

static void net_on_batch_done(void *arg, struct sync_batch *batch)
{
	struct host_networking *net = arg;

	net->batch_running = false;
	if (batch->err.code != 0) {
		sw_warn("failed to configure the host's network", SW_ERR(&batch->err));
		net->should_verify_host_setup = true;
	}
	queue_cleanup(net);
	net->rules_need_retry = false;
	record_network_results(net, batch);
	gate_record_result(net, batch);
	record_firewall_result(net, batch);
	wireguard_record_result(net, batch);
	record_setup_result(net, batch);
	for (size_t i = 0; i < batch->n_sandboxes; i++)
		sandbox_record_result(net, &batch->sandboxes[i]);
	sync_batch_free(batch);
	if (net->closing) {
		continue_closing(net);
		return;
	}
	run_gate_callbacks(net);
	start_cleanup(net);
	maybe_submit_batch(net);
}

/*
 * Records a finished cleanup batch. Some sandboxes may have been waiting for its removals. They are
 * still marked dirty, so scheduling another batch is enough to set them up.
 */
static void net_on_cleanup_done(void *arg, struct sync_batch *batch)
{
	struct host_networking *net = arg;

	net->cleanup_running = false;
	if (batch->err.code != 0)
		sw_warn("failed to clean up the host's network configuration", SW_ERR(&batch->err));
	for (size_t i = 0; i < batch->n_removals; i++) {
		const struct sync_removal *removal = &batch->removals[i];

		if (removal->egress_offset != 0)
			ordered_map_remove(&net->used_egress_offsets,
					   ordered_map_id_key(removal->egress_offset));
		track_removal(net, removal, -1);
	}
	bool had_removals = batch->n_removals > 0;
	sync_batch_free(batch);
	if (net->closing) {
		continue_closing(net);
		return;
	}
	start_cleanup(net);
	sandboxes_take_freed_room(net);
	if (had_removals)
		net_schedule_batch(net);
}

static void time_out_sandbox(struct host_networking *net, struct sandbox *sandbox)
{
	struct creation_failure *failure = sw_new(struct creation_failure);

	failure->on_created = take_ptr(&sandbox->on_created);
	failure->arg = sandbox->on_created_arg;
	(void)sw_fail(&failure->err, SW_ETIMEOUT, "%s",
		      sandbox_awaits_room(net, sandbox)
			      ? "no egress address or bridge port became free within 30 s"
			      : "the managers did not send the task's networks within 30 s");
	sw_list_append(&net->creation_failures, &failure->link);
	if (sandbox->state == SANDBOX_WAITING)
		sandbox_discard(net, sandbox);
	net_schedule_batch(net);
}

static void fail_overdue_sandboxes(struct host_networking *net)
{
	struct ordered_map_iter it = ordered_map_begin(&net->sandboxes);
	uint64_t now_ms = sw_mono_ms();

	for (struct sandbox *sandbox; (sandbox = ordered_map_next(&it)) != NULL;) {
		uint64_t task_id = sandbox->task_id;

		bool awaits_update = sandbox->state == SANDBOX_READY &&
				     sandbox->on_created != NULL && !sandbox->update_is_in_batch;

		if ((sandbox->state != SANDBOX_WAITING && !awaits_update) ||
		    now_ms <= sandbox->deadline_ms)
			continue;
		time_out_sandbox(net, sandbox);
		it = ordered_map_seek(&net->sandboxes, ordered_map_id_key(task_id + 1));
	}
}

static void net_on_tick(struct sw_timer *t)
{
	struct host_networking *net = container_of(t, struct host_networking, tick_timer);
	bool full_check_due = ++net->n_ticks % TICKS_PER_FULL_CHECK == 0;
	/* These values change whenever the host's nftables or iptables rules change. */
	uint32_t nft_generation = rules_read_nft_generation(net->nft_generation_fd),
		 iptables_fingerprint = net->has_legacy_iptables ? rules_iptables_fingerprint() : 0;
	bool rules_changed = nft_generation != net->host_nft_generation ||
			     iptables_fingerprint != net->iptables_fingerprint;

	fail_overdue_sandboxes(net);
	net_check_underlay(net, full_check_due);
	net_held_ports_on_tick(net);
	dns_server_retry_deferred_queries(net->dns);
	if (full_check_due)
		net_mark_all_dirty(net);
	net->host_nft_generation = nft_generation;
	net->iptables_fingerprint = iptables_fingerprint;
	net->should_verify_host_setup = net->should_verify_host_setup || rules_changed;
	if (full_check_due || net->rules_need_retry || rules_changed)
		net_schedule_batch(net);
	sw_timer_set(&net->tick_timer, sw_ms_until_next_period(TICK_MS));
}

/* ---- networks ---- */

void net_apply_view(struct host_networking *net, const Pb__NetworkView *v)
{
	struct network *network = network_get_or_add(net, v->network_id);
	bool was_known = network->view->network != NULL;
	bool was_encrypted = view_is_encrypted(network->view);

	if (!view_merge(network->view, v))
		return;
	if (was_known && was_encrypted != view_is_encrypted(network->view))
		net_mark_all_dirty(net); /* the sandboxes get another MTU */
	net_save_view(net, network, v);
	net_on_view_changed(net, network);
}

void net_on_view_changed(struct host_networking *net, struct network *network)
{
	network->dirty = true;
	network->is_leftover = false;
	net->host.vxlan_port = (uint16_t)network->view->vxlan_port;
	net->host.encrypted_vxlan_port = (uint16_t)(net->host.vxlan_port + 1);
	if (network->view->network_id == PB__NETWORK_ID__NETWORK_INGRESS) {
		net->gate_uses_saved_state = false;
		gate_update(net);
	} else
		lb_refresh(network->router.lb, network->view);
	net_schedule_batch(net);
}

static void network_free(struct network *network)
{
	router_fini(&network->router);
	free(network->submitted.endpoints);
	view_free(network->view);
	free(network);
}

void net_forget_network(struct host_networking *net, uint64_t network_id)
{
	struct network *network =
		ordered_map_remove(&net->networks, ordered_map_id_key(network_id));
	uint32_t vni;

	if (network == NULL)
		return;
	vni = network->view->network != NULL ? network->view->network->vni : 0;
	network_free(network);
	queue_network_removal(net, network_id, vni);
}

void net_remove_leftovers(struct host_networking *net)
{
	struct ordered_map_iter it = ordered_map_begin(&net->sandboxes);
	struct sandbox *sandbox;
	struct network *network;

	while ((sandbox = ordered_map_next(&it)) != NULL) {
		if (sandbox->state != SANDBOX_LEFTOVER)
			continue;
		sandbox_discard(net, sandbox);
		it = ordered_map_begin(&net->sandboxes);
	}
	it = ordered_map_begin(&net->networks);
	while ((network = ordered_map_next(&it)) != NULL) {
		if (!network->is_leftover)
			continue;
		net_forget_network(net, network->view->network_id);
		it = ordered_map_begin(&net->networks);
	}
	net_restore_views(net);
	net->leftovers_removed = true;
	net_schedule_batch(net);
}

/* ---- lifecycle ---- */

static void free_sandboxes_and_networks(struct host_networking *net)
{
	struct ordered_map_iter it = ordered_map_begin(&net->sandboxes);
	struct network *network;
	struct sandbox *sandbox;

	while ((sandbox = ordered_map_next(&it)) != NULL)
		sandbox_free(net, sandbox);
	it = ordered_map_begin(&net->networks);
	while ((network = ordered_map_next(&it)) != NULL)
		network_free(network);
	ordered_map_fini(&net->sandboxes);
	ordered_map_fini(&net->networks);
	net->sandboxes = net->networks = (struct ordered_map){0};
}

static void net_free(struct host_networking *net)
{
	ordered_map_fini(&net->used_egress_offsets);
	ordered_map_fini(&net->inherited_offsets);
	ordered_map_fini(&net->removals_in_progress);
	ordered_map_fini(&net->tasks_awaiting_next_batch);
	ordered_map_fini(&net->tasks_awaiting_current_batch);
	if (net->cleanup_batch != NULL)
		sync_batch_free(net->cleanup_batch);
	for (size_t i = 0; i < net->n_queued_removals; i++)
		sync_removal_fini(&net->queued_removals[i]);
	free(net->queued_removals);
	gate_free(net->gate);
	net_held_ports_fini(&net->kept);
	wireguard_fini(net);
	sw_trouble_set(firewall_trouble, NULL);
	free(net->firewall_error);
	free(net->run_dir);
	free(net->name_prefix);
	sw_close_fd(&net->nft_generation_fd);
	free(net);
}

/* The suffix "up" stands for "uplink", the veth pair that connects the host to the gate. */
char *net_uplink_interface_name(const char *prefix)
{
	return sw_asprintf("%.5sup", prefix);
}

static int net_setup(struct host_networking *net, const struct net_options *options,
		     struct sw_error *err)
{
	sw_autofree char *interface_to_gate = net_uplink_interface_name(net->name_prefix);
	void (*const on_done[APPLIER_COUNT])(void *, struct sync_batch *) = {
		[MAIN_APPLIER] = net_on_batch_done,
		[CLEANUP_APPLIER] = net_on_cleanup_done,
	};
	sw_autofree char *directory = namespace_dir(net);
	int rc = parse_egress_subnet(options->egress_subnet != NULL ? options->egress_subnet
								    : "172.18.0.0/16",
				     &net->host, err);

	net->underlay_mtu = options->underlay_mtu;
	net->has_configured_mtu = net->underlay_mtu != 0;
	if (rc == 0 && !net->has_configured_mtu)
		rc = find_underlay_mtu(options->underlay_address, net->underlay_name,
				       &net->underlay_mtu, err);
	net->host.underlay_address = net->underlay_address;
	net->host.underlay_mtu = net->underlay_mtu;
	net_set_smallest_mtu(net, net->underlay_mtu);
	snprintf(net->host.interface_to_gate, sizeof net->host.interface_to_gate, "%s",
		 interface_to_gate);
	snprintf(net->host.wireguard_interface, sizeof net->host.wireguard_interface, "%.5swg",
		 net->name_prefix);
	net->host.agent_port = options->agent_port;
	net->host.manager_port = options->manager_port;
	net_held_ports_init(&net->kept, options);
	net->host.vxlan_port = VXLAN_PORT;
	net->host.encrypted_vxlan_port = VXLAN_PORT + 1;
	if (rc == 0)
		rc = find_existing_namespaces(net, err);
	if (rc == 0 && options->isolate_mounts)
		ns_isolate_dir(directory);
	if (rc == 0)
		wireguard_init_key(net);
	return rc < 0 ? rc : appliers_start(net->loop, on_done, net, net->appliers, err);
}

int net_open(uv_loop_t *loop, const struct net_options *options, struct host_networking **ret,
	     struct sw_error *err)
{
	struct host_networking *net;
	int rc;

	if (sw_is_empty(options->name_prefix) ||
	    strlen(options->name_prefix) > NAME_PREFIX_LEN_MAX ||
	    strspn(options->name_prefix, "abcdefghijklmnopqrstuvwxyz0123456789") !=
		    strlen(options->name_prefix))
		return sw_fail(err, SW_EINVAL,
			       "interface prefix must be 1 to %d lowercase letters or digits",
			       NAME_PREFIX_LEN_MAX);
	net = sw_new(struct host_networking);
	net->loop = loop;
	net->run_dir = sw_strdup(options->run_dir);
	net->name_prefix = sw_strdup(options->name_prefix);
	net->node_id = options->node_id;
	net->underlay_address = options->underlay_address;
	net->on_applied = options->on_applied;
	net->on_mtu_change = options->on_mtu_change;
	net->on_report_change = options->on_report_change;
	net->arg = options->arg;
	sw_rand_init(&net->rand, sw_rand_new_seed());
	net->gate = gate_new(gate_get_local_address, net);
	net->nft_generation_fd = rules_open_socket();
	net->firewall_error = sw_strdup("");
	net->should_verify_host_setup = true;
	rc = net_setup(net, options, err);
	if (rc < 0) {
		free_sandboxes_and_networks(net);
		net_free(net);
		return rc;
	}
	sw_list_init(&net->creation_failures);
	sw_deferred_init(&net->deferred_work, loop, &net->refcount, net_on_deferred_work);
	sw_timer_init(&net->tick_timer, loop, &net->refcount, net_on_tick);
	sw_timer_set(&net->tick_timer, TICK_MS);
	net->dns =
		dns_server_new(loop, &net->refcount, options->upstream_dns, sandbox_get_views, net);
	gate_load_saved_state(net);
	*ret = net;
	return 0;
}

static void net_on_closed(struct sw_refcount *refcount)
{
	struct host_networking *net = container_of(refcount, struct host_networking, refcount);
	void (*cb)(void *) = net->on_closed;
	void *arg = net->on_closed_arg;
	sw_autofree char *directory = namespace_dir(net);

	if (net->teardown_submitted)
		ns_unmount_dir(directory);
	net_free(net);
	if (cb != NULL)
		cb(arg);
}

static void net_on_applier_stopped(void *arg)
{
	struct host_networking *net = arg;

	sw_refcount_release(&net->refcount);
}

/*
 * Submits the batch that removes everything: the networks and sandboxes, then the gate and the
 * host's rules.
 */
static void submit_teardown(struct host_networking *net)
{
	struct sync_batch *batch = take_ptr(&net->cleanup_batch);
	struct ordered_map_iter it = ordered_map_begin(&net->sandboxes);
	struct network *network;
	struct sandbox *sandbox;

	batch = batch != NULL ? batch : sync_batch_new(net->run_dir, net->name_prefix);
	while ((sandbox = ordered_map_next(&it)) != NULL)
		net_queue_sandbox_removal(net, sandbox);
	it = ordered_map_begin(&net->networks);
	while ((network = ordered_map_next(&it)) != NULL)
		queue_network_removal(net, network->view->network_id, /* vni */ 0);
	gate_remove_saved_state(net);
	net_release_inherited_addresses(net);
	wireguard_delete_key(net->run_dir);
	batch->host = net->host;
	batch->is_host_teardown = true;
	batch_add_removals(batch, take_ptr(&net->queued_removals), net->n_queued_removals);
	net->n_queued_removals = net->cap_queued_removals = 0;
	net->teardown_requested = false;
	net->teardown_submitted = true;
	net->batch_running = true;
	applier_submit(net->appliers[MAIN_APPLIER], batch);
}

/*
 * Completes the shutdown once no batch is running. Called by net_close, and again whenever a batch
 * finishes.
 */
static void continue_closing(struct host_networking *net)
{
	struct ordered_map_iter it = ordered_map_begin(&net->sandboxes);
	struct sandbox *sandbox;

	if (net->batch_running || net->cleanup_running)
		return;
	if (net->teardown_requested) {
		submit_teardown(net);
		return;
	}
	while ((sandbox = ordered_map_next(&it)) != NULL)
		if (sandbox->on_created != NULL) {
			struct creation_failure *failure = sw_new(struct creation_failure);

			failure->on_created = take_ptr(&sandbox->on_created);
			failure->arg = sandbox->on_created_arg;
			(void)sw_fail(&failure->err, SW_ECANCELED, "the agent is stopping");
			sw_list_append(&net->creation_failures, &failure->link);
		}
	report_creation_failures(&net->creation_failures);
	free_sandboxes_and_networks(net);
	dns_server_close(net->dns);
	sw_deferred_close(&net->deferred_work);
	sw_timer_close(&net->tick_timer);
	sw_refcount_acquire(&net->refcount);
	applier_stop(net->appliers[MAIN_APPLIER], net_on_applier_stopped);
	sw_refcount_acquire(&net->refcount);
	applier_stop(net->appliers[CLEANUP_APPLIER], net_on_applier_stopped);
	sw_refcount_call_when_zero(&net->refcount, net_on_closed);
}

void net_close(struct host_networking *net, void (*cb)(void *), void *arg)
{
	net->closing = true;
	net->on_closed = cb;
	net->on_closed_arg = arg;
	continue_closing(net);
}

void net_destroy(struct host_networking *net, void (*cb)(void *), void *arg)
{
	net->teardown_requested = true;
	net_close(net, cb, arg);
}
