/* Begins and ends a service's maintenance. */
#include "manager/control/internal.h"

#include "proto/msg.h"

int ctl_tx_for_http_maintain(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			     ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__HttpMaintainRequest *r = (const Pb__HttpMaintainRequest *)m;
	const Pb__Service *old;
	int rc = ctl_find_service(c, r->ref, &old, err);

	if (rc != 0)
		return rc;
	Pb__Service *s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, old->id);

	msg_cleanup(&s->maintenance);
	s->maintenance = r->maintenance != NULL ? msg_clone(&r->maintenance->base) : NULL;
	((Pb__IdReply *)reply)->id = old->id;
	return 0;
}
