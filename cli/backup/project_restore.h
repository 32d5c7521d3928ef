/** The steps of `stack restore`, which `init --from-target` takes for each project too. */
#pragma once

#include "cli/client/client.h"
#include "cli/client/reporter.h"
#include "proto/backup_choice.h"

struct project_wish {
	const char *stack;
	const char *new_name; /* restores the data for this stack instead; or NULL */
	const char *target;   /* NULL means every target that the project uses */
	const char *snapshot; /* the beginning of an ID, or NULL */
	const char *origin;   /* or NULL */
	int64_t until_ms;     /* INT64_MAX for the last backup */
	bool takes_latest;    /* even if the data has started empty lately */
	bool brings_release;  /* also deploys the release that wrote the data */
	bool is_dry_run;
	bool is_detached; /* returns once the restore has begun */
	/** May be NULL. Called before anything changes, with the backups that were chosen. */
	void (*on_chosen)(void *arg, const struct backup_choice *choice);
	void *arg;
};

/**
 * Chooses the backups, has the managers restore them, and follows that until the data is in place.
 * It does not wait for the services. Returns SW_ENOTFOUND if the project has no such backup. Unless
 * `out->says_yes`, it asks about each doubt, or fails if it can't ask.
 */
int project_restore(struct client *client, const struct reporter *out,
		    const struct project_wish *wish, struct sw_error *err) SW_MUST_CHECK;
