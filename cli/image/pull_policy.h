/** Decides for each service, by Compose's `pull_policy` and --pull, whether a registry is asked. */
#pragma once

#include "cli/image/resolve.h"

/** Whether the command has `--pull never`. */
bool pull_is_forbidden(const struct cli *cli);
/**
 * Calls resolve_remaining_images for the stack's services. Under Compose's rules, `policy` is only
 * the default for them. Fails if pulling is forbidden and the cluster lacks an image.
 */
int pull_policy_resolve(struct cli *cli, const struct compose_result *stack,
			const struct object_list *deployed_services, enum resolve_policy policy,
			const Pb__ImageResolveRequest *early, struct sw_error *err) SW_MUST_CHECK;
