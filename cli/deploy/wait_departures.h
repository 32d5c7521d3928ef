/** The end of the wait for a removal: the managers have dropped the tasks, and the nodes delete the containers. */
#pragma once

#include "cli/client/waiting.h"

/** Keeps what the managers have answered to the removal of a service or stack. It may be NULL. */
void departures_note(struct waiting *waiting, uint64_t id, const Pb__Departures *departures);
/** Waits for what was noted under the ID. A node that does not answer only draws a warning. */
int departures_wait(struct waiting *waiting, uint64_t id, const char *name,
		    struct sw_error *err) SW_MUST_CHECK;
