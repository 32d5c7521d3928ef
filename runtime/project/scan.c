#include "runtime/project/scan.h"

#include "base/blocking.h"
#include "base/clock.h"
#include "base/dir.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"
#include "proto/msg.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>

enum { DEPTH_MAX = 128 };
/* The coarsest steps of a file system's clock, with and without fractions of a second. */
enum { FINE_TICK_MS = 20, COARSE_TICK_MS = 2000 };

struct walk {
	struct scan *scan;
	struct sw_sha256 *stamp;
	int64_t started_ms;
	struct sw_error *err;
};

static Pb__ProjectEntry *describe(int dir_fd, const char *name, struct stat *st)
{
	char target[PATH_MAX];
	ssize_t n = 0;
	Pb__ProjectEntry *e;

	if (fstatat(dir_fd, name, st, AT_SYMLINK_NOFOLLOW) != 0 ||
	    (S_ISLNK(st->st_mode) && (n = readlinkat(dir_fd, name, target, sizeof target - 1)) < 0))
		return NULL;
	e = msg_new(&pb__project_entry__descriptor);
	e->mode = st->st_mode;
	e->uid = st->st_uid;
	e->gid = st->st_gid;
	e->size = S_ISREG(st->st_mode) ? (uint64_t)st->st_size : 0;
	if (n > 0)
		e->link = sw_strndup(target, (size_t)n);
	return e;
}

static void add_to_stamp(struct walk *w, const char *path, const struct stat *st)
{
	const int64_t identity[] = {(int64_t)st->st_ino, st->st_mode, st->st_uid, st->st_gid};
	const int64_t content[] = {st->st_size, st->st_ctim.tv_sec, st->st_ctim.tv_nsec,
				   st->st_mtim.tv_sec, st->st_mtim.tv_nsec};
	int64_t age_ms =
		w->started_ms - (st->st_ctim.tv_sec * 1000 + st->st_ctim.tv_nsec / 1000000);

	sw_sha256_add(w->stamp, path, strlen(path) + 1);
	sw_sha256_add(w->stamp, identity, sizeof identity);
	if (S_ISDIR(st->st_mode))
		return;
	sw_sha256_add(w->stamp, content, sizeof content);
	w->scan->is_fresh |= age_ms < (st->st_ctim.tv_nsec != 0 ? FINE_TICK_MS : COARSE_TICK_MS);
}

static int fail_to_read(const struct walk *w, const char *path)
{
	return sw_fail_sys(w->err, errno, "can't read %s%s%s", w->scan->name ?: ".",
			   *path != 0 ? "/" : "", path);
}

static int visit(struct walk *w, int dir_fd, const char *name, const char *path, int depth);

static int visit_children(struct walk *w, int dir_fd, const char *name, const char *path, int depth)
{
	sw_autostrv char **names = NULL;
	sw_autoclose int fd = -1;
	int rc = 0;

	if (depth >= DEPTH_MAX)
		return sw_fail(w->err, SW_EINVAL, "%s is more than %d directories deep",
			       w->scan->name ?: ".", DEPTH_MAX);
	fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0 || (errno = -sw_list_dir(fd, ".", SIZE_MAX, &names)) != 0)
		return fail_to_read(w, path);
	for (char **entry = names; rc == 0 && *entry != NULL; entry++) {
		sw_autofree char *child = entry_path_join(path, *entry);

		if (!sw_strv_has(w->scan->excluded, child))
			rc = visit(w, fd, *entry, child, depth + 1);
	}
	return rc;
}

static int visit(struct walk *w, int dir_fd, const char *name, const char *path, int depth)
{
	struct scan *s = w->scan;
	struct stat st;
	sw_automsg Pb__ProjectEntry *e = describe(dir_fd, name, &st);

	if (e == NULL)
		return fail_to_read(w, path);
	if (!S_ISREG(e->mode) && !S_ISDIR(e->mode) && !S_ISLNK(e->mode)) {
		s->first_special = s->first_special ?: sw_strdup(path);
		return 0;
	}
	add_to_stamp(w, path, &st);
	msg_set_str(&e->path, path);
	s->n_bytes += e->size;
	msg_add(&s->listing->entries, &s->listing->n_entries, take_ptr(&e));
	if (s->n_bytes > PROJECT_BYTES_MAX || s->listing->n_entries > PROJECT_ENTRIES_MAX)
		return sw_fail(w->err, SW_ETOOBIG, "%s is too large", s->name ?: ".");
	return S_ISDIR(st.st_mode) ? visit_children(w, dir_fd, name, path, depth) : 0;
}

int scan_run(struct scan *s, int dir_fd, const char *root, struct sw_error *err)
{
	struct walk w = {s, sw_sha256_new(), sw_wall_ms(), err};
	int rc;

	SW_WARN_IF_ON_LOOP_THREAD();
	s->listing = listing_new();
	rc = visit(&w, dir_fd, root, "", 0);
	sw_sha256_end(w.stamp, s->stamp);
	listing_sort(s->listing);
	return rc;
}

void scan_fini(struct scan *s)
{
	msg_free((ProtobufCMessage *)take_ptr(&s->listing));
	free(take_ptr(&s->first_special));
}

#ifdef __linux__ /* only nodes call it, and it needs openat2 */
Pb__ProjectEntry *scan_entry(int dir_fd, const char *name)
{
	struct stat st;
	sw_automsg Pb__ProjectEntry *e = describe(dir_fd, name, &st);
	sw_autoclose int fd = -1;
	struct sw_sha256 *hash;
	uint8_t buffer[32 << 10];
	ssize_t n = 0;

	/* A file past the limit equals none that was sent, and could take hours to read. */
	if (e == NULL || !S_ISREG(e->mode) || e->size > PROJECT_BYTES_MAX)
		return take_ptr(&e);
	fd = sw_open_regular_file(dir_fd, name, SW_FOLLOW_NO_SYMLINKS);
	if (fd < 0)
		return NULL;
	hash = sw_sha256_new();
	for (uint64_t total = 0; total <= e->size && (n = read(fd, buffer, sizeof buffer)) > 0;
	     total += (uint64_t)n)
		sw_sha256_add(hash, buffer, (size_t)n);
	e->digest = (ProtobufCBinaryData){SW_SHA256_SIZE, sw_alloc(SW_SHA256_SIZE)};
	sw_sha256_end(hash, e->digest.data);
	return n >= 0 ? take_ptr(&e) : NULL;
}
#endif

char *scan_identify(const char *path)
{
	struct stat st;

	if (stat(path, &st) != 0)
		return sw_strdup("");
	return sw_asprintf("%llu:%llu", (unsigned long long)st.st_dev,
			   (unsigned long long)st.st_ino);
}
