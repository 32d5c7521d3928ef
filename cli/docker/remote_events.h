/**
 * Turns the changes to other nodes' tasks into container events: create, start, health_status, die
 * and destroy. All listeners share one watch on the managers, which lasts as long as any of them.
 * After an interruption, the listeners get the events that lead to the present state.
 */
#pragma once

#include "cli/docker/dockerd.h"
#include "proto/types.pb-c.h"

struct remote_listener {
	struct sw_list link;
	/* If not 0, the listener first hears of the running containers that have changed since. */
	int64_t since_ms;
	/* Neither callback may remove a listener. */
	void (*on_event)(struct remote_listener *l, const Pb__Event *e);
	/* Called once, after the past events. It may run inside remote_events_listen. */
	void (*on_caught_up)(struct remote_listener *l);
};

void remote_events_listen(struct dockerd *d, uint64_t own_node_id, struct remote_listener *l);
void remote_events_unlisten(struct dockerd *d, struct remote_listener *l);
