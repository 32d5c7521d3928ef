/*
 * Stores a Raft member's log, term, vote and snapshot metadata in SQLite. Every record is sealed
 * (encrypted and authenticated).
 */
#include "manager/consensus/disk_db.h"

#include "base/assert.h"
#include "base/dir.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/consensus/codec.h"
#include "manager/consensus/disk.h"
#include "manager/consensus/seal.h"
#include "manager/consensus/snapshot.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define REJOIN_ADVICE "remove this manager's data directory and rejoin the cluster as a new manager"

/*
 * The file "mark" holds a count of commits, which is used to detect lost data (see write_mark). It
 * has this temporary name while a new database is being created.
 */
#define NEW_MARK_NAME "mark.new"

/* Kinds of encrypted records, for struct seal_record_id. Kind 3 is used by snapshot.c. */
enum { RECORD_ENTRY = 1, RECORD_TERM = 2, RECORD_SNAPSHOT_META = 4, RECORD_IS_LOST = 5 };

/* Stored snapshot metadata: index, term and configuration index, followed by the configuration. */
enum { META_HEADER_BYTES = 3 * 8 };

enum {
	Q_INSERT_ENTRY,
	Q_DELETE_AT_OR_ABOVE,
	Q_DELETE_BELOW,
	Q_SET_STATE,
	Q_SET_COMMIT_COUNT,
	N_QUERIES
};

/*
 * The tables have these columns (see docs/formats/raft-log.md):
 * - i: an entry's index
 * - t: an entry's term and type, packed as term * 4 + type
 * - k: the kind of record, such as RECORD_TERM
 * - b: the encrypted data
 * - n: the number of commits
 */
static const char *const query_texts[N_QUERIES] = {
	[Q_INSERT_ENTRY] = "INSERT INTO log (i, t, b) VALUES (?1, ?2, ?3)",
	[Q_DELETE_AT_OR_ABOVE] = "DELETE FROM log WHERE i >= ?1",
	[Q_DELETE_BELOW] = "DELETE FROM log WHERE i < ?1",
	[Q_SET_STATE] = "INSERT OR REPLACE INTO state (k, b) VALUES (?1, ?2)",
	[Q_SET_COMMIT_COUNT] = "UPDATE count SET n = ?1",
};

/*
 * The disk space that is reserved at the end of the database file, and also at the end of its
 * write-ahead log (WAL). If containers fill the disk, the manager can still write the log entries
 * that are needed to remove them.
 */
#define RESERVED_BYTES ((off_t)16 << 20)

struct reservation {
	int fd; /* stays open: closing it would release SQLite's locks on the file */
	off_t reserved_end;
};

struct disk_db {
	struct reservation reservations[2];
	char dir[PATH_MAX - 64];
	sqlite3 *db;
	sqlite3_stmt *queries[N_QUERIES];
	struct seal *seal;
	int lock_fd, mark_fd;
	uint64_t n_commits; /* transactions so far; also stored in the file "mark" (write_mark) */
	uint8_t *sealed;    /* buffer for the record being encrypted */
	size_t cap_sealed;
};

static void build_path(const struct disk_db *d, const char *name, char out[PATH_MAX])
{
	snprintf(out, PATH_MAX, "%s/%s", d->dir, name);
}

static int code_of_db_error(const struct disk_db *d)
{
	int code = sqlite3_errcode(d->db) & 0xff;

	if (code == SQLITE_CORRUPT || code == SQLITE_NOTADB)
		return SW_ECORRUPT;
	return code == SQLITE_FULL ? SW_EFULL : SW_EIO;
}

static int fail_with_db_error(struct disk_db *d, struct sw_error *err, const char *action)
{
	return sw_fail(err, code_of_db_error(d), "%s in %s/raft.db: %s", action, d->dir,
		       sqlite3_errmsg(d->db));
}

static int run_sql(struct disk_db *d, const char *sql, struct sw_error *err)
{
	if (sqlite3_exec(d->db, sql, NULL, NULL, NULL) != SQLITE_OK)
		return fail_with_db_error(d, err, sql);
	return 0;
}

static int run_query(struct disk_db *d, int query, struct sw_error *err)
{
	int rc = 0;

	if (sqlite3_step(d->queries[query]) != SQLITE_DONE)
		rc = fail_with_db_error(d, err, query_texts[query]);
	sqlite3_reset(d->queries[query]);
	return rc;
}

/* Encrypts a record into d->sealed, and returns its encrypted size. */
static size_t seal_to_buffer(struct disk_db *d, struct seal_record_id record_id, const uint8_t *p,
			     size_t n)
{
	sw_grow(d->sealed, d->cap_sealed, n + SEAL_OVERHEAD);
	seal_encrypt(d->seal, record_id, p, n, d->sealed);
	return n + SEAL_OVERHEAD;
}

static void put_le64(uint8_t *p, uint64_t v)
{
	for (size_t i = 0; i < 8; i++)
		p[i] = (uint8_t)(v >> (8 * i));
}

static uint64_t get_le64(const uint8_t *p)
{
	uint64_t v = 0;

	for (size_t i = 0; i < 8; i++)
		v |= (uint64_t)p[i] << (8 * i);
	return v;
}

/* Extends the reservations as the files grow. A failure is ignored: the next commit tries again. */
static void reserve_space(struct disk_db *d)
{
	for (size_t i = 0; i < SW_COUNT(d->reservations); i++) {
		struct reservation *r = &d->reservations[i];
		/*
		 * We get the size with lseek rather than fstat. On Linux 6.13 and later, fstat
		 * would force the next write to update the file's timestamp, which makes the commit
		 * slower.
		 */
		off_t size = lseek(r->fd, 0, SEEK_END);

		if (size >= 0 && size + RESERVED_BYTES / 2 > r->reserved_end &&
		    fallocate(r->fd, FALLOC_FL_KEEP_SIZE, 0, size + RESERVED_BYTES) == 0)
			r->reserved_end = size + RESERVED_BYTES;
	}
}

/*
 * A checkpoint truncates raft.db to its size, which frees the space reserved beyond that. SQLite
 * would not tell us of its own checkpoints, so this hook replaces them.
 */
static int db_on_commit(void *arg, sqlite3 *db, const char *name, int n_wal_pages)
{
	enum { CHECKPOINT_PAGES = 1000 }; /* SQLite's default */
	struct disk_db *d = arg;

	if (n_wal_pages >= CHECKPOINT_PAGES) {
		sqlite3_wal_checkpoint(db, name); /* if it fails, the next commit tries again */
		d->reservations[0].reserved_end = 0;
	}
	return SQLITE_OK;
}

static void open_reservations(struct disk_db *d)
{
	static const char *const names[] = {"raft.db", "raft.db-wal"};

	for (size_t i = 0; i < SW_COUNT(names); i++) {
		char path[PATH_MAX];

		build_path(d, names[i], path);
		d->reservations[i].fd = open(path, O_WRONLY | O_CLOEXEC);
	}
	sqlite3_wal_hook(d->db, db_on_commit, d);
	reserve_space(d);
}

/* ---- the mark file: a transaction count kept outside the database ---- */

/*
 * Writes the number of commits to the mark file. SQLite silently loses recent commits if its WAL is
 * damaged or deleted. We detect that by comparing the database's own count with this one. The file
 * also holds the count's bitwise complement, as a checksum.
 */
static int write_mark(struct disk_db *d, struct sw_error *err)
{
	uint8_t buf[16];

	put_le64(buf, d->n_commits);
	put_le64(buf + 8, ~d->n_commits);
	if (pwrite(d->mark_fd, buf, sizeof buf, 0) != sizeof buf)
		return sw_fail_sys(err, errno, "can't write %s/mark", d->dir);
	return 0;
}

static int check_mark(struct disk_db *d, struct sw_error *err)
{
	uint8_t buf[16];
	uint64_t n_marked_commits;

	if (pread(d->mark_fd, buf, sizeof buf, 0) != sizeof buf ||
	    get_le64(buf) != ~get_le64(buf + 8))
		return sw_fail(err, SW_ECORRUPT, "%s/mark is damaged: " REJOIN_ADVICE, d->dir);
	n_marked_commits = get_le64(buf);
	if (n_marked_commits > d->n_commits)
		return sw_fail(
			err, SW_ECORRUPT,
			"%s/raft.db is missing acknowledged entries (its transaction count is %llu "
			"instead of %llu), because the database or its WAL was damaged or "
			"replaced: " REJOIN_ADVICE,
			d->dir, (unsigned long long)d->n_commits,
			(unsigned long long)n_marked_commits);
	return 0;
}

static int commit_transaction(struct disk_db *d, struct sw_error *err)
{
	int rc;

	sqlite3_bind_int64(d->queries[Q_SET_COMMIT_COUNT], 1, (sqlite3_int64)(d->n_commits + 1));
	rc = run_query(d, Q_SET_COMMIT_COUNT, err);
	if (rc == 0)
		rc = run_sql(d, "COMMIT", err);
	if (rc != 0) {
		sqlite3_exec(d->db, "ROLLBACK", NULL, NULL, NULL);
		return rc;
	}
	d->n_commits++;
	reserve_space(d);
	return write_mark(d, err);
}

/* ---- writing ---- */

static int put_state_row(struct disk_db *d, int kind, const uint8_t *p, size_t n,
			 struct sw_error *err)
{
	size_t sealed_len = seal_to_buffer(d, (struct seal_record_id){(uint64_t)kind, 0, 0}, p, n);

	sqlite3_bind_int(d->queries[Q_SET_STATE], 1, kind);
	sqlite3_bind_blob(d->queries[Q_SET_STATE], 2, d->sealed, (int)sealed_len, SQLITE_STATIC);
	return run_query(d, Q_SET_STATE, err);
}

static int put_snapshot_meta(struct disk_db *d, const struct consensus_snapshot_meta *m,
			     struct sw_error *err)
{
	sw_autofree uint8_t *buf = sw_alloc(META_HEADER_BYTES + m->conf_len);

	put_le64(buf, m->index);
	put_le64(buf + 8, m->term);
	put_le64(buf + 16, m->conf_index);
	memcpy(buf + META_HEADER_BYTES, m->conf, m->conf_len);
	return put_state_row(d, RECORD_SNAPSHOT_META, buf, META_HEADER_BYTES + m->conf_len, err);
}

static int put_entry(struct disk_db *d, uint64_t index, const struct consensus_entry *e,
		     struct sw_error *err)
{
	struct seal_record_id record_id = {RECORD_ENTRY, index, e->term * 4 + e->type};
	size_t sealed_len = seal_to_buffer(d, record_id, e->data, e->len);

	sqlite3_bind_int64(d->queries[Q_INSERT_ENTRY], 1, (sqlite3_int64)index);
	sqlite3_bind_int64(d->queries[Q_INSERT_ENTRY], 2, (sqlite3_int64)(e->term * 4 + e->type));
	sqlite3_bind_blob(d->queries[Q_INSERT_ENTRY], 3, d->sealed, (int)sealed_len, SQLITE_STATIC);
	return run_query(d, Q_INSERT_ENTRY, err);
}

static int delete_entries(struct disk_db *d, int query, uint64_t index, struct sw_error *err)
{
	sqlite3_bind_int64(d->queries[query], 1, (sqlite3_int64)index);
	return run_query(d, query, err);
}

/* Feeds a received snapshot to snapshot_write. */
struct byte_reader {
	const uint8_t *next;
	size_t bytes_left;
};

static size_t read_bytes(void *arg, uint8_t *buf, size_t cap)
{
	struct byte_reader *r = arg;
	size_t n = r->bytes_left < cap ? r->bytes_left : cap;

	if (n > 0)
		memcpy(buf, r->next, n);
	r->next += n;
	r->bytes_left -= n;
	return n;
}

static int apply_job(struct disk_db *d, const struct disk_job *j, struct sw_error *err)
{
	int rc = 0;

	switch (j->kind) {
	case DISK_WRITE:
		rc = delete_entries(d, Q_DELETE_AT_OR_ABOVE, j->from_index, err);
		for (size_t i = 0; i < j->n_entries && rc == 0; i++)
			rc = put_entry(d, j->from_index + i, j->entries[i], err);
		break;
	case DISK_COMMIT_SNAPSHOT:
		rc = put_snapshot_meta(d, &j->meta, err);
		if (rc == 0)
			rc = delete_entries(d, Q_DELETE_BELOW, j->from_index, err);
		break;
	case DISK_INSTALL_SNAPSHOT:
		rc = put_snapshot_meta(d, &j->meta, err);
		if (rc == 0)
			rc = delete_entries(d, Q_DELETE_AT_OR_ABOVE, 0, err);
		break;
	}
	return rc;
}

int disk_db_write_batch(struct disk_db *d, struct disk_job *first, struct sw_error *err)
{
	int rc = 0;

	/* The file of a received snapshot must be durable before a transaction refers to it. */
	for (struct disk_job *j = first; j != NULL && rc == 0; j = j->next) {
		struct byte_reader reader = {j->snapshot_data, j->snapshot_len};

		if (j->kind == DISK_INSTALL_SNAPSHOT)
			rc = snapshot_write(d->dir, d->seal, j->meta.index, read_bytes, &reader,
					    err);
	}
	if (rc == 0)
		rc = run_sql(d, "BEGIN IMMEDIATE", err);
	if (rc != 0)
		return rc;
	for (struct disk_job *j = first; j != NULL && rc == 0; j = j->next)
		rc = apply_job(d, j, err);
	if (rc != 0) {
		sqlite3_exec(d->db, "ROLLBACK", NULL, NULL, NULL);
		return rc;
	}
	return commit_transaction(d, err);
}

static int commit_state_row(struct disk_db *d, int kind, const uint8_t *p, size_t n,
			    struct sw_error *err)
{
	int rc = run_sql(d, "BEGIN IMMEDIATE", err);

	if (rc != 0)
		return rc;
	rc = put_state_row(d, kind, p, n, err);
	if (rc != 0) {
		sqlite3_exec(d->db, "ROLLBACK", NULL, NULL, NULL);
		return rc;
	}
	return commit_transaction(d, err);
}

int disk_db_set_term(struct disk_db *d, uint64_t term, uint64_t voted_for, struct sw_error *err)
{
	uint8_t buf[16];

	put_le64(buf, term);
	put_le64(buf + 8, voted_for);
	return commit_state_row(d, RECORD_TERM, buf, sizeof buf, err);
}

int disk_db_set_lost(struct disk_db *d, bool is_lost, struct sw_error *err)
{
	return commit_state_row(d, RECORD_IS_LOST, &(uint8_t){is_lost}, 1, err);
}

Pb__ManagerFault disk_db_diagnose(struct disk_db *d, const struct sw_error *err)
{
	if (err->code == SW_EFULL || err->sys_errno == ENOSPC)
		return PB__MANAGER_FAULT__MANAGER_DISK_FULL;
	/* SQLite says only "disk I/O error", so we ask the file system ourselves. */
	if (futimens(d->mark_fd, NULL) != 0)
		return errno == EROFS ? PB__MANAGER_FAULT__MANAGER_DISK_READ_ONLY
				      : PB__MANAGER_FAULT__MANAGER_DISK_FAILS;
	if (err->code == SW_ECORRUPT)
		return PB__MANAGER_FAULT__MANAGER_LOG_DAMAGED;
	return PB__MANAGER_FAULT__MANAGER_DISK_FAILS;
}

/* ---- opening ---- */

static int create_schema(struct disk_db *d, struct sw_error *err)
{
	return run_sql(
		d,
		"BEGIN IMMEDIATE;"
		"CREATE TABLE log (i INTEGER PRIMARY KEY, t INTEGER NOT NULL, b BLOB NOT NULL);"
		"CREATE TABLE state (k INTEGER PRIMARY KEY, b BLOB NOT NULL);"
		"CREATE TABLE count (n INTEGER NOT NULL);"
		"INSERT INTO count VALUES (0);"
		"PRAGMA user_version = 1;"
		"COMMIT",
		err);
}

static int query_integer(struct disk_db *d, const char *sql, uint64_t *ret, struct sw_error *err)
{
	sqlite3_stmt *s = NULL;
	int rc = 0;

	if (sqlite3_prepare_v2(d->db, sql, -1, &s, NULL) != SQLITE_OK ||
	    sqlite3_step(s) != SQLITE_ROW)
		rc = fail_with_db_error(d, err, sql);
	else
		*ret = (uint64_t)sqlite3_column_int64(s, 0);
	sqlite3_finalize(s);
	return rc;
}

static int open_sqlite(struct disk_db *d, bool is_new, struct sw_error *err)
{
	char path[PATH_MAX];
	uint64_t version = 0;
	int rc;

	build_path(d, "raft.db", path);
	if (sqlite3_open_v2(path, &d->db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, NULL) !=
	    SQLITE_OK)
		return fail_with_db_error(d, err, "can't open the database");
	rc = run_sql(d,
		     "PRAGMA locking_mode = EXCLUSIVE;"
		     "PRAGMA journal_mode = WAL;"
		     "PRAGMA synchronous = FULL;",
		     err);
	if (rc == 0 && is_new)
		rc = create_schema(d, err);
	if (rc == 0)
		rc = query_integer(d, "PRAGMA user_version", &version, err);
	if (rc == 0 && version == 0)
		rc = sw_fail(err, SW_ECORRUPT, "%s has been emptied: " REJOIN_ADVICE, path);
	if (rc == 0 && version != 1)
		rc = sw_fail(err, SW_EUNSUPP,
			     "%s was written by a later release, in format %llu: install that "
			     "release again",
			     path, (unsigned long long)version);
	if (rc == 0)
		rc = query_integer(d, "SELECT n FROM count", &d->n_commits, err);
	for (int i = 0; i < N_QUERIES && rc == 0; i++)
		if (sqlite3_prepare_v3(d->db, query_texts[i], -1, SQLITE_PREPARE_PERSISTENT,
				       &d->queries[i], NULL) != SQLITE_OK)
			rc = fail_with_db_error(d, err, query_texts[i]);
	return rc;
}

/* Whether the directory holds nothing but the lock file. */
static bool is_dir_empty(const struct disk_db *d)
{
	sw_autostrv char **names = NULL;

	return sw_list_dir(AT_FDCWD, d->dir, /* max_names */ 1, &names) == 0 &&
	       (names[0] == NULL || sw_streq(names[0], "lock"));
}

static int open_mark(struct disk_db *d, const char *path, int extra_flags, struct sw_error *err)
{
	d->mark_fd = open(path, O_RDWR | O_CLOEXEC | extra_flags, 0600);
	if (d->mark_fd < 0)
		return sw_fail_sys(err, errno, "can't open %s, which is needed to verify the log",
				   path);
	return 0;
}

static int open_key(struct disk_db *d, bool create, struct sw_error *err)
{
	char path[PATH_MAX];

	build_path(d, "key", path);
	return seal_load_key(path, create, &d->seal, err);
}

/*
 * Creates the files of a new member. The mark file is created first, under a temporary name, and
 * renamed last. If we crash in between, the next run finds the temporary name and starts over.
 */
static int create_files(struct disk_db *d, struct sw_error *err)
{
	char new_mark_path[PATH_MAX], mark_path[PATH_MAX], db_path[PATH_MAX];
	int rc;

	build_path(d, NEW_MARK_NAME, new_mark_path);
	build_path(d, "mark", mark_path);
	build_path(d, "raft.db", db_path);
	rc = open_mark(d, new_mark_path, O_CREAT, err);
	if (rc == 0)
		rc = open_key(d, /* create */ true, err);
	if (rc == 0) /* SQLite discards any leftover WAL when it finds no database */
		rc = sw_remove_tree(db_path, err);
	if (rc == 0)
		rc = open_sqlite(d, /* is_new */ true, err);
	if (rc == 0)
		rc = disk_db_set_term(d, 0, 0, err);
	if (rc == 0 && fsync(d->mark_fd) != 0)
		rc = sw_fail_sys(err, errno, "can't sync %s", new_mark_path);
	return rc == 0 ? sw_rename(new_mark_path, mark_path, err) : rc;
}

static int open_files(struct disk_db *d, struct sw_error *err)
{
	char mark_path[PATH_MAX], db_path[PATH_MAX];
	int rc;

	build_path(d, "mark", mark_path);
	build_path(d, "raft.db", db_path);
	if (!sw_path_exists(db_path))
		return sw_fail(err, SW_ECORRUPT,
			       "%s is missing, but the directory is not empty: " REJOIN_ADVICE,
			       db_path);
	rc = open_key(d, /* create */ false, err);
	if (rc == 0)
		rc = open_mark(d, mark_path, 0, err);
	if (rc == 0)
		rc = open_sqlite(d, /* is_new */ false, err);
	return rc == 0 ? check_mark(d, err) : rc;
}

/* A directory is new if it is empty, or if create_files was interrupted before it finished. */
static bool is_dir_new(const struct disk_db *d)
{
	char new_mark_path[PATH_MAX], mark_path[PATH_MAX];

	build_path(d, NEW_MARK_NAME, new_mark_path);
	build_path(d, "mark", mark_path);
	return is_dir_empty(d) || (sw_path_exists(new_mark_path) && sw_path_is_absent(mark_path));
}

int disk_db_open(const char *dir, struct disk_db **ret, struct sw_error *err)
{
	char path[PATH_MAX];
	struct disk_db *d;
	int rc;

	if (strlen(dir) >= sizeof d->dir)
		return sw_fail(err, SW_EINVAL, "the data directory's path is too long");
	rc = sw_mkdir_p_durable(dir, 0700, err);
	if (rc != 0)
		return rc;
	d = sw_new(struct disk_db);
	strncpy(d->dir, dir, sizeof d->dir - 1);
	d->lock_fd = d->mark_fd = d->reservations[0].fd = d->reservations[1].fd = -1;
	build_path(d, "lock", path);
	rc = sw_lock_file(path, &d->lock_fd, err);
	if (rc == 0)
		rc = is_dir_new(d) ? create_files(d, err) : open_files(d, err);
	if (rc == 0)
		open_reservations(d);
	if (rc != 0) {
		disk_db_close(d);
		return rc;
	}
	*ret = d;
	return 0;
}

void disk_db_close(struct disk_db *d)
{
	if (d == NULL)
		return;
	for (int i = 0; i < N_QUERIES; i++)
		sqlite3_finalize(d->queries[i]);
	sqlite3_close(d->db);
	sw_close_fd(&d->reservations[0].fd);
	sw_close_fd(&d->reservations[1].fd);
	seal_free(d->seal);
	if (d->mark_fd >= 0)
		close(d->mark_fd);
	if (d->lock_fd >= 0)
		close(d->lock_fd);
	free(d->sealed);
	free(d);
}

const char *disk_db_dir(const struct disk_db *d)
{
	return d->dir;
}

/* ---- loading ---- */

static int load_state_row(struct disk_db *d, int kind, uint8_t **ret, size_t *ret_n,
			  struct sw_error *err)
{
	sqlite3_stmt *s = NULL;
	int rc = 0, step_rc;

	*ret = NULL;
	*ret_n = 0;
	if (sqlite3_prepare_v2(d->db, "SELECT b FROM state WHERE k = ?1", -1, &s, NULL) !=
	    SQLITE_OK)
		return fail_with_db_error(d, err, "can't read the state");
	sqlite3_bind_int(s, 1, kind);
	step_rc = sqlite3_step(s);
	if (step_rc == SQLITE_ROW) {
		const uint8_t *sealed = sqlite3_column_blob(s, 0);
		size_t sealed_len = (size_t)sqlite3_column_bytes(s, 0);
		uint8_t *plain = sw_alloc(sealed_len + 1);

		if (sealed_len < SEAL_OVERHEAD ||
		    !seal_decrypt(d->seal, (struct seal_record_id){(uint64_t)kind, 0, 0}, sealed,
				  sealed_len, plain)) {
			free(plain);
			rc = sw_fail(err, SW_ECORRUPT,
				     "%s/raft.db is damaged, or %s/key is the wrong key: restore "
				     "the original key, or " REJOIN_ADVICE,
				     d->dir, d->dir);
		} else {
			*ret = plain;
			*ret_n = sealed_len - SEAL_OVERHEAD;
		}
	} else if (step_rc != SQLITE_DONE) {
		rc = fail_with_db_error(d, err, "can't read the state");
	}
	sqlite3_finalize(s);
	return rc;
}

static int load_snapshot_meta(struct disk_db *d, struct consensus_snapshot_meta *m,
			      struct sw_error *err)
{
	sw_autofree uint8_t *p = NULL;
	size_t n = 0;
	int rc = load_state_row(d, RECORD_SNAPSHOT_META, &p, &n, err);

	if (rc != 0 || p == NULL)
		return rc;
	if (n < META_HEADER_BYTES ||
	    !consensus_conf_is_valid(p + META_HEADER_BYTES, n - META_HEADER_BYTES))
		return sw_fail(err, SW_ECORRUPT,
			       "%s/raft.db has damaged snapshot metadata: " REJOIN_ADVICE, d->dir);
	m->index = get_le64(p);
	m->term = get_le64(p + 8);
	m->conf_index = get_le64(p + 16);
	m->conf_len = n - META_HEADER_BYTES;
	m->conf = sw_memdup(p + META_HEADER_BYTES, n - META_HEADER_BYTES);
	return 0;
}

static int load_loss(struct disk_db *d, struct consensus_disk_state *state, struct sw_error *err)
{
	sw_autofree uint8_t *p = NULL;
	size_t n = 0;
	int rc = load_state_row(d, RECORD_IS_LOST, &p, &n, err);

	if (n > 0 && p[0] != 0)
		state->loss = PB__MANAGER_FAULT__MANAGER_LOG_LOST;
	return rc;
}

static int load_entry(struct disk_db *d, sqlite3_stmt *s, struct consensus_disk_state *state,
		      size_t *cap, struct sw_error *err)
{
	uint64_t index = (uint64_t)sqlite3_column_int64(s, 0);
	uint64_t term_and_type = (uint64_t)sqlite3_column_int64(s, 1);
	const uint8_t *sealed = sqlite3_column_blob(s, 2);
	size_t sealed_len = (size_t)sqlite3_column_bytes(s, 2);
	struct seal_record_id record_id = {RECORD_ENTRY, index, term_and_type};
	struct consensus_entry *e;

	if (state->n_entries == 0)
		state->first_index = index;
	if (index != state->first_index + state->n_entries)
		return sw_fail(err, SW_ECORRUPT,
			       "%s/raft.db has a gap between entries %llu and %llu: " REJOIN_ADVICE,
			       d->dir,
			       (unsigned long long)(state->first_index + state->n_entries - 1),
			       (unsigned long long)index);
	if (sealed_len < SEAL_OVERHEAD || sealed_len > CONSENSUS_MAX_ENTRY_BYTES + SEAL_OVERHEAD)
		return sw_fail(err, SW_ECORRUPT,
			       "entry %llu in %s/raft.db is damaged: " REJOIN_ADVICE,
			       (unsigned long long)index, d->dir);
	e = sw_alloc(sizeof *e + sealed_len - SEAL_OVERHEAD);
	e->refs = 1;
	e->term = term_and_type / 4;
	e->type = (uint8_t)(term_and_type % 4);
	e->len = (uint32_t)(sealed_len - SEAL_OVERHEAD);
	if (e->type == 0 || !seal_decrypt(d->seal, record_id, sealed, sealed_len, e->data) ||
	    (e->type == CONSENSUS_CONF_CHANGE && !consensus_conf_is_valid(e->data, e->len))) {
		consensus_entry_unref(e);
		return sw_fail(err, SW_ECORRUPT,
			       "entry %llu in %s/raft.db is damaged: " REJOIN_ADVICE,
			       (unsigned long long)index, d->dir);
	}
	sw_grow(state->entries, *cap, state->n_entries + 1);
	state->entries[state->n_entries++] = e;
	return 0;
}

static int load_entries(struct disk_db *d, struct consensus_disk_state *state, struct sw_error *err)
{
	sqlite3_stmt *s = NULL;
	size_t cap = 0;
	int rc = 0, step_rc;

	if (sqlite3_prepare_v2(d->db, "SELECT i, t, b FROM log ORDER BY i", -1, &s, NULL) !=
	    SQLITE_OK)
		return fail_with_db_error(d, err, "can't read the log");
	while ((step_rc = sqlite3_step(s)) == SQLITE_ROW && rc == 0)
		rc = load_entry(d, s, state, &cap, err);
	if (rc == 0 && step_rc != SQLITE_DONE)
		rc = sw_fail(err, code_of_db_error(d),
			     "can't read the log in %s/raft.db (%s): " REJOIN_ADVICE, d->dir,
			     sqlite3_errmsg(d->db));
	sqlite3_finalize(s);
	return rc;
}

/*
 * Checks that there is no gap between the snapshot and the log. Without a snapshot, the log must
 * begin at index 1.
 */
static int check_no_gap(const struct disk_db *d, struct consensus_disk_state *state,
			struct sw_error *err)
{
	uint64_t snapshot_index = state->snapshot.index;

	if (state->n_entries == 0) {
		state->first_index = snapshot_index + 1;
		return 0;
	}
	if (state->first_index > snapshot_index + 1 ||
	    state->first_index + state->n_entries - 1 < snapshot_index)
		return sw_fail(
			err, SW_ECORRUPT,
			"%s/raft.db is missing entries (the log covers %llu to %llu, and the "
			"snapshot ends at %llu): " REJOIN_ADVICE,
			d->dir, (unsigned long long)state->first_index,
			(unsigned long long)(state->first_index + state->n_entries - 1),
			(unsigned long long)snapshot_index);
	return 0;
}

int disk_db_load(struct disk_db *d, struct consensus_disk_state *ret, uint8_t **ret_snapshot,
		 size_t *ret_snapshot_len, struct sw_error *err)
{
	struct consensus_disk_state state = {0};
	sw_autofree uint8_t *term_record = NULL;
	uint8_t *snapshot = NULL;
	size_t term_record_len = 0;
	int rc = load_state_row(d, RECORD_TERM, &term_record, &term_record_len, err);

	if (rc == 0 && (term_record == NULL || term_record_len != 16))
		rc = sw_fail(err, SW_ECORRUPT,
			     "%s/raft.db has no record of the Raft term: " REJOIN_ADVICE, d->dir);
	if (rc == 0) {
		state.term = get_le64(term_record);
		state.vote = get_le64(term_record + 8);
		rc = load_snapshot_meta(d, &state.snapshot, err);
	}
	if (rc == 0)
		rc = load_loss(d, &state, err);
	if (rc == 0)
		rc = load_entries(d, &state, err);
	if (rc == 0)
		rc = check_no_gap(d, &state, err);
	if (rc == 0 && state.snapshot.index > 0)
		rc = snapshot_load(d->dir, d->seal, state.snapshot.index,
				   CONSENSUS_MAX_SNAPSHOT_BYTES, &snapshot, ret_snapshot_len, err);
	if (rc != 0) {
		consensus_disk_state_fini(&state);
		return rc;
	}
	snapshot_remove_older_than(d->dir, state.snapshot.index);
	*ret = state;
	*ret_snapshot = snapshot;
	return 0;
}

int consensus_disk_bootstrap(const char *dir, uint64_t raft_id, const char *address,
			     struct sw_error *err)
{
	struct disk_db *d = NULL;
	struct disk_job job = {.kind = DISK_WRITE, .from_index = 1, .n_entries = 1};
	struct consensus_entry *entry;
	sw_autofree uint8_t *conf = NULL;
	size_t conf_len = 0;
	char path[PATH_MAX];
	int rc;

	snprintf(path, sizeof path, "%s/raft.db", dir);
	if (sw_path_exists(path))
		return sw_fail(err, SW_EEXIST,
			       "%s is already in use: a new cluster needs an empty directory", dir);
	conf = consensus_core_initial_conf(raft_id, address, &conf_len);
	if (conf == NULL)
		return sw_fail(err, SW_EINVAL, "invalid Raft member (ID %llu, address \"%s\")",
			       (unsigned long long)raft_id, address);
	rc = disk_db_open(dir, &d, err);
	if (rc != 0)
		return rc;
	entry = consensus_entry_new(1, CONSENSUS_CONF_CHANGE, conf, conf_len);
	job.entries = &entry;
	rc = disk_db_write_batch(d, &job, err);
	if (rc == 0)
		rc = disk_db_set_term(d, 1, 0, err);
	consensus_entry_unref(entry);
	disk_db_close(d);
	return rc;
}
