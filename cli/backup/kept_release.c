#include "cli/backup/kept_release.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/kept.pb-c.h"
#include "proto/msg.h"

enum { DEPLOY_TIMEOUT_MS = 30 * 60 * 1000 };
#define FETCH_TIMEOUT_MS (48 * 3600 * 1000ULL)

static int call(struct client *client, enum cli_method method,
		const Pb__KeptReleaseRequest *request, const struct client_stream_ops *ops,
		void *arg, struct sw_error *err)
{
	int rc = client_call_streaming(client, method, &request->base, ops, arg, err);

	if (rc == SW_EUNSUPP)
		sw_fail(err, rc, "the managers are too old to keep releases: upgrade them");
	return rc;
}

static Pb__KeptReleaseRequest make_request(const char *target, const char *stack,
					   const char *release)
{
	Pb__KeptReleaseRequest request = PB__KEPT_RELEASE_REQUEST__INIT;

	request.target = (char *)(target ?: "");
	request.stack = (char *)stack;
	request.release = (char *)(release ?: "");
	return request;
}

struct fetch {
	const struct reporter *out;
	char ***lacks;
};

static void fetch_on_event(const ProtobufCMessage *m, void *arg)
{
	const Pb__KeptEvent *event = (const Pb__KeptEvent *)m;
	const struct fetch *f = arg;

	if (*event->lack != 0)
		*f->lacks = sw_strv_add(*f->lacks, event->lack);
	if (*event->progress != 0 && !f->out->is_quiet) {
		fprintf(reporter_progress(f->out), "%s\n", event->progress);
		fflush(reporter_progress(f->out));
	}
}

int kept_release_fetch(struct client *client, const struct reporter *out, const char *target,
		       const char *stack, const char *release, char ***ret_lacks,
		       struct sw_error *err)
{
	const Pb__KeptReleaseRequest request = make_request(target, stack, release);
	const struct client_stream_ops ops = {.on_message = fetch_on_event,
					      .timeout_ms = FETCH_TIMEOUT_MS};
	struct fetch f = {out, ret_lacks};

	return call(client, METHOD_KeptFetch, &request, &ops, &f, err);
}

static void deploy_on_reply(const ProtobufCMessage *m, void *arg)
{
	ProtobufCMessage **reply = arg;

	if (*reply == NULL)
		*reply = msg_clone(m);
}

int kept_release_deploy(struct client *client, const struct reporter *out, const char *target,
			const char *stack, const char *release, Pb__StackApplyReply **ret,
			struct sw_error *err)
{
	const Pb__KeptReleaseRequest request = make_request(target, stack, release);
	const struct client_stream_ops ops = {.on_message = deploy_on_reply,
					      .timeout_ms = DEPLOY_TIMEOUT_MS};
	sw_automsg Pb__StackApplyReply *reply = NULL;

	if (call(client, METHOD_KeptDeploy, &request, &ops, &reply, err) != 0)
		return err->code;
	if (reply == NULL)
		return sw_fail(err, SW_EINTERNAL, "the leader has sent no reply to the deploy");
	for (size_t i = 0; i < reply->n_warnings; i++)
		reporter_warn(out, "%s", reply->warnings[i]);
	*ret = take_ptr(&reply);
	return 0;
}
