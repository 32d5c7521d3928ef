#include "manager/store/reasons.h"

#include "proto/msg.h"

void task_set_message(const struct store_tx *tx, Pb__Task *t, Pb__TaskReason reason,
		      const char *message)
{
	(void)tx;
	t->reason = *message != 0 ? reason : PB__TASK_REASON__REASON_UNKNOWN;
	t->closed_port = 0;
	msg_set_str(&t->message, message);
	msg_set_str(&t->refused_by, "");
	msg_set_str(&t->notice, "");
}

void node_set_message(const struct store_tx *tx, Pb__Node *n, Pb__NodeReason reason,
		      const char *message)
{
	(void)tx;
	n->reason = *message != 0 ? reason : PB__NODE_REASON__NODE_REASON_UNKNOWN;
	msg_set_str(&n->message, message);
}

void task_forgive_restarts(const struct store_tx *tx, Pb__Task *t)
{
	(void)tx;
	t->past_restarts = t->attempt + t->restarts;
}
