#include "manager/volumes/project_undo.h"

int project_undo_request(struct store_tx *tx, const Pb__StackUndoRequest *r,
			 Pb__StackUndoReply *reply, struct sw_error *err)
{
	(void)tx, (void)r, (void)reply;
	return sw_fail(err, SW_EUNSUPP, "this manager can't undo yet");
}
