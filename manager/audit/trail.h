/**
 * One manager's audit trail (docs/operate/audit.md). Adding to it never waits and never fails: lines
 * wait in memory for the disk, and a line that says "gap" stands for those that found no room.
 */
#pragma once

#include "base/loop.h"
#include "proto/control.pb-c.h"

/* What one operator may add. The rest is counted, in a line a minute for each method and result. */
enum { TRAIL_CALLS_BURST = 2000, TRAIL_CALLS_PER_MINUTE = 10 };
enum { TRAIL_REFUSALS_BURST = 100, TRAIL_REFUSALS_PER_MINUTE = 1 };
enum { TRAIL_READ_TIMEOUT_MS = 20000 };

#define TRAIL_REFUSED "refused"

/** The strings may hold anything. */
struct trail_entry {
	const char *name, *address, *method, *object, *result;
	/* Tools repeat such a call, so it has an allowance of its own, as large as that for refusals. */
	bool is_polled;
};

struct trail;

/** Blocks briefly. */
struct trail *trail_new(uv_loop_t *loop, struct sw_refcount *refcount, const char *state_dir);
void trail_add(struct trail *t, const struct trail_entry *e);
/** Calls cb once, with all of the reply but `managers`. If too many wait, it does so at once. */
void trail_read(struct trail *t, const Pb__AuditRequest *request,
		void (*cb)(void *arg, Pb__AuditReply *reply), void *arg);
/** Writes what is left. Call trail_free when the refcount has reached zero. */
void trail_close(struct trail *t);
void trail_free(struct trail *t);
