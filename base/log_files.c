#include "base/log_files.h"

#include "base/disk_space.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>

enum {
	CHUNK_BYTES = LOG_PAGE_MAX_BYTES / 2,
	SCAN_MAX_BYTES = 32 << 20, /* for one page */
	/* The log leaves this much of the disk to others, or an eighth of a smaller disk. */
	RESERVE_BYTES = 256 << 20,
	OFFSET_BITS = 32, /* a position is a file's number, followed by an offset */
};

static char *path_of(const char *dir, uint64_t number)
{
	return sw_asprintf("%s/%" PRIu64, dir, number);
}

struct numbers {
	uint64_t oldest, newest; /* both 0 if there is no file */
};

static struct numbers find_files(const char *dir)
{
	struct numbers found = {0};
	DIR *d = opendir(dir);
	uint64_t number;

	for (const struct dirent *e; d != NULL && (e = readdir(d)) != NULL;) {
		if (!sw_parse_u64(e->d_name, INT32_MAX, &number) || number == 0)
			continue;
		if (found.oldest == 0 || number < found.oldest)
			found.oldest = number;
		if (number > found.newest)
			found.newest = number;
	}
	if (d != NULL)
		closedir(d);
	return found;
}

/* ---- appending ---- */

static int check_space(int fd, struct sw_error *err)
{
	struct sw_disk_space fs;

	if (!sw_disk_space_of(fd, &fs) || sw_disk_headroom(&fs) >= RESERVE_BYTES ||
	    sw_disk_headroom(&fs) >= fs.total_bytes / 8)
		return 0;
	return sw_fail(err, SW_EFULL, "the disk is nearly full; requests are still served");
}

static void begin_file(struct log_files *f)
{
	f->number++;
	for (uint64_t n = find_files(f->dir).oldest; n != 0 && n + f->max_files <= f->number; n++) {
		sw_autofree char *path = path_of(f->dir, n);

		unlink(path);
	}
}

int log_files_append(struct log_files *f, const char *lines, size_t n, struct sw_error *err)
{
	struct stat st;

	if (sw_mkdir_p(f->dir, 0700, err) != 0)
		return err->code;
	if (f->number == 0)
		f->number = find_files(f->dir).newest ?: 1;
	sw_autofree char *path = path_of(f->dir, f->number);
	sw_autoclose int fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);

	if (fd < 0 || fstat(fd, &st) != 0)
		return sw_fail_sys(err, errno, "can't open %s", path);
	if (!f->uses_reserve && check_space(fd, err) != 0)
		return err->code;
	errno = ENOSPC; /* which a short write does not set */
	if (write(fd, lines, n) != (ssize_t)n) {
		sw_fail_sys(err, errno, "can't write %s", path);
		(void)!ftruncate(fd, st.st_size);
		return err->code;
	}
	if ((size_t)st.st_size + n >= f->file_bytes)
		begin_file(f);
	return 0;
}

/* ---- reading ---- */

static int open_file(const char *dir, uint64_t number)
{
	sw_autofree char *path = path_of(dir, number);

	return open(path, O_RDONLY | O_CLOEXEC);
}

/* Goes back over *n_wanted selected lines, or to the file's beginning. Returns that offset. */
static uint64_t seek_back(int fd, const struct log_query *q, char *chunk, uint32_t *n_wanted)
{
	off_t end = lseek(fd, 0, SEEK_END);

	while (end > 0) {
		off_t start = end > CHUNK_BYTES ? end - CHUNK_BYTES : 0;
		size_t n = (size_t)(end - start), rest = n;

		if (pread(fd, chunk, n, start) != (ssize_t)n)
			break;
		/* The chunk's first line may be incomplete, and is left to the next chunk. */
		while (rest > 0) {
			const char *newline = memrchr(chunk, '\n', rest - 1);
			size_t from = newline != NULL ? (size_t)(newline - chunk) + 1 : 0;

			if (newline == NULL && start > 0 && rest < n)
				break;
			if (q->selects(q->arg, chunk + from, rest - 1 - from) && --*n_wanted == 0)
				return (uint64_t)start + from;
			rest = from;
		}
		end = start + (off_t)rest;
	}
	return 0;
}

static uint64_t find_start(const char *dir, struct numbers files, const struct log_query *q,
			   char *chunk)
{
	uint32_t n_wanted = q->tail;

	if (q->position != 0 && q->position >> OFFSET_BITS >= files.oldest)
		return q->position;
	for (uint64_t n = files.newest;
	     q->position == 0 && n_wanted > 0 && n > 0 && n >= files.oldest; n--) {
		sw_autoclose int fd = open_file(dir, n);
		uint64_t offset = fd >= 0 ? seek_back(fd, q, chunk, &n_wanted) : 0;

		if (n_wanted == 0)
			return n << OFFSET_BITS | offset;
	}
	return (files.oldest ?: 1) << OFFSET_BITS;
}

/* Adds the selected lines of one chunk. Returns how many bytes it has passed, or 0 at the end. */
static size_t read_chunk(const char *dir, uint64_t position, const struct log_query *q, char *chunk,
			 struct sw_buf *out)
{
	sw_autoclose int fd = open_file(dir, position >> OFFSET_BITS);
	ssize_t n = fd >= 0 ? pread(fd, chunk, CHUNK_BYTES, (uint32_t)position) : 0;
	const char *line = chunk;

	for (const char *newline;
	     n > 0 && (newline = memchr(line, '\n', (size_t)(chunk + n - line))) != NULL;
	     line = newline + 1)
		if (q->selects(q->arg, line, (size_t)(newline - line)))
			sw_buf_add(out, line, (size_t)(newline - line) + 1);
	/* A power failure may leave a long stretch of zeros. */
	return line == chunk && n == CHUNK_BYTES ? CHUNK_BYTES : (size_t)(line - chunk);
}

bool log_files_read_page(const char *dir, struct log_query *q, struct sw_buf *lines)
{
	sw_autofree char *chunk = sw_alloc(CHUNK_BYTES);
	struct numbers files = find_files(dir);

	q->position = find_start(dir, files, q, chunk);
	for (size_t n_scanned = 0; lines->len < CHUNK_BYTES && n_scanned < SCAN_MAX_BYTES;) {
		size_t n = read_chunk(dir, q->position, q, chunk, lines);

		n_scanned += n ?: CHUNK_BYTES;
		if (n > 0)
			q->position += n;
		else if (q->position >> OFFSET_BITS < files.newest)
			q->position = ((q->position >> OFFSET_BITS) + 1) << OFFSET_BITS;
		else
			return false;
	}
	return true;
}
