#include "manager/leader/rotation.h"

#include "base/mem.h"

/*
 * The cluster's `ca_version` increases whenever its certificate authority (CA) is replaced. A
 * node's `ca_version` identifies the CA that signed the node's certificate.
 */
static bool any_ready_node_uses_former_ca(const struct store *s, const Pb__Cluster *cluster)
{
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__Node *node = (const Pb__Node *)object;

		if (node->state == PB__NODE_STATE__NODE_READY &&
		    node->ca_version != cluster->ca_version)
			return true;
	}
	return false;
}

void rotation_try_retire_former_ca(const struct store *s, struct store_tx *tx)
{
	const Pb__Cluster *cluster = store_cluster(s);
	Pb__Cluster *edited;

	if (cluster == NULL || cluster->former_ca.len == 0 ||
	    any_ready_node_uses_former_ca(s, cluster))
		return;
	edited = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, cluster->id);
	free(edited->former_ca.data);
	edited->former_ca = (ProtobufCBinaryData){0};
}
