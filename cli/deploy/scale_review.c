#include "cli/deploy/scale_review.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/output/question.h"
#include "proto/msg.h"

/* Returns 0 if no pair gives the service a valid number. */
static uint64_t find_replicas(char *const *pairs, const char *service)
{
	uint64_t replicas = 0;

	for (; *pairs != NULL; pairs++) {
		const char *rest = sw_skip_prefix(*pairs, service);

		if (rest != NULL && *rest == '=' && !sw_parse_u64(rest + 1, UINT32_MAX, &replicas))
			return 0;
	}
	return replicas;
}

/* Returns the deploy that would add the same replicas. */
static Pb__StackApplyRequest *make_request(const char *stack, const struct object_list *services,
					   char *const *pairs)
{
	Pb__StackApplyRequest *request = msg_new(&pb__stack_apply_request__descriptor);

	request->spec = msg_new(&pb__stack_spec__descriptor);
	msg_set_str(&request->spec->name, stack);
	for (size_t i = 0; i < services->n_items; i++) {
		const Pb__Service *s = (const Pb__Service *)services->items[i];
		uint64_t replicas = find_replicas(pairs, s->spec->name);

		if (s->one_off || s->removing || replicas <= s->spec->replicas)
			continue;
		Pb__ServiceSpec *scaled = msg_clone_of(Pb__ServiceSpec, s->spec);

		scaled->replicas = replicas;
		msg_add(&request->spec->services, &request->spec->n_services, scaled);
	}
	return request;
}

/* The other kinds would come from what the imagined deploy leaves out. */
static bool is_about_writers(void *risk, const void *arg)
{
	(void)arg;
	return ((const Pb__Risk *)risk)->kind == PB__RISK_KIND__RISK_SECOND_WRITER;
}

int scale_review(struct review *review, const char *stack, const struct object_list *services,
		 char *const *pairs, struct sw_error *err)
{
	sw_automsg Pb__StackApplyRequest *request = make_request(stack, services, pairs);
	sw_automsg Pb__StackApplyReply *plan = NULL;
	bool may_refuse = review_may_refuse(review);

	if (request->spec->n_services == 0 || (!may_refuse && !question_is_possible(review->out)))
		return 0;
	Pb__StackApplyRequest trial = *request; /* it is going to point to the review's terms */

	review->request = &trial.base;
	int rc = review_plan(review, &plan, err);

	review->request = NULL;
	if (rc != 0)
		return may_refuse ? sw_wrap(err, "can't tell the risks") : 0;
	if (plan->risk_report != NULL)
		msg_filter(plan->risk_report->risks, &plan->risk_report->n_risks, is_about_writers,
			   NULL);
	return review_decide(review, plan->risk_report, err);
}
