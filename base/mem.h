/**
 * Memory allocation, and automatic cleanup at the end of a scope.
 *
 * sw_alloc and related functions are for small, bounded sizes. They abort when memory runs out.
 * Continuing would be unsafe: if an allocation failed while a manager was applying a Raft log
 * entry, that manager would end up with a different state from the others. For sizes that come
 * from untrusted input, use sw_try_alloc, which takes a limit and does not abort.
 */
#pragma once

#include <stddef.h>
#include <stdlib.h>
#include <unistd.h>

void *sw_alloc(size_t n); /* returns zeroed memory */
void *sw_realloc(void *p, size_t n);
void *sw_memdup(const void *p, size_t n);
char *sw_strdup(const char *s); /* returns NULL if `s` is NULL */
char *sw_strndup(const char *s, size_t n);
char *sw_asprintf(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

/** Returns zeroed memory, or NULL if n > max or memory has run out. */
void *sw_try_alloc(size_t max, size_t n);

/** These allocate a zeroed object, or an array of `n` of them. Example: sw_new(struct x). */
#define sw_new(type)      ((type *)sw_alloc(sizeof(type)))
#define sw_new_n(type, n) ((type *)sw_alloc(sizeof(type) * (size_t)(n)))

/**
 * Grows the array `vec`, doubling its capacity `cap` until at least `min_count` elements fit.
 */
#define sw_grow(vec, cap, min_count)                                     \
	do {                                                             \
		size_t _min_count = (size_t)(min_count);                 \
		if (_min_count > (size_t)(cap)) {                        \
			size_t _cap = (size_t)(cap) ? (size_t)(cap) : 4; \
			while (_cap < _min_count)                        \
				_cap *= 2;                               \
			(vec) = sw_realloc((vec), _cap * sizeof *(vec)); \
			(cap) = (__typeof__(cap))_cap;                   \
		}                                                        \
	} while (0)

/**
 * Frees the pointer that `pp` points to. Throughout the code, the suffix _p marks a function that
 * takes the address of a variable, as the cleanup attribute requires.
 */
static inline void sw_free_p(void *pp)
{
	free(*(void **)pp);
}

static inline void sw_close_fd(int *fd)
{
	if (*fd >= 0)
		close(*fd);
	*fd = -1;
}

/**
 * These free or close a local variable at the end of its scope. To keep the value, move it out of
 * the variable with take_ptr or take_fd.
 */
#define sw_autofree  __attribute__((cleanup(sw_free_p)))
#define sw_autoclose __attribute__((cleanup(sw_close_fd)))
/**
 * Calls TYPE_fini on a local struct at the end of its scope. For example:
 *
 *	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(1024);
 */
#define sw_auto(type) __attribute__((cleanup(type##_fini)))

/** Sets *pp to NULL, and returns its previous value. */
#define take_ptr(pp)                          \
	({                                    \
		__typeof__(*(pp)) _p = *(pp); \
		*(pp) = NULL;                 \
		_p;                           \
	})

/** Sets *fd to -1, and returns its previous value. */
static inline int take_fd(int *fd)
{
	int taken = *fd;
	*fd = -1;
	return taken;
}

#define container_of(ptr, type, member) ((type *)((char *)(ptr)-offsetof(type, member)))
/** The number of elements in the array `a`. */
#define SW_COUNT(a) (sizeof(a) / sizeof *(a))
