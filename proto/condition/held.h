/** Tells whether a restored cluster keeps a service stopped, so that no command waits for it to run. */
#pragma once

#include "base/str.h"
#include "proto/types.pb-c.h"

/** The Service.blocked_reason of such a service. Release 0.6 writes the same. */
#define HELD_BY_CLUSTER_TEXT \
	"the restored cluster has not started its services yet (swarmctl status)"

static inline bool service_is_held_by_cluster(const Pb__Service *s)
{
	return sw_streq(s->blocked_reason, HELD_BY_CLUSTER_TEXT);
}
