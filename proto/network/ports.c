#include "proto/network/ports.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/msg_merge.h"

#include <arpa/inet.h>

const char *port_protocol_name(Pb__Protocol protocol)
{
	static const char *const names[] = {"tcp", "udp", "sctp"};

	return (size_t)protocol < SW_COUNT(names) ? names[protocol] : "?";
}

char *kept_port_describe(const Pb__KeptPort *kept, const char *node_name)
{
	return sw_asprintf("on %s, %s listens on port %u/%s at %s, and keeps it", node_name,
			   kept->program, kept->port, port_protocol_name(kept->protocol),
			   *kept->address != 0 ? kept->address : "all addresses");
}

/* ---- comparing ---- */

/* The parts of a binding. A part that is 0 matches anything. */
#define BINDING_IPV4      0x4000000000000000U
#define BINDING_IPV6      0x8000000000000000U
#define BINDING_INTERFACE 0x3fffffff00000000U
#define BINDING_ADDRESS   0x00000000ffffffffU

uint64_t port_binding(const Pb__PortConfig *p)
{
	uint64_t interface = sw_is_empty(p->interface)
				     ? 0
				     : (sw_hash_str(p->interface) % (BINDING_INTERFACE >> 32) + 1)
					       << 32;
	struct in6_addr ipv6;
	struct in_addr ipv4;

	if (sw_is_empty(p->host_ip))
		return interface;
	if (inet_pton(AF_INET, p->host_ip, &ipv4) == 1)
		return interface | BINDING_IPV4 | ipv4.s_addr;
	if (inet_pton(AF_INET6, p->host_ip, &ipv6) != 1 || IN6_IS_ADDR_UNSPECIFIED(&ipv6))
		return interface | BINDING_IPV6;
	if (IN6_IS_ADDR_V4MAPPED(&ipv6)) {
		memcpy(&ipv4, &ipv6.s6_addr[sizeof ipv6 - sizeof ipv4], sizeof ipv4);
		return interface | BINDING_IPV4 | ipv4.s_addr;
	}
	return interface | BINDING_IPV6 | (sw_hash(&ipv6, sizeof ipv6) % BINDING_ADDRESS + 1);
}

bool port_bindings_overlap(uint64_t a, uint64_t b)
{
	static const uint64_t parts[] = {BINDING_IPV4 | BINDING_IPV6, BINDING_INTERFACE,
					 BINDING_ADDRESS};

	for (size_t i = 0; i < SW_COUNT(parts); i++)
		if ((a & parts[i]) != 0 && (b & parts[i]) != 0 && ((a ^ b) & parts[i]) != 0)
			return false;
	return true;
}

uint32_t port_first_shared(const Pb__PortConfig *a, const Pb__PortConfig *b)
{
	if (a->protocol != b->protocol || a->published > port_last(b) ||
	    b->published > port_last(a))
		return 0;
	return a->published > b->published ? a->published : b->published;
}

uint32_t port_first_conflict(const Pb__PortConfig *a, const Pb__PortConfig *b)
{
	uint32_t port = port_first_shared(a, b);

	return port != 0 && port_bindings_overlap(port_binding(a), port_binding(b)) ? port : 0;
}

bool port_same_mapping(const Pb__PortConfig *a, const Pb__PortConfig *b)
{
	return a->protocol == b->protocol && a->published == b->published &&
	       a->extra_ports == b->extra_ports && a->target == b->target &&
	       port_last_target(a) == port_last_target(b);
}

/* ---- ranges ---- */

static bool extend_range(Pb__PortConfig *range, const Pb__PortConfig *next)
{
	bool single_target = next->target == range->target;

	if (range->published == 0 || next->published != port_last(range) + 1 ||
	    (!single_target && next->target != port_last_target(range) + 1) ||
	    (range->extra_ports > 0 && (bool)range->single_target != single_target) ||
	    (next->extra_ports > 0 && (bool)next->single_target != single_target) ||
	    next->protocol != range->protocol || next->mode != range->mode ||
	    next->lane != range->lane || !sw_streq(next->name, range->name) ||
	    !sw_streq(next->host_ip, range->host_ip) ||
	    !sw_streq(next->interface, range->interface))
		return false;
	range->extra_ports += next->extra_ports + 1;
	range->single_target = single_target;
	return true;
}

size_t ports_next_range(Pb__PortConfig *const *ports, size_t n, Pb__PortConfig *ret)
{
	size_t n_covered = 1;

	*ret = *ports[0];
	while (n_covered < n && extend_range(ret, ports[n_covered]))
		n_covered++;
	if (ret->extra_ports + 1 >= PORT_RANGE_MIN)
		return n_covered;
	*ret = *ports[0];
	return 1;
}

static size_t count_ports(Pb__PortConfig *const *ports, size_t n)
{
	size_t count = n;

	for (size_t i = 0; i < n; i++)
		count += ports[i]->extra_ports;
	return count;
}

bool ports_have_range(Pb__PortConfig *const *ports, size_t n)
{
	return count_ports(ports, n) > n;
}

struct port_list {
	Pb__PortConfig **items;
	size_t n, cap;
};

static void port_list_fini(struct port_list *list)
{
	for (size_t i = 0; i < list->n; i++)
		msg_free(&list->items[i]->base);
	free(list->items);
}

static void port_list_add(struct port_list *list, const Pb__PortConfig *p)
{
	sw_grow(list->items, list->cap, list->n + 1);
	list->items[list->n++] = msg_clone_of(Pb__PortConfig, p);
}

static struct port_list expanded_copy(Pb__PortConfig *const *ports, size_t n)
{
	struct port_list list = {0};

	for (size_t i = 0; i < n; i++) {
		Pb__PortConfig one = *ports[i];

		one.extra_ports = 0;
		one.single_target = false;
		for (uint32_t k = 0; k <= ports[i]->extra_ports; k++) {
			port_list_add(&list, &one);
			one.published++;
			one.target += !ports[i]->single_target;
		}
	}
	return list;
}

static void replace_list(Pb__PortConfig ***ports, size_t *n, struct port_list owned_list)
{
	port_list_fini(&(struct port_list){.items = *ports, .n = *n});
	*ports = owned_list.items;
	*n = owned_list.n;
}

void ports_expand(Pb__PortConfig ***ports, size_t *n)
{
	if (ports_have_range(*ports, *n))
		replace_list(ports, n, expanded_copy(*ports, *n));
}

static enum msg_visit_result expand_on_visit(void *arg, const ProtobufCMessage *m,
					     const char *field)
{
	const ProtobufCMessageDescriptor *d = m->descriptor;

	(void)arg;
	if (d == &pb__port_config__descriptor || d == &pb__task_spec__descriptor ||
	    d == &pb__task__descriptor)
		return MSG_SKIP;
	for (unsigned i = 0; field == NULL && i < d->n_fields; i++)
		if (d->fields[i].descriptor == &pb__port_config__descriptor &&
		    d->fields[i].label == PROTOBUF_C_LABEL_REPEATED)
			ports_expand((void *)((char *)m + d->fields[i].offset),
				     (void *)((char *)m + d->fields[i].quantifier_offset));
	return MSG_CONTINUE;
}

void ports_expand_all(ProtobufCMessage *m)
{
	(void)msg_find(m, expand_on_visit, NULL);
}

void ports_compact(Pb__PortConfig ***ports, size_t *n)
{
	struct port_list list;
	size_t n_fixed = 0;

	/*
	 * Task.host_ports refers to entries by position, which must be the same for readers that
	 * get one entry per port. So no range may precede a port that is chosen for each task.
	 */
	for (size_t i = 0; i < *n; i++)
		if ((*ports)[i]->published == 0 &&
		    (*ports)[i]->mode == PB__PUBLISH_MODE__PUBLISH_HOST)
			n_fixed = i + 1;
	list = expanded_copy(*ports, n_fixed);
	for (size_t i = n_fixed; i < *n;) {
		Pb__PortConfig range;

		i += ports_next_range(*ports + i, *n - i, &range);
		port_list_add(&list, &range);
	}
	replace_list(ports, n, list);
}

static bool same_entries(Pb__PortConfig *const *a, size_t n_a, Pb__PortConfig *const *b, size_t n_b)
{
	return msg_lists_equal_unordered((ProtobufCMessage *const *)a, n_a,
					 (ProtobufCMessage *const *)b, n_b);
}

bool ports_equivalent(Pb__PortConfig *const *a, size_t n_a, Pb__PortConfig *const *b, size_t n_b)
{
	if (count_ports(a, n_a) != count_ports(b, n_b))
		return false;
	if (same_entries(a, n_a, b, n_b))
		return true;
	sw_auto(port_list) struct port_list x = expanded_copy(a, n_a), y = expanded_copy(b, n_b);

	return same_entries(x.items, x.n, y.items, y.n);
}

/* ---- indexes ---- */

/* Single ports are found by number. Ranges, which are few, are kept apart and scanned. */
static uint64_t position_of(bool is_range, uint64_t protocol, uint64_t first, uint64_t last)
{
	return (uint64_t)is_range << 48 | (protocol & 0xffff) << 32 | (first & 0xffff) << 16 |
	       (last & 0xffff);
}

struct ordered_map_key port_index_key(const Pb__PortConfig *p, uint64_t tag)
{
	return ordered_map_pair_key(
		position_of(p->extra_ports > 0, p->protocol, p->published, port_last(p)), tag);
}

struct port_search port_search_begin(const struct ordered_map *index, const Pb__PortConfig *p)
{
	uint64_t start = position_of(false, p->protocol, p->published, 0);

	return (struct port_search){.it = ordered_map_seek(index, ordered_map_id_key(start)),
				    .protocol = p->protocol,
				    .first = p->published,
				    .last = port_last(p)};
}

void *port_search_next(struct port_search *s)
{
	for (;;) {
		void *value = ordered_map_next(&s->it);
		uint64_t position = s->it.key.first;
		uint32_t first = position >> 16 & 0xffff, last = position & 0xffff;

		if (value == NULL ||
		    position > position_of(s->in_ranges, s->protocol, s->last, UINT16_MAX)) {
			if (s->in_ranges)
				return NULL;
			s->in_ranges = true;
			s->it = ordered_map_seek(s->it.map, ordered_map_id_key(position_of(
								    true, s->protocol, 0, 0)));
		} else if (last >= s->first) {
			s->shared = first > s->first ? first : s->first;
			return value;
		}
	}
}

uint32_t ports_find_busy(const struct sw_error *err)
{
	const char *phrase = err->code == SW_EEXIST ? strstr(err->msg, BUSY_PORT_PREFIX) : NULL;

	return phrase != NULL ? (uint32_t)strtoul(phrase + strlen(BUSY_PORT_PREFIX), NULL, 10) : 0;
}
