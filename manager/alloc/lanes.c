/*
 * Between nodes, a connection no longer carries the address that its client used. Ingress ports
 * that share a number but lead to different places are called rivals, and are told apart by their
 * lanes (docs/protocols/ingress.md). A port on all addresses has no rivals, and uses lane 0.
 */
#include "manager/alloc/internal.h"

#include "base/mem.h"
#include "proto/network/ports.h"

struct rivals {
	size_t n;
	bool uses_lane[PORT_LANES];
};

static bool may_have_rivals(const Pb__PortConfig *p)
{
	return p->mode == PB__PUBLISH_MODE__PUBLISH_INGRESS && port_binding(p) != 0;
}

static bool shares_number(const Pb__PortConfig *other, const Pb__PortConfig *p)
{
	return port_first_shared(other, p) != 0 && may_have_rivals(other);
}

static void rivals_add_service(struct rivals *r, const Pb__Service *s, const Pb__PortConfig *p)
{
	if (s == NULL || s->removing)
		return;
	for (size_t i = 0; i < s->spec->n_ports; i++)
		r->n += shares_number(s->spec->ports[i], p);
	for (size_t i = 0; i < s->n_ports; i++)
		if (shares_number(s->ports[i], p) && service_still_requests_port(s, s->ports[i])) {
			r->uses_lane[s->ports[i]->lane % PORT_LANES] = true;
			r->n += i < s->spec->n_ports && s->spec->ports[i]->published == 0;
		}
}

/* Finds the rivals of ports[index] among the entries before it, and in other services. */
static struct rivals find_rivals(const struct allocator *a, const struct store_tx *tx,
				 uint64_t service_id, Pb__PortConfig *const *ports, size_t index)
{
	const Pb__PortConfig *p = ports[index];
	struct port_search search = port_search_begin(&a->port_owners, p);
	sw_auto(ordered_map) struct ordered_map ids = {0};
	const struct store_object *object;
	struct store_iter changes = {0};
	struct rivals r = {0};
	uint64_t id;

	for (size_t i = 0; i < index; i++)
		if (shares_number(ports[i], p) && !port_same_mapping(ports[i], p)) {
			r.uses_lane[ports[i]->lane % PORT_LANES] = true;
			r.n++;
		}
	while (port_search_next(&search) != NULL)
		ordered_map_set(&ids, ordered_map_id_key(search.it.key.second), &ids);
	while (store_tx_next_changed_object(tx, PB__KIND__KIND_SERVICE, &changes, &id, &object))
		ordered_map_set(&ids, ordered_map_id_key(id), &ids);
	for (struct ordered_map_iter it = ordered_map_begin(&ids); ordered_map_next(&it) != NULL;)
		if (it.key.first != service_id)
			rivals_add_service(
				&r, store_tx_get(tx, PB__KIND__KIND_SERVICE, it.key.first), p);
	return r;
}

static uint32_t previous_lane(const Pb__Service *s, const Pb__PortConfig *p)
{
	for (size_t i = 0; i < s->n_ports; i++)
		if (port_first_conflict(s->ports[i], p) != 0)
			return s->ports[i]->lane % PORT_LANES;
	return 0;
}

void allocate_lanes(const struct allocator *a, const struct store_tx *tx, const Pb__Service *s,
		    Pb__PortConfig **ports, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (!may_have_rivals(ports[i]))
			continue;
		struct rivals r = find_rivals(a, tx, s->id, ports, i);

		ports[i]->lane = previous_lane(s, ports[i]);
		for (uint32_t lane = 0; lane < PORT_LANE_HTTP && r.uses_lane[ports[i]->lane];
		     lane++)
			ports[i]->lane = lane;
	}
}

int allocator_check_lanes(const struct allocator *a, const struct store_tx *tx, uint64_t service_id,
			  Pb__PortConfig *const *ports, size_t n, struct sw_error *err)
{
	for (size_t i = 0; i < n; i++) {
		size_t n_rivals =
			may_have_rivals(ports[i]) ? find_rivals(a, tx, service_id, ports, i).n : 0;

		if (n_rivals >= PORT_LANE_HTTP)
			return sw_fail(err, SW_EPRECOND,
				       "port %u is published on more than %d addresses",
				       ports[i]->published, PORT_LANE_HTTP);
	}
	return 0;
}
