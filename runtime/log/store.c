#include "runtime/log/store.h"

#include "base/blocking.h"
#include "base/dir.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"
#include "runtime/log/reader.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

enum {
	NAMES_MAX = 1 << 20,
	NAME_MAX_LEN = 120, /* two names fit in a file's name */
	DIRECTORY_BYTES = 4096,
};

/* How long a service that has no logs left is remembered as having had some. */
#define MARK_LIFETIME_MS (30 * 86400000LL)
#define DISCARD_SUFFIX   ".discard"

/* ---- names ---- */

static bool is_safe_name(const char *name)
{
	return *name != '.' && strlen(name) <= NAME_MAX_LEN && strpbrk(name, "/@") == NULL;
}

char *log_store_dir_of(const char *state_dir, const struct log_owner *owner)
{
	if (*owner->service == 0 || !is_safe_name(owner->service))
		return NULL;
	return sw_asprintf("%s/logs/%s@%s/%s.%u", state_dir, owner->service,
			   is_safe_name(owner->stack) ? owner->stack : "",
			   sw_id_format(owner->task_id).text, owner->slot);
}

/* Parses a name such as "k3j2m1x9a0b7c.2". */
static bool parse_task_name(const char *name, struct log_owner *owner)
{
	size_t id_len = strcspn(name, ".");
	sw_autofree char *id = sw_strndup(name, id_len);
	uint64_t slot;

	if (name[id_len] == 0 || !sw_id_parse(id, &owner->task_id) ||
	    !sw_parse_u64(name + id_len + 1, UINT32_MAX, &slot))
		return false;
	owner->slot = (uint32_t)slot;
	return true;
}

/* A directory that can't be listed counts as empty. */
static char **list_dir(const char *path)
{
	char **names = NULL;

	(void)sw_list_dir(AT_FDCWD, path, NAMES_MAX, &names);
	return names;
}

/* Returns 0 if there is no such file. */
static int64_t modified_ns(const char *path, const char *suffix)
{
	sw_autofree char *file = sw_asprintf("%s%s", path, suffix);
	struct stat st;

	return stat(file, &st) == 0 ? log_modified_ns(&st) : 0;
}

/* Calls `cb` with the directory of each service that `v` wants, or of every service. */
static void for_each_service(const char *state_dir, const struct log_store_visitor *v,
			     void (*cb)(const char *dir, struct log_owner *owner, void *arg),
			     void *arg)
{
	sw_autofree char *root = sw_asprintf("%s/logs", state_dir);
	sw_autostrv char **names = list_dir(root);

	SW_WARN_IF_ON_LOOP_THREAD();
	for (char **name = names; name != NULL && *name != NULL; name++) {
		sw_autofree char *dir = sw_asprintf("%s/%s", root, *name);
		char *at = strchr(*name, '@');

		if (at == NULL)
			continue;
		*at = 0;
		if (v == NULL || v->wants(*name, at + 1, v->arg))
			cb(dir, &(struct log_owner){.service = *name, .stack = at + 1}, arg);
	}
}

/* ---- listing and removing ---- */

struct listing {
	const struct log_store_visitor *visitor;
	int64_t dropped_ns;
	char *dropped_service;
};

static void list_service(const char *dir, struct log_owner *owner, void *arg)
{
	struct listing *l = arg;
	sw_autostrv char **names = list_dir(dir);
	int64_t dropped_ns = modified_ns(dir, "/log" LOG_DROPPED_SUFFIX);

	if (dropped_ns > l->dropped_ns) {
		l->dropped_ns = dropped_ns;
		free(l->dropped_service);
		l->dropped_service = sw_strdup(owner->service);
	}
	for (char **name = names; name != NULL && *name != NULL; name++) {
		sw_autofree char *path = sw_asprintf("%s/%s/log", dir, *name);
		/* A shim that was killed during a rotation has left no current file. */
		int64_t last_ns = modified_ns(path, "") ?: modified_ns(path, ".1");

		if (parse_task_name(*name, owner) && last_ns != 0 &&
		    modified_ns(path, DISCARD_SUFFIX) == 0)
			l->visitor->on_log(owner, path, last_ns, l->visitor->arg);
	}
}

int64_t log_store_list(const char *state_dir, const struct log_store_visitor *v, char **ret_service)
{
	struct listing l = {.visitor = v};

	for_each_service(state_dir, v, list_service, &l);
	if (ret_service != NULL)
		*ret_service = take_ptr(&l.dropped_service);
	free(l.dropped_service);
	return l.dropped_ns;
}

/* Keeps the first error in `arg`. */
static void remove_service(const char *dir, struct log_owner *owner, void *arg)
{
	struct sw_error *first = arg, err;
	int rc = sw_remove_tree(dir, &err);

	(void)owner;
	/* A marked log may have arrived meanwhile, or a sweep may have been faster. */
	for (int i = 0; rc != 0 && i < 3; i++)
		rc = sw_remove_tree(dir, &err);
	if (rc != 0 && first->code == 0)
		*first = err;
}

int log_store_remove(const char *state_dir, const struct log_store_visitor *v,
		     char *const *live_paths, struct sw_error *err)
{
	err->code = 0;
	/* Mark first: a log that has moved before it could be marked is then in the store. */
	for (; live_paths != NULL && *live_paths != NULL; live_paths++) {
		sw_autofree char *mark = sw_asprintf("%s" DISCARD_SUFFIX, *live_paths);
		sw_autoclose int fd = open(mark, O_WRONLY | O_CREAT | O_CLOEXEC, 0640);

		if (fd < 0 && errno != ENOENT)
			sw_fail_sys(err, errno, "can't create %s", mark);
	}
	for_each_service(state_dir, v, remove_service, err);
	return err->code;
}

/* ---- sweeping ---- */

struct file {
	char *log_path; /* NULL once the file has been deleted */
	int index;      /* 0 for the current file, N for log.N */
	bool is_live, is_newest;
	ino_t inode;
	int64_t modified_ns;
	uint64_t n_bytes;
};

struct service {
	struct file *files; /* those that may be deleted */
	size_t n_files, capacity;
	uint64_t n_bytes;        /* of `files` */
	uint64_t n_pinned_bytes; /* of the files that containers are writing to */
};

struct sweep {
	const struct log_limits *limits;
	struct sw_strmap services; /* its directory -> struct service */
	uint64_t n_freed_bytes;
};

static char *parent_of(const char *path)
{
	return sw_strndup(path, (size_t)(strrchr(path, '/') - path));
}

static struct service *find_or_add_service(struct sweep *w, const char *dir)
{
	if (!sw_strmap_has(&w->services, dir))
		sw_strmap_set(&w->services, dir, sw_new(struct service));
	return sw_strmap_get(&w->services, dir);
}

/* Returns false if the log certainly has no files. */
static bool add_files(struct service *s, const char *log_path, bool is_live)
{
	int64_t newer_ns = INT64_MAX;

	for (int i = 0; i < LOG_FILES_MAX; i++) {
		sw_autofree char *path = log_file_path(log_path, i);
		struct file f = {
			.index = i, .is_live = is_live, .is_newest = newer_ns == INT64_MAX};
		struct stat st;

		if (stat(path, &st) != 0) {
			if (errno != ENOENT && errno != ENOTDIR)
				return true;
			if (i > 0)
				break;
			continue;
		}
		/* Files must go in the order of rotation, even if the clock has jumped back. */
		if (log_modified_ns(&st) < newer_ns)
			newer_ns = log_modified_ns(&st);
		f.modified_ns = newer_ns;
		f.inode = st.st_ino;
		f.n_bytes = (uint64_t)st.st_blocks * 512 + (f.is_newest ? DIRECTORY_BYTES : 0);
		if (is_live && i == 0) {
			s->n_pinned_bytes += f.n_bytes;
			continue;
		}
		sw_grow(s->files, s->capacity, s->n_files + 1);
		f.log_path = sw_strdup(log_path);
		s->files[s->n_files++] = f;
		s->n_bytes += f.n_bytes;
	}
	return newer_ns != INT64_MAX;
}

static void add_kept_logs(const char *dir, struct log_owner *owner, void *arg)
{
	struct sweep *w = arg;
	struct service *s = find_or_add_service(w, dir);
	sw_autostrv char **names = list_dir(dir);
	sw_autofree char *mark = sw_asprintf("%s/log" LOG_DROPPED_SUFFIX, dir);

	for (char **name = names; name != NULL && *name != NULL; name++) {
		sw_autofree char *log_dir = sw_asprintf("%s/%s", dir, *name);
		sw_autofree char *path = sw_asprintf("%s/log", log_dir);
		struct sw_error ignored;

		if (parse_task_name(*name, owner) &&
		    (modified_ns(path, DISCARD_SUFFIX) != 0 || !add_files(s, path, false)))
			(void)!sw_remove_tree(log_dir, &ignored);
	}
	if (s->n_files == 0 && modified_ns(mark, "") / 1000000 < w->limits->now_ms -
									 w->limits->max_age_ms -
									 MARK_LIFETIME_MS) {
		(void)unlink(mark);
		(void)rmdir(dir); /* fails if a log has just arrived */
	}
}

static void mark_dropped(const char *log_path, int64_t time_ns)
{
	const struct timespec time = {time_ns / 1000000000, time_ns % 1000000000};
	sw_autofree char *mark = sw_asprintf("%s" LOG_DROPPED_SUFFIX, log_path);
	sw_autoclose int fd = -1;

	if (modified_ns(mark, "") >= time_ns)
		return;
	fd = open(mark, O_WRONLY | O_CREAT | O_CLOEXEC, 0640);
	if (fd >= 0)
		(void)futimens(fd, (struct timespec[]){time, time});
}

static void drop_file(struct sweep *w, struct service *s, struct file *f)
{
	sw_autofree char *log_path = take_ptr(&f->log_path);
	sw_autofree char *path = log_file_path(log_path, f->index), *log_dir = parent_of(log_path);
	sw_autofree char *service_dir = parent_of(log_dir);
	sw_autofree char *service_log = sw_asprintf("%s/log", service_dir);
	struct sw_error ignored;
	struct stat st;

	s->n_bytes -= f->n_bytes;
	if (stat(path, &st) != 0 || st.st_ino != f->inode)
		return; /* the shim has rotated the log; the next sweep sees the new names */
	/* The mark comes first, so that a crash can't leave a gap that nobody knows of. */
	mark_dropped(f->is_live ? log_path : service_log, f->modified_ns);
	if (f->is_newest && !f->is_live)
		(void)!sw_remove_tree(log_dir, &ignored);
	else
		(void)unlink(path);
	w->n_freed_bytes += f->n_bytes;
}

static int compare_oldest_first(const void *pa, const void *pb)
{
	const struct file *a = pa, *b = pb;

	if (a->modified_ns != b->modified_ns)
		return a->modified_ns < b->modified_ns ? -1 : 1;
	return b->index - a->index;
}

static void apply_age_and_size(struct sweep *w, struct service *s)
{
	const struct log_limits *l = w->limits;

	if (s->n_files == 0)
		return;
	qsort(s->files, s->n_files, sizeof *s->files, compare_oldest_first);
	for (struct file *f = s->files; f != s->files + s->n_files; f++)
		if (f->modified_ns / 1000000 < l->now_ms - l->max_age_ms ||
		    (!f->is_live && s->n_bytes + s->n_pinned_bytes > l->max_service_bytes))
			drop_file(w, s, f);
}

/* Returns the largest size to which cutting every service frees `n_bytes`, or else the least. */
static uint64_t find_fair_size(const struct sweep *w, uint64_t n_bytes)
{
	uint64_t low = w->limits->spared_bytes, high = (uint64_t)1 << 50;

	while (low < high) {
		uint64_t size = high - (high - low) / 2, n_freed = 0;

		for (size_t i = 0; i < w->services.n_entries; i++) {
			const struct service *s = w->services.entries[i].value;

			n_freed += s->n_bytes > size ? s->n_bytes - size : 0;
		}
		if (n_freed >= n_bytes)
			low = size;
		else
			high = size - 1;
	}
	return low;
}

static void free_disk_space(struct sweep *w)
{
	uint64_t size = find_fair_size(w, w->limits->bytes_to_free - w->n_freed_bytes);

	for (size_t i = 0; i < w->services.n_entries; i++) {
		struct service *s = w->services.entries[i].value;

		for (size_t k = 0; k < s->n_files && s->n_bytes > size; k++)
			if (s->files[k].log_path != NULL)
				drop_file(w, s, &s->files[k]);
	}
}

static void service_free(void *p)
{
	struct service *s = p;

	for (size_t i = 0; i < s->n_files; i++)
		free(s->files[i].log_path);
	free(s->files);
	free(s);
}

uint64_t log_store_sweep(const char *state_dir, const struct log_limits *limits,
			 const struct live_log *live, size_t n_live)
{
	struct sweep w = {.limits = limits};

	/* In this order, a log that moves meanwhile is missed instead of counted twice. */
	for_each_service(state_dir, NULL, add_kept_logs, &w);
	for (size_t i = 0; i < n_live; i++) {
		sw_autofree char *service_dir = parent_of(live[i].kept_dir);

		(void)add_files(find_or_add_service(&w, service_dir), live[i].path, true);
	}
	for (size_t i = 0; i < w.services.n_entries; i++)
		apply_age_and_size(&w, w.services.entries[i].value);
	if (w.n_freed_bytes < limits->bytes_to_free)
		free_disk_space(&w);
	sw_strmap_fini(&w.services, service_free);
	return w.n_freed_bytes;
}
