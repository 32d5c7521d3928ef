/** The steps of `stack restore`, which `init --from-target` takes for each project too. */
#pragma once

#include "cli/client/client.h"
#include "cli/client/reporter.h"
#include "proto/backup/restore_table.h"

struct project_wish {
	const char *stack;
	const char *new_name; /* restores the data for this stack instead; or NULL */
	const char *target;   /* NULL means every target that the project uses */
	const char *snapshot; /* the beginning of an ID, or NULL */
	const char *origin;   /* or NULL */
	int64_t until_ms;     /* INT64_MAX for the last backup */
	bool brings_release;  /* also deploys the release that wrote the data */
	bool is_dry_run;
	bool is_detached; /* returns once the restore has begun */
	/*
	 * The cluster has been lost, and no project has started on the new one. So nothing is asked, and
	 * the caller shows the table and lists its gaps.
	 */
	bool is_recovery;
};

struct project_choice {
	Pb__StackBackupsReply *list;
	struct restore_table table;
};
void project_choice_fini(struct project_choice *choice);

/** Lists the backups, and makes the table. Returns SW_ENOTFOUND if the project has no such backup. */
int project_choose_backups(struct client *client, const struct reporter *out,
			   const struct project_wish *wish, struct project_choice *ret,
			   struct sw_error *err) SW_MUST_CHECK;
/**
 * Has the managers restore what the table says, and follows that until the data is in place. It does
 * not wait for the services. Unless `out->says_yes`, it asks about each doubt, or fails if it can't ask.
 */
int project_restore_chosen(struct client *client, const struct reporter *out,
			   const struct project_wish *wish, struct project_choice *choice,
			   struct sw_error *err) SW_MUST_CHECK;
/** Takes both steps. */
int project_restore(struct client *client, const struct reporter *out,
		    const struct project_wish *wish, struct sw_error *err) SW_MUST_CHECK;
