/** The event loop's side of the ports that the host's programs keep (gate/held_ports.h). */
#pragma once

#include "overlay/apply/sync.h"
#include "overlay/net.h"

struct net_held_ports {
	char *path;
	struct ingress_port *inherited; /* until the first batch takes them */
	size_t n_inherited;
	uint64_t sent_generation; /* the gate's layout generation that the applier knows */
	bool sent_complete;       /* that layout came from a manager */
	bool needs_polling, is_poll_due;
	Pb__NodeDescription *report; /* only `kept_ports` is set; NULL until there are any */
};

void net_held_ports_init(struct net_held_ports *k, const struct net_options *options);
void net_held_ports_fini(struct net_held_ports *k);
void net_held_ports_on_tick(struct host_networking *net);
void batch_add_held_ports(struct host_networking *net, struct sync_batch *batch);
void net_held_ports_record_result(struct host_networking *net, const struct sync_batch *batch);
