/**
 * Decides which of the host's listeners keep their addresses although a service publishes the port.
 * Whoever came first wins. This module does no I/O.
 *
 * An ingress port is "new" until this node first redirects it, and "settled" from then on. A
 * program that listens on a new port gets a "claim", which lasts as long as the port is published.
 * The claim applies whenever something listens at that address, so the program may restart, and the
 * service gets the address while the program is gone. Listening on a settled port gains nothing.
 */
#pragma once

#include "base/ordered_map.h"
#include "overlay/gate/gate.h"
#include "overlay/model/listener.h"

enum { HELD_PORTS_CLAIMS_MAX = 256 };

struct held_ports {
	struct ingress_port *ports; /* open and closed */
	struct host_listener *claims;
	size_t n_ports, n_claims, cap_claims;
	struct ordered_map settled; /* a port index, tagged by port_binding -> Pb__PortConfig */
	bool needs_saving;
};

void held_ports_fini(struct held_ports *k);

/** Replaces the published ports. If the list `is_complete`, all other ports are forgotten. */
void held_ports_set(struct held_ports *k, const struct ingress_port *ports, size_t n,
		    bool is_complete);
bool held_ports_has_new(const struct held_ports *k);
/** Whether the listener is on a new port, and has no claim yet. */
bool held_ports_may_claim(const struct held_ports *k, const struct host_listener *l);
/** Records a claim, unless the program is Docker, whose ports are there to be taken over. */
void held_ports_add_claim(struct held_ports *k, const struct host_listener *l);
/** Settles the open ports. Call this after adding their claims. */
void held_ports_settle(struct held_ports *k);
/** Copies the claims that apply now to `ret`, which has room for all claims. Returns how many. */
size_t held_ports_select(const struct held_ports *k, const struct host_listener *listeners,
			 size_t n, struct host_listener *ret);

/** Serializes the claims and the settled ports. The caller frees *ret. */
size_t held_ports_pack(const struct held_ports *k, uint8_t **ret);
/** Adds what held_ports_pack wrote. Returns false if the data is damaged. */
bool held_ports_unpack(struct held_ports *k, const void *data, size_t size);
