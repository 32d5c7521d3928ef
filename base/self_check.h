/**
 * A self-check has a part of a daemon do a small piece of its real work, again and again. A part
 * that is alive, but has not done that work within its deadline, gets a finding (base/trouble.h)
 * and a remedy. The agent's table of checks is in agent/self_checks.c.
 *
 * This module has no clock and no timer: time is the number of calls to sw_check_tick. So a host
 * that was paused, or a daemon that got no processor, does not blame its parts for the lost time.
 * Use a check only on its event loop.
 */
#pragma once

#include "base/trouble.h"

#include <stdbool.h>

struct sw_check;

struct sw_check_kind {
	const char *phrase; /* of the finding; no other code may set that trouble */
	enum sw_trouble_effect effect;
	const char *silence; /* the finding's detail if the work does not end; NULL: no finding */
	unsigned period_s; /* between pieces of work; after an error, the next comes in a second */
	unsigned deadline_s; /* for one piece */
	unsigned patience_s; /* how long errors may go on before they count */
	unsigned recovery_s; /* how long the work must succeed to end a finding */
	/**
	 * Begins the work without blocking. sw_check_finish must follow once, now or later. No other
	 * piece begins until then. A part that has nothing to do finishes at once, without an error.
	 */
	void (*begin)(void *part, struct sw_check *c);
	/** May be NULL. Asked each second while work is under way; true renews the deadline. */
	bool (*is_advancing)(void *part);
	/** May be NULL. Runs when a finding begins, and while the work fails, at growing intervals. */
	void (*remedy)(void *part);
};

/** Set `kind` and `part`, and zero the rest. */
struct sw_check {
	const struct sw_check_kind *kind;
	void *part;
	bool is_working; /* a piece has begun, and has not been finished */
	bool has_failed; /* the last piece gave an error, or this one is past its deadline */
	bool has_finding;
	uint64_t n_finished;
	char error[SW_TROUBLE_DETAIL_SIZE]; /* empty unless `has_failed` */
	/* These are counted in ticks. */
	uint64_t now_s, due_s, deadline_s, remedy_due_s, remedy_interval_s;
	uint64_t changed_s; /* when `has_failed` last changed */
};

/** Call this once a second. */
void sw_check_tick(struct sw_check *c);
/** Begins a piece of work now, unless one is under way. */
void sw_check_begin(struct sw_check *c);
/** `error` says what was seen and what to do. It is NULL or empty if the work has succeeded. */
void sw_check_finish(struct sw_check *c, const char *error);
