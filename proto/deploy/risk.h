/** The names of a plan's risks (docs/protocols/risks.md). */
#pragma once

#include "proto/deploy.pb-c.h"

/** Returns a word such as "hidden-data", which scripts may rely on. */
const char *risk_code(Pb__RiskKind kind);
