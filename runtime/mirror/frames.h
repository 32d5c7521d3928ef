/**
 * Reads and writes indexes and deltas as frames. Each frame has a checksum of itself and all earlier
 * frames, so a reader never sees damaged bytes. The first error is kept, and later calls do nothing.
 */
#pragma once

#include "base/error.h"

#include <stddef.h>
#include <stdint.h>

_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__,
	       "numbers are stored as they are in memory");

enum { FRAME_MAX_BYTES = 256 << 10 };

struct frames {
	int fd;
	const char *noun; /* for messages: "index" or "delta" */
	struct sw_error *err;
	uint64_t max_bytes; /* a writer's limit */
	uint64_t n_bytes, checksum;
	uint64_t write_us;    /* spent on writing, which may mean waiting for the network */
	size_t len, position; /* in the current frame */
	uint8_t *frame;
};

/** `err` must be zeroed. Several streams may share it, so that one's error stops them all. */
struct frames frames_open(int fd, const char *noun, uint64_t max_bytes, struct sw_error *err);
void frames_fini(struct frames *f);

void frames_put(struct frames *f, const void *p, size_t n);
void frames_put_number(struct frames *f, uint64_t number);
/** Writes a length, and then the bytes. */
void frames_put_sized(struct frames *f, const void *p, size_t n);
void frames_flush(struct frames *f);

/** After an error, these functions yield zeros. */
void frames_get(struct frames *f, void *p, size_t n);
uint64_t frames_get_number(struct frames *f);
/** Reads what frames_put_sized wrote, appends a NUL within `size`, and returns the length. */
size_t frames_get_sized(struct frames *f, void *p, size_t size);
/** Reads the name of a directory's entry. */
void frames_get_name(struct frames *f, char name[256]);
void frames_expect_end(struct frames *f);
/** Records SW_ECORRUPT. */
void frames_reject(struct frames *f, const char *reason);
