// links: log
// seeds: strings tests/unit/test_log.c
// mutations: 8000
/*
 * Fuzzes the parser of a log's records, and compares the search with a plain one. The input's first
 * line is the text to search for.
 */
#include "base/assert.h"
#include "base/mem.h"
#include "runtime/log/reader.h"

#include <string.h>
#include <strings.h>

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	const char *data = (const char *)p, *expected = NULL;
	sw_autofree char *text = sw_strndup(data, n);
	size_t len = strcspn(text, "\n");
	struct log_record record;
	struct sw_search search;
	struct sw_error err;

	if (log_parse_line(data, n, &record))
		SW_ASSERT(record.time_ns >= 0 && record.text + record.len == data + n);
	text[len] = 0;
	if (sw_search_init(&search, text, true, &err) != 0)
		return 0;
	for (size_t i = len; expected == NULL && i + len <= n; i++)
		if (strncasecmp(data + i, text, len) == 0)
			expected = data + i;
	SW_ASSERT(sw_search_find(&search, data + len, n - len) == expected);
	return 0;
}
