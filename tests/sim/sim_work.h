/**
 * Jobs and schedules in the simulated cluster: their creation, and the invariants of their rows.
 */
#pragma once

#include "base/rand.h"
#include "manager/store/tx.h"

enum {
	SIM_JOB_TOTAL = 20,
	SIM_JOB_CONCURRENT = 5,
	SIM_JOB_EVERY_MS = 3000,
	SIM_JOB_LATE_MS = 1000
};

/**
 * Creates a job with SIM_JOB_TOTAL completions or, with `cron`, one that runs a task every
 * SIM_JOB_EVERY_MS. The ID is random.
 */
uint64_t sim_job_create(struct store_tx *tx, struct sw_rand *r, const char *name, bool cron);
/**
 * Checks a change to a job for lost or repeated ticks, and for runs with too many tasks. Returns
 * the violation, or NULL.
 */
const char *sim_job_check(const Pb__Service *old, const Pb__Service *new);
/** Checks the final state, after a period without faults. Returns the violation, or NULL. */
const char *sim_job_check_end(const struct store *s, const Pb__Service *svc, int64_t now);
/** A run must never have more concurrent tasks than allowed. */
const char *sim_job_check_tasks(const struct store *s, const Pb__Service *svc);
