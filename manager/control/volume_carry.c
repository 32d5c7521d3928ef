/* The request behind `volume carry`. */
#include "manager/control/internal.h"

int ctl_tx_for_volume_carry(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			    ProtobufCMessage *reply, struct sw_error *err)
{
	(void)c;
	(void)tx;
	(void)m;
	(void)reply;
	return sw_fail(err, SW_EINVAL, "this manager can't carry data outside a deploy");
}
