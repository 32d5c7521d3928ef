// links: front
// seeds: strings tests/unit/test_ignore.c
// seeds: files tests/integration/storefront/.dockerignore
// mutations: 8000
/*
 * Fuzzes .dockerignore patterns. The input is the text of a .dockerignore file, a NUL byte, and a
 * path to match. Matching must always terminate.
 */
#include "base/mem.h"
#include "base/str.h"
#include "runtime/builder/front/ignore.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	sw_autofree char *text = sw_strndup((const char *)p, n);
	size_t text_len = strlen(text);
	sw_autofree char *path =
		text_len < n ? sw_strndup((const char *)p + text_len + 1, n - text_len - 1)
			     : sw_strdup("a/b");
	char **lines = bld_ignore_parse(text, text_len);
	struct bld_ignore *ignore = NULL;
	struct sw_error err;

	if (bld_ignore_new(lines, &ignore, &err) == 0) {
		(void)bld_ignore_is_excluded(ignore, path);
		(void)bld_ignore_may_reinclude(ignore, path);
	}
	bld_ignore_free(ignore);
	sw_strv_free(lines);
	return 0;
}
