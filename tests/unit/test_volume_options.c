// links: volume
/* Tests how a volume's driver options are translated into mount calls. The kernel is simulated. */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/volume/options.h"
#include "runtime/volume/volume.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/mount.h>
#include <unistd.h>

#include <cmocka.h>

static char last_mount[200]; /* "SOURCE TYPE DATA", with "-" for NULL */
static unsigned long last_flags;
static unsigned long failing_flags; /* mount() fails if it is given any of these */
static unsigned n_unmounts;

/*
 * Used to check that a volume store does not hold its lock during I/O. If this pointer is set, the
 * fake access() and mount() call vol_release, which deadlocks if the lock is already held.
 */
static struct vol_store *store_for_deadlock_check;
static unsigned n_data_accesses; /* calls to access() on a volume's _data directory */

int access(const char *path, int mode)
{
	n_data_accesses += sw_ends_with(path, "/_data");
	if (store_for_deadlock_check != NULL)
		vol_release(store_for_deadlock_check, "unrelated-container");
	return faccessat(AT_FDCWD, path, mode, 0);
}

int mount(const char *source, const char *target, const char *type, unsigned long flags,
	  const void *data)
{
	(void)target;
	snprintf(last_mount, sizeof last_mount, "%s %s %s", source ?: "-", type ?: "-",
		 (const char *)data ?: "-");
	last_flags = flags;
	if (store_for_deadlock_check != NULL)
		vol_release(store_for_deadlock_check, "container1");
	errno = EPERM;
	return (flags & failing_flags) != 0 ? -1 : 0;
}

int umount2(const char *target, int flags)
{
	(void)target, (void)flags;
	n_unmounts++;
	return 0;
}

static void options_are_translated_into_mount_flags_and_data(void **state)
{
	static const struct {
		const char *options;
		const char *expected; /* compared with last_mount; NULL for invalid options */
		unsigned long flags;
	} rows[] = {
		{"type=tmpfs o=size=1m,,noexec,uid=1", "tmpfs tmpfs size=1m,uid=1", MS_NOEXEC},
		{"type=ext4 device=/dev/x o=ro,nosuid,nodev,rw", "/dev/x ext4 ",
		 MS_NOSUID | MS_NODEV},
		/* "10.1" stands in for a host name; getaddrinfo resolves it to 10.0.0.1. */
		{"type=nfs4 device=:/a o=addr=10.1,soft", ":/a nfs4 addr=10.0.0.1,soft"},
		{"type=cifs device=//10.1/a o=guest", "//10.1/a cifs guest,ip=10.0.0.1"},
		{"type=smb3 device=//10.1/a o=ip=10.0.0.2", "//10.1/a smb3 ip=10.0.0.2"},
		{"type=nfs device=:/a o=addr=10.1", ":/a nfs addr=10.0.0.1"},
		{"type=smb3 device=//server/a o=addr=10.1", "//server/a smb3 addr=10.0.0.1"},
		{"type=cifs device=share o=password=a,,b", "share cifs password=a,,b"},
		{"type=cifs device=share o=pass=a,,ro,,,,,x,,y", "share cifs pass=a,,ro,,,,,x,y"},
		{"type=cifs device=share", "share cifs "},
		{"type=other device=//10.1/a", "//10.1/a other "},
		{"type=cifs device=//10.1/a", "//10.1/a cifs ip=10.0.0.1"},
		{"type=tmpfs o=defaults,sync,noatime,nodiratime", "tmpfs tmpfs ",
		 MS_SYNCHRONOUS | MS_NOATIME | MS_NODIRATIME},
		{"type=tmpfs o=nosuid,suid,nodev,dev,relatime", "tmpfs tmpfs ", MS_RELATIME},
		{"type=tmpfs o=noexec,exec,sync,async,strictatime", "tmpfs tmpfs ", MS_STRICTATIME},
		/* A bind mount with extra flags ends with a remount, which takes only flags. */
		{"device=/ o=bind,noexec", "- - -", MS_BIND | MS_REMOUNT | MS_NOEXEC},
		{"device=/ o=rbind", "/ - -", MS_BIND | MS_REC},
		{"device=/ o=rbind,ro", "- - -", MS_BIND | MS_REMOUNT | MS_RDONLY},
		{"device=/dev/null o=bind"},
		{"device=/dev/null/missing o=bind"},
		{"device=/dev/x"},
		{"type=nfs"},
		{"type=tmpfs o"}, /* a key without a value */
		{"type=tmpfs size=1m"},
		{"type=tmpfs o=a\nb"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autostrv char **options = sw_strv_split(rows[i].options, ' ');

		*last_mount = 0;
		last_flags = 0;
		assert_int_equal(vol_mount_with_options(options, "/volume", NULL),
				 rows[i].expected != NULL ? 0 : SW_EINVAL);
		assert_string_equal(last_mount, rows[i].expected ?: "");
		assert_int_equal(last_flags, rows[i].flags);
	}
}

static unsigned n_fsyncs;

int fsync(int fd)
{
	(void)fd;
	n_fsyncs++;
	return 0;
}

static void a_failed_mount_reports_its_reason_and_is_undone(void **state)
{
	sw_autofree char *long_option = sw_asprintf("o=%04001d", 1);
	const struct {
		char *options[3];
		unsigned long failing_flags;
		const char *message;
		unsigned n_unmounts;
	} rows[] = {
		{{"type=tmpfs", long_option}, 0, "the mount options are longer than 4000 bytes"},
		{{"device=/dev/null/a", "o=bind"}, 0, "device /dev/null/a does not exist"},
		{{"type=tmpfs", "o=ro"}, MS_RDONLY, "can't mount \"tmpfs\" as type tmpfs: "},
		{{"device=/", "o=bind"}, MS_BIND, "can't mount \"/\" as type bind: "},
		{{"device=/", "o=bind,ro"}, MS_REMOUNT, "can't remount the bind mount of /: ", 1},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct sw_error err;
		int rc;

		n_unmounts = 0;
		failing_flags = rows[i].failing_flags;
		rc = vol_mount_with_options(rows[i].options, "/volume", &err);
		failing_flags = 0;
		assert_int_not_equal(rc, 0);
		assert_non_null(sw_skip_prefix(err.msg, rows[i].message));
		assert_int_equal(n_unmounts, rows[i].n_unmounts);
	}
}

/*
 * If the options were lost in a power failure, the volume would turn into an empty local directory.
 */
static void the_options_of_a_new_volume_are_synced_to_disk(void **state)
{
	char dir[] = "/tmp/test_volume_options.XXXXXX";
	sw_autofree char *path = NULL;
	struct vol_store *s;

	(void)state;
	assert_int_equal(vol_store_open(mkdtemp(dir), &s, NULL), 0);
	n_fsyncs = 0;
	assert_int_equal(vol_acquire(s, "v", (char *[]){"type=tmpfs", NULL}, "c", &path, NULL), 0);
	assert_true(n_fsyncs > 0);
	vol_store_close(s);
	assert_int_equal(sw_remove_tree(dir, NULL), 0);
}

/*
 * I/O on an unresponsive file server can hang forever, so the store must not hold its lock during
 * I/O.
 */
static void an_unresponsive_file_server_does_not_block_removals(void **state)
{
	char dir[] = "/tmp/test_volume_options.XXXXXX";
	char *options[] = {"type=nfs", "device=:/a", "o=addr=10.0.0.1", NULL};
	sw_autofree char *first_path = NULL, *second_path = NULL;
	struct vol_store *s;

	(void)state;
	assert_int_equal(vol_store_open(mkdtemp(dir), &s, NULL), 0);
	assert_int_equal(vol_acquire(s, "v", options, "container1", &first_path, NULL), 0);
	vol_mark_used(s, "other", "unrelated-container");
	alarm(120);
	store_for_deadlock_check = s;
	n_data_accesses = 0;
	assert_int_equal(vol_acquire(s, "v", options, "container2", &second_path, NULL), 0);
	assert_int_equal(n_data_accesses, 0);
	vol_release(s, "container2");
	assert_int_equal(vol_remove(s, "v", NULL), 0);
	store_for_deadlock_check = NULL;
	alarm(0);
	vol_store_close(s);
	assert_int_equal(sw_remove_tree(dir, NULL), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(options_are_translated_into_mount_flags_and_data),
		cmocka_unit_test(a_failed_mount_reports_its_reason_and_is_undone),
		cmocka_unit_test(the_options_of_a_new_volume_are_synced_to_disk),
		cmocka_unit_test(an_unresponsive_file_server_does_not_block_removals),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
