#include "manager/leader/upgrade.h"

#include "proto/format_version.h"

/*
 * Returns the next node that has reported which format version it supports. A new node that has not
 * reported yet can safely be skipped, because its format version was checked when it joined.
 */
static const Pb__Node *next_node_with_known_format(const struct store_tx *tx, struct store_iter *it)
{
	const Pb__Node *n;

	do {
		const struct store_object *object =
			store_next(store_tx_get_store(tx), PB__KIND__KIND_NODE, it);

		if (object == NULL)
			return NULL;
		n = store_tx_get(tx, PB__KIND__KIND_NODE, object->id);
	} while (n == NULL || format_version_of_node(n) == 0);
	return n;
}

/*
 * Returns the newest format version that all nodes support. Returns 0 if the cluster already uses
 * that version or a later one.
 */
static uint32_t attainable_format_version(const struct store_tx *tx, const Pb__Cluster *c)
{
	struct store_iter it = {0};
	uint32_t common_version = 0;

	for (const Pb__Node *n; (n = next_node_with_known_format(tx, &it)) != NULL;) {
		if (format_version_of_node(n) <= format_version_of_cluster(c))
			return 0; /* usually at the first node */
		if (common_version == 0 || format_version_of_node(n) < common_version)
			common_version = format_version_of_node(n);
	}
	return common_version;
}

bool upgrade_is_holding(const struct store *s)
{
	return format_is_below_floor(store_cluster(s));
}

void upgrade_lift_to_floor(struct store_tx *tx)
{
	const struct store *s = store_tx_get_store(tx);

	if (!upgrade_is_holding(s))
		return;
	Pb__Cluster *c = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, store_cluster(s)->id);

	c->format_version = oldest_supported_format;
	c->next_format_version = 0;
	c->format_upgrade_ms = 0;
}

/* A manager must be demoted before it can be removed. */
static bool removes_or_demotes_node(const struct store_tx *tx)
{
	struct store_iter it = {0};

	for (struct store_change c; store_tx_next_change(tx, PB__KIND__KIND_NODE, &it, &c);) {
		const Pb__Node *old = (const Pb__Node *)c.old, *new = (const Pb__Node *)c.new;

		if (new == NULL || (old != NULL && old->spec->role == PB__NODE_ROLE__MANAGER &&
				    new->spec->role == PB__NODE_ROLE__WORKER))
			return true;
	}
	return false;
}

int upgrade_check_write(const struct store_tx *tx, struct sw_error *err)
{
	if (!upgrade_is_holding(store_tx_get_store(tx)) || store_tx_is_empty(tx) ||
	    removes_or_demotes_node(tx))
		return 0;
	return sw_fail(err, SW_EPRECOND,
		       "the cluster takes no changes until all nodes have release %s or later: run "
		       "\"swarmctl cluster upgrade\", or remove the nodes that are gone",
		       format_version_text(oldest_supported_format).text);
}

bool upgrade_holds_back(const struct store_tx *tx)
{
	const int last_common_kind = PB__KIND__KIND_VOLUME_COPY; /* format 0.1 has no later one */

	if (!upgrade_is_holding(store_tx_get_store(tx)))
		return false;
	for (int kind = last_common_kind + 1; kind < STORE_KIND_COUNT; kind++) {
		struct store_iter it = {0};

		for (struct store_change c; store_tx_next_change(tx, (Pb__Kind)kind, &it, &c);)
			if (c.old == NULL)
				return true;
	}
	return false;
}

void upgrade_format_when_due(struct store_tx *tx)
{
	const Pb__Cluster *c = store_cluster(store_tx_get_store(tx));
	uint32_t next = c != NULL ? attainable_format_version(tx, c) : 0;
	Pb__Cluster *edited;

	if (upgrade_is_holding(store_tx_get_store(tx))) {
		if (next >= oldest_supported_format)
			upgrade_lift_to_floor(tx);
		return;
	}
	if (c == NULL || (next == c->next_format_version &&
			  store_tx_now(tx) < upgrade_due_at_ms(store_tx_get_store(tx))))
		return;
	edited = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, c->id);
	if (next == c->next_format_version) { /* the scheduled upgrade is due */
		edited->format_version = next;
		next = 0;
	}
	edited->next_format_version = next;
	edited->format_upgrade_ms = next != 0 ? store_tx_now(tx) + UPGRADE_WAIT_MS : 0;
}

int64_t upgrade_due_at_ms(const struct store *s)
{
	const Pb__Cluster *c = store_cluster(s);

	return c == NULL || c->next_format_version == 0 || c->format_upgrade_on_hold
		       ? INT64_MAX
		       : c->format_upgrade_ms;
}

uint32_t upgrade_get_newest_node_format(const struct store *s)
{
	struct store_iter it = {0};
	uint32_t newest = 0;

	for (const struct store_object *object;
	     (object = store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (format_version_of_node((const Pb__Node *)object) > newest)
			newest = format_version_of_node((const Pb__Node *)object);
	return newest;
}
