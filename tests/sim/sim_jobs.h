/**
 * Creates the jobs of the simulated cluster, and checks their invariants. A run is one execution of
 * a job. A tick is a time at which a scheduled job is due.
 */
#pragma once

#include "base/rand.h"
#include "manager/store/tx.h"

enum {
	SIM_JOB_TOTAL_TASKS = 20,
	SIM_JOB_MAX_CONCURRENT = 5,
	SIM_JOB_PERIOD_MS = 3000,
	SIM_JOB_MAX_TICK_DELAY_MS = 1000 /* how late a scheduled run may start */
};

/**
 * Creates a job and returns its ID. If `is_scheduled` is set, the job runs one task every
 * SIM_JOB_PERIOD_MS; otherwise it runs until SIM_JOB_TOTAL_TASKS tasks have completed.
 */
uint64_t sim_job_create(struct store_tx *tx, struct sw_rand *rand, const char *name,
			bool is_scheduled);
/**
 * Compares a job before and after a change. Checks that no tick was lost or repeated, and that no
 * run has more completed tasks than it should. Returns the violation, or NULL.
 */
const char *sim_job_check_change(const Pb__Service *old, const Pb__Service *new);
/** Checks the final state, after a period without faults. Returns the violation, or NULL. */
const char *sim_job_check_final_state(const struct store *s, const Pb__Service *svc,
				      int64_t now_ms);
/** Checks that no run has more concurrent tasks than allowed. Returns the violation, or NULL. */
const char *sim_job_check_concurrency(const struct store *s, const Pb__Service *svc);
