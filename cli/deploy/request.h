/** Turns a prepared deploy into its call of StackApply. */
#pragma once

#include "cli/deploy/deploy.h"

struct deploy_request {
	Pb__StackApplyRequest message; /* borrows from the deploy */
	Pb__DeployIntent *intent;
};
void deploy_request_fini(struct deploy_request *r);

struct deploy_request request_make(const struct deploy *d);
/**
 * Does the leader's merge here, but without the scope of ports. This is for `adopt`, which keeps the
 * resulting spec until the move, and then sets the scope itself.
 */
int request_merge_now(struct deploy *d, struct sw_error *err) SW_MUST_CHECK;

/** Whether request_fit needs FACT_NODES. */
bool request_fit_depends_on_nodes(const Pb__StackSpec *spec);
/** Drops what the cluster's format lacks, and, with a warning, what no node has a grant for. */
void request_fit(const struct deploy *d, Pb__StackSpec *spec);
