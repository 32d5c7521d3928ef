/** Finds out what the leader wants to know about images and data before it judges a plan's risks. */
#pragma once

#include "cli/client/client.h"

/**
 * Adds an answer to `terms` for each wish of the report. What can't be found out is answered too: such
 * an image is unknown, and such data is written. A read-only caller may not look into directories.
 */
void risk_facts_answer(struct client *client, bool is_read_only, const Pb__RiskReport *report,
		       Pb__RiskTerms *terms);
