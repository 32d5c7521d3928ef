/** Finds all the grants (proto/grant.h) that a project lacks, before its images are built. */
#pragma once

#include "cli/client/client.h"
#include "cli/compose/compose.h"

/**
 * Fails if a service lacks a grant. If several do, prints a line for each. Any other problem is left
 * for the deploy to report. `record` is as in StackApplyRequest.project.
 */
int grants_check(struct client *c, const struct compose_result *project, Pb__Project *record,
		 struct sw_error *err) SW_MUST_CHECK;
