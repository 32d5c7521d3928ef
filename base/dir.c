#include "base/dir.h"

#include "base/disk_space.h"
#include "base/mem.h"
#include "base/str.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>

enum { RESERVE_MAX_BYTES = 128 << 20, RESERVE_DIVISOR = 8 };

static int compare_names(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

int sw_list_dir(int dir_fd, const char *path, size_t max_names, char ***ret)
{
	/* A descriptor of its own leaves the caller's position in the directory alone. */
	int fd = openat(dir_fd, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;
	int rc = dir != NULL ? 0 : -errno;
	char **names = NULL;
	size_t n = 0, capacity = 0;

	sw_grow(names, capacity, 1);
	while (dir != NULL && rc == 0) {
		errno = 0;
		const struct dirent *entry = readdir(dir);

		if (entry == NULL) {
			rc = -errno;
			break;
		}
		if (sw_streq(entry->d_name, ".") || sw_streq(entry->d_name, ".."))
			continue;
		sw_grow(names, capacity, n + 2);
		names[n++] = sw_strdup(entry->d_name);
		rc = n > max_names ? -E2BIG : 0;
	}
	if (dir != NULL)
		closedir(dir);
	else
		sw_close_fd(&fd);
	while (rc != 0 && n > 0)
		free(names[--n]);
	names[n] = NULL;
	qsort(names, n, sizeof *names, compare_names);
	*ret = names;
	return rc;
}

static uint64_t room_of(const struct sw_disk_space *fs)
{
	uint64_t reserve = fs->total_bytes / RESERVE_DIVISOR;

	if (reserve > RESERVE_MAX_BYTES)
		reserve = RESERVE_MAX_BYTES;
	return sw_disk_headroom(fs) > reserve ? fs->free_bytes - reserve : 0;
}

uint64_t sw_disk_room(int fd)
{
	struct sw_disk_space fs;

	return sw_disk_space_of(fd, &fs) ? room_of(&fs) : UINT64_MAX;
}

uint64_t sw_disk_room_in(const char *dir)
{
	struct sw_disk_space fs;

	return sw_disk_space_in(dir, &fs) ? room_of(&fs) : UINT64_MAX;
}

int sw_check_disk_room(const char *dir, uint64_t n_bytes, struct sw_error *err)
{
	struct sw_disk_space fs;

	/* The reserve must be whole even if nothing is to be added. */
	if (!sw_disk_space_in(dir, &fs) || room_of(&fs) >= (n_bytes ?: 1))
		return 0;
	if (room_of(&fs) == 0 && sw_disk_inodes_are_scarcer(&fs))
		return sw_fail(err, SW_EFULL,
			       "the disk is too full: %s has %" PRIu64 " inodes free", dir,
			       fs.free_inodes);
	return sw_fail(err, SW_EFULL, "the disk is too full: %s has %" PRIu64 " MiB free", dir,
		       fs.free_bytes >> 20);
}
