/* The request behind `volume carry`, which brings back data that a service has left behind. */
#include "manager/control/internal.h"

#include "base/mem.h"
#include "manager/control/scoped_writes.h"
#include "manager/volumes/carry.h"
#include "manager/volumes/carry_plan.h"
#include "proto/msg.h"

/* The copy stops the tasks in any case. As an update, that is something a client can wait for. */
static void renew_tasks(struct control *c, struct store_tx *tx, const Pb__Service *s)
{
	Pb__ServiceSpec *spec = msg_clone_of(Pb__ServiceSpec, s->spec);
	int change;

	spec->task->force_update++;
	ctl_put_service(c, tx, spec, s->stack_id, &change);
}

int ctl_tx_for_volume_carry(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			    ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__VolumeCarryRequest *request = (const Pb__VolumeCarryRequest *)m;
	struct store_iter it = {0};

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
