#include "base/clock.h"
#include "base/fs.h"
#include "base/str.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

enum { DEPTH_MAX = 32 };

static void measure(int fd, int depth, uint64_t deadline_ms, struct sw_tree_usage *usage)
{
	DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;

	if (dir == NULL) {
		if (fd >= 0)
			close(fd);
		return;
	}
	for (const struct dirent *e; (e = readdir(dir)) != NULL;) {
		struct stat st;

		if (sw_mono_ms() >= deadline_ms || depth > DEPTH_MAX) {
			usage->is_partial = true;
			break;
		}
		if (sw_streq(e->d_name, ".") || sw_streq(e->d_name, "..") ||
		    fstatat(fd, e->d_name, &st, AT_SYMLINK_NOFOLLOW) != 0)
			continue;
		usage->n_files++;
		usage->n_bytes += (uint64_t)st.st_blocks * 512;
		if (st.st_mtime > usage->written_ms / 1000 && st.st_mtime < INT64_MAX / 1000)
			usage->written_ms = (int64_t)st.st_mtime * 1000;
		if (S_ISDIR(st.st_mode))
			measure(openat(fd, e->d_name,
				       O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC),
				depth + 1, deadline_ms, usage);
	}
	closedir(dir);
}

void sw_measure_tree(int owned_fd, uint64_t deadline_ms, struct sw_tree_usage *usage)
{
	measure(owned_fd, 0, deadline_ms, usage);
}
