/* Writes a file or folder as a tar stream: the sending side of `cp`. */
#include "runtime/copy/copy.h"

#include "base/mem.h"
#include "base/str.h"

#include <archive.h>
#include <archive_entry.h>
#include <errno.h>
#include <linux/magic.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/vfs.h>

enum { BLOCK_BYTES = 64 * 1024 };

struct packer {
	struct archive *disk_reader, *tar_writer;
	struct archive_entry_linkresolver *hard_links;
	char *path;     /* the path as given, without a trailing slash */
	char *top_name; /* replaces `path` at the start of each name in the stream */
};

/*
 * Sets out->path and out->top_name. For example:
 *	"/a/b/" -> "/a/b" and "b"
 *	"/a/."  -> "/a" and "."
 *	"/"     -> "/" and "."
 */
static void split_path(const char *path, struct packer *out)
{
	size_t n = strlen(path);
	bool contents_only = n >= 2 && path[n - 1] == '.' && path[n - 2] == '/';
	const char *slash;

	n -= contents_only ? 1 : 0;
	while (n > 1 && path[n - 1] == '/')
		n--;
	out->path = n > 0 ? sw_strndup(path, n) : sw_strdup(".");
	slash = strrchr(out->path, '/');
	contents_only = contents_only || sw_streq(out->path, "/") || sw_streq(out->path, ".");
	out->top_name = sw_strdup(contents_only ? "." : slash != NULL ? slash + 1 : out->path);
}

char *copy_top_name(const char *path)
{
	struct packer out;

	split_path(path, &out);
	free(out.path);
	return out.top_name;
}

static int fail_archive(struct archive *a, const char *context, struct sw_error *err)
{
	const char *reason = archive_error_string(a);

	return sw_fail(err, SW_EIO, "%s: %s", context, reason != NULL ? reason : "unknown error");
}

/*
 * Whether `dir` is on a kernel file system such as /proc. Files there are not copied, because they
 * have no real content, and a read may never finish.
 */
static bool is_kernel_fs(const char *dir)
{
	static const long magics[] = {PROC_SUPER_MAGIC, SYSFS_MAGIC, CGROUP_SUPER_MAGIC,
				      CGROUP2_SUPER_MAGIC, DEVPTS_SUPER_MAGIC};
	struct statfs s;

	if (statfs(dir, &s) != 0)
		return false;
	for (size_t i = 0; i < SW_COUNT(magics); i++)
		if (s.f_type == magics[i])
			return true;
	return false;
}

static int copy_content(struct packer *out, const char *name, struct sw_error *err)
{
	sw_autofree char *zeros_buf = NULL;
	const void *p;
	int64_t position = 0, offset;
	size_t n;
	int rc;

	while ((rc = archive_read_data_block(out->disk_reader, &p, &n, &offset)) == ARCHIVE_OK) {
		if (offset > position && zeros_buf == NULL)
			zeros_buf = sw_alloc(BLOCK_BYTES);
		while (position < offset) { /* fill a hole with zeros */
			size_t n_zeros = (size_t)(offset - position) < BLOCK_BYTES
						 ? (size_t)(offset - position)
						 : BLOCK_BYTES;

			if (archive_write_data(out->tar_writer, zeros_buf, n_zeros) < 0)
				return fail_archive(out->tar_writer, name, err);
			position += (int64_t)n_zeros;
		}
		if (archive_write_data(out->tar_writer, p, n) < 0)
			return fail_archive(out->tar_writer, name, err);
		position += (int64_t)n;
	}
	return rc == ARCHIVE_EOF ? 0 : fail_archive(out->disk_reader, name, err);
}

static int copy_entry(struct packer *out, struct archive_entry *e, struct sw_error *err)
{
	const char *path = archive_entry_pathname(e);
	const char *rest = sw_streq(out->path, "/") ? path : path + strlen(out->path);
	sw_autofree char *name =
		sw_asprintf("%s%s%s", out->top_name, *rest != '/' && *rest != 0 ? "/" : "",
			    sw_streq(rest, "/") ? "" : rest);
	struct archive_entry *deferred = NULL;
	bool has_content;

	if (archive_entry_filetype(e) == AE_IFSOCK)
		return 0; /* tar can't represent sockets */
	archive_entry_set_pathname(e, name);
	archive_entry_sparse_clear(e);
	/* Additional hard links to a file are stored as links to its first entry. */
	archive_entry_linkify(out->hard_links, &e, &deferred);
	has_content = archive_entry_filetype(e) == AE_IFREG && archive_entry_hardlink(e) == NULL;
	if (archive_write_header(out->tar_writer, e) < ARCHIVE_WARN)
		return fail_archive(out->tar_writer, name, err);
	return has_content && archive_entry_size(e) > 0 ? copy_content(out, name, err) : 0;
}

static int walk_source(struct packer *out, struct sw_error *err)
{
	struct archive_entry *e = archive_entry_new();
	int rc = 0;

	if (archive_read_disk_open(out->disk_reader, out->path) != ARCHIVE_OK)
		rc = fail_archive(out->disk_reader, out->path, err);
	while (rc == 0) {
		const char *source;
		int status = archive_read_next_header2(out->disk_reader, e);

		if (status == ARCHIVE_EOF)
			break;
		if (status < ARCHIVE_WARN) {
			rc = fail_archive(out->disk_reader, out->path, err);
			break;
		}
		source = archive_entry_sourcepath(e);
		if (archive_entry_filetype(e) == AE_IFDIR && source != NULL &&
		    !is_kernel_fs(source) && archive_read_disk_can_descend(out->disk_reader))
			archive_read_disk_descend(out->disk_reader);
		rc = copy_entry(out, e, err);
	}
	archive_entry_free(e);
	return rc;
}

int copy_out(const char *path, bool follow_link, int fd, struct sw_error *err)
{
	struct packer out = {.disk_reader = archive_read_disk_new(),
			     .tar_writer = archive_write_new(),
			     .hard_links = archive_entry_linkresolver_new()};
	struct stat st;
	int rc = 0;

	split_path(path, &out);
	if ((follow_link ? stat : lstat)(out.path, &st) != 0)
		rc = sw_fail_sys(err, errno, "%s", path);
	archive_read_disk_set_behavior(out.disk_reader, ARCHIVE_READDISK_NO_ACL |
								ARCHIVE_READDISK_NO_FFLAGS |
								ARCHIVE_READDISK_NO_SPARSE);
	if (follow_link)
		archive_read_disk_set_symlink_hybrid(out.disk_reader);
	else
		archive_read_disk_set_symlink_physical(out.disk_reader);
	archive_write_set_format_pax_restricted(out.tar_writer);
	archive_entry_linkresolver_set_strategy(out.hard_links, archive_format(out.tar_writer));
	archive_write_set_bytes_in_last_block(out.tar_writer, 1);
	if (rc == 0 && archive_write_open_fd(out.tar_writer, fd) != ARCHIVE_OK)
		rc = fail_archive(out.tar_writer, "open the stream", err);
	if (rc == 0)
		rc = walk_source(&out, err);
	if (rc == 0 && archive_write_close(out.tar_writer) != ARCHIVE_OK)
		rc = fail_archive(out.tar_writer, "write the stream", err);
	if (rc != 0) /* omit the end-of-archive marker, so that the receiver notices the failure */
		archive_write_fail(out.tar_writer);
	archive_entry_linkresolver_free(out.hard_links);
	archive_write_free(out.tar_writer);
	archive_read_free(out.disk_reader);
	free(out.path);
	free(out.top_name);
	return rc;
}

int copy_stat(const char *path, int fd, struct sw_error *err)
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
