/* Unpacks a tar stream into files: the receiving side of `cp`. */
#include "runtime/copy/copy.h"

#include "base/mem.h"
#include "base/str.h"

#include <archive.h>
#include <archive_entry.h>
#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

enum { BLOCK_BYTES = 64 * 1024 };

struct unpacker {
	struct archive *tar_reader, *disk_writer;
	const char *source; /* the path requested from the sender, or NULL */
	char *prefix;       /* replaces the first component of each name in the stream */
	bool dest_chosen;   /* we have changed to the destination folder and set `prefix` */
	bool keep_names;    /* copy_extract sets this to use the stream's names unchanged */
};

static int fail_archive(struct archive *a, const char *context, struct sw_error *err)
{
	const char *reason = archive_error_string(a);

	return sw_fail(err, SW_EIO, "%s: %s", context, reason != NULL ? reason : "unknown error");
}

/* Whether the path is relative, not empty, and has no ".." component. */
static bool is_safe_path(const char *name)
{
	if (*name == '/' || *name == 0)
		return false;
	for (const char *s = name; s != NULL; s = strchr(s, '/')) {
		s += *s == '/';
		if (s[0] == '.' && s[1] == '.' && (s[2] == '/' || s[2] == 0))
			return false;
	}
	return true;
}

/*
 * Maps a name in the stream to a path relative to the current folder. The caller frees the result.
 */
static char *to_local_path(const struct unpacker *in, const char *name)
{
	const char *rest = strchr(name, '/');

	if (in->keep_names)
		return sw_strdup(name);
	return rest != NULL && rest[1] != 0 ? sw_asprintf("%s%s", in->prefix, rest)
					    : sw_strdup(in->prefix);
}

static int enter_dir(const char *dir, struct sw_error *err)
{
	return chdir(dir) == 0 ? 0 : sw_fail_sys(err, errno, "%s", dir);
}

/*
 * Changes to the parent folder of `dest`, and names the copy after the last component of `dest`.
 * This applies when `dest` is not an existing folder.
 */
static int enter_parent(struct unpacker *in, const char *dest, struct sw_error *err)
{
	const char *slash = strrchr(dest, '/');
	sw_autofree char *dir = NULL;

	if (slash != NULL && slash[1] == 0)
		return sw_fail(err, SW_ENOTFOUND, "%s: no such folder", dest);
	dir = slash == NULL   ? sw_strdup(".")
	      : slash == dest ? sw_strdup("/")
			      : sw_strndup(dest, (size_t)(slash - dest));
	in->prefix = sw_strdup(slash != NULL ? slash + 1 : dest);
	if (!is_safe_path(in->prefix) || sw_streq(in->prefix, "."))
		return sw_fail(err, SW_EINVAL, "%s: not a valid file name", dest);
	return enter_dir(dir, err);
}

/* Chooses the destination folder and name, once the type of the first entry is known. */
static int choose_destination(struct unpacker *in, const char *dest, struct archive_entry *e,
			      struct sw_error *err)
{
	const char *name = archive_entry_pathname(e);
	sw_autofree char *top_name = in->source != NULL ? copy_top_name(in->source)
							: sw_strndup(name, strcspn(name, "/"));
	bool contents_only = sw_streq(top_name, ".");
	bool source_is_folder = archive_entry_filetype(e) == AE_IFDIR;
	struct stat st;
	bool dest_exists = stat(dest, &st) == 0;

	if (!is_safe_path(top_name))
		return sw_fail(err, SW_EDENIED, "\"%.200s\" points outside the destination folder",
			       top_name);
	in->dest_chosen = true;
	if (contents_only && !dest_exists && mkdir(dest, 0755) != 0)
		return sw_fail_sys(err, errno, "%s", dest);
	if (contents_only || (dest_exists && S_ISDIR(st.st_mode))) {
		in->prefix = take_ptr(&top_name);
		return enter_dir(dest, err);
	}
	if (dest_exists && source_is_folder)
		return sw_fail(err, SW_EINVAL, "%s is a file and can't be replaced by a folder",
			       dest);
	return enter_parent(in, dest, err);
}

static int copy_content(struct unpacker *in, const char *name, struct sw_error *err)
{
	const void *p;
	int64_t offset;
	size_t n;
	int rc;

	while ((rc = archive_read_data_block(in->tar_reader, &p, &n, &offset)) == ARCHIVE_OK)
		if (archive_write_data_block(in->disk_writer, p, n, offset) < ARCHIVE_WARN)
			return fail_archive(in->disk_writer, name, err);
	return rc == ARCHIVE_EOF ? 0 : fail_archive(in->tar_reader, name, err);
}

static int copy_entry(struct unpacker *in, const char *dest, struct archive_entry *e,
		      struct sw_error *err)
{
	const char *name = archive_entry_pathname(e), *hardlink = archive_entry_hardlink(e);
	sw_autofree char *local_path = NULL, *local_hardlink = NULL;
	int rc = 0;

	while (in->keep_names && name != NULL && *name == '/')
		name = name[1] != 0 ? name + 1 : ".";
	if (name == NULL || !is_safe_path(name) || (hardlink != NULL && !is_safe_path(hardlink)))
		return sw_fail(err, SW_EDENIED, "\"%.200s\" points outside the destination folder",
			       name != NULL ? name : "?");
	if (!in->dest_chosen && (rc = choose_destination(in, dest, e, err)) != 0)
		return rc;
	local_path = to_local_path(in, name);
	archive_entry_set_pathname(e, local_path);
	if (hardlink != NULL) {
		local_hardlink = to_local_path(in, hardlink);
		archive_entry_set_hardlink(e, local_hardlink);
	}
	if (archive_write_header(in->disk_writer, e) < ARCHIVE_WARN)
		return fail_archive(in->disk_writer, local_path, err);
	if (archive_entry_size(e) > 0)
		rc = copy_content(in, local_path, err);
	if (rc == 0 && archive_write_finish_entry(in->disk_writer) < ARCHIVE_WARN)
		rc = fail_archive(in->disk_writer, local_path, err);
	return rc;
}

static int read_entries(struct unpacker *in, const char *dest, struct sw_error *err)
{
	int rc = 0;

	while (rc == 0) {
		struct archive_entry *e;
		int status = archive_read_next_header(in->tar_reader, &e);

		if (status == ARCHIVE_EOF)
			return in->dest_chosen ? 0
					       : sw_fail(err, SW_ENOTFOUND, "the archive is empty");
		rc = status < ARCHIVE_WARN ? fail_archive(in->tar_reader, "read the stream", err)
					   : copy_entry(in, dest, e, err);
	}
	return rc;
}

static int unpack_stream(int fd, const char *source, const char *dest, bool keep_owners,
			 bool keep_names, struct sw_error *err)
{
	struct unpacker in = {.tar_reader = archive_read_new(),
			      .disk_writer = archive_write_disk_new(),
			      .source = source,
			      .keep_names = keep_names,
			      .dest_chosen = keep_names};
	int flags = ARCHIVE_EXTRACT_PERM | ARCHIVE_EXTRACT_TIME | ARCHIVE_EXTRACT_SECURE_NODOTDOT |
		    ARCHIVE_EXTRACT_SECURE_NOABSOLUTEPATHS;
	int rc = 0;

	archive_read_support_format_tar(in.tar_reader);
	if (keep_names)
		archive_read_support_filter_gzip(in.tar_reader);
	else
		flags |= ARCHIVE_EXTRACT_SECURE_SYMLINKS;
	if (keep_owners)
		flags |= ARCHIVE_EXTRACT_OWNER;
	archive_write_disk_set_options(in.disk_writer, flags);
	if (archive_read_open_fd(in.tar_reader, fd, BLOCK_BYTES) != ARCHIVE_OK)
		rc = fail_archive(in.tar_reader, "read the stream", err);
	if (rc == 0)
		rc = read_entries(&in, dest, err);
	if (archive_write_close(in.disk_writer) != ARCHIVE_OK && rc == 0)
		rc = fail_archive(in.disk_writer, dest, err);
	archive_write_free(in.disk_writer);
	archive_read_free(in.tar_reader);
	free(in.prefix);
	return rc;
}

int copy_in(int fd, const char *source, const char *dest, bool keep_owners, struct sw_error *err)
{
	return unpack_stream(fd, source, dest, keep_owners, /* keep_names */ false, err);
}

int copy_extract(int fd, const char *dest, struct sw_error *err)
{
	int rc = enter_dir(dest, err);

	return rc != 0 ? rc
		       : unpack_stream(fd, NULL, dest, /* keep_owners */ true,
				       /* keep_names */ true, err);
}
