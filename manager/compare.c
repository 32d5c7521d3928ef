/*
 * Compares the managers' states. Each manager sends a digest of its state when it forwards agents'
 * heartbeats to the leader. The leader compares that digest with the one that it computed at the
 * same Raft index. If the digests differ, one of the two managers has applied the log incorrectly,
 * and the leader records an event to alert the operators.
 */
#include "manager/internal.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/log.h"
#include "base/trouble.h"
#include "manager/store/events.h"

#include <inttypes.h>
#include <stdio.h>

#define DIVERGED "has found a manager whose state differs from its own"

static void divergence_on_recorded(void *arg, int rc, const struct sw_error *err)
{
	(void)arg;
	if (rc != 0)
		sw_warn("can't record the divergence event", SW_ERR(err));
}

static void report_divergence(struct manager *m, uint64_t node_id, uint64_t index)
{
	const struct store_object *n = store_get(m->store, PB__KIND__KIND_NODE, node_id);
	struct store_tx *tx = store_tx_new(m->store, sw_wall_ms());
	char reason[160];

	snprintf(reason, sizeof reason,
		 "the node's state differs from the leader's at entry %" PRIu64
		 ": demote the node, then promote it again",
		 index);
	sw_err("a manager's state differs from the leader's", SW_ID("node", node_id),
	       SW_INT("entry", index));
	sw_trouble_set(DIVERGED, "\"swarmctl events --since 24h\" names it: demote that node, then "
				 "promote it again");
	events_add(tx, &m->rand,
		   &(struct event){"node", "diverged", node_id,
				   n != NULL ? store_object_name(PB__KIND__KIND_NODE, n) : "",
				   reason});
	manager_propose(m, tx, divergence_on_recorded, m);
	store_tx_free(tx);
}

void compare_state_digest(struct manager *m, uint64_t node_id, const Pb__StatusBatch *batch)
{
	/* If the states agree, the other manager no longer counts as diverged. */
	if (batch->index == store_applied_index(m->store) &&
	    batch->digest == store_digest(m->store))
		ordered_map_remove(&m->diverged_managers, ordered_map_id_key(node_id));
	if (ordered_map_count(&m->diverged_managers) == 0)
		sw_trouble_set(DIVERGED, NULL);
	if (!store_digest_differs(m->store, batch->index, batch->digest) ||
	    ordered_map_has(&m->diverged_managers, ordered_map_id_key(node_id)))
		return;
	ordered_map_set(&m->diverged_managers, ordered_map_id_key(node_id), m);
	report_divergence(m, node_id, batch->index);
}

void forget_diverged_managers(struct manager *m)
{
	ordered_map_fini(&m->diverged_managers);
	m->diverged_managers = (struct ordered_map){0};
	sw_trouble_set(DIVERGED, NULL);
}
