#include "overlay/gate/held_ports.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/network/ports.h"

#include <stdio.h>

static void free_settled(struct held_ports *k)
{
	struct ordered_map_iter it = ordered_map_begin(&k->settled);

	for (ProtobufCMessage *m; (m = ordered_map_next(&it)) != NULL;)
		msg_free(m);
	ordered_map_fini(&k->settled);
}

void held_ports_fini(struct held_ports *k)
{
	free(k->ports);
	free(k->claims);
	free_settled(k);
	*k = (struct held_ports){0};
}

static Pb__PortConfig *to_message(const struct ingress_port *p)
{
	Pb__PortConfig *m = msg_new(&pb__port_config__descriptor);

	m->protocol = p->protocol;
	m->published = p->published;
	m->extra_ports = p->extra_ports;
	if (!p->binding.any_address)
		msg_set_str(&m->host_ip, addr_binding_text(&p->binding).text);
	msg_set_str(&m->interface, p->binding.interface);
	return m;
}

static struct ordered_map_key key_of(const struct ingress_port *p)
{
	sw_automsg Pb__PortConfig *m = to_message(p);

	return port_index_key(m, port_binding(m));
}

static bool is_new(const struct held_ports *k, const struct ingress_port *p)
{
	return !ordered_map_has(&k->settled, key_of(p));
}

static const struct ingress_port *find_port(const struct held_ports *k,
					    const struct host_listener *l, bool only_new)
{
	for (size_t i = 0; i < k->n_ports; i++) {
		const struct ingress_port *p = &k->ports[i];

		if (listener_is_covered(l, p->protocol, p->published, p->extra_ports,
					&p->binding) &&
		    (!only_new || is_new(k, p)))
			return p;
	}
	return NULL;
}

static bool has_listener(const struct host_listener *list, size_t n, const struct host_listener *l)
{
	for (size_t i = 0; i < n; i++)
		if (list[i].port == l->port && list[i].protocol == l->protocol &&
		    addr_binding_equal(&list[i].binding, &l->binding))
			return true;
	return false;
}

void held_ports_set(struct held_ports *k, const struct ingress_port *ports, size_t n,
		    bool is_complete)
{
	struct ordered_map settled = {0};
	size_t n_claims = 0;

	free(k->ports);
	k->ports = sw_memdup(ports, n * sizeof *ports);
	k->n_ports = n;
	if (!is_complete)
		return;
	for (size_t i = 0; i < n; i++) {
		struct ordered_map_key key = key_of(&ports[i]);

		if (ordered_map_has(&k->settled, key))
			ordered_map_set(&settled, key, ordered_map_remove(&k->settled, key));
	}
	for (size_t i = 0; i < k->n_claims; i++)
		if (find_port(k, &k->claims[i], /* only_new */ false) != NULL)
			k->claims[n_claims++] = k->claims[i];
	k->needs_saving |= n_claims < k->n_claims || ordered_map_count(&k->settled) > 0;
	k->n_claims = n_claims;
	free_settled(k);
	k->settled = settled;
}

bool held_ports_has_new(const struct held_ports *k)
{
	for (size_t i = 0; i < k->n_ports; i++)
		if (is_new(k, &k->ports[i]))
			return true;
	return false;
}

bool held_ports_may_claim(const struct held_ports *k, const struct host_listener *l)
{
	/* Connections to these addresses are never redirected. */
	if (IN6_IS_ADDR_LOOPBACK(&l->binding.address) || IN6_IS_ADDR_LINKLOCAL(&l->binding.address))
		return false;
	return find_port(k, l, /* only_new */ true) != NULL &&
	       !has_listener(k->claims, k->n_claims, l);
}

void held_ports_add_claim(struct held_ports *k, const struct host_listener *l)
{
	if (sw_streq(l->program, "dockerd") || sw_streq(l->program, "docker-proxy") ||
	    k->n_claims == HELD_PORTS_CLAIMS_MAX || has_listener(k->claims, k->n_claims, l))
		return;
	sw_grow(k->claims, k->cap_claims, k->n_claims + 1);
	k->claims[k->n_claims++] = *l;
	k->needs_saving = true;
}

void held_ports_settle(struct held_ports *k)
{
	for (size_t i = 0; i < k->n_ports; i++)
		if (k->ports[i].is_open && is_new(k, &k->ports[i])) {
			ordered_map_set(&k->settled, key_of(&k->ports[i]),
					to_message(&k->ports[i]));
			k->needs_saving = true;
		}
}

size_t held_ports_select(const struct held_ports *k, const struct host_listener *listeners,
			 size_t n, struct host_listener *ret)
{
	size_t n_selected = 0;

	for (size_t i = 0; i < k->n_claims; i++) {
		const struct ingress_port *p = find_port(k, &k->claims[i], /* only_new */ false);

		if (p == NULL || !has_listener(listeners, n, &k->claims[i]))
			continue;
		ret[n_selected] = k->claims[i];
		ret[n_selected++].service_id = p->service_id;
	}
	return n_selected;
}

/* The saved form is a ServiceView. A port with a name is that program's claim. */
size_t held_ports_pack(const struct held_ports *k, uint8_t **ret)
{
	sw_automsg Pb__ServiceView *saved = msg_new(&pb__service_view__descriptor);
	struct ordered_map_iter it = ordered_map_begin(&k->settled);

	for (const ProtobufCMessage *m; (m = ordered_map_next(&it)) != NULL;)
		msg_add(&saved->ports, &saved->n_ports, msg_clone(m));
	for (size_t i = 0; i < k->n_claims; i++) {
		const struct host_listener *l = &k->claims[i];
		Pb__PortConfig *m = to_message(&(struct ingress_port){
			.protocol = l->protocol, .published = l->port, .binding = l->binding});

		msg_set_str(&m->name, l->program);
		msg_add(&saved->ports, &saved->n_ports, m);
	}
	return msg_pack(&saved->base, ret);
}

bool held_ports_unpack(struct held_ports *k, const void *data, size_t size)
{
	sw_automsg Pb__ServiceView *saved = msg_unpack(&pb__service_view__descriptor, data, size);

	for (size_t i = 0; saved != NULL && i < saved->n_ports; i++) {
		const Pb__PortConfig *m = saved->ports[i];
		struct host_listener l = {.protocol = m->protocol, .port = (uint16_t)m->published};

		snprintf(l.program, sizeof l.program, "%s", m->name);
		if (*m->name == 0)
			msg_free(ordered_map_set(&k->settled, port_index_key(m, port_binding(m)),
						 msg_clone(&m->base)));
		else if (addr_binding_parse(m->host_ip, "", &l.binding))
			held_ports_add_claim(k, &l);
	}
	return saved != NULL;
}
