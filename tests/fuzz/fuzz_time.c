// links: cli_output
// seeds: matches tests/unit/test_cli_text.c "([^"\n]*\d[^"\n]*)"
// mutations: 8000
/* Fuzzes the parser of the times that people type. An age never lies in the future. */
#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/output/human.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	const int64_t now_ms = 1774767600000;
	sw_autofree char *text = sw_strndup((const char *)p, n);
	struct sw_error err;
	int64_t ms, age_ms;

	if (human_parse_time(text, now_ms, &ms, &err) == 0 && unit_parse_age(text, &age_ms))
		SW_ASSERT(ms <= now_ms);
	return 0;
}
