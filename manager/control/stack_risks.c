#include "manager/control/stack_risks.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/control/scoped_writes.h"
#include "manager/store/features.h"
#include "manager/volumes/carry_plan.h"
#include "proto/deploy/plan.h"
#include "proto/volume_group.h"

/* The merge has given those that the command names a new generation of anonymous volumes. */
static bool renews_volumes(const struct deployment *d, const Pb__ServiceSpec *spec)
{
	const Pb__DeployIntent *intent = d->request->intent;

	if (d->request->renew_anonymous_volumes)
		return true;
	for (size_t i = 0; intent != NULL && intent->renews_named_volumes && i < intent->n_named;
	     i++)
		if (sw_streq(intent->named[i], spec->name))
			return true;
	return false;
}

/* A rollback restores its target's mounts, the inherited ones included. */
static void inherit_mounts(struct deployment *d)
{
	if (d->is_rollback || !store_has_feature(d->store, FEATURE_INHERITED_MOUNTS))
		return;
	for (size_t i = 0; i < d->spec->n_services; i++) {
		Pb__ServiceSpec *spec = d->spec->services[i];

		if (rules_of_service(spec)->inherits_mounts && !renews_volumes(d, spec))
			review_inherit_mounts(&d->review, spec, &d->reply->notes,
					      &d->reply->n_notes);
	}
}

int stack_risks_begin(struct deployment *d, struct sw_error *err)
{
	const Pb__StackApplyRequest *r = d->request;
	const struct rights *caller = d->control->writer;

	if (r->risk_terms != NULL)
		d->terms = *r->risk_terms;
	/* A risk would name the other project's data, and a deployed stack has its own past. */
	if ((caller != NULL && caller->is_scoped) || d->old != NULL)
		d->terms.n_former_stacks = 0;
	d->review = (struct data_review){
		.tx = d->tx,
		.terms = r->risk_terms != NULL ? &d->terms : NULL,
		.stack = d->spec->name,
		.declared = &d->index,
		.offers_carry_data = !d->is_rollback,
		.renews_volumes = r->renew_anonymous_volumes ||
				  (r->intent != NULL && r->intent->renews_named_volumes),
		.warnings = &d->reply->warnings,
		.n_warnings = &d->reply->n_warnings,
	};
	if (review_begin(&d->review, err) != 0)
		return err->code;
	inherit_mounts(d);
	return 0;
}

/* A pair may name data that the caller has no right to, and an error would tell of it. */
static int check_pairs(const struct deployment *d, struct sw_error *err)
{
	const struct rights *caller = d->control->writer;

	for (size_t i = 0; caller != NULL && caller->is_scoped && i < d->terms.n_carries; i++) {
		sw_autofree char *name = member_parse_name(d->terms.carries[i]->from);

		if (!rights_cover_data(caller, name))
			return sw_fail(err, SW_EDENIED,
				       "%.200s is no data of the context's project: only a full "
				       "operator can carry data from outside it",
				       d->terms.carries[i]->from);
	}
	return 0;
}

int stack_risks_compare(struct deployment *d, struct sw_error *err)
{
	if (check_pairs(d, err) != 0)
		return err->code;
	review_compare(&d->review);
	/* The facts decide where a copy goes, and the caller comes back with them. */
	if (review_wants_facts(&d->review) && (d->terms.holds || d->request->dry_run))
		return 0;
	if (carry_plan_pairs(&d->review, d->reply, err) != 0)
		return err->code;
	if (!d->request->carry_data)
		return 0;
	return carry_plan_losses(&d->review, d->stack_id, d->reply, err);
}

static void add_ended_routes(struct deployment *d)
{
	for (size_t i = 0; i < d->reply->n_plan; i++) {
		const Pb__PlanItem *item = d->reply->plan[i];

		if (!plan_item_is(item, PLAN_ROUTE, PLAN_REMOVE))
			continue;
		sw_autofree char *phrase = sw_asprintf("the route %s", item->name);

		d->endings = sw_strv_add(d->endings, phrase);
	}
}

int stack_risks_finish(struct deployment *d, struct sw_error *err)
{
	add_ended_routes(d);
	review_compare_files(&d->review, d->old, d->endings);
	review_record_files(&d->review, d->stack_id, /* is_partial */ d->request->n_unselected > 0);
	bool is_held = !d->request->dry_run && review_holds(&d->review);

	d->reply->risk_report = review_finish(&d->review);
	if (!is_held)
		return 0;
	/* Nobody is asked about a deploy that would then be refused. */
	if (ctl_check_tx(d->control, d->tx, err) != 0)
		return err->code;
	store_tx_clear(d->tx);
	d->reply->risk_report->is_held = true;
	return 0;
}

bool stack_risks_have_held(const ProtobufCMessage *reply)
{
	if (reply->descriptor != &pb__stack_apply_reply__descriptor)
		return false;
	const Pb__RiskReport *report = ((const Pb__StackApplyReply *)reply)->risk_report;

	return report != NULL && report->is_held;
}
