/** Chooses the snapshots from which a project is restored. This module does no I/O. */
#pragma once

#include "proto/backup_rules.h"

/** The pointers to snapshots lead into the list that the choice was made from. */
struct backup_choice {
	const Pb__BackupSnapshot *main; /* the project's backup, or else the latest source */
	Pb__RestoreSource **sources;
	size_t n_sources;
	char **missing;  /* data that `main` names as absent, and that no other snapshot has */
	char **outdated; /* a sentence for each piece of data whose own target has no backup of it */
	/* A later backup that was passed over, because it lacks some of the project's data. */
	const Pb__BackupSnapshot *passed_over;
	/* If data of `main` has started empty: the last backup of what was there before. */
	const Pb__BackupSnapshot *before_empty;
	char *emptied;      /* that data, for display */
	int64_t emptied_ms; /* its first backup since */
};

/** `list` may have the snapshots of several targets. */
int backup_choose(const Pb__StackBackupsReply *list, const struct backup_wish *wish,
		  struct backup_choice *ret, struct sw_error *err) SW_MUST_CHECK;
void backup_choice_fini(struct backup_choice *c);
/** Returns the data of which the snapshot at `index` is the first backup after an empty start. */
char **backup_list_fresh_starts(const Pb__StackBackupsReply *list, size_t index);
/** Moves another target's snapshots into the list. Each target's stay in their order. */
void backup_list_merge(Pb__StackBackupsReply *list, Pb__StackBackupsReply *other);
