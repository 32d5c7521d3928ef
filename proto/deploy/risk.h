/** The names of a plan's risks (docs/protocols/risks.md). */
#pragma once

#include "proto/deploy.pb-c.h"

/** Returns a word such as "hidden-data", which scripts may rely on. */
const char *risk_code(Pb__RiskKind kind);
/** Returns a sentence without a capital or a period. The caller frees it. */
char *obstacle_describe(const Pb__Obstacle *o, const char *cause);
