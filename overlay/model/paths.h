/**
 * Decides which paths to other nodes this node tests, and which of them are blocked. The nodes form a
 * ring in the order of their IDs, and each tests the next few. This module does no I/O.
 */
#pragma once

#include "overlay/model/view.h"

enum path_kind {
	PATH_GATE,   /* from this node's gate to the peer's, as a published port's traffic goes */
	PATH_TUNNEL, /* through WireGuard, to a peer that shares an encrypted network */
	PATH_N_KINDS
};

enum { PATHS_PER_KIND = 3, PATHS_MAX = PATH_N_KINDS * PATHS_PER_KIND };

struct path {
	enum path_kind kind;
	uint64_t node_id;
	char name[65], wireguard_key[45];
	uint32_t number, address, agent_port; /* as in NodePeer */
	uint32_t udp_port;                    /* between the hosts */
	uint32_t inner_udp_port;              /* VXLAN's, if the probe uses that inside WireGuard */
	/* A probe sets the next two. */
	bool is_silent; /* the peer's agent accepts connections, but this path gives no answer */
	uint64_t n_received; /* of a silent tunnel: the bytes that it has ever got from the peer */
	unsigned n_misses;   /* in a row */
	uint64_t first_miss_s, n_received_before;
};

/** A zeroed struct is empty. */
struct paths {
	struct path items[PATHS_MAX];
	size_t n;
};

/** Adds the paths that `network` calls for, while there is room. It may be `ingress` itself. */
void paths_add(struct paths *p, const struct view *ingress, const struct view *network,
	       uint64_t own_id);
/** Carries over the misses of the paths that the last round had too. */
void paths_inherit(struct paths *p, const struct paths *last);
/** Counts the probes' results. Returns what is blocked and what to do, or NULL. The caller frees it. */
char *paths_judge(struct paths *p, uint64_t now_s);
/** After paths_judge: whether the paths to several gates were tested, and all are blocked. */
bool paths_blame_this_node(const struct paths *p, uint64_t now_s);
