#include "runtime/volume/owners.h"

#include "base/blocking.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/data/access.h"
#include "proto/msg.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/xattr.h>

enum { DEPTH_MAX = 32 };

struct walk {
	Pb__AccessFacts *facts;
	dev_t device;
	uint64_t deadline_ms;
};

static bool is_listed(const Pb__AccessFacts *facts, const struct stat *st, bool is_passage)
{
	for (size_t i = 0; i < facts->n_files; i++) {
		const Pb__OwnedFiles *f = facts->files[i];
		bool has_same_owner = f->uid == st->st_uid && f->gid == st->st_gid;

		if (has_same_owner && f->mode == st->st_mode && f->is_passage == is_passage)
			return true;
	}
	return false;
}

/* With an access control list, the owner and the mode don't say who may write. */
static bool has_acl(int dir_fd, const char *name)
{
	sw_autofree char *path =
		sw_asprintf("/proc/self/fd/%d%s%s", dir_fd, *name != 0 ? "/" : "", name);

	return (*name != 0 ? lgetxattr : getxattr)(path, "system.posix_acl_access", NULL, 0) > 0;
}

/* `name` is relative to `dir_fd`, and "" stands for that descriptor itself. */
static void note(struct walk *w, int dir_fd, const char *name, const char *path,
		 const struct stat *st, bool is_passage)
{
	Pb__AccessFacts *facts = w->facts;

	if (facts->n_files == ACCESS_KINDS_MAX || is_listed(facts, st, is_passage) ||
	    has_acl(dir_fd, name))
		return;
	Pb__OwnedFiles *f = msg_new(&pb__owned_files__descriptor);

	f->uid = st->st_uid;
	f->gid = st->st_gid;
	f->mode = st->st_mode;
	f->is_passage = is_passage;
	msg_set_str(&f->example, access_example_is_plain(path) ? path : ACCESS_UNNAMED_EXAMPLE);
	msg_add(&facts->files, &facts->n_files, f);
}

/* Returns whether there are files in or below the directory. */
static bool walk_directory(struct walk *w, int parent_fd, const char *name, const char *path,
			   int depth)
{
	sw_autoclose int fd =
		openat(parent_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	bool has_files = false, leads_to_files = false;
	struct stat own;

	if (fd < 0 || fstat(fd, &own) != 0 || own.st_dev != w->device || depth > DEPTH_MAX)
		return false;
	DIR *dir = fdopendir(fd);

	if (dir == NULL)
		return false;
	(void)take_fd(&fd);
	for (const struct dirent *e; sw_mono_ms() < w->deadline_ms && (e = readdir(dir)) != NULL;) {
		struct stat st;

		if (sw_streq(e->d_name, ".") || sw_streq(e->d_name, "..") ||
		    fstatat(dirfd(dir), e->d_name, &st, AT_SYMLINK_NOFOLLOW) != 0)
			continue;
		sw_autofree char *child =
			sw_asprintf("%s%s%s", path, *path != 0 ? "/" : "", e->d_name);

		if (S_ISDIR(st.st_mode))
			leads_to_files |=
				walk_directory(w, dirfd(dir), e->d_name, child, depth + 1);
		if (S_ISREG(st.st_mode))
			note(w, dirfd(dir), e->d_name, child, &st, /* is_passage */ false);
		has_files |= S_ISREG(st.st_mode);
	}
	if (has_files || leads_to_files)
		note(w, dirfd(dir), "", path, &own, /* is_passage */ !has_files);
	closedir(dir);
	return has_files || leads_to_files;
}

void vol_list_owners(int fd, uint64_t deadline_ms, Pb__AccessFacts *facts)
{
	const struct open_how how = {.flags = O_PATH | O_CLOEXEC,
				     .resolve = RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS};
	sw_autoclose int part_fd = *facts->subpath != 0 ? sw_openat2(fd, facts->subpath, &how) : -1;
	int top_fd = *facts->subpath != 0 ? part_fd : fd;
	struct stat st;

	SW_WARN_IF_ON_LOOP_THREAD();
	if (top_fd < 0 || fstat(top_fd, &st) != 0)
		return;
	struct walk w = {facts, st.st_dev, deadline_ms};

	if (S_ISDIR(st.st_mode))
		(void)walk_directory(&w, top_fd, ".", "", 0);
	else if (S_ISREG(st.st_mode))
		note(&w, top_fd, "", "", &st, /* is_passage */ false);
}
