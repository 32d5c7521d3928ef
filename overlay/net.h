/**
 * Manages this host's networking. Each cluster network gets a namespace with a bridge and a VXLAN
 * device. Each container gets a namespace (its sandbox) and a DNS resolver at 127.0.0.11. This
 * module also handles outbound traffic (egress) and published ports.
 *
 * The caller declares the desired state as sandboxes and views. A view is the managers' description
 * of a network. This module applies that state to the kernel at startup, after each change and
 * periodically. After a crash, everything can be recovered from the interface names and the mounts
 * below run_dir. Call all functions from the same libuv thread. Any work that requires entering
 * another namespace runs on helper threads.
 */
#pragma once

#include "base/error.h"
#include "overlay/model/addr.h"
#include "proto/dispatch.pb-c.h"

#include <stdint.h>
#include <uv.h>

struct host_networking;

struct net_options {
	const char *run_dir; /* on tmpfs; holds the namespace mounts and saved state */
	/* if set, mounts in run_dir don't propagate to other namespaces (see ns_isolate_dir) */
	bool isolate_mounts;
	/**
	 * A prefix for interface names, so that several agents can share a host. It has up to 5
	 * characters from [a-z0-9].
	 */
	const char *name_prefix;
	uint64_t node_id; /* this node's ID in views */
	/* The underlay is the host interface that carries VXLAN. */
	uint32_t underlay_address; /* IPv4, in host byte order */
	uint32_t underlay_mtu;     /* if 0, the MTU is read from the interface */
	uint16_t agent_port;       /* containers may not connect to this port; 0 = none */
	uint16_t manager_port;     /* this port is never redirected; 0 = none */
	const char *state_dir;     /* for what must survive a reboot; may be NULL */
	const char *egress_subnet; /* must be unused on this host; defaults to 172.18.0.0/16 */
	char *const *upstream_dns; /* a NULL-terminated list, or NULL to use resolv.conf */
	/**
	 * Called when a version of a network's view has been applied to the kernel. `err` is set if
	 * applying it failed.
	 */
	void (*on_applied)(void *arg, uint64_t network_id, uint64_t version,
			   const struct sw_error *err);
	/** Called when the underlay's MTU has changed, so that the managers can be notified. */
	void (*on_mtu_change)(void *arg);
	/** Called when net_describe_held_ports or net_setup_error has something new to report. */
	void (*on_report_change)(void *arg);
	void *arg;
};

/**
 * Starts this module and finds the namespaces that an earlier run of the agent left behind. After
 * this call, pass the sandboxes that are still needed to net_sandbox_adopt, and call
 * net_remove_leftovers to remove the others.
 */
int net_open(uv_loop_t *loop, const struct net_options *options, struct host_networking **ret,
	     struct sw_error *err) SW_MUST_CHECK;
/**
 * Stops applying changes, and leaves everything in the kernel as it is. `cb` is called on a later
 * loop iteration.
 */
void net_close(struct host_networking *net, void (*cb)(void *), void *arg);
/**
 * Like net_close, but first removes everything that this module created on the host. Call it when
 * the node leaves the cluster.
 */
void net_destroy(struct host_networking *net, void (*cb)(void *), void *arg);

/**
 * The name of the interface that links the host to the gate (the namespace that routes outbound
 * traffic, as well as connections to published ports). The caller frees the name.
 */
char *net_uplink_interface_name(const char *prefix);

/* ---- networks ---- */

/** The underlay's MTU, which is checked for changes every second. */
uint32_t net_underlay_mtu(const struct host_networking *net);
/** How many sandboxes fit in the egress subnet. */
uint32_t net_egress_capacity(const struct host_networking *net);
/**
 * This host's public key for encrypted networks. If the host can't encrypt, returns "" and sets
 * *ret_error.
 */
const char *net_wireguard_public_key(const struct host_networking *net, const char **ret_error);

/**
 * Keeps a WireGuard tunnel to the other node of a SyncDisk, or ends that if `link` is NULL. While there
 * is any, only the kernel may use the disks' ports, and only through the tunnel. `link` is copied.
 */
void net_set_disk_link(struct host_networking *net, uint64_t disk_id, const Pb__SyncLink *link);

/** Adds the published ports that programs on this host keep. */
void net_describe_held_ports(const struct host_networking *net, Pb__NodeDescription *d);
/**
 * Opens the host's firewall to the ports on which the HTTP proxy listens, or closes it again if they
 * are 0. Until the first call, the rules of an earlier agent stay.
 */
void net_set_proxy_ports(struct host_networking *net, uint16_t plain, uint16_t tls);
/** What the host's firewall may block and what to do, or "" if no problem was found. */
const char *net_firewall_error(const struct host_networking *net);
/** Why the rules of the host, the gate or a router could not be updated, or "". */
const char *net_setup_error(const struct host_networking *net);
/** The number of networks whose last change is waiting to be applied, or has failed. */
unsigned net_count_unapplied_networks(const struct host_networking *net);

/** Applies a view (either a snapshot or a delta) from the manager. `v` is copied. */
void net_apply_view(struct host_networking *net, const Pb__NetworkView *v);
/** Call this when no task on this node uses the network anymore. */
void net_forget_network(struct host_networking *net, uint64_t network_id);

/* ---- sandboxes ---- */

struct net_port {
	Pb__Protocol protocol;
	uint16_t target, published;
	struct addr_binding binding;
	uint16_t extra_ports; /* as in PortConfig */
	bool single_target;
};

/** The desired state of a sandbox. */
struct net_sandbox_spec {
	uint64_t task_id;
	const Pb__TaskNetwork *const *networks; /* the task's addresses; may be empty */
	size_t n_networks;
	/* allow outbound traffic; false if all of the sandbox's networks are internal */
	bool has_egress;
	bool is_served;    /* the proxy must reach it, even without `has_egress` */
	bool avoids_nodes; /* with `has_egress`: it may connect to no node */
	/*
	 * As under Compose, outbound traffic and published ports use eth0, which is in the first
	 * network that is not internal. Otherwise they have an interface of their own.
	 */
	bool default_route_on_eth0;
	/* The container may reroute its traffic, as a VPN does, so its routes are never repaired. */
	bool owns_routes;
	Pb__NetworkAttachment *const *attachments; /* read only for the names of interfaces */
	size_t n_attachments;
	const struct net_port *ports; /* published in host mode */
	size_t n_ports;
	/* the container's own upstream DNS servers; if there are none, the host's are used */
	char *const *dns_servers;
	size_t n_dns_servers;
	/*
	 * A standalone container's sandbox can be passed to net_sandbox_update. Its task keeps its
	 * addresses when the sandbox is removed.
	 */
	bool is_standalone;
	/* The task's service name and aliases resolve to the task itself, as under Compose. */
	bool owns_service_names;
	/* The task has a sandbox with other addresses, which no process uses. It is discarded. */
	bool replaces_sandbox;
	/* The egress interface is on the default bridge, whose members can reach each other. */
	bool on_default_bridge;
};

/**
 * Creates the namespace with its interfaces, routes and resolver. `on_created` is called exactly
 * once, on a later loop iteration. It receives either an error or the path of the namespace, which
 * is valid only during the callback. Creation waits up to 30 s for the views of the sandbox's
 * networks.
 */
void net_sandbox_create(struct host_networking *net, const struct net_sandbox_spec *spec,
			void (*on_created)(void *arg, const char *netns,
					   const struct sw_error *err),
			void *arg);
/**
 * Changes the networks of a standalone container's sandbox, which must be ready. The interfaces
 * that stay are not disturbed. `on_updated` is called as `on_created` is, but after a failure the
 * sandbox still exists.
 */
void net_sandbox_update(struct host_networking *net, const struct net_sandbox_spec *spec,
			void (*on_updated)(void *arg, const char *netns,
					   const struct sw_error *err),
			void *arg);
/** The sandbox's address in the egress subnet, or 0. */
uint32_t net_sandbox_egress_address(const struct host_networking *net, uint64_t task_id);
/** Sets the subnet and the gateway of the default bridge, which are those of the egress subnet. */
void net_describe_default_bridge(const struct host_networking *net, Pb__Network *ret);
/**
 * Call this as soon as a task starts or stops accepting connections. The next view will report the
 * same change, but that may be too late: other nodes might get the view first, and forward
 * connections to a new task before this node is ready for them.
 *
 * Returns true if the rules for published ports have yet to be updated. In that case `on_updated`
 * (which may be NULL) is called after the update, provided that the sandbox still exists. A later
 * call replaces the callback.
 */
bool net_sandbox_set_accepting(struct host_networking *net, uint64_t task_id, bool accepting,
			       void (*on_updated)(void *arg), void *arg);
/** Removes the sandbox in the background. Does nothing if the task has no sandbox. */
void net_sandbox_remove(struct host_networking *net, uint64_t task_id);

/**
 * Call this after net_open to declare that a sandbox from an earlier run is still needed; `spec`
 * must be the spec that the sandbox was created with. Returns the path of its namespace, valid
 * until the next call into this module, or NULL if no such sandbox exists.
 */
const char *net_sandbox_adopt(struct host_networking *net, const struct net_sandbox_spec *spec);
/**
 * Removes the sandboxes and networks from an earlier run that are no longer needed. Call it after
 * every sandbox that is still needed has been passed to net_sandbox_adopt. The remaining networks
 * use the views that the earlier run saved, until a manager sends new ones.
 */
void net_remove_leftovers(struct host_networking *net);
