/** Prints the risks of a plan (docs/operate/risks.md). */
#pragma once

#include "base/json.h"
#include "proto/deploy.pb-c.h"

#include <stdio.h>

/** Says how to avoid the risk, as a sentence without a capital or a period, or "". The caller frees it. */
char *risk_describe_remedy(const Pb__Risk *risk);
/** Prints a line such as "SUBJECT has 2 risks:", and then the risks. Prints nothing if `n` is 0. */
void risks_print(FILE *f, const char *subject, Pb__Risk *const *risks, size_t n);
/** Returns an array, which the caller owns. `report` may be NULL. */
json_t *risks_to_json(const Pb__RiskReport *report);
