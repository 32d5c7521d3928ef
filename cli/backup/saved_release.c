#include "cli/backup/saved_release.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/deploy/review.h"
#include "cli/output/plan.h"
#include "proto/msg.h"
#include "proto/saved_cluster.pb-c.h"

enum { DEPLOY_TIMEOUT_MS = 30 * 60 * 1000 };
#define FETCH_TIMEOUT_MS (48 * 3600 * 1000ULL)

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

static int fetch(struct client *client, const struct reporter *out,
		 const Pb__KeptReleaseRequest *request, char ***ret_lacks, struct sw_error *err)
{
	const struct client_stream_ops ops = {.on_message = fetch_on_event,
					      .timeout_ms = FETCH_TIMEOUT_MS};
	struct fetch f = {out, ret_lacks};

	return client_call_streaming(client, METHOD_KeptFetch, &request->base, &ops, &f, err);
}

int saved_release_fetch(struct client *client, const struct reporter *out, const char *target,
			const char *stack, const char *release, char ***ret_lacks,
			struct sw_error *err)
{
	const Pb__KeptReleaseRequest request = make_request(target, stack, release);

	return fetch(client, out, &request, ret_lacks, err);
}

int saved_release_fetch_generation(struct client *client, const struct reporter *out,
				   const char *stack, uint64_t generation, char ***ret_lacks,
				   struct sw_error *err)
{
	Pb__KeptReleaseRequest request = make_request(NULL, stack, NULL);

	request.is_for_rollback = true;
	request.generation = generation;
	return fetch(client, out, &request, ret_lacks, err);
}

bool saved_release_fetch_for_rollback(struct client *client, const struct reporter *out,
				      const char *stack, uint64_t generation)
{
	sw_autostrv char **lacks = NULL;
	struct sw_error err;
	int rc = saved_release_fetch_generation(client, out, stack, generation, &lacks, &err);

	for (size_t i = 0; i < sw_strv_len(lacks); i++)
		reporter_warn(out, "%s", lacks[i]);
	/* Most clusters have no such target, and that is no news to their operators. */
	if (rc != 0 && rc != SW_EPRECOND)
		reporter_warn(out, "can't fetch that generation from a backup target: %s", err.msg);
	return rc == 0;
}

static void deploy_on_reply(const ProtobufCMessage *m, void *arg)
{
	ProtobufCMessage **reply = arg;

	if (*reply == NULL)
		*reply = msg_clone(m);
}

static int call_for_reply(struct client *client, enum cli_method method,
			  const Pb__KeptReleaseRequest *request, Pb__StackApplyReply **ret,
			  struct sw_error *err)
{
	const struct client_stream_ops ops = {.on_message = deploy_on_reply,
					      .timeout_ms = DEPLOY_TIMEOUT_MS};
	sw_automsg Pb__StackApplyReply *reply = NULL;

	if (client_call_streaming(client, method, &request->base, &ops, &reply, err) != 0)
		return err->code;
	if (reply == NULL)
		return sw_fail(err, SW_EINTERNAL, "the leader has sent no reply to the deploy");
	*ret = take_ptr(&reply);
	return 0;
}

int saved_release_review_on_plan(struct review *r, Pb__StackApplyReply **ret, struct sw_error *err)
{
	Pb__KeptReleaseRequest *request = (Pb__KeptReleaseRequest *)r->request;

	request->risk_terms = r->terms;
	return call_for_reply(r->client, METHOD_KeptPlan, request, ret, err);
}

void saved_release_drop_remedies(Pb__RiskReport *report)
{
	for (size_t i = 0; report != NULL && i < report->n_risks; i++) {
		report->risks[i]->can_carry = false;
		msg_set_str(&report->risks[i]->advice, "");
	}
}

int saved_release_print_plan(struct client *client, const struct reporter *out, const char *target,
			     const char *stack, const char *release, struct sw_error *err)
{
	Pb__KeptReleaseRequest request = make_request(target, stack, release);
	sw_auto(review) struct review review = {client, out, &request.base,
						.plan = saved_release_review_on_plan};
	sw_automsg Pb__StackApplyReply *plan = NULL;
	int rc = review_plan(&review, &plan, err);

	if (rc != 0)
		return rc;
	saved_release_drop_remedies(plan->risk_report);
	plan_print(out, plan, (struct plan_style){.source = "that release"});
	fflush(out->out);
	return 0;
}

int saved_release_deploy(struct client *client, const struct reporter *out, const char *target,
			 const char *stack, const char *release, uint64_t operation_id,
			 Pb__StackApplyReply **ret, struct sw_error *err)
{
	Pb__KeptReleaseRequest request = make_request(target, stack, release);

	request.operation_id = operation_id;
	if (call_for_reply(client, METHOD_KeptDeploy, &request, ret, err) != 0)
		return err->code;
	for (size_t i = 0; i < (*ret)->n_warnings; i++)
		reporter_warn(out, "%s", (*ret)->warnings[i]);
	return 0;
}
