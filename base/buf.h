/** A byte buffer that grows up to a fixed limit. The content is always followed by a NUL. */
#pragma once

#include "base/error.h"
#include "base/mem.h"

#include <stddef.h>
#include <stdint.h>

struct sw_buf {
	char *data; /* NULL until the first append */
	size_t len, cap;
	size_t max;    /* maximum length of the content */
	bool overflow; /* an append was refused, so the content is incomplete */
};

#define SW_BUF_INIT(limit)     \
	{                      \
		.max = (limit) \
	}

void sw_buf_fini(struct sw_buf *b);
/** Empties the buffer and clears `overflow`, but keeps the memory. */
void sw_buf_reset(struct sw_buf *b);
/** Returns false and appends nothing if the limit would be exceeded. */
bool sw_buf_add(struct sw_buf *b, const void *p, size_t n);
/** These work like sw_buf_add, but append a string, a character or formatted text. */
bool sw_buf_add_str(struct sw_buf *b, const char *s);
bool sw_buf_add_char(struct sw_buf *b, char c);
bool sw_buf_addf(struct sw_buf *b, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/**
 * Reserves `n` bytes at the end of the content and returns their address, or NULL if that would
 * exceed the limit. The caller fills them in, and then increases `len`.
 */
void *sw_buf_reserve(struct sw_buf *b, size_t n);
/** Drops the first n bytes. */
void sw_buf_drop_front(struct sw_buf *b, size_t n);
/** Returns the content as a string that the caller frees; the buffer is empty afterward. */
char *sw_buf_take(struct sw_buf *b);
/** Returns the content as a string. Never returns NULL. */
const char *sw_buf_str(const struct sw_buf *b);
