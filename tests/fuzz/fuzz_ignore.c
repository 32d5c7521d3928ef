// links: front
/* Input: an ignore file and, after its first zero byte, a path. Matching must always terminate. */
#include "base/mem.h"
#include "base/str.h"
#include "runtime/builder/front/ignore.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	sw_autofree char *text = sw_strndup((const char *)p, n);
	size_t used = strlen(text);
	sw_autofree char *path =
		used < n ? sw_strndup((const char *)p + used + 1, n - used - 1) : sw_strdup("a/b");
	char **lines = bld_ignore_parse(text, used);
	struct bld_ignore *ignore = NULL;
	struct sw_error err;

	if (bld_ignore_new(lines, &ignore, &err) == 0) {
		(void)bld_ignore_excludes(ignore, path);
		(void)bld_ignore_may_reinclude(ignore, path);
	}
	bld_ignore_free(ignore);
	sw_strv_free(lines);
	return 0;
}
