/* Deploys as a client with --yes does. */
#pragma once

#include "tests/unit/control_fixture.h"

/* Repeats a call that is held, with all of its risks accepted. The caller frees *ret in any case. */
static inline int deploy_with_yes(struct world *world, const Pb__StackApplyRequest *first,
				  Pb__StackApplyReply **ret)
{
	Pb__StackApplyRequest r = *first;
	Pb__RiskTerms terms = PB__RISK_TERMS__INIT;

	if (first->risk_terms != NULL)
		terms = *first->risk_terms;
	r.risk_terms = &terms;
	*ret = new_stack_apply_reply();
	int rc = handle_request(world, ctl_tx_for_stack_apply, &r, *ret);

	if (rc != 0 || !(*ret)->risk_report->is_held)
		return rc;
	sw_automsg Pb__StackApplyReply *held = *ret;
	sw_autofree uint64_t *keys = sw_new_n(uint64_t, held->risk_report->n_risks + 1);

	for (size_t i = 0; i < held->risk_report->n_risks; i++)
		keys[i] = held->risk_report->risks[i]->key;
	terms.accepted = keys;
	terms.n_accepted = held->risk_report->n_risks;
	*ret = new_stack_apply_reply();
	return handle_request(world, ctl_tx_for_stack_apply, &r, *ret);
}

/* The same as a build_tx_fn. A dry run tells the keys of the risks. */
static inline int apply_with_yes(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
				 ProtobufCMessage *reply, struct sw_error *err)
{
	Pb__StackApplyRequest r = *(const Pb__StackApplyRequest *)m;
	sw_automsg Pb__StackApplyReply *plan = new_stack_apply_reply();
	Pb__RiskTerms terms = PB__RISK_TERMS__INIT;
	uint64_t keys[8];

	if (r.risk_terms != NULL)
		terms = *r.risk_terms;
	r.risk_terms = &terms;
	r.dry_run = true;
	if (ctl_tx_for_stack_apply(c, tx, &r.base, &plan->base, err) != 0)
		return err->code;
	for (; terms.n_accepted < plan->risk_report->n_risks && terms.n_accepted < SW_COUNT(keys);
	     terms.n_accepted++)
		keys[terms.n_accepted] = plan->risk_report->risks[terms.n_accepted]->key;
	terms.accepted = keys;
	r.dry_run = ((const Pb__StackApplyRequest *)m)->dry_run;
	return ctl_tx_for_stack_apply(c, tx, &r.base, reply, err);
}
