// links: mirror
// runs: swarm-mirror swarm-tar
/*
 * Tests scans and deltas through the confined swarm-mirror. The property test changes a tree at random,
 * sends each round, kills some applications half-way, and compares the trees with tar. Needs root.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "base/process.h"
#include "base/rand.h"
#include "base/str.h"
#include "runtime/mirror/delta.h"
#include "runtime/mirror/file_times.h"
#include "runtime/mirror/run.h"
#include "tests/lib/sanitizer.h"

#include <fcntl.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/ptrace.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <sys/xattr.h>

#include <cmocka.h>

static char work_dir[] = "/var/tmp/test_mirror.XXXXXX";
static int index_fd = -1, delta_fd = -1;
static struct mirror_summary summary;
static struct sw_error err;

static int shell(const char *command)
{
	return system(command); // NOLINT(cert-env33-c): the commands are the test's own
}

static int run(enum mirror_command command, const char *dir, struct mirror_scan scan)
{
	sw_auto(mirror_run) struct mirror_run r = MIRROR_RUN_INIT;
	sw_autoclose int root_fd = open(dir, O_RDONLY | O_DIRECTORY);

	scan.root_fd = root_fd;
	lseek(command == MIRROR_SCAN || command == MIRROR_FINISH ? scan.old_index_fd
								 : scan.delta_fd,
	      0, SEEK_SET);
	return mirror_run_start(&r, command, &scan, &err) ?: mirror_run_wait(&r, &summary, &err);
}

static void forget_index(void)
{
	sw_close_fd(&index_fd);
	index_fd = memfd_create("index", 0);
	assert_int_equal(
		mirror_write_empty_index(index_fd, (uint8_t[MIRROR_KEY_BYTES]){7, 1, 9, 4}, &err),
		0);
}

static void scan_with(enum mirror_command command, const char *dir, unsigned flags, int clones_fd)
{
	int next_fd = memfd_create("index", 0);

	sw_close_fd(&delta_fd);
	delta_fd = memfd_create("delta", 0);
	if (run(command, dir,
		(struct mirror_scan){-1, index_fd, next_fd, delta_fd, clones_fd, flags,
				     UINT64_MAX}) != 0)
		fail_msg("%s", err.msg);
	close(index_fd);
	index_fd = next_fd;
}

static void scan(const char *dir, unsigned flags)
{
	scan_with(MIRROR_SCAN, dir, flags, -1);
}

static int apply(enum mirror_command command)
{
	struct mirror_summary of_scan = summary;
	int rc = summary.delta_bytes == 0
			 ? 0
			 : run(command, "mirror", (struct mirror_scan){.delta_fd = delta_fd});

	summary = of_scan;
	return rc;
}

static void assert_equal_trees(void)
{
	assert_int_equal(shell("for d in source mirror; do (cd $d && tar --sort=name "
			       "--numeric-owner --xattrs --xattrs-include='*' --format=posix "
			       "--pax-option=delete=atime,delete=ctime,exthdr.name=h -cf - . | "
			       "cksum); done | uniq -d | grep -q ."),
			 0);
}

static void update(void)
{
	scan("source", 0);
	if (apply(MIRROR_CHECK) != 0 || apply(MIRROR_APPLY) != 0)
		fail_msg("%s", err.msg);
	assert_equal_trees();
}

static int start_afresh(void **state)
{
	(void)state;
	(void)umount2("source", MNT_DETACH);
	(void)umount2("mirror", MNT_DETACH);
	forget_index();
	return shell("rm -rf source mirror outside && mkdir source mirror");
}

/* ---- the property test ---- */

static char *random_path(struct sw_rand *r)
{
	static const char *const names[] = {"a", "b", "c", "a b\n\xff"};
	char *path = sw_strdup("source");

	for (uint64_t depth = 1 + sw_rand_below(r, 5) / 2; depth > 0; depth--) {
		sw_autofree char *parent = path;

		path = sw_asprintf("%s/%s", parent, names[sw_rand_below(r, SW_COUNT(names))]);
	}
	return path;
}

static void write_at_random(struct sw_rand *r, const char *path)
{
	static char bytes[3 * MIRROR_BLOCK_BYTES];
	sw_autoclose int fd = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_NONBLOCK, 0644);
	off_t offset = (off_t)sw_rand_below(r, 20 * MIRROR_BLOCK_BYTES);
	struct stat st;

	if (fd < 0 || fstat(fd, &st) != 0 || !S_ISREG(st.st_mode))
		return;
	memset(bytes, (int)sw_rand_below(r, 3), sizeof bytes);
	if (sw_rand_below(r, 4) == 0)
		assert_int_equal(ftruncate(fd, offset), 0);
	else
		assert_true(pwrite(fd, bytes, sw_rand_below(r, sizeof bytes), offset) >= 0);
}

/* Most of these calls fail most of the time, which is fine. Links point nowhere. */
static void change_at_random(struct sw_rand *r)
{
	sw_autofree char *path = random_path(r), *other = random_path(r);
	uint64_t kind = sw_rand_below(r, 20);
	struct stat st;

	if (kind < 6)
		write_at_random(r, path);
	else if (kind < 9)
		(void)mkdir(path, 0750);
	else if (kind < 11)
		(void)remove(path);
	else if (kind < 13)
		(void)renameat2(AT_FDCWD, path, AT_FDCWD, other,
				sw_rand_below(r, 2) ? RENAME_EXCHANGE : 0);
	else if (kind < 15)
		(void)!(lstat(path, &st) == 0 && S_ISREG(st.st_mode) && link(path, other));
	else if (kind == 15)
		(void)!symlink("/nowhere/at/all", path);
	else if (kind == 16)
		(void)mknod(path, sw_rand_below(r, 2) ? S_IFIFO | 0600 : S_IFCHR | 0600,
			    makedev(1, 3));
	else if (kind == 17)
		(void)!(lchown(path, (uid_t)sw_rand_below(r, 3), 70)
				?: chmod(path, (mode_t)sw_rand_below(r, 010000)));
	else if (kind == 18)
		(void)lsetxattr(path, "trusted.note", other, strlen(other), 0);
	else
		(void)lremovexattr(path, "trusted.note");
}

/* Applies the delta in a child, which is killed after that many system calls. */
static void apply_and_crash(uint64_t n_calls)
{
	pid_t pid = fork();
	int status;

	if (pid == 0) {
		ptrace(PTRACE_TRACEME, 0, NULL, NULL);
		(void)raise(SIGSTOP);
		lseek(delta_fd, 0, SEEK_SET);
		_exit(mirror_apply(open("mirror", O_RDONLY | O_DIRECTORY), delta_fd, NULL) != 0);
	}
	for (uint64_t stops = 0; waitpid(pid, &status, 0) == pid && WIFSTOPPED(status); stops++)
		if (stops == 2 * n_calls)
			kill(pid, SIGKILL);
		else
			ptrace(PTRACE_SYSCALL, pid, NULL, NULL);
}

static void random_changes_arrive_in_spite_of_crashes(void **state)
{
	const char *text = getenv("SW_SEEDS");
	uint64_t n_seeds = HAS_ADDRESS_SANITIZER ? 1 : 4;

	if (text != NULL)
		assert_true(sw_parse_u64(text, UINT32_MAX, &n_seeds));
	for (uint64_t seed = 1; seed <= n_seeds; seed++) {
		struct sw_rand r;

		assert_int_equal(start_afresh(state), 0);
		assert_int_equal(mount("mirror", "mirror", "tmpfs", 0, NULL),
				 0); /* syncing it costs nothing */
		sw_rand_init(&r, seed);
		for (int round = 0; round < 15; round++) {
			uint64_t digest;

			for (uint64_t n = sw_rand_below(&r, 40); n > 0; n--)
				change_at_random(&r);
			scan("source", sw_rand_below(&r, 2) ? MIRROR_HURRY : 0);
			for (uint64_t n = sw_rand_below(&r, 4); n > 0 && summary.delta_bytes > 0;
			     n--) {
				if (n % 2 == 0)
					assert_int_equal(apply(MIRROR_REMOVE), 0);
				apply_and_crash(sw_rand_below(&r, 150));
			}
			if (apply(MIRROR_APPLY) != 0)
				fail_msg("seed %ju, round %d: %s", (uintmax_t)seed, round, err.msg);
			assert_equal_trees();
			if (sw_rand_below(&r, 4) != 0)
				continue;
			/* The mirror's own index serves as well as the source's. */
			digest = summary.digest;
			forget_index();
			scan("mirror", MIRROR_INDEX_ONLY);
			assert_int_equal(summary.digest, digest);
		}
	}
}

/* ---- what a quick check would miss ---- */

static void wait_until_settled(void)
{
	sleep(3); /* a test of timing: a file settles after two seconds */
	update();
	update();
}

static void changes_that_keep_size_and_mtime_are_found(void **state)
{
	sw_autoclose int fd = -1;
	char *mapped;

	(void)state;
	assert_int_equal(shell("cd source && echo 1 >a && echo 2 >b && echo 3 >c && echo 4 >mapped "
			       "&& touch -d 2001-01-01 a b c"),
			 0);
	fd = open("source/mapped", O_RDWR);
	mapped = mmap(NULL, 2, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	*mapped = '5';
	wait_until_settled();
	assert_int_equal(summary.delta_bytes, 0);
	*mapped = '6'; /* the page was dirty before the scan */
	assert_int_equal(shell("cd source && mv a t && mv b a && mv t b && echo 7 >c && touch -d "
			       "2001-01-01 c"),
			 0);
	update();
	assert_false(summary.is_quiet);
	munmap(mapped, 2);
}

static void only_changed_blocks_are_sent(void **state)
{
	(void)state;
	assert_int_equal(
		shell("head -c 4000000 /dev/urandom >source/f && truncate -s 1T source/sparse"), 0);
	scan("source", 0);
	assert_in_range(summary.delta_bytes, 4000000, 4010000);
	assert_int_equal(
		shell("echo x | dd of=source/f bs=1 seek=2000000 conv=notrunc status=none"), 0);
	scan("source", 0);
	assert_in_range(summary.delta_bytes, MIRROR_BLOCK_BYTES, MIRROR_BLOCK_BYTES + 300);
}

/* Changes up to three blocks of the large file, in one of the ways that a database has. */
static void change_large_file(struct sw_rand *r, int fd, int direct_fd, uint64_t size)
{
	static _Alignas(4096) char bytes[2 * MIRROR_BLOCK_BYTES];
	off_t offset = (off_t)sw_rand_below(r, size - sizeof bytes) / 4096 * 4096;
	char *mapped;

	memset(bytes, (int)sw_rand_below(r, 3), sizeof bytes); /* often zeros, or what is there */
	switch (sw_rand_below(r, 5)) {
	case 0:
		assert_int_equal(pwrite(fd, "x", 1, (off_t)sw_rand_below(r, size)), 1);
		break;
	case 1:
		assert_int_equal(pwrite(direct_fd, bytes, sizeof bytes, offset), sizeof bytes);
		break;
	case 2:
		mapped = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, fd, offset);
		mapped[sw_rand_below(r, 4096)]++;
		munmap(mapped, 4096);
		break;
	case 3:
		assert_int_equal(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset,
					   (off_t)(1 + sw_rand_below(r, 5 << 20))),
				 0);
		break;
	default: /* as memory pressure does */
		assert_int_equal(pwrite(fd, bytes, sizeof bytes, offset), sizeof bytes);
		assert_int_equal(fdatasync(fd), 0);
		assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
	}
}

/* The file is large enough for several surveys. cmp is the judge. */
static void every_kind_of_write_to_a_large_file_is_found(void **state)
{
	struct sw_rand r;
	uint64_t size = (70 << 20) + 123;

	(void)state;
	sw_rand_init(&r, 7);
	assert_int_equal(shell("head -c 9M /dev/urandom >source/db && head -c 9M /dev/urandom | "
			       "dd of=source/db bs=1M seek=60 iflag=fullblock status=none"),
			 0);
	sw_autoclose int fd = open("source/db", O_RDWR);
	sw_autoclose int direct_fd = open("source/db", O_RDWR | O_DIRECT);

	for (int round = 0; round < 12; round++) {
		size += sw_rand_below(&r, 100000) - 50000;
		assert_int_equal(ftruncate(fd, (off_t)size), 0);
		for (int i = 0; i < 40; i++)
			change_large_file(&r, fd, direct_fd >= 0 ? direct_fd : fd, size);
		scan("source", round % 2 == 0 ? MIRROR_HURRY : 0);
		assert_int_equal(apply(MIRROR_APPLY), 0);
		assert_int_equal(shell("cmp source/db mirror/db"), 0);
	}
	uint64_t digest = summary.digest;

	/* The mirror's own index has the format of every release, and must give the same digest. */
	forget_index();
	scan("mirror", MIRROR_INDEX_ONLY);
	assert_int_equal(summary.digest, digest);
	assert_int_equal(pwrite(fd, "y", 1, 5), 1);
	scan("source", 0);
	assert_in_range(summary.delta_bytes, MIRROR_BLOCK_BYTES, MIRROR_BLOCK_BYTES + 300);
}

static void a_trial_tells_whether_times_are_reliable(void **state)
{
	sw_autoclose int disk_fd = open("source", O_RDONLY | O_DIRECTORY);

	(void)state;
	if (file_times_are_known_good(disk_fd))
		assert_true(file_times_pass_trial(disk_fd));
	assert_int_equal(mount("tmpfs", "mirror", "tmpfs", 0, NULL), 0);
	sw_autoclose int memory_fd = open("mirror", O_RDONLY | O_DIRECTORY);

	assert_false(file_times_pass_trial(memory_fd));
}

static void a_clone_holds_the_instant_of_the_scan(void **state)
{
	sw_autoclose int clones_fd = -1;

	if (shell("truncate -s 400M xfs && mkfs.xfs -qf xfs && mount -o loop xfs source && rm "
		  "xfs") != 0)
		skip();
	assert_int_equal(
		shell("mkdir source/d && head -c 3000001 /dev/urandom | tee source/d/f >source/g"),
		0);
	update();
	assert_int_equal(shell("echo then | tee -a source/d/f >>source/g && cp -a source/d/f then"),
			 0);
	clones_fd = open("source", O_TMPFILE | O_RDWR, 0600);
	scan_with(MIRROR_SCAN, "source", MIRROR_HURRY | MIRROR_CLONE, clones_fd);
	assert_int_equal(summary.n_cloned, 2);
	assert_int_equal(apply(MIRROR_APPLY), 0);
	assert_int_equal(shell("echo later >source/d/f"), 0);
	scan_with(MIRROR_FINISH, "source", 0, clones_fd);
	assert_int_equal(apply(MIRROR_APPLY), 0);
	assert_int_equal(shell("cmp then mirror/d/f && cmp then mirror/g"), 0);
	update();
	(void)state;
}

/* ---- looking at a delta before it is applied ---- */

static void a_rename_fits_where_the_data_fits_once(void **state)
{
	(void)state;
	assert_int_equal(shell("mkdir source/z && head -c 3000000 /dev/urandom >source/z/f && "
			       "mount -t tmpfs -o size=4m small mirror"),
			 0);
	update();
	assert_int_equal(shell("mv source/z source/a"), 0);
	scan("source", 0);
	assert_int_equal(run(MIRROR_MEASURE, "mirror", (struct mirror_scan){.delta_fd = delta_fd}),
			 0);
	assert_in_range(summary.grown_bytes, 3000000, 3020000);
	assert_in_range(summary.freed_bytes, 3000000, 3020000);
	assert_int_equal(run(MIRROR_REMOVE, "mirror", (struct mirror_scan){.delta_fd = delta_fd}),
			 0);
	assert_int_equal(run(MIRROR_APPLY, "mirror", (struct mirror_scan){.delta_fd = delta_fd}),
			 0);
	assert_equal_trees();
}

static void overwriting_takes_no_room_but_filling_a_hole_does(void **state)
{
	(void)state;
	assert_int_equal(shell("head -c 1M /dev/urandom >source/f && truncate -s 2M source/f && "
			       "mount -t tmpfs small mirror"),
			 0);
	update();
	assert_int_equal(shell("head -c 1280k /dev/urandom 1<>source/f"), 0);
	scan("source", 0);
	assert_int_equal(run(MIRROR_MEASURE, "mirror", (struct mirror_scan){.delta_fd = delta_fd}),
			 0);
	assert_int_equal(summary.grown_bytes, 256 << 10);
}

static void a_file_that_changes_without_its_mtime_is_set_aside(void **state)
{
	sw_autoclose int aside_fd = memfd_create("aside", 0);

	(void)state;
	assert_int_equal(
		shell("mkdir outside && cd source && mkdir d e && echo good | tee d/bad e/written "
		      ">e/chmod && chown 70 d d/bad && touch -d 2001-01-01 */*"),
		0);
	update();
	assert_int_equal(
		shell("cd source && echo evil | tee d/bad >e/written && chmod 600 e/chmod && "
		      "touch -d 2001-01-01 d/bad"),
		0);
	scan("source", 0);
	assert_int_equal(run(MIRROR_SET_ASIDE, "mirror",
			     (struct mirror_scan){.delta_fd = delta_fd,
						  .aside_fd = aside_fd,
						  .max_bytes = UINT64_MAX}),
			 0);
	assert_int_equal(summary.n_missed, 1);
	assert_string_equal(summary.first_missed, "d/bad");
	assert_int_equal(run(MIRROR_APPLY, "outside", (struct mirror_scan){.delta_fd = aside_fd}),
			 0);
	assert_int_equal(
		shell("cd outside && [ \"$(echo * */* $(cat d/bad) $(stat -c %u d d/bad))\" = "
		      "'d d/bad good 70 70' ]"),
		0);
}

static void the_oom_killer_takes_the_helpers_before_a_task(void **state)
{
	sw_autofree char *dir = sw_path_beside_executable("");
	/* swarm-tar waits for an archive, which ends when the loop does. */
	sw_autofree char *command = sw_asprintf(
		"[ $(%sswarm-mirror exec /bin/cat /proc/self/oom_score_adj 3</dev/null) = 500 ] && "
		"mkfifo source/pipe && { %sswarm-tar in / <source/pipe 3<mirror 2>/dev/null & } && "
		"timeout 60 sh -c \"until grep -qx 500 /proc/$!/oom_score_adj; do :; done\" "
		">source/pipe",
		dir, dir);

	(void)state;
	assert_int_equal(shell(command), 0);
}

/* ---- bad input ---- */

static void a_damaged_delta_is_refused(void **state)
{
	(void)state;
	assert_int_equal(shell("head -c 600000 /dev/urandom >source/f"), 0);
	scan("source", 0);
	assert_int_equal(pwrite(delta_fd, "damage", 6, 400000), 6);
	assert_int_equal(apply(MIRROR_CHECK), SW_ECORRUPT);
	assert_string_equal(err.msg, "the delta is damaged: a checksum is wrong");
	assert_int_equal(ftruncate(delta_fd, 300000), 0);
	assert_int_equal(apply(MIRROR_CHECK), SW_ECORRUPT);
	assert_string_equal(err.msg, "the delta is damaged: it ends early");
}

static int apply_one_record(enum delta_record record, const char *name, const char *field)
{
	struct sw_error none = {0};
	struct delta d;

	sw_close_fd(&delta_fd);
	delta_fd = memfd_create("delta", 0);
	delta_open(&d, &(struct mirror_scan){.delta_fd = delta_fd, .max_bytes = UINT64_MAX}, &none);
	assert_true(delta_enter(&d, ""));
	delta_put(&d, record, name, field, field != NULL ? strlen(field) : 0);
	if (record == DELTA_PATCH)
		frames_put_number(&d.out, 0);
	delta_leave(&d, NULL);
	summary.delta_bytes = delta_close(&d);
	return apply(MIRROR_APPLY);
}

static void a_delta_stays_inside_the_mirror(void **state)
{
	(void)state;
	assert_int_equal(shell("mkdir outside && echo keep >outside/f && ln -s ../outside "
			       "mirror/dir && ln -s ../outside/f mirror/file"),
			 0);
	assert_int_equal(apply_one_record(DELTA_REMOVE, "..", NULL), SW_ECORRUPT);
	assert_int_equal(apply_one_record(DELTA_REMOVE, "dir/f", NULL), SW_ECORRUPT);
	assert_int_equal(apply_one_record(DELTA_PATCH, "file", NULL), SW_ECORRUPT);
	assert_int_equal(apply_one_record(DELTA_HARD_LINK, "h", "dir/f"), SW_ECORRUPT);
	assert_int_equal(apply_one_record(DELTA_HARD_LINK, "h", "../outside/f"), SW_ECORRUPT);
	assert_int_equal(apply_one_record(DELTA_REMOVE, "dir", NULL), 0);
	assert_int_equal(shell("grep -q keep outside/f && [ $(stat -c %h outside/f) = 1 ]"), 0);
}

static void a_full_disk_is_reported_at_either_end(void **state)
{
	sw_autoclose int null_fd = open("/dev/null", O_WRONLY);

	(void)state;
	assert_int_equal(shell("head -c 3000000 /dev/urandom >source/f && mount -t tmpfs -o "
			       "size=1m small mirror"),
			 0);
	assert_int_not_equal(
		run(MIRROR_SCAN, "source",
		    (struct mirror_scan){-1, index_fd, null_fd, null_fd, -1, 0, 1000000}),
		0);
	assert_string_equal(err.msg, "can't write the delta: No space left on device");
	scan("source", 0);
	assert_int_not_equal(apply(MIRROR_APPLY), 0);
	assert_string_equal(err.msg, "can't write \"f\": No space left on device");
	assert_int_equal(shell("mount -o remount,size=9m mirror"), 0);
	assert_int_equal(apply(MIRROR_APPLY), 0);
	assert_equal_trees();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(random_changes_arrive_in_spite_of_crashes),
		cmocka_unit_test_setup(changes_that_keep_size_and_mtime_are_found, start_afresh),
		cmocka_unit_test_setup(only_changed_blocks_are_sent, start_afresh),
		cmocka_unit_test_setup(every_kind_of_write_to_a_large_file_is_found, start_afresh),
		cmocka_unit_test_setup(a_trial_tells_whether_times_are_reliable, start_afresh),
		cmocka_unit_test_setup(a_clone_holds_the_instant_of_the_scan, start_afresh),
		cmocka_unit_test_setup(a_rename_fits_where_the_data_fits_once, start_afresh),
		cmocka_unit_test_setup(overwriting_takes_no_room_but_filling_a_hole_does,
				       start_afresh),
		cmocka_unit_test_setup(a_file_that_changes_without_its_mtime_is_set_aside,
				       start_afresh),
		cmocka_unit_test_setup(the_oom_killer_takes_the_helpers_before_a_task,
				       start_afresh),
		cmocka_unit_test_setup(a_damaged_delta_is_refused, start_afresh),
		cmocka_unit_test_setup(a_delta_stays_inside_the_mirror, start_afresh),
		cmocka_unit_test_setup(a_full_disk_is_reported_at_either_end, start_afresh),
	};
	int n_failed;

	if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0)
		return 77;
	if (mkdtemp(work_dir) == NULL || chdir(work_dir) != 0)
		return 1;
	n_failed = cmocka_run_group_tests(tests, NULL, NULL);
	return start_afresh(NULL) != 0 || sw_remove_tree(work_dir, NULL) != 0 || n_failed != 0;
}
