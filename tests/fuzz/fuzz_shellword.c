// links: front
// seeds: strings tests/unit/test_shellword.c
// seeds: matches tests/data/builder/*.txt (\S*\$\{\S+)
// first byte: 0 15
// mutations: 8000
/*
 * Fuzzes shell-style expansion in Dockerfiles, including every form of ${…}. The first input byte
 * sets the options. Expansion must terminate and stay within its limits.
 */
#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/builder/front/shellword.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

static const char *fake_getenv(void *ctx, const char *name)
{
	(void)ctx;
	return *name == 'a' ? "/usr/local:/usr/bin" : *name == 'b' ? "" : NULL;
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct bld_shell_options options = {.get_var = fake_getenv};
	sw_autofree char *text = NULL, *word = NULL;
	struct sw_error err;
	char **words = NULL;

	if (n == 0)
		return 0;
	options.escape = p[0] & 1 ? '`' : '\\';
	options.keep_quotes = p[0] & 2;
	options.keep_escapes = p[0] & 4;
	options.keep_unset_vars = p[0] & 8;
	options.disable_quoting = p[0] & 16;
	text = sw_strndup((const char *)p + 1, n - 1);
	if (bld_shell_expand(&options, text, &word, &err) == 0)
		SW_ASSERT(strlen(word) <= BLD_WORD_MAX_BYTES);
	if (bld_shell_expand_words(&options, text, &words, &err) == 0)
		sw_strv_free(words);
	return 0;
}
