/**
 * Makes the call of a deploy or a rollback, which the leader holds until its risks are settled
 * (docs/protocols/deploy.md#risks-in-the-client). This finds the facts that the leader wants, shows
 * the risks, decides, and calls again.
 */
#pragma once

#include "cli/client/client.h"
#include "cli/client/reporter.h"
#include "cli/deploy/obstacles.h"

/** What becomes of a change with risks. */
enum risk_policy {
	RISKS_ASK,    /* it needs a yes, but a guess is only a warning */
	RISKS_REFUSE, /* --refuse-risks: nobody is asked, and a guess counts too */
	RISKS_WARN,   /* the yes has been given to a larger change, of which this is a step */
};

struct review {
	/* The caller sets these, and zeroes the rest. */
	struct client *client;
	const struct reporter *out;
	ProtobufCMessage *request; /* a StackApplyRequest or a StackRollbackRequest, or NULL */
	enum risk_policy policy;
	bool is_read_only; /* the caller is known to be able to plan only */
	Pb__RiskTerms
		*terms; /* owned; may be NULL, or have `carries`, `files` and `former_stacks` */
	/* For any other request, makes its dry run with `terms`. Only review_plan may then be used. */
	int (*plan)(struct review *r, Pb__StackApplyReply **ret, struct sw_error *err);
	struct clearing clearing; /* is needed if the terms have `checks_starts` */

	bool only_plans; /* so obstacles are reported, and nothing is done about them */
	unsigned n_fact_rounds;
	unsigned n_backups;
	bool is_settled; /* on a dry run */
};
/** The request points to the terms until then. */
void review_fini(struct review *r);

/** Makes a dry run that has all the facts. Prints no risk. The caller frees *ret, even after an error. */
int review_plan(struct review *r, Pb__StackApplyReply **ret, struct sw_error *err) SW_MUST_CHECK;
/** Deals with the obstacles of a dry run, for a caller that makes the real call in another way. */
int review_clear_obstacles(struct review *r, struct sw_error *err) SW_MUST_CHECK;
/**
 * Decides on a dry run, checks the room for any copies, and takes the backup that the leader wants. Call
 * this before changing something that the managers would not undo if they refused the deploy.
 */
int review_settle(struct review *r, struct sw_error *err) SW_MUST_CHECK;
/**
 * Decides on a dry run of a request that is not final, and leaves the outcome in `terms`. Fails only if
 * the decision is to stop.
 */
int review_preview(struct review *r, struct sw_error *err) SW_MUST_CHECK;
/** Makes the real call. Each risk is printed once. The caller frees *ret, even after an error. */
int review_apply(struct review *r, Pb__StackApplyReply **ret, struct sw_error *err) SW_MUST_CHECK;
/**
 * Makes a call that changes or scales one service, or its dry run, until the leader has taken it. `terms`
 * is the request's member for them. The caller frees *ret, even after an error.
 */
int review_call_for_service(struct review *r, enum cli_method method, ProtobufCMessage *request,
			    Pb__RiskTerms **terms, Pb__IdReply **ret,
			    struct sw_error *err) SW_MUST_CHECK;
/** Only decides, for a change that is no deploy. `report` may be NULL. */
int review_decide(struct review *r, const Pb__RiskReport *report,
		  struct sw_error *err) SW_MUST_CHECK;
/** Fails as review_apply would under RISKS_REFUSE. This is for a plan that has been printed. */
int review_refuse_plan(const struct reporter *out, const Pb__StackApplyReply *plan,
		       struct sw_error *err) SW_MUST_CHECK;
