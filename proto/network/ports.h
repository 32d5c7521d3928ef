/**
 * Published ports and ranges of them (Pb__PortConfig): comparing them, converting between ranges
 * and single ports, and finding those that overlap. This module does no I/O.
 */
#pragma once

#include "base/error.h"
#include "base/ordered_map.h"
#include "proto/types.pb-c.h"

enum {
	PORT_LANES = 1024,               /* PortConfig.lane is below this */
	PORT_LANE_HTTP = PORT_LANES - 1, /* holds the inside ports, which only the proxy reaches */
	PORT_RANGE_MIN = 16,             /* a shorter run is listed port by port */
	WIREGUARD_PORT = 2378,           /* Cluster.wireguard_port of a new cluster */
	WIREGUARD_LEGACY_PORT = 51820,   /* used in clusters that release 0.1 created */
};

/** A task that asks for any host port gets one of these. */
enum { EPHEMERAL_PORT_FIRST = 32768, EPHEMERAL_PORT_LAST = 60999 };

/** An error about a host port that is taken has the code SW_EEXIST, and this before the number. */
#define BUSY_PORT_PREFIX "host port "
/** Returns the port that such an error names, or 0 for any other error. */
uint32_t ports_find_busy(const struct sw_error *err);

/** The proxy reaches an inside port at any address of this /16 (see node_lane_address). */
#define HTTP_LANE_ADDRESS 0xf3ff0000U
#define HTTP_LANE_SUBNET  "243.255.0.0/16"
/** The proxy's user and group. Images use the IDs of system accounts, so it is none of those. */
enum { HTTP_PROXY_UID = 60777 };

static inline uint32_t port_last(const Pb__PortConfig *p)
{
	return p->published + p->extra_ports;
}

static inline uint32_t port_last_target(const Pb__PortConfig *p)
{
	return p->target + (p->single_target ? 0 : p->extra_ports);
}

const char *port_protocol_name(Pb__Protocol protocol);

/** A digest of the port's address and interface; 0 if it has neither. */
uint64_t port_binding(const Pb__PortConfig *p);
/** Whether one packet could match both results of port_binding. */
bool port_bindings_overlap(uint64_t a, uint64_t b);
/** Returns the lowest published port that both have, or 0. Ignores their addresses and modes. */
uint32_t port_first_shared(const Pb__PortConfig *a, const Pb__PortConfig *b);
/** Like port_first_shared, but returns 0 if their addresses or interfaces keep them apart. */
uint32_t port_first_conflict(const Pb__PortConfig *a, const Pb__PortConfig *b);
/** Whether the same published ports lead to the same targets. */
bool port_same_mapping(const Pb__PortConfig *a, const Pb__PortConfig *b);

/**
 * Stores the range that begins with ports[0] in *ret, which borrows its strings. Returns how many
 * entries the range covers; that is 1 if they don't add up to PORT_RANGE_MIN ports.
 */
size_t ports_next_range(Pb__PortConfig *const *ports, size_t n, Pb__PortConfig *ret);
bool ports_have_range(Pb__PortConfig *const *ports, size_t n);
/** Replaces each range with one entry per port. */
void ports_expand(Pb__PortConfig ***ports, size_t *n);
/** Applies ports_expand to every list of ports in the message, at any depth. */
void ports_expand_all(ProtobufCMessage *m);
/** Replaces long runs with ranges. The order of the ports does not change. */
void ports_compact(Pb__PortConfig ***ports, size_t *n);
/** Whether the lists have the same ports, in any order and however they are grouped. */
bool ports_equivalent(Pb__PortConfig *const *a, size_t n_a, Pb__PortConfig *const *b, size_t n_b);

/** A port index is an ordered map with these keys. `tag` tells apart entries for the same ports. */
struct ordered_map_key port_index_key(const Pb__PortConfig *p, uint64_t tag);

struct port_search {
	struct ordered_map_iter it; /* it.key.second is the tag of the last result */
	uint64_t protocol;
	uint32_t first, last;
	uint32_t shared; /* the lowest port that the last result has in common with the query */
	bool in_ranges;  /* the single ports have been searched */
};
/** Searches an index for entries that share a port number with `p`. */
struct port_search port_search_begin(const struct ordered_map *index, const Pb__PortConfig *p);
/** Returns the value of the next such entry, or NULL. */
void *port_search_next(struct port_search *s);

/** Says who keeps the port on the node, as a sentence without a period. The caller frees it. */
char *kept_port_describe(const Pb__KeptPort *kept, const char *node_name);
