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
	const char *source;   /* the path requested from the sender, or NULL */
	char *top_level_name; /* replaces the first component of each name in the stream */
	bool dest_chosen;     /* the working directory and `top_level_name` have been set */
	/*
	 * Set if the user supplied the archive itself, rather than a path to copy. Names are then
	 * kept unchanged, gzip is accepted, and symbolic links are followed.
	 */
	bool is_arbitrary_archive;
};

static int fail_with_archive_error(struct archive *a, const char *err_prefix, struct sw_error *err)
{
	const char *reason = archive_error_string(a);

	return sw_fail(err, SW_EIO, "%s: %s", err_prefix,
		       reason != NULL ? reason : "unknown error");
}

/* A path is safe if it is non-empty, is relative, and has no ".." component. */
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
 * Maps a name in the stream to a path relative to the working directory. The caller frees the
 * result.
 */
static char *to_local_path(const struct unpacker *u, const char *name)
{
	const char *rest = strchr(name, '/');

	if (u->is_arbitrary_archive)
		return sw_strdup(name);
	return rest != NULL && rest[1] != 0 ? sw_asprintf("%s%s", u->top_level_name, rest)
					    : sw_strdup(u->top_level_name);
}

static int enter_dir(const char *dir, struct sw_error *err)
{
	return chdir(dir) == 0 ? 0 : sw_fail_sys(err, errno, "%s", dir);
}

/*
 * Changes to the parent directory of `dest`, and names the copy after the last component of `dest`.
 * Used when `dest` is not an existing directory.
 */
static int enter_parent(struct unpacker *u, const char *dest, struct sw_error *err)
{
	const char *slash = strrchr(dest, '/');
	sw_autofree char *dir = NULL;

	if (slash != NULL && slash[1] == 0)
		return sw_fail(err, SW_ENOTFOUND, "%s: no such directory", dest);
	dir = slash == NULL   ? sw_strdup(".")
	      : slash == dest ? sw_strdup("/")
			      : sw_strndup(dest, (size_t)(slash - dest));
	u->top_level_name = sw_strdup(slash != NULL ? slash + 1 : dest);
	if (!is_safe_path(u->top_level_name) || sw_streq(u->top_level_name, "."))
		return sw_fail(err, SW_EINVAL, "%s: not a valid file name", dest);
	return enter_dir(dir, err);
}

/* Chooses the destination directory and name, once the type of the first entry is known. */
static int choose_destination(struct unpacker *u, const char *dest, struct archive_entry *e,
			      struct sw_error *err)
{
	const char *name = archive_entry_pathname(e);
	sw_autofree char *source_name = u->source != NULL ? copy_get_top_level_name(u->source)
							  : sw_strndup(name, strcspn(name, "/"));
	bool contents_only = sw_streq(source_name, ".");
	bool source_is_dir = archive_entry_filetype(e) == AE_IFDIR;
	struct stat st;
	bool dest_exists = stat(dest, &st) == 0;

	if (!is_safe_path(source_name))
		return sw_fail(err, SW_EDENIED,
			       "\"%.200s\" points outside the destination directory", source_name);
	u->dest_chosen = true;
	/* A directory that is copied to "new/" becomes "new". */
	if (source_is_dir && !dest_exists && !contents_only && sw_ends_with(dest, "/")) {
		sw_autofree char *without_slash = sw_strndup(dest, strlen(dest) - 1);

		return enter_parent(u, without_slash, err);
	}
	if (contents_only && !dest_exists && mkdir(dest, 0755) != 0)
		return sw_fail_sys(err, errno, "%s", dest);
	if (contents_only || (dest_exists && S_ISDIR(st.st_mode))) {
		u->top_level_name = take_ptr(&source_name);
		return enter_dir(dest, err);
	}
	if (dest_exists && source_is_dir)
		return sw_fail(err, SW_EINVAL, "%s is a file and can't be replaced by a directory",
			       dest);
	return enter_parent(u, dest, err);
}

static int copy_content(struct unpacker *u, const char *name, struct sw_error *err)
{
	const void *p;
	int64_t offset;
	size_t n;
	int rc;

	while ((rc = archive_read_data_block(u->tar_reader, &p, &n, &offset)) == ARCHIVE_OK)
		if (archive_write_data_block(u->disk_writer, p, n, offset) < ARCHIVE_WARN)
			return fail_with_archive_error(u->disk_writer, name, err);
	return rc == ARCHIVE_EOF ? 0 : fail_with_archive_error(u->tar_reader, name, err);
}

static int copy_entry(struct unpacker *u, const char *dest, struct archive_entry *e,
		      struct sw_error *err)
{
	const char *name = archive_entry_pathname(e), *hardlink = archive_entry_hardlink(e);
	sw_autofree char *local_path = NULL, *local_hardlink = NULL;
	int rc = 0;

	while (u->is_arbitrary_archive && name != NULL && *name == '/')
		name = name[1] != 0 ? name + 1 : ".";
	if (name == NULL || !is_safe_path(name) || (hardlink != NULL && !is_safe_path(hardlink)))
		return sw_fail(err, SW_EDENIED,
			       "\"%.200s\" points outside the destination directory",
			       name != NULL ? name : "?");
	if (!u->dest_chosen && (rc = choose_destination(u, dest, e, err)) != 0)
		return rc;
	local_path = to_local_path(u, name);
	archive_entry_set_pathname(e, local_path);
	if (hardlink != NULL) {
		local_hardlink = to_local_path(u, hardlink);
		archive_entry_set_hardlink(e, local_hardlink);
	}
	if (archive_write_header(u->disk_writer, e) < ARCHIVE_WARN)
		return fail_with_archive_error(u->disk_writer, local_path, err);
	if (archive_entry_size(e) > 0)
		rc = copy_content(u, local_path, err);
	if (rc == 0 && archive_write_finish_entry(u->disk_writer) < ARCHIVE_WARN)
		rc = fail_with_archive_error(u->disk_writer, local_path, err);
	return rc;
}

static int read_entries(struct unpacker *u, const char *dest, struct sw_error *err)
{
	int rc = 0;

	while (rc == 0) {
		struct archive_entry *e;
		int status = archive_read_next_header(u->tar_reader, &e);

		if (status == ARCHIVE_EOF)
			return u->dest_chosen ? 0
					      : sw_fail(err, SW_ENOTFOUND, "the archive is empty");
		rc = status < ARCHIVE_WARN
			     ? fail_with_archive_error(u->tar_reader, "can't read the archive", err)
			     : copy_entry(u, dest, e, err);
	}
	return rc;
}

static int unpack_stream(int fd, const char *source, const char *dest, bool keep_owners,
			 bool is_arbitrary_archive, struct sw_error *err)
{
	struct unpacker u = {.tar_reader = archive_read_new(),
			     .disk_writer = archive_write_disk_new(),
			     .source = source,
			     .is_arbitrary_archive = is_arbitrary_archive,
			     .dest_chosen = is_arbitrary_archive};
	int flags = ARCHIVE_EXTRACT_PERM | ARCHIVE_EXTRACT_TIME | ARCHIVE_EXTRACT_SECURE_NODOTDOT |
		    ARCHIVE_EXTRACT_SECURE_NOABSOLUTEPATHS;
	int rc = 0;

	archive_read_support_format_tar(u.tar_reader);
	if (is_arbitrary_archive)
		archive_read_support_filter_gzip(u.tar_reader);
	else
		flags |= ARCHIVE_EXTRACT_SECURE_SYMLINKS;
	if (keep_owners)
		flags |= ARCHIVE_EXTRACT_OWNER;
	archive_write_disk_set_options(u.disk_writer, flags);
	if (archive_read_open_fd(u.tar_reader, fd, BLOCK_BYTES) != ARCHIVE_OK)
		rc = fail_with_archive_error(u.tar_reader, "can't read the archive", err);
	if (rc == 0)
		rc = read_entries(&u, dest, err);
	if (archive_write_close(u.disk_writer) != ARCHIVE_OK && rc == 0)
		rc = fail_with_archive_error(u.disk_writer, dest, err);
	archive_write_free(u.disk_writer);
	archive_read_free(u.tar_reader);
	free(u.top_level_name);
	return rc;
}

int copy_from_tar(int fd, const char *source, const char *dest, bool keep_owners,
		  struct sw_error *err)
{
	return unpack_stream(fd, source, dest, keep_owners, /* is_arbitrary_archive */ false, err);
}

int copy_from_arbitrary_archive(int fd, const char *dest, struct sw_error *err)
{
	int rc = enter_dir(dest, err);

	return rc != 0 ? rc
		       : unpack_stream(fd, NULL, dest, /* keep_owners */ true,
				       /* is_arbitrary_archive */ true, err);
}
