/** Runs x-swarm-before-backup in the containers that can write to a group. */
#pragma once

#include "agent/volume/internal.h"

struct before_backup {
	bool has_run;  /* some command may have changed the files */
	char *failure; /* as in BackupItem.command_failure, or NULL; the caller frees it */
};

/**
 * Call this on a worker's thread. The commands run one after the other, because replicas may write the
 * same dump. One that fails does not stop the others. This fails only if the work is canceled, which
 * kills the command.
 */
int before_backup_run(struct duties *d, struct worker *w, const Pb__VolumeGroup *g,
		      struct before_backup *ret, struct sw_error *err) SW_MUST_CHECK;
