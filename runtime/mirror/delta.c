#include "runtime/mirror/delta.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/mirror/survey.h"

#include <errno.h>
#include <sys/param.h>

enum { READ_BYTES = 8 * MIRROR_BLOCK_BYTES };

void delta_open(struct delta *d, const struct mirror_scan *scan, struct sw_error *err)
{
	*d = (struct delta){.out = frames_open(scan->delta_fd, "delta", scan->max_bytes, err),
			    .is_unwanted = (scan->flags & MIRROR_INDEX_ONLY) != 0,
			    .buffer = sw_alloc(READ_BYTES)};
}

uint64_t delta_close(struct delta *d)
{
	frames_flush(&d->out);
	frames_fini(&d->out);
	free(d->buffer);
	free(d->surveyed);
	return d->out.n_bytes;
}

static void put_type(struct delta *d, enum delta_record record)
{
	frames_put(&d->out, &(uint8_t){(uint8_t)record}, 1);
}

static void enter_directories(struct delta *d)
{
	for (; d->n_entered < d->depth; d->n_entered++) {
		if (d->n_entered == 0) {
			frames_put(&d->out, DELTA_MAGIC, strlen(DELTA_MAGIC));
			continue;
		}
		put_type(d, DELTA_ENTER);
		frames_put_sized(&d->out, d->names[d->n_entered], strlen(d->names[d->n_entered]));
	}
}

bool delta_enter(struct delta *d, const char *name)
{
	if (d->depth == SW_COUNT(d->names))
		return false;
	d->names[d->depth++] = name;
	return true;
}

bool delta_is_entered(const struct delta *d)
{
	return d->n_entered == d->depth;
}

void delta_leave(struct delta *d, const struct attrs *attrs)
{
	if (attrs != NULL && !d->is_unwanted)
		enter_directories(d);
	if (delta_is_entered(d)) {
		put_type(d, DELTA_LEAVE);
		frames_put_sized(&d->out, attrs != NULL ? attrs->bytes : "",
				 attrs != NULL ? attrs->len : 0);
		d->n_entered--;
	}
	d->depth--;
}

void delta_put(struct delta *d, enum delta_record record, const char *name, const void *p, size_t n)
{
	if (d->is_unwanted)
		return;
	enter_directories(d);
	put_type(d, record);
	frames_put_sized(&d->out, name, strlen(name));
	if (p != NULL)
		frames_put_sized(&d->out, p, n);
}

char *delta_path(const struct delta *d, const char *name)
{
	struct sw_buf path = SW_BUF_INIT(SW_COUNT(d->names) * 256 + 256);

	for (size_t i = 1; i < d->depth; i++)
		sw_buf_addf(&path, "%s/", d->names[i]);
	sw_buf_add_str(&path, name);
	return sw_buf_take(&path);
}

/* ---- a file's content ---- */

static void announce(struct delta *d, struct delta_file *f)
{
	f->has_changed = true;
	if (f->is_announced || d->is_unwanted)
		return;
	f->is_announced = true;
	delta_put(d, f->is_new ? DELTA_CREATE : DELTA_PATCH, f->name, NULL, 0);
	frames_put_number(&d->out, f->size);
}

/* `p` is NULL for a hole. */
static void put_block(struct delta *d, struct delta_file *f, uint64_t number, const void *p,
		      size_t n)
{
	announce(d, f);
	if (d->is_unwanted)
		return;
	put_type(d, p != NULL ? DELTA_BLOCK : DELTA_HOLE);
	frames_put_number(&d->out, number);
	if (p != NULL)
		frames_put_sized(&d->out, p, n);
}

/* The old blocks before `number` that have not been compared are zeros now. */
static void clear_old_blocks(struct delta *d, struct indexes *x, struct delta_file *f,
			     struct index_block *old, uint64_t number)
{
	for (; old->number < number; *old = index_get_block(x))
		if (old->number < (f->size + MIRROR_BLOCK_BYTES - 1) / MIRROR_BLOCK_BYTES)
			put_block(d, f, old->number, NULL, 0);
}

/* If the old index has the block with this quick print, the new one gets the same entry. */
static bool keep_block(struct indexes *x, struct index_block *old, uint64_t number,
		       const struct quick_print *quick)
{
	if (!x->trusts_quick_prints || old->number != number ||
	    !quick_print_equal(&old->quick, quick))
		return false;
	index_put_block(x, old);
	*old = index_get_block(x);
	return true;
}

/* Both prints and the delta are made from the one reading in `p`, since the file may be changing. */
static void compare_block(struct delta *d, struct indexes *x, struct delta_file *f,
			  struct index_block *old, uint64_t number, const uint8_t *p, size_t n)
{
	struct index_block block = {.number = number};

	if (block_is_zero(p, n))
		return;
	if (x == NULL) {
		put_block(d, f, number, p, n);
		return;
	}
	clear_old_blocks(d, x, f, old, number);
	if (x->new_has_quick_prints)
		block.quick = quick_print_of(&x->quick_key, p, n);
	if (x->new_has_quick_prints && keep_block(x, old, number, &block.quick))
		return;
	block.print = index_fingerprint(x, p, n);
	if (old->number != number || !fingerprint_equal(&old->print, &block.print))
		put_block(d, f, number, p, n);
	if (old->number == number)
		*old = index_get_block(x);
	index_put_block(x, &block);
}

/* A file that shrinks meanwhile is filled up with zeros. The next scan sees that it has changed. */
static int read_part(struct delta *d, const struct delta_file *f, uint64_t position, size_t n)
{
	size_t done = 0;

	while (done < n) {
		ssize_t part = pread(f->fd, d->buffer + done, n - done,
				     (off_t)(f->offset + position + done));

		if (part < 0)
			return -errno;
		if (part == 0)
			break;
		done += (size_t)part;
	}
	memset(d->buffer + done, 0, n - done);
	return 0;
}

/* Returns the start of the first block at or after `position` that is not a hole. */
static uint64_t skip_holes(const struct delta_file *f, uint64_t position)
{
	off_t data = f->size > READ_BYTES ? lseek(f->fd, (off_t)(f->offset + position), SEEK_DATA)
					  : (off_t)(f->offset + position);

	if (data < 0)
		return errno == ENXIO ? f->size : position;
	return ((uint64_t)data - f->offset) / MIRROR_BLOCK_BYTES * MIRROR_BLOCK_BYTES;
}

/* `n` is READ_BYTES at most. */
static int compare_part(struct delta *d, struct indexes *x, struct delta_file *f,
			struct index_block *old, uint64_t position, size_t n)
{
	int rc = read_part(d, f, position, n);

	for (size_t at = 0; rc == 0 && at < n; at += MIRROR_BLOCK_BYTES)
		compare_block(d, x, f, old, (position + at) / MIRROR_BLOCK_BYTES, d->buffer + at,
			      MIN(n - at, MIRROR_BLOCK_BYTES));
	return rc;
}

/* Every byte is read, as otherwise. The survey only finds the few blocks that need a second look. */
static int compare_surveyed(struct delta *d, struct indexes *x, struct delta_file *f,
			    struct index_block *old, uint64_t position, size_t n)
{
	int rc = 0;

	if (d->surveyed == NULL)
		d->surveyed = sw_new_n(struct surveyed_block, SURVEY_BLOCKS_MAX);
	survey_take(&(struct survey){f->fd, f->offset + position, n, &x->quick_key, d->surveyed});
	for (size_t at = 0; rc == 0 && at < n && d->out.err->code == 0; at += MIRROR_BLOCK_BYTES) {
		const struct surveyed_block *b = &d->surveyed[at / MIRROR_BLOCK_BYTES];
		uint64_t number = (position + at) / MIRROR_BLOCK_BYTES;

		if (b->state == BLOCK_ZERO)
			continue;
		clear_old_blocks(d, x, f, old, number);
		if (b->state == BLOCK_UNREAD || !keep_block(x, old, number, &b->print))
			rc = compare_part(d, x, f, old, position + at,
					  MIN(n - at, MIRROR_BLOCK_BYTES));
	}
	return rc;
}

int delta_compare_file(struct delta *d, struct indexes *x, struct delta_file *f)
{
	struct index_block old = {.number = INDEX_NO_BLOCK};
	bool surveys = !f->is_new && x->trusts_quick_prints && survey_is_worthwhile(f->size);
	size_t step = surveys ? SURVEY_BLOCKS_MAX * MIRROR_BLOCK_BYTES : READ_BYTES;

	if (!f->is_new)
		old = index_get_block(x);
	for (uint64_t position = 0; position < f->size && d->out.err->code == 0 &&
				    (position = skip_holes(f, position)) < f->size;
	     position += step) {
		size_t n = MIN(f->size - position, step);
		int rc = surveys ? compare_surveyed(d, x, f, &old, position, n)
				 : compare_part(d, x, f, &old, position, n);

		if (rc != 0)
			return rc;
	}
	clear_old_blocks(d, x, f, &old, INDEX_NO_BLOCK);
	if (x != NULL)
		index_put_block(x, &old);
	if (f->is_new || f->has_changed)
		announce(d, f);
	if (f->is_announced) {
		put_type(d, DELTA_CLOSE);
		frames_put_sized(&d->out, f->attrs->bytes, f->attrs->len);
	}
	return 0;
}
