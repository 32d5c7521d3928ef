#include "manager/http/outcome.h"

static bool stays(const struct store_object *o)
{
	const Pb__Service *s = (const Pb__Service *)o;

	return s != NULL && s->spec != NULL && !s->removing;
}

const Pb__Service *next_service(const struct store_tx *tx, struct service_iter *it)
{
	const struct store *store = store_tx_get_store(tx);
	const struct store_object *o;
	uint64_t id;

	while (!it->only_changed &&
	       (o = store_next(store, PB__KIND__KIND_SERVICE, &it->unchanged)) != NULL)
		if (!store_tx_changes_object(tx, PB__KIND__KIND_SERVICE, o->id) && stays(o))
			return (const Pb__Service *)o;
	it->only_changed = true;
	while (store_tx_next_changed_object(tx, PB__KIND__KIND_SERVICE, &it->changed, &id, &o))
		if (stays(o))
			return (const Pb__Service *)o;
	return NULL;
}

const Pb__Cluster *cluster_after(const struct store_tx *tx)
{
	const Pb__Cluster *before = store_cluster(store_tx_get_store(tx));

	return before != NULL ? store_tx_get(tx, PB__KIND__KIND_CLUSTER, before->id) : NULL;
}
