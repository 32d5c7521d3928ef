/*
 * Keeps a sealed (unmodifiable) copy of the OCI runtime in a memfd. Running from a copy prevents
 * containers from overwriting the installed program. The runtime normally makes such a copy itself
 * on every run; we save time by making it only once. The copy is executed through a symbolic link
 * to /proc/PID/fd/N.
 */
#include "runtime/container/sealed.h"

#include "base/mem.h"
#include "base/process.h"
#include "base/str.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>

#ifndef MFD_EXEC
#define MFD_EXEC 0x0010U /* added in Linux 6.3 */
#endif

enum { SEALS = F_SEAL_SEAL | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_WRITE };

struct rt_sealed_copy {
	char *installed_path;    /* the program on disk */
	char *link_path;         /* the symbolic link to the copy */
	pthread_mutex_t lock;    /* guards the fields below */
	struct stat source_stat; /* the installed file's status when it was copied */
	int fd; /* the memfd; its number is part of the link's target and must not change */
};

static bool is_same_file_version(const struct stat *a, const struct stat *b)
{
	return a->st_dev == b->st_dev && a->st_ino == b->st_ino && a->st_size == b->st_size &&
	       a->st_mtim.tv_sec == b->st_mtim.tv_sec && a->st_mtim.tv_nsec == b->st_mtim.tv_nsec;
}

/*
 * Copies the file into a sealed (unmodifiable) memfd. Returns the memfd, or -1 if the file can't be
 * read completely or the kernel can't execute a memfd.
 */
static int copy_to_memfd(const char *path, struct stat *ret_stat)
{
	sw_autoclose int source_fd = open(path, O_RDONLY | O_CLOEXEC);
	const char *slash = strrchr(path, '/');
	const char *name = slash != NULL ? slash + 1 : path;
	off_t offset = 0;
	int fd;

	if (source_fd < 0 || fstat(source_fd, ret_stat) < 0)
		return -1;
	fd = memfd_create(name, MFD_CLOEXEC | MFD_ALLOW_SEALING | MFD_EXEC);
	if (fd < 0 && errno == EINVAL)
		fd = memfd_create(name, MFD_CLOEXEC | MFD_ALLOW_SEALING);
	if (fd < 0)
		return -1;
	while (offset < ret_stat->st_size &&
	       sendfile(fd, source_fd, &offset, (size_t)(ret_stat->st_size - offset)) > 0)
		;
	if (offset != ret_stat->st_size || fchmod(fd, 0755) < 0 ||
	    fcntl(fd, F_ADD_SEALS, SEALS) < 0)
		sw_close_fd(&fd);
	return fd;
}

struct rt_sealed_copy *rt_sealed_copy_new(const char *program, const char *directory)
{
	sw_autofree char *path = sw_find_program(program), *link_target = NULL;
	struct rt_sealed_copy *s;
	struct stat st;
	int fd = path != NULL ? copy_to_memfd(path, &st) : -1;

	if (fd < 0)
		return NULL;
	s = sw_new(struct rt_sealed_copy);
	s->link_path = sw_asprintf("%s%s", directory, strrchr(path, '/'));
	s->installed_path = take_ptr(&path);
	s->source_stat = st;
	s->fd = fd;
	pthread_mutex_init(&s->lock, NULL);
	link_target = sw_asprintf("/proc/%d/fd/%d", (int)getpid(), fd);
	(void)unlink(s->link_path); /* remove the link from an earlier run, if any */
	if (symlink(link_target, s->link_path) == 0 && access(s->link_path, X_OK) == 0)
		return s;
	rt_sealed_copy_free(s);
	return NULL;
}

const char *rt_sealed_copy_path(const struct rt_sealed_copy *s)
{
	return s->link_path;
}

void rt_sealed_copy_refresh(struct rt_sealed_copy *s)
{
	struct stat st;

	pthread_mutex_lock(&s->lock);
	if (stat(s->installed_path, &st) == 0 && !is_same_file_version(&st, &s->source_stat)) {
		sw_autoclose int fd = copy_to_memfd(s->installed_path, &st);

		/* dup3 is atomic, so a concurrent exec finds either the old copy or the new one. */
		if (fd >= 0 && dup3(fd, s->fd, O_CLOEXEC) >= 0)
			s->source_stat = st;
	}
	pthread_mutex_unlock(&s->lock);
}

void rt_sealed_copy_free(struct rt_sealed_copy *s)
{
	if (s == NULL)
		return;
	(void)unlink(s->link_path);
	sw_close_fd(&s->fd);
	pthread_mutex_destroy(&s->lock);
	free(s->link_path);
	free(s->installed_path);
	free(s);
}
