#include "agent/volume/standby/next_kernel.h"

#include "base/dir.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/trouble.h"
#include "runtime/container/driver.h"

#include <fcntl.h>
#include <string.h>
#include <sys/utsname.h>

enum { NAMES_MAX = 4096, MODINFO_TIMEOUT_MS = 10000 };

/* A kernel that has been removed often leaves its directory of modules behind. */
static bool is_installed(const char *root, const char *release)
{
	sw_autofree char *in_boot = sw_asprintf("%s/boot/vmlinuz-%s", root, release);
	sw_autofree char *with_modules = sw_asprintf("%s/lib/modules/%s/vmlinuz", root, release);

	return sw_path_exists(in_boot) || sw_path_exists(with_modules);
}

static int check_module_of(const char *release, struct sw_error *err)
{
	char *const argv[] = {"modinfo", "-k", (char *)release, "-F", "version", "drbd", NULL};
	char version[256] = "";
	int status = 0;

	if (rt_run_program(argv, MODINFO_TIMEOUT_MS, version, sizeof version, &status, err) != 0)
		return 0; /* nothing is known */
	if (status == 1)
		return sw_fail(err, SW_EUNSUPP,
			       "its newest kernel, %s, lacks the module drbd: " DRBD_MODULE_ADVICE,
			       release);
	if (status == 0 && sw_skip_prefix(version, "8.4.") == NULL)
		return sw_fail(
			err, SW_EUNSUPP,
			"its newest kernel, %s, has DRBD %.*s, but 8.4 is needed: remove "
			"drbd-dkms if that is installed, or else stay with the running kernel",
			release, (int)strcspn(version, "\n"), version);
	return 0;
}

int next_kernel_check(const char *root, const char *running, struct sw_error *err)
{
	sw_autofree char *dir = sw_asprintf("%s/lib/modules", root);
	sw_autostrv char **releases = NULL;
	const char *newest = running;

	(void)sw_list_dir(AT_FDCWD, dir, NAMES_MAX, &releases);
	for (char **release = releases; *release != NULL; release++)
		if (strverscmp(*release, newest) > 0 && is_installed(root, *release))
			newest = *release;
	return newest != running ? check_module_of(newest, err) : 0;
}

void next_kernel_report(const char *disks_dir)
{
	sw_autostrv char **disks = NULL;
	struct sw_error err = {0};
	struct utsname host;
	int rc = 0;

	(void)sw_list_dir(AT_FDCWD, disks_dir, NAMES_MAX, &disks);
	if (sw_strv_len(disks) > 0 && uname(&host) == 0)
		rc = next_kernel_check("", host.release, &err);
	sw_trouble_set_result("will be unable to use its synchronous volumes after a reboot", rc,
			      &err);
}
