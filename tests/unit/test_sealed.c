// links: container
/*
 * The in-memory copy of the OCI runtime, tested with programs that print the file they were started
 * from.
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

struct world {
	char dir[40], program[60];
	struct rt_sealed *sealed;
};

/* Replaces the file with a new one, as package managers do. */
static void install(const struct world *w, const char *from)
{
	sw_autofree char *command =
		sw_asprintf("cp %s %s/new && mv %s/new %s", from, w->dir, w->dir, w->program);

	assert_int_equal(system(command), 0);
}

static int setup(void **state)
{
	struct world *w = sw_new(struct world);

	strcpy(w->dir, "/tmp/test_sealed.XXXXXX");
	assert_non_null(mkdtemp(w->dir));
	snprintf(w->program, sizeof w->program, "%s/program", w->dir);
	install(w, "/bin/readlink");
	*state = w;
	return 0;
}

static int teardown(void **state)
{
	struct world *w = *state;
	sw_autofree char *command = sw_asprintf("rm -r %s", w->dir);

	rt_sealed_free(w->sealed);
	assert_int_equal(system(command), 0);
	free(w);
	return 0;
}

static void expect_output(const struct world *w, const char *expected)
{
	char *argv[] = {(char *)rt_sealed_path(w->sealed), (char *)"/proc/self/exe", NULL};
	char out[200];
	struct sw_error err;
	int code;

	assert_int_equal(rt_run_program(argv, 10000, out, sizeof out, &code, &err), 0);
	assert_int_equal(code, 0);
	assert_string_equal(out, expected);
}

static void a_program_runs_from_its_sealed_copy(void **state)
{
	struct world *w = *state;
	char run_dir[60];

	assert_int_equal(mkdir(strcat(strcpy(run_dir, w->dir), "/run"), 0700), 0);
	w->sealed = rt_sealed_new(w->program, run_dir);
	assert_non_null(w->sealed);
	expect_output(w, "/memfd:program (deleted)\n");

	int fd = open(rt_sealed_path(w->sealed), O_RDONLY | O_CLOEXEC);

	assert_int_equal(fcntl(fd, F_GET_SEALS),
			 F_SEAL_SEAL | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_WRITE);
	close(fd);
}

static void an_upgraded_program_is_copied_again(void **state)
{
	struct world *w = *state;
	sw_autofree char *old = sw_asprintf("%s/old", w->dir);
	char run_dir[60];

	assert_int_equal(mkdir(strcat(strcpy(run_dir, w->dir), "/run"), 0700), 0);
	w->sealed = rt_sealed_new(w->program, run_dir);
	assert_non_null(w->sealed);
	assert_int_equal(linkat(AT_FDCWD, w->program, AT_FDCWD, old, 0), 0);
	install(w, "/bin/echo");
	expect_output(w, "/memfd:program (deleted)\n");
	rt_sealed_refresh(w->sealed);
	expect_output(w, "/proc/self/exe\n");
	/* The upgrade is undone. */
	assert_int_equal(rename(old, w->program), 0);
	rt_sealed_refresh(w->sealed);
	expect_output(w, "/memfd:program (deleted)\n");
}

/* Runs `change` in the program's folder. Returns whether the program is then copied again. */
static bool is_renewed_after(const struct world *w, const char *change)
{
	sw_autofree char *command = sw_asprintf("cd %s && %s", w->dir, change);
	sw_autoclose int old = open(rt_sealed_path(w->sealed), O_RDONLY | O_CLOEXEC);
	struct stat before, after;

	assert_int_equal(system(command), 0);
	rt_sealed_refresh(w->sealed);
	assert_int_equal(fstat(old, &before), 0);
	assert_int_equal(stat(rt_sealed_path(w->sealed), &after), 0);
	assert_int_equal(after.st_mode & 07777, 0755);
	return before.st_ino != after.st_ino;
}

static void only_a_changed_and_readable_program_is_copied_again(void **state)
{
	struct world *w = *state;
	sw_autofree char *run_dir = sw_asprintf("%s/run", w->dir),
			 *stale = sw_asprintf("%s/program", run_dir);

	assert_null(rt_sealed_new(w->program, run_dir));
	assert_int_equal(mkdir(run_dir, 0700), 0);
	assert_int_equal(symlink("/left/by/an/earlier/agent", stale), 0);
	w->sealed = rt_sealed_new(w->program, run_dir);
	assert_non_null(w->sealed);
	assert_false(is_renewed_after(w, "true"));
	assert_true(is_renewed_after(w, "touch -d @1 program"));
	assert_true(is_renewed_after(w, "touch -d @2 program"));
	assert_true(is_renewed_after(w, "touch -d @2.5 program"));
	assert_true(is_renewed_after(w, "echo >>program && touch -d @2.5 program"));
	assert_true(is_renewed_after(w, "cp -p program new && mv new program"));
	assert_false(is_renewed_after(w, "rm program"));
	assert_false(is_renewed_after(w, "mkdir program && : >program/file"));
}

static void a_missing_program_is_not_copied(void **state)
{
	struct world *w = *state;

	assert_null(rt_sealed_new("no-such-program", w->dir));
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
