// links: base
// seeds: samples encoded_text
// mutations: 8000
/* Fuzzes the decoder of text files. What it makes of UTF-16 must be valid UTF-8. */
#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/text.h"
#include "base/utf8.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	sw_autofree char *text = NULL;
	struct sw_error err;
	size_t len;

	if (sw_text_decode((const char *)p, n, &text, &len, &err) != 0)
		return 0;
	SW_ASSERT(text[len] == 0);
	if (n >= 2 && (p[0] == 0 || p[1] == 0))
		SW_ASSERT(strlen(text) == len && sw_utf8_check(text, "the result", &err) == 0);
	return 0;
}
