/** The names of a plan's risks (docs/protocols/risks.md). */
#pragma once

#include "proto/deploy.pb-c.h"

#include <stdbool.h>

/** Returns a word such as "hidden-data", which scripts may rely on. */
const char *risk_code(Pb__RiskKind kind);
/** Whether the managers can be sure of such a risk without asking a node or a registry. */
bool risk_needs_no_facts(Pb__RiskKind kind);
/** Whether the report's risks are a guess until the caller has found something out. */
bool risk_report_has_wishes(const Pb__RiskReport *report);
/** Returns a sentence without a capital or a period. The caller frees it. */
char *obstacle_describe(const Pb__Obstacle *o, const char *cause);
