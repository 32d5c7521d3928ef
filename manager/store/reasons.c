#include "manager/store/reasons.h"

#include "proto/format_version.h"
#include "proto/msg.h"

bool store_keeps_reasons(const struct store *store)
{
	return format_version_of_cluster(store_cluster(store)) >= FORMAT_VERSION(0, 4);
}

static bool has_reason(const struct store_tx *tx, const char *message)
{
	return *message != 0 && store_keeps_reasons(store_tx_get_store(tx));
}

void task_set_message(const struct store_tx *tx, Pb__Task *t, Pb__TaskReason reason,
		      const char *message)
{
	t->reason = has_reason(tx, message) ? reason : PB__TASK_REASON__REASON_UNKNOWN;
	t->closed_port = 0;
	msg_set_str(&t->message, message);
	msg_set_str(&t->refused_by, "");
	msg_set_str(&t->notice, "");
}

void node_set_message(const struct store_tx *tx, Pb__Node *n, Pb__NodeReason reason,
		      const char *message)
{
	n->reason = has_reason(tx, message) ? reason : PB__NODE_REASON__NODE_REASON_UNKNOWN;
	msg_set_str(&n->message, message);
}

void task_forgive_restarts(const struct store_tx *tx, Pb__Task *t)
{
	if (store_keeps_reasons(store_tx_get_store(tx)))
		t->past_restarts = t->attempt + t->restarts;
}
