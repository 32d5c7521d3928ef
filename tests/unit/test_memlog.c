// links: consensus
/* Tests struct memlog, the part of the Raft log that is kept in memory. */
#include "manager/consensus/memlog.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { N_ENTRIES = 200, ENTRY_SIZE = 10 };

/* Returns a log in which each entry's term equals its index. */
static struct memlog make_log(void)
{
	static const uint8_t data[ENTRY_SIZE];
	struct memlog l = {.first_index = 1};

	for (uint64_t i = 1; i <= N_ENTRIES; i++)
		memlog_append(&l, consensus_entry_new(i, 0, data, ENTRY_SIZE));
	return l;
}

/*
 * memlog_count_within_limits takes an index, a maximum number of entries and a maximum number of
 * bytes. It counts entries backwards from the index, and stops before exceeding either maximum. The
 * result is always at least 1.
 */
static void entries_are_counted_up_to_the_limits(void **state)
{
	struct memlog l = make_log();

	(void)state;
	assert_int_equal(memlog_count_within_limits(&l, 100, 50, 1000), 50);
	assert_int_equal(memlog_count_within_limits(&l, 100, 50, 3 * ENTRY_SIZE), 3);
	assert_int_equal(memlog_count_within_limits(&l, 100, 50, 3 * ENTRY_SIZE - 1), 2);
	assert_int_equal(memlog_count_within_limits(&l, 100, 50, 1), 1);
	assert_int_equal(memlog_count_within_limits(&l, 2, 50, 1000), 2);
	memlog_fini(&l);
}

static void entries_keep_their_indexes_when_the_log_is_trimmed(void **state)
{
	struct memlog l = make_log();

	(void)state;
	memlog_compact_below(&l, 100);
	assert_int_equal(memlog_term(&l, 99), 0);
	assert_int_equal(memlog_term(&l, 100), 100);
	memlog_truncate_from(&l, 150);
	assert_int_equal(memlog_last_index(&l), 149);
	assert_int_equal(l.bytes, 50 * ENTRY_SIZE);
	for (uint64_t i = 150; i <= 300; i++)
		memlog_append(&l, consensus_entry_new(i + 1, 0, "x", 1));
	assert_int_equal(memlog_term(&l, 149), 149);
	assert_int_equal(memlog_term(&l, 300), 301);
	assert_null(memlog_get(&l, 301));
	memlog_reset(&l, 400, 7);
	assert_int_equal(memlog_term(&l, 400), 7);
	assert_int_equal(memlog_term(&l, 399), 0);
	assert_int_equal(memlog_term(&l, 401), 0);
	memlog_fini(&l);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(entries_are_counted_up_to_the_limits),
		cmocka_unit_test(entries_keep_their_indexes_when_the_log_is_trimmed),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
