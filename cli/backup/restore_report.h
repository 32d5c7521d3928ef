/** Shows the table of a restore (proto/backup/restore_table.h), and says what in it deserves a second look. */
#pragma once

#include "cli/client/reporter.h"
#include "proto/backup/restore_table.h"

/** Prints the rows of all the tables as one. */
void restore_report_print(const struct reporter *out, struct restore_table *const *tables,
			  size_t n);

/** Each returns a sentence without its full stop, or NULL if it does not apply. The caller frees it. */
char *restore_report_passed_over(const struct restore_row *row);
char *restore_report_other_image(const struct restore_row *row);
char *restore_report_outdated(const struct restore_row *row);
char *restore_report_no_backup(const struct restore_row *row);
/** A failed command concerns a whole group, so only the first of its rows gets a sentence. */
char *restore_report_incomplete(const struct restore_table *t, const struct restore_row *row);

/** Names the node's own folders that a restore which has ended did not change. */
void restore_report_own_paths(const struct reporter *out, const Pb__VolumeStatusReply *status);
