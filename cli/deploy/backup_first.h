/** The client's part of "before: deploy" (docs/protocols/deploy.md#the-backup-before-a-deploy). */
#pragma once

#include "cli/deploy/review.h"

/** Takes the backup that the report wants, and puts its runs into the review's terms. */
int backup_first_take(struct review *r, const char *stack, const Pb__RiskReport *report,
		      struct sw_error *err) SW_MUST_CHECK;
