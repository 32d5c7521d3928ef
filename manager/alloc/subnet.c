/* Chooses and checks the subnets of networks, and tracks which of their addresses are in use. */
#include "manager/alloc/internal.h"

#include "base/cidr.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/cluster.h"
#include "proto/route/proxy_source.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

bool network_uses_subnet(const Pb__NetworkSpec *spec)
{
	return sw_is_empty(spec->driver) || sw_streq(spec->driver, "overlay") ||
	       sw_streq(spec->driver, "bridge");
}

/*
 * Gets the network's assigned subnet, or else the one that its spec requests. Returns false if
 * there is neither.
 */
static bool get_subnet(const Pb__Network *n, uint32_t *ret_subnet, unsigned *ret_prefix_len)
{
	if (n->prefix_len == 0)
		return n->spec->n_ipam > 0 && !sw_is_empty(n->spec->ipam[0]->subnet) &&
		       cidr_parse(n->spec->ipam[0]->subnet, ret_subnet, ret_prefix_len, NULL) == 0;
	*ret_subnet = n->subnet;
	*ret_prefix_len = n->prefix_len;
	return true;
}

const Pb__Network *subnet_find_overlapping_network(const struct allocator *a, uint32_t subnet,
						   unsigned prefix_len)
{
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(a->store, PB__KIND__KIND_NETWORK, &it)) != NULL;) {
		const Pb__Network *n = (const Pb__Network *)object;
		uint32_t other_subnet;
		unsigned other_prefix_len;

		if (get_subnet(n, &other_subnet, &other_prefix_len) &&
		    cidr_overlaps(subnet, prefix_len, other_subnet, other_prefix_len))
			return n;
	}
	return NULL;
}

static bool overlaps_subnet_assigned_in_tx(const struct store_tx *tx, uint32_t subnet,
					   unsigned prefix_len)
{
	struct store_iter it = {0};
	const struct store_object *object;
	uint64_t id;

	while (store_tx_next_changed_object(tx, PB__KIND__KIND_NETWORK, &it, &id, &object)) {
		const Pb__Network *n = (const Pb__Network *)object;

		if (n != NULL && n->prefix_len != 0 &&
		    cidr_overlaps(subnet, prefix_len, n->subnet, n->prefix_len))
			return true;
	}
	return false;
}

/* ---- the nodes' routes ---- */

/*
 * A node reports its own address as a /32 route. Hosts in a cloud often reach their neighbors by
 * the default route, so new subnets keep out of the /16 around that address while there is room.
 */
enum { HOST_PREFIX_LEN = 32, NEIGHBORHOOD_PREFIX_LEN = 16 };

static bool parse_route(const char *text, uint32_t *ret_address, unsigned *ret_prefix_len)
{
	sw_autofree char *host = sw_strndup(text, strcspn(text, "/"));
	struct in_addr ip;

	if (!sw_ends_with(text, "/32") || inet_pton(AF_INET, host, &ip) != 1)
		return cidr_parse(text, ret_address, ret_prefix_len, NULL) == 0;
	*ret_address = ntohl(ip.s_addr);
	*ret_prefix_len = HOST_PREFIX_LEN;
	return true;
}

/* The keys of the nodes' own addresses sort after those of all other routes. */
static uint64_t route_key(uint32_t address, unsigned prefix_len)
{
	return (uint64_t)(prefix_len == HOST_PREFIX_LEN) << 40 | (uint64_t)address << 8 |
	       prefix_len;
}

/* Whether a node's own address shares its first `prefix_len` bits with `address`. */
static bool is_near_node(const struct allocator *a, uint32_t address, unsigned prefix_len)
{
	uint32_t mask = cidr_mask(prefix_len);
	struct ordered_map_iter it = ordered_map_seek(
		&a->routes, ordered_map_id_key(route_key(address & mask, HOST_PREFIX_LEN)));

	return ordered_map_next(&it) != NULL &&
	       it.key.first <= route_key(address | ~mask, HOST_PREFIX_LEN);
}

void allocator_track_node_routes(struct allocator *a, const Pb__Node *node, bool present)
{
	uint32_t address;
	unsigned prefix_len;

	for (size_t i = 0;
	     node != NULL && node->description != NULL && i < node->description->n_routes; i++) {
		if (!parse_route(node->description->routes[i], &address, &prefix_len))
			continue;
		struct ordered_map_key key = {route_key(address, prefix_len), node->id};

		if (present)
			ordered_map_set(&a->routes, key, a /* any non-NULL value */);
		else
			ordered_map_remove(&a->routes, key);
	}
}

const Pb__Node *subnet_find_node_with_overlapping_route(const struct allocator *a, uint32_t subnet,
							unsigned prefix_len,
							uint32_t *ret_route_subnet,
							unsigned *ret_route_prefix_len)
{
	struct ordered_map_iter it = ordered_map_begin(&a->routes);
	const Pb__Node *node = NULL;

	while (ordered_map_next(&it) != NULL && it.key.first < route_key(0, HOST_PREFIX_LEN)) {
		uint32_t route_subnet = (uint32_t)(it.key.first >> 8);
		unsigned route_prefix_len = (unsigned)(it.key.first & 0xff);

		if (cidr_overlaps(subnet, prefix_len, route_subnet, route_prefix_len) &&
		    (node == NULL || route_prefix_len < *ret_route_prefix_len)) {
			*ret_route_subnet = route_subnet;
			*ret_route_prefix_len = route_prefix_len;
			node = store_node(a->store, it.key.second); /* the widest route wins */
		}
		/* Many nodes may share this route, so skip ahead to the next distinct route. */
		it = ordered_map_seek(&a->routes, ordered_map_id_key(it.key.first + 1));
	}
	return node;
}

/* The set of the addresses at which a network begins. It rules out most candidates at little cost. */
static struct ordered_map list_first_addresses(const struct allocator *a, const struct store_tx *tx)
{
	struct store_iter stored = {0}, changed = {0};
	struct ordered_map addresses = {0};
	const struct store_object *object;
	uint64_t id;

	while ((object = store_next(a->store, PB__KIND__KIND_NETWORK, &stored)) != NULL ||
	       store_tx_next_changed_object(tx, PB__KIND__KIND_NETWORK, &changed, &id, &object)) {
		const Pb__Network *n = (const Pb__Network *)object;

		if (n != NULL && n->prefix_len != 0)
			ordered_map_set(&addresses, ordered_map_id_key(n->subnet), (void *)n);
	}
	return addresses;
}

/*
 * Walks the cluster's address pools and skips subnets that are in use. This is fast enough for a
 * few thousand networks. The block of size `margin_prefix_len` around each node is skipped too.
 * With a margin, so is the HTTP proxy's range.
 */
static int find_free_subnet(const struct allocator *a, const struct store_tx *tx,
			    unsigned margin_prefix_len, uint32_t *ret_subnet,
			    unsigned *ret_prefix_len, struct sw_error *err)
{
	sw_auto(ordered_map) struct ordered_map taken = list_first_addresses(a, tx);
	const Pb__Cluster *c = store_cluster(a->store);
	/* Despite its name, which comes from Docker, subnet_size is a prefix length. */
	unsigned subnet_prefix_len =
		c != NULL && c->subnet_size != 0 ? c->subnet_size : CLUSTER_DEFAULT_SUBNET_SIZE;
	bool spares_proxy = margin_prefix_len < HOST_PREFIX_LEN;

	if (margin_prefix_len > subnet_prefix_len)
		margin_prefix_len = subnet_prefix_len;
	for (size_t i = 0; c != NULL && i < c->n_address_pools; i++) {
		uint32_t pool_start, addresses_per_subnet = 1U << (32 - subnet_prefix_len),
				     route_subnet;
		unsigned pool_prefix_len, route_prefix_len;

		if (cidr_parse(c->address_pools[i], &pool_start, &pool_prefix_len, NULL) != 0)
			continue;
		for (uint64_t candidate = pool_start;
		     candidate < (uint64_t)pool_start + (1ULL << (32 - pool_prefix_len));
		     candidate += addresses_per_subnet) {
			if (ordered_map_has(&taken, ordered_map_id_key(candidate)) ||
			    (spares_proxy &&
			     proxy_source_overlaps((uint32_t)candidate, subnet_prefix_len)) ||
			    is_near_node(a, (uint32_t)candidate, margin_prefix_len) ||
			    subnet_find_overlapping_network(a, (uint32_t)candidate,
							    subnet_prefix_len) != NULL ||
			    subnet_find_node_with_overlapping_route(
				    a, (uint32_t)candidate, subnet_prefix_len, &route_subnet,
				    &route_prefix_len) != NULL ||
			    overlaps_subnet_assigned_in_tx(tx, (uint32_t)candidate,
							   subnet_prefix_len))
				continue;
			*ret_subnet = (uint32_t)candidate;
			*ret_prefix_len = subnet_prefix_len;
			return 0;
		}
	}
	return sw_fail(err, SW_EFULL, "no free /%u subnet is left in the cluster's address pools",
		       subnet_prefix_len);
}

int subnet_choose(const struct allocator *a, const struct store_tx *tx, uint32_t *ret_subnet,
		  unsigned *ret_prefix_len, struct sw_error *err)
{
	if (find_free_subnet(a, tx, NEIGHBORHOOD_PREFIX_LEN, ret_subnet, ret_prefix_len, NULL) == 0)
		return 0;
	return find_free_subnet(a, tx, HOST_PREFIX_LEN, ret_subnet, ret_prefix_len, err);
}

/*
 * Searches the networks that `tx` creates or changes, except the one called `excluded_name`.
 * Returns the name of a network that overlaps the subnet, or NULL.
 */
static const char *find_overlapping_new_network(const struct store_tx *tx,
						const char *excluded_name, uint32_t subnet,
						unsigned prefix_len)
{
	struct store_iter it = {0};
	const struct store_object *object;
	uint64_t id;

	while (store_tx_next_changed_object(tx, PB__KIND__KIND_NETWORK, &it, &id, &object)) {
		const Pb__Network *n = (const Pb__Network *)object;
		uint32_t other_subnet;
		unsigned other_prefix_len;

		for (size_t i = 0; n != NULL && i < n->spec->n_ipam; i++)
			if (!sw_streq(n->spec->name, excluded_name) &&
			    cidr_parse(n->spec->ipam[i]->subnet, &other_subnet, &other_prefix_len,
				       NULL) == 0 &&
			    cidr_overlaps(subnet, prefix_len, other_subnet, other_prefix_len))
				return n->spec->name;
	}
	return NULL;
}

static int check_subnet(const struct allocator *a, const struct store_tx *tx, const char *name,
			const char *cidr, struct sw_error *err)
{
	const Pb__Network *other;
	const Pb__Node *node;
	const char *other_name;
	uint32_t subnet, route_subnet;
	unsigned prefix_len, route_prefix_len;
	int rc = cidr_parse(cidr, &subnet, &prefix_len, err);

	if (rc != 0) {
		sw_wrap(err, "network %s", name);
		return rc;
	}
	other = subnet_find_overlapping_network(a, subnet, prefix_len);
	if (other != NULL && !sw_streq(other->spec->name, name))
		return sw_fail(err, SW_EPRECOND,
			       "network %s: subnet %s overlaps that of network %s", name, cidr,
			       other->spec->name);
	other_name = find_overlapping_new_network(tx, name, subnet, prefix_len);
	if (other_name != NULL)
		return sw_fail(err, SW_EPRECOND,
			       "network %s: subnet %s overlaps that of network %s", name, cidr,
			       other_name);
	node = subnet_find_node_with_overlapping_route(a, subnet, prefix_len, &route_subnet,
						       &route_prefix_len);
	if (node != NULL)
		return sw_fail(err, SW_EPRECOND,
			       "network %s: subnet %s overlaps the route to %s/%u on node %s: "
			       "choose another subnet",
			       name, cidr, allocator_format_ip(route_subnet).text, route_prefix_len,
			       node->description->hostname);
	return 0;
}

/* Checks that the gateway lies within the subnet. The subnet must already have been checked. */
static int check_gateway(const char *name, const Pb__IpamConfig *ipam, struct sw_error *err)
{
	uint32_t subnet, broadcast;
	struct in_addr gateway;
	unsigned prefix_len;

	if (sw_is_empty(ipam->gateway))
		return 0;
	if (sw_is_empty(ipam->subnet) || cidr_parse(ipam->subnet, &subnet, &prefix_len, NULL) != 0)
		return sw_fail(err, SW_EINVAL,
			       "network %s: gateway %s was specified without a subnet", name,
			       ipam->gateway);
	broadcast = subnet | ~cidr_mask(prefix_len);
	if (inet_pton(AF_INET, ipam->gateway, &gateway) != 1 || ntohl(gateway.s_addr) <= subnet ||
	    ntohl(gateway.s_addr) >= broadcast)
		return sw_fail(err, SW_EINVAL,
			       "network %s: gateway %s is not a host address in subnet %s", name,
			       ipam->gateway, ipam->subnet);
	return 0;
}

int allocator_check_network(const struct allocator *a, const struct store_tx *tx,
			    const Pb__NetworkSpec *spec, struct sw_error *err)
{
	const Pb__IpamConfig *ipam = spec->n_ipam > 0 ? spec->ipam[0] : NULL;
	int rc = 0;

	if (!network_uses_subnet(spec))
		return sw_fail(err, SW_EUNSUPP,
			       "network %s uses the driver \"%.60s\": only overlay and bridge are "
			       "supported",
			       spec->name, spec->driver);
	if (spec->n_ipam > 1)
		return sw_fail(err, SW_EUNSUPP, "network %s has %zu subnets: only one is supported",
			       spec->name, spec->n_ipam);
	if (ipam != NULL && !sw_is_empty(ipam->subnet))
		rc = check_subnet(a, tx, spec->name, ipam->subnet, err);
	return rc == 0 && ipam != NULL ? check_gateway(spec->name, ipam, err) : rc;
}

/* ---- the addresses within one network ---- */

struct address_map *address_map_get(const struct allocator *a, uint64_t network_id)
{
	return ordered_map_get(&a->address_maps, ordered_map_id_key(network_id));
}

void address_map_set_used(struct address_map *map, uint32_t address, bool used)
{
	uint32_t i = address - map->subnet;

	if (i >= map->size)
		return;
	if (used)
		map->used[i / 64] |= 1ULL << (i % 64);
	else
		map->used[i / 64] &= ~(1ULL << (i % 64));
}

void address_map_advance_past(struct address_map *map, uint32_t address)
{
	uint32_t i = address - map->subnet;

	if (i >= map->size || (map->claimed[i / 64] >> (i % 64) & 1) != 0)
		return;
	/* The search wraps around, so an address counts as ahead if it is within half a lap. */
	if ((i - map->next_offset) % map->size < map->size / 2)
		map->next_offset = i + 1;
}

struct address_map *address_map_add(struct allocator *a, uint64_t network_id, uint32_t subnet,
				    unsigned prefix_len, uint32_t gateway)
{
	struct address_map *map = sw_new(struct address_map);

	map->network_id = network_id;
	map->subnet = subnet;
	map->size = 1U << (32 - prefix_len);
	map->used = sw_new_n(uint64_t, (map->size + 63) / 64);
	map->claimed = sw_new_n(uint64_t, (map->size + 63) / 64);
	map->next_offset = (gateway - subnet + 1) % map->size;
	address_map_set_used(map, subnet, true);
	address_map_set_used(map, subnet + map->size - 1, true);
	address_map_set_used(map, gateway, true);
	ordered_map_set(&a->address_maps, ordered_map_id_key(network_id), map);
	return map;
}

struct address_map *address_map_get_or_add(struct allocator *a, uint64_t network_id)
{
	struct address_map *map = address_map_get(a, network_id);
	const Pb__Network *n = map == NULL ? store_network(a->store, network_id) : NULL;

	if (n == NULL || n->prefix_len == 0)
		return map;
	map = address_map_add(a, network_id, n->subnet, n->prefix_len, n->gateway);
	address_map_set_range(map, n->spec);
	return map;
}

void address_map_set_range(struct address_map *map, const Pb__NetworkSpec *spec)
{
	unsigned prefix_len;
	uint32_t range;

	map->has_vips_on_top = spec->n_ipam > 0 && *spec->ipam[0]->subnet != 0;
	if (spec->n_ipam == 0 ||
	    cidr_parse(spec->ipam[0]->ip_range, &range, &prefix_len, NULL) != 0 ||
	    range - map->subnet >= map->size)
		return;
	map->range_subnet = range;
	map->range_mask = cidr_mask(prefix_len);
}

void address_map_remove(struct allocator *a, uint64_t network_id)
{
	struct address_map *map =
		ordered_map_remove(&a->address_maps, ordered_map_id_key(network_id));

	if (map == NULL)
		return;
	free(map->used);
	free(map->claimed);
	free(map);
}

bool address_map_allocate_specific(struct address_map *map, uint32_t address)
{
	uint32_t i = address - map->subnet;

	if (i >= map->size || (map->used[i / 64] >> (i % 64) & 1) != 0)
		return false;
	address_map_set_used(map, address, true);
	return true;
}

/*
 * An address is claimed if a service asks for it explicitly. address_map_allocate_any skips claimed
 * addresses.
 */
void address_map_set_claimed(struct address_map *map, uint32_t address, bool claimed)
{
	uint32_t i = address - map->subnet;

	if (i >= map->size)
		return;
	if (claimed)
		map->claimed[i / 64] |= 1ULL << (i % 64);
	else
		map->claimed[i / 64] &= ~(1ULL << (i % 64));
}

uint32_t address_map_allocate_any(struct address_map *map)
{
	for (uint32_t distance = 0; distance < map->size; distance++) {
		uint32_t i = (map->next_offset + distance) % map->size;
		uint64_t taken = map->used[i / 64] | map->claimed[i / 64];

		if (taken == UINT64_MAX) {
			distance += 63 - i % 64; /* skips the rest of this word */
			continue;
		}
		if ((taken >> (i % 64) & 1) == 0 &&
		    ((map->subnet + i) & map->range_mask) == map->range_subnet) {
			address_map_set_used(map, map->subnet + i, true);
			map->next_offset = i + 1;
			return map->subnet + i;
		}
	}
	return 0;
}

/* Takes the highest free address whose distance from the top is at least `from`, and below `to`. */
static uint32_t allocate_from_top(struct address_map *map, uint32_t from, uint32_t to)
{
	for (uint32_t depth = from; depth < to; depth++) {
		uint32_t i = map->size - 1 - depth;
		uint64_t taken = map->used[i / 64] | map->claimed[i / 64];

		if (taken == UINT64_MAX) {
			depth += i % 64; /* skips the rest of this word */
			continue;
		}
		if ((taken >> (i % 64) & 1) == 0 &&
		    ((map->subnet + i) & map->range_mask) == map->range_subnet) {
			address_map_set_used(map, map->subnet + i, true);
			map->vip_depth = depth + 1;
			return map->subnet + i;
		}
	}
	return 0;
}

/*
 * Users ask for low addresses, so virtual IPs rotate through the upper half of the subnet, and go
 * below it only if it is full.
 */
uint32_t address_map_allocate_vip(struct address_map *map)
{
	if (!map->has_vips_on_top)
		return address_map_allocate_any(map);
	return allocate_from_top(map, map->vip_depth, map->size / 2)
		       ?: allocate_from_top(map, 0, map->size);
}

void address_map_advance_past_vip(struct address_map *map, uint32_t address)
{
	uint32_t depth = map->subnet + map->size - 1 - address;

	if (!map->has_vips_on_top)
		address_map_advance_past(map, address);
	else if (depth < map->size / 2 && depth >= map->vip_depth)
		map->vip_depth = depth + 1;
}

struct allocator_ip_text allocator_format_ip(uint32_t address)
{
	struct allocator_ip_text result;

	snprintf(result.text, sizeof result.text, "%u.%u.%u.%u", address >> 24, address >> 16 & 255,
		 address >> 8 & 255, address & 255);
	return result;
}
