/** Follows the trends (trends.h) in this node's samples, and reports them as troubles. */
#pragma once

#include "agent/history/ledger.h"
#include "agent/history/trends.h"

/** All zeros is empty. */
struct alarms {
	struct sw_strmap services, routes; /* only those that are in trouble or on the way there */
	struct disk_trend disk;
};

/** The sample must have the node's row. */
void alarms_update(struct alarms *a, const Pb__HistorySample *sample, const struct ledger *ledger);
/** Ends all troubles, and leaves `a` empty. */
void alarms_fini(struct alarms *a);
