/* Writes a file or directory as a tar stream: the sending side of `cp`. */
#include "runtime/copy/copy.h"

#include "base/mem.h"
#include "base/str.h"

#include <archive.h>
#include <archive_entry.h>
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#ifdef __linux__
#include <linux/magic.h>
#include <sys/vfs.h>
#else
#include <sys/mount.h>
#endif

enum { BLOCK_BYTES = 64 * 1024 };

struct packer {
	struct archive *disk_reader, *tar_writer;
	struct archive_entry_linkresolver *hard_links;
	char *path;           /* the path as given, without a trailing slash */
	char *top_level_name; /* replaces `path` at the start of each name in the stream */
};

/*
 * Sets packer->path and packer->top_level_name. For example:
 *	"/a/b/" -> "/a/b" and "b"
 *	"/a/."  -> "/a" and "."
 *	"/"     -> "/" and "."
 *	NULL    -> "/" and ""
 */
static void split_path(const char *path, struct packer *packer)
{
	if (path == NULL) {
		packer->path = sw_strdup("/");
		packer->top_level_name = sw_strdup("");
		return;
	}
	size_t n = strlen(path);
	bool contents_only = n >= 2 && path[n - 1] == '.' && path[n - 2] == '/';
	const char *slash;

	n -= contents_only ? 1 : 0;
	while (n > 1 && path[n - 1] == '/')
		n--;
	packer->path = n > 0 ? sw_strndup(path, n) : sw_strdup(".");
	slash = strrchr(packer->path, '/');
	contents_only = contents_only || sw_streq(packer->path, "/") || sw_streq(packer->path, ".");
	packer->top_level_name = sw_strdup(contents_only   ? "."
					   : slash != NULL ? slash + 1
							   : packer->path);
}

char *copy_get_top_level_name(const char *path)
{
	struct packer packer;

	split_path(path, &packer);
	free(packer.path);
	return packer.top_level_name;
}

static int fail_with_archive_error(struct archive *a, const char *err_prefix, struct sw_error *err)
{
	const char *reason = archive_error_string(a);

	return sw_fail(err, SW_EIO, "%s: %s", err_prefix,
		       reason != NULL ? reason : "unknown error");
}

/*
 * Whether `dir` is on a kernel file system such as /proc. Files there are not copied, because they
 * have no real content, and a read may never finish.
 */
static bool is_kernel_fs(const char *dir)
{
#ifdef __linux__
	static const long kernel_fs_types[] = {PROC_SUPER_MAGIC, SYSFS_MAGIC, CGROUP_SUPER_MAGIC,
					       CGROUP2_SUPER_MAGIC, DEVPTS_SUPER_MAGIC};
	struct statfs s;

	if (statfs(dir, &s) != 0)
		return false;
	for (size_t i = 0; i < SW_COUNT(kernel_fs_types); i++)
		if (s.f_type == kernel_fs_types[i])
			return true;
	return false;
#else
	struct statfs s;

	return statfs(dir, &s) == 0 && sw_streq(s.f_fstypename, "devfs");
#endif
}

static int copy_content(struct packer *packer, const char *name, struct sw_error *err)
{
	sw_autofree char *zeros_buf = NULL;
	const void *p;
	int64_t bytes_written = 0, block_offset;
	size_t n;
	int rc;

	while ((rc = archive_read_data_block(packer->disk_reader, &p, &n, &block_offset)) ==
	       ARCHIVE_OK) {
		if (block_offset > bytes_written && zeros_buf == NULL)
			zeros_buf = sw_alloc(BLOCK_BYTES);
		while (bytes_written < block_offset) { /* fill a hole with zeros */
			size_t n_zeros = (size_t)(block_offset - bytes_written) < BLOCK_BYTES
						 ? (size_t)(block_offset - bytes_written)
						 : BLOCK_BYTES;

			if (archive_write_data(packer->tar_writer, zeros_buf, n_zeros) < 0)
				return fail_with_archive_error(packer->tar_writer, name, err);
			bytes_written += (int64_t)n_zeros;
		}
		if (archive_write_data(packer->tar_writer, p, n) < 0)
			return fail_with_archive_error(packer->tar_writer, name, err);
		bytes_written += (int64_t)n;
	}
	return rc == ARCHIVE_EOF ? 0 : fail_with_archive_error(packer->disk_reader, name, err);
}

static int copy_entry(struct packer *packer, struct archive_entry *e, struct sw_error *err)
{
	const char *path = archive_entry_pathname(e);
	const char *subpath = sw_streq(packer->path, "/") ? path : path + strlen(packer->path);
	sw_autofree char *name = sw_asprintf("%s%s%s", packer->top_level_name,
					     *subpath != '/' && *subpath != 0 ? "/" : "",
					     sw_streq(subpath, "/") ? "" : subpath);
	struct archive_entry *unused_entry = NULL;
	bool has_content;

	if (archive_entry_filetype(e) == AE_IFSOCK)
		return 0; /* tar can't represent sockets */
	if (*name == 0)
		return 0; /* the root of an export */
	archive_entry_set_pathname(e, name + (*name == '/'));
	archive_entry_sparse_clear(e);
	/* If a file has several names, the later ones are stored as hard links to the first. */
	archive_entry_linkify(packer->hard_links, &e, &unused_entry);
	has_content = archive_entry_filetype(e) == AE_IFREG && archive_entry_hardlink(e) == NULL;
	if (archive_write_header(packer->tar_writer, e) < ARCHIVE_WARN)
		return fail_with_archive_error(packer->tar_writer, name, err);
	return has_content && archive_entry_size(e) > 0 ? copy_content(packer, name, err) : 0;
}

static int walk_source(struct packer *packer, struct sw_error *err)
{
	struct archive_entry *e = archive_entry_new();
	int rc = 0;

	if (archive_read_disk_open(packer->disk_reader, packer->path) != ARCHIVE_OK)
		rc = fail_with_archive_error(packer->disk_reader, packer->path, err);
	while (rc == 0) {
		const char *disk_path;
		int status = archive_read_next_header2(packer->disk_reader, e);

		if (status == ARCHIVE_EOF)
			break;
		if (status < ARCHIVE_WARN) {
			rc = fail_with_archive_error(packer->disk_reader, packer->path, err);
			break;
		}
		disk_path = archive_entry_sourcepath(e);
		if (archive_entry_filetype(e) == AE_IFDIR && disk_path != NULL &&
		    !is_kernel_fs(disk_path) && archive_read_disk_can_descend(packer->disk_reader))
			archive_read_disk_descend(packer->disk_reader);
		rc = copy_entry(packer, e, err);
	}
	archive_entry_free(e);
	return rc;
}

int copy_to_tar(const char *path, bool follow_link, int fd, struct sw_error *err)
{
	struct packer packer = {.disk_reader = archive_read_disk_new(),
				.tar_writer = archive_write_new(),
				.hard_links = archive_entry_linkresolver_new()};
	struct stat st;
	int rc = 0;

	split_path(path, &packer);
	/* Such an ending asks for a directory, even if a link leads to it. */
	follow_link |= path != NULL && (sw_ends_with(path, "/") || sw_ends_with(path, "/."));
	if ((follow_link ? stat : lstat)(sw_is_empty(path) ? packer.path : path, &st) != 0)
		rc = sw_fail_sys(err, errno, "%s", path ?: "/");
	archive_read_disk_set_behavior(packer.disk_reader, ARCHIVE_READDISK_NO_ACL |
								   ARCHIVE_READDISK_NO_FFLAGS |
								   ARCHIVE_READDISK_NO_SPARSE);
	if (follow_link)
		archive_read_disk_set_symlink_hybrid(packer.disk_reader);
	else
		archive_read_disk_set_symlink_physical(packer.disk_reader);
	archive_write_set_format_pax_restricted(packer.tar_writer);
	archive_entry_linkresolver_set_strategy(packer.hard_links,
						archive_format(packer.tar_writer));
	archive_write_set_bytes_in_last_block(packer.tar_writer, 1); /* don't pad the last block */
	if (rc == 0 && archive_write_open_fd(packer.tar_writer, fd) != ARCHIVE_OK)
		rc = fail_with_archive_error(packer.tar_writer, "can't open the archive", err);
	if (rc == 0)
		rc = walk_source(&packer, err);
	if (rc == 0 && archive_write_close(packer.tar_writer) != ARCHIVE_OK)
		rc = fail_with_archive_error(packer.tar_writer, "can't write the archive", err);
	if (rc != 0) /* omit the end-of-archive marker, so that the receiver notices the failure */
		archive_write_fail(packer.tar_writer);
	archive_entry_linkresolver_free(packer.hard_links);
	archive_write_free(packer.tar_writer);
	archive_read_free(packer.disk_reader);
	free(packer.path);
	free(packer.top_level_name);
	return rc;
}

int copy_describe_path(const char *path, int fd, struct sw_error *err)
{
	sw_autofree char *target = NULL;
	struct stat st;

	if (lstat(path, &st) != 0)
		return errno == ENOENT || errno == ENOTDIR ? 0
							   : sw_fail_sys(err, errno, "%s", path);
	if (S_ISLNK(st.st_mode))
		target = realpath(path, NULL);
	dprintf(fd, "%u %lld %lld %s", st.st_mode, (long long)st.st_size, (long long)st.st_mtime,
		target != NULL ? target : "");
	return 0;
}
