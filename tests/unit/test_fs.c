// links: base
/*
 * Tests file operations: writing files durably, reading from untrusted directory trees, and
 * removing such trees. To inject failures, the test replaces libc's fsync, write, fchmod and
 * unlinkat.
 */
#include "base/fs.h"
#include "base/listen.h"
#include "base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include <cmocka.h>

enum { TREE_DEPTH = 5000, LOW_FD_LIMIT = 64, SMALL_STACK_BYTES = 128 << 10 };

static char test_dir[64];

/* Creates `depth` nested directories. Each gets a file, which makes the tree harder to remove. */
static void make_deep_tree(const char *parent, int depth)
{
	int fd = open(parent, O_RDONLY | O_DIRECTORY);

	for (int i = 0; i < depth; i++) {
		int child_fd;

		assert_int_equal(mkdirat(fd, "d", 0700), 0);
		child_fd = openat(fd, "d", O_RDONLY | O_DIRECTORY);
		close(fd);
		fd = child_fd;
		close(openat(fd, "file", O_WRONLY | O_CREAT, 0600));
	}
	close(fd);
}

static void *remove_tree_thread(void *arg)
{
	struct sw_error *err = arg;

	return sw_remove_tree(test_dir, err) == 0 ? err : NULL;
}

static void a_tree_of_any_depth_is_removed(void **state)
{
	struct rlimit original, lowered;
	pthread_attr_t attr;
	struct sw_error err;
	pthread_t thread;
	void *result;

	(void)state;
	make_deep_tree(test_dir, TREE_DEPTH);
	getrlimit(RLIMIT_NOFILE, &original);
	lowered = (struct rlimit){LOW_FD_LIMIT, original.rlim_max};
	setrlimit(RLIMIT_NOFILE, &lowered);
	pthread_attr_init(&attr);
	pthread_attr_setstacksize(&attr, SMALL_STACK_BYTES);
	assert_int_equal(pthread_create(&thread, &attr, remove_tree_thread, &err), 0);
	pthread_join(thread, &result);
	pthread_attr_destroy(&attr);
	setrlimit(RLIMIT_NOFILE, &original);
	assert_non_null(result);
	assert_false(sw_path_exists(test_dir));
}

/* A volume that is still mounted inside the tree must keep its files. */
static void removal_does_not_enter_mounts(void **state)
{
	sw_autofree char *data_dir = sw_asprintf("%s/data", test_dir),
			 *file = sw_asprintf("%s/file", data_dir);
	sw_autofree char *tree = sw_asprintf("%s/tree", test_dir);
	sw_autofree char *mount_point = sw_asprintf("%s/a/b", tree);
	struct sw_error err;

	(void)state;
	if (geteuid() != 0)
		skip();
	assert_int_equal(sw_mkdir_p(data_dir, 0700, &err), 0);
	assert_int_equal(sw_write_file(file, "x", 1, 0600, &err), 0);
	assert_int_equal(sw_mkdir_p(mount_point, 0700, &err), 0);
	assert_int_equal(mount(data_dir, mount_point, NULL, MS_BIND, NULL), 0);
	assert_int_not_equal(sw_remove_tree(tree, &err), 0);
	assert_true(sw_path_exists(file));
	assert_int_equal(umount2(mount_point, 0), 0);
	assert_int_equal(sw_remove_tree(tree, &err), 0);
	assert_true(sw_path_exists(file));
}

/*
 * An interrupted write leaves a temporary file behind. The next write still succeeds, and does not
 * inherit that file's mode.
 */
static void leftovers_of_an_interrupted_write_are_harmless(void **state)
{
	sw_autofree char *path = sw_asprintf("%s/file", test_dir),
			 *temp_path = sw_asprintf("%s.tmp", path);
	sw_autofree char *text = NULL;
	struct sw_error err;
	struct stat st;

	(void)state;
	assert_int_equal(sw_write_file(temp_path, "half", 4, 0644, &err), 0);
	assert_int_equal(sw_write_file(path, "whole", 5, 0600, &err), 0);
	assert_int_equal(sw_read_file(path, 10, &text, NULL, &err), 0);
	assert_string_equal(text, "whole");
	assert_int_equal(stat(path, &st), 0);
	assert_int_equal(st.st_mode & 07777, 0600);
	assert_false(sw_path_exists(temp_path));
}

static int setup(void **state)
{
	(void)state;
	snprintf(test_dir, sizeof test_dir, "/tmp/test_fs.XXXXXX");
	return mkdtemp(test_dir) == NULL || chdir(test_dir) != 0;
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	return sw_remove_tree(test_dir, &err);
}

static char sync_log[8]; /* a letter per fsync call: f (file) or d (directory) */
static const char *sync_failure_trigger = ""; /* fsync fails when sync_log equals this */
static ino_t last_synced_inode;

int fsync(int fd)
{
	struct stat st;

	if (fstat(fd, &st) == 0 && strlen(sync_log) < sizeof sync_log - 1)
		strcat(sync_log, S_ISDIR(st.st_mode) ? "d" : "f");
	last_synced_inode = st.st_ino;
	errno = EIO;
	return strcmp(sync_log, sync_failure_trigger) == 0 ? -1 : 0;
}

static void files_can_be_written_renamed_read_and_locked(void **state)
{
	sw_autofree char *path_a = sw_asprintf("%s/a", test_dir),
			 *path_b = sw_asprintf("%s/b", test_dir), *text = NULL;
	sw_autoclose int first_lock_fd = -1, second_lock_fd = -1;

	(void)state;
	*sync_log = 0;
	assert_int_equal(sw_write_file(path_a, "text", 4, 0600, NULL), 0);
	assert_int_equal(sw_rename(path_a, path_b, NULL), 0);
	assert_string_equal(sync_log, "fdd");
	assert_int_equal(sw_read_file(path_b, 3, &text, NULL, NULL), SW_ETOOBIG);
	assert_int_equal(sw_read_file(path_b, 4, &text, NULL, NULL), 0);
	assert_int_equal(sw_lock_file(path_a, &first_lock_fd, NULL), 0);
	assert_int_equal(sw_lock_file(path_a, &second_lock_fd, NULL), SW_EEXIST);
	assert_int_equal(sw_lock_file("none/lock", &second_lock_fd, NULL), SW_ENOTFOUND);
}

static void removal_does_not_enter_a_tmpfs(void **state)
{
	sw_autofree char *mount_point = sw_asprintf("%s/m", test_dir),
			 *file = sw_asprintf("%s/m/data", test_dir);

	(void)state;
	if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0)
		skip();
	assert_int_equal(mkdir(mount_point, 0700) ?: mount("tmpfs", mount_point, "tmpfs", 0, NULL),
			 0);
	assert_int_equal(sw_write_file_nosync(file, "", 0, 0600, NULL), 0);
	assert_int_not_equal(sw_remove_tree(test_dir, NULL), 0);
	assert_true(sw_path_exists(file));
	assert_int_equal(umount(mount_point), 0);
}

static struct stat stat_of(const char *path)
{
	struct stat st;

	assert_int_equal(lstat(path, &st), 0);
	return st;
}

static void expect_content(const char *path, const char *expected)
{
	sw_autofree char *text = NULL;

	assert_int_equal(sw_read_file(path, 100, &text, NULL, NULL), 0);
	assert_string_equal(text, expected);
}

static int writes_left = -1; /* the disk is full when this reaches 0; -1 for no limit */

/*
 * Simulates interrupted and short writes. While writes_left is positive, calls alternate between
 * failing with EINTR and writing one byte.
 */
ssize_t write(int fd, const void *p, size_t n)
{
	if (writes_left < 0)
		return syscall(SYS_write, fd, p, n);
	errno = writes_left == 0 ? ENOSPC : EINTR;
	return writes_left-- % 2 == 0 ? -1 : syscall(SYS_write, fd, p, 1);
}

static void short_writes_are_resumed_and_the_old_file_survives_a_full_disk(void **state)
{
	(void)state;
	writes_left = 8;
	assert_int_equal(sw_write_file("a", "old", 3, 0600, NULL), 0);
	assert_int_equal(sw_write_file("a", "new", 3, 0600, NULL), SW_EFULL);
	expect_content("a", "old");
	assert_false(sw_path_exists("a.tmp"));
}

static void a_write_fails_if_its_sync_fails(void **state)
{
	(void)state;
	assert_int_equal(sw_mkdir_p("d", 0700, NULL), 0);
	*sync_log = 0;
	sync_failure_trigger = "f";
	assert_int_equal(sw_write_file("a", "", 0, 0600, NULL), SW_EIO);
	assert_false(sw_path_exists("a"));
	sync_failure_trigger = "ffd";
	assert_int_equal(sw_write_file("a", "", 0, 0600, NULL), SW_EIO);
	assert_int_equal(last_synced_inode, stat_of(".").st_ino);
	sync_failure_trigger = "ffdd";
	assert_int_equal(sw_rename("a", "d/a", NULL), SW_EIO);
	assert_int_equal(last_synced_inode, stat_of("d").st_ino);
	sync_failure_trigger = "";
	assert_int_equal(sw_write_file_nosync("a", "", 0, 0600, NULL), 0);
	assert_string_equal(sync_log, "ffdd");
}

static void a_socket_needs_an_existing_directory_and_gets_the_requested_mode(void **state)
{
	sw_autoclose int fd = -1;

	(void)state;
	assert_int_equal(sw_listen_unix("none/socket", 0600, &fd, NULL), SW_ENOTFOUND);
	assert_int_equal(sw_listen_unix("socket", 0620, &fd, NULL), 0);
	assert_int_equal(stat_of("socket").st_mode, S_IFSOCK | 0620);
	assert_int_equal(sw_socket_port(fd), 0);
}

static void modes_are_set_and_unusable_paths_are_reported(void **state)
{
	char *text;

	(void)state;
	umask(022);
	assert_int_equal(sw_mkdir_p("a/b", 0700, NULL), 0);
	assert_int_equal(sw_write_file("f", "", 0, 0666, NULL), 0);
	assert_int_equal(stat_of("a").st_mode, S_IFDIR | 0755);
	assert_int_equal(stat_of("a/b").st_mode, S_IFDIR | 0700);
	assert_int_equal(stat_of("f").st_mode, S_IFREG | 0666);
	assert_int_equal(sw_mkdir_p("f/b", 0700, NULL), SW_EIO);
	assert_int_equal(sw_mkdir_p("", 0700, NULL), SW_ENOTFOUND);
	assert_int_equal(sw_write_file("a", "", 0, 0600, NULL), SW_EIO);
	assert_int_equal(sw_read_file("a", 10, &text, NULL, NULL), SW_EIO);
	assert_int_equal(sw_rename("none", "g", NULL), SW_ENOTFOUND);
}

static void only_regular_files_inside_the_root_are_read(void **state)
{
	static const struct {
		const char *path;
		enum sw_follow_links follow_links;
		size_t max_size;
		int expected_errno;
	} rows[] = {
		{"d/f", SW_FOLLOW_NO_SYMLINKS, 4, 0},
		{"../../d/f", SW_FOLLOW_NO_SYMLINKS, 4, 0},
		{"d/f", SW_FOLLOW_ALL_SYMLINKS, 3, EIO},
		{"to-file", SW_FOLLOW_ALL_SYMLINKS, 4, 0},
		{"to-file", SW_FOLLOW_PARENT_SYMLINKS, 4, ENXIO},
		{"to-file", SW_FOLLOW_NO_SYMLINKS, 4, ELOOP},
		{"to-directory/f", SW_FOLLOW_PARENT_SYMLINKS, 4, 0},
		{"to-directory/f", SW_FOLLOW_NO_SYMLINKS, 4, ELOOP},
		{"d", SW_FOLLOW_ALL_SYMLINKS, 4, ENXIO},
		{"fifo", SW_FOLLOW_ALL_SYMLINKS, 4, ENXIO},
		{"/etc/passwd", SW_FOLLOW_ALL_SYMLINKS, 4, ENOENT},
	};
	sw_autoclose int root_fd = open(".", O_RDONLY | O_DIRECTORY);

	(void)state;
	assert_int_equal(mkdir("d", 0700) ?: mkfifo("fifo", 0600), 0);
	assert_int_equal(sw_write_file_nosync("d/f", "text", 4, 0600, NULL), 0);
	assert_int_equal(symlink("/d/f", "to-file") ?: symlink("d", "to-directory"), 0);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *text = NULL;

		errno = 0;
		text = sw_read_regular_file(root_fd, rows[i].path, rows[i].follow_links,
					    rows[i].max_size);
		assert_int_equal(text == NULL ? errno : 0, rows[i].expected_errno);
		assert_string_equal(text ?: "", rows[i].expected_errno == 0 ? "text" : "");
	}
}

static bool fchmod_fails;

int fchmod(int fd, mode_t mode)
{
	if (!fchmod_fails)
		return (int)syscall(SYS_fchmod, fd, mode);
	errno = EPERM;
	return -1;
}

static void a_file_whose_mode_cannot_be_set_is_not_written(void **state)
{
	int rc;

	(void)state;
	fchmod_fails = true;
	rc = sw_write_file_nosync("a", "", 0, 0600, NULL);
	fchmod_fails = false;
	assert_int_equal(rc, SW_EDENIED);
	assert_false(sw_path_exists("a") || sw_path_exists("a.tmp"));
}

static void removal_does_not_follow_links(void **state)
{
	(void)state;
	assert_int_equal(mkdir("data", 0700) ?: mkdir("tree", 0700), 0);
	assert_int_equal(sw_write_file("data/f", "kept", 4, 0600, NULL), 0);
	assert_int_equal(symlink("data", "link") ?: symlink("../data", "tree/.link"), 0);
	assert_int_equal(sw_remove_tree("link", NULL) ?: sw_remove_tree("tree", NULL), 0);
	assert_false(sw_path_exists("link") || sw_path_exists("tree"));
	expect_content("data/f", "kept");
}

/*
 * Describes a failure to inject: the nth attempt to unlink "tree/victim" fails with errno set to
 * `error`. If that error is ENOENT, the directory really disappears, as if another process had
 * removed it.
 */
static struct unlink_fault {
	int nth_call; /* counts from 1 */
	int error;
} unlink_fault;

/*
 * Injects the failure that unlink_fault describes. This function also simulates a race: after a
 * failed attempt to remove "tree/raced", it mounts "data" on that directory.
 */
int unlinkat(int dir_fd, const char *name, int flags)
{
	int rc;

	if (strcmp(name, "victim") == 0 && --unlink_fault.nth_call == 0) {
		if (unlink_fault.error == ENOENT)
			assert_int_equal(sw_remove_tree("tree/victim", NULL), 0);
		errno = unlink_fault.error;
		return -1;
	}
	rc = (int)syscall(SYS_unlinkat, dir_fd, name, flags);
	if (rc != 0 && errno == ENOTEMPTY && strcmp(name, "raced") == 0)
		assert_int_equal(mount("data", "tree/raced", NULL, MS_BIND, NULL), 0);
	return rc;
}

static void removal_does_not_enter_a_mount_that_appears_concurrently(void **state)
{
	struct sw_error err;

	(void)state;
	if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0)
		skip();
	assert_int_equal(sw_mkdir_p("tree/raced/d", 0700, NULL) ?: sw_mkdir_p("data/d", 0700, NULL),
			 0);
	assert_int_not_equal(sw_remove_tree("tree", &err), 0);
	assert_int_equal(umount("tree/raced") ?: rmdir("tree/raced/d"), 0);
	assert_true(sw_path_exists("data/d"));
	assert_int_equal(err.sys_errno, EBUSY);
}

static void removal_reports_errors_but_tolerates_vanished_entries(void **state)
{
	struct sw_error err;

	(void)state;
	/*
	 * Removing a non-empty directory takes three unlinkat calls. The first fails because it
	 * treats the directory as a file. The second fails because the directory is not empty yet.
	 * The third succeeds. Inject an error into each call in turn.
	 */
	for (int call = 1; call <= 3; call++) {
		assert_int_equal(sw_mkdir_p("tree/victim/d", 0700, NULL), 0);
		unlink_fault = (struct unlink_fault){call, EPERM};
		assert_int_equal(sw_remove_tree("tree", NULL), SW_EDENIED);
		assert_int_equal(sw_mkdir_p("tree/victim/d", 0700, NULL), 0);
		unlink_fault = (struct unlink_fault){call, ENOENT};
		assert_int_equal(sw_remove_tree("tree", NULL), 0);
		assert_false(sw_path_exists("tree"));
	}
	assert_int_equal(sw_mkdir_p("tree/victim/d", 0700, NULL), 0);
	unlink_fault = (struct unlink_fault){3, ENOTEMPTY}; /* a file was added concurrently */
	assert_int_equal(sw_remove_tree("tree", &err), SW_EIO);
	assert_int_equal(err.sys_errno, ENOTEMPTY);
}

static void removal_fails_when_it_runs_out_of_file_descriptors(void **state)
{
	struct rlimit original;

	(void)state;
	assert_int_equal(sw_mkdir_p("tree/a/b", 0700, NULL), 0);
	getrlimit(RLIMIT_NOFILE, &original);
	for (int n_spare_fds = 0; n_spare_fds < 3; n_spare_fds++) {
		int lowest_free_fd = open(".", O_PATH), rc;

		close(lowest_free_fd);
		setrlimit(RLIMIT_NOFILE, &(struct rlimit){(rlim_t)(lowest_free_fd + n_spare_fds),
							  original.rlim_max});
		rc = sw_remove_tree("tree", NULL);
		setrlimit(RLIMIT_NOFILE, &original);
		assert_int_equal(rc, SW_EFULL);
	}
}

/*
 * sw_remove_tree moves deeply nested directories to the top of the tree, under names such as
 * ".deep-0". An interrupted removal can leave such a directory behind.
 */
static void an_interrupted_removal_can_be_repeated(void **state)
{
	(void)state;
	assert_int_equal(sw_mkdir_p("tree/.deep-0", 0700, NULL), 0);
	make_deep_tree("tree/.deep-0", 40);
	assert_int_equal(sw_remove_tree("tree", NULL), 0);
	assert_false(sw_path_exists("tree"));
}

static void a_socket_does_not_replace_a_file(void **state)
{
	sw_autofree char *overlong_path = sw_asprintf("%0108d", 0);
	int fd;

	(void)state;
	assert_int_equal(sw_write_file("f", "kept", 4, 0600, NULL), 0);
	assert_int_equal(sw_listen_unix("f", 0600, &fd, NULL), SW_EEXIST);
	expect_content("f", "kept");
	assert_int_equal(sw_listen_unix(overlong_path, 0600, &fd, NULL), SW_EINVAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_tree_of_any_depth_is_removed, setup, teardown),
		cmocka_unit_test_setup_teardown(removal_does_not_enter_mounts, setup, teardown),
		cmocka_unit_test_setup_teardown(leftovers_of_an_interrupted_write_are_harmless,
						setup, teardown),
		cmocka_unit_test_setup_teardown(files_can_be_written_renamed_read_and_locked, setup,
						teardown),
		cmocka_unit_test_setup_teardown(removal_does_not_enter_a_tmpfs, setup, teardown),
		cmocka_unit_test_setup_teardown(
			short_writes_are_resumed_and_the_old_file_survives_a_full_disk, setup,
			teardown),
		cmocka_unit_test_setup_teardown(a_write_fails_if_its_sync_fails, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_socket_needs_an_existing_directory_and_gets_the_requested_mode, setup,
			teardown),
		cmocka_unit_test_setup_teardown(modes_are_set_and_unusable_paths_are_reported,
						setup, teardown),
		cmocka_unit_test_setup_teardown(only_regular_files_inside_the_root_are_read, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_file_whose_mode_cannot_be_set_is_not_written,
						setup, teardown),
		cmocka_unit_test_setup_teardown(removal_does_not_follow_links, setup, teardown),
		cmocka_unit_test_setup_teardown(
			removal_does_not_enter_a_mount_that_appears_concurrently, setup, teardown),
		cmocka_unit_test_setup_teardown(
			removal_reports_errors_but_tolerates_vanished_entries, setup, teardown),
		cmocka_unit_test_setup_teardown(removal_fails_when_it_runs_out_of_file_descriptors,
						setup, teardown),
		cmocka_unit_test_setup_teardown(an_interrupted_removal_can_be_repeated, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_socket_does_not_replace_a_file, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
