// links: base
// runs: swarm-tar
/*
 * Checks that copying to and from containers follows the rules of `docker cp` for each kind of
 * source and destination. A copy runs the swarm-tar program twice: once for the source and once for
 * the destination. swarm-tar treats the directory that is open on file descriptor 3 as its root.
 * These tests use the directory "a" for the source and "b" for the destination. The program's
 * arguments are a command and a path:
 *
 *     out PATH        writes PATH to stdout as a tar stream
 *     follow PATH     does the same, but follows PATH if it is a symlink
 *     in PATH         reads the output of "out" or "follow" from stdin, and unpacks it to PATH
 *     extract PATH    unpacks any tar archive into the directory PATH
 *     stat PATH       prints the mode, size, mtime and link target of PATH
 */
#include "base/fs.h"
#include "base/mem.h"
#include "base/process.h"

#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <unistd.h>

#include <cmocka.h>

static void files_are_copied_to_the_same_place_as_with_docker_cp(void **state)
{
	static const struct {
		const char *source_args, *dest_args; /* swarm-tar's arguments at each end */
		const char *check_command; /* verifies the result; NULL if the copy must fail */
	} rows[] = {
		{"out /d/f", "in /new", "cmp a/d/f b/new"},
		{"out /d/f", "in /dir", "cmp a/d/f b/dir/f"},
		{"out /d/f", "in /file", "cmp a/d/f b/file"},
		{"out /d/f", "in /new/", NULL},
		{"out /d/f", "in /missing/new", NULL},
		{"out /d/.", "in /file", NULL},
		{"out /d/.", "in /missing/new", NULL},
		{"out .", "in /new", "diff -r a/d b/new/d"},
		{"out /.", "in /new", "diff -r a/d b/new/d"},
		{"out /d", "in /file", NULL},
		{"out /d", "in /new", "diff -r a/d b/new && test -x b/new/f"},
		{"out /d/", "in /dir", "diff -r a/d b/dir/d"},
		{"out /d/.", "in /dir", "diff -r a/d b/dir"},
		{"out /d/.", "in /new", "diff -r a/d b/new"},
		{"out /link", "in /new", "test -L b/new"},
		{"follow /link", "in /new", "test ! -L b/new && cmp a/d/f b/new"},
		{"out /d", "extract /dir", "diff -r a/d b/dir/d"},
	};
	sw_autofree char *program = sw_path_beside_executable("swarm-tar");
	char dir[] = "/tmp/test_copy_paths.XXXXXX";

	(void)state;
	if (geteuid() != 0)
		skip();
	assert_int_equal(chdir(mkdtemp(dir)), 0);
	assert_int_equal(system("mkdir -p a/d && echo x >a/d/f && chmod +x a/d/f && ln -s /d/f "
				"a/link && : >a/d/..empty && "
				"truncate -s 100k a/d/sparse && echo x >>a/d/sparse"),
			 0);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *script = sw_asprintf(
			"rm -rf b && mkdir -p b/dir && : >b/file && '%s' %s 3<a >tar "
			"&& %s '%s' %s 3<b <tar && %s",
			program, rows[i].source_args, rows[i].check_command != NULL ? "" : "!",
			program, rows[i].dest_args, rows[i].check_command ?: "true");

		if (system(script) != 0)
			fail_msg("wrong result for \"%s\" followed by \"%s\"", rows[i].source_args,
				 rows[i].dest_args);
	}
	assert_int_equal(chdir("/") ?: sw_remove_tree(dir, NULL), 0);
}

/*
 * Each row is a shell command that must succeed. Later rows depend on earlier ones. The shell
 * function `from` runs swarm-tar with "a" as its root, and `to` runs it with "b" as its root.
 */
static void metadata_is_preserved_and_failures_are_reported(void **state)
{
	static const char *const rows[] = {
		("echo x >a/f && chown 5:6 a/f && chmod 4600 a/f && touch -d @9 a/f && from out /f "
		 "| to in /f && test $(stat -c %u:%g:%a:%Y b/f) = 5:6:4600:9"),
		"test \"$(from stat /f)\" = '35200 2 9 '",
		"ln -s f a/l && from stat /l | grep -q ' /f$'",
		"out=$(from stat /f/missing) && test -z \"$out\"",
		"ln -s loop a/loop && ! from stat /loop/f",
		"ln -s missing a/dangling && from out /dangling | tar t | grep -qx dangling",
		"from follow /dangling 2>&1 | grep -q '/dangling: No such file or directory$'",
		"from out /missing 2>&1 | grep -q '/missing: No such file or directory$'",
		"from out /f 2>&1 >/dev/full | grep -q ': Write error$'",
		"from out /f | to in /new/ 2>&1 | grep -q '/new/: no such directory$'",
		"from out /f | to in /missing/. 2>&1 | grep -q 'not a valid file name$'",
		"from out /f | to in /missing/.. 2>&1 | grep -q 'not a valid file name$'",
		"from out /f | to in /f/new 2>&1 | grep -q '/f: Not a directory$'",
		"from out /. | to in /missing/new 2>&1 | grep -q 'new: No such file or directory$'",
		"from out /. | to in /f 2>&1 | grep -q '/f: Not a directory$'",
		"test $(from out /f | wc -c) = 2048",
		"test \"$(from out / | tar t | grep -x -e ./ -e ./f | xargs)\" = './ ./f'",
		"seq 999 | to in /new 2>&1 | grep -q 'read the archive: Unrecognized archive "
		"format$'",
		"tar cP -C a --transform=s,f,d/.., f | to in /new 2>&1 | grep -q 'outside the "
		"destination "
		"directory$'",
		"tar cP -C a --transform=s,f,x./x., f | to extract / && test -f b/x./x.",
		"tar cP -C a --no-recursion --transform=s,.*,/, . | to extract /",
		"! { tar c -C a f | head -c 1024; seq 999; } | to in /damaged",
		("mkdir a/h && seq 9 >a/h/1 && ln a/h/1 a/h/2 && from out /h | to in /h && "
		 "test b/h/1 -ef b/h/2 && cmp a/h/1 b/h/2"),
		("truncate -s 200k a/holes && echo x >>a/holes && truncate -s 400k a/holes && "
		 "from out /holes | to in /holes && cmp a/holes b/holes"),
		"! from out /missing",
		"! from out /f >/dev/full",
		"! from out /f | head -c 513 | to in /cut",
		": >a/ü && from out / | to in /all && test -f b/all/ü -a -L b/all/l",
		("ln -s /all b/link && tar czP -C a --transform=s,^,/link/new/, f | to extract / "
		 "&& test $(stat -c %a b/all/new):$(stat -c %u b/all/new/f) = 755:5"),
		"! tar c -C a f | to extract /missing",
		("mkdir -p a/d/pts && mount -t devpts none a/d/pts && test $(from out /d | tar t | "
		 "tail -1) = d/pts/"),
	};
	sw_autofree char *program = sw_path_beside_executable("swarm-tar");
	char dir[] = "/tmp/test_copy_paths.XXXXXX";

	(void)state;
	if (unshare(CLONE_NEWNS) != 0)
		skip();
	assert_int_equal(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL), 0);
	assert_int_equal(chdir(mkdtemp(dir)) ?: system("mkdir a b"), 0);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *script =
			sw_asprintf("from() { '%s' $* 3<a; }; to() { '%s' $* 3<b; }; %s", program,
				    program, rows[i]);

		if (system(script) != 0)
			fail_msg("command failed: %s", rows[i]);
	}
	assert_int_equal(umount2("a/d/pts", MNT_DETACH), 0);
	assert_int_equal(chdir("/") ?: sw_remove_tree(dir, NULL), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(files_are_copied_to_the_same_place_as_with_docker_cp),
		cmocka_unit_test(metadata_is_preserved_and_failures_are_reported),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
