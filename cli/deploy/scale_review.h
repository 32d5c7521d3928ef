/** Settles the risks of scaling deployed services, which is no deploy, as a deploy would. */
#pragma once

#include "cli/deploy/review.h"

/**
 * `pairs` are FULL_NAME=REPLICAS, and `services` are the deployed ones of the stack. `review` needs no
 * request. If the scaling would go on anyway, this does nothing, because the managers then warn.
 */
int scale_review(struct review *review, const char *stack, const struct object_list *services,
		 char *const *pairs, struct sw_error *err) SW_MUST_CHECK;
