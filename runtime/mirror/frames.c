#include "runtime/mirror/frames.h"

#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"

#include <errno.h>
#include <isa-l/crc64.h>

struct frame_head {
	uint64_t len, checksum;
};

struct frames frames_open(int fd, const char *noun, uint64_t max_bytes, struct sw_error *err)
{
	return (struct frames){.fd = fd,
			       .noun = noun,
			       .err = err,
			       .max_bytes = max_bytes,
			       .frame = sw_alloc(sizeof(struct frame_head) + FRAME_MAX_BYTES)};
}

void frames_fini(struct frames *f)
{
	free(take_ptr(&f->frame));
}

static uint8_t *payload(const struct frames *f)
{
	return f->frame + sizeof(struct frame_head);
}

/* ---- writing ---- */

void frames_flush(struct frames *f)
{
	struct frame_head head = {f->len, crc64_ecma_refl(f->checksum, payload(f), f->len)};
	int rc;

	f->len = 0;
	if (head.len == 0 || f->err->code != 0)
		return;
	f->checksum = head.checksum;
	f->n_bytes += sizeof head + head.len;
	memcpy(f->frame, &head, sizeof head);
	uint64_t began_us = sw_mono_us();

	rc = f->n_bytes > f->max_bytes ? -ENOSPC
				       : sw_write_all(f->fd, f->frame, sizeof head + head.len);
	f->write_us += sw_mono_us() - began_us;
	if (rc != 0)
		sw_fail_sys(f->err, -rc, "can't write the %s", f->noun);
}

void frames_put(struct frames *f, const void *p, size_t n)
{
	for (const uint8_t *next = p; n > 0;) {
		size_t part = n < FRAME_MAX_BYTES - f->len ? n : FRAME_MAX_BYTES - f->len;

		memcpy(payload(f) + f->len, next, part);
		f->len += part;
		next += part;
		n -= part;
		if (f->len == FRAME_MAX_BYTES)
			frames_flush(f);
	}
}

void frames_put_number(struct frames *f, uint64_t number)
{
	frames_put(f, &number, sizeof number);
}

void frames_put_sized(struct frames *f, const void *p, size_t n)
{
	uint32_t len = (uint32_t)n;

	frames_put(f, &len, sizeof len);
	frames_put(f, p, n);
}

/* ---- reading ---- */

void frames_reject(struct frames *f, const char *reason)
{
	if (f->err->code == 0)
		sw_fail(f->err, SW_ECORRUPT, "the %s is damaged: %s", f->noun, reason);
}

/* Returns the number of bytes read, which is less than `n` only at the end or after an error. */
static size_t read_up_to(struct frames *f, void *p, size_t n)
{
	size_t done = 0;

	while (done < n && f->err->code == 0) {
		ssize_t part = read(f->fd, (uint8_t *)p + done, n - done);

		if (part == 0)
			break;
		if (part > 0)
			done += (size_t)part;
		else if (errno != EINTR)
			sw_fail_sys(f->err, errno, "can't read the %s", f->noun);
	}
	return done;
}

static void read_frame(struct frames *f)
{
	struct frame_head head = {0};
	bool has_head = read_up_to(f, &head, sizeof head) == sizeof head;

	f->len = f->position = 0;
	if (has_head && (head.len == 0 || head.len > FRAME_MAX_BYTES))
		frames_reject(f, "a frame has an impossible size");
	else if (!has_head || read_up_to(f, payload(f), head.len) != head.len)
		frames_reject(f, "it ends early");
	else if (crc64_ecma_refl(f->checksum, payload(f), head.len) != head.checksum)
		frames_reject(f, "a checksum is wrong");
	else
		f->len = head.len;
	f->checksum = head.checksum;
}

void frames_get(struct frames *f, void *p, size_t n)
{
	for (size_t done = 0; done < n && f->err->code == 0;) {
		size_t part = n - done < f->len - f->position ? n - done : f->len - f->position;

		memcpy((uint8_t *)p + done, payload(f) + f->position, part);
		f->position += part;
		done += part;
		if (done < n)
			read_frame(f);
	}
	if (f->err->code != 0)
		memset(p, 0, n);
}

uint64_t frames_get_number(struct frames *f)
{
	uint64_t number = 0;

	frames_get(f, &number, sizeof number);
	return number;
}

size_t frames_get_sized(struct frames *f, void *p, size_t size)
{
	uint32_t len = 0;

	frames_get(f, &len, sizeof len);
	if (len >= size) {
		frames_reject(f, "a field is too long");
		len = 0;
	}
	frames_get(f, p, len);
	((char *)p)[len] = 0;
	return len;
}

void frames_get_name(struct frames *f, char name[256])
{
	size_t len = frames_get_sized(f, name, 256);

	if (len == 0 || strcspn(name, "/") != len || sw_streq(name, ".") || sw_streq(name, ".."))
		frames_reject(f, "a name is not valid");
}

void frames_expect_end(struct frames *f)
{
	char extra;

	if (f->position != f->len || read_up_to(f, &extra, 1) != 0)
		frames_reject(f, "data follows its end");
}
