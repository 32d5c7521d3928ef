/**
 * Implements base/loop.h and base/clock.h in virtual time. Link sim_loop.c in place of the real
 * implementations.
 *
 * A struct sim_process is one run of a program. Once it is marked dead, its events no longer fire,
 * as if it had been killed. The struct must stay allocated until the simulation ends.
 */
#pragma once

#include "tests/sim/sim_time.h"

#include <uv.h>

struct sim_process {
	uv_loop_t loop; /* never runs; its address just identifies the process */
	struct sim *sim;
	bool dead;
};

/** Makes the functions of base/clock.h return this simulation's time. */
void sim_set_clock_source(const struct sim *sim);
void sim_process_init(struct sim_process *p, struct sim *sim);
/** Returns the process that owns this loop. */
struct sim_process *sim_process_of(uv_loop_t *loop);
