#include "agent/history/history_db.h"

#include "base/blocking.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

#include <errno.h>
#include <fcntl.h>
#include <sqlite3.h>
#include <stdio.h>

enum { FINE_BYTES_MAX = 96 << 20, COARSE_BYTES_MAX = 64 << 20 };
enum { MARKS_PER_SUBJECT_MAX = 1000, MARKS_MAX = 30000, WEIGHT_MAX = HISTORY_COARSE_MS / 1000 };

/*
 * A commit rewrites each page that it touches, twice, so the pages are small. With an exclusive
 * lock, the log's index needs no mapped file, to which a write would crash on a full disk.
 */
static const char schema[] =
	"PRAGMA page_size=1024; PRAGMA locking_mode=EXCLUSIVE; PRAGMA journal_mode=WAL;"
	"PRAGMA synchronous=NORMAL; PRAGMA cache_size=-256; PRAGMA temp_store=MEMORY;"
	"PRAGMA secure_delete=OFF; PRAGMA journal_size_limit=2097152; PRAGMA max_page_count=204800;"
	"CREATE TABLE IF NOT EXISTS fine("
	" n INTEGER PRIMARY KEY, time_ms INTEGER UNIQUE, weight INTEGER, hash INTEGER, data BLOB);"
	"CREATE TABLE IF NOT EXISTS coarse("
	" n INTEGER PRIMARY KEY, time_ms INTEGER UNIQUE, weight INTEGER, hash INTEGER, data BLOB);"
	"CREATE TABLE IF NOT EXISTS marks("
	" n INTEGER PRIMARY KEY, subject_kind INTEGER, subject TEXT, kind TEXT, key INTEGER,"
	" time_ms INTEGER, end_ms INTEGER, last_ms INTEGER, count INTEGER, text TEXT,"
	" UNIQUE(subject_kind, subject, kind, key));";

#define SELECT_SAMPLES(table) \
	"SELECT time_ms, weight, hash, data FROM " table " WHERE time_ms >= ?1 AND time_ms < ?2"
/* ?3 is HISTORY_COARSE_MS. */
#define NOT_ROLLED_UP "time_ms - time_ms % ?3 NOT IN (SELECT time_ms FROM coarse)"
#define PUT_SAMPLE(table) \
	"INSERT OR REPLACE INTO " table "(time_ms, weight, hash, data) VALUES(?1, ?2, ?3, ?4)"
/* Rows go in the order in which they came, so a clock that jumps can't make the others look old. */
#define DROP_OLD_SAMPLES(table)                                                                \
	"DELETE FROM " table " WHERE n IN (SELECT n FROM (SELECT n, row_number() OVER w AS i," \
	" sum(size) OVER w AS bytes FROM (SELECT n, length(data) AS size FROM " table ")"      \
	" WINDOW w AS (ORDER BY n DESC)) WHERE i > ?1 OR bytes > ?2)"

/* The functions below return SQLite's codes. A statement that is NULL has failed to prepare. */

static void statement_cleanup(sqlite3_stmt **stmt)
{
	sqlite3_finalize(*stmt);
}
#define sw_autostmt __attribute__((cleanup(statement_cleanup)))

/* Binds the first three parameters, as far as the statement has them. */
static sqlite3_stmt *prepare(struct history_db *db, const char *sql, int64_t a, int64_t b,
			     int64_t c)
{
	const int64_t numbers[] = {a, b, c};
	sqlite3_stmt *stmt = NULL;

	sqlite3_prepare_v2(db->conn, sql, -1, &stmt, NULL);
	for (int i = 0; i < 3 && i < sqlite3_bind_parameter_count(stmt); i++)
		sqlite3_bind_int64(stmt, i + 1, numbers[i]);
	return stmt;
}

static int step(struct history_db *db, sqlite3_stmt *stmt)
{
	int rc = stmt != NULL ? sqlite3_step(stmt) : sqlite3_errcode(db->conn);

	return rc == SQLITE_DONE ? SQLITE_OK : rc;
}

static int run(struct history_db *db, const char *sql, int64_t a, int64_t b)
{
	sw_autostmt sqlite3_stmt *stmt = prepare(db, sql, a, b, 0);

	return step(db, stmt);
}

/* ---- reading ---- */

/* Adds the samples that `stmt` selects to the tables, and their weights to `weights`. */
static int add_samples(struct history_db *db, sqlite3_stmt *stmt, const Pb__NodeHistoryRequest *r,
		       struct history_table *tables, size_t n_tables, uint32_t *weights)
{
	int rc;

	while ((rc = step(db, stmt)) == SQLITE_ROW) {
		uint64_t i = ((uint64_t)sqlite3_column_int64(stmt, 0) - (uint64_t)r->since_ms) /
			     r->step_ms;
		int64_t weight = sqlite3_column_int64(stmt, 1);
		const void *data = sqlite3_column_blob(stmt, 3);
		size_t size = (size_t)sqlite3_column_bytes(stmt, 3);
		sw_automsg Pb__HistorySample *sample = NULL;

		if (i >= r->n_steps || weight < 1 || weight > WEIGHT_MAX || data == NULL ||
		    (int64_t)sw_hash(data, size) != sqlite3_column_int64(stmt, 2) ||
		    (sample = msg_unpack(&pb__history_sample__descriptor, data, size)) == NULL)
			continue;
		weights[i] += (uint32_t)weight;
		for (size_t k = 0; k < sample->n_rows; k++)
			for (size_t t = 0; t < n_tables; t++)
				if (history_selects(r->names, r->n_names, sample->rows[k]->name))
					history_table_add_sample(&tables[t], sample->rows[k],
								 (uint32_t)i, (uint32_t)weight);
	}
	return rc;
}

static const char *column_text(sqlite3_stmt *stmt, int column)
{
	return (const char *)sqlite3_column_text(stmt, column) ?: "";
}

/* The newest of each subject and kind come first, so that a crash loop hides no other marks. */
static int read_marks(struct history_db *db, const Pb__NodeHistoryRequest *r, int64_t until_ms,
		      Pb__NodeHistory *h)
{
	Pb__HistoryKind kind = r->kind == PB__HISTORY_KIND__HISTORY_NODE
				       ? r->kind
				       : PB__HISTORY_KIND__HISTORY_SERVICE;
	sw_autostmt sqlite3_stmt *stmt = prepare(
		db,
		"SELECT subject, kind, key, time_ms, text, end_ms, count FROM marks JOIN"
		" (SELECT n, row_number() OVER (PARTITION BY subject, kind ORDER BY n DESC) AS i"
		"  FROM marks WHERE subject_kind = ?3 AND time_ms < ?2 AND"
		"  (max(last_ms, end_ms) >= ?1 OR kind = 'alert' AND end_ms = 0))"
		" USING (n) ORDER BY i",
		r->since_ms, until_ms, kind);
	int rc;

	while ((rc = step(db, stmt)) == SQLITE_ROW) {
		Pb__KeptMark *m;

		if (!history_selects(r->marked, r->n_marked, column_text(stmt, 0)))
			continue;
		h->lacks_marks = h->n_marks == HISTORY_MARKS_MAX;
		if (h->lacks_marks)
			return SQLITE_OK;
		m = history_mark_new(kind, column_text(stmt, 0), column_text(stmt, 1),
				     (uint64_t)sqlite3_column_int64(stmt, 2),
				     sqlite3_column_int64(stmt, 3), column_text(stmt, 4));
		m->mark->end_ms = sqlite3_column_int64(stmt, 5);
		m->count = (uint32_t)sqlite3_column_int64(stmt, 6);
		msg_add(&h->marks, &h->n_marks, m);
	}
	return rc;
}

static int read_history(struct history_db *db, const Pb__NodeHistoryRequest *r,
			Pb__NodeHistory **ret)
{
	static const char fine[] = SELECT_SAMPLES("fine"),
			  coarse[] = SELECT_SAMPLES("coarse") " UNION ALL " SELECT_SAMPLES(
				  "fine") " AND " NOT_ROLLED_UP;
	int64_t until_ms = r->since_ms + (int64_t)(r->step_ms * r->n_steps);
	sw_autostmt sqlite3_stmt *stmt =
		prepare(db, r->coarse ? coarse : fine, r->since_ms, until_ms, HISTORY_COARSE_MS);
	sw_auto(history_table) struct history_table table = {r->kind, r->n_steps};
	sw_autofree uint32_t *weights = sw_new_n(uint32_t, r->n_steps);
	sw_automsg Pb__NodeHistory *h = msg_new(&pb__node_history__descriptor);
	int rc = add_samples(db, stmt, r, &table, 1, weights);

	if (rc != SQLITE_OK || (rc = read_marks(db, r, until_ms, h)) != SQLITE_OK)
		return rc;
	history_table_to_rows(&table, weights, &h->rows, &h->n_rows);
	h->lacks_rows = table.is_cut;
	h->recorded = sw_new_n(uint32_t, r->n_steps);
	h->weights = sw_new_n(uint32_t, r->n_steps);
	for (uint32_t i = 0; i < r->n_steps; i++) {
		if (weights[i] == 0)
			continue;
		h->recorded[h->n_recorded++] = i;
		h->weights[h->n_weights++] = weights[i];
	}
	*ret = take_ptr(&h);
	return SQLITE_OK;
}

/* ---- writing ---- */

static int put_sample(struct history_db *db, const char *sql, int64_t time_ms, uint32_t weight,
		      const Pb__HistorySample *sample)
{
	sw_autofree uint8_t *data = NULL;
	size_t size = msg_pack(&sample->base, &data);
	sw_autostmt sqlite3_stmt *stmt =
		prepare(db, sql, time_ms, weight, (int64_t)sw_hash(data, size));

	if (stmt != NULL)
		sqlite3_bind_blob64(stmt, 4, data, size, SQLITE_STATIC);
	return step(db, stmt);
}

/* A mark that is put again changes nothing, unless it is a later exit or an alert's end. */
static int put_mark(struct history_db *db, const Pb__KeptMark *m)
{
	sw_autostmt sqlite3_stmt *stmt =
		prepare(db,
			"INSERT INTO marks VALUES(NULL, ?4, ?5, ?6, ?1, ?2, ?3, ?2, 1, ?7)"
			" ON CONFLICT(subject_kind, subject, kind, key) DO UPDATE SET"
			" count = count + (?2 > last_ms), last_ms = max(?2, last_ms), end_ms = "
			"max(?3, end_ms)"
			" WHERE ?2 > last_ms OR ?3 > end_ms",
			(int64_t)m->key, m->mark->time_ms, m->mark->end_ms);

	if (stmt != NULL) {
		sqlite3_bind_int(stmt, 4, (int)m->subject_kind);
		sqlite3_bind_text(stmt, 5, m->subject, -1, SQLITE_STATIC);
		sqlite3_bind_text(stmt, 6, m->mark->kind, -1, SQLITE_STATIC);
		sqlite3_bind_text(stmt, 7, m->mark->text, -1, SQLITE_STATIC);
	}
	return step(db, stmt);
}

static int roll_up(struct history_db *db, int64_t period_ms)
{
	const Pb__NodeHistoryRequest r = {
		.since_ms = period_ms, .step_ms = HISTORY_COARSE_MS, .n_steps = 1};
	sw_autostmt sqlite3_stmt *stmt =
		prepare(db, SELECT_SAMPLES("fine"), period_ms, period_ms + HISTORY_COARSE_MS, 0);
	sw_automsg Pb__HistorySample *sample = msg_new(&pb__history_sample__descriptor);
	struct history_table tables[HISTORY_N_KINDS];
	uint32_t weight = 0;
	int rc;

	for (size_t i = 0; i < HISTORY_N_KINDS; i++)
		tables[i] = (struct history_table){(Pb__HistoryKind)i, 1};
	rc = add_samples(db, stmt, &r, tables, HISTORY_N_KINDS, &weight);
	for (size_t i = 0; i < HISTORY_N_KINDS; i++) {
		history_table_to_rows(&tables[i], &weight, &sample->rows, &sample->n_rows);
		history_table_fini(&tables[i]);
	}
	for (size_t i = 0; i < sample->n_rows; i++)
		sample->rows[i]->n_steps = 0;
	return rc != SQLITE_OK ? rc
			       : put_sample(db, PUT_SAMPLE("coarse"), period_ms, weight, sample);
}

/* Rolls up every half hour but the current one, and drops what is beyond the limits. */
static int tidy(struct history_db *db, int64_t period_ms)
{
	sw_autostmt sqlite3_stmt *periods =
		prepare(db,
			"SELECT DISTINCT time_ms - time_ms % ?3 FROM fine WHERE time_ms >= 0 AND"
			" time_ms < 1 << 60 AND (time_ms < ?1 OR time_ms >= ?2) AND " NOT_ROLLED_UP,
			period_ms, period_ms + HISTORY_COARSE_MS, HISTORY_COARSE_MS);
	int rc;

	while ((rc = step(db, periods)) == SQLITE_ROW)
		if ((rc = roll_up(db, sqlite3_column_int64(periods, 0))) != SQLITE_OK)
			break;
	/* If the clock has been set back, this half hour has to be rolled up again. */
	rc = rc ?: run(db, "DELETE FROM coarse WHERE time_ms = ?1", period_ms, 0);
	rc = rc ?: run(db, DROP_OLD_SAMPLES("fine"), HISTORY_FINE_SAMPLES, FINE_BYTES_MAX);
	rc = rc ?: run(db, DROP_OLD_SAMPLES("coarse"), HISTORY_COARSE_SAMPLES, COARSE_BYTES_MAX);
	if (rc != SQLITE_OK)
		return rc;
	return run(db,
		   "DELETE FROM marks WHERE n IN (SELECT n FROM (SELECT n, row_number() OVER"
		   " (PARTITION BY subject_kind, subject, kind ORDER BY n DESC) AS i FROM marks)"
		   " WHERE i > ?1) OR n <= (SELECT n FROM marks ORDER BY n DESC LIMIT 1 OFFSET ?2)"
		   " OR (max(last_ms, end_ms) < (SELECT min(time_ms) FROM coarse)"
		   "  AND (kind != 'alert' OR end_ms != 0)"
		   "  AND (SELECT max(time_ms) - min(time_ms) FROM coarse) >= 30 * 86400000)",
		   MARKS_PER_SUBJECT_MAX, MARKS_MAX);
}

static int write_history(struct history_db *db, int64_t time_ms, const Pb__HistorySample *sample,
			 const Pb__KeptMarks *marks)
{
	int64_t period_ms =
		sample != NULL ? time_ms - time_ms % HISTORY_COARSE_MS : db->tidied_period_ms;
	int rc = run(db, "BEGIN", 0, 0);

	if (rc == SQLITE_OK && period_ms != db->tidied_period_ms)
		rc = tidy(db, period_ms);
	if (rc == SQLITE_OK && sample != NULL)
		rc = put_sample(db, PUT_SAMPLE("fine"), time_ms, 1, sample);
	for (size_t i = 0; rc == SQLITE_OK && i < marks->n_marks; i++)
		rc = put_mark(db, marks->marks[i]);
	if (rc == SQLITE_OK && (rc = run(db, "COMMIT", 0, 0)) == SQLITE_OK)
		db->tidied_period_ms = period_ms;
	return rc;
}

/* ---- the file ---- */

void history_db_close(struct history_db *db)
{
	sqlite3_close(take_ptr(&db->conn));
	db->tidied_period_ms = 0;
}

static void remove_file(const struct history_db *db, const char *suffix)
{
	sw_autofree char *path = sw_asprintf("%s%s", db->path, suffix);

	(void)unlink(path);
}

void history_db_remove(struct history_db *db)
{
	history_db_close(db);
	remove_file(db, "-wal");
	remove_file(db, ".damaged");
	remove_file(db, "");
}

static int open_file(struct history_db *db)
{
	SW_WARN_IF_ON_LOOP_THREAD();
	sw_autoclose int fd = -1;

	if (db->conn != NULL)
		return SQLITE_OK;
	/* SQLite would make the file readable by everyone. Its log gets the same mode. */
	fd = open(db->path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	sw_close_fd(&fd); /* a later close would drop SQLite's lock */
	return sqlite3_open_v2(db->path, &db->conn, SQLITE_OPEN_READWRITE, NULL)
		       ?: sqlite3_exec(db->conn, schema, NULL, NULL, NULL);
}

/*
 * Ends an attempt. A failure closes the file, which also rolls back. SQLITE_ERROR means that the
 * tables are not as expected.
 */
static int conclude(struct history_db *db, int rc, struct sw_error *err)
{
	sw_autofree char *aside = NULL;

	if (rc == SQLITE_OK) {
		sqlite3_db_release_memory(db->conn);
		return 0;
	}
	history_db_close(db);
	if (rc != SQLITE_CORRUPT && rc != SQLITE_NOTADB && rc != SQLITE_ERROR &&
	    rc != SQLITE_READONLY)
		return sw_fail(err, rc == SQLITE_FULL ? SW_EFULL : SW_EIO, "%s: %s", db->path,
			       sqlite3_errstr(rc));
	aside = sw_asprintf("%s.damaged", db->path);
	if (rename(db->path, aside) != 0)
		return sw_fail_sys(err, errno, "can't set %s aside", db->path);
	remove_file(db, "-wal");
	sw_warn("set a damaged history file aside", SW_STR("path", aside),
		SW_STR("error", sqlite3_errstr(rc)));
	return sw_fail(err, SW_ECORRUPT, "%s: %s", db->path, sqlite3_errstr(rc));
}

int history_db_write(struct history_db *db, int64_t time_ms, const Pb__HistorySample *sample,
		     const Pb__KeptMarks *marks, struct sw_error *err)
{
	int rc = SW_ECORRUPT;

	for (int i = 0; i < 2 && rc == SW_ECORRUPT; i++)
		rc = conclude(db, open_file(db) ?: write_history(db, time_ms, sample, marks), err);
	return rc;
}

int history_db_read(struct history_db *db, const Pb__NodeHistoryRequest *request,
		    Pb__NodeHistory **ret, struct sw_error *err)
{
	int rc = SW_ECORRUPT;

	if ((unsigned)request->kind >= HISTORY_N_KINDS || request->n_steps == 0 ||
	    request->n_steps > HISTORY_STEPS_MAX || request->step_ms == 0 ||
	    request->step_ms > UINT32_MAX || request->since_ms < 0 ||
	    request->since_ms > INT64_MAX / 2)
		return sw_fail(err, SW_EINVAL,
			       "the request for history has no valid kind or steps");
	for (int i = 0; i < 2 && rc == SW_ECORRUPT; i++)
		rc = conclude(db, open_file(db) ?: read_history(db, request, ret), err);
	return rc;
}
