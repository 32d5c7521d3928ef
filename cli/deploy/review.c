#include "cli/deploy/review.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/deploy/backup_first.h"
#include "cli/deploy/carry_check.h"
#include "cli/deploy/risk_facts.h"
#include "cli/output/question.h"
#include "cli/output/risks.h"
#include "cli/output/two_sets.h"
#include "proto/deploy/risk.h"
#include "proto/msg.h"

/* An answer may lead to further wishes, and other people's deploys to further risks. */
enum { FACT_ROUNDS_MAX = 4, DECISIONS_MAX = 8 };

void review_fini(struct review *r)
{
	msg_cleanup(&r->terms);
	clearing_fini(&r->clearing);
}

/* ---- the call ---- */

static Pb__StackApplyRequest *as_deploy(const struct review *r)
{
	bool is_deploy = r->request->descriptor == &pb__stack_apply_request__descriptor;

	return is_deploy ? (Pb__StackApplyRequest *)r->request : NULL;
}

static Pb__RiskTerms *terms_of(struct review *r)
{
	if (r->terms == NULL)
		r->terms = msg_new(&pb__risk_terms__descriptor);
	return r->terms;
}

static int call_leader(struct review *r, bool is_dry_run, Pb__StackApplyReply **reply,
		       struct sw_error *err)
{
	Pb__StackApplyRequest *deploy = as_deploy(r);
	enum cli_method method = deploy != NULL ? METHOD_StackApply : METHOD_StackRollback;

	msg_free((ProtobufCMessage *)take_ptr(reply));
	if (r->plan != NULL)
		return r->plan(r, reply, err);
	if (deploy != NULL) {
		terms_of(r)->takes_backups = true;
		deploy->dry_run = is_dry_run;
		deploy->risk_terms = r->terms;
	} else {
		SW_ASSERT(r->request->descriptor == &pb__stack_rollback_request__descriptor);
		((Pb__StackRollbackRequest *)r->request)->dry_run = is_dry_run;
		((Pb__StackRollbackRequest *)r->request)->risk_terms = r->terms;
	}
	return client_call(r->client, method, r->request, reply, err);
}

static bool has_wishes(const Pb__RiskReport *report)
{
	return report != NULL && risk_report_has_wishes(report);
}

/* Returns false if the report has no wishes, or if their rounds are used up. */
static bool answer_wishes(struct review *r, const Pb__RiskReport *report)
{
	if (!has_wishes(report) || r->n_fact_rounds == FACT_ROUNDS_MAX)
		return false;
	r->n_fact_rounds++;
	risk_facts_answer(r->client, r->is_read_only, report, r->terms);
	return true;
}

static bool is_held(const Pb__StackApplyReply *reply)
{
	return reply->risk_report != NULL && reply->risk_report->is_held;
}

static bool has_obstacles(const struct review *r, const Pb__StackApplyReply *reply)
{
	return !r->only_plans && reply->risk_report != NULL && reply->risk_report->n_obstacles > 0;
}

/* Only dry runs are made meanwhile, so the caller's next call is the one that counts. */
static int outlast_obstacles(struct review *r, Pb__StackApplyReply **reply, struct sw_error *err)
{
	bool is_clear = false;

	while (has_obstacles(r, *reply)) {
		if (clearing_advance(&r->clearing, (*reply)->risk_report, r->terms, &is_clear,
				     err) != 0)
			return err->code;
		if (is_clear)
			return 0;
		if (call_leader(r, /* is_dry_run */ true, reply, err) != 0)
			return err->code;
	}
	return 0;
}

/* Calls until the leader has applied the deploy, has all the facts, or has had its share of rounds. */
static int call_with_facts(struct review *r, bool is_dry_run, Pb__StackApplyReply **reply,
			   struct sw_error *err)
{
	terms_of(r)->holds = true;
	r->terms->answers_loose = true;
	for (;;) {
		if (call_leader(r, is_dry_run, reply, err) != 0)
			return err->code;
		bool is_open = is_dry_run || is_held(*reply);

		if (is_open && has_obstacles(r, *reply)) {
			if (outlast_obstacles(r, reply, err) != 0)
				return err->code;
			continue;
		}
		if (!is_open || !answer_wishes(r, (*reply)->risk_report))
			return 0;
	}
}

/* ---- deciding ---- */

/** The risks of a report that have not been accepted. It borrows them. */
struct news {
	Pb__Risk **risks;
	size_t n_risks;
};

static void news_fini(struct news *news)
{
	free(news->risks);
}

static bool is_accepted(const Pb__RiskTerms *terms, const Pb__Risk *risk)
{
	for (size_t i = 0; i < terms->n_accepted; i++)
		if (terms->accepted[i] == risk->key)
			return true;
	return false;
}

static struct news find_news(const Pb__RiskTerms *terms, const Pb__RiskReport *report)
{
	struct news news = {0};

	if (report == NULL || report->n_risks == 0)
		return news;
	news.risks = sw_new_n(Pb__Risk *, report->n_risks);
	for (size_t i = 0; i < report->n_risks; i++)
		if (!is_accepted(terms, report->risks[i]))
			news.risks[news.n_risks++] = report->risks[i];
	return news;
}

static bool is_carried(const Pb__RiskTerms *terms, const char *data)
{
	for (size_t i = 0; i < terms->n_carries; i++)
		if (sw_streq(terms->carries[i]->from, data))
			return true;
	return false;
}

/* Other advice has a reservation, so only the option can ask for that copy. */
static bool offers_carry(const Pb__Risk *risk)
{
	return risk->can_carry && *risk->advice == 0;
}

/* A risk that has outlasted its pair is not offered again. */
static size_t count_carriable(const Pb__RiskTerms *terms, const struct news *news)
{
	size_t n = 0;

	for (size_t i = 0; i < news->n_risks; i++)
		n += offers_carry(news->risks[i]) && !is_carried(terms, news->risks[i]->data);
	return n;
}

enum verdict { VERDICT_STOP, VERDICT_GO_ON, VERDICT_CARRY };

static void record_verdict(Pb__RiskTerms *terms, const struct news *news, enum verdict verdict)
{
	size_t capacity = terms->n_accepted;

	sw_grow(terms->accepted, capacity, terms->n_accepted + news->n_risks);
	for (size_t i = 0; i < news->n_risks; i++) {
		const Pb__Risk *risk = news->risks[i];

		/* "Carry" is no yes to the other risks, so the next call asks about those again. */
		if (verdict != VERDICT_CARRY) {
			terms->accepted[terms->n_accepted++] = risk->key;
		} else if (offers_carry(risk) && !is_carried(terms, risk->data)) {
			Pb__CarryPair *pair = msg_new(&pb__carry_pair__descriptor);

			msg_set_str(&pair->from, risk->data);
			msg_add(&terms->carries, &terms->n_carries, pair);
		}
	}
}

static enum verdict ask(const struct review *r, const struct news *news)
{
	struct question question = {"Continue anyway?"};

	if (count_carriable(r->terms, news) > 0) {
		question.text = "Continue?";
		question.third_answer = "carry";
		question.choices =
			"[c]arry the data to its new place first, [y]es without it, [N]o:";
	}
	enum answer answer = question_ask(r->out, &question);

	if (answer == ANSWER_THIRD)
		return VERDICT_CARRY;
	return answer == ANSWER_YES ? VERDICT_GO_ON : VERDICT_STOP;
}

/* A preview that has its data takes no carry. */
static void aim_at_preview(const struct reporter *out, Pb__Risk *risk)
{
	const bool advises_carry = risk->can_carry || strstr(risk->advice, "--carry") != NULL;
	sw_autofree char *advice = reporter_aim_advice(out, advises_carry ? "" : risk->advice);

	msg_set_str(&risk->advice, advice);
	risk->can_carry = false;
}

static void show(const struct review *r, const struct news *news, bool is_warning)
{
	const char *what = "change";

	if (r->request != NULL)
		what = as_deploy(r) != NULL ? "deploy" : "rollback";
	sw_autofree char *subject =
		sw_asprintf("%s %s", is_warning ? "warning: this" : "This", what);

	for (size_t i = 0; r->out->preview != NULL && i < news->n_risks; i++)
		aim_at_preview(r->out, news->risks[i]);
	fflush(r->out->out);
	risks_print(r->out->err, subject, news->risks, news->n_risks);
}

/* Each table costs calls to the nodes, and a long list would push the risks off the screen. */
static void show_data(const struct review *r, const struct news *news)
{
	enum { TABLES_MAX = 3 };
	size_t n_shown = 0;

	for (size_t i = 0; i < news->n_risks && n_shown < TABLES_MAX; i++)
		if (news->risks[i]->sets != NULL && r->client != NULL) {
			two_sets_print(r->client, r->out->err, news->risks[i]->sets,
				       SETS_BEFORE_DEPLOY);
			n_shown++;
		}
}

static int refuse_by_option(const struct reporter *out, struct sw_error *err)
{
	if (out->exit_status != NULL)
		*out->exit_status = EXIT_REFUSED;
	return sw_fail(err, SW_EPRECOND,
		       "nothing was changed, because --refuse-risks allows no risk");
}

/* Questions about guesses would teach people to answer yes. */
static bool is_worth_asking(const struct news *news)
{
	for (size_t i = 0; i < news->n_risks; i++)
		if (!news->risks[i]->is_guess)
			return true;
	return false;
}

int review_decide(struct review *r, const Pb__RiskReport *report, struct sw_error *err)
{
	sw_auto(news) struct news news = find_news(terms_of(r), report);
	bool needs_yes = r->policy == RISKS_ASK && !r->out->says_yes && is_worth_asking(&news);
	enum verdict verdict = VERDICT_GO_ON;

	if (news.n_risks == 0)
		return 0;
	show(r, &news, /* is_warning */ !needs_yes && r->policy != RISKS_REFUSE);
	if (r->policy == RISKS_REFUSE)
		return refuse_by_option(r->out, err);
	if (needs_yes && question_is_possible(r->out))
		show_data(r, &news);
	if (needs_yes)
		verdict = ask(r, &news);
	if (verdict == VERDICT_STOP)
		return question_refuse(r->out, "nothing was changed", err);
	record_verdict(r->terms, &news, verdict);
	return 0;
}

int review_refuse_plan(const struct reporter *out, const Pb__StackApplyReply *plan,
		       struct sw_error *err)
{
	bool has_risks = plan->risk_report != NULL && plan->risk_report->n_risks > 0;

	return has_risks ? refuse_by_option(out, err) : 0;
}

/* ---- the steps ---- */

static bool asks_for_copies(const struct review *r)
{
	return r->terms->n_carries > 0 || (as_deploy(r) != NULL && as_deploy(r)->carry_data);
}

static bool has_risk_of_replacing(const Pb__StackApplyReply *plan)
{
	for (size_t i = 0; plan->risk_report != NULL && i < plan->risk_report->n_risks; i++)
		if (plan->risk_report->risks[i]->kind == PB__RISK_KIND__RISK_REPLACES_DATA)
			return true;
	return false;
}

static int check_copies(const struct review *r, const Pb__StackApplyReply *plan, bool may_ask,
			struct sw_error *err)
{
	const struct carry_check check = {
		.client = r->client,
		.out = r->out,
		.cause = r->terms->n_carries > 0 ? "--carry" : "--carry-data",
		.may_ask = may_ask && !has_risk_of_replacing(plan), /* that has been decided */
	};

	return asks_for_copies(r) ? carry_check_plan(&check, plan, err) : 0;
}

static int make_dry_run(struct review *r, Pb__StackApplyReply **plan, struct sw_error *err)
{
	return call_with_facts(r, /* is_dry_run */ true, plan, err);
}

int review_plan(struct review *r, Pb__StackApplyReply **ret, struct sw_error *err)
{
	r->only_plans = true;
	return make_dry_run(r, ret, err) ?: check_copies(r, *ret, /* may_ask */ false, err);
}

int review_clear_obstacles(struct review *r, struct sw_error *err)
{
	sw_automsg Pb__StackApplyReply *plan = NULL;

	return make_dry_run(r, &plan, err);
}

static int fail_as_restless(struct sw_error *err)
{
	return sw_fail(err, SW_ECONFLICT,
		       "nothing was changed, because the plan's risks keep changing: try again");
}

static bool wants_backup(const struct review *r, const Pb__StackApplyReply *reply)
{
	return as_deploy(r) != NULL && reply->risk_report != NULL &&
	       reply->risk_report->wants_backup;
}

static int back_up_if_wanted(struct review *r, const Pb__StackApplyReply *reply,
			     struct sw_error *err)
{
	if (!wants_backup(r, reply))
		return 0;
	return backup_first_take(r, as_deploy(r)->spec->name, reply->risk_report, err);
}

int review_settle(struct review *r, struct sw_error *err)
{
	sw_automsg Pb__StackApplyReply *plan = NULL;

	for (unsigned i = 0; i < DECISIONS_MAX; i++) {
		if (make_dry_run(r, &plan, err) != 0)
			return err->code;
		size_t n_carries = r->terms->n_carries;

		if (review_decide(r, plan->risk_report, err) != 0)
			return err->code;
		if (r->terms->n_carries > n_carries)
			continue; /* only a new plan says what is copied */
		r->is_settled = true;
		if (check_copies(r, plan, /* may_ask */ true, err) != 0)
			return err->code;
		return back_up_if_wanted(r, plan, err);
	}
	return fail_as_restless(err);
}

int review_preview(struct review *r, struct sw_error *err)
{
	sw_automsg Pb__StackApplyReply *plan = NULL;

	terms_of(r)->checks_starts = false; /* its images only stand in for the real ones */
	for (unsigned i = 0; i < DECISIONS_MAX; i++) {
		if (make_dry_run(r, &plan, &(struct sw_error){0}) != 0)
			break;
		size_t n_carries = r->terms->n_carries;

		if (review_decide(r, plan->risk_report, err) != 0)
			return err->code;
		if (r->terms->n_carries == n_carries)
			break;
	}
	return 0;
}

/* Copies stop tasks as soon as the managers agree, so the room for them is checked first. */
static bool needs_dry_run(struct review *r)
{
	(void)terms_of(r);
	return !r->is_settled && asks_for_copies(r);
}

/* The leader may have applied the deploy with risks that it did not hold it for. */
static void finish(struct review *r, const Pb__StackApplyReply *reply)
{
	sw_auto(news) struct news news = find_news(r->terms, reply->risk_report);

	show(r, &news, /* is_warning */ true);
}

int review_apply(struct review *r, Pb__StackApplyReply **ret, struct sw_error *err)
{
	for (unsigned i = 0; i < DECISIONS_MAX; i++) {
		if (needs_dry_run(r) && review_settle(r, err) != 0)
			return err->code;
		if (call_with_facts(r, /* is_dry_run */ false, ret, err) != 0)
			return err->code;
		if (!is_held(*ret)) {
			finish(r, *ret);
			return 0;
		}
		size_t n_carries = r->terms->n_carries;

		if (review_decide(r, (*ret)->risk_report, err) != 0)
			return err->code;
		if (r->terms->n_carries > n_carries) {
			r->is_settled = false;
		} else if (has_wishes((*ret)->risk_report)) {
			/* The rounds are used up, so the leader's guess must do. */
			r->terms->holds = false;
			if (call_leader(r, /* is_dry_run */ false, ret, err) != 0)
				return err->code;
		}
		if (!is_held(*ret)) {
			finish(r, *ret);
			return 0;
		}
		if (back_up_if_wanted(r, *ret, err) != 0)
			return err->code;
	}
	return fail_as_restless(err);
}

/* ---- a single service ---- */

int review_call_for_service(struct review *r, enum cli_method method, ProtobufCMessage *request,
			    Pb__RiskTerms **terms, Pb__IdReply **ret, struct sw_error *err)
{
	*terms = terms_of(r);
	r->terms->holds = r->terms->answers_loose = true;
	r->n_fact_rounds = 0; /* each call of a command has its share */
	for (unsigned i = 0; i < FACT_ROUNDS_MAX + DECISIONS_MAX; i++) {
		msg_free((ProtobufCMessage *)take_ptr(ret));
		if (client_call(r->client, method, request, ret, err) != 0)
			return err->code;
		const Pb__RiskReport *report = (*ret)->risk_report;

		if (report == NULL || !report->is_held)
			return 0;
		if (answer_wishes(r, report))
			continue;
		if (review_decide(r, report, err) != 0)
			return err->code;
		r->terms->holds = !has_wishes(report); /* otherwise the leader's guess must do */
	}
	return fail_as_restless(err);
}
