/*
 * Receives a directory from a client's session. The client lists its files, and sends the content of
 * those that we request, several at a time.
 */
#include "cli/buildkit/solve.h"

#include "base/dir.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/ordered_map.h"
#include "base/percent.h"
#include "base/str.h"
#include "proto/msg.h"
#include "runtime/builder/front/ignore.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/stat.h>

enum { REQUESTS_MAX = 64, NS_PER_S = 1000000000 };

/* The bits of Go's fs.FileMode. */
#define GO_DIR     (1U << 31)
#define GO_SYMLINK (1U << 27)
#define GO_SPECIAL \
	(1U << 26 | 1U << 25 | 1U << 24 | 1U << 21 | 1U << 19) /* devices, pipes, sockets */

struct receiver {
	const struct transfer *transfer;
	int root_fd;
	Bk__FileInfo **files;
	size_t n_files, cap_files;
	size_t n_considered;           /* the files before this one need no further request */
	struct ordered_map open_files; /* number -> its descriptor plus 1 */
	uint64_t n_bytes;
	bool list_has_ended, has_finished;
};

static void receiver_fini(struct receiver *r)
{
	struct ordered_map_iter it = ordered_map_begin(&r->open_files);

	for (void *fd; (fd = ordered_map_next(&it)) != NULL;)
		close((int)(intptr_t)fd - 1);
	ordered_map_fini(&r->open_files);
	for (size_t i = 0; i < r->n_files; i++)
		msg_free(&r->files[i]->base);
	free(r->files);
	sw_close_fd(&r->root_fd);
}

/* ---- files ---- */

static mode_t permissions_of(const Bk__FileInfo *f)
{
	return (f->mode & 0777) | (f->mode >> 23 & 1 ? S_ISUID : 0) |
	       (f->mode >> 22 & 1 ? S_ISGID : 0) | (f->mode >> 20 & 1 ? S_ISVTX : 0);
}

static bool is_regular(const Bk__FileInfo *f)
{
	return (f->mode & (GO_DIR | GO_SYMLINK | GO_SPECIAL)) == 0;
}

static const char *name_of(const Bk__FileInfo *f)
{
	return strrchr(f->path, '/') != NULL ? strrchr(f->path, '/') + 1 : f->path;
}

/* Opens the file's directory, which must be reached without links or leaving the root. */
static int open_parent(const struct receiver *r, const Bk__FileInfo *f, struct sw_error *err)
{
	const struct open_how how = {.flags = O_RDONLY | O_DIRECTORY | O_CLOEXEC,
				     .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS};
	const char *name = name_of(f);
	sw_autofree char *dir =
		name > f->path ? sw_strndup(f->path, (size_t)(name - f->path)) : sw_strdup(".");
	int fd = *name != 0 && !sw_streq(name, ".") && !sw_streq(name, "..")
			 ? sw_openat2(r->root_fd, dir, &how)
			 : -1;

	return fd >= 0 ? fd
		       : sw_fail(err, SW_EINVAL,
				 "the path \"%.200s\" is not inside the build context", f->path);
}

static int add_file(struct receiver *r, const Bk__FileInfo *f, struct sw_error *err)
{
	sw_autoclose int dir_fd = open_parent(r, f, err);

	if (dir_fd < 0)
		return err->code;
	if (r->n_files == BLD_CONTEXT_ENTRIES_MAX)
		return sw_fail(err, SW_ETOOBIG, "the build context has more than %d files",
			       BLD_CONTEXT_ENTRIES_MAX);
	sw_grow(r->files, r->cap_files, r->n_files + 1);
	r->files[r->n_files++] = msg_clone(&f->base);
	if ((f->mode & GO_DIR) != 0
		    ? mkdirat(dir_fd, name_of(f), 0700) != 0 ||
			      fchmodat(dir_fd, name_of(f), permissions_of(f), 0) != 0
		    : (f->mode & GO_SYMLINK) != 0 &&
			      symlinkat(f->link_target, dir_fd, name_of(f)) != 0)
		return sw_fail_sys(err, errno, "can't create %.200s", f->path);
	return 0;
}

static void send_packet(const struct receiver *r, Bk__PacketType type, size_t number)
{
	Bk__Packet packet = BK__PACKET__INIT;

	packet.type = type;
	packet.number = (uint32_t)number;
	/* The next receive notices a failure. */
	(void)!rpc_blocking_send(&r->transfer->client->thread.call, &packet.base, NULL);
}

static int request_files(struct receiver *r, struct sw_error *err)
{
	for (; r->n_considered < r->n_files && ordered_map_count(&r->open_files) < REQUESTS_MAX;
	     r->n_considered++) {
		const Bk__FileInfo *f = r->files[r->n_considered];

		if (!is_regular(f))
			continue;
		sw_autoclose int dir_fd = open_parent(r, f, err);
		int fd = dir_fd >= 0 ? openat(dir_fd, name_of(f),
					      O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)
				     : -1;

		if (fd < 0)
			return dir_fd < 0 ? err->code
					  : sw_fail_sys(err, errno, "can't create %.200s", f->path);
		ordered_map_set(&r->open_files, ordered_map_id_key(r->n_considered),
				(void *)(intptr_t)(fd + 1));
		send_packet(r, BK__PACKET_TYPE__PACKET_REQUEST, r->n_considered);
	}
	if (r->list_has_ended && !r->has_finished && ordered_map_count(&r->open_files) == 0) {
		r->has_finished = true;
		send_packet(r, BK__PACKET_TYPE__PACKET_FINISH, 0);
	}
	return 0;
}

static int write_data(struct receiver *r, const Bk__Packet *p, struct sw_error *err)
{
	int fd = (int)(intptr_t)ordered_map_get(&r->open_files, ordered_map_id_key(p->number)) - 1,
	    rc;

	if (fd < 0 || r->files == NULL)
		return sw_fail(err, SW_EINVAL, "the client sent a file that was not requested");
	if ((r->n_bytes += p->data.len) >> 30 >= BLD_CONTEXT_GIB_MAX)
		return sw_fail(err, SW_ETOOBIG, "the build context is larger than %d GiB",
			       BLD_CONTEXT_GIB_MAX);
	if (p->data.len > sw_disk_room(fd))
		return sw_fail(err, SW_EFULL,
			       "not enough disk space for the build context: exclude files with "
			       ".dockerignore, or prune images");
	if (p->data.len > 0) {
		rc = sw_write_all(fd, p->data.data, p->data.len);
	} else {
		rc = fchmod(fd, permissions_of(r->files[p->number])) == 0 ? 0 : -errno;
		ordered_map_remove(&r->open_files, ordered_map_id_key(p->number));
		close(fd);
	}
	return rc == 0 ? 0 : sw_fail_sys(err, -rc, "can't write %.200s", r->files[p->number]->path);
}

/* This comes last, because creating a file changes the time of its directory. */
static void set_times(const struct receiver *r)
{
	for (size_t i = 0; i < r->n_files; i++) {
		const struct timespec time = {.tv_sec = r->files[i]->mtime_ns / NS_PER_S},
				      times[] = {time, time};
		sw_autoclose int dir_fd = open_parent(r, r->files[i], NULL);

		(void)utimensat(dir_fd, name_of(r->files[i]), times, AT_SYMLINK_NOFOLLOW);
	}
}

static int handle_packet(struct receiver *r, const Bk__Packet *p, struct sw_error *err)
{
	switch (p->type) {
	case BK__PACKET_TYPE__PACKET_INFO:
		r->list_has_ended |= p->info == NULL;
		return p->info != NULL ? add_file(r, p->info, err) : 0;
	case BK__PACKET_TYPE__PACKET_DATA:
		return write_data(r, p, err);
	case BK__PACKET_TYPE__PACKET_ERROR:
		return sw_fail(err, SW_EINVAL, "%.*s", (int)p->data.len,
			       p->data.len > 0 ? (const char *)p->data.data : "");
	default:
		return 0;
	}
}

/* ---- the call ---- */

/* A header holds only printable ASCII. For anything else, a second header announces escapes. */
static void add_headers(char ***headers, const char *key, char *const *values)
{
	sw_autofree char *marker = sw_asprintf("%s-encoded", key);
	bool must_escape = false;

	for (char *const *v = values; v != NULL && *v != NULL; v++)
		for (const unsigned char *c = (const unsigned char *)*v; *c != 0; c++)
			must_escape |= *c <= ' ' || *c > '~';
	for (char *const *v = values; v != NULL && *v != NULL; v++) {
		sw_autofree char *text = must_escape ? sw_url_encode(*v) : sw_strdup(*v);

		*headers = sw_strv_add(sw_strv_add(*headers, key), text);
	}
	if (must_escape)
		*headers = sw_strv_add(sw_strv_add(*headers, marker), "1");
}

static int receive_packets(struct receiver *r, struct sw_error *err)
{
	for (;;) {
		sw_automsg Bk__Packet *packet = NULL;
		int rc = rpc_blocking_receive(&r->transfer->client->thread.call, &packet, err);

		if (rc != 0 || packet == NULL)
			return rc;
		if (handle_packet(r, packet, err) != 0 || request_files(r, err) != 0)
			return err->code;
	}
}

int transfer_directory(const struct transfer *t, const char *dir, struct sw_error *err)
{
	sw_auto(receiver) struct receiver r = {.transfer = t, .root_fd = -1};
	sw_autostrv char **headers = NULL;
	struct rpc_method method = session_files;
	int rc;

	if (mkdir(dir, 0755) != 0 ||
	    (r.root_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0)
		return sw_fail_sys(err, errno, "can't create %s", dir);
	add_headers(&headers, "dir-name", (char *[]){(char *)t->name, NULL});
	add_headers(&headers, "followpaths", t->only);
	add_headers(&headers, "exclude-patterns", t->excluded);
	method.headers = headers;
	rc = session_call(t->client, t->session, &method, NULL, err) ?: receive_packets(&r, err);
	rpc_blocking_hang_up(&t->client->thread.call); /* the call must not outlive `method` */
	if (rc != 0)
		return rc;
	if (!r.has_finished)
		return sw_fail(err, SW_EINVAL, "the client did not send all the files");
	set_times(&r);
	return 0;
}
