// links: container
/*
 * The OCI runtime is started from a copy in a sealed memfd, which can't be modified. These tests
 * use readlink in place of a real runtime. Given the argument /proc/self/exe, readlink prints the
 * path of its own executable.
 */
#include "base/mem.h"
#include "base/str.h"
#include "runtime/container/driver.h"
#include "runtime/container/sealed.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

struct fixture {
	char dir[40], program_path[60];
	struct rt_sealed_copy *sealed;
};

/* Atomically replaces the program with a copy of `source_path`, as a package manager would. */
static void install_program(const struct fixture *f, const char *source_path)
{
	sw_autofree char *command = sw_asprintf("cp %s %s/new && mv %s/new %s", source_path, f->dir,
						f->dir, f->program_path);

	assert_int_equal(system(command), 0);
}

static int setup(void **state)
{
	struct fixture *f = sw_new(struct fixture);

	strcpy(f->dir, "/tmp/test_sealed.XXXXXX");
	assert_non_null(mkdtemp(f->dir));
	snprintf(f->program_path, sizeof f->program_path, "%s/program", f->dir);
	install_program(f, "/bin/readlink");
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *command = sw_asprintf("rm -r %s", f->dir);

	rt_sealed_copy_free(f->sealed);
	assert_int_equal(system(command), 0);
	free(f);
	return 0;
}

/* Runs the sealed copy with the argument /proc/self/exe, and checks what it prints. */
static void expect_output(const struct fixture *f, const char *expected)
{
	char *argv[] = {(char *)rt_sealed_copy_path(f->sealed), (char *)"/proc/self/exe", NULL};
	char out[200];
	struct sw_error err;
	int exit_code;

	assert_int_equal(rt_run_program(argv, 10000, out, sizeof out, &exit_code, &err), 0);
	assert_int_equal(exit_code, 0);
	assert_string_equal(out, expected);
}

static void a_program_runs_from_its_sealed_copy(void **state)
{
	struct fixture *f = *state;
	char run_dir[60];

	assert_int_equal(mkdir(strcat(strcpy(run_dir, f->dir), "/run"), 0700), 0);
	f->sealed = rt_sealed_copy_new(f->program_path, run_dir);
	assert_non_null(f->sealed);
	expect_output(f, "/memfd:program (deleted)\n");

	int fd = open(rt_sealed_copy_path(f->sealed), O_RDONLY | O_CLOEXEC);

	assert_int_equal(fcntl(fd, F_GET_SEALS),
			 F_SEAL_SEAL | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_WRITE);
	close(fd);
}

static void an_upgraded_program_is_copied_again(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *backup_path = sw_asprintf("%s/old", f->dir);
	char run_dir[60];

	assert_int_equal(mkdir(strcat(strcpy(run_dir, f->dir), "/run"), 0700), 0);
	f->sealed = rt_sealed_copy_new(f->program_path, run_dir);
	assert_non_null(f->sealed);
	assert_int_equal(linkat(AT_FDCWD, f->program_path, AT_FDCWD, backup_path, 0), 0);
	install_program(f, "/bin/echo");
	/* The old copy runs until the refresh. After that, echo runs and prints its argument. */
	expect_output(f, "/memfd:program (deleted)\n");
	rt_sealed_copy_refresh(f->sealed);
	expect_output(f, "/proc/self/exe\n");
	/* Undo the upgrade. */
	assert_int_equal(rename(backup_path, f->program_path), 0);
	rt_sealed_copy_refresh(f->sealed);
	expect_output(f, "/memfd:program (deleted)\n");
}

/*
 * Runs `change_command` in the program's directory. Returns whether a refresh then copies the
 * program again.
 */
static bool is_copied_again_after(const struct fixture *f, const char *change_command)
{
	sw_autofree char *command = sw_asprintf("cd %s && %s", f->dir, change_command);
	sw_autoclose int old_fd = open(rt_sealed_copy_path(f->sealed), O_RDONLY | O_CLOEXEC);
	struct stat before, after;

	assert_int_equal(system(command), 0);
	rt_sealed_copy_refresh(f->sealed);
	assert_int_equal(fstat(old_fd, &before), 0);
	assert_int_equal(stat(rt_sealed_copy_path(f->sealed), &after), 0);
	assert_int_equal(after.st_mode & 07777, 0755);
	return before.st_ino != after.st_ino;
}

static void only_a_changed_and_readable_program_is_copied_again(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *run_dir = sw_asprintf("%s/run", f->dir),
			 *stale_link = sw_asprintf("%s/program", run_dir);

	/* No copy can be made while the run directory is missing. */
	assert_null(rt_sealed_copy_new(f->program_path, run_dir));
	assert_int_equal(mkdir(run_dir, 0700), 0);
	assert_int_equal(symlink("/left/by/an/earlier/agent", stale_link), 0);
	f->sealed = rt_sealed_copy_new(f->program_path, run_dir);
	assert_non_null(f->sealed);
	assert_false(is_copied_again_after(f, "true"));
	assert_true(is_copied_again_after(f, "touch -d @1 program"));
	assert_true(is_copied_again_after(f, "touch -d @2 program"));
	assert_true(is_copied_again_after(f, "touch -d @2.5 program"));
	assert_true(is_copied_again_after(f, "echo >>program && touch -d @2.5 program"));
	assert_true(is_copied_again_after(f, "cp -p program new && mv new program"));
	assert_false(is_copied_again_after(f, "rm program"));
	assert_false(is_copied_again_after(f, "mkdir program && : >program/file"));
}

static void a_missing_program_is_not_copied(void **state)
{
	struct fixture *f = *state;

	assert_null(rt_sealed_copy_new("no-such-program", f->dir));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_program_runs_from_its_sealed_copy, setup,
						teardown),
		cmocka_unit_test_setup_teardown(an_upgraded_program_is_copied_again, setup,
						teardown),
		cmocka_unit_test_setup_teardown(only_a_changed_and_readable_program_is_copied_again,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_missing_program_is_not_copied, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
