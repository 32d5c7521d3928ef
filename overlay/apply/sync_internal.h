/**
 * Declares the state of an applier. An applier is a thread that executes batches (struct
 * sync_batch) to change the kernel's network state. This header is private to sync*.c and
 * applier.c.
 *
 * A sandbox is a container's network namespace. The gate is the namespace that routes outbound
 * traffic and traffic to published ports.
 */
#pragma once

#include "overlay/apply/sync.h"
#include "overlay/kernel/nftables.h"
#include "overlay/kernel/rtnetlink.h"

struct netns {               /* an open network namespace */
	uint64_t network_id; /* 0 for the host, the gate and sandboxes */
	int fd;
	bool is_new;            /* the namespace has just been created, so it is empty */
	bool has_ipv6;          /* IPv6 has been enabled in this router since it was opened */
	bool has_gateway_table; /* it has been written to this gate since it was opened */
	struct rtnetlink *rtnl;
	struct netns_state state;
};

struct sync_context;

/* sync_gate.c, sync_nat.c, sync_firewall.c and sync_wireguard.c */
/** Creates or repairs the gate, including its interfaces and its link to the host. */
int set_up_gate(struct sync_context *ctx, struct sync_batch *batch,
		struct sw_error *err) SW_MUST_CHECK;
/** Loads the rules for published ports. Call it after the sandboxes have been created. */
int update_gate_port_rules(struct sync_context *ctx, struct sync_batch *batch,
			   struct sw_error *err) SW_MUST_CHECK;
/** Loads the host's nftables tables if they are out of date or another program has changed them. */
int apply_nat(struct sync_context *ctx, struct sync_batch *batch,
	      struct sw_error *err) SW_MUST_CHECK;
int tear_down_nat(struct sync_context *ctx, const struct sync_batch *batch,
		  struct sw_error *err) SW_MUST_CHECK;
void sync_context_fini_nat(struct sync_context *ctx);
/**
 * Adds rules to other programs' firewalls to let our traffic through, or removes those rules if
 * `remove_all` is set. Call it after apply_nat.
 */
int apply_firewall(struct sync_context *ctx, struct sync_batch *batch, bool remove_all,
		   struct sw_error *err) SW_MUST_CHECK;
/** Creates the WireGuard interface if necessary, and configures it. */
int apply_wireguard(struct sync_context *ctx, const struct host_net_config *host_config,
		    const struct sync_wireguard *wireguard, struct sw_error *err) SW_MUST_CHECK;
void tear_down_wireguard(struct sync_context *ctx, const struct host_net_config *host_config);
int tear_down_gate(struct sync_context *ctx, const struct sync_batch *batch,
		   struct sw_error *err) SW_MUST_CHECK;

/* sync_network.c */
int apply_network(struct sync_context *ctx, const struct sync_batch *batch,
		  struct sync_network *network, struct sw_error *err) SW_MUST_CHECK;
/** Creates or repairs sandbox->uplink. */
int apply_router_uplink(struct sync_context *ctx, const struct sync_batch *batch,
			const struct desired_sandbox_state *sandbox,
			struct sw_error *err) SW_MUST_CHECK;

/* sync.c */
/**
 * Whether the batch failed to create the task's sandbox. A failed repair of an existing sandbox
 * does not count, because the task keeps using that sandbox.
 */
bool sandbox_creation_failed(const struct sync_batch *batch, uint64_t task_id);
void netns_fini(struct netns *netns);
/**
 * Reads the namespace's current state into `netns->state`. The cost grows with the number of
 * interfaces.
 */
int netns_read_state(struct netns *netns, struct sw_error *err) SW_MUST_CHECK;
/** Whether to create a missing namespace, and whether to enable IPv6 in it. */
enum netns_mode { NETNS_OPEN_EXISTING, NETNS_CREATE, NETNS_CREATE_WITH_IPV6 };
int netns_open(struct sync_context *ctx, struct netns *netns, const char *path,
	       enum netns_mode mode, struct sw_error *err) SW_MUST_CHECK;
/** Returns a network's namespace. The pointer is valid until the next call. */
struct netns *get_namespace(struct sync_context *ctx, const struct sync_batch *batch,
			    uint64_t network_id, enum netns_mode mode, struct sw_error *err);
/** Reads an interface's bridge and outer end. A missing overflow bridge is created first. */
int prepare_bridge(struct sync_context *ctx, const struct sync_batch *batch,
		   const struct netns *bridge_ns, const struct desired_interface_state *interface,
		   struct netns_state *ret, struct sw_error *err) SW_MUST_CHECK;
/**
 * Executes the plan. A plan may span two namespaces, such as a bridge's (`outer`) and a sandbox's
 * (`inner`). Each step's `side` selects one of them. VXLAN devices are created through the host's
 * netlink socket.
 */
int execute_plan(struct sync_context *ctx, struct netns *outer, struct netns *inner,
		 const struct plan *p, struct sw_error *err) SW_MUST_CHECK;

/**
 * Compares `generation` with the namespace's current nftables generation (the kernel's count of
 * rule changes). Returns true if the two are equal, or if either one is unknown (0).
 */
bool nft_rules_unchanged(struct sync_context *ctx, int ns_fd, uint32_t generation);

enum { CACHED_NAMESPACES_MAX = 32 }; /* each namespace uses two file descriptors */

/** What an applier thread keeps between batches. */
struct sync_context {
	int original_ns_fd; /* the namespace that the thread returns to, which is the host's */
	struct netns host;
	struct netns gate; /* opened when first needed */
	/* one namespace per network; closed after each batch */
	struct netns namespaces[CACHED_NAMESPACES_MAX];
	size_t n_namespaces;
	uint64_t wireguard_digest; /* digest of the WireGuard settings; 0 = none yet */
	/* What we last loaded into the host's tables (nat.h). Each string is NULL if not known. */
	char *nat_base_commands;   /* the commands that created the tables */
	char *nat_port_commands;   /* the commands that added ports and subnets */
	char *nat_listing;         /* the tables as nftables listed them afterward */
	bool can_skip_udp_cleanup; /* the loaded NAT rules publish no UDP ports */
	struct sync_held_ports_state kept;
};

int sync_context_init(struct sync_context *ctx, struct sw_error *err) SW_MUST_CHECK;
void sync_context_fini(struct sync_context *ctx);
/** Executes the batch, and stores the results in it. */
void sync_run(struct sync_context *ctx, struct sync_batch *batch);

/* sync_resolver.c */
/** Opens the resolver's sockets if they are needed, and installs or repairs the sandbox's rules. */
int apply_resolver(struct sync_context *ctx, int ns_fd, struct sync_sandbox *sandbox,
		   struct sw_error *err) SW_MUST_CHECK;
