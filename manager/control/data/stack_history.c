/* Answers StackHistory. A project's entries outlive its stack, so the call goes by the name alone. */
#include "manager/control/internal.h"
#include "manager/volumes/undo/undo_view.h"
#include "proto/msg.h"

void ctl_on_stack_history(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const struct control *c = arg;
	const Pb__StackHistoryRequest *r = (const Pb__StackHistoryRequest *)m;
	const struct rights rights = rights_of_call(c->env.store, s);
	sw_automsg Pb__StackHistoryReply *reply = msg_new(&pb__stack_history_reply__descriptor);

	/* To a project's key, another project looks like one that does not exist. */
	if (*r->stack != 0 && rights_cover(&rights, r->stack))
		undo_view_list(c->env.store, r->stack, reply);
	rpc_stream_reply(s, &reply->base);
}
