/** Evaluates facts about this host to decide whether it is fit to be a cluster node. */
#pragma once

#include "agent/cluster/egress.h"
#include "proto/local.pb-c.h"

#include <stdbool.h>

enum host_port_kind {
	HOST_PORT_MANAGER,
	HOST_PORT_MANAGER_FALLBACK, /* used if the default manager port is taken */
	HOST_PORT_AGENT,            /* the agent's port for calls from other nodes */
	HOST_PORT_VXLAN,
	HOST_PORT_WIREGUARD,
	HOST_PORT_HTTP, /* this and the next are the proxy's */
	HOST_PORT_HTTPS,
	HOST_PORT_COUNT
};

struct host_port_status {
	unsigned number; /* 0 if this node does not need the port */
	char *used_by;   /* the other program that is using the port, or NULL */
};

/** The result of probing one manager of the cluster that this host is joining. */
struct host_manager_probe {
	char *address;
	char *error;                    /* NULL, or a phrase such as "is not responding" */
	bool drops_large_packets;       /* small packets get through, but full-size ones don't */
	int64_t clock_ahead_of_ours_ms; /* negative if the manager's clock is behind ours */
};

/**
 * The facts that were collected about this host. A NULL field means that there is nothing to
 * report. host_facts_fini frees all strings and lists except `state_dir`.
 */
struct host_facts {
	bool is_in_cluster;         /* already in a cluster: skip the address and most ports */
	char *kernel_release;       /* such as "5.15.0-91-generic" */
	char *os_release;           /* the text of /etc/os-release */
	char **missing_features;    /* required features that the kernel lacks */
	char **missing_controllers; /* cgroup controllers that are missing */
	char *encryption_error;     /* why this host can't encrypt networks */
	struct host_port_status ports[HOST_PORT_COUNT];
	bool user_chose_manager_port;    /* if so, the fallback port is never used */
	char **chains_that_drop_packets; /* firewall chains that drop forwarded packets */
	char *firewall_error;            /* what the firewall may block, and what to do */
	bool clock_unsynchronized;
	bool is_in_user_namespace; /* one with a limited range of IDs */
	bool lacks_haproxy, lacks_uacme, lacks_restic;
	char *address_error;   /* why this host has no address to advertise */
	char *dhcp_interface;  /* the advertised address's interface, if it uses DHCP */
	char *private_address; /* set if no interface has the advertised address */
	uint32_t mtu;          /* of the interface that leads to other nodes; 0 if unknown */
	char *overlayfs_error; /* why overlayfs does not work in the state directory */
	char *missing_runtime; /* the OCI runtime's name, if it is not installed */
	bool tried_container;
	char *container_error; /* why the trial container failed */
	const char *state_dir;
	bool can_clone;              /* files in the state directory can share their blocks */
	uint64_t free_bytes;         /* free space in the state directory */
	char **pools;                /* address pools, if a cluster is being created */
	bool must_choose_pool;       /* a cluster is being created, and `pools` is empty */
	char **resolvers;            /* addresses of name servers */
	struct egress_route *routes; /* this host's routes */
	size_t n_routes;
	struct host_manager_probe *managers;
	size_t n_managers;
	char *read_error; /* why the facts could not be read */
};

void host_facts_fini(struct host_facts *facts);

/**
 * Checks each aspect of the host (kernel, ports, clock and so on), and adds at least one finding
 * per aspect to `ret`. A finding is a verdict with an explanation. Does no I/O.
 * If the facts could not be read, adds a single finding with the verdict HOST_ERROR.
 */
void host_evaluate_facts(const struct host_facts *facts, Pb__HostCheckReply *ret);
