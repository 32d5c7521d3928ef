#include <sanitizer/asan_interface.h>

/*
 * clang links a fuzzer with libstdc++ and libm before the sanitizer's shared runtime. That is
 * harmless, because neither of them defines malloc().
 */
const char *__asan_default_options(void)
{
	return "verify_asan_link_order=0";
}
