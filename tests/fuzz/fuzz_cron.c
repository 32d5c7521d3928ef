// links: base
// seeds: strings tests/unit/test_cron.c
// seeds: samples time_zone
// first byte: 0 1
// mutations: 8000
/*
 * Fuzzes cron expressions and time zone files. The first byte of the input selects the parser, and
 * the remaining bytes are parsed.
 */
#include "base/cron.h"
#include "base/mem.h"

#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

enum { START_TIME = 1700000000 }; /* an arbitrary Unix time */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
	struct sw_cron cron;
	struct sw_zone *zone;

	if (n == 0)
		return 0;
	if (data[0] % 2 == 0) {
		sw_autofree char *s = sw_strndup((const char *)data + 1, n - 1);

		if (sw_cron_parse(s, &cron, NULL) == 0 &&
		    sw_cron_next(&cron, NULL, START_TIME) <= START_TIME)
			__builtin_trap();
	} else if (sw_zone_parse(data + 1, n - 1, &zone, NULL) == 0) {
		int64_t t = START_TIME;

		if (sw_cron_parse("30 2 * * *", &cron, NULL) != 0)
			__builtin_trap();
		for (int i = 0; i < 20 && t != INT64_MAX; i++) {
			int64_t next = sw_cron_next(&cron, zone, t);

			if (next <= t)
				__builtin_trap();
			t = next;
		}
		sw_zone_free(zone);
	}
	return 0;
}
