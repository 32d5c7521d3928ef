/**
 * An applier is a thread that changes the kernel's state, one batch at a time.
 *
 * A batch of changes (struct sync_batch) is plain data. The applier owns the batch while executing
 * it, and hands it back with the results filled in. To apply a batch, the applier enters the
 * network namespaces that the batch affects.
 *
 * A sandbox is a container's network namespace. The gate is the namespace that routes outbound
 * traffic (egress) and traffic to published ports. A view is the managers' description of a
 * network.
 *
 * A generation is a count of rule changes. We keep our own generations for the gate's rules
 * (gate.h). An `nft_generation` is the kernel's count of the nftables changes in one namespace.
 *
 * There are two appliers. The main applier creates and updates namespaces, and the cleanup applier
 * removes them. The kernel needs tens of milliseconds to remove an interface, and that wait must
 * not delay the creation of new interfaces.
 */
#pragma once

#include "overlay/apply/sync_held_ports.h"
#include "overlay/gate/nat.h"
#include "overlay/kernel/wireguard.h"
#include "overlay/model/lb.h"
#include "overlay/model/plan.h"

#include <uv.h>

/** A network whose namespace is to be created or updated. */
struct sync_network {
	struct desired_network_state desired;
	uint64_t version; /* version of the network's view */
	bool is_encrypted;
	/* if set, `desired` is compared with the kernel's state, and otherwise with `previous` */
	bool should_verify;
	struct desired_network_state previous;
	char *commands;  /* nftables commands for the router; owned */
	bool is_rewrite; /* the commands do not depend on earlier ones */
	/* connections that match these filters are terminated after the update; owned */
	struct flow_filter *flow_filters;
	size_t n_flow_filters;
	/* the kernel's count after our last update; the applier replaces it with the new count */
	uint32_t nft_generation;
	bool rules_changed_externally; /* result: another program changed the rules */
	bool rules_failed;             /* result: `err` is about the rules or the connections */
	struct sw_error err;           /* the result; its code is 0 on success */
};

/** A sandbox to create or repair. */
struct sync_sandbox {
	struct desired_sandbox_state desired;
	char *path;              /* the sandbox's mount point; owned */
	bool is_new;             /* the sandbox is new, so check that its host ports are free */
	bool is_confined;        /* it must not get its link to the gate before the rules exist */
	bool needs_resolver;     /* open a socket for its DNS resolver */
	int resolver_fd;         /* result: the resolver's UDP socket, or -1 */
	int resolver_tcp_fd;     /* result: valid whenever resolver_fd is */
	uint32_t nft_generation; /* the kernel's count after our last update, or 0; updated */
	bool rules_changed_externally; /* result: another program changed the rules */
	struct sw_error err;
};

struct sync_wireguard { /* settings for the WireGuard interface, if any network needs one */
	bool should_configure;
	bool is_optional;     /* no other node is at the far end, so `err` stops no network */
	uint32_t node_number; /* determines this node's WireGuard address */
	uint16_t port;        /* the UDP port to listen on; 0 if no network is encrypted */
	uint32_t mtu;
	char *config; /* the configuration, including the private key; owned */
	struct sw_error err;
};

struct sync_gate_update { /* an update of the gate's rules for published ports */
	char *commands;   /* nftables commands, or NULL if there are none; owned */
	/*
	 * Commands that take over the rules left by the agent's previous run. If they fail, the
	 * applier falls back to `commands`.
	 */
	char *takeover_commands; /* owned; may be NULL */
	struct flow_filter *flow_filters;
	size_t n_flow_filters, flow_filters_capacity;
	uint64_t rules_generation; /* generation of the rules that this update installs */
	uint64_t ingress_version;  /* version of the ingress network's view */
	/* the kernel's count after our last update; the applier replaces it with the new count */
	uint32_t nft_generation;
	bool is_gateway_table_stale;   /* it must be written again, before `commands` */
	bool rules_changed_externally; /* result: another program changed the rules */
	struct sw_error err;
};

/** A namespace to remove. */
struct sync_removal {
	char *path;             /* owned */
	uint64_t id;            /* ID of the task or the network */
	uint32_t egress_offset; /* position of a sandbox's address in the egress subnet, or 0 */
	uint32_t vni;           /* a network's VXLAN network identifier, or 0 if unknown */
	bool lacks_egress_link; /* `egress_offset` was only reserved */
	bool is_sandbox;        /* true for a sandbox, false for a network */
	uint64_t *network_ids;  /* the networks that a sandbox is known to be in; owned */
	size_t n_networks;
};

void sync_removal_fini(struct sync_removal *removal);

/** The ports on which the HTTP proxy listens. Both are 0 if it does not. */
struct sync_proxy_ports {
	bool are_known;
	uint16_t plain, tls;
};

/** A batch of work for an applier, and its results. */
struct sync_batch {
	struct host_net_config host; /* the batch owns host.peers */
	struct sync_gate_update gate;
	struct sync_held_ports kept;
	struct sync_proxy_ports proxy_ports;
	struct sync_wireguard wireguard;
	struct ingress_port *ingress_ports; /* ports published on every node; owned */
	size_t n_ingress_ports;
	uint32_t *node_addresses; /* of the other nodes, which may send us VXLAN; sorted; owned */
	size_t n_node_addresses;
	const char *run_dir, *name_prefix; /* these outlive the batch */
	struct sync_network *networks;
	struct sync_sandbox *sandboxes;
	struct sync_removal *removals; /* what a cleanup or teardown batch removes */
	/* the host-mode published ports of all sandboxes, including sandboxes outside this batch */
	struct nat_host_port *host_ports;
	size_t n_networks, cap_networks, n_sandboxes, cap_sandboxes, n_removals, cap_removals,
		n_host_ports, cap_host_ports;
	bool should_verify_host_setup; /* check the gate and the host's rules */
	bool is_cleanup;               /* the batch only removes namespaces */
	bool is_host_teardown;         /* the batch also removes the gate and the host's rules */
	struct sw_error err;           /* result of the changes on the host */
	bool has_legacy_iptables;      /* result: the host has iptables-legacy rules */
	struct sw_error firewall_err;  /* result of opening the host's firewall to our traffic */
};

struct sync_batch *sync_batch_new(const char *run_dir, const char *name_prefix);
void sync_batch_free(struct sync_batch *batch);

/** The mount point of a network's namespace, or of the gate. The caller frees the path. */
char *sync_network_path(const char *run_dir, uint64_t network_id);
char *sync_gate_path(const char *run_dir);
/** The name of a task's veth pair at the end that is in a network's namespace. */
void sync_outer_veth_name(char ret[PLAN_NAME_SIZE], uint64_t task_id);

struct applier;
enum { MAIN_APPLIER, CLEANUP_APPLIER, APPLIER_COUNT };

/**
 * Starts both appliers. `on_done[i]` is called on the loop with each batch that applier i has
 * finished.
 */
int appliers_start(uv_loop_t *loop,
		   void (*const on_done[APPLIER_COUNT])(void *arg, struct sync_batch *batch),
		   void *arg, struct applier *ret[APPLIER_COUNT],
		   struct sw_error *err) SW_MUST_CHECK;
/** Takes ownership of the batch. Call this only after `on_done` has run for the previous batch. */
void applier_submit(struct applier *a, struct sync_batch *owned_batch);
/**
 * Call this after the last `on_done`. `cb` is called on a later loop iteration, once the applier
 * has been freed.
 */
void applier_stop(struct applier *a, void (*cb)(void *arg));
