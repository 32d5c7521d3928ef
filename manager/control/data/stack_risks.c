#include "manager/control/data/stack_risks.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/control/backup/deploy_backup.h"
#include "manager/control/data/take_over.h"
#include "manager/control/deploy/obstacles.h"
#include "manager/control/operator/scoped_writes.h"
#include "manager/control/route/route_warnings.h"
#include "manager/volumes/carry/carry_plan.h"
#include "proto/deploy/plan.h"
#include "proto/msg.h"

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
	if (d->is_rollback)
		return;
	for (size_t i = 0; i < d->spec->n_services; i++) {
		Pb__ServiceSpec *spec = d->spec->services[i];

		if (rules_of_service(spec)->inherits_mounts && !renews_volumes(d, spec))
			review_inherit_mounts(&d->review, spec, &d->reply->notes,
					      &d->reply->n_notes);
	}
}

/*
 * The files speak only for the mounts that they have, of the services that the deploy includes. So
 * the backups and standbys of any other source go on.
 */
static void keep_volume_policies(struct deployment *d)
{
	Pb__StackSpec *spec = d->request->spec;
	struct sw_strmap kept = {0}, decided = {0}; /* sets of sources */

	if (d->is_rollback || d->old == NULL || d->old->n_volume_policies == 0)
		return;
	for (size_t i = 0; i < spec->n_services; i++) {
		const Pb__ServiceSpec *s = spec->services[i];
		const Pb__ContainerSpec *c = s->task != NULL ? s->task->container : NULL;

		for (size_t k = 0; c != NULL && k < c->n_mounts; k++) {
			bool is_in_files = deployment_selects(d, s) && !c->mounts[k]->is_inherited;

			sw_strmap_set(is_in_files ? &decided : &kept, c->mounts[k]->source, NULL);
		}
	}
	for (size_t i = 0; i < spec->n_volume_policies; i++)
		sw_strmap_set(&decided, spec->volume_policies[i]->source, NULL);
	for (size_t i = 0; i < d->old->n_volume_policies; i++) {
		const Pb__VolumePolicy *p = d->old->volume_policies[i];

		if (!p->is_default && sw_strmap_has(&kept, p->source) &&
		    !sw_strmap_has(&decided, p->source))
			msg_add(&spec->volume_policies, &spec->n_volume_policies,
				msg_clone(&p->base));
	}
	sw_strmap_fini(&kept, NULL);
	sw_strmap_fini(&decided, NULL);
}

int stack_risks_begin(struct deployment *d, struct sw_error *err)
{
	const Pb__StackApplyRequest *r = d->request;
	const struct rights *caller = d->control->writer;
	bool is_scoped = caller != NULL && caller->is_scoped;

	if (r->risk_terms != NULL)
		d->terms = *r->risk_terms;
	/* A risk would name the other project's data, and a deployed stack has its past on record. */
	if (is_scoped || d->old != NULL)
		d->terms.n_former_stacks = 0;
	d->review = (struct data_review){
		.tx = d->tx,
		.terms = r->risk_terms != NULL ? &d->terms : NULL,
		.stack = d->spec->name,
		.declared = &d->index,
		.unselected = &d->unselected,
		.intent = r->intent,
		.is_scoped = is_scoped,
		.is_read_only = caller != NULL && caller->is_read_only,
		.offers_carry_data = !d->is_rollback,
		.is_rollback = d->is_rollback,
		.goes_back = d->is_rollback || d->is_release,
		.renews_volumes = r->renew_anonymous_volumes ||
				  (r->intent != NULL && r->intent->renews_named_volumes),
		.warnings = &d->reply->warnings,
		.n_warnings = &d->reply->n_warnings,
	};
	if (review_begin(&d->review, err) != 0)
		return err->code;
	inherit_mounts(d);
	keep_volume_policies(d);
	return 0;
}

/* A spec that is not valid will be refused when it is to run, with the message that belongs there. */
static void judge_one_off(struct deployment *d)
{
	struct sw_error ignored;

	if (d->terms.one_off == NULL ||
	    ctl_check_service(d->control, d->terms.one_off, &ignored) != 0)
		return;
	sw_automsg Pb__ServiceSpec *spec = msg_clone_of(Pb__ServiceSpec, d->terms.one_off);

	take_over_redirect(d->tx, d->spec->name, spec);
	review_one_off(&d->review, spec);
}

int stack_risks_compare(struct deployment *d, struct sw_error *err)
{
	for (size_t i = 0; i < d->terms.n_carries; i++)
		if (ctl_check_carried_name(d->control, d->terms.carries[i]->from, err) != 0)
			return err->code;
	review_compare(&d->review);
	judge_one_off(d);
	/* The facts decide where a copy goes, and the caller comes back with them. */
	if (review_wants_facts(&d->review) && (d->terms.holds || d->request->dry_run))
		return 0;
	if (carry_plan_pairs(&d->review, d->reply, err) != 0)
		return err->code;
	if (!d->request->carry_data)
		return 0;
	return carry_plan_losses(&d->review, d->stack_id, d->reply, err);
}

static void judge_input(struct deployment *d)
{
	sw_autostrv char **ended_routes = NULL;

	for (size_t i = 0; i < d->reply->n_plan; i++)
		if (plan_item_is(d->reply->plan[i], PLAN_ROUTE, PLAN_REMOVE))
			ended_routes = sw_strv_add(ended_routes, d->reply->plan[i]->name);
	Pb__StackApplyReply *reply = d->reply;
	const size_t n_earlier = reply->n_warnings;

	review_input(&d->review, d->stack_id, reply->changed, ended_routes);
	/* These are given only once, and an edit that changes no spec may well be their cause. */
	for (size_t i = n_earlier; i < reply->n_warnings; i++)
		msg_add_str(&reply->command_warnings, &reply->n_command_warnings,
			    reply->warnings[i]);
}

/* Nobody is told to add --yes to a change that would then be refused. */
static int prefer_final_refusal(struct control *c, struct store_tx *tx, struct sw_error *err)
{
	struct sw_error final;

	if (ctl_check_tx(c, tx, &final) != 0)
		*err = final;
	return err->code;
}

int stack_risks_finish(struct deployment *d, struct sw_error *err)
{
	review_compare_containers(&d->review);
	if (d->is_rollback)
		review_restore_input(&d->review, d->target);
	else
		judge_input(d);
	review_record_partial(&d->review, d->stack_id);
	review_record_image_lines(&d->review, d->stack_id);
	/* An undo and a restore have had their yes, and have stopped the services by now. */
	bool has_consent = d->is_rollback || d->is_release;

	if (!has_consent && !d->request->dry_run && review_refuse_certain(&d->review, err) != 0)
		return prefer_final_refusal(d->control, d->tx, err);
	obstacles_find(d);
	bool is_obstructed = d->terms.holds && d->review.report->n_obstacles > 0;
	bool is_held = !d->request->dry_run && (is_obstructed || review_holds(&d->review));

	if (deploy_backup_check(d, err) != 0)
		return err->code;
	/* The backup comes last, or it would age while a person reads the risks. */
	if (is_held)
		d->review.report->wants_backup = false;
	is_held |= !d->request->dry_run && d->review.report->wants_backup;
	d->reply->risk_report = review_finish(&d->review);
	if (!is_held) {
		deploy_backup_report_entry(d);
		return 0;
	}
	/* Nobody is asked about a deploy that would then be refused. */
	if (ctl_check_tx(d->control, d->tx, err) != 0)
		return err->code;
	store_tx_clear(d->tx);
	d->reply->risk_report->is_held = true;
	return 0;
}

static void judge_protections(struct data_review *r, const Pb__Service *service)
{
	route_risks_add(r);
	ctl_review_service_protection(r, service);
}

static int settle(struct control *c, struct store_tx *tx, struct change_terms change,
		  Pb__IdReply *reply, struct sw_error *err)
{
	change.is_scoped = c->writer != NULL && c->writer->is_scoped;
	change.judge = judge_protections;
	if (review_change(tx, change, reply, err) != 0)
		return prefer_final_refusal(c, tx, err);
	if (!stack_risks_have_held(&reply->base))
		return 0;
	if (ctl_check_tx(c, tx, err) != 0)
		return err->code;
	store_tx_clear(tx);
	return 0;
}

int service_risks_settle(struct control *c, struct store_tx *tx, const Pb__RiskTerms *terms,
			 Pb__IdReply *reply, struct sw_error *err)
{
	return settle(c, tx, (struct change_terms){terms}, reply, err);
}

int service_risks_settle_rollback(struct control *c, struct store_tx *tx,
				  const Pb__RiskTerms *terms, Pb__IdReply *reply,
				  struct sw_error *err)
{
	return settle(c, tx, (struct change_terms){terms, .goes_back = true}, reply, err);
}

bool stack_risks_have_held(const ProtobufCMessage *reply)
{
	const Pb__RiskReport *report = NULL;

	if (reply->descriptor == &pb__stack_apply_reply__descriptor)
		report = ((const Pb__StackApplyReply *)reply)->risk_report;
	else if (reply->descriptor == &pb__id_reply__descriptor)
		report = ((const Pb__IdReply *)reply)->risk_report;
	return report != NULL && report->is_held;
}
