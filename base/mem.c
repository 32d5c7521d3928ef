#include "base/mem.h"

#include "base/assert.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static void *check_allocation(void *p)
{
	SW_ASSERT(p != NULL);
	return p;
}

void *sw_alloc(size_t n)
{
	return check_allocation(calloc(1, n ? n : 1));
}

void *sw_realloc(void *p, size_t n)
{
	return check_allocation(realloc(p, n ? n : 1));
}

void *sw_memdup(const void *p, size_t n)
{
	void *copy = sw_alloc(n);

	if (n > 0)
		memcpy(copy, p, n);
	return copy;
}

char *sw_strdup(const char *s)
{
	return s == NULL ? NULL : sw_memdup(s, strlen(s) + 1);
}

char *sw_strndup(const char *s, size_t n)
{
	size_t len = n > 0 ? strnlen(s, n) : 0; /* `s` may be NULL if `n` is 0 */
	char *p = sw_alloc(len + 1);

	if (len > 0)
		memcpy(p, s, len);
	return p;
}

char *sw_asprintf(const char *fmt, ...)
{
	va_list ap;
	char *s = NULL;
	int n;

	va_start(ap, fmt);
	n = vasprintf(&s, fmt, ap);
	va_end(ap);
	SW_ASSERT(n >= 0);
	return s;
}

void *sw_try_alloc(size_t max, size_t n)
{
	return n > max ? NULL : calloc(1, n ? n : 1);
}
