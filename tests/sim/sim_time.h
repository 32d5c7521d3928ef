/** Virtual time and seeded randomness. Events that are due together fire in order of creation. */
#pragma once

#include "base/rand.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct sim_event;

struct sim {
	uint64_t now_ms;
	struct sw_rand rand;
	struct sim_event *heap;
	size_t n_events, cap;
	uint64_t next_sequence;
};

void sim_init(struct sim *s, uint64_t seed);
void sim_fini(struct sim *s); /* calls fn(arg, false) for events that have not fired */
/**
 * Schedules a call of fn(arg, true) in `ms` milliseconds. If the simulation ends first, `fn` is
 * called with `fire` set to false, and must only clean up.
 */
void sim_after(struct sim *s, uint64_t ms, void (*fn)(void *arg, bool fire), void *arg);
/**
 * Fires the next event that is due by `until`, and advances to its time. If there is none, advances
 * to `until` and returns false.
 */
bool sim_step(struct sim *s, uint64_t until);
/** Returns true with a probability of `percent` in 100. */
bool sim_chance(struct sim *s, unsigned percent);
