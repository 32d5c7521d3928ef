/*
 * Lets a read-only operator, a viewer, plan a deploy. A plan must not show what a viewer can't
 * read, and must not make a manager connect to a host of the viewer's choice.
 */
#include "manager/control/internal.h"

#include "base/str.h"
#include "proto/image_name.h"
#include "proto/msg.h"

/* Whether a secret would be replaced tells if a guess at its content is right. */
static void use_stored_secrets(const struct store *store, const Pb__StackSpec *spec,
			       Pb__StackApplyReply *reply)
{
	for (size_t i = 0; spec != NULL && i < spec->n_secrets; i++) {
		const Pb__Secret *stored = (const Pb__Secret *)store_find_by_name(
			store, PB__KIND__KIND_SECRET, spec->secrets[i]->name);

		if (stored == NULL)
			continue;
		msg_free(&spec->secrets[i]->base);
		spec->secrets[i] = msg_clone_of(Pb__SecretSpec, stored->spec);
		msg_add(&reply->warnings, &reply->n_warnings,
			sw_asprintf("the context is read-only, so the plan leaves out changes to "
				    "secret %s",
				    stored->spec->name));
	}
}

void ctl_prepare_viewer_plan(const struct store *store, ProtobufCMessage *request,
			     ProtobufCMessage *reply)
{
	if (request->descriptor == &pb__stack_apply_request__descriptor)
		use_stored_secrets(store, ((Pb__StackApplyRequest *)request)->spec,
				   (Pb__StackApplyReply *)reply);
}

bool ctl_viewer_may_ask_registry(const struct store *store, const char *host)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(store, PB__KIND__KIND_SERVICE, &it)) != NULL;) {
		sw_autofree char *used =
			image_registry_host(((const Pb__Service *)o)->spec->task->container->image);

		if (sw_streq(used, host))
			return true;
	}
	return false;
}
