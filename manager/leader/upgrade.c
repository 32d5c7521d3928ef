#include "manager/leader/upgrade.h"

#include "proto/level.h"

/*
 * Returns the next node that has reported its level. A node's level is the newest data format
 * version that the node supports. A new node that has not reported yet can safely be skipped,
 * because its level was checked when it joined.
 */
static const Pb__Node *next_node_with_level(const struct store_tx *tx, struct store_iter *it)
{
	const Pb__Node *n;

	do {
		const struct store_object *object =
			store_next(store_tx_get_store(tx), PB__KIND__KIND_NODE, it);

		if (object == NULL)
			return NULL;
		n = store_tx_get(tx, PB__KIND__KIND_NODE, object->id);
	} while (n == NULL || level_of_node(n) == 0);
	return n;
}

/* The highest level that all nodes support, or 0 if that is not above the cluster's level. */
static uint32_t attainable_level(const struct store_tx *tx, const Pb__Cluster *c)
{
	struct store_iter it = {0};
	uint32_t lowest_node_level = 0;

	for (const Pb__Node *n; (n = next_node_with_level(tx, &it)) != NULL;)
		if (lowest_node_level == 0 || level_of_node(n) < lowest_node_level)
			lowest_node_level = level_of_node(n);
	return lowest_node_level > level_of_cluster(c) ? lowest_node_level : 0;
}

void upgrade_raise_level_when_due(struct store_tx *tx)
{
	const Pb__Cluster *c = store_cluster(store_tx_get_store(tx));
	uint32_t next_level = c != NULL ? attainable_level(tx, c) : 0;
	Pb__Cluster *edited;

	if (c == NULL || (next_level == c->next_level &&
			  store_tx_now(tx) < upgrade_due_at_ms(store_tx_get_store(tx))))
		return;
	edited = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, c->id);
	if (next_level == c->next_level) { /* the scheduled upgrade is due */
		edited->level = next_level;
		next_level = 0;
	}
	edited->next_level = next_level;
	edited->next_level_ms = next_level != 0 ? store_tx_now(tx) + UPGRADE_WAIT_MS : 0;
}

int64_t upgrade_due_at_ms(const struct store *s)
{
	const Pb__Cluster *c = store_cluster(s);

	/* level_on_hold is set if an operator has put the upgrade on hold. */
	return c == NULL || c->next_level == 0 || c->level_on_hold ? INT64_MAX : c->next_level_ms;
}

uint32_t upgrade_get_highest_node_level(const struct store *s)
{
	struct store_iter it = {0};
	uint32_t highest = 0;

	for (const struct store_object *object;
	     (object = store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (level_of_node((const Pb__Node *)object) > highest)
			highest = level_of_node((const Pb__Node *)object);
	return highest;
}
