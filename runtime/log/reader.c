/* Reads a container's log, which consists of the current file and older, rotated files. */
#include "runtime/log/reader.h"

#include "base/mem.h"
#include "base/str.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>

enum {
	TIMESTAMP_LEN = 30,
	LINE_MAX_LEN = 16384 + 64,
	FILES_MAX = 1000,
	/* limits each call to log_reader_next, so that it does not stall the event loop */
	READ_BUDGET_BYTES = 512 << 10,
	CHUNK_BYTES = 64 << 10, /* more than twice the longest line */
};

/*
 * The reader first searches for the starting point, going from the newest file to the oldest. If
 * `options.since_ns` is set, it finds that time by binary search. If `options.tail` is set, it
 * counts lines backward. Then it reads forward from the starting point.
 */
struct log_reader {
	char *path;
	struct log_options options;
	int fd; /* the file being read, or -1 if none is open */
	ino_t inode;
	off_t read_offset;
	size_t budget_bytes;   /* how much more the current call to log_reader_next may read */
	bool searching;        /* the starting point has not been found yet */
	bool skip_older_files; /* the remaining files hold only records from before `since_ns` */
	off_t min_offset;      /* records before this offset are older than `since_ns` */
	int64_t n_lines;       /* lines counted so far, for `tail` */
	/* where reading ends, unless `follow` is set */
	ino_t end_inode;
	off_t end_offset;
	size_t unread_offset, unread_len; /* the part of `buf` that has not been returned yet */
	char buf[LINE_MAX_LEN * 2];
};

bool log_parse_line(const char *line, size_t n, struct log_record *ret)
{
	char stamp[TIMESTAMP_LEN + 1];
	struct tm tm = {0};
	unsigned ns;

	/* A line looks like this: "2026-11-23T23:05:05.123456789Z stdout F some text". */
	if (n < TIMESTAMP_LEN + 10 || line[TIMESTAMP_LEN] != ' ' ||
	    line[TIMESTAMP_LEN + 7] != ' ' || line[TIMESTAMP_LEN + 9] != ' ')
		return false;
	memcpy(stamp, line, TIMESTAMP_LEN);
	stamp[TIMESTAMP_LEN] = 0;
	if (sscanf(stamp, "%4d-%2d-%2dT%2d:%2d:%2d.%9uZ", &tm.tm_year, &tm.tm_mon, &tm.tm_mday,
		   &tm.tm_hour, &tm.tm_min, &tm.tm_sec, &ns) != 7)
		return false;
	tm.tm_year -= 1900;
	tm.tm_mon -= 1;
	if (memcmp(line + TIMESTAMP_LEN + 1, "stdout", 6) == 0)
		ret->stream = LOG_STDOUT;
	else if (memcmp(line + TIMESTAMP_LEN + 1, "stderr", 6) == 0)
		ret->stream = LOG_STDERR;
	else
		return false;
	ret->time_ns = (int64_t)timegm(&tm) * 1000000000 + ns;
	ret->partial = line[TIMESTAMP_LEN + 8] == 'P';
	ret->text = line + TIMESTAMP_LEN + 10;
	ret->len = n - TIMESTAMP_LEN - 10;
	return true;
}

/* Index 0 is the current log file; a higher index is an older, rotated file. */
static char *log_file_path(const char *path, int i)
{
	return i == 0 ? sw_strdup(path) : sw_asprintf("%s.%d", path, i);
}

/* Returns the index of the file with this inode, or -1. If `inode` is 0, finds the oldest file. */
static int find_file_index(const char *path, ino_t inode)
{
	int oldest = -1;

	for (int i = 0; i < FILES_MAX; i++) {
		sw_autofree char *file_path = log_file_path(path, i);
		struct stat st;

		/* During a rotation, the current file (index 0) may be missing. */
		if (stat(file_path, &st) < 0) {
			if (i > 0)
				break;
			continue;
		}
		oldest = i;
		if (inode != 0 && st.st_ino == inode)
			return i;
	}
	return inode != 0 ? -1 : oldest;
}

static bool open_file(struct log_reader *r, int i)
{
	sw_autofree char *file_path = log_file_path(r->path, i);
	struct stat st;

	sw_close_fd(&r->fd);
	r->fd = i < 0 ? -1 : open(file_path, O_RDONLY | O_CLOEXEC);
	if (r->fd < 0 || fstat(r->fd, &st) < 0)
		return false;
	r->inode = st.st_ino;
	r->read_offset = 0;
	r->unread_offset = r->unread_len = 0;
	return true;
}

/* ---- finding the start ---- */

static ssize_t read_at(struct log_reader *r, char *buf, size_t n, off_t offset)
{
	ssize_t n_read;

	do
		n_read = pread(r->fd, buf, n, offset);
	while (n_read < 0 && errno == EINTR);
	if (n_read > 0)
		r->budget_bytes -=
			(size_t)n_read < r->budget_bytes ? (size_t)n_read : r->budget_bytes;
	return n_read;
}

/*
 * Whether the first record after `offset` is older than `since_ns`. *ret_line_offset receives that
 * record's offset.
 */
static bool is_record_too_old(struct log_reader *r, char *chunk, off_t offset,
			      off_t *ret_line_offset)
{
	ssize_t n = read_at(r, chunk, 2 * LINE_MAX_LEN, offset);
	const char *line = offset == 0 ? chunk : n > 0 ? memchr(chunk, '\n', (size_t)n) : NULL;
	const char *end;
	struct log_record rec;

	if (n <= 0 || line == NULL)
		return false;
	if (offset != 0)
		line++; /* skips the newline */
	end = memchr(line, '\n', (size_t)(chunk + n - line));
	*ret_line_offset = offset + (line - chunk);
	return end != NULL && log_parse_line(line, (size_t)(end - line), &rec) &&
	       rec.time_ns < r->options.since_ns;
}

/*
 * Uses binary search to find the offset of the first record that is no older than `since_ns`. The
 * offset may be slightly too low; any records that are too old are skipped while reading.
 */
static off_t find_since_offset(struct log_reader *r, char *chunk, off_t end)
{
	off_t low = 0, line_offset;

	if (r->options.since_ns == 0 || !is_record_too_old(r, chunk, 0, &line_offset))
		return 0;
	while (end - low > CHUNK_BYTES) {
		off_t mid = low + (end - low) / 2;

		if (is_record_too_old(r, chunk, mid, &line_offset))
			low = line_offset;
		else
			end = mid;
	}
	return low;
}

/*
 * Counts lines backward from r->read_offset to r->min_offset. Returns true once it has found
 * `tail` lines; r->read_offset is then the start of the earliest one.
 */
static bool find_tail_start(struct log_reader *r, char *chunk)
{
	while (r->budget_bytes > 0 && r->read_offset > r->min_offset) {
		off_t offset = r->read_offset - r->min_offset > CHUNK_BYTES
				       ? r->read_offset - CHUNK_BYTES
				       : r->min_offset;
		ssize_t n = read_at(r, chunk, (size_t)(r->read_offset - offset), offset);

		/*
		 * The log ends with a newline, so the last N lines follow the (N+1)th newline from
		 * the end.
		 */
		for (ssize_t i = n; i > 0; i--)
			if (chunk[i - 1] == '\n' && r->n_lines++ == r->options.tail) {
				r->read_offset = offset + i;
				return true;
			}
		r->read_offset = offset;
		if (n <= 0)
			break;
	}
	return false;
}

/* Starts the search in a file that was just opened. */
static void begin_search(struct log_reader *r, char *chunk, off_t end)
{
	r->min_offset = find_since_offset(r, chunk, end);
	r->skip_older_files = r->min_offset > 0;
	r->read_offset = end;
}

static bool begin_search_in_newest_file(struct log_reader *r, char *chunk)
{
	struct stat st;

	/* During a rotation, the current file may be missing. */
	if (!open_file(r, 0) && !open_file(r, 1))
		return false;
	r->end_inode = r->inode;
	r->end_offset = fstat(r->fd, &st) == 0 ? st.st_size : 0;
	begin_search(r, chunk, r->end_offset);
	return true;
}

/*
 * Searches for the first record to return. Returns LOG_RECORD once r->fd and r->read_offset point
 * to it.
 */
static int search_for_start(struct log_reader *r)
{
	sw_autofree char *chunk = sw_alloc(CHUNK_BYTES);

	if (r->fd < 0 && !begin_search_in_newest_file(r, chunk))
		return LOG_END;
	for (;;) {
		struct stat st;
		int file_index;

		if (r->options.tail >= 0 && find_tail_start(r, chunk))
			break;
		if (r->budget_bytes == 0)
			return LOG_AGAIN;
		r->read_offset = r->min_offset;
		/* If rotation has deleted this file, then all older files are gone too. */
		file_index = find_file_index(r->path, r->inode);
		if (r->skip_older_files || file_index < 0 || !open_file(r, file_index + 1))
			break;
		begin_search(r, chunk, fstat(r->fd, &st) == 0 ? st.st_size : 0);
	}
	r->searching = false;
	/* If the search ran out of older files, start at the beginning of the oldest. */
	if (r->fd < 0 && !open_file(r, find_file_index(r->path, 0)))
		return LOG_END;
	return LOG_RECORD;
}

/* ---- reading ---- */

/* Opens the file that follows the one being read. Returns false if there is none. */
static bool open_next_file(struct log_reader *r)
{
	int i = find_file_index(r->path, r->inode);

	/*
	 * Without `follow`, reading ends with the file that was the newest when reading began
	 * (`end_inode`). If rotation has deleted that file, there is nothing left to read.
	 */
	if (i == 0 || (!r->options.follow &&
		       (r->inode == r->end_inode || find_file_index(r->path, r->end_inode) < 0)))
		return false;
	/* If rotation deleted the file being read, continue with the oldest remaining one. */
	return open_file(r, i > 0 ? i - 1 : find_file_index(r->path, 0));
}

/* Returns how many bytes the next read may add to the buffer. */
static size_t read_limit(const struct log_reader *r)
{
	size_t space = sizeof r->buf - r->unread_len;

	if (r->options.follow || r->inode != r->end_inode)
		return space;
	return r->end_offset - r->read_offset < (off_t)space
		       ? (size_t)(r->end_offset - r->read_offset)
		       : space;
}

/* Stores the next line in *ret and returns LOG_RECORD. May also return LOG_END or LOG_AGAIN. */
static int next_line(struct log_reader *r, const char **ret, size_t *ret_len, struct sw_error *err)
{
	for (;;) {
		char *end = r->unread_len > 0
				    ? memchr(r->buf + r->unread_offset, '\n', r->unread_len)
				    : NULL;
		ssize_t n_read;

		if (end != NULL || r->unread_len >= LINE_MAX_LEN) {
			size_t len = end != NULL ? (size_t)(end - (r->buf + r->unread_offset))
						 : r->unread_len;

			*ret = r->buf + r->unread_offset;
			*ret_len = len;
			r->unread_offset += len + (end != NULL);
			r->unread_len -= len + (end != NULL);
			return LOG_RECORD;
		}
		if (r->budget_bytes == 0)
			return LOG_AGAIN;
		memmove(r->buf, r->buf + r->unread_offset, r->unread_len);
		r->unread_offset = 0;
		n_read = read_at(r, r->buf + r->unread_len, read_limit(r), r->read_offset);
		if (n_read < 0)
			return sw_fail_sys(err, errno, "can't read the log %s", r->path);
		r->unread_len += (size_t)n_read;
		r->read_offset += n_read;
		if (n_read == 0 && !open_next_file(r))
			return LOG_END;
	}
}

int log_reader_next(struct log_reader *r, struct log_record *ret, struct sw_error *err)
{
	const char *line = NULL;
	size_t n = 0;
	int rc;

	r->budget_bytes = READ_BUDGET_BYTES;
	if (r->searching && (rc = search_for_start(r)) != LOG_RECORD)
		return rc;
	while ((rc = next_line(r, &line, &n, err)) == LOG_RECORD)
		if (log_parse_line(line, n, ret) && ret->time_ns >= r->options.since_ns)
			return LOG_RECORD;
	return rc;
}

struct log_reader *log_reader_open(const char *path, const struct log_options *options)
{
	struct log_reader *r = sw_new(struct log_reader);

	r->path = sw_strdup(path);
	r->options = *options;
	r->fd = -1;
	r->searching = true;
	return r;
}

void log_reader_close(struct log_reader *r)
{
	if (r == NULL)
		return;
	sw_close_fd(&r->fd);
	free(r->path);
	free(r);
}
