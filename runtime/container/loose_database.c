/* The container may be running, so every path is opened relative to its directory, and no link is followed. */
#include "runtime/container/loose_database.h"

#include "base/blocking.h"
#include "base/clock.h"
#include "base/dir.h"
#include "base/mem.h"
#include "base/str.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

enum { DEPTH_MAX = 12, NAMES_MAX = 100000 };

/* Nobody misses what is in these, although package managers, browsers and libraries keep databases there. */
static bool is_scratch(const char *path, const char *name)
{
	static char *const paths[] = {"/dev",     "/etc",     "/proc",        "/run",
				      "/sys",     "/tmp",     "/var/lib/dnf", "/var/lib/rpm",
				      "/var/run", "/var/tmp", "/var/log",     NULL};
	static char *const names[] = {".mozilla",     ".pki",          "chromium", "google-chrome",
				      "node_modules", "site-packages", "tmp",      NULL};

	return sw_strv_has(paths, path) || sw_strv_has(names, name) ||
	       strcasestr(name, "cache") != NULL;
}

static bool has_name_of_database(const char *name)
{
	static char *const names[] = {"PG_VERSION", "WiredTiger", "appendonly.aof",
				      "dump.rdb",   "ibdata1",    "appendonly.aof.manifest",
				      NULL};
	static const char *const suffixes[] = {".db", ".duckdb", ".sqlite", ".sqlite3"};

	for (size_t i = 0; i < SW_COUNT(suffixes); i++)
		if (sw_ends_with(name, suffixes[i]))
			return true;
	return sw_strv_has(names, name);
}

struct search {
	uint64_t deadline_ms;
	size_t n_max;
	char **found;
};

static bool goes_on(const struct search *s)
{
	return sw_strv_len(s->found) < s->n_max && sw_mono_ms() < s->deadline_ms;
}

static bool is_database(int dir_fd, const char *name)
{
	struct stat st;

	return has_name_of_database(name) && fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) == 0 &&
	       S_ISREG(st.st_mode) && st.st_size > 0;
}

static void search_folder(struct search *s, int dir_fd, const char *path, unsigned depth)
{
	sw_autostrv char **names = NULL;
	bool has_database = false;

	if (depth > DEPTH_MAX || sw_list_dir(dir_fd, ".", NAMES_MAX, &names) != 0)
		return;
	for (char **name = names; !has_database && *name != NULL && goes_on(s); name++) {
		sw_autofree char *child = sw_asprintf("%s/%s", path, *name);

		has_database = !is_scratch(child, *name) && is_database(dir_fd, *name);
		if (has_database)
			s->found = sw_strv_add(s->found, child);
	}
	/* What lies below a database is rescued with its folder, unless that is the root. */
	if (has_database && depth > 0)
		return;
	for (char **name = names; *name != NULL && goes_on(s); name++) {
		sw_autofree char *child = sw_asprintf("%s/%s", path, *name);

		if (is_scratch(child, *name))
			continue;
		sw_autoclose int fd =
			openat(dir_fd, *name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

		if (fd >= 0)
			search_folder(s, fd, child, depth + 1);
	}
}

char **rt_files_find_databases(const struct rt_files *f, size_t n_max, uint64_t deadline_ms)
{
	sw_autofree char *upper = sw_asprintf("%s/upper", f->dir);
	struct search s = {deadline_ms, n_max};

	SW_WARN_IF_ON_LOOP_THREAD();
	sw_autoclose int fd = open(upper, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd >= 0)
		search_folder(&s, fd, "", 0);
	return s.found;
}
