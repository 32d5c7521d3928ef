/**
 * Brings a project's release back from a target that keeps the cluster
 * (docs/protocols/saved-cluster.md). Only full operators may do this. It also works while the cluster
 * is paused. `target` is a name, or NULL if only one target keeps the cluster.
 */
#pragma once

#include "cli/client/client.h"
#include "cli/client/reporter.h"

/**
 * Has a manager load the release's built images and sent files, from where any node can fetch them.
 * What it has already is not read. If `release` is NULL, it loads what the stack's services use now,
 * and `stack` may then be "" for the services that are in no stack.
 *
 * A part that can't be had is no error: *ret_lacks gets a sentence for each, and stays NULL otherwise.
 * The caller prints and frees them. Returns SW_ENOTFOUND if the target lacks a release that is named.
 */
int saved_release_fetch(struct client *client, const struct reporter *out, const char *target,
			const char *stack, const char *release, char ***ret_lacks,
			struct sw_error *err) SW_MUST_CHECK;

/** Like saved_release_fetch, for what a rollback to that generation of the stack uses. */
int saved_release_fetch_generation(struct client *client, const struct reporter *out,
				   const char *stack, uint64_t generation, char ***ret_lacks,
				   struct sw_error *err) SW_MUST_CHECK;
/**
 * Loads what a rollback to that generation of the stack uses, where 0 means the previous one. Returns
 * whether a target has been read, and warns of whatever has gone wrong.
 */
bool saved_release_fetch_for_rollback(struct client *client, const struct reporter *out,
				      const char *stack, uint64_t generation);

struct review;
/** Serves as the `plan` of a review whose request is a KeptReleaseRequest. */
int saved_release_review_on_plan(struct review *r, Pb__StackApplyReply **ret,
				 struct sw_error *err) SW_MUST_CHECK;
/** The remedies are a deploy's. A carry would also put the present data over the restored data. */
void saved_release_drop_remedies(Pb__RiskReport *report);
/** Prints the plan and the risks of saved_release_deploy. Fails if that deploy would be refused. */
int saved_release_print_plan(struct client *client, const struct reporter *out, const char *target,
			     const char *stack, const char *release,
			     struct sw_error *err) SW_MUST_CHECK;

/**
 * Deploys a release that has been fetched, and removes the services that were added since. The stack
 * need not exist. This prints the leader's warnings, asks nothing, and does not wait for the services.
 * `operation_id` is that of the restore or undo which awaits the release, or 0. The caller frees *ret.
 */
int saved_release_deploy(struct client *client, const struct reporter *out, const char *target,
			 const char *stack, const char *release, uint64_t operation_id,
			 Pb__StackApplyReply **ret, struct sw_error *err) SW_MUST_CHECK;
