/* The image store's SQLite database: images, their names and layers, and cached build steps. */
#include "runtime/image/store_db.h"

#include "base/buf.h"
#include "base/clock.h"
#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"

#include <dirent.h>
#include <errno.h>
#include <sqlite3.h>
#include <stdarg.h>
#include <stdio.h>

enum { SCHEMA_VERSION = 1, INDEXES_PER_IMAGE_MAX = 16 };

struct img_db {
	sqlite3 *conn;
	struct sw_strmap changed_ids;
	char *path;
	char damage[100]; /* empty if none has been seen */
	bool must_reopen; /* the file has been replaced, but the new one is not open yet */
};

static const char schema[] =
	"PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL; PRAGMA foreign_keys=ON;"
	"CREATE TABLE IF NOT EXISTS layers("
	" n INTEGER PRIMARY KEY AUTOINCREMENT, diff_id TEXT NOT NULL UNIQUE,"
	" size INTEGER NOT NULL);"
	"CREATE TABLE IF NOT EXISTS images("
	" id TEXT PRIMARY KEY, digest TEXT NOT NULL, config BLOB NOT NULL, manifest BLOB,"
	" added_ms INTEGER NOT NULL, local INTEGER NOT NULL DEFAULT 0);"
	"CREATE TABLE IF NOT EXISTS image_layers("
	" image TEXT NOT NULL REFERENCES images(id) ON DELETE CASCADE, pos INTEGER NOT NULL,"
	" layer INTEGER NOT NULL REFERENCES layers(n), PRIMARY KEY(image, pos)) WITHOUT ROWID;"
	"CREATE INDEX IF NOT EXISTS by_layer ON image_layers(layer);"
	"CREATE TABLE IF NOT EXISTS names("
	" name TEXT PRIMARY KEY, image TEXT NOT NULL REFERENCES images(id) ON DELETE CASCADE);"
	"CREATE INDEX IF NOT EXISTS by_image ON names(image);"
	/* An index has its own copy of the manifest, as a later pull may replace the image's. */
	"CREATE TABLE IF NOT EXISTS indexes("
	" image TEXT NOT NULL REFERENCES images(id) ON DELETE CASCADE, digest TEXT NOT NULL,"
	" content BLOB NOT NULL, manifest BLOB NOT NULL, UNIQUE(image, digest));"
	"CREATE TABLE IF NOT EXISTS steps("
	" key TEXT PRIMARY KEY, layer INTEGER REFERENCES layers(n), used_ms INTEGER NOT NULL)"
	" WITHOUT ROWID;"
	"CREATE INDEX IF NOT EXISTS by_step_layer ON steps(layer);"
	"CREATE TABLE IF NOT EXISTS blobs("
	" layer INTEGER NOT NULL REFERENCES layers(n) ON DELETE CASCADE, repository TEXT NOT NULL,"
	" digest TEXT NOT NULL, size INTEGER NOT NULL, UNIQUE(layer, repository, digest));"
	/*
	 * This table is used to detect layers that a reboot may have left incomplete. Its only row
	 * holds the host's boot ID and the number of the last layer that was synced to disk.
	 */
	"CREATE TABLE IF NOT EXISTS sync_state("
	" id INTEGER PRIMARY KEY CHECK (id = 1), boot_id TEXT NOT NULL,"
	" last_synced_layer INTEGER NOT NULL);"
	"INSERT OR IGNORE INTO sync_state VALUES(1, '', 0);";

#define SELECT_UNUSED_LAYERS                                                       \
	"SELECT n FROM layers WHERE n NOT IN (SELECT layer FROM image_layers) AND" \
	" n NOT IN (SELECT layer FROM steps WHERE layer IS NOT NULL)"

static int db_fail(struct img_db *db, struct sw_error *err)
{
	int code = sqlite3_errcode(db->conn);

	if (code == SQLITE_CORRUPT || code == SQLITE_NOTADB || db->must_reopen)
		snprintf(db->damage, sizeof db->damage, "%s", sqlite3_errmsg(db->conn));
	return sw_fail(err,
		       code == SQLITE_CORRUPT || code == SQLITE_NOTADB ? SW_ECORRUPT
		       : code == SQLITE_FULL                           ? SW_EFULL
								       : SW_EIO,
		       "image database: %s", sqlite3_errmsg(db->conn));
}

static int exec_sql(struct img_db *db, const char *sql, struct sw_error *err)
{
	return sqlite3_exec(db->conn, sql, NULL, NULL, NULL) == SQLITE_OK ? 0 : db_fail(db, err);
}

/*
 * Prepares a statement and binds the arguments. `types` has one letter per argument: 's' for a
 * string, 'i' for an int64_t, 'b' for a blob (a pointer and a size_t). Returns NULL on failure.
 */
static sqlite3_stmt *db_prepare(struct img_db *db, const char *sql, const char *types, ...)
{
	sqlite3_stmt *stmt = NULL;
	va_list ap;

	if (sqlite3_prepare_v2(db->conn, sql, -1, &stmt, NULL) != SQLITE_OK)
		return NULL;
	va_start(ap, types);
	for (int i = 0; types[i] != 0; i++) {
		if (types[i] == 's') {
			sqlite3_bind_text(stmt, i + 1, va_arg(ap, const char *), -1,
					  SQLITE_TRANSIENT);
		} else if (types[i] == 'i') {
			sqlite3_bind_int64(stmt, i + 1, va_arg(ap, int64_t));
		} else {
			const void *p = va_arg(ap, const void *);
			size_t n = va_arg(ap, size_t);

			if (p != NULL)
				sqlite3_bind_blob64(stmt, i + 1, p, n, SQLITE_TRANSIENT);
		}
	}
	va_end(ap);
	return stmt;
}

static const char *column_text(sqlite3_stmt *stmt, int col)
{
	const char *s = (const char *)sqlite3_column_text(stmt, col);

	return s != NULL ? s : "";
}

/* Runs and then frees a statement that returns no rows. */
static int run_statement(struct img_db *db, sqlite3_stmt *stmt, struct sw_error *err)
{
	int status = stmt != NULL ? sqlite3_step(stmt) : SQLITE_ERROR;
	int rc = status == SQLITE_DONE || status == SQLITE_ROW ? 0 : db_fail(db, err);

	sqlite3_finalize(stmt);
	return rc;
}

/* Collects the first column of every row, and frees the statement. */
static int query_strings(struct img_db *db, sqlite3_stmt *stmt, char ***ret, struct sw_error *err)
{
	char **rows = NULL;
	int rc = SQLITE_ERROR;

	while (stmt != NULL && (rc = sqlite3_step(stmt)) == SQLITE_ROW)
		rows = sw_strv_add(rows, column_text(stmt, 0));
	if (rc != SQLITE_DONE) {
		rc = db_fail(db, err);
		sqlite3_finalize(stmt);
		sw_strv_free(rows);
		return rc;
	}
	sqlite3_finalize(stmt);
	*ret = rows;
	return 0;
}

static int query_one_image_id(struct img_db *db, sqlite3_stmt *stmt, char **ret,
			      struct sw_error *err)
{
	char **rows = NULL;
	int rc = query_strings(db, stmt, &rows, err);

	if (rc == 0 && rows == NULL)
		rc = sw_fail(err, SW_ENOTFOUND, "no such image");
	if (rc == 0 && sw_strv_len(rows) > 1)
		rc = sw_fail(err, SW_EINVAL, "the image ID is ambiguous");
	if (rc == 0)
		*ret = sw_strdup(rows[0]);
	sw_strv_free(rows);
	return rc;
}

/*
 * Sets whether commits are synced to disk. Syncing is turned off while a layer or a build step is
 * added, because a power failure could lose the layer's files anyway. Those commits become durable
 * with the next synced commit, such as the one that adds the image.
 */
static void set_synchronous(struct img_db *db, bool sync)
{
	sqlite3_exec(db->conn, sync ? "PRAGMA synchronous=FULL" : "PRAGMA synchronous=NORMAL", NULL,
		     NULL, NULL);
}

static int commit_or_rollback(struct img_db *db, int rc, struct sw_error *err)
{
	if (rc == 0)
		rc = exec_sql(db, "COMMIT", err);
	if (rc < 0)
		sqlite3_exec(db->conn, "ROLLBACK", NULL, NULL, NULL);
	return rc;
}

static int schema_version(struct img_db *db)
{
	sqlite3_stmt *stmt = db_prepare(db, "PRAGMA user_version", "");
	int version =
		stmt != NULL && sqlite3_step(stmt) == SQLITE_ROW ? sqlite3_column_int(stmt, 0) : 0;

	sqlite3_finalize(stmt);
	return version;
}

static int open_connection(struct img_db *db, struct sw_error *err)
{
	int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_FULLMUTEX;
	int rc;

	if (sqlite3_open_v2(db->path, &db->conn, flags, NULL) != SQLITE_OK)
		return sw_fail(err, SW_EIO, "open %s: %s", db->path, sqlite3_errmsg(db->conn));
	sqlite3_busy_timeout(db->conn, 5000);
	rc = exec_sql(db, schema, err);
	if (rc == 0 && schema_version(db) != SCHEMA_VERSION) /* avoid a write on every open */
		rc = exec_sql(db, "PRAGMA user_version=1", err);
	/* Our statements are valid, so the file's header or its tables are not. */
	if (rc != 0 && sqlite3_errcode(db->conn) == SQLITE_ERROR)
		snprintf(db->damage, sizeof db->damage, "%s", sqlite3_errmsg(db->conn));
	return rc;
}

int img_db_open(const char *path, struct img_db **ret, struct sw_error *err)
{
	struct img_db *db = sw_new(struct img_db);
	int rc;

	db->path = sw_strdup(path);
	rc = open_connection(db, err);
	if (rc == 0)
		img_db_check_pages(db);
	if (rc < 0 && img_db_damage(db) == NULL) {
		img_db_close(db);
		return rc;
	}
	*ret = db;
	return 0;
}

void img_db_close(struct img_db *db)
{
	if (db == NULL)
		return;
	sqlite3_close(db->conn);
	sw_strmap_fini(&db->changed_ids, NULL);
	free(db->path);
	free(db);
}

/*
 * A layer's directory is named after the layer's row number, in base 36. The names must be short so
 * that many of them fit in overlayfs's lowerdir option.
 */
static char *layer_dir_name(int64_t row_number)
{
	char s[16];
	int i = sizeof s - 1;

	s[i] = 0;
	do {
		s[--i] = "0123456789abcdefghijklmnopqrstuvwxyz"[row_number % 36];
		row_number /= 36;
	} while (row_number > 0);
	return sw_strdup(s + i);
}

/* Returns the first column of the first row, or -1. Frees the statement. */
static int64_t query_number(sqlite3_stmt *stmt)
{
	int64_t n = stmt != NULL && sqlite3_step(stmt) == SQLITE_ROW ? sqlite3_column_int64(stmt, 0)
								     : -1;

	sqlite3_finalize(stmt);
	return n;
}

int img_db_recover_from_crash(struct img_db *db, const char *boot_id, struct sw_error *err)
{
	int rc;

	if (query_number(db_prepare(db, "SELECT boot_id = ? FROM sync_state", "s", boot_id)) == 1)
		return 0;
	rc = exec_sql(db, "BEGIN IMMEDIATE", err);
	if (rc < 0)
		return rc;
	rc = exec_sql(db,
		      "DELETE FROM steps WHERE layer > (SELECT last_synced_layer FROM sync_state)",
		      err);
	if (rc == 0)
		rc = exec_sql(db, "DELETE FROM layers WHERE n IN (" SELECT_UNUSED_LAYERS ")", err);
	if (rc == 0)
		rc = run_statement(
			db, db_prepare(db, "UPDATE sync_state SET boot_id = ?", "s", boot_id), err);
	return commit_or_rollback(db, rc, err);
}

int64_t img_db_last_layer_number(struct img_db *db)
{
	return query_number(db_prepare(db, "SELECT coalesce(max(n), 0) FROM layers", ""));
}

uint64_t img_db_total_layer_bytes(struct img_db *db)
{
	return (uint64_t)query_number(
		db_prepare(db, "SELECT coalesce(sum(size), 0) FROM layers", ""));
}

int img_db_list_orphans(struct img_db *db, const char *layers_dir, char ***names,
			struct sw_error *err)
{
	DIR *d = opendir(layers_dir);
	sqlite3_stmt *stmt;
	int rc;

	if (d == NULL)
		return errno == ENOENT ? 0 : sw_fail_sys(err, errno, "can't open %s", layers_dir);
	stmt = db_prepare(db, "SELECT 1 FROM layers WHERE n = ?", "");
	rc = stmt != NULL ? 0 : db_fail(db, err);
	for (struct dirent *e; rc == 0 && (e = readdir(d)) != NULL;) {
		sqlite3_bind_int64(stmt, 1, strtoll(e->d_name, NULL, 36));
		if (*e->d_name != '.' && sqlite3_step(stmt) == SQLITE_DONE)
			*names = sw_strv_add(*names, e->d_name);
		sqlite3_reset(stmt);
	}
	sqlite3_finalize(stmt);
	closedir(d);
	return rc;
}

bool img_db_has_image(struct img_db *db, const char *id)
{
	return query_number(db_prepare(db, "SELECT 1 FROM images WHERE id = ?", "s", id)) == 1;
}

int img_db_find_by_name(struct img_db *db, const char *full_name, char **ret_id,
			struct sw_error *err)
{
	return query_one_image_id(
		db, db_prepare(db, "SELECT image FROM names WHERE name = ?", "s", full_name),
		ret_id, err);
}

int img_db_find_by_id_prefix(struct img_db *db, const char *hex, char **ret_id,
			     struct sw_error *err)
{
	sw_autofree char *lo = sw_asprintf("sha256:%s", hex);
	sw_autofree char *hi = sw_asprintf("sha256:%sg", hex); /* 'g' sorts after all hex digits */

	return query_one_image_id(
		db,
		db_prepare(db, "SELECT id FROM images WHERE id >= ? AND id < ? LIMIT 2", "ss", lo,
			   hi),
		ret_id, err);
}

int img_db_list_image_ids(struct img_db *db, char ***ret, struct sw_error *err)
{
	return query_strings(db,
			     db_prepare(db, "SELECT id FROM images ORDER BY added_ms DESC, id", ""),
			     ret, err);
}

static int load_image_layers(struct img_db *db, const char *store_dir, struct img_image *image,
			     struct sw_error *err)
{
	sqlite3_stmt *stmt =
		db_prepare(db,
			   "SELECT l.n, l.size FROM image_layers JOIN layers l ON l.n = layer"
			   " WHERE image = ? GROUP BY l.n ORDER BY max(pos)",
			   "s", image->id);
	int rc = SQLITE_ERROR;

	while (stmt != NULL && (rc = sqlite3_step(stmt)) == SQLITE_ROW) {
		sw_autofree char *name = layer_dir_name(sqlite3_column_int64(stmt, 0));
		sw_autofree char *path = sw_asprintf("%s/l/%s", store_dir, name);

		image->layer_dirs = sw_strv_add(image->layer_dirs, path);
		image->size += (uint64_t)sqlite3_column_int64(stmt, 1);
	}
	rc = rc == SQLITE_DONE ? 0 : db_fail(db, err);
	sqlite3_finalize(stmt);
	return rc;
}

int img_db_load_image(struct img_db *db, const char *store_dir, const char *id,
		      struct img_image **ret, struct sw_error *err)
{
	sqlite3_stmt *stmt = db_prepare(
		db, "SELECT digest, added_ms, config, local FROM images WHERE id = ?", "s", id);
	struct img_image *image = sw_new(struct img_image);
	int rc = stmt != NULL ? sqlite3_step(stmt) : SQLITE_ERROR;

	image->id = sw_strdup(id);
	if (rc == SQLITE_ROW) {
		image->digest = sw_strdup(column_text(stmt, 0));
		image->added_ms = sqlite3_column_int64(stmt, 1);
		image->built_or_loaded = sqlite3_column_int(stmt, 3) != 0;
		rc = img_config_parse(sqlite3_column_blob(stmt, 2),
				      (size_t)sqlite3_column_bytes(stmt, 2), &image->config, err);
		if (rc != 0) /* it was valid when it was stored */
			(void)!img_db_check_image(db, id, NULL);
	} else {
		rc = rc == SQLITE_DONE ? sw_fail(err, SW_ENOTFOUND, "no such image: %s", id)
				       : db_fail(db, err);
	}
	sqlite3_finalize(stmt);
	if (rc == 0)
		rc = load_image_layers(db, store_dir, image, err);
	if (rc == 0)
		rc = query_strings(
			db,
			db_prepare(db, "SELECT name FROM names WHERE image = ? ORDER BY name", "s",
				   id),
			&image->names, err);
	if (rc == 0)
		rc = query_strings(
			db,
			db_prepare(db, "SELECT digest FROM indexes WHERE image = ? ORDER BY digest",
				   "s", id),
			&image->index_digests, err);
	if (rc < 0) {
		img_image_free(image);
		return rc;
	}
	*ret = image;
	return 0;
}

static void note_change(struct img_db *db, const char *id)
{
	sw_strmap_set(&db->changed_ids, id, NULL);
}

static void note_change_by_name(struct img_db *db, const char *full_name)
{
	sw_autofree char *id = NULL;

	if (img_db_find_by_name(db, full_name, &id, &(struct sw_error){0}) == 0)
		note_change(db, id);
}

char **img_db_take_changed_ids(struct img_db *db)
{
	char **ids = sw_new_n(char *, db->changed_ids.n_entries + 1);

	for (size_t i = 0; i < db->changed_ids.n_entries; i++)
		ids[i] = sw_strdup(db->changed_ids.entries[i].key);
	sw_strmap_fini(&db->changed_ids, NULL);
	db->changed_ids = (struct sw_strmap){0};
	return ids;
}

int img_db_set_name(struct img_db *db, const char *full_name, const char *id, struct sw_error *err)
{
	note_change_by_name(db, full_name);
	note_change(db, id);
	return run_statement(db,
			     db_prepare(db,
					"INSERT OR REPLACE INTO names(name, image) VALUES(?, ?)",
					"ss", full_name, id),
			     err);
}

int img_db_drop_name(struct img_db *db, const char *full_name, struct sw_error *err)
{
	note_change_by_name(db, full_name);
	return run_statement(db, db_prepare(db, "DELETE FROM names WHERE name = ?", "s", full_name),
			     err);
}

int img_db_count_other_tags(struct img_db *db, const char *id, const char *full_name, size_t *ret,
			    struct sw_error *err)
{
	char **rows = NULL;
	int rc = query_strings(
		db,
		db_prepare(db,
			   "SELECT name FROM names WHERE image = ?1 AND name != ?2 AND"
			   " instr(name, '@') = 0",
			   "ss", id, full_name),
		&rows, err);

	if (rc == 0)
		*ret = sw_strv_len(rows);
	sw_strv_free(rows);
	return rc;
}

int img_db_drop_image(struct img_db *db, const char *id, struct sw_error *err)
{
	note_change(db, id);
	return run_statement(db, db_prepare(db, "DELETE FROM images WHERE id = ?", "s", id), err);
}

static int query_layers(struct img_db *db, sqlite3_stmt *stmt, char ***ret_dir_names,
			char ***ret_diff_ids, struct sw_error *err)
{
	int rc = SQLITE_ERROR;

	while (stmt != NULL && (rc = sqlite3_step(stmt)) == SQLITE_ROW) {
		sw_autofree char *name = layer_dir_name(sqlite3_column_int64(stmt, 0));

		*ret_dir_names = sw_strv_add(*ret_dir_names, name);
		*ret_diff_ids = sw_strv_add(*ret_diff_ids, column_text(stmt, 1));
	}
	rc = rc == SQLITE_DONE ? 0 : db_fail(db, err);
	sqlite3_finalize(stmt);
	return rc;
}

int img_db_list_unused_layers(struct img_db *db, char ***ret_dir_names, char ***ret_diff_ids,
			      struct sw_error *err)
{
	sqlite3_stmt *stmt = db_prepare(
		db, "SELECT n, diff_id FROM layers WHERE n IN (" SELECT_UNUSED_LAYERS ")", "");

	return query_layers(db, stmt, ret_dir_names, ret_diff_ids, err);
}

int img_db_list_own_layers(struct img_db *db, const char *id, char ***ret_dir_names,
			   char ***ret_diff_ids, struct sw_error *err)
{
	sqlite3_stmt *stmt = db_prepare(
		db,
		"SELECT n, diff_id FROM layers"
		" WHERE n IN (SELECT layer FROM image_layers WHERE image = ?1)"
		" AND NOT EXISTS (SELECT 1 FROM image_layers WHERE layer = n AND image <> ?1)"
		" AND NOT EXISTS (SELECT 1 FROM steps WHERE layer = n)",
		"s", id);

	return query_layers(db, stmt, ret_dir_names, ret_diff_ids, err);
}

bool img_db_has_layer(struct img_db *db, const char *diff_id)
{
	sqlite3_stmt *stmt = db_prepare(db, "SELECT 1 FROM layers WHERE diff_id = ?", "s", diff_id);
	bool found = stmt != NULL && sqlite3_step(stmt) == SQLITE_ROW;

	sqlite3_finalize(stmt);
	return found;
}

/* Skips the directories of layers that the database has lost, which containers may still use. */
static int64_t choose_layer_number(struct img_db *db, const char *store_dir)
{
	int64_t last = query_number(
		db_prepare(db, "SELECT seq FROM sqlite_sequence WHERE name = 'layers'", ""));

	for (int64_t n = last > 0 ? last + 1 : 1;; n++) {
		sw_autofree char *name = layer_dir_name(n);
		sw_autofree char *path = sw_asprintf("%s/l/%s", store_dir, name);

		if (!sw_path_exists(path))
			return n;
	}
}

/*
 * Records a layer and moves `tmp_dir` into the store. The layer's split file, which holds the tar
 * metadata needed to rebuild its archive (split.h), is moved too.
 */
int img_db_add_layer(struct img_db *db, const char *store_dir, const char *diff_id,
		     const char *tmp_dir, uint64_t size, struct sw_error *err)
{
	sw_autofree char *name = NULL, *path = NULL;
	int rc;

	set_synchronous(db, false);
	rc = exec_sql(db, "BEGIN IMMEDIATE", err);
	if (rc == 0)
		rc = run_statement(
			db,
			db_prepare(db, "INSERT INTO layers(n, diff_id, size) VALUES(?, ?, ?)",
				   "isi", choose_layer_number(db, store_dir), diff_id,
				   (int64_t)size),
			err);
	if (rc == 0) {
		sw_autofree char *tmp_split_path = sw_asprintf("%s.split", tmp_dir),
				 *split_path = NULL;

		name = layer_dir_name(sqlite3_last_insert_rowid(db->conn));
		path = sw_asprintf("%s/l/%s", store_dir, name);
		split_path = sw_asprintf("%s/s/%s", store_dir, name);
		if (rename(tmp_split_path, split_path) < 0)
			rc = sw_fail_sys(err, errno, "can't rename %s to %s", tmp_split_path,
					 split_path);
	}
	if (rc == 0) {
		if (rename(tmp_dir, path) < 0)
			rc = sw_fail_sys(err, errno, "can't rename %s to %s", tmp_dir, path);
	}
	rc = commit_or_rollback(db, rc, err);
	set_synchronous(db, true);
	return rc;
}

int img_db_layer_info(struct img_db *db, const char *diff_id, char **ret_dir_name,
		      uint64_t *ret_size, struct sw_error *err)
{
	sqlite3_stmt *stmt =
		db_prepare(db, "SELECT n, size FROM layers WHERE diff_id = ?", "s", diff_id);
	int rc = stmt != NULL ? sqlite3_step(stmt) : SQLITE_ERROR;

	if (rc == SQLITE_ROW) {
		*ret_dir_name = layer_dir_name(sqlite3_column_int64(stmt, 0));
		*ret_size = (uint64_t)sqlite3_column_int64(stmt, 1);
	}
	rc = rc == SQLITE_ROW ? 0
	     : rc == SQLITE_DONE
		     ? sw_fail(err, SW_ENOTFOUND, "no layer %.19s on this node", diff_id)
		     : db_fail(db, err);
	sqlite3_finalize(stmt);
	return rc;
}

int img_db_drop_layer(struct img_db *db, const char *dir_name, struct sw_error *err)
{
	return run_statement(db,
			     db_prepare(db, "DELETE FROM layers WHERE n = ?", "i",
					(int64_t)strtoll(dir_name, NULL, 36)),
			     err);
}

static int trim_indexes(struct img_db *db, const char *id, struct sw_error *err)
{
	return run_statement(db,
			     db_prepare(db,
					"DELETE FROM indexes WHERE rowid IN ("
					"SELECT rowid FROM indexes WHERE image = ?"
					" ORDER BY rowid DESC LIMIT -1 OFFSET ?)",
					"si", id, (int64_t)INDEXES_PER_IMAGE_MAX),
			     err);
}

/*
 * One image may arrive under two manifests, as when it is built here and also pulled, and services
 * may be pinned to either. A built image keeps its own, by which the managers know it, and any other
 * takes the new one. This keeps the remaining manifest, as an index without content.
 */
static int keep_second_manifest(struct img_db *db, const char *id, const char *digest,
				const void *manifest, size_t manifest_len, struct sw_error *err)
{
	static const char insert[] =
		"INSERT OR REPLACE INTO indexes SELECT id,"
		" CASE WHEN local THEN ?2 ELSE digest END, x'',"
		" CASE WHEN local THEN ?3 ELSE manifest END"
		" FROM images WHERE id = ?1 AND ?2 != '' AND digest NOT IN ('', ?2)";
	int rc = run_statement(
		db, db_prepare(db, insert, "ssb", id, digest, manifest, manifest_len), err);

	return rc ?: trim_indexes(db, id, err);
}

int img_db_add_image(struct img_db *db, const char *id, const char *digest, const void *config,
		     size_t config_len, const void *manifest, size_t manifest_len,
		     char *const *diff_ids, char *const *names, int64_t last_synced_layer,
		     struct sw_error *err)
{
	int rc = exec_sql(db, "BEGIN IMMEDIATE", err);

	if (rc < 0)
		return rc;
	note_change(db, id);
	rc = keep_second_manifest(db, id, digest, manifest, manifest_len, err);
	if (rc == 0)
		rc = run_statement(
			db,
			db_prepare(db,
				   "INSERT INTO images(id, digest, config, manifest, added_ms)"
				   " VALUES(?, ?, ?, ?, ?) ON CONFLICT(id) DO UPDATE SET"
				   " digest = excluded.digest, manifest = excluded.manifest"
				   " WHERE excluded.digest != '' AND (NOT local OR digest IN ('', "
				   "excluded.digest))",
				   "ssbbi", id, digest, config, config_len, manifest, manifest_len,
				   sw_wall_ms()),
			err);
	for (size_t i = 0; rc == 0 && diff_ids != NULL && diff_ids[i] != NULL; i++)
		rc = run_statement(
			db,
			db_prepare(db,
				   "INSERT OR REPLACE INTO image_layers(image, pos, layer) "
				   "VALUES(?, ?,"
				   " (SELECT n FROM layers WHERE diff_id = ?))",
				   "sis", id, (int64_t)i, diff_ids[i]),
			err);
	for (size_t i = 0; rc == 0 && names != NULL && names[i] != NULL; i++)
		rc = img_db_set_name(db, names[i], id, err);
	if (rc == 0)
		rc = run_statement(db,
				   db_prepare(db,
					      "UPDATE sync_state SET last_synced_layer = ?1"
					      " WHERE last_synced_layer < ?1",
					      "i", last_synced_layer),
				   err);
	return commit_or_rollback(db, rc, err);
}

static char *copy_blob_column(sqlite3_stmt *stmt, int col, size_t *ret_n)
{
	size_t n = (size_t)sqlite3_column_bytes(stmt, col);
	const void *p = sqlite3_column_blob(stmt, col);
	char *copy = p != NULL ? sw_alloc(n + 1) : NULL;

	if (p != NULL)
		memcpy(copy, p, n);
	*ret_n = n;
	return copy;
}

int img_db_get_config_and_manifest(struct img_db *db, const char *id, char **ret_config,
				   size_t *ret_config_len, char **ret_manifest,
				   size_t *ret_manifest_len, struct sw_error *err)
{
	sqlite3_stmt *stmt =
		db_prepare(db, "SELECT config, manifest FROM images WHERE id = ?", "s", id);
	int rc = stmt != NULL ? sqlite3_step(stmt) : SQLITE_ERROR;

	if (rc == SQLITE_ROW) {
		*ret_config = copy_blob_column(stmt, 0, ret_config_len);
		*ret_manifest = copy_blob_column(stmt, 1, ret_manifest_len);
		rc = 0;
	} else {
		rc = rc == SQLITE_DONE ? sw_fail(err, SW_ENOTFOUND, "no such image: %.19s", id)
				       : db_fail(db, err);
	}
	sqlite3_finalize(stmt);
	return rc;
}

int img_db_add_index(struct img_db *db, const char *id, const char *digest,
		     const struct img_documents *d, struct sw_error *err)
{
	int rc = exec_sql(db, "BEGIN IMMEDIATE", err);

	if (rc < 0)
		return rc;
	note_change(db, id);
	rc = run_statement(db,
			   db_prepare(db, "INSERT OR REPLACE INTO indexes VALUES(?, ?, ?, ?)",
				      "ssbb", id, digest, d->index, d->index_len, d->manifest,
				      d->manifest_len),
			   err);
	if (rc == 0)
		rc = trim_indexes(db, id, err);
	return commit_or_rollback(db, rc, err);
}

int img_db_get_index(struct img_db *db, const char *id, const char *digest, struct img_documents *d,
		     struct sw_error *err)
{
	sqlite3_stmt *stmt = db_prepare(
		db, "SELECT content, manifest FROM indexes WHERE image = ? AND digest = ?", "ss",
		id, digest);
	int rc = stmt != NULL ? sqlite3_step(stmt) : SQLITE_ERROR;

	if (rc == SQLITE_ROW) {
		free(d->index);
		free(d->manifest);
		d->index = copy_blob_column(stmt, 0, &d->index_len);
		d->manifest = copy_blob_column(stmt, 1, &d->manifest_len);
		rc = 0;
	} else if (rc == SQLITE_DONE) {
		rc = sw_fail(err, SW_ENOTFOUND, "image %.19s has no digest %.19s on this node", id,
			     digest);
	} else {
		rc = db_fail(db, err);
	}
	sqlite3_finalize(stmt);
	return rc;
}

int img_db_find_similar(struct img_db *db, const char *repository, char *const *diff_ids,
			char **ret_id, struct sw_error *err)
{
	static const char sql[] =
		"SELECT id FROM (SELECT id, added_ms,"
		" EXISTS (SELECT 1 FROM names WHERE image = id AND"
		"  substr(name, 1, length(?1) + 1) IN (?1 || ':', ?1 || '@')) AS is_named,"
		" (SELECT count(*) FROM image_layers JOIN layers ON n = layer"
		"  WHERE image = id AND instr(?2, diff_id)) AS n_shared"
		" FROM images WHERE local) WHERE is_named OR n_shared"
		" ORDER BY is_named DESC, n_shared DESC, added_ms DESC LIMIT 1";
	sw_auto(sw_buf) struct sw_buf list = SW_BUF_INIT(IMG_DOC_MAX_BYTES);

	for (char *const *id = diff_ids; id != NULL && *id != NULL; id++)
		sw_buf_add_str(&list, *id);
	return query_one_image_id(db, db_prepare(db, sql, "ss", repository, sw_buf_str(&list)),
				  ret_id, err);
}

/* ---- blobs in registries ---- */

void img_db_add_blob(struct img_db *db, const char *diff_id, const struct img_blob *blob,
		     bool is_verified)
{
	static const char add[] =
		"INSERT OR REPLACE INTO blobs SELECT n, ?2, ?3, ?4 FROM layers"
		" WHERE diff_id = ?1 AND (?5 OR EXISTS ("
		"SELECT 1 FROM blobs WHERE layer = n AND digest = ?3 AND blobs.size = ?4))";
	static const char trim[] =
		"DELETE FROM blobs WHERE rowid IN ("
		"SELECT blobs.rowid FROM blobs JOIN layers ON n = layer WHERE diff_id = ?"
		" ORDER BY blobs.rowid DESC LIMIT -1 OFFSET ?)";
	struct sw_error ignored;
	sqlite3_stmt *stmt;

	set_synchronous(db, false);
	stmt = db_prepare(db, add, "sssii", diff_id, blob->repository, blob->digest,
			  (int64_t)blob->size, (int64_t)is_verified);
	run_statement(db, stmt, &ignored);
	stmt = db_prepare(db, trim, "si", diff_id, (int64_t)IMG_BLOBS_PER_LAYER_MAX);
	run_statement(db, stmt, &ignored);
	set_synchronous(db, true);
}

struct img_blobs img_db_list_blobs(struct img_db *db, const char *diff_id, const char *repository)
{
	static const char sql[] =
		"SELECT repository, digest, blobs.size FROM blobs JOIN layers ON n = layer"
		" WHERE diff_id = ? ORDER BY repository = ? DESC, blobs.rowid DESC";
	sqlite3_stmt *stmt = db_prepare(db, sql, "ss", diff_id, repository);
	struct img_blobs blobs = {0};

	while (stmt != NULL && blobs.n < SW_COUNT(blobs.items) &&
	       sqlite3_step(stmt) == SQLITE_ROW) {
		struct img_blob *blob = &blobs.items[blobs.n++];

		blob->repository = sw_strdup(column_text(stmt, 0));
		blob->digest = sw_strdup(column_text(stmt, 1));
		blob->size = (uint64_t)sqlite3_column_int64(stmt, 2);
	}
	sqlite3_finalize(stmt);
	return blobs;
}

/* ---- build steps ---- */

int img_db_find_step(struct img_db *db, const char *key, char **ret_diff_id, struct sw_error *err)
{
	sqlite3_stmt *stmt =
		db_prepare(db,
			   "SELECT l.diff_id FROM steps LEFT JOIN layers l ON l.n = layer"
			   " WHERE key = ?",
			   "s", key);
	int rc = stmt != NULL ? sqlite3_step(stmt) : SQLITE_ERROR;

	if (rc == SQLITE_ROW) {
		*ret_diff_id = sw_strdup((const char *)sqlite3_column_text(stmt, 0));
		rc = 0;
	} else {
		rc = rc == SQLITE_DONE ? sw_fail(err, SW_ENOTFOUND, "this step is not cached")
				       : db_fail(db, err);
	}
	sqlite3_finalize(stmt);
	/*
	 * The time of last use is updated at most once an hour, so that a fully cached build rarely
	 * has to write to the database.
	 */
	if (rc == 0)
		rc = run_statement(db,
				   db_prepare(db,
					      "UPDATE steps SET used_ms = ?2 WHERE key = ?1"
					      " AND used_ms < ?2 - 3600000",
					      "si", key, sw_wall_ms()),
				   err);
	return rc;
}

bool img_db_has_step_for_layer(struct img_db *db, const char *diff_id)
{
	sqlite3_stmt *stmt = db_prepare(
		db, "SELECT 1 FROM steps JOIN layers l ON l.n = layer WHERE l.diff_id = ?", "s",
		diff_id);
	bool is_found = stmt != NULL && sqlite3_step(stmt) == SQLITE_ROW;

	sqlite3_finalize(stmt);
	return is_found;
}

int img_db_add_step(struct img_db *db, const char *key, const char *diff_id, struct sw_error *err)
{
	int rc;

	set_synchronous(db, false);
	rc = run_statement(db,
			   db_prepare(db,
				      "INSERT OR REPLACE INTO steps(key, layer, used_ms)"
				      " VALUES(?1, (SELECT n FROM layers WHERE diff_id = ?2), ?3)",
				      "ssi", key, diff_id != NULL ? diff_id : "", sw_wall_ms()),
			   err);
	set_synchronous(db, true);
	return rc;
}

int img_db_prune_steps(struct img_db *db, int64_t last_used_before_ms, uint64_t keep_bytes,
		       size_t *ret_n_pruned, struct sw_error *err)
{
	int changes_before = sqlite3_total_changes(db->conn);
	int rc = run_statement(
		db, db_prepare(db, "DELETE FROM steps WHERE used_ms < ?", "i", last_used_before_ms),
		err);

	if (rc == 0)
		rc = run_statement(
			db,
			db_prepare(
				db,
				"DELETE FROM steps WHERE key IN (SELECT key FROM (SELECT key,"
				" sum(coalesce(size, 0)) OVER (ORDER BY used_ms DESC, key) AS total"
				" FROM steps LEFT JOIN layers ON n = layer) WHERE total > ?)",
				"i", (int64_t)keep_bytes),
			err);
	*ret_n_pruned = (size_t)(sqlite3_total_changes(db->conn) - changes_before);
	return rc;
}

/* ---- miscellaneous ---- */

int img_db_mark_built_or_loaded(struct img_db *db, const char *id, struct sw_error *err)
{
	note_change(db, id);
	return run_statement(
		db, db_prepare(db, "UPDATE images SET local = 1 WHERE id = ?", "s", id), err);
}

int img_db_find_by_digest(struct img_db *db, const char *digest, char **ret_id,
			  struct sw_error *err)
{
	return query_one_image_id(db,
				  db_prepare(db,
					     "SELECT id FROM images WHERE digest = ?1 UNION ALL"
					     " SELECT image FROM indexes WHERE digest = ?1 LIMIT 1",
					     "s", digest),
				  ret_id, err);
}

/* ---- damage ---- */

const char *img_db_damage(const struct img_db *db)
{
	return *db->damage != 0 ? db->damage : NULL;
}

void img_db_drop_cache(struct img_db *db)
{
	if (!db->must_reopen)
		sqlite3_db_release_memory(db->conn);
}

void img_db_check_pages(struct img_db *db)
{
	sw_autostrv char **rows = NULL;

	if (query_strings(db, db_prepare(db, "PRAGMA integrity_check(1)", ""), &rows, NULL) == 0 &&
	    rows != NULL && !sw_streq(rows[0], "ok"))
		snprintf(db->damage, sizeof db->damage, "%s", sqlite3_errstr(SQLITE_CORRUPT));
	img_db_drop_cache(db);
}

static bool rows_agree(const char *id, const char *config, size_t config_len, char *const *layers)
{
	struct img_config parsed = {0};
	char hex[SW_SHA256_HEX_SIZE];
	bool agree;

	if (config == NULL || !sw_ends_with(id, sw_sha256_hex(config, config_len, hex)))
		return false;
	/* An earlier release may have accepted what this one does not. */
	if (img_config_parse(config, config_len, &parsed, &(struct sw_error){0}) != 0)
		return true;
	agree = sw_strv_len(layers) == sw_strv_len(parsed.diff_ids);
	for (size_t i = 0; agree && layers != NULL && layers[i] != NULL; i++)
		agree = sw_streq(layers[i], parsed.diff_ids[i]);
	img_config_fini(&parsed);
	return agree;
}

int img_db_check_image(struct img_db *db, const char *id, struct sw_error *err)
{
	static const char sql[] = "SELECT diff_id FROM image_layers JOIN layers ON n = layer"
				  " WHERE image = ? ORDER BY pos";
	sw_autofree char *config = NULL, *manifest = NULL;
	sw_autostrv char **layers = NULL;
	size_t config_len = 0, manifest_len = 0;
	int rc = img_db_get_config_and_manifest(db, id, &config, &config_len, &manifest,
						&manifest_len, err);

	if (rc == 0)
		rc = query_strings(db, db_prepare(db, sql, "s", id), &layers, err);
	if (rc != 0 || rows_agree(id, config, config_len, layers))
		return rc;
	snprintf(db->damage, sizeof db->damage, "the rows of image %.19s are wrong", id);
	return sw_fail(err, SW_ECORRUPT, "image database: %s", db->damage);
}

/* Copies rows until one can't be read. The constraints keep out those that refer to lost ones. */
static int copy_rows(struct img_db *from, struct img_db *to, const char *table,
		     const char *placeholders, struct sw_error *err)
{
	sw_autofree char *select = sw_asprintf("SELECT * FROM %s NOT INDEXED", table);
	sw_autofree char *insert =
		sw_asprintf("INSERT OR REPLACE INTO %s VALUES(%s)", table, placeholders);
	sqlite3_stmt *reader = db_prepare(from, select, ""), *writer = db_prepare(to, insert, "");
	int rc = writer != NULL ? 0 : db_fail(to, err);

	while (rc == 0 && reader != NULL && sqlite3_step(reader) == SQLITE_ROW) {
		int status;

		for (int i = 0; i < sqlite3_column_count(reader); i++)
			sqlite3_bind_value(writer, i + 1, sqlite3_column_value(reader, i));
		status = sqlite3_step(writer);
		if (status != SQLITE_DONE && status != SQLITE_CONSTRAINT &&
		    status != SQLITE_MISMATCH)
			rc = db_fail(to, err);
		sqlite3_reset(writer);
	}
	sqlite3_finalize(reader);
	sqlite3_finalize(writer);
	return rc;
}

static int copy_whole_images(struct img_db *from, struct img_db *to, size_t *ret_n,
			     struct sw_error *err)
{
	static const char *const tables[][2] = {
		{"layers", "?, ?, ?"}, {"images", "?, ?, ?, ?, ?, ?"}, {"image_layers", "?, ?, ?"},
		{"names", "?, ?"},     {"indexes", "?, ?, ?, ?"},      {"sync_state", "?, ?, ?"},
	};
	sw_autostrv char **ids = NULL;
	int rc = exec_sql(to, "BEGIN IMMEDIATE", err);

	/* With this, SQLite also reads a file that has been cut short. */
	(void)exec_sql(from, "PRAGMA writable_schema=ON", NULL);
	for (size_t i = 0; rc == 0 && i < SW_COUNT(tables); i++)
		rc = copy_rows(from, to, tables[i][0], tables[i][1], err);
	rc = rc ?: img_db_list_image_ids(to, &ids, err);
	for (char **id = ids; rc == 0 && id != NULL && *id != NULL; id++) {
		rc = img_db_check_image(to, *id, err);
		*ret_n += rc == 0;
		if (rc == SW_ECORRUPT || rc == SW_ENOTFOUND)
			rc = img_db_drop_image(to, *id, err);
	}
	/* Nothing vouches for the other layers' rows. Their numbers may be used again. */
	rc = rc
		     ?: exec_sql(to,
				 "DELETE FROM layers WHERE n IN (" SELECT_UNUSED_LAYERS ");"
				 "UPDATE sync_state SET last_synced_layer = 0",
				 err);
	return commit_or_rollback(to, rc, err);
}

/* Moves a closed database with its log, or deletes it if `to` is NULL. */
static int move_files(const char *from, const char *to, struct sw_error *err)
{
	static const char *const suffixes[] = {"-shm", "-wal", ""};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < SW_COUNT(suffixes); i++) {
		sw_autofree char *source = sw_asprintf("%s%s", from, suffixes[i]);
		sw_autofree char *target = sw_asprintf("%s%s", to ?: from, suffixes[i]);

		rc = sw_remove_tree(target, err);
		if (rc == 0 && !sw_path_is_absent(source))
			rc = sw_rename(source, target, err);
	}
	return rc;
}

int img_db_replace(struct img_db *db, size_t *ret_n_saved, struct sw_error *err)
{
	sw_autofree char *new_path = sw_asprintf("%s.new", db->path);
	sw_autofree char *aside_path = sw_asprintf("%s.damaged", db->path);
	struct img_db *fresh = NULL;
	int rc = 0, open_rc;

	*ret_n_saved = 0;
	if (!db->must_reopen) {
		rc = move_files(new_path, NULL, err) ?: img_db_open(new_path, &fresh, err);
		if (fresh != NULL)
			rc = copy_whole_images(db, fresh, ret_n_saved, err);
		img_db_close(fresh);
	}
	sqlite3_close(take_ptr(&db->conn));
	if (rc == 0 && !db->must_reopen)
		rc = move_files(db->path, aside_path, err) ?: move_files(new_path, db->path, err);
	open_rc = open_connection(db, rc == 0 ? err : NULL);
	db->must_reopen = open_rc != 0 && open_rc != SW_ECORRUPT;
	*db->damage = 0; /* after a failure, the next call that meets the damage tries again */
	return rc ?: open_rc;
}
