#include "agent/project/blobs.h"

#include "agent/project/lock.h"
#include "base/blocking.h"
#include "base/clock.h"
#include "base/dir.h"
#include "base/fs.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

#include <inttypes.h>
#include <sqlite3.h>

/* A tree's time of use is only this exact, which saves a write for each deploy. */
enum { USE_GRANULARITY_MS = 10 * 60 * 1000 };

static const char schema[] =
	"PRAGMA auto_vacuum = FULL; PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = "
	"TRUNCATE;"
	"PRAGMA cache_size = -512; PRAGMA temp_store = MEMORY; BEGIN;"
	"CREATE TABLE IF NOT EXISTS blobs (id BLOB UNIQUE, data BLOB);"
	"CREATE TABLE IF NOT EXISTS trees (id TEXT UNIQUE, complete INTEGER, used_ms INTEGER);"
	"COMMIT";

struct blobs {
	uv_mutex_t mutex;
	char *dir, *path;
	sqlite3 *db;
};

struct blobs *blobs_new(const char *dir)
{
	struct blobs *b = sw_new(struct blobs);

	uv_mutex_init_recursive(&b->mutex);
	b->dir = sw_strdup(dir);
	b->path = sw_asprintf("%s/.blobs.db", dir);
	return b;
}

void blobs_free(struct blobs *b)
{
	sqlite3_close(b->db);
	uv_mutex_destroy(&b->mutex);
	free(b->dir);
	free(b->path);
	free(b);
}

/* ---- SQLite ---- */

static void finalize_p(sqlite3_stmt **s)
{
	sqlite3_finalize(*s);
}
#define auto_statement __attribute__((cleanup(finalize_p))) sqlite3_stmt

/* If this fails, so does the statement's first step. */
static sqlite3_stmt *prepare(struct blobs *b, const char *sql)
{
	sqlite3_stmt *s = NULL;

	sqlite3_prepare_v2(b->db, sql, -1, &s, NULL);
	return s;
}

static int step_with_id(sqlite3_stmt *s, const uint8_t *id)
{
	sqlite3_reset(s);
	sqlite3_bind_blob(s, 1, id, BLOB_ID_SIZE, SQLITE_STATIC);
	return sqlite3_step(s);
}

/* Closes the database, which rolls back. A damaged one is dropped: other nodes have its blobs. */
static int fail(struct blobs *b, struct sw_error *err)
{
	int code = sqlite3_errcode(b->db), rc = code == SQLITE_FULL ? SW_EFULL : SW_EIO;

	sw_fail(err, rc, "%s: %s", b->path, sqlite3_errmsg(b->db));
	sqlite3_close_v2(take_ptr(&b->db));
	if (code == SQLITE_CORRUPT || code == SQLITE_NOTADB)
		unlink(b->path);
	return rc;
}

static int run(struct blobs *b, const char *sql, struct sw_error *err)
{
	return sqlite3_exec(b->db, sql, NULL, NULL, NULL) == SQLITE_OK ? 0 : fail(b, err);
}

static int open_database(struct blobs *b, struct sw_error *err)
{
	SW_WARN_IF_ON_LOOP_THREAD();
	if (b->db != NULL)
		return 0;
	return sw_mkdir_p_durable(b->dir, 0700, err)
		       ?: sqlite3_open(b->path, &b->db) == SQLITE_OK ? run(b, schema, err)
								     : fail(b, err);
}

/* ---- blobs ---- */

int blobs_put(struct blobs *b, const ProtobufCBinaryData *blobs, size_t n, struct sw_error *err)
{
	HOLD_LOCK(&b->mutex);
	auto_statement *insert = NULL;
	uint8_t id[BLOB_ID_SIZE];
	uint64_t n_bytes = 0;
	int rc;

	for (size_t i = 0; i < n; i++)
		n_bytes += blobs[i].len;
	if (n == 0)
		return 0;
	if ((rc = open_database(b, err)) != 0 ||
	    (rc = sw_check_disk_room(b->dir, n_bytes, err)) != 0 ||
	    (rc = run(b, "BEGIN", err)) != 0)
		return rc;
	insert = prepare(b, "INSERT OR IGNORE INTO blobs VALUES (?, ?)");
	for (size_t i = 0; i < n; i++) {
		sw_sha256_of(blobs[i].data, blobs[i].len, id);
		sqlite3_reset(insert);
		sqlite3_bind_blob64(insert, 2, blobs[i].data, blobs[i].len, SQLITE_STATIC);
		if (step_with_id(insert, id) != SQLITE_DONE)
			return fail(b, err);
	}
	return run(b, "COMMIT", err);
}

int blobs_get(struct blobs *b, const uint8_t id[BLOB_ID_SIZE], ProtobufCBinaryData *ret,
	      struct sw_error *err)
{
	HOLD_LOCK(&b->mutex);
	auto_statement *select = NULL, *delete = NULL;
	uint8_t digest[BLOB_ID_SIZE];
	int rc = open_database(b, err);

	if (rc != 0)
		return rc;
	select = prepare(b, "SELECT data FROM blobs WHERE id = ?");
	rc = step_with_id(select, id);
	if (rc != SQLITE_ROW)
		return rc == SQLITE_DONE ? sw_fail(err, SW_ENOTFOUND, "it has no copy")
					 : fail(b, err);
	ret->len = (size_t)sqlite3_column_bytes(select, 0);
	ret->data = sw_memdup(sqlite3_column_blob(select, 0) ?: "", ret->len);
	sqlite3_reset(select);
	sw_sha256_of(ret->data, ret->len, digest);
	if (memcmp(digest, id, sizeof digest) == 0)
		return 0;
	free(take_ptr(&ret->data));
	sw_warn("discarding a damaged piece of a project's files");
	if ((rc = run(b, "UPDATE trees SET complete = 0", err)) != 0)
		return rc;
	delete = prepare(b, "DELETE FROM blobs WHERE id = ?");
	return step_with_id(delete, id) != SQLITE_DONE
		       ? fail(b, err)
		       : sw_fail(err, SW_ENOTFOUND, "its copy is damaged");
}

/* ---- trees ---- */

static void tree_id(const char *tree, uint8_t ret[BLOB_ID_SIZE])
{
	sw_unhex(tree, BLOB_ID_SIZE, ret);
}

int blobs_get_index(struct blobs *b, const char *tree, Pb__ProjectIndex **ret, struct sw_error *err)
{
	ProtobufCBinaryData blob = {0};
	uint8_t id[BLOB_ID_SIZE];
	int rc;

	tree_id(tree, id);
	rc = blobs_get(b, id, &blob, err);
	if (rc != 0)
		return rc;
	*ret = blob_parse_index(blob.data, blob.len);
	free(blob.data);
	if (*ret != NULL)
		return 0;
	sw_fail(err, SW_EINVAL, "%s is not a tree", tree);
	return SW_EINVAL;
}

/* Runs `sql` for each of the tree's IDs, and appends those that give no row to `ret`, if any. */
static int for_each_id(struct blobs *b, const char *tree, const char *sql, struct sw_buf *ret,
		       struct sw_error *err)
{
	sw_automsg Pb__ProjectIndex *index = NULL;
	auto_statement *s = NULL;
	uint8_t own_id[BLOB_ID_SIZE];
	ProtobufCBinaryData runs[3] = {{sizeof own_id, own_id}};
	int rc = blobs_get_index(b, tree, &index, err);

	if (rc != 0 && rc != SW_ENOTFOUND)
		return rc;
	tree_id(tree, own_id);
	if (index != NULL) {
		runs[1] = index->listing;
		runs[2] = index->content;
	}
	s = prepare(b, sql);
	for (size_t k = 0; k < SW_COUNT(runs); k++)
		for (size_t i = 0; i < runs[k].len; i += BLOB_ID_SIZE) {
			rc = step_with_id(s, runs[k].data + i);
			if (rc != SQLITE_ROW && rc != SQLITE_DONE)
				return fail(b, err);
			if (rc == SQLITE_DONE && ret != NULL)
				sw_buf_add(ret, runs[k].data + i, BLOB_ID_SIZE);
		}
	return 0;
}

static int step_with_tree(struct blobs *b, const char *sql, const char *tree, int64_t wall_ms)
{
	auto_statement *s = prepare(b, sql);

	sqlite3_bind_text(s, 1, tree, -1, SQLITE_STATIC);
	sqlite3_bind_int64(s, 2, wall_ms);
	return sqlite3_step(s);
}

static const char is_complete[] = "SELECT 1 FROM trees WHERE id = ? AND complete AND used_ms > ?";

bool blobs_has_tree(struct blobs *b, const char *tree)
{
	HOLD_LOCK(&b->mutex);

	return open_database(b, NULL) == 0 && step_with_tree(b, is_complete, tree, 0) == SQLITE_ROW;
}

int blobs_find_missing(struct blobs *b, const char *tree, struct sw_buf *ret, struct sw_error *err)
{
	HOLD_LOCK(&b->mutex);
	int64_t now_ms = sw_wall_ms();
	int rc = open_database(b, err);

	if (rc != 0 ||
	    step_with_tree(b, is_complete, tree, now_ms - USE_GRANULARITY_MS) == SQLITE_ROW)
		return rc;
	if (step_with_tree(b, is_complete, tree, 0) != SQLITE_ROW &&
	    (rc = for_each_id(b, tree, "SELECT 1 FROM blobs WHERE id = ?", ret, err)) != 0)
		return rc;
	rc = step_with_tree(b,
			    ret->len == 0 ? "REPLACE INTO trees VALUES (?, 1, ?)"
					  : "REPLACE INTO trees VALUES (?, 0, ?)",
			    tree, now_ms);
	return rc == SQLITE_DONE ? 0 : fail(b, err);
}

static int list_trees(struct blobs *b, int64_t wall_ms, char ***ret, struct sw_error *err)
{
	auto_statement *s =
		prepare(b, "SELECT id FROM trees WHERE used_ms < ? AND length(id) = 64");
	int rc;

	sqlite3_bind_int64(s, 1, wall_ms);
	while ((rc = sqlite3_step(s)) == SQLITE_ROW)
		*ret = sw_strv_add(*ret, (const char *)sqlite3_column_text(s, 0));
	return rc == SQLITE_DONE ? 0 : fail(b, err);
}

char **blobs_list_trees(struct blobs *b, int64_t wall_ms)
{
	HOLD_LOCK(&b->mutex);
	struct sw_error err;
	char **trees = NULL;

	if (sw_path_exists(b->path) &&
	    (open_database(b, &err) != 0 || list_trees(b, wall_ms, &trees, &err) != 0))
		sw_warn("can't list the projects' files", SW_ERR(&err));
	return trees;
}

int blobs_remove_trees(struct blobs *b, char *const *trees, size_t n, int64_t wall_ms,
		       struct sw_error *err)
{
	HOLD_LOCK(&b->mutex);
	sw_autostrv char **kept = NULL;
	int rc = open_database(b, err)
			 ?: run(b,
				"BEGIN; CREATE TEMP TABLE kept (id BLOB PRIMARY KEY) WITHOUT ROWID",
				err);

	for (size_t i = 0; rc == 0 && i < n; i++)
		if (step_with_tree(b, "DELETE FROM trees WHERE id = ? AND used_ms < ?", trees[i],
				   wall_ms) != SQLITE_DONE)
			rc = fail(b, err);
	if (rc == 0)
		rc = list_trees(b, INT64_MAX, &kept, err);
	for (size_t i = 0; rc == 0 && kept != NULL && kept[i] != NULL; i++) {
		rc = for_each_id(b, kept[i], "INSERT OR IGNORE INTO kept VALUES (?)", NULL, err);
		if (rc == SW_EINVAL) /* it is not a tree, so it has no blobs */
			rc = 0;
	}
	return rc ?: run(b, "DELETE FROM blobs WHERE id NOT IN kept; DROP TABLE kept; COMMIT", err);
}
