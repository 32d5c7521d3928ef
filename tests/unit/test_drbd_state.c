// links: base schema
// with: ../agent/volume/standby/drbd_state.c
/* Tests the parser of /proc/drbd. The samples are from DRBD 8.4.11 on Debian 12. */
#include "agent/volume/standby/drbd_state.h"
#include "base/mem.h"
#include "base/str.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define HEAD     "version: 8.4.11 (api:1/proto:86-101)\nsrcversion: 38031647EEF756E2E7AF5CF \n"
#define COUNTERS "    ns:0 nr:0 dw:4 dr:17 al:9 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:65280\n"
#define IN_SYNC  "cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----"
#define RESYNC   "cs:SyncTarget ro:Secondary/Primary ds:Inconsistent/UpToDate C r-----"
#define PROGRESS "\t[>...................] sync'ed:  5.9% (65536/65536)K\n"

static void each_state_is_understood(void **state)
{
	static const char *const links[] = {"off", "waiting", "connected"};
	static const char *const contents[] = {"none", "partial", "past", "current"};
	static const char *const samples[][2] = {
		{IN_SYNC, "connected current primary in-sync"},
		{RESYNC, "connected partial peer-primary"},
		{"cs:StandAlone ro:Secondary/Unknown ds:UpToDate/DUnknown   r-----", "off current"},
		{"cs:StandAlone ro:Primary/Unknown ds:Diskless/DUnknown   s-----",
		 "off none primary held"},
		{"cs:WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown C s-----",
		 "waiting current primary held"},
		{"cs:WFConnection ro:Primary/Unknown ds:UpToDate/Outdated C r-----",
		 "waiting current primary"},
		{"cs:Connected ro:Primary/Secondary ds:UpToDate/Diskless C r-----",
		 "connected current primary"},
		{"cs:VerifyS ro:Secondary/Primary ds:UpToDate/UpToDate C r-----",
		 "connected current peer-primary in-sync"},
		/* These three lines are put together from DRBD's words. */
		{"cs:StandAlone ro:Secondary/Unknown ds:Consistent/DUnknown   r-----", "off past"},
		{"cs:WFBitMapT ro:Secondary/Primary ds:Outdated/UpToDate C r-----",
		 "connected past peer-primary"},
		{"cs:Unconfigured", "off none"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(samples); i++) {
		sw_autofree char *text = sw_asprintf(HEAD "1000: %s\n" COUNTERS, samples[i][0]);
		struct drbd_state s = drbd_state_parse(text, 1000);
		sw_autofree char *found = sw_asprintf(
			"%s %s%s%s%s%s", links[s.link], contents[s.content],
			s.is_primary ? " primary" : "", s.peer_is_primary ? " peer-primary" : "",
			s.is_held ? " held" : "", s.is_in_sync ? " in-sync" : "");

		assert_true(s.exists);
		assert_string_equal(found, samples[i][1]);
	}
}

static void a_device_gets_nothing_from_its_neighbors(void **state)
{
	static const char text[] = HEAD " 1: cs:Unconfigured\n1000: " IN_SYNC "\n" COUNTERS
					"1001: " RESYNC "\n" COUNTERS PROGRESS;

	(void)state;
	assert_true(drbd_state_parse(text, 1).exists);
	assert_false(drbd_state_parse(text, 1).is_primary);
	assert_false(drbd_state_parse(text, 100).exists);
	assert_int_equal(drbd_state_parse(text, 1000).percent, 0);
	assert_int_equal(drbd_state_parse(text, 1001).percent, 5);
}

static void a_line_that_ends_before_its_flags_is_not_in_sync(void **state)
{
	char text[] = HEAD "1000: " IN_SYNC;

	(void)state;
	for (size_t n = sizeof text - strlen("r-----"); n-- > 0;) {
		text[n] = 0;
		assert_false(drbd_state_parse(text, 1000).is_in_sync);
	}
}

static void counters_are_read(void **state)
{
	struct drbd_state s = drbd_state_parse(HEAD "1000: " IN_SYNC "\n" COUNTERS, 1000);

	(void)state;
	assert_int_equal(s.read_kib, 17);
	assert_int_equal(s.written_kib, 4);
	assert_true(s.has_unequal_blocks);
}

#define OLDER ":0000000000000000:A1B2000000000004:A1B1000000000004"

static void the_hash_of_uuids_ignores_roles_flags_and_warnings(void **state)
{
	uint64_t hash = drbd_hash_uuids("5F00000000000010" OLDER ":1:1:0:1:0:0:0\n");

	(void)state;
	assert_int_not_equal(hash, 0);
	assert_int_equal(drbd_hash_uuids("WARN: x\n5F00000000000011" OLDER ":1:0:0:0\n"), hash);
	assert_int_not_equal(drbd_hash_uuids("5F00000000000012" OLDER ":1:1:0:1\n"), hash);
	assert_int_equal(drbd_hash_uuids(OLDER ":"), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_state_is_understood),
		cmocka_unit_test(counters_are_read),
		cmocka_unit_test(the_hash_of_uuids_ignores_roles_flags_and_warnings),
		cmocka_unit_test(a_device_gets_nothing_from_its_neighbors),
		cmocka_unit_test(a_line_that_ends_before_its_flags_is_not_in_sync),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
