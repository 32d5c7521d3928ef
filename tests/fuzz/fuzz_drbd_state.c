// links: agent_volume
// seeds: strings tests/unit/test_drbd_state.c
// words: agent/volume/standby/drbd_state.c
// mutations: 8000
/* Fuzzes the parser of /proc/drbd, both with the input alone and as the rest of a device's line. */
#include "agent/volume/standby/drbd_state.h"
#include "base/mem.h"
#include "base/str.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static void parse(const char *text)
{
	struct drbd_state s = drbd_state_parse(text, 1000);

	if (s.percent > 99 || (s.is_primary && !s.exists) ||
	    (s.is_in_sync && s.content != PB__SYNC_CONTENT__CONTENT_CURRENT))
		__builtin_trap();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
	static const char *const starts[] = {
		"", "\n1000: cs:", "\n1000: cs:Connected ro:Primary/Secondary ds:"};
	sw_autofree char *input = sw_strndup((const char *)data, n);

	for (size_t i = 0; i < SW_COUNT(starts); i++) {
		sw_autofree char *text = sw_asprintf("%s%s", starts[i], input);

		parse(text);
	}
	return 0;
}
