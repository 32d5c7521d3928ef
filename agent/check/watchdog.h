/**
 * The agent's check of itself. A loop that has stopped can't report that, so a thread keeps telling
 * systemd that it turns, and systemd restarts an agent that falls silent (sd_notify(3)).
 */
#pragma once

#include "base/self_check.h"

struct watchdog;

/**
 * Takes systemd's settings out of the environment, so call this before any thread starts. Without
 * them, the other functions do nothing. The result is never freed.
 */
struct watchdog *watchdog_new(void);
/** Tells systemd that the agent has started, and begins to report. */
void watchdog_start(struct watchdog *w);
/** Fits struct sw_check_kind. That the loop has called it is all the work there is. */
void watchdog_note_turn(void *part, struct sw_check *c);
