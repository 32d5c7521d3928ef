/** Limits that the scheduler and the agents must agree on. */
#pragma once

/** A Linux bridge has 1,023 ports, of which the agent keeps three for itself. */
enum { TASKS_PER_BRIDGE_MAX = 1020 };
