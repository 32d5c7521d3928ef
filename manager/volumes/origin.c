#include "manager/volumes/origin.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/format_version.h"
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

static void mark_target(struct store_tx *tx, uint64_t id, const char *origin)
{
	Pb__BackupTarget *target;

	if (store_tx_get(tx, PB__KIND__KIND_BACKUP_TARGET, id) == NULL)
		return;
	target = store_tx_edit(tx, PB__KIND__KIND_BACKUP_TARGET, id);
	msg_set_str(&target->origin, origin);
}

void origin_store(struct store_tx *tx, const char *origin)
{
	const struct store *s = store_tx_get_store(tx);
	const Pb__Cluster *c = store_cluster(s);
	struct store_iter stored = {0}, changed = {0};
	struct store_change change;

	if (sw_streq(origin, c->backup_origin) || sw_streq(origin, sw_id_format(c->id).text))
		return;
	if (format_version_of_cluster(c) >= FORMAT_VERSION(0, 3)) {
		Pb__Cluster *edited = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, c->id);

		msg_set_str(&edited->backup_origin, origin);
		return;
	}
	while (store_tx_next_change(tx, PB__KIND__KIND_BACKUP_TARGET, &changed, &change))
		mark_target(tx, change.id, origin);
	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_BACKUP_TARGET, &stored)) != NULL;)
		mark_target(tx, o->id, origin);
}
