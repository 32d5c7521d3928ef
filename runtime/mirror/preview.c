/*
 * Walks a stored delta beside the mirror, before it is applied: to measure it, to save what it would
 * overwrite, or to make room for it. The delta must have been checked, but is still not trusted.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/mirror/delta.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <sys/vfs.h>

#define DIR_FLAGS (O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

/* An allowance for an entry's name and inode, and for the rest of its last block. */
enum { ENTRY_BYTES = 4096 };

enum purpose { TO_MEASURE, TO_SET_ASIDE, TO_REMOVE };

struct preview {
	enum purpose purpose;
	struct frames in;
	struct sw_error err;
	struct mirror_summary summary;
	bool overwrites_in_place;
	struct delta aside; /* only TO_SET_ASIDE writes to it */
	struct attrs attrs; /* also takes the fields that are skipped */
};

static size_t get_field(struct preview *p)
{
	return p->attrs.len = frames_get_sized(&p->in, p->attrs.bytes, sizeof p->attrs.bytes);
}

static uint8_t get_type(struct preview *p)
{
	uint8_t type = 0;

	frames_get(&p->in, &type, 1);
	return type;
}

/* ---- removals ---- */

/* A file with several names may stay, so it counts for nothing. */
static uint64_t size_of_tree(int dir_fd, const char *name, unsigned depth)
{
	uint64_t n_bytes = 0;
	struct stat st;
	DIR *dir;
	int fd;

	if (fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) != 0)
		return 0;
	if (!S_ISDIR(st.st_mode))
		return st.st_nlink == 1 ? (uint64_t)st.st_blocks * 512 : 0;
	if (depth > MIRROR_DEPTH_MAX || (fd = openat(dir_fd, name, DIR_FLAGS)) < 0)
		return 0;
	if ((dir = fdopendir(fd)) == NULL) {
		close(fd);
		return 0;
	}
	for (const struct dirent *d; (d = readdir(dir)) != NULL;)
		if (!sw_streq(d->d_name, ".") && !sw_streq(d->d_name, ".."))
			n_bytes += size_of_tree(fd, d->d_name, depth + 1);
	closedir(dir);
	return n_bytes;
}

static void visit_removal(struct preview *p, int dir_fd, const char *name)
{
	if (dir_fd < 0 || p->err.code != 0)
		return;
	if (p->purpose == TO_MEASURE)
		p->summary.freed_bytes += size_of_tree(dir_fd, name, 0);
	else if (p->purpose == TO_REMOVE && fchdir(dir_fd) != 0)
		sw_fail_sys(&p->err, errno, "can't remove \"%s\"", name);
	else if (p->purpose == TO_REMOVE)
		(void)!sw_remove_tree(name, &p->err);
}

/* ---- files ---- */

static int open_regular(int dir_fd, const char *name, struct stat *ret)
{
	if (fstatat(dir_fd, name, ret, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISREG(ret->st_mode))
		return -1;
	return openat(dir_fd, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
}

static bool has_data_at(int fd, uint64_t offset, size_t n)
{
	return fd >= 0 && offset < INT64_MAX - n &&
	       lseek(fd, (off_t)offset, SEEK_HOLE) >= (off_t)(offset + n);
}

static void set_file_aside(struct preview *p, int fd, const char *name, const struct stat *st)
{
	struct delta_file file = {name, fd, 0, (uint64_t)st->st_size, &p->attrs, .is_new = true};
	sw_autofree char *path = delta_path(&p->aside, name);
	int rc = attrs_read(&p->attrs, fd, NULL, st) ?: delta_compare_file(&p->aside, NULL, &file);

	if (rc != 0 && p->err.code == 0)
		sw_fail_sys(&p->err, -rc, "can't read \"%.200s\"", path);
	if (p->summary.n_missed++ == 0)
		snprintf(p->summary.first_missed, sizeof p->summary.first_missed, "%s", path);
}

static void visit_file(struct preview *p, int dir_fd, const char *name, bool is_new)
{
	uint64_t size = frames_get_number(&p->in), n_blocks = 0;
	struct stat st = {0};
	sw_autoclose int fd = is_new ? -1 : open_regular(dir_fd, name, &st);
	uint8_t type;

	p->summary.grown_bytes += fd < 0 ? ENTRY_BYTES : 0;
	for (; (type = get_type(p)) == DELTA_BLOCK || type == DELTA_HOLE; n_blocks++) {
		uint64_t offset = frames_get_number(&p->in) * MIRROR_BLOCK_BYTES;
		size_t n = type == DELTA_BLOCK ? get_field(p) : 0;

		if (p->purpose == TO_MEASURE &&
		    !(p->overwrites_in_place && has_data_at(fd, offset, n)))
			p->summary.grown_bytes += n;
	}
	if (type != DELTA_CLOSE || get_field(p) < sizeof p->attrs.head)
		frames_reject(&p->in, "a file is not closed");
	else if (p->purpose == TO_SET_ASIDE && fd >= 0 && n_blocks > 0 &&
		 size == (uint64_t)st.st_size && p->attrs.head.mtime_s == st.st_mtim.tv_sec &&
		 p->attrs.head.mtime_ns == st.st_mtim.tv_nsec)
		set_file_aside(p, fd, name, &st);
}

/* ---- directories ---- */

/* `fd` is -1 if the mirror lacks the directory. */
static void visit_directory(struct preview *p, int fd, const char *own_name)
{
	char name[256];
	struct stat st;
	bool has_attrs;

	if (!delta_enter(&p->aside, own_name)) {
		frames_reject(&p->in, "it is too deep");
		return;
	}
	p->summary.grown_bytes += fd < 0 ? ENTRY_BYTES : 0;
	for (uint8_t type; p->err.code == 0 && (type = get_type(p)) != DELTA_LEAVE;) {
		frames_get_name(&p->in, name);
		if (type == DELTA_ENTER) {
			sw_autoclose int child_fd = openat(fd, name, DIR_FLAGS);

			visit_directory(p, child_fd, name);
		} else if (type == DELTA_REMOVE) {
			visit_removal(p, fd, name);
		} else if (type == DELTA_CREATE || type == DELTA_PATCH) {
			visit_file(p, fd, name, type == DELTA_CREATE);
		} else if (type == DELTA_HARD_LINK || type == DELTA_OTHER) {
			p->summary.grown_bytes += get_field(p) + sizeof name;
		} else {
			frames_reject(&p->in, "a record is out of place");
		}
	}
	get_field(p);
	has_attrs = delta_is_entered(&p->aside) && fstat(fd, &st) == 0 &&
		    attrs_read(&p->attrs, fd, NULL, &st) == 0;
	delta_leave(&p->aside, has_attrs ? &p->attrs : NULL);
}

static int preview(enum purpose purpose, const struct mirror_scan *scan, struct mirror_summary *ret,
		   struct sw_error *err)
{
	const struct mirror_scan output = {.delta_fd = scan->aside_fd,
					   .max_bytes = scan->max_bytes};
	sw_autofree struct preview *p = sw_new(struct preview);
	char magic[sizeof DELTA_MAGIC] = "";
	struct statfs fs;

	p->purpose = purpose;
	p->overwrites_in_place = fstatfs(scan->root_fd, &fs) == 0 &&
				 (fs.f_type == EXT4_SUPER_MAGIC || fs.f_type == XFS_SUPER_MAGIC ||
				  fs.f_type == TMPFS_MAGIC);
	p->in = frames_open(scan->delta_fd, "delta", 0, &p->err);
	delta_open(&p->aside, &output, &p->err);
	frames_get(&p->in, magic, sizeof magic - 1);
	if (!sw_streq(magic, DELTA_MAGIC))
		frames_reject(&p->in, "its format is unknown");
	visit_directory(p, scan->root_fd, "");
	frames_fini(&p->in);
	p->summary.delta_bytes = delta_close(&p->aside);
	*ret = p->summary;
	return p->err.code != 0 ? sw_fail(err, p->err.code, "%s", p->err.msg) : 0;
}

int mirror_measure(const struct mirror_scan *scan, struct mirror_summary *ret, struct sw_error *err)
{
	return preview(TO_MEASURE, scan, ret, err);
}

int mirror_set_aside(const struct mirror_scan *scan, struct mirror_summary *ret,
		     struct sw_error *err)
{
	return preview(TO_SET_ASIDE, scan, ret, err);
}

int mirror_remove(const struct mirror_scan *scan, struct mirror_summary *ret, struct sw_error *err)
{
	return preview(TO_REMOVE, scan, ret, err);
}
