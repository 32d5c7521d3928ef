/**
 * Starts a place over, and keeps what it held as PLACE.kept-DATE-TIME. An operator first announces the
 * reset to the very directory or file, and a task that carries the reset's ID then performs it. So
 * it happens once at most, between two tasks, and never to data that has come from elsewhere since.
 */
#pragma once

#include "agent/project/workdir.h"

/** Does nothing if the place does not exist. */
int reset_announce(const struct workdir *w, const char *place, uint64_t id,
		   struct sw_error *err) SW_MUST_CHECK;
/** Returns the place, or a directory around it, that awaits this reset, or NULL. The caller frees it. */
char *reset_find_due(const struct workdir *w, const char *place, uint64_t id);
/** The name that the place's content would get now. The caller frees it. */
char *reset_choose_kept_place(const struct workdir *w, const char *place, uint64_t id);
/** A container that has the place mounted goes on writing to what is kept. */
int reset_perform(const struct workdir *w, const char *place, uint64_t id,
		  struct sw_error *err) SW_MUST_CHECK;
