/** Takes a project's backup, and follows it to its end: for `stack backup`, and before a deploy. */
#pragma once

#include "base/buf.h"
#include "cli/client/client.h"
#include "cli/client/reporter.h"
#include "cli/output/progress_line.h"

struct backing_up {
	/* The caller sets these, and zeroes the rest. */
	struct client *client;
	const struct reporter *out;
	const char *stack;
	const char *target;             /* or NULL */
	const Pb__RiskReport *asked_by; /* of the deploy that waits for this backup, or NULL */
	uint64_t deadline_ms;           /* on the monotonic clock, or 0 */
	/* If set, this is called for each snapshot that has been written. `saved` names its data. */
	void (*on_snapshot)(const Pb__BackupResult *outcome, const char *saved);
	struct progress_line line;

	Pb__StackBackupReply *started;
	struct sw_buf saved; /* names, with commas between them */
	bool has_failed;
	bool is_incomplete; /* a command has failed */
};
void backing_up_fini(struct backing_up *b);

/** Waits for an earlier backup to end, and begins the runs. Sets b->started. */
int backing_up_begin(struct backing_up *b, struct sw_error *err) SW_MUST_CHECK;
/** Waits for the runs. Fails unless they have saved all data, and no command has failed. */
int backing_up_follow(struct backing_up *b, struct sw_error *err) SW_MUST_CHECK;
