#include "manager/volumes/origin.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

char *origin_of_cluster(const struct store *s)
{
	const Pb__Cluster *c = store_cluster(s);
	const Pb__BackupTarget *target =
		(const Pb__BackupTarget *)store_next_after(s, PB__KIND__KIND_BACKUP_TARGET, 0);

	if (*c->backup_origin != 0)
		return sw_strdup(c->backup_origin);
	if (target != NULL && *target->origin != 0)
		return sw_strdup(target->origin);
	return sw_strdup(sw_id_format(c->id).text);
}

void origin_store(struct store_tx *tx, const char *origin)
{
	const struct store *s = store_tx_get_store(tx);
	const Pb__Cluster *c = store_cluster(s);

	if (sw_streq(origin, c->backup_origin) || sw_streq(origin, sw_id_format(c->id).text))
		return;
	Pb__Cluster *edited = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, c->id);

	msg_set_str(&edited->backup_origin, origin);
}
