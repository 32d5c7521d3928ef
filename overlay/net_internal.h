/**
 * Defines struct host_networking, which is private to net*.c.
 *
 * Changes are collected in batches (struct sync_batch). Threads called appliers apply the batches
 * to the kernel. A view is the managers' description of a network. The gate is the namespace that
 * routes outbound traffic (egress) and traffic to published ports. An "earlier run" is a previous
 * agent process on this host.
 */
#pragma once

#include "base/list.h"
#include "base/loop.h"
#include "base/ordered_map.h"
#include "base/rand.h"
#include "overlay/apply/sync.h"
#include "overlay/dns/dns_server.h"
#include "overlay/gate/gate.h"
#include "overlay/model/router.h"
#include "overlay/model/view.h"
#include "overlay/net.h"
#include "overlay/net_held_ports.h"
#include "overlay/saved_view.h"

#include <net/if.h>

struct network {
	struct router router;
	struct view *view;  /* empty for a leftover network, until its view arrives */
	bool dirty;         /* must be included in the next batch */
	bool is_leftover;   /* left by an earlier run, and not yet known to be needed */
	bool in_progress;   /* it is part of the batch in progress */
	bool apply_failed;  /* the last attempt to apply the view failed */
	bool should_verify; /* the next batch must read the kernel's state */
	struct desired_network_state submitted; /* what the last batch was asked to set up */
	uint32_t nft_generation; /* the kernel's count of nftables changes, as of our last update */
	size_t n_leaving; /* at most this many removed sandboxes still hold a port of its bridge */
	struct saved_view saved;
};

enum sandbox_state {
	SANDBOX_LEFTOVER, /* left by an earlier run, and not passed to net_sandbox_adopt yet */
	SANDBOX_WAITING,  /* requested, but not part of a batch yet */
	SANDBOX_CREATING, /* part of the batch in progress */
	SANDBOX_READY
};

/** A sandbox: the network namespace of one container. */
struct sandbox {
	uint64_t task_id;
	enum sandbox_state state;
	uint32_t egress_offset; /* position of its address in the egress subnet; 0 = none */
	char *path;
	bool dirty;                 /* must be included in the next batch */
	bool has_egress;            /* attached to the egress bridge in the gate */
	bool only_answers;          /* without `has_egress`: attached to it only for the proxy */
	bool avoids_nodes;          /* as in net_sandbox_spec */
	bool has_inherited_address; /* an earlier run assigned its address (net_inherit.c) */
	Pb__TaskNetwork *networks;  /* shallow copies of net_sandbox_spec.networks */
	bool wants_route;           /* see net_sandbox_spec.default_route_on_eth0 */
	const Pb__TaskNetwork
		*route; /* the one of `networks` whose router carries egress, or NULL */
	bool owns_routes, owns_service_names;  /* as in net_sandbox_spec */
	char **interface_names;                /* one for each of `networks`; "" = the default */
	bool is_standalone, on_default_bridge; /* as in net_sandbox_spec */
	bool may_have_stale_links;             /* its networks have changed */
	bool update_is_in_batch;               /* the batch in progress answers `on_created` */
	/* the kernel's count of nftables changes, as of our last update; 0 = unknown */
	uint32_t nft_generation;
	size_t n_networks;
	struct net_port *ports;
	size_t n_ports;
	char **dns_servers;   /* upstream DNS servers */
	uint64_t deadline_ms; /* the views of its networks must arrive by this monotonic time */
	void (*on_created)(void *arg, const char *netns, const struct sw_error *err);
	void *on_created_arg;
	void (*on_gate_updated)(void *arg); /* see net_sandbox_set_accepting */
	void *on_gate_updated_arg;
	struct dns_sandbox *resolver;
};

/**
 * What is being removed. The ID or VNI (VXLAN network identifier) in question cannot be reused
 * until the removal is complete.
 */
enum removal_kind { REMOVAL_SANDBOX, REMOVAL_NETWORK, REMOVAL_VNI };

/** A failure to create a sandbox, queued so that on_created runs on a later loop iteration. */
struct creation_failure {
	struct sw_list link;
	void (*on_created)(void *arg, const char *netns, const struct sw_error *err);
	void *arg;
	struct sw_error err;
};

struct host_networking {
	uv_loop_t *loop;
	struct sw_refcount refcount;
	char *run_dir, *name_prefix;
	uint64_t node_id;
	/* The underlay is the host interface that carries VXLAN traffic. */
	uint32_t underlay_address, underlay_mtu;
	/* the underlay's name; empty if the MTU was configured or the name is not known yet */
	char underlay_name[IF_NAMESIZE];
	bool has_configured_mtu;
	/* the smallest MTU of the cluster's underlays, which determines the MTU of all overlays */
	uint32_t smallest_mtu;
	uint64_t low_mtu_node_id;    /* a node whose MTU is too small to use, or 0 */
	struct host_net_config host; /* `peers` is set only in a batch's copy */
	struct wireguard_key wireguard_key;
	char *wireguard_error;         /* why this host can't encrypt */
	bool has_tunnel;               /* the last batch has set WireGuard up */
	struct ordered_map disk_links; /* (disk, 0) -> Pb__SyncLink */
	struct net_held_ports kept;
	struct gate *gate;
	bool gate_takeover_attempted; /* we have tried to take over an earlier agent's rules */
	bool gate_uses_saved_state;   /* the ingress view came from gate_load_saved_state */
	/* The gate's generation increases with each change to its rules. */
	uint64_t gate_saved_layout_generation; /* gate_layout_generation() at the last save */
	uint64_t gate_applied_generation;      /* generation of the rules in the kernel */
	/* the version of the ingress view last passed to on_applied */
	uint64_t gate_reported_version;
	/* An nft generation is the kernel's count of the nftables changes in one namespace. */
	int nft_generation_fd;         /* socket for reading the host's nft generation */
	uint32_t gate_nft_generation;  /* as of our last update */
	uint32_t host_nft_generation;  /* as of the last time that `tick_timer` fired */
	bool has_legacy_iptables;      /* the host also has iptables-legacy rules */
	uint32_t iptables_fingerprint; /* for detecting changes to the iptables-legacy rules */
	struct sync_proxy_ports proxy_ports;
	char *firewall_error;        /* why the host's firewall may block our traffic, or empty */
	char setup_error[256];       /* see net_setup_error */
	uint32_t last_egress_offset; /* the most recently allocated egress offset */
	void (*on_applied)(void *arg, uint64_t network_id, uint64_t version,
			   const struct sw_error *err);
	void (*on_mtu_change)(void *arg);
	void (*on_report_change)(void *arg); /* may be NULL */
	void *arg;
	struct ordered_map networks;            /* network ID -> struct network */
	struct ordered_map sandboxes;           /* task ID -> struct sandbox */
	struct ordered_map used_egress_offsets; /* the offsets that sandboxes occupy */
	struct ordered_map inherited_offsets;   /* the offsets that an earlier run assigned */
	/*
	 * A namespace is removed in three stages. It first waits in `queued_removals`. It moves to
	 * `removals_after_batch` while a batch deletes the rules that refer to it. Finally it is
	 * added to `cleanup_batch`, which deletes the namespace itself.
	 */
	struct sync_removal *queued_removals;
	size_t n_queued_removals, cap_queued_removals;
	struct sync_removal *removals_after_batch;
	size_t n_removals_after_batch;
	struct sync_batch *cleanup_batch; /* not submitted yet; may be NULL */
	/* (ID or VNI, enum removal_kind) -> number of removals in progress */
	struct ordered_map removals_in_progress;
	struct sw_list creation_failures; /* creation failures that have yet to be reported */
	struct sw_deferred deferred_work;
	struct sw_timer tick_timer;
	unsigned n_ticks;
	struct sw_rand rand;
	/* The next batch must also check the gate and the host's rules. */
	bool should_verify_host_setup;
	bool dirty;             /* a new batch is needed */
	bool leftovers_removed; /* net_remove_leftovers has been called */
	bool batch_running, cleanup_running, closing, teardown_requested;
	/* IDs of the tasks whose on_gate_updated callback is waiting for a batch to finish */
	struct ordered_map tasks_awaiting_next_batch, tasks_awaiting_current_batch;
	bool teardown_submitted; /* the batch that removes everything has been submitted */
	bool rules_need_retry;   /* updating a router or the gate failed; retry on the next tick */
	struct applier *appliers[APPLIER_COUNT];
	struct dns_server *dns;
	void (*on_closed)(void *arg);
	void *on_closed_arg;
};

/* net_sandbox.c */
struct sandbox *sandbox_get(const struct host_networking *net, uint64_t task_id);
void sandbox_free(struct host_networking *net, struct sandbox *sandbox);
/**
 * Removes the sandbox from net->sandboxes. Any namespace that was created for it is queued for
 * removal.
 */
void sandbox_discard(struct host_networking *net, struct sandbox *sandbox);
/**
 * Whether the views of the sandbox's networks have arrived, and no conflicting removal is pending.
 */
bool sandbox_can_be_configured(const struct host_networking *net, const struct sandbox *sandbox);
/** Whether a new sandbox needs an address or a bridge port that a removal has yet to free. */
bool sandbox_awaits_room(const struct host_networking *net, const struct sandbox *sandbox);
/** Call this after removals have finished. */
void sandboxes_take_freed_room(struct host_networking *net);
/** The DNS resolver's callback (dns_get_views_fn). Stores a task's network views in `ret`. */
size_t sandbox_get_views(void *arg, uint64_t task_id, const struct view **ret, size_t max);
char *sandbox_path(const struct host_networking *net, uint64_t task_id, uint32_t egress_offset);
/** Returns the address at this position in the egress subnet. */
uint32_t net_egress_address(const struct host_networking *net, uint32_t egress_offset);
/** Adds the sandbox's desired state to the batch. */
void batch_add_sandbox(const struct host_networking *net, const struct sandbox *sandbox,
		       struct sync_batch *batch);
/** Adds the sandbox's host-mode ports to the batch. */
void batch_add_ports(const struct host_networking *net, const struct sandbox *sandbox,
		     struct sync_batch *batch);
/** Attaches the pending on_gate_updated callbacks to the batch that is being submitted. */
void attach_gate_callbacks_to_batch(struct host_networking *net);
/** Runs the on_gate_updated callbacks of the batch that has just finished. */
void run_gate_callbacks(struct host_networking *net);
void sandbox_record_result(struct host_networking *net, struct sync_sandbox *result);

/* net_gate.c: the ingress network */
/** Returns a local task's address on the gate's bridge, or 0. This is gate_new's callback. */
uint32_t gate_get_local_address(void *arg, uint64_t task_id);
/** Call this after a change to the ingress network's view or to a local task on that network. */
void gate_update(struct host_networking *net);
/**
 * Updates the gate's rules for the task's service. Returns false if the task has no published port.
 */
bool gate_update_task(struct host_networking *net, uint64_t task_id);
/**
 * Loads the ports and nodes that the previous run saved, so that published ports keep working until
 * the agent has connected to a manager.
 */
void gate_load_saved_state(struct host_networking *net);
void gate_remove_saved_state(const struct host_networking *net);
/** Updates host.is_proxy_source_taken. Returns true if that has changed. */
bool gate_update_proxy_source(struct host_networking *net);
void batch_add_gate(struct host_networking *net, struct sync_batch *batch);
void gate_record_result(struct host_networking *net, const struct sync_batch *batch);

/* net_inherit.c: the addresses that an earlier agent's rules may refer to */
/** Call this at startup, after find_existing_namespaces, if the gate already has rules. */
void net_reserve_inherited_addresses(struct host_networking *net);
/** Call this once the gate's rules have been replaced and its stale connections ended. */
void net_release_inherited_addresses(struct host_networking *net);

/* net_saved.c: the views that are kept for the next agent process */
/** Call this after `change` has been merged into the network's view. */
void net_save_view(const struct host_networking *net, struct network *network,
		   const Pb__NetworkView *change);
/** Gives each network that has no view yet the one that an earlier run saved. */
void net_restore_views(struct host_networking *net);
void net_remove_saved_view(const struct host_networking *net, uint64_t network_id);
void net_remove_saved_views(const struct host_networking *net);

/* net_wireguard.c: the WireGuard interface */
/** Loads or creates this host's key, or records why the host can't encrypt. */
void wireguard_init_key(struct host_networking *net);
void wireguard_fini(struct host_networking *net);
void batch_add_wireguard(const struct host_networking *net, struct sync_batch *batch);
void wireguard_record_result(struct host_networking *net, const struct sync_batch *batch);
/** Returns this node's number (NodePeer.number) from the view, or 0 if it is not known. */
uint32_t net_own_node_number(const struct host_networking *net, const struct view *v);

/* net_router.c: each network's router, and the sandboxes whose egress goes through one */
/** Completes `item`, whose `desired` is filled in. */
void batch_add_router(struct host_networking *net, struct network *network,
		      struct sync_network *item);
void router_record_result(struct host_networking *net, struct network *network,
			  const struct sync_network *result);
/** Call this for a new sandbox, once the views of its networks have arrived. */
void sandbox_choose_route(struct host_networking *net, struct sandbox *sandbox);
/** Call this for a sandbox from an earlier run. */
void sandbox_restore_route(struct host_networking *net, struct sandbox *sandbox);
void sandbox_remove_route(struct host_networking *net, struct sandbox *sandbox);
/** If the sandbox is routed, moves its egress interface, the last in `desired`, to the router. */
void sandbox_apply_route(const struct host_networking *net, const struct sandbox *sandbox,
			 struct desired_sandbox_state *desired);

/* net_find.c: inspecting the host */
/**
 * Finds the MTU of the interface that has `address`. `interface_name` is a cache: the interface is
 * looked up again only if the cache is empty or the cached interface is gone.
 */
int find_underlay_mtu(uint32_t address, char interface_name[IF_NAMESIZE], uint32_t *ret,
		      struct sw_error *err) SW_MUST_CHECK;
/** Whether IPv6 is enabled here, and `mtu` is large enough for it. */
bool is_ipv6_usable(uint32_t mtu);
int parse_egress_subnet(const char *text, struct host_net_config *host,
			struct sw_error *err) SW_MUST_CHECK;
/** The directory in which namespaces are mounted. The caller frees the path. */
char *namespace_dir(const struct host_networking *net);
/** Registers the networks and sandboxes whose namespaces were left by an earlier run. */
int find_existing_namespaces(struct host_networking *net, struct sw_error *err) SW_MUST_CHECK;

/* net.c */
struct network *network_get(const struct host_networking *net, uint64_t id);
/** Returns the network with this ID, creating it if necessary. */
struct network *network_get_or_add(struct host_networking *net, uint64_t id);
/** Arranges for the network's current view to be applied to the kernel. */
void net_on_view_changed(struct host_networking *net, struct network *network);
/** Queues the sandbox's namespace for removal. Takes ownership of sandbox->path. */
void net_queue_sandbox_removal(struct host_networking *net, struct sandbox *sandbox);
bool net_is_removing(const struct host_networking *net, uint64_t id, enum removal_kind kind);
/**
 * Whether the network cannot be created yet, because a network with the same ID or VNI is still
 * being removed.
 */
bool network_is_blocked_by_removal(const struct host_networking *net,
				   const struct network *network);
/** Arranges for a batch to be submitted soon. */
void net_schedule_batch(struct host_networking *net);
/** Marks all desired state as dirty, so that it is compared with the kernel's state again. */
void net_mark_all_dirty(struct host_networking *net);

/* net_mtu.c */
void net_set_smallest_mtu(struct host_networking *net, uint32_t mtu);
/** Recomputes the smallest MTU from the ingress network's view, which lists all nodes. */
void net_update_cluster_mtu(struct host_networking *net, const struct view *ingress);
/**
 * Checks whether the underlay's MTU has changed. If `rescan_interfaces` is set, the interface is
 * first looked up again by its address.
 */
void net_check_underlay(struct host_networking *net, bool rescan_interfaces);
/** The MTU of the network's interfaces. */
uint32_t net_mtu_for_view(const struct host_networking *net, const struct view *v);

/* net_batch.c */
void batch_add_networks(struct host_networking *net, struct sync_batch *batch);
void batch_add_nodes(const struct host_networking *net, struct sync_batch *batch);
/** Adds the dirty sandboxes. Call this before batch_add_networks, as it may change a router. */
void batch_add_sandboxes(struct host_networking *net, struct sync_batch *batch);
