/**
 * Virtual time and seeded randomness. Events that are due at the same time fire in the order in
 * which they were scheduled.
 */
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
	size_t n_events, heap_capacity;
	uint64_t next_sequence; /* a counter that orders events due at the same time */
};

void sim_init(struct sim *s, uint64_t seed);
/** Cancels the events that have not fired (see sim_schedule). */
void sim_fini(struct sim *s);
/**
 * Schedules a call to fn(arg, true) after `delay_ms`. If the simulation ends first, `fn` is called
 * with `should_run` set to false, and must only clean up.
 */
void sim_schedule(struct sim *s, uint64_t delay_ms, void (*fn)(void *arg, bool should_run),
		  void *arg);
/**
 * Fires the next event that is due by `until_ms`, and advances the clock to the event's time. If
 * there is no such event, advances the clock to `until_ms` and returns false.
 */
bool sim_step(struct sim *s, uint64_t until_ms);
/** Returns true `percent` times out of 100, on average. */
bool sim_chance(struct sim *s, unsigned percent);
