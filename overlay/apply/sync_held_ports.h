/** Finds the ports that must not be redirected: the cluster's own, and those of gate/held_ports.h. */
#pragma once

#include "overlay/gate/held_ports.h"

/** A batch's part. It owns the arrays. */
struct sync_held_ports {
	const char *path; /* where claims are saved; outlives the batch; may be NULL */
	struct ingress_port
		*inherited;         /* first batch: the ports that an earlier agent redirected */
	struct ingress_port *ports; /* all ingress ports, if `has_ports` is set */
	size_t n_inherited, n_ports;
	bool has_ports;
	bool is_complete; /* `ports` came from a manager */
	bool should_poll; /* check whether the programs with claims still listen */

	/* The results. The first `n_own` exemptions are the cluster's own ports. */
	struct host_listener *exemptions;
	size_t n_exemptions, n_own;
	bool needs_polling;
};

/** What an applier keeps between batches. */
struct sync_held_ports_state {
	struct held_ports kept;
	struct host_listener *active; /* the claims that applied at the last look */
	size_t n_active;
	bool is_loaded, has_unchecked_ports;
};

struct sync_batch;
/** Fills in the results in batch->kept. */
int sync_held_ports_run(struct sync_held_ports_state *s, struct sync_batch *batch,
			struct sw_error *err) SW_MUST_CHECK;
void sync_held_ports_fini(struct sync_held_ports *k);
void sync_held_ports_state_fini(struct sync_held_ports_state *s);
