// links: consensus
// with: sim/sim_time.c sim/sim_net.c sim/sim_disk.c sim/sim_member.c
/*
 * Tests that the Raft log, which is kept in memory, stays small even after many large entries have
 * been written. The test simulates a Raft group with a single member.
 */
#include "base/mem.h"
#include "manager/consensus/core_internal.h"
#include "tests/sim/sim_member.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

enum { MIB = 1 << 20, N_ENTRIES = 300, MAX_KEPT_MIB = 100 };

static uint8_t *take_snapshot(void *arg, size_t *ret_n)
{
	(void)arg;
	*ret_n = 1;
	return sw_alloc(1);
}

static void apply_entry(void *arg, uint64_t index, const struct consensus_entry *e)
{
	(void)e;
	*(uint64_t *)arg = index;
}

static int restore_snapshot(void *arg, uint64_t index, const uint8_t *p, size_t n,
			    struct sw_error *err)
{
	(void)p, (void)n, (void)err;
	*(uint64_t *)arg = index;
	return 0;
}

static void member_on_leader_changed(void *arg, bool is_leading, uint64_t leader_id)
{
	(void)arg, (void)is_leading, (void)leader_id;
}

static void member_on_fatal(void *arg, const struct sw_error *reason)
{
	(void)arg;
	fail_msg("%s", reason->msg);
}

static void advance_one_ms(struct sim *s)
{
	uint64_t until_ms = s->now_ms + 1;

	while (sim_step(s, until_ms))
		continue;
}

static void run_until(struct sim *s, struct sim_member *m,
		      bool (*condition)(const struct consensus_core *c))
{
	while (!condition(m->core)) {
		advance_one_ms(s);
		sim_member_tick(m);
	}
}

static bool is_leader(const struct consensus_core *c)
{
	return consensus_core_is_established_leader(c);
}

static bool has_applied_all_entries(const struct consensus_core *c)
{
	return c->applied_index == memlog_last_index(&c->log);
}

/* Proposes an entry of 1 MiB, and waits until it has been applied. */
static void propose(struct sim *s, struct sim_member *m)
{
	sw_autofree uint8_t *payload = sw_alloc(MIB);
	struct consensus_entry *e = consensus_entry_new(0, CONSENSUS_COMMAND, payload, MIB);
	uint64_t first_index, term;

	assert_int_equal(consensus_core_propose(m->core, s->now_ms, &e, 1, &first_index, &term), 0);
	consensus_entry_unref(e);
	run_until(s, m, has_applied_all_entries);
}

static void the_size_of_the_log_is_bounded(void **state)
{
	static const struct sim_member_ops ops = {take_snapshot,    apply_entry,
						  restore_snapshot, member_on_leader_changed,
						  member_on_fatal,  NULL};
	struct sim s;
	struct sim_net net = {.sim = &s};
	struct sim_member m = {0};
	uint64_t applied_index = 0;

	(void)state;
	sim_init(&s, 1);
	sim_member_init(&m, &net, /* host_number */ 0, /* n_voters */ 1, &ops, &applied_index);
	for (unsigned ms = 0; ms < 50; ms++) /* lets the initial configuration reach the disk */
		advance_one_ms(&s);
	assert_true(sim_member_boot(&m, (struct consensus_core_options){.seed = 1}));
	run_until(&s, &m, is_leader);
	for (unsigned i = 0; i < N_ENTRIES; i++) {
		propose(&s, &m);
		assert_true(m.core->log.bytes <= MAX_KEPT_MIB * (size_t)MIB);
	}
	assert_true(applied_index >= N_ENTRIES);
	/* The log keeps enough entries that a member can catch up after a brief outage. */
	assert_true(m.core->log.bytes >= 10 * (size_t)MIB);
	sim_member_crash(&m);
	sim_fini(&s);
	sim_member_fini(&m);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(the_size_of_the_log_is_bounded)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
