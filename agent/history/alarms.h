/** Follows the trends (trends.h) in this node's samples, and reports them as troubles. */
#pragma once

#include "agent/history/ledger.h"
#include "agent/history/trends.h"
#include "base/disk_space.h"

/** All zeros is empty. */
struct alarms {
	struct sw_strmap services, routes; /* only those that are in trouble or on the way there */
	struct sw_strmap zombies;          /* likewise, for services */
	struct disk_trend disk, inodes;
};

/** The sample must have the node's row. */
void alarms_update(struct alarms *a, const Pb__HistorySample *sample, const struct ledger *ledger);
/** Samples have no inodes, so call this along with each. */
void alarms_update_inodes(struct alarms *a, const struct sw_disk_space *space);
/** Ends all troubles, and leaves `a` empty. */
void alarms_fini(struct alarms *a);
