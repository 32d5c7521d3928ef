/** Judges whether each service that a deploy changes could start (docs/protocols/obstacles.md). */
#pragma once

#include "manager/control/deploy/deployment.h"

/**
 * Adds the obstacles to the review's report, if the terms ask for them. A dry run also gets a risk for each that
 * is final, and a warning for each that would make the deploy wait. Call this once the transaction is
 * complete.
 */
void obstacles_find(struct deployment *d);
