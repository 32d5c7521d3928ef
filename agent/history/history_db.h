/**
 * A node's history on disk (docs/formats/history.md). The functions block, and one thread at a time
 * may use them. They open the file when needed. A damaged file is renamed, which is logged, and the
 * call goes on with a new one.
 */
#pragma once

#include "base/error.h"
#include "proto/monitor/history_figures.h"

/** Set `path`, and zero the rest. */
struct history_db {
	const char *path;
	struct sqlite3 *conn;
	int64_t tidied_period_ms; /* the half hour in which the samples were last rolled up */
};

void history_db_close(struct history_db *db);
/** Closes and deletes the file. */
void history_db_remove(struct history_db *db);
/**
 * Stores the marks and the sample for the interval that begins at `time_ms`, in one transaction.
 * `sample` may be NULL. In each new half hour, it also rolls up and drops old samples.
 */
int history_db_write(struct history_db *db, int64_t time_ms, const Pb__HistorySample *sample,
		     const Pb__KeptMarks *marks, struct sw_error *err) SW_MUST_CHECK;
/** The caller frees *ret. A sample whose checksum is wrong is a gap. */
int history_db_read(struct history_db *db, const Pb__NodeHistoryRequest *request,
		    Pb__NodeHistory **ret, struct sw_error *err) SW_MUST_CHECK;
