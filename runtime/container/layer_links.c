#include "runtime/container/layer_links.h"

#include "base/buf.h"
#include "base/fs.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"

#include <errno.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

enum { LONG_ID_LEN = 64 };

/* The link is relative, because a monitor has the host's root at a path of its own. */
static char *relative_target(const char *links_dir, const char *container_dir)
{
	struct sw_buf target = SW_BUF_INIT(2 * (size_t)PATH_MAX);
	size_t n_shared = 0; /* up to the last slash that both paths have */

	for (size_t i = 0; links_dir[i] != 0 && links_dir[i] == container_dir[i]; i++)
		if (links_dir[i] == '/')
			n_shared = i;
	for (const char *p = links_dir + n_shared; (p = strchr(p, '/')) != NULL; p++)
		sw_buf_add_str(&target, "../");
	sw_buf_add_str(&target, container_dir + n_shared + 1);
	return sw_buf_take(&target);
}

static int make_link(const char *links_dir, const char *container_dir, const char *long_id,
		     struct sw_error *err)
{
	sw_autofree char *file = sw_asprintf("%s/mount-id", container_dir);
	sw_autofree char *link = sw_asprintf("%s/%s", links_dir, long_id);
	sw_autofree char *target = relative_target(links_dir, container_dir);

	if (sw_write_file_nosync(file, long_id, strlen(long_id), 0644, err) != 0 ||
	    sw_mkdir_p(links_dir, 0700, err) != 0)
		return err->code;
	if ((unlink(link) != 0 && errno != ENOENT) || symlink(target, link) != 0)
		return sw_fail_sys(err, errno, "can't create %s", link);
	return 0;
}

void rt_layer_link_add(const char *links_dir, const char *container_dir, const char *long_id)
{
	struct sw_error err;

	if (links_dir != NULL && long_id != NULL &&
	    make_link(links_dir, container_dir, long_id, &err) != 0)
		sw_warn("cAdvisor will not find a container", SW_ERR(&err));
}

void rt_layer_link_remove(const char *links_dir, const char *container_dir)
{
	sw_autofree char *file = sw_asprintf("%s/mount-id", container_dir);
	sw_autofree char *long_id = NULL, *link = NULL;
	struct stat linked, own;
	struct sw_error ignored;

	if (links_dir == NULL || sw_read_file(file, LONG_ID_LEN, &long_id, NULL, &ignored) != 0)
		return;
	link = sw_asprintf("%s/%s", links_dir, long_id);
	if (stat(link, &linked) == 0 && stat(container_dir, &own) == 0 &&
	    linked.st_dev == own.st_dev && linked.st_ino == own.st_ino)
		(void)unlink(link);
}
