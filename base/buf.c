#include "base/buf.h"

#include "base/mem.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

void sw_buf_fini(struct sw_buf *b)
{
	free(b->data);
	*b = (struct sw_buf){.max = b->max};
}

void sw_buf_reset(struct sw_buf *b)
{
	b->len = 0;
	b->overflow = false;
	if (b->data != NULL)
		b->data[0] = 0;
}

void *sw_buf_reserve(struct sw_buf *b, size_t n)
{
	if (n > b->max || b->len > b->max - n) {
		b->overflow = true;
		return NULL;
	}
	sw_grow(b->data, b->cap, b->len + n + 1);
	return b->data + b->len;
}

bool sw_buf_add(struct sw_buf *b, const void *p, size_t n)
{
	void *space = sw_buf_reserve(b, n);

	if (space == NULL)
		return false;
	if (n > 0)
		memcpy(space, p, n);
	b->len += n;
	b->data[b->len] = 0;
	return true;
}

bool sw_buf_add_str(struct sw_buf *b, const char *s)
{
	return sw_buf_add(b, s, strlen(s));
}

bool sw_buf_add_char(struct sw_buf *b, char c)
{
	return sw_buf_add(b, &c, 1);
}

bool sw_buf_addf(struct sw_buf *b, const char *fmt, ...)
{
	va_list ap, ap_copy;
	char *space;
	int n;

	va_start(ap, fmt);
	va_copy(ap_copy, ap);
	n = vsnprintf(NULL, 0, fmt, ap);
	va_end(ap);
	space = n < 0 ? NULL : sw_buf_reserve(b, (size_t)n);
	if (space != NULL) {
		vsnprintf(space, (size_t)n + 1, fmt, ap_copy);
		b->len += (size_t)n;
	}
	va_end(ap_copy);
	return space != NULL;
}

void sw_buf_drop_front(struct sw_buf *b, size_t n)
{
	if (n >= b->len) {
		sw_buf_reset(b);
		return;
	}
	memmove(b->data, b->data + n, b->len - n + 1);
	b->len -= n;
}

char *sw_buf_take(struct sw_buf *b)
{
	char *s = b->data != NULL ? b->data : sw_strdup("");

	b->data = NULL;
	b->len = b->cap = 0;
	return s;
}

const char *sw_buf_str(const struct sw_buf *b)
{
	return b->data != NULL ? b->data : "";
}
