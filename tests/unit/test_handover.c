// links: agent_adopt
/* Moves a directory between two stores, starting from each state that a crash can leave behind. */
#include "agent/adopt/handover.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"

#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/mount.h>

#include <cmocka.h>

static char root[] = "/tmp/handover-XXXXXX";
static char docker[64], ours[64];

static char *run(const char *script)
{
	sw_autofree char *command = sw_asprintf("cd %s && (%s) >out 2>&1", root, script);
	sw_autofree char *path = sw_asprintf("%s/out", root);
	char *output;

	// NOLINTNEXTLINE(cert-env33-c): the scripts are the test's own
	assert_int_equal(system(command), 0);
	assert_int_equal(sw_read_file(path, 4096, &output, NULL, NULL), 0);
	return output;
}

/* `layout` is a list of PATH=CONTENT for the one file in a directory, or of PATH for an empty one. */
static void lay_out(const char *layout)
{
	sw_autofree char *script =
		sw_asprintf("rm -rf d/* o/*; mkdir -p d/v; for x in %s; do mkdir -p ${x%%=*}; case "
			    "$x in *=*) echo ${x#*=} >${x%%=*}/f;; esac; done",
			    layout);

	free(run(script));
}

static void assert_files(const char *expected)
{
	sw_autofree char *found = run("grep -r . d o | sort | xargs echo -n");

	assert_string_equal(found, expected);
}

static void every_crash_leaves_one_copy_in_either_direction(void **state)
{
	static const char *const layouts[] = {
		"d/v/_data=all",
		"d/v/_data.leaving=all",
		"d/v/_data.leaving=all o/v/_data.arriving=half",
		"d/v/_data.copied=all o/v/_data.arriving=all",
		"d/v/_data.copied=half o/v/_data=all",
		"o/v/_data=all",
		"d/v/_data o/v/_data=all", /* Docker has made the directory again */
		"d/v/_data d/v/_data.leaving=all",
		"o/v/_data.leaving=all d/v/_data.arriving=half",
		"o/v/_data.copied=all d/v/_data.arriving=all",
	};
	struct sw_error err;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(layouts); i++) {
		lay_out(layouts[i]);
		assert_int_equal(handover_move(docker, ours, &err), 0);
		assert_files("o/v/_data/f:all");
		assert_false(sw_path_exists(docker));
		lay_out(layouts[i]);
		assert_int_equal(handover_move(ours, docker, &err), 0);
		assert_files("d/v/_data/f:all");
		assert_false(sw_path_exists(ours));
	}
}

static void other_data_is_never_replaced(void **state)
{
	struct sw_error err;

	(void)state;
	lay_out("d/v/_data=old o/v/_data=new");
	assert_int_equal(handover_move(docker, ours, &err), SW_EEXIST);
	assert_non_null(strstr(err.msg, "hold data"));
	assert_files("d/v/_data/f:old o/v/_data/f:new");
	/* A deploy has started empty while the move was interrupted. */
	lay_out("d/v/_data.copied=old o/v/_data.arriving=old o/v/_data=new");
	assert_int_equal(handover_move(docker, ours, &err), SW_EEXIST);
	assert_files("d/v/_data.copied/f:old o/v/_data.arriving/f:old o/v/_data/f:new");
	/* A copy that can't be looked at is not taken to be in place already. */
	lay_out("d/v/_data.copied=old o/v/_data=new");
	free(run("ln -s _data.arriving o/v/_data.arriving"));
	assert_int_equal(handover_move(docker, ours, &err), SW_EEXIST);
	assert_files("d/v/_data.copied/f:old o/v/_data/f:new");
}

static void mounts_are_heeded(void **state)
{
	sw_autofree char *view = sw_asprintf("%s/view", root), *store = sw_asprintf("%s/o", root);
	struct sw_error err;

	if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0)
		skip();
	lay_out("d/v/_data=all view o");
	assert_int_equal(mount(docker, view, NULL, MS_BIND, NULL), 0);
	assert_int_equal(handover_move(docker, ours, &err), SW_EPRECOND);
	assert_non_null(strstr(err.msg, "mounted: stop it first"));
	assert_files("d/v/_data/f:all");
	assert_int_equal(umount(view), 0);
	/* On a file system of its own, every move is a copy. */
	assert_int_equal(mount("none", store, "tmpfs", 0, "size=64k"), 0);
	assert_true(handover_must_copy(docker, store));
	every_crash_leaves_one_copy_in_either_direction(state);
	lay_out("d/v/_data=all");
	free(run("head -c 1000000 /dev/zero | tr '\\0' '\\n' >d/v/_data/large"));
	assert_int_equal(handover_move(docker, ours, &err), SW_EIO);
	assert_files("d/v/_data/f:all");
	assert_int_equal(umount(store), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_crash_leaves_one_copy_in_either_direction),
		cmocka_unit_test(other_data_is_never_replaced),
		cmocka_unit_test(mounts_are_heeded),
	};
	struct sw_error err;
	int n_failed;

	if (mkdtemp(root) == NULL)
		return 1;
	snprintf(docker, sizeof docker, "%s/d/v/_data", root);
	snprintf(ours, sizeof ours, "%s/o/v/_data", root);
	free(run("mkdir o"));
	n_failed = cmocka_run_group_tests(tests, NULL, NULL);
	return sw_remove_tree(root, &err) != 0 || n_failed != 0;
}
