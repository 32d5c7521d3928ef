// links: copy
/*
 * Tests copy_to_tar, which packs files into a tar stream, and copy_from_tar, which unpacks a stream
 * that may be malicious. Both functions may change the working directory, so the tests restore it
 * after each call.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/copy/copy.h"

#include <archive.h>
#include <archive_entry.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

struct entry {
	const char *name;
	unsigned type;
	const char *target; /* target of a link */
	bool is_hard_link;
};

/*
 * Creates a temporary directory, changes into it, and stores its path in *state. The directory has
 * two subdirectories: "in" is the destination of every copy, and "outside" holds source files. No
 * copy may write to "outside".
 */
static int setup(void **state)
{
	char *dir = sw_strdup("/tmp/test_copy.XXXXXX");

	assert_non_null(mkdtemp(dir));
	assert_int_equal(chdir(dir), 0);
	assert_int_equal(mkdir("in", 0755) | mkdir("outside", 0755), 0);
	*state = dir;
	return 0;
}

static int teardown(void **state)
{
	struct sw_error err;

	assert_int_equal(chdir("/"), 0);
	assert_int_equal(sw_remove_tree(*state, &err), 0);
	free(*state);
	return 0;
}

/* Writes a tar archive of the entries, and returns a descriptor positioned at its start. */
static int make_archive(const struct entry *entries, size_t n)
{
	struct archive *a = archive_write_new();
	int fd = open("stream", O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);

	archive_write_set_format_pax_restricted(a);
	assert_int_equal(archive_write_open_fd(a, fd), ARCHIVE_OK);
	for (size_t i = 0; i < n; i++) {
		struct archive_entry *header = archive_entry_new();

		archive_entry_set_pathname(header, entries[i].name);
		archive_entry_set_filetype(header, entries[i].type);
		archive_entry_set_perm(header, 0755);
		archive_entry_set_size(
			header, entries[i].type == AE_IFREG && !entries[i].is_hard_link ? 4 : 0);
		if (entries[i].target != NULL && entries[i].is_hard_link)
			archive_entry_set_hardlink(header, entries[i].target);
		else if (entries[i].target != NULL)
			archive_entry_set_symlink(header, entries[i].target);
		assert_int_equal(archive_write_header(a, header), ARCHIVE_OK);
		if (archive_entry_size(header) > 0)
			assert_int_equal(archive_write_data(a, "evil", 4), 4);
		archive_entry_free(header);
	}
	archive_write_free(a);
	assert_int_equal(lseek(fd, 0, SEEK_SET), 0);
	return fd;
}

static void malicious_archives_are_refused(void **state)
{
	static const struct {
		struct entry entries[3];
		size_t n_entries;
		const char *message;
	} cases[] = {
		{{{"../outside/x", AE_IFREG, NULL, false}}, 1, "points outside"},
		{{{"top/../../outside/x", AE_IFREG, NULL, false}}, 1, "points outside"},
		{{{"top/..", AE_IFDIR, NULL, false}}, 1, "points outside"},
		{{{"/outside/x", AE_IFREG, NULL, false}}, 1, "points outside"},
		{{{"top", AE_IFDIR, NULL, false},
		  {"top/l", AE_IFLNK, "../../outside", false},
		  {"top/l/x", AE_IFREG, NULL, false}},
		 3,
		 "symlink"},
		{{{"top", AE_IFDIR, NULL, false}, {"top/h", AE_IFREG, "../../outside/there", true}},
		 2,
		 "points outside"},
	};

	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_autoclose int fd = make_archive(cases[i].entries, cases[i].n_entries);
		sw_autofree char *dest = sw_asprintf("%s/in", (char *)*state);
		struct sw_error err = {0};

		assert_int_not_equal(copy_from_tar(fd, "/top", dest, false, &err), 0);
		assert_non_null(strstr(err.msg, cases[i].message));
		assert_int_equal(chdir(*state), 0);
		assert_int_not_equal(access("outside/x", F_OK), 0);
	}
}

/* A container may have planted a symlink in the destination during an earlier copy. */
static void existing_symlinks_are_not_followed(void **state)
{
	static const struct entry entries[] = {{"top", AE_IFDIR, NULL, false},
					       {"top/x", AE_IFREG, NULL, false}};
	sw_autoclose int fd = make_archive(entries, 2);
	sw_autofree char *dest = sw_asprintf("%s/in", (char *)*state);
	struct sw_error err = {0};

	assert_int_equal(symlink("../outside", "in/top"), 0);
	(void)!copy_from_tar(fd, "/top", dest, false, &err);
	assert_int_equal(chdir(*state), 0);
	assert_int_not_equal(access("outside/x", F_OK), 0);
}

static void files_survive_a_round_trip(void **state)
{
	sw_autofree char *dest = sw_asprintf("%s/in/copy", (char *)*state);
	sw_autofree char *text = NULL;
	struct sw_error err = {0};
	struct stat st, original_st;
	int fd;

	assert_int_equal(mkdir("outside/deep", 0751), 0);
	assert_int_equal(sw_write_file("outside/deep/f", "text", 4, 0640, &err), 0);
	assert_int_equal(link("outside/deep/f", "outside/twin"), 0);
	assert_int_equal(symlink("nowhere", "outside/l"), 0);
	fd = open("stream", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	assert_int_equal(copy_to_tar("outside", false, fd, &err), 0);
	assert_int_equal(chdir(*state), 0);
	assert_int_equal(lseek(fd, 0, SEEK_SET), 0);
	assert_int_equal(copy_from_tar(fd, "outside", dest, false, &err), 0);
	close(fd);
	assert_int_equal(chdir(dest), 0);
	assert_int_equal(sw_read_file("deep/f", 10, &text, NULL, &err), 0);
	assert_string_equal(text, "text");
	assert_int_equal(stat("twin", &st) | stat("deep/f", &original_st), 0);
	assert_true(st.st_ino == original_st.st_ino && (st.st_mode & 0777) == 0640);
	assert_int_equal(lstat("l", &st), 0);
	assert_true(S_ISLNK(st.st_mode));
}

static void sources_and_destinations_are_interpreted_as_in_cp(void **state)
{
	static const struct {
		const char *source, *dest;
		const char *error; /* a part of the message, or NULL if the copy must succeed */
		const char *check_command; /* a shell command that must succeed after the copy */
	} rows[] = {
		{"outside/f", "in/new/", "in/new/: no such directory", "test ! -e in/new"},
		{"outside/f", "in/new/.", "not a valid file name", "test ! -e in/new"},
		{"outside/f", "in/new/..", "not a valid file name", "test ! -e in/new"},
		{"outside/.", "in/new/deep", "No such file", "test ! -e in/new"},
		{"outside/.", "in/new", NULL, "cmp outside/f in/new/f && test ! -e in/new/socket"},
		{"outside/f", "in/f", NULL, "test $(stat -c %u in/f) = $(id -u)"},
		{"outside/l", "in/l", NULL, "test -L in/l"},
	};

	assert_int_equal(system("seq 9 >outside/f && ln -s nowhere outside/l"), 0);
	assert_int_equal(mknod("outside/socket", S_IFSOCK | 0600, 0), 0);
	(void)!chown("outside/f", 5, 6);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autoclose int fd = memfd_create("stream", MFD_CLOEXEC);
		struct sw_error err = {0};

		assert_int_equal(copy_to_tar(rows[i].source, false, fd, &err), 0);
		assert_int_equal(chdir(*state) ?: lseek(fd, 0, SEEK_SET), 0);
		assert_int_equal(copy_from_tar(fd, rows[i].source, rows[i].dest, false, &err) != 0,
				 rows[i].error != NULL);
		assert_non_null(strstr(err.msg, rows[i].error ?: ""));
		assert_int_equal(chdir(*state) ?: system(rows[i].check_command), 0);
	}
}

/* Each row holds a source path and the expected name of the archive's top-level entry. */
static void the_top_level_name_is_the_last_path_component_or_a_dot(void **state)
{
	static const char *const rows[][2] = {{"/a/b//", "b"}, {"a.", "a."}, {"a/.", "."},
					      {"/.", "."},     {"//", "."},  {".", "."},
					      {"", "."}};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *top = copy_get_top_level_name(rows[i][0]);

		assert_string_equal(top, rows[i][1]);
	}
}

/* These functions exist only in builds with the leak sanitizer. */
__attribute__((weak)) void __lsan_disable(void);
__attribute__((weak)) void __lsan_enable(void);

/*
 * Calls copy_to_tar with leak checking suspended, because libarchive does not free its output
 * buffer after archive_write_fail.
 */
static int copy_to_tar_without_leak_check(const char *path, int fd, struct sw_error *err)
{
	int rc;

	if (__lsan_disable != NULL)
		__lsan_disable();
	rc = copy_to_tar(path, false, fd, err);
	if (__lsan_enable != NULL)
		__lsan_enable();
	return rc;
}

static void a_missing_source_and_a_broken_stream_are_reported(void **state)
{
	sw_autoclose int fd = memfd_create("stream", MFD_CLOEXEC),
			 dev_full_fd = open("/dev/full", O_WRONLY | O_CLOEXEC);
	struct sw_error err;

	assert_int_equal(system("seq 9 >f && seq 99999 >large && ln -s missing l"), 0);
	assert_int_equal(copy_to_tar("missing", false, fd, &err), SW_ENOTFOUND);
	assert_int_equal(copy_to_tar("l", true, fd, &err), SW_ENOTFOUND);
	assert_int_equal(copy_describe_path("missing", fd, &err), 0);
	assert_int_equal(lseek(fd, 0, SEEK_END), 0);
	assert_int_equal(copy_to_tar("f", false, -1, &err), SW_EIO);
	assert_non_null(sw_skip_prefix(err.msg, "can't open the archive: "));
	assert_int_equal(copy_to_tar_without_leak_check("large", dev_full_fd, &err), SW_EIO);
	assert_string_equal(err.msg, "large: Write error");
	assert_int_equal(chdir(*state), 0);
	assert_int_equal(copy_to_tar("f", false, fd, &err), 0);
	/* The stream has four blocks: a header, the data, and two for the end marker. */
	assert_int_equal(lseek(fd, 0, SEEK_END), 4 * 512);
	assert_int_equal(pwrite(fd, "not a header", 12, 1024), 12);
	assert_int_equal(chdir(*state) ?: lseek(fd, 0, SEEK_SET), 0);
	assert_int_equal(ftruncate(fd, 1024 + 12), 0);
	assert_int_equal(copy_from_tar(fd, "f", "in", false, &err), SW_EIO);
	assert_non_null(sw_skip_prefix(err.msg, "can't read the archive: "));
	assert_int_equal(ftruncate(fd, 513), 0);
	assert_int_equal(chdir(*state) ?: lseek(fd, 0, SEEK_SET), 0);
	assert_int_equal(copy_from_tar(fd, "f", "in", false, &err), SW_EIO);
	assert_non_null(sw_skip_prefix(err.msg, "f: Truncated"));
}

static void an_empty_stream_is_an_error(void **state)
{
	sw_autoclose int fd = make_archive(NULL, 0);
	sw_autofree char *dest = sw_asprintf("%s/in", (char *)*state);
	struct sw_error err = {0};

	assert_int_equal(copy_from_tar(fd, "/top", dest, false, &err), SW_ENOTFOUND);
}

/* The remote node that sends the stream must not be able to choose the name of the local copy. */
static void the_requested_path_determines_the_local_name(void **state)
{
	static const struct {
		const char *source, *name_in_stream;
		const char *expected_path; /* NULL if the copy must fail */
	} rows[] = {
		{"/x", ".bashrc", "in/x"},     {"/a/y/", "./.bashrc", "in/y/.bashrc"},
		{"z", ".ssh/key", "in/z/key"}, {"/a/.", "./one", "in/one"},
		{"/", "./two", "in/two"},      {"/a/..", "a/.bashrc", NULL},
	};
	sw_autofree char *dest = sw_asprintf("%s/in", (char *)*state);

	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autoclose int fd = make_archive(
			&(struct entry){rows[i].name_in_stream, AE_IFREG, NULL, false}, 1);
		struct sw_error err;

		assert_int_equal(copy_from_tar(fd, rows[i].source, dest, false, &err) == 0,
				 rows[i].expected_path != NULL);
		assert_int_equal(chdir(*state), 0);
		assert_false(sw_path_exists("in/.bashrc") || sw_path_exists("in/.ssh") ||
			     sw_path_exists(".bashrc"));
		assert_true(rows[i].expected_path == NULL || sw_path_exists(rows[i].expected_path));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(malicious_archives_are_refused, setup, teardown),
		cmocka_unit_test_setup_teardown(existing_symlinks_are_not_followed, setup,
						teardown),
		cmocka_unit_test_setup_teardown(files_survive_a_round_trip, setup, teardown),
		cmocka_unit_test_setup_teardown(sources_and_destinations_are_interpreted_as_in_cp,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			the_top_level_name_is_the_last_path_component_or_a_dot, setup, teardown),
		cmocka_unit_test_setup_teardown(a_missing_source_and_a_broken_stream_are_reported,
						setup, teardown),
		cmocka_unit_test_setup_teardown(an_empty_stream_is_an_error, setup, teardown),
		cmocka_unit_test_setup_teardown(the_requested_path_determines_the_local_name, setup,
						teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
