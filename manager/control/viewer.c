/*
 * Lets a read-only operator, a viewer, plan a deploy. A plan must not show what a viewer can't
 * read, and must not make a manager connect to a host of the viewer's choice.
 */
#include "manager/control/internal.h"

#include "base/str.h"
#include "proto/image_name.h"
#include "proto/msg.h"

static Pb__StackApplyRequest *as_apply_request(ProtobufCMessage *request)
{
	return request->descriptor == &pb__stack_apply_request__descriptor
		       ? (Pb__StackApplyRequest *)request
		       : NULL;
}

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

int ctl_prepare_viewer_plan(const struct store *store, const char *viewer,
			    ProtobufCMessage *request, ProtobufCMessage *reply,
			    struct sw_error *err)
{
	const Pb__StackApplyRequest *apply = as_apply_request(request);

	if (apply != NULL && apply->dry_run) {
		use_stored_secrets(store, apply->spec, (Pb__StackApplyReply *)reply);
		return 0;
	}
	if (request->descriptor == &pb__stack_rollback_request__descriptor &&
	    ((const Pb__StackRollbackRequest *)request)->dry_run)
		return 0;
	return sw_fail(err, SW_EDENIED,
		       "operator \"%s\" is read-only: it can plan a change, but not make it",
		       viewer);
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

/* The request is passed on to agents, which may know fields that this manager does not. */
bool ctl_viewer_may_ask_volumes(const Pb__VolumesRequest *request)
{
	Pb__VolumesRequest rest = *request;

	rest.n_measure = 0;
	rest.node_id = 0;
	return protobuf_c_message_get_packed_size(&rest.base) == 0;
}
