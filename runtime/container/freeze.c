/*
 * Freezes a container for `docker pause` and `docker commit`. The file "frozen" in its directory exists
 * from before the freeze until after the thaw. It is empty if the next agent must keep the container
 * frozen.
 */
#include "runtime/container/container_internal.h"

#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/container/driver.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

/* The kernel finishes a freeze by itself, so this does not block. */
static int write_freezer(const struct rt_container *c, bool frozen, struct sw_error *err)
{
	static const char *const words[2][2] = {{"THAWED", "FROZEN"}, {"0", "1"}};
	sw_autofree char *dir = rt_own_cgroup(c->record.id, c->pid, "freezer");
	bool is_v2 = rt_has_cgroup_v2();

	if (dir == NULL)
		return sw_fail(err, SW_EUNSUPP, "the container has no cgroup that can be frozen");
	sw_autofree char *path =
		sw_asprintf("%s/%s", dir, is_v2 ? "cgroup.freeze" : "freezer.state");
	sw_autoclose int fd = open(path, O_WRONLY | O_CLOEXEC);

	if (fd < 0 || write(fd, words[is_v2][frozen], strlen(words[is_v2][frozen])) < 0)
		return sw_fail_sys(err, errno, "can't write %s", path);
	return 0;
}

/* A process leaves its cgroup before its shim can report the exit. */
static bool is_exiting(pid_t pid)
{
	enum { PF_EXITING = 0x4, STAT_MAX_BYTES = 4096, FLAGS_AFTER_NAME = 7 };
	sw_autofree char *path = sw_asprintf("/proc/%d/stat", (int)pid), *text = NULL;
	sw_autostrv char **fields = NULL;
	uint64_t flags;

	if (sw_read_file(path, STAT_MAX_BYTES, &text, NULL, NULL) != 0)
		return true;
	fields = sw_strv_split(strrchr(text, ')') ?: "", ' ');
	return sw_strv_len(fields) <= FLAGS_AFTER_NAME ||
	       !sw_parse_u64(fields[FLAGS_AFTER_NAME], UINT32_MAX, &flags) ||
	       (flags & PF_EXITING) != 0;
}

static int set_frozen(struct rt_container *c, bool frozen, const char *note, struct sw_error *err)
{
	sw_autofree char *marker = rt_container_path(c, "frozen");

	if (frozen && sw_write_file_nosync(marker, note, strlen(note), 0600, err) != 0)
		return SW_EIO;
	int rc = write_freezer(c, frozen || c->is_held, err);

	if (rc != 0 && is_exiting(c->pid))
		rc = sw_fail(err, SW_EPRECOND, "the container is not running");
	c->data.is_frozen = rc == 0 ? frozen : c->data.is_frozen;
	c->thawed_at_ms = sw_mono_ms();
	if (!c->data.is_frozen)
		(void)unlink(marker);
	return rc;
}

static int check_not_in_backup(const struct rt_container *c, struct sw_error *err)
{
	if (c->pause_lock == NULL)
		return 0;
	return sw_fail(err, SW_EPRECOND,
		       "the container is frozen while its volumes are read: try again");
}

int rt_set_frozen(struct rt_container *c, bool frozen, struct sw_error *err)
{
	return check_not_in_backup(c, err) ?: set_frozen(c, frozen, "", err);
}

int rt_begin_brief_freeze(struct rt_container *c, struct sw_error *err)
{
	struct sw_error problem;
	int rc = check_not_in_backup(c, &problem) ?: set_frozen(c, true, "brief\n", &problem);

	if (rc == 0 || is_exiting(c->pid))
		return 0;
	*err = problem;
	return rc;
}

void rt_thaw(struct rt_container *c)
{
	/* A backup relies on a freeze that it has found, so rt_set_paused thaws it afterward. */
	c->is_thaw_due = c->data.is_frozen && c->pause_lock != NULL;
	if (c->data.is_frozen && !c->is_thaw_due)
		(void)set_frozen(c, false, "", NULL);
}

void rt_set_held(struct rt_container *c, bool is_held)
{
	c->is_held = is_held;
	c->thawed_at_ms = sw_mono_ms();
	(void)write_freezer(c, is_held || c->data.is_frozen, NULL);
}

/* While they are frozen, none can start a process that would be missed. */
void rt_kill_all(struct rt_container *c)
{
	sw_autofree char *dir = rt_own_cgroup(c->record.id, c->pid, "freezer");

	rt_set_held(c, true);
	if (dir != NULL)
		rt_cgroup_kill(dir);
	(void)!rt_kill(c, SIGKILL, NULL);
	rt_set_held(c, false);
}

void rt_take_over_freeze(struct rt_container *c)
{
	sw_autofree char *marker = rt_container_path(c, "frozen");
	struct stat st;

	if (stat(marker, &st) == 0)
		(void)set_frozen(c, st.st_size == 0, "", NULL);
}
