#include "runtime/image/mounted.h"

#include "base/dir.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <mntent.h>
#include <stdio.h>

enum { PROCESSES_MAX = 1 << 22, LINE_MAX_BYTES = 64 << 10, ARGS_MAX_BYTES = 1 << 20 };

static void add_layers(const char *options, const char *prefix, struct sw_strmap *names)
{
	for (const char *p = options; (p = strstr(p, prefix)) != NULL;) {
		p += strlen(prefix);
		sw_autofree char *name = sw_strndup(p, strcspn(p, ":,"));

		sw_strmap_set(names, name, NULL);
	}
}

/* A mount with very many layers has numbers for paths (base/overlayfs.c). Its shim has the paths. */
static void add_layers_of_shim(const char *pid, const char *prefix, struct sw_strmap *names)
{
	sw_autofree char *path = sw_asprintf("/proc/%s/cmdline", pid), *args = NULL;
	size_t len = 0;

	if (sw_read_file(path, ARGS_MAX_BYTES, &args, &len, NULL) != 0)
		return;
	for (const char *arg = args; arg < args + len; arg += strlen(arg) + 1)
		add_layers(arg, prefix, names);
}

static int read_mounts(const char *pid, const char *prefix, struct sw_strmap *names,
		       struct sw_error *err)
{
	sw_autofree char *path = sw_asprintf("/proc/%s/mounts", pid);
	sw_autofree char *line = sw_alloc(LINE_MAX_BYTES);
	FILE *f = setmntent(path, "re");
	struct mntent mount;

	if (f == NULL && (errno == ENOENT || errno == EINVAL || errno == ESRCH))
		return 0; /* the process has ended */
	if (f == NULL)
		return sw_fail_sys(err, errno, "can't read %s", path);
	while (getmntent_r(f, &mount, line, LINE_MAX_BYTES) != NULL) {
		if (!sw_streq(mount.mnt_type, "overlay"))
			continue;
		if (strchr(mount.mnt_opts, '/') != NULL)
			add_layers(mount.mnt_opts, prefix, names);
		else
			add_layers_of_shim(pid, prefix, names);
	}
	endmntent(f);
	return 0;
}

int img_list_mounted_layers(const char *layers_dir, struct sw_strmap *names, struct sw_error *err)
{
	sw_autofree char *prefix = sw_asprintf("%s/", layers_dir);
	sw_autostrv char **pids = NULL;
	int rc = sw_list_dir(AT_FDCWD, "/proc", PROCESSES_MAX, &pids);

	if (rc != 0)
		return sw_fail_sys(err, -rc, "can't list the processes");
	for (char **pid = pids; rc == 0 && *pid != NULL; pid++)
		if (isdigit((unsigned char)**pid))
			rc = read_mounts(*pid, prefix, names, err);
	return rc;
}
