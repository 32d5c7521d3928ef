/**
 * Assertions are for bugs only. If the environment can cause a failure, return an error instead.
 * Assertions stay on in release builds, so side effects in their expressions are safe.
 */
#pragma once

_Noreturn void sw_assert_failed(const char *expr, const char *file, int line);

#define SW_ASSERT(x)                                              \
	do {                                                      \
		if (__builtin_expect(!(x), 0))                    \
			sw_assert_failed(#x, __FILE__, __LINE__); \
	} while (0)
