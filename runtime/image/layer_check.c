#include "runtime/image/layer_check.h"

#include "base/clock.h"
#include "base/digest.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/image/split.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>

/* Finding the place to go on from takes time too, so each call does this much in any case. */
enum { ENTRIES_PER_CALL_MIN = 100 };

/* One call's work. */
struct pass {
	struct img_layer_check *check;
	uint64_t deadline_ms;
	int dir_fd;
	uint64_t n_listed, n_compared;
	bool is_out_of_time;
	struct sw_error mismatch;
};

static void restart_hashing(struct img_layer_check *c)
{
	if (c->hash != NULL)
		sw_sha256_end(take_ptr(&c->hash), NULL);
	c->n_hashed = 0;
}

void img_layer_check_fini(struct img_layer_check *c)
{
	restart_hashing(c);
	*c = (struct img_layer_check){0};
}

/* A lack of memory or of descriptors says nothing about the layer. */
static int fail_check(struct img_layer_check *c, const struct sw_error *cause, struct sw_error *err)
{
	static const int signs_of_damage[] = {ENOENT, ENOTDIR, ELOOP, EIO, EUCLEAN, EBADMSG};
	int code = cause->code;

	for (size_t i = 0; i < SW_COUNT(signs_of_damage); i++)
		if (cause->sys_errno == signs_of_damage[i])
			code = SW_ECORRUPT;
	img_layer_check_fini(c);
	return sw_fail(err, code, "%s", cause->msg);
}

static void compare_entry(struct pass *p, const struct img_split_entry *e)
{
	struct stat st;

	if (fstatat(p->dir_fd, e->path, &st, AT_SYMLINK_NOFOLLOW) != 0) {
		sw_fail_sys(&p->mismatch, errno, "/%.150s", e->path);
		return;
	}
	if (e->type != 0 && (st.st_mode & S_IFMT) != e->type)
		sw_fail(&p->mismatch, SW_ECORRUPT, "/%.150s has become another kind of file",
			e->path);
	else if (e->type == S_IFREG && (uint64_t)st.st_size != e->size)
		sw_fail(&p->mismatch, SW_ECORRUPT,
			"/%.150s has %" PRIu64 " bytes instead of %" PRIu64, e->path,
			(uint64_t)st.st_size, e->size);
	else if (e->type == S_IFREG && e->is_executable && (st.st_mode & S_IXUSR) == 0)
		sw_fail(&p->mismatch, SW_ECORRUPT, "/%.150s is no longer executable", e->path);
	p->check->unfinished_stamp += sw_hash(&st.st_ctim, sizeof st.st_ctim) ^ st.st_ino;
}

/* The listing goes on after a mismatch, because a later entry may explain it. */
static void pass_on_entry(void *ctx, const struct img_split_entry *e)
{
	struct pass *p = ctx;

	if (p->n_listed++ < p->check->n_walked || p->mismatch.code != 0 || p->is_out_of_time)
		return;
	compare_entry(p, e);
	p->check->n_walked++;
	p->n_compared++;
	p->is_out_of_time = p->n_compared >= ENTRIES_PER_CALL_MIN && sw_mono_ms() >= p->deadline_ms;
}

int img_layer_check_entries(struct img_layer_check *c, const struct img_layer_files *layer,
			    uint64_t deadline_ms, struct sw_error *err)
{
	sw_autoclose int dir_fd = open(layer->dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	struct pass p = {.check = c, .deadline_ms = deadline_ms, .dir_fd = dir_fd};
	struct sw_error cause = {0};
	int rc;

	if (dir_fd < 0)
		rc = sw_fail_sys(&cause, errno, "can't open its directory %s", layer->dir);
	else
		rc = img_split_list(layer->split_path, pass_on_entry, &p, &cause);
	if (rc == SW_EUNSUPP) {
		img_layer_check_fini(c);
		return 0;
	}
	if (rc != 0 || p.mismatch.code != 0)
		return fail_check(c, rc != 0 ? &cause : &p.mismatch, err);
	if (p.is_out_of_time)
		return 0;
	if (c->unfinished_stamp != c->stamp) {
		restart_hashing(c);
		c->needs_hashing = true;
	}
	c->stamp = c->unfinished_stamp;
	c->n_walked = c->unfinished_stamp = 0;
	return 0;
}

static int pass_on_piece(void *ctx, const struct img_split_piece *piece, struct sw_error *err)
{
	struct pass *p = ctx;

	sw_sha256_add(p->check->hash, piece->data, piece->len);
	p->check->n_hashed += piece->len;
	p->is_out_of_time = sw_mono_ms() >= p->deadline_ms;
	return p->is_out_of_time ? sw_fail(err, SW_ETIMEOUT, "out of time") : 0;
}

int img_layer_check_contents(struct img_layer_check *c, const struct img_layer_files *layer,
			     uint64_t deadline_ms, struct sw_error *err)
{
	struct pass p = {.check = c, .deadline_ms = deadline_ms};
	struct sw_error cause = {0};
	uint8_t digest[SW_SHA256_SIZE];
	char hex[SW_SHA256_HEX_SIZE];

	if (!c->needs_hashing)
		return 0;
	if (c->hash == NULL)
		c->hash = sw_sha256_new();
	if (img_split_walk_from(layer->split_path, layer->dir, c->n_hashed, pass_on_piece, &p,
				&cause) != 0)
		return p.is_out_of_time ? 0 : fail_check(c, &cause, err);
	sw_sha256_end(take_ptr(&c->hash), digest);
	c->needs_hashing = false;
	if (sw_ends_with(layer->diff_id, sw_hex(digest, sizeof digest, hex)))
		return 0;
	sw_fail(&cause, SW_ECORRUPT, "the content of a file has changed");
	return fail_check(c, &cause, err);
}

int img_layer_check_all(const struct img_layer_files *layer, struct sw_error *err)
{
	sw_auto(img_layer_check) struct img_layer_check c = {0};

	return img_layer_check_entries(&c, layer, UINT64_MAX, err)
		       ?: img_layer_check_contents(&c, layer, UINT64_MAX, err);
}
