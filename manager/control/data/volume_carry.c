/* The request behind `volume carry`, which brings back data that a service has left behind. */
#include "manager/control/internal.h"

#include "base/mem.h"
#include "manager/control/operator/scoped_writes.h"
#include "manager/volumes/carry/carry.h"
#include "manager/volumes/carry/carry_plan.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

/* The copy stops the tasks in any case. As an update, that is something a client can wait for. */
static void renew_tasks(struct control *c, struct store_tx *tx, const Pb__Service *s)
{
	Pb__ServiceSpec *spec = msg_clone_of(Pb__ServiceSpec, s->spec);
	int change;

	spec->task->force_update++;
	ctl_put_service(c, tx, spec, s->stack_id, &change);
}

int ctl_check_carried_name(const struct control *c, const char *text, struct sw_error *err)
{
	if (c->writer == NULL || !c->writer->is_scoped || *text == 0)
		return 0;
	sw_autofree char *name = member_parse_name(text);

	if (rights_cover_data(c->writer, name))
		return 0;
	return sw_fail(err, SW_EDENIED,
		       "%.200s is no data of the context's project: only a full operator can carry "
		       "data from or to outside it",
		       text);
}

int ctl_tx_for_volume_carry(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			    ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__VolumeCarryRequest *request = (const Pb__VolumeCarryRequest *)m;
	struct store_iter it = {0};

	if (ctl_check_carried_name(c, request->name, err) != 0 ||
	    ctl_check_carried_name(c, request->to, err) != 0)
		return err->code;
	if (carry_plan_request(tx, request, (Pb__VolumeCarryReply *)reply, err) != 0)
		return err->code;
	for (const struct store_object *o;
	     (o = store_next(c->env.store, PB__KIND__KIND_SERVICE, &it)) != NULL;) {
		const Pb__Service *s = (const Pb__Service *)o;

		if (!s->removing && !s->one_off && carry_begins_for(tx, s))
			renew_tasks(c, tx, s);
	}
	if (!request->dry_run)
		return 0;
	int rc = ctl_check_tx(c, tx, err);

	store_tx_clear(tx);
	return rc;
}
