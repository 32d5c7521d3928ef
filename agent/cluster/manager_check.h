/**
 * The self-check (base/self_check.h) of this node's manager. A manager tests its own log and reports
 * on that itself (manager/outage.c), so this check covers what it can't report: that it does not
 * start, or that its loop stands still. The cause is also left in the file "manager.fault" of the run
 * directory, for swarmctl. The agent has one such check, which is never freed.
 */
#pragma once

#include "agent/cluster/managerd.h"
#include "base/self_check.h"

struct manager_check;

/** The arguments must never be freed. */
struct manager_check *manager_check_new(uv_loop_t *loop, struct managerd *managerd,
					const char *run_dir);
/** These are for the row in agent/self_checks.c. `part` is the struct manager_check. */
void manager_check_begin(void *part, struct sw_check *c);
void manager_check_remedy(void *part);

/** What is known of a manager that has not answered. */
struct manager_symptoms {
	unsigned n_exits;       /* since it last worked */
	unsigned n_busy_checks; /* in a row, at which it was taken for busy */
	char state;             /* of its main thread, as in ps; 0 if there is no process */
	bool has_run;           /* since the last check */
};

enum manager_ailment {
	AILMENT_NONE, /* it is busy, as with loading its state, or gets too little processor time */
	AILMENT_EXITS,
	AILMENT_AWAITS_DISK,
	AILMENT_STOPPED,
	AILMENT_HANGS,
};

enum manager_ailment manager_check_diagnose(const struct manager_symptoms *s);
