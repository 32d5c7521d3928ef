/*
 * Implements the Rebalance method, which marks the tasks that should move to another node. A dry
 * run only lists them.
 */
#include "manager/control/internal.h"

#include "base/id.h"
#include "base/mem.h"
#include "proto/msg.h"

enum { MAX_MOVES = 1000 };

static void rebalance_service(struct control *c, struct store_tx *tx, const Pb__Service *s,
			      bool dry_run, Pb__RebalanceReply *reply)
{
	uint64_t task_ids[MAX_MOVES];
	size_t n_moves = leader_plan_moves(c->env.leader, s, store_tx_now(tx), task_ids, MAX_MOVES);

	for (size_t i = 0; i < n_moves; i++) {
		const Pb__Task *t = store_task(c->env.store, task_ids[i]);
		const struct store_object *node =
			(const struct store_object *)store_node(c->env.store, t->node_id);
		sw_autofree char *line = sw_asprintf(
			"%s.%u (%s) from %s", s->spec->name, t->slot, sw_id_format(t->id).text,
			node != NULL ? store_object_name(PB__KIND__KIND_NODE, node) : "?");

		msg_add_str(&reply->moves, &reply->n_moves, line);
		if (!dry_run)
			((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, t->id))->moving = true;
	}
}

/* Builds the transaction that rebalances the named service, or every service if none is named. */
int ctl_tx_for_rebalance(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			 ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__RebalanceRequest *req = (const Pb__RebalanceRequest *)m;
	Pb__RebalanceReply *rebalance_reply = (Pb__RebalanceReply *)reply;
	struct store_iter it = {0};
	const struct store_object *service;
	int rc;

	if (req->service[0] != 0) {
		rc = store_find_by_id_or_name(c->env.store, PB__KIND__KIND_SERVICE, req->service,
					      &service, err);
		if (rc == 0)
			rebalance_service(c, tx, (const Pb__Service *)service, req->dry_run,
					  rebalance_reply);
		return rc;
	}
	while ((service = store_next(c->env.store, PB__KIND__KIND_SERVICE, &it)) != NULL)
		rebalance_service(c, tx, (const Pb__Service *)service, req->dry_run,
				  rebalance_reply);
	return 0;
}
