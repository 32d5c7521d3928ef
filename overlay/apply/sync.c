/*
 * Executes batches of network changes on an applier thread, which configures the kernel.
 * A sandbox is a container's network namespace. The gate is the namespace that routes outbound
 * traffic (egress) and traffic to published ports. An nftables generation is the kernel's count of
 * the rule changes in one namespace.
 */
#include "overlay/apply/sync.h"

#include "base/fs.h"
#include "base/id.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/ordered_map.h"
#include "base/str.h"
#include "overlay/apply/host_port_probe.h"
#include "overlay/apply/sync_internal.h"
#include "overlay/kernel/ns.h"
#include "overlay/kernel/rtnetlink.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

/*
 * Interfaces are removed in groups of limited size, because the kernel can't create interfaces
 * while it is removing others.
 */
enum { REMOVAL_GROUP_SIZE = 100 };

struct sync_batch *sync_batch_new(const char *run_dir, const char *name_prefix)
{
	struct sync_batch *batch = sw_new(struct sync_batch);

	batch->run_dir = run_dir;
	batch->name_prefix = name_prefix;
	return batch;
}

void sync_removal_fini(struct sync_removal *removal)
{
	free(removal->path);
	free(removal->network_ids);
}

void sync_batch_free(struct sync_batch *batch)
{
	for (size_t i = 0; i < batch->n_networks; i++) {
		free(batch->networks[i].desired.endpoints);
		free(batch->networks[i].previous.endpoints);
		free(batch->networks[i].commands);
		free(batch->networks[i].flow_filters);
	}
	for (size_t i = 0; i < batch->n_sandboxes; i++) {
		free(batch->sandboxes[i].desired.interfaces);
		free(batch->sandboxes[i].path);
	}
	for (size_t i = 0; i < batch->n_removals; i++)
		sync_removal_fini(&batch->removals[i]);
	free(batch->host.peers);
	free(batch->gate.commands);
	free(batch->gate.takeover_commands);
	if (batch->wireguard.config != NULL)
		explicit_bzero(batch->wireguard.config, strlen(batch->wireguard.config));
	free(batch->wireguard.config);
	free(batch->gate.flow_filters);
	free(batch->ingress_ports);
	free(batch->node_addresses);
	sync_held_ports_fini(&batch->kept);
	free(batch->networks);
	free(batch->sandboxes);
	free(batch->removals);
	free(batch->host_ports);
	free(batch);
}

char *sync_network_path(const char *run_dir, uint64_t network_id)
{
	return sw_asprintf("%s/netns/n-%s", run_dir, sw_id_format(network_id).text);
}

char *sync_gate_path(const char *run_dir)
{
	return sw_asprintf("%s/netns/gate", run_dir);
}

void sync_outer_veth_name(char ret[PLAN_NAME_SIZE], uint64_t task_id)
{
	snprintf(ret, PLAN_NAME_SIZE, "v%s", sw_id_format(task_id).text);
}

/* ---- opening and changing a namespace ---- */

void netns_fini(struct netns *netns)
{
	rtnetlink_close(netns->rtnl);
	netns_state_fini(&netns->state);
	sw_close_fd(&netns->fd);
	*netns = (struct netns){.fd = -1};
}

int netns_read_state(struct netns *netns, struct sw_error *err)
{
	netns_state_fini(&netns->state);
	return rtnetlink_read_state(netns->rtnl, &netns->state, err);
}

int netns_open(struct sync_context *ctx, struct netns *netns, const char *path,
	       enum netns_mode mode, struct sw_error *err)
{
	struct sw_error ns_err;
	int rc = ns_open(path, &netns->fd, &ns_err);

	netns->is_new = rc == SW_ENOTFOUND && mode != NETNS_OPEN_EXISTING;
	if (netns->is_new)
		rc = ns_create(path, ctx->original_ns_fd, mode == NETNS_CREATE_WITH_IPV6,
			       &netns->fd, &ns_err);
	if (rc < 0)
		return sw_fail(err, ns_err.code, "%s", ns_err.msg);
	rc = ns_enter(netns->fd, err);
	if (rc < 0)
		return rc;
	rc = rtnetlink_open(&netns->rtnl, err);
	ns_switch_back(ctx->original_ns_fd);
	return rc;
}

int execute_plan(struct sync_context *ctx, struct netns *outer, struct netns *inner,
		 const struct plan *p, struct sw_error *err)
{
	struct rtnetlink_namespaces namespaces = {outer != NULL ? outer->fd : -1,
						  inner != NULL ? inner->fd : -1};
	struct rtnetlink *previous_rtnl = NULL;
	int rc = 0;

	for (size_t i = 0; i < p->n_steps && rc == 0; i++) {
		const struct plan_step *s = &p->steps[i];
		bool uses_inner_socket = s->side == PLAN_INNER_NETNS || s->op == PLAN_ADD_VETH;
		struct rtnetlink *rtnl = s->op == PLAN_ADD_VXLAN ? ctx->host.rtnl
					 : uses_inner_socket     ? inner->rtnl
								 : outer->rtnl;

		if (previous_rtnl != NULL && rtnl != previous_rtnl)
			rc = rtnetlink_flush(previous_rtnl, err);
		if (rc == 0)
			rc = rtnetlink_queue_step(rtnl, s, &namespaces, err);
		previous_rtnl = rtnl;
	}
	if (previous_rtnl != NULL) {
		int flush_rc = rtnetlink_flush(previous_rtnl, rc == 0 ? err : NULL);

		rc = rc == 0 ? flush_rc : rc;
	}
	return rc;
}

bool sandbox_creation_failed(const struct sync_batch *batch, uint64_t task_id)
{
	for (size_t i = 0; i < batch->n_sandboxes; i++)
		if (batch->sandboxes[i].desired.task_id == task_id)
			return batch->sandboxes[i].is_new && batch->sandboxes[i].err.code != 0;
	return false;
}

/* ---- networks ---- */

/* Network ID 0 stands for the gate. */
static struct netns *find_cached_namespace(struct sync_context *ctx, uint64_t network_id)
{
	if (network_id == 0)
		return &ctx->gate;
	for (size_t i = 0; i < ctx->n_namespaces; i++)
		if (ctx->namespaces[i].network_id == network_id)
			return &ctx->namespaces[i];
	return NULL;
}

static void close_namespaces(struct sync_context *ctx)
{
	for (size_t i = 0; i < ctx->n_namespaces; i++)
		netns_fini(&ctx->namespaces[i]);
	ctx->n_namespaces = 0;
}

struct netns *get_namespace(struct sync_context *ctx, const struct sync_batch *batch,
			    uint64_t network_id, enum netns_mode mode, struct sw_error *err)
{
	struct netns *netns = find_cached_namespace(ctx, network_id),
		     new_netns = {.fd = -1, .network_id = network_id};
	sw_autofree char *path = NULL;

	if (netns != NULL)
		return netns;
	path = sync_network_path(batch->run_dir, network_id);
	if (netns_open(ctx, &new_netns, path, mode, err) < 0) {
		netns_fini(&new_netns);
		return NULL;
	}
	if (ctx->n_namespaces == SW_COUNT(ctx->namespaces))
		close_namespaces(ctx);
	ctx->namespaces[ctx->n_namespaces] = new_netns;
	return &ctx->namespaces[ctx->n_namespaces++];
}

/* ---- sandboxes ---- */

/*
 * Reads the state of the two interfaces outside the sandbox: the bridge, and the end of the veth
 * pair that is attached to it.
 */
static int read_outer_links(const struct netns *bridge_ns,
			    const struct desired_interface_state *interface,
			    struct netns_state *ret, struct sw_error *err)
{
	int rc = rtnetlink_find_link(bridge_ns->rtnl, interface->bridge_name, ret, err);

	return rc == 0 ? rtnetlink_find_link(bridge_ns->rtnl, interface->outer_veth_name, ret, err)
		       : rc;
}

/*
 * Adds an overflow bridge, and links it to the gate's main bridge. Each bridge serves up to
 * PLAN_SANDBOXES_PER_BRIDGE sandboxes.
 */
static int create_overflow_bridge(struct sync_context *ctx, const struct host_net_config *host,
				  const char *name, struct sw_error *err)
{
	static const struct netns_state empty_state;
	struct plan p = {0};
	int rc;

	plan_overflow_bridge_changes(host, name, &empty_state, &p);
	rc = execute_plan(ctx, &ctx->gate, &ctx->gate, &p, err);
	plan_fini(&p);
	return rc;
}

int prepare_bridge(struct sync_context *ctx, const struct sync_batch *batch,
		   const struct netns *bridge_ns, const struct desired_interface_state *interface,
		   struct netns_state *ret, struct sw_error *err)
{
	int rc;

	if (bridge_ns->rtnl == NULL)
		return sw_fail(err, SW_EUNAVAIL, "the gate namespace has not been set up");
	rc = read_outer_links(bridge_ns, interface, ret, err);
	if (rc != 0 || interface->network_id != 0 ||
	    netns_state_find_link(ret, interface->bridge_name) != NULL)
		return rc;
	return create_overflow_bridge(ctx, &batch->host, interface->bridge_name, err)
		       ?: read_outer_links(bridge_ns, interface, ret, err);
}

static int match_interfaces(struct sync_context *ctx, const struct desired_sandbox_state *desired,
			    struct netns *sandbox_ns, struct sw_error *err)
{
	sw_auto(plan) struct plan removals = {0};

	if (desired->may_have_stale_links)
		plan_stale_link_removal(desired, &sandbox_ns->state, &removals);
	if (removals.n_steps > 0 && (execute_plan(ctx, NULL, sandbox_ns, &removals, err) != 0 ||
				     netns_read_state(sandbox_ns, err) != 0))
		return err->code;
	plan_match_interfaces(desired, &sandbox_ns->state);
	return 0;
}

static int apply_interfaces(struct sync_context *ctx, const struct sync_batch *batch,
			    const struct desired_sandbox_state *desired, struct netns *sandbox_ns,
			    struct sw_error *err)
{
	struct plan sandbox_plan = {0};
	bool changed = false;
	int rc = desired->is_changeable && !sandbox_ns->is_new
			 ? match_interfaces(ctx, desired, sandbox_ns, err)
			 : 0;

	for (size_t i = 0; i < desired->n_interfaces && rc == 0; i++) {
		uint64_t network_id = desired->interfaces[i].network_id;
		struct netns *bridge_ns =
			get_namespace(ctx, batch, network_id, NETNS_OPEN_EXISTING, err);
		struct netns_state outer_state = {0};
		struct plan p = {0};

		if (bridge_ns == NULL)
			return SW_EIO;
		rc = prepare_bridge(ctx, batch, bridge_ns, &desired->interfaces[i], &outer_state,
				    err);
		if (rc == 0) {
			plan_interface_changes(desired, i, &sandbox_ns->state, &outer_state, &p);
			rc = execute_plan(ctx, bridge_ns, sandbox_ns, &p, err);
		}
		changed = changed || p.n_steps > 0;
		plan_fini(&p);
		netns_state_fini(&outer_state);
	}
	if (rc == 0 && desired->uplink.address != 0)
		rc = apply_router_uplink(ctx, batch, desired, err);
	if (rc == 0 && changed && !sandbox_ns->is_new)
		rc = netns_read_state(sandbox_ns, err);
	if (rc == 0)
		plan_sandbox_changes(desired, &sandbox_ns->state, &sandbox_plan);
	if (rc == 0)
		rc = execute_plan(ctx, NULL, sandbox_ns, &sandbox_plan, err);
	plan_fini(&sandbox_plan);
	return rc;
}

bool nft_rules_unchanged(struct sync_context *ctx, int ns_fd, uint32_t generation)
{
	uint32_t current;

	if (generation == 0 || ns_enter(ns_fd, NULL) < 0)
		return true;
	current = nftables_generation();
	ns_switch_back(ctx->original_ns_fd);
	return current == 0 || current == generation;
}

static int apply_sandbox(struct sync_context *ctx, struct sync_batch *batch,
			 struct sync_sandbox *sandbox, struct sw_error *err)
{
	struct netns netns = {.fd = -1};
	int rc = 0;

	if (sandbox->is_new && sandbox->is_confined && !ctx->gate.has_gateway_table)
		rc = set_up_gate(ctx, batch, err);
	for (size_t i = 0; sandbox->is_new && i < batch->n_host_ports && rc == 0; i++)
		if (batch->host_ports[i].task_id == sandbox->desired.task_id)
			rc = nat_probe_port(&batch->host_ports[i], batch->host.has_ipv6, err);
	if (rc == 0)
		rc = netns_open(ctx, &netns, sandbox->path,
				sandbox->desired.has_ipv6 ? NETNS_CREATE_WITH_IPV6 : NETNS_CREATE,
				err);
	if (rc == 0 && !netns.is_new)
		rc = netns_read_state(&netns, err);
	if (rc == 0)
		rc = apply_interfaces(ctx, batch, &sandbox->desired, &netns, err);
	if (rc == 0)
		rc = apply_resolver(ctx, netns.fd, sandbox, err);
	netns_fini(&netns);
	return rc;
}

/* ---- removal ---- */

/*
 * Removes the namespace's interfaces before unmounting it. Otherwise a process that is still
 * running in the namespace would keep the interfaces alive, and a VXLAN device would keep its VNI
 * (VXLAN network identifier) in use.
 */
static int remove_namespace(struct sync_context *ctx, const struct sync_removal *removal,
			    struct sw_error *err)
{
	struct netns netns = {.fd = -1};
	struct plan plan = {0};

	if (netns_open(ctx, &netns, removal->path, NETNS_OPEN_EXISTING, NULL) == 0 &&
	    netns_read_state(&netns, NULL) == 0) {
		for (size_t i = 0; i < netns.state.n_links; i++)
			if (netns.state.links[i].kind != LINK_KIND_OTHER)
				plan_add_step(&plan, PLAN_SELECT_LINK_TO_DEL, PLAN_OUTER_NETNS,
					      netns.state.links[i].name);
		if (plan.n_steps > 0)
			plan_add_step(&plan, PLAN_DEL_SELECTED_LINKS, PLAN_OUTER_NETNS, NULL);
		if (execute_plan(ctx, &netns, NULL, &plan, err) < 0)
			err = NULL; /* keep the first error; the mount is removed anyway */
		plan_fini(&plan);
	}
	netns_fini(&netns);
	return ns_remove(removal->path, err);
}

/*
 * Links that are removed together. The kernel waits for all processors once for each request, which
 * takes far longer than removing a link.
 */
struct bulk_removal {
	struct plan plan;
	size_t n_links;
};

/* Returns the buffer for the link's name. */
static char *bulk_removal_add(struct bulk_removal *bulk)
{
	if (bulk->n_links > 0 && bulk->n_links % REMOVAL_GROUP_SIZE == 0)
		plan_add_step(&bulk->plan, PLAN_DEL_SELECTED_LINKS, PLAN_OUTER_NETNS, NULL);
	bulk->n_links++;
	return plan_add_step(&bulk->plan, PLAN_SELECT_LINK_TO_DEL, PLAN_OUTER_NETNS, NULL)->name;
}

/* Removes the links from the namespace, and empties `bulk`. remove_namespace gets any that stay. */
static void bulk_removal_run(struct sync_context *ctx, struct bulk_removal *bulk, const char *path)
{
	struct netns netns = {.fd = -1};
	struct sw_error err;

	if (bulk->n_links == 0)
		return;
	plan_add_step(&bulk->plan, PLAN_DEL_SELECTED_LINKS, PLAN_OUTER_NETNS, NULL);
	if (netns_open(ctx, &netns, path, NETNS_OPEN_EXISTING, NULL) == 0 &&
	    execute_plan(ctx, &netns, NULL, &bulk->plan, &err) < 0)
		sw_warn("failed to remove the sandboxes' interfaces in one batch", SW_ERR(&err));
	netns_fini(&netns);
	plan_fini(&bulk->plan);
	*bulk = (struct bulk_removal){0};
}

static void remove_egress_links(struct sync_context *ctx, const struct sync_batch *batch)
{
	sw_autofree char *path = sync_gate_path(batch->run_dir);
	struct bulk_removal bulk = {0};

	for (size_t i = 0; i < batch->n_removals; i++) {
		const struct sync_removal *removal = &batch->removals[i];

		if (removal->egress_offset != 0 && !removal->lacks_egress_link)
			plan_egress_veth_name(bulk_removal_add(&bulk), batch->name_prefix,
					      removal->egress_offset);
	}
	bulk_removal_run(ctx, &bulk, path);
}

static void remove_links_in_network(struct sync_context *ctx, const struct sync_batch *batch,
				    uint64_t network_id, struct bulk_removal *bulk)
{
	sw_autofree char *path = sync_network_path(batch->run_dir, network_id);

	bulk_removal_run(ctx, bulk, path);
}

/* Removes the links between the sandboxes and the networks that stay, network by network. */
static void remove_network_links(struct sync_context *ctx, const struct sync_batch *batch)
{
	sw_auto(ordered_map) struct ordered_map links = {0}; /* a set of (network ID, task ID) */
	struct bulk_removal bulk = {0};
	uint64_t network_id = 0;

	for (size_t i = 0; i < batch->n_removals; i++) {
		const struct sync_removal *removal = &batch->removals[i];

		for (size_t k = 0; k < removal->n_networks; k++)
			ordered_map_set(&links,
					ordered_map_pair_key(removal->network_ids[k], removal->id),
					&links);
	}
	struct ordered_map_iter it = ordered_map_begin(&links);

	while (ordered_map_next(&it) != NULL) {
		if (it.key.first != network_id)
			remove_links_in_network(ctx, batch, network_id, &bulk);
		network_id = it.key.first;
		sync_outer_veth_name(bulk_removal_add(&bulk), it.key.second);
	}
	remove_links_in_network(ctx, batch, network_id, &bulk);
}

static void tear_down_host_networking(struct sync_context *ctx, struct sync_batch *batch,
				      struct sw_error *err)
{
	tear_down_wireguard(ctx, &batch->host);
	if (tear_down_gate(ctx, batch, err) == 0 && tear_down_nat(ctx, batch, err) == 0 &&
	    apply_firewall(ctx, batch, /* remove_all */ true, err) == 0)
		err->code = 0;
}

/* Performs the sandbox removals if `is_sandbox` is set, and the network removals otherwise. */
static void remove_namespaces(struct sync_context *ctx, struct sync_batch *batch, bool is_sandbox)
{
	for (size_t i = 0; i < batch->n_removals; i++)
		if (batch->removals[i].is_sandbox == is_sandbox &&
		    remove_namespace(ctx, &batch->removals[i], &batch->err) < 0)
			continue; /* the removal is retried when the agent restarts */
}

/* Removes networks first, because a new network may be waiting to reuse a VNI. */
static void apply_removals(struct sync_context *ctx, struct sync_batch *batch)
{
	remove_namespaces(ctx, batch, /* is_sandbox */ false);
	remove_egress_links(ctx, batch);
	remove_network_links(ctx, batch);
	remove_namespaces(ctx, batch, /* is_sandbox */ true);
}

void sync_run(struct sync_context *ctx, struct sync_batch *batch)
{
	for (size_t i = 0; i < batch->n_sandboxes; i++)
		batch->sandboxes[i].resolver_fd = -1;
	if (batch->is_cleanup || batch->is_host_teardown) {
		apply_removals(ctx, batch);
		if (batch->is_host_teardown)
			tear_down_host_networking(ctx, batch, &batch->err);
		return;
	}
	if ((batch->should_verify_host_setup || ctx->gate.fd < 0) &&
	    set_up_gate(ctx, batch, &batch->err) < 0)
		sw_wrap(&batch->err, "can't set up egress");
	if (batch->wireguard.should_configure &&
	    apply_wireguard(ctx, &batch->host, &batch->wireguard, &batch->wireguard.err) < 0)
		sw_wrap(&batch->wireguard.err, "can't set up encryption");
	bool lacks_tunnel = batch->wireguard.err.code != 0 && !batch->wireguard.is_optional;

	for (size_t i = 0; i < batch->n_networks; i++)
		if (batch->networks[i].is_encrypted && lacks_tunnel)
			/* never fall back to an unencrypted network */
			batch->networks[i].err = batch->wireguard.err;
		else if (apply_network(ctx, batch, &batch->networks[i], &batch->networks[i].err) <
			 0)
			sw_wrap(&batch->networks[i].err, "network %s",
				sw_id_format(batch->networks[i].desired.id).text);
	for (size_t i = 0; i < batch->n_sandboxes; i++) {
		struct sync_sandbox *sandbox = &batch->sandboxes[i];

		if (apply_sandbox(ctx, batch, sandbox, &sandbox->err) < 0)
			sw_wrap(&sandbox->err, "sandbox of task %s",
				sw_id_format(sandbox->desired.task_id).text);
	}
	if (batch->gate.commands != NULL &&
	    update_gate_port_rules(ctx, batch, &batch->gate.err) < 0)
		sw_wrap(&batch->gate.err, "can't update the gate's rules for published ports");
	if (apply_nat(ctx, batch, &batch->err) < 0)
		sw_wrap(&batch->err, "can't update the host's NAT rules");
	else if (batch->should_verify_host_setup) /* any error is kept in firewall_err */
		(void)!apply_firewall(ctx, batch, /* remove_all */ false, &batch->firewall_err);
	if (batch->host.tunnel_address != 0 && batch->gate.err.code == 0 &&
	    batch->wireguard.should_configure && lacks_tunnel)
		batch->gate.err = batch->wireguard.err;
	close_namespaces(ctx);
}

int sync_context_init(struct sync_context *ctx, struct sw_error *err)
{
	*ctx = (struct sync_context){.host.fd = -1, .gate.fd = -1};
	ctx->original_ns_fd = ns_open_current();
	if (ctx->original_ns_fd < 0)
		return sw_fail_sys(err, errno, "can't open this process's network namespace");
	ctx->host.fd = fcntl(ctx->original_ns_fd, F_DUPFD_CLOEXEC, 3);
	return rtnetlink_open(&ctx->host.rtnl, err);
}

void sync_context_fini(struct sync_context *ctx)
{
	netns_fini(&ctx->host);
	netns_fini(&ctx->gate);
	sync_context_fini_nat(ctx);
	sw_close_fd(&ctx->original_ns_fd);
}
