/** Makes the plan of a deploy from its transaction, for a dry run and a real deploy alike. */
#pragma once

#include "manager/control/deploy/deployment.h"

/**
 * Fills in the reply's `plan`, and from that its lists `created`, `updated`, `removed` and `started`.
 * Call it once the transaction is complete.
 */
void plan_describe(const struct deployment *d);
