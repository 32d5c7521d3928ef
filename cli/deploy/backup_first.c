#include "cli/deploy/backup_first.h"

#include "base/clock.h"
#include "base/mem.h"
#include "cli/deploy/wait_backup.h"
#include "proto/msg.h"

/* Another deploy, or new data, makes the leader want another. */
enum { BACKUPS_MAX = 3 };

/* Whatever the cause, the exit status says that the deploy has failed. */
static int fail_without_backup(struct sw_error *err)
{
	const struct sw_error cause = *err;

	return sw_fail(err, SW_EPRECOND,
		       "nothing was deployed, because the backup before it has failed: %s. To "
		       "deploy without one, add --no-backup",
		       cause.msg);
}

static void set_runs(Pb__RiskTerms *terms, const Pb__StackBackupReply *started)
{
	while (terms->n_backup_runs > 0)
		msg_free(&terms->backup_runs[--terms->n_backup_runs]->base);
	for (size_t i = 0; i < started->n_runs; i++)
		msg_add(&terms->backup_runs, &terms->n_backup_runs,
			msg_clone(&started->runs[i]->base));
}

int backup_first_take(struct review *r, const char *stack, const Pb__RiskReport *report,
		      struct sw_error *err)
{
	uint64_t timeout_ms = r->clearing.timeout_ms;
	sw_auto(backing_up) struct backing_up b = {
		.client = r->client,
		.out = r->out,
		.stack = stack,
		.target = report->backup_target,
		.asked_by = report,
		.deadline_ms = timeout_ms != 0 ? sw_mono_ms() + timeout_ms : 0,
		.line.is_quiet = r->out->is_quiet,
	};

	if (r->n_backups++ == BACKUPS_MAX)
		return sw_fail(err, SW_ECONFLICT,
			       "nothing was deployed, because %s has changed during each of %d "
			       "backups: try again",
			       stack, BACKUPS_MAX);
	if (!r->out->is_quiet) {
		fprintf(reporter_progress(r->out), "Backing up %s to %s first\n", stack, b.target);
		fflush(reporter_progress(r->out));
	}
	if (backing_up_begin(&b, err) != 0 || backing_up_follow(&b, err) != 0)
		return fail_without_backup(err);
	set_runs(r->terms, b.started);
	return 0;
}
