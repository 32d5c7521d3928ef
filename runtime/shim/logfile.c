/*
 * Writes and rotates a container's log. The format is described in docs/formats/container-log.md.
 */
#include "runtime/shim/shim.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

void log_open(struct logfile *l)
{
	struct stat st;

	l->fd = -1;
	if (l->path == NULL)
		return;
	l->fd = open(l->path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0640);
	l->size = l->fd >= 0 && fstat(l->fd, &st) == 0 ? st.st_size : 0;
}

/* Leaves word for readers that lines up to `time` are missing. */
static void mark_dropped(const struct logfile *l, struct timespec time)
{
	char path[PATH_BUF_SIZE];
	struct stat mark;
	int fd;

	snprintf(path, sizeof path, "%s.dropped", l->path);
	if (stat(path, &mark) == 0 && mark.st_mtim.tv_sec > time.tv_sec)
		return;
	fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0640);
	if (fd < 0)
		return;
	futimens(fd, (struct timespec[]){time, time});
	close(fd);
}

/*
 * Renames PATH to PATH.1, PATH.1 to PATH.2, and so on; the oldest file is deleted. A process that
 * is following the log recognizes its file by the inode, so renaming is safe.
 */
static void rotate(struct logfile *l)
{
	char from[PATH_BUF_SIZE], to[PATH_BUF_SIZE];
	struct stat oldest;

	close(l->fd);
	snprintf(to, sizeof to, "%s.%d", l->path, l->max_files - 1);
	if (stat(l->max_files > 1 ? to : l->path, &oldest) == 0)
		mark_dropped(l, oldest.st_mtim);
	for (int i = l->max_files - 1; i > 0; i--) {
		snprintf(to, sizeof to, "%s.%d", l->path, i);
		if (i == 1)
			snprintf(from, sizeof from, "%s", l->path);
		else
			snprintf(from, sizeof from, "%s.%d", l->path, i - 1);
		rename(from, to);
	}
	if (l->max_files <= 1)
		unlink(l->path);
	log_open(l);
}

/*
 * Writes the buffered line. `tag` is 'F' for a full line, or 'P' for a partial one. If the disk is
 * full, lines are lost, but the container keeps running.
 */
static void write_line(struct logfile *l, struct output_stream *s, char tag)
{
	char buf[LINE_MAX_BYTES + 64];
	struct timespec now;
	struct tm tm;
	size_t n;

	forward_line(&l->forwarder, strcmp(s->name, "stderr") == 0, s->line, s->line_len);
	if (l->fd < 0) {
		s->line_len = 0;
		return;
	}
	clock_gettime(CLOCK_REALTIME, &now);
	gmtime_r(&now.tv_sec, &tm);
	n = (size_t)snprintf(buf, sizeof buf, "%04d-%02d-%02dT%02d:%02d:%02d.%09ldZ %s %c ",
			     tm.tm_year + 1900, tm.tm_mon + 1, tm.tm_mday, tm.tm_hour, tm.tm_min,
			     tm.tm_sec, now.tv_nsec, s->name, tag);
	memcpy(buf + n, s->line, s->line_len);
	n += s->line_len;
	buf[n++] = '\n';
	if (l->max_size > 0 && l->size > 0 && l->size + (long long)n > l->max_size)
		rotate(l);
	if (l->fd >= 0 && write(l->fd, buf, n) == (ssize_t)n)
		l->size += (long long)n;
	else
		mark_dropped(l, now);
	s->line_len = 0;
}

void log_append_output(struct logfile *l, struct output_stream *s, const char *p, size_t n)
{
	while (n > 0) {
		size_t space = LINE_MAX_BYTES - s->line_len;
		const char *newline = memchr(p, '\n', n);
		size_t len = newline != NULL ? (size_t)(newline - p) : n;

		if (len > space) {
			len = space;
			newline = NULL;
		}
		memcpy(s->line + s->line_len, p, len);
		s->line_len += len;
		p += len;
		n -= len;
		if (newline != NULL) {
			p++;
			n--;
			write_line(l, s, 'F');
		} else if (s->line_len == LINE_MAX_BYTES) {
			write_line(l, s, 'P');
		}
	}
}

void log_flush(struct logfile *l, struct output_stream *s)
{
	if (s->line_len > 0)
		write_line(l, s, 'P');
}
