/*
 * A "root" is the root file system that a Dockerfile instruction sees, usually an overlay mount of
 * image layers. The functions here mount such a file system and resolve paths inside it. A path
 * never resolves to a file outside the root.
 */
#include "runtime/builder/root.h"

#include "base/buf.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/overlayfs.h"
#include "base/rand.h"
#include "base/str.h"
#include "runtime/builder/front/links.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <sys/mount.h>

enum { TEXT_FILE_MAX_BYTES = 4 << 20 };

int bld_root_openat(const struct bld_root *r, const char *path, int flags)
{
	struct open_how how = {.flags = (uint64_t)(flags | O_CLOEXEC),
			       .resolve = RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS};

	return sw_openat2(r->fd, *path != 0 ? path : ".", &how);
}

bool bld_root_stat(const struct bld_root *r, const char *path, struct stat *ret)
{
	sw_autoclose int fd = bld_root_openat(r, path, O_PATH);

	return fd >= 0 && fstat(fd, ret) == 0;
}

static int read_link(void *root, const char *path, char **ret, struct sw_error *err)
{
	sw_autoclose int fd = bld_root_openat(root, path, O_PATH | O_NOFOLLOW);
	char target[PATH_MAX];
	ssize_t n = fd >= 0 ? readlinkat(fd, "", target, sizeof target) : -1;

	if (n >= 0)
		*ret = sw_strndup(target, (size_t)n);
	else if (errno != ENOENT && errno != ENOTDIR && errno != EINVAL)
		return sw_fail_sys(err, errno, "can't look up /%.200s", path);
	return 0;
}

int bld_root_follow(const struct bld_root *r, const char *path, char **ret, struct sw_error *err)
{
	return bld_follow_links(path, read_link, (void *)r, ret, err);
}

/* Whatever this process's umask is. The setgid bit is inherited as usual. */
static bool make_dir(int parent_fd, const char *name, mode_t mode, const struct bld_owner *owner)
{
	struct stat st;

	return mkdirat(parent_fd, name, mode) == 0 && fstatat(parent_fd, name, &st, 0) == 0 &&
	       fchmodat(parent_fd, name, mode | (st.st_mode & S_ISGID), 0) == 0 &&
	       (!owner->is_set || fchownat(parent_fd, name, owner->uid, owner->gid, 0) == 0);
}

int bld_root_mkdir_p(const struct bld_root *r, const char *path, mode_t mode,
		     const struct bld_owner *owner, int *ret_fd, struct sw_error *err)
{
	const int flags = O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
	sw_autoclose int parent_fd = openat(r->fd, ".", flags);
	sw_autofree char *real_path = NULL;

	if (parent_fd < 0)
		return sw_fail_sys(err, errno, "can't open the root directory");
	if (bld_root_follow(r, path, &real_path, err) != 0)
		return err->code;
	for (const char *rest = real_path; *rest != 0; rest += *rest == '/') {
		sw_autofree char *name = sw_strndup(rest, strcspn(rest, "/"));
		int fd = openat(parent_fd, name, flags);

		rest += strlen(name);
		if (fd < 0 && errno == ENOENT && make_dir(parent_fd, name, mode, owner))
			fd = openat(parent_fd, name, flags);
		if (fd < 0)
			return sw_fail_sys(err, errno, "can't open or create directory /%.*s",
					   (int)(rest - real_path), real_path);
		close(parent_fd);
		parent_fd = fd;
	}
	*ret_fd = take_fd(&parent_fd);
	return 0;
}

int bld_host_path_of(int fd, char **ret, struct sw_error *err)
{
	sw_autofree char *fd_path = sw_asprintf("/proc/self/fd/%d", fd);
	char path[PATH_MAX];
	ssize_t n = readlink(fd_path, path, sizeof path);

	if (n < 0)
		return sw_fail_sys(err, errno, "can't resolve a path");
	*ret = sw_strndup(path, (size_t)n);
	return 0;
}

char *bld_root_read_text(const struct bld_root *r, const char *path)
{
	char *text = sw_read_regular_file(r->fd, path, SW_FOLLOW_ALL_SYMLINKS, TEXT_FILE_MAX_BYTES);

	return text != NULL ? text : sw_strdup("");
}

/* Builds the lowerdir list for overlayfs ("a:b:c"), with the topmost layer first. */
static int format_lower_dirs(struct img_store *store, char *const *layers, struct sw_buf *out,
			     struct sw_error *err)
{
	for (size_t i = sw_strv_len(layers); i-- > 0;) {
		sw_autofree char *dir = NULL;
		int rc = img_store_get_layer_info(store, layers[i], &dir, NULL, err);

		if (rc < 0)
			return rc;
		/* overlayfs refuses a repeated layer, and only its topmost copy matters. */
		if (!sw_strv_has(layers + i + 1, layers[i]))
			sw_buf_addf(out, "%s%s", out->len > 0 ? ":" : "", dir);
	}
	return out->overflow || sw_strv_len(layers) > IMG_LAYERS_MAX
		       ? sw_fail(err, SW_ETOOBIG, "%zu layers are too many for a single mount",
				 sw_strv_len(layers))
		       : 0;
}

static char *make_mount_point(const char *mounts_dir, struct sw_error *err)
{
	uint64_t random_id;
	char *path;

	sw_rand_secure_bytes(&random_id, sizeof random_id);
	path = sw_asprintf("%s/%016llx", mounts_dir, (unsigned long long)random_id);
	if (mkdir(path, 0700) == 0)
		return path;
	sw_fail_sys(err, errno, "can't create %s", path);
	free(path);
	return NULL;
}

/*
 * Without "volatile" (Linux 5.10), each unmount would wait for all that anyone has written to the disk.
 * The store syncs once, before it records the image.
 */
static int mount_without_syncs(const struct bld_root *r, const char *options)
{
	sw_autofree char *volatile_options = sw_asprintf("volatile,%s", options);

	if (r->upper_dir != NULL && sw_overlayfs_mount(r->mount_point, 0, volatile_options) == 0)
		return 0;
	return sw_overlayfs_mount(r->mount_point, 0, options);
}

static int mount_overlay(struct bld_root *r, const char *mounts_dir, const char *lower_dirs,
			 struct sw_error *err)
{
	sw_autofree char *options =
		r->upper_dir != NULL
			? sw_asprintf("index=off,metacopy=off,redirect_dir=off,lowerdir=%s,"
				      "upperdir=%s,workdir=%s",
				      lower_dirs, r->upper_dir, r->work_dir)
			: sw_asprintf("index=off,metacopy=off,lowerdir=%s", lower_dirs);

	r->mount_point = make_mount_point(mounts_dir, err);
	if (r->mount_point == NULL)
		return err->code;
	r->path = sw_strdup(r->mount_point);
	if (mount_without_syncs(r, options) < 0) {
		int saved_errno = errno;

		rmdir(r->mount_point);
		free(take_ptr(&r->mount_point));
		return sw_fail_sys(err, saved_errno, "can't mount the file system of a build step");
	}
	return 0;
}

static int open_root(struct img_store *store, const char *mounts_dir, const char *lower_dirs,
		     bool writable, struct bld_root *ret, struct sw_error *err)
{
	struct bld_root r = {.fd = -1};
	int rc = 0;

	if (writable) {
		rc = img_store_create_tmp_dir(store, &r.upper_dir, err);
		if (rc == 0)
			rc = img_store_create_tmp_dir(store, &r.work_dir, err);
	}
	if (rc == 0 && *lower_dirs == 0) {
		rc = img_store_create_tmp_dir(store, &r.empty_lower_dir, err);
		lower_dirs = r.empty_lower_dir;
	}
	/*
	 * A single read-only directory needs no mount, and overlayfs would refuse to mount it
	 * anyway.
	 */
	if (rc == 0 && !writable && strchr(lower_dirs, ':') == NULL)
		r.path = sw_strdup(lower_dirs);
	else if (rc == 0)
		rc = mount_overlay(&r, mounts_dir, lower_dirs, err);
	if (rc == 0) {
		r.fd = open(r.path, O_PATH | O_DIRECTORY | O_CLOEXEC);
		if (r.fd < 0)
			rc = sw_fail_sys(err, errno, "can't open %s", r.path);
	}
	if (rc < 0)
		bld_root_close(&r, NULL);
	else
		*ret = r;
	return rc;
}

int bld_root_open(struct img_store *store, const char *mounts_dir, char *const *layers,
		  bool writable, struct bld_root *ret, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf lower_dirs = SW_BUF_INIT(SW_OVERLAYFS_OPTIONS_MAX_BYTES);
	int rc = format_lower_dirs(store, layers, &lower_dirs, err);

	return rc == 0 ? open_root(store, mounts_dir, sw_buf_str(&lower_dirs), writable, ret, err)
		       : rc;
}

int bld_root_open_dir(const char *dir, struct bld_root *ret, struct sw_error *err)
{
	struct bld_root r = {.fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC)};

	if (r.fd < 0)
		return sw_fail_sys(err, errno, "can't open %s", dir);
	r.path = sw_strdup(dir);
	*ret = r;
	return 0;
}

void bld_root_close(struct bld_root *r, char **ret_upper_dir)
{
	if (r->path == NULL && r->upper_dir == NULL && r->empty_lower_dir == NULL)
		return;
	if (r->fd >= 0)
		close(r->fd);
	if (r->mount_point != NULL) {
		umount2(r->mount_point, MNT_DETACH);
		rmdir(r->mount_point);
	}
	if (r->upper_dir != NULL && ret_upper_dir != NULL)
		*ret_upper_dir = take_ptr(&r->upper_dir);
	if (r->upper_dir != NULL)
		img_store_remove_tmp_dir(r->upper_dir);
	if (r->work_dir != NULL)
		img_store_remove_tmp_dir(r->work_dir);
	if (r->empty_lower_dir != NULL)
		img_store_remove_tmp_dir(r->empty_lower_dir);
	free(r->path);
	free(r->mount_point);
	free(r->upper_dir);
	free(r->work_dir);
	free(r->empty_lower_dir);
	*r = (struct bld_root){.fd = -1};
}

void bld_root_remove_leftovers(const char *mounts_dir)
{
	DIR *d = opendir(mounts_dir);

	for (struct dirent *e; d != NULL && (e = readdir(d)) != NULL;) {
		sw_autofree char *path = sw_asprintf("%s/%s", mounts_dir, e->d_name);

		if (*e->d_name == '.')
			continue;
		while (umount2(path, MNT_DETACH) == 0)
			;
		rmdir(path);
	}
	if (d != NULL)
		closedir(d);
}
