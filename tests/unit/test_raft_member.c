// links: consensus
// with: lib/raft_dir.c
/*
 * Tests a single Raft member with a real data directory: how it starts and recovers, and how it
 * answers requests. test_consensus.c tests groups of several members.
 */
#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/consensus/codec.h"
#include "tests/lib/raft_dir.h"
#include "tests/unit/loop_time.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

enum { PENDING = 1 }; /* the status of a request that has not been answered yet */

/* The state machine ("fsm") to which the member applies its log. */
static struct {
	char state[32]; /* all applied commands, concatenated */
	bool snapshot_was_read;
} machine;

static int setup_member(void **state)
{
	memset(&machine, 0, sizeof machine);
	return setup(state);
}

static void count_call(void *arg)
{
	++*(unsigned *)arg;
}

static void fsm_apply(void *arg, uint64_t index, const uint8_t *p, size_t n)
{
	(void)arg;
	(void)index;
	strncat(machine.state, (const char *)p, n);
}

static int fsm_restore(void *arg, uint64_t index, const uint8_t *p, size_t n, struct sw_error *err)
{
	if (*machine.state != 0)
		return sw_fail(err, SW_EUNSUPP, "the state is not empty");
	fsm_apply(arg, index, p, n);
	return 0;
}

static void *fsm_begin_snapshot(void *arg)
{
	machine.snapshot_was_read = false;
	return arg;
}

static size_t fsm_read_snapshot(void *arg, uint8_t *buf, size_t cap)
{
	size_t n = machine.snapshot_was_read ? 0 : strlen(machine.state);

	(void)arg;
	assert_true(n <= cap);
	memcpy(buf, machine.state, n);
	machine.snapshot_was_read = true;
	return n;
}

static void fsm_on_fatal(void *arg, const struct sw_error *reason)
{
	(void)arg;
	fixture.err = *reason;
}

static uint64_t new_group_index;

/* Appends "!" to the state, to show that a new Raft group (a new set of members) was created. */
static void recovery_on_new_group(void *arg, uint64_t index)
{
	new_group_index = index;
	fsm_apply(arg, index, (const uint8_t *)"!", 1);
}

static void request_on_answer(void *arg, int status, uint64_t index)
{
	assert_int_equal(index != 0, status == 0);
	*(int *)arg = status;
}

static bool drop_frame(void *arg, uint64_t id, const char *address, const uint8_t *p, size_t n)
{
	(void)arg, (void)id, (void)address, (void)p, (void)n;
	return false;
}

static const struct consensus_options options = {.transport.send = drop_frame,
						 .dir = "raft",
						 .raft_id = 1,
						 .address = "m1",
						 .fsm = {fsm_apply, fsm_begin_snapshot,
							 fsm_read_snapshot, do_nothing, fsm_restore,
							 .on_fatal = fsm_on_fatal}};

/* Runs the loop until the request is answered, checks the status, and resets *answer to PENDING. */
static void expect_answer(int *answer, int expected_status)
{
	assert_int_equal(*answer, PENDING);
	while (*answer == PENDING)
		uv_run(&fixture.loop, UV_RUN_ONCE);
	assert_int_equal(*answer, expected_status);
	*answer = PENDING;
}

static void start_leader(void)
{
	assert_int_equal(consensus_bootstrap("raft", 1, "m1", NULL), 0);
	assert_int_equal(consensus_open(&fixture.loop, &options, &fixture.member, NULL), 0);
	while (!consensus_is_leader(fixture.member))
		uv_run(&fixture.loop, UV_RUN_ONCE);
}

/*
 * Expects the directory to hold a new Raft group whose snapshot contains `fsm_state`. The new
 * group's term is 1000 higher than the old group's (see recovery.c).
 */
static void expect_new_group(uint64_t old_index, uint64_t old_term, const char *fsm_state)
{
	assert_true(new_group_index >= old_index + (1ULL << 32));
	reopen_and_expect_log(new_group_index + 1, "");
	assert_int_equal(fixture.loaded.term, old_term + 1000);
	assert_int_equal(fixture.loaded.snapshot.term, fixture.loaded.term);
	assert_int_equal(fixture.loaded.snapshot.conf_index, fixture.loaded.snapshot.index);
	assert_int_equal(fixture.snapshot_size, strlen(fsm_state));
	assert_memory_equal(fixture.snapshot, fsm_state, fixture.snapshot_size);
	close_all();
}

static void recovery_applies_each_entry_once_and_raises_the_index_and_term(void **state)
{
	(void)state;
	reopen_and_expect_log(1, "");
	queue_snapshot(/* from_leader */ true);
	append_entries(9, "abcd");
	store_term(7, 0);
	close_all();
	assert_int_equal(
		consensus_recover("raft", 1, "m1", &options.fsm, recovery_on_new_group, NULL), 0);
	/* Entries 9 to 12 are "a" to "d". The snapshot, "S", replaces the first two of them. */
	expect_new_group(12, 7, "Scd!");
}

static void a_loss_is_remembered_until_a_recovery(void **state)
{
	(void)state;
	create_populated_dir();
	assert_int_equal(reopen(), 0);
	consensus_disk_mark_lost(fixture.disk);
	assert_int_equal(reopen(), 0);
	assert_int_equal(fixture.loaded.loss, PB__MANAGER_FAULT__MANAGER_LOG_LOST);
	close_all();
	assert_int_equal(
		consensus_recover("raft", 1, "m1", &options.fsm, recovery_on_new_group, NULL), 0);
	assert_int_equal(reopen(), 0);
	assert_int_equal(fixture.loaded.loss, PB__MANAGER_FAULT__MANAGER_OK);
}

static void a_group_can_be_created_only_in_a_new_directory(void **state)
{
	(void)state;
	assert_int_equal(consensus_bootstrap_from_state("raft", 1, "m1", 50, 7, &options.fsm,
							recovery_on_new_group, NULL),
			 0);
	assert_int_equal(consensus_bootstrap_from_state("raft", 1, "m1", 60, 8, &options.fsm,
							recovery_on_new_group, NULL),
			 SW_EEXIST);
	expect_new_group(50, 7, "!");
}

/* The nodes have seen the entries of the group that the first restore made. */
static void each_restore_of_one_backup_begins_at_a_higher_index(void **state)
{
	uint64_t backup_index = 50, reached = 0;

	(void)state;
	for (unsigned i = 0; i < 4; i++) {
		sw_autofree char *dir = sw_asprintf("raft%u", i);

		assert_int_equal(consensus_bootstrap_from_state(dir, 1, "m1", backup_index, 7,
								&options.fsm, recovery_on_new_group,
								NULL),
				 0);
		assert_true(new_group_index > reached);
		reached = new_group_index + 100;
		if (i == 1) /* a backup of the restored cluster */
			backup_index = reached;
		usleep(2000); /* the index depends on the time */
	}
}

/* The backup is from a cluster that a host with a clock far ahead has restored. */
static void a_new_group_is_ahead_of_the_old_one_whatever_the_clock_says(void **state)
{
	(void)state;
	assert_int_equal(consensus_bootstrap_from_state("raft", 1, "m1", 1ULL << 55, 7,
							&options.fsm, recovery_on_new_group, NULL),
			 0);
	expect_new_group(1ULL << 55, 7, "!");
}

static void creating_a_group_calls_snapshot_end_once(void **state)
{
	struct consensus_fsm fsm = options.fsm;
	unsigned n_calls = 0;

	(void)state;
	fsm.arg = &n_calls;
	fsm.snapshot_end = count_call;
	assert_int_equal(consensus_bootstrap_from_state("raft", 1, "m1", 50, 7, &fsm,
							recovery_on_new_group, NULL),
			 0);
	assert_int_equal(n_calls, 1);
}

static void startup_and_recovery_fail_if_the_state_machine_refuses_the_snapshot(void **state)
{
	(void)state;
	create_populated_dir();
	strcpy(machine.state, "x");
	assert_int_equal(consensus_open(&fixture.loop, &options, &fixture.member, NULL),
			 SW_EUNSUPP);
	assert_int_equal(
		consensus_recover("raft", 1, "m1", &options.fsm, recovery_on_new_group, NULL),
		SW_EUNSUPP);
}

/* A barrier request is answered only after all earlier log entries have been applied. */
static void entry_size_is_limited_and_a_barrier_waits_for_earlier_writes(void **state)
{
	sw_autofree uint8_t *large_entry = sw_alloc(CONSENSUS_MAX_ENTRY_BYTES + 1);
	int answer = PENDING;

	(void)state;
	start_leader();
	*large_entry = 'a';
	consensus_propose(fixture.member, large_entry, CONSENSUS_MAX_ENTRY_BYTES + 1,
			  request_on_answer, &answer);
	expect_answer(&answer, SW_ETOOBIG);
	consensus_propose(fixture.member, large_entry, CONSENSUS_MAX_ENTRY_BYTES, NULL, NULL);
	consensus_propose(fixture.member, (const uint8_t *)"b", 1, NULL, NULL);
	consensus_barrier(fixture.member, request_on_answer, &answer);
	expect_answer(&answer, 0);
	assert_string_equal(machine.state, "ab");
	assert_int_equal(reopen(), 0);
}

static void a_non_leader_refuses_requests_and_limits_its_request_queue(void **state)
{
	int answer = PENDING, barrier_answer = PENDING;

	(void)state;
	assert_int_equal(consensus_open(&fixture.loop, &options, &fixture.member, NULL), 0);
	consensus_barrier(fixture.member, request_on_answer, &answer);
	expect_answer(&answer, SW_ENOTLEADER);
	consensus_add_member(fixture.member, 2, "m2", request_on_answer, &answer);
	expect_answer(&answer, SW_ENOTLEADER);
	for (int i = 0; i < 8192; i++) /* fills the queue (MAX_UNANSWERED_REQUESTS) */
		consensus_barrier(fixture.member, NULL, NULL);
	consensus_barrier(fixture.member, request_on_answer, &barrier_answer);
	consensus_propose(fixture.member, NULL, 0, request_on_answer, &answer);
	expect_answer(&answer, SW_EUNAVAIL);
	assert_int_equal(barrier_answer, SW_EUNAVAIL);
	assert_int_equal(consensus_count_unanswered(fixture.member), 0);
}

static void every_request_is_answered_when_the_member_closes(void **state)
{
	int submitted_answer = PENDING, queued_answer = PENDING, membership_answer = PENDING;

	(void)state;
	start_leader();
	sync_fails = true;
	consensus_propose(fixture.member, (const uint8_t *)"a", 1, request_on_answer,
			  &submitted_answer);
	while (!consensus_has_disk_error(fixture.member))
		uv_run(&fixture.loop, UV_RUN_ONCE);
	assert_string_equal(machine.state, "");
	consensus_for_each_unapplied(fixture.member, fsm_apply, NULL);
	assert_string_equal(machine.state, "a");
	consensus_propose(fixture.member, NULL, 0, request_on_answer, &queued_answer);
	consensus_remove_member(fixture.member, 2, request_on_answer, &membership_answer);
	close_all();
	assert_int_equal(submitted_answer, SW_EUNKNOWN);
	assert_int_equal(queued_answer, SW_ENOTLEADER);
	assert_int_equal(membership_answer, SW_ENOTLEADER);
}

static void receive_heartbeat(uint64_t sender_id, uint64_t term)
{
	struct sw_buf b = {.max = CONSENSUS_MAX_FRAME_BYTES};

	consensus_frame_encode(
		&(struct consensus_frame){.type = CONSENSUS_FRAME_APPEND, .term = term}, &b);
	consensus_receive(fixture.member, sender_id, "peer", (const uint8_t *)b.data, b.len);
	sw_buf_fini(&b);
}

/* Waits until the follower has processed its queue, and then returns the ID of its leader. */
static uint64_t drain_queue_and_get_leader(void)
{
	int answer = PENDING;

	consensus_barrier(fixture.member, request_on_answer, &answer);
	expect_answer(&answer, SW_ENOTLEADER);
	return consensus_leader_id(fixture.member, NULL);
}

static void a_follower_limits_queued_frames_and_forgets_a_lost_leader(void **state)
{
	sw_autofree uint8_t *junk = sw_alloc(4 * MIB);

	(void)state;
	assert_int_equal(consensus_open(&fixture.loop, &options, &fixture.member, NULL), 0);
	assert_int_equal(drain_queue_and_get_leader(), 0);
	/* The queue is full at 64 MiB, so the heartbeat is dropped. */
	for (int i = 0; i < 64; i++)
		consensus_receive(fixture.member, 2, "peer", junk, MIB);
	receive_heartbeat(2, 5);
	assert_int_equal(drain_queue_and_get_leader(), 0);
	/* Oversized frames take no room in the queue. */
	for (int i = 0; i < 16; i++)
		consensus_receive(fixture.member, 2, "peer", junk, 4 * MIB);
	receive_heartbeat(2, 5);
	assert_int_equal(drain_queue_and_get_leader(), 2);
	consensus_on_peer_lost(fixture.member, 2);
	assert_int_equal(drain_queue_and_get_leader(), 0);
}

static void a_proposal_has_an_unknown_outcome_if_the_leader_is_deposed(void **state)
{
	int answer = PENDING;

	(void)state;
	start_leader();
	sync_fails = true;
	consensus_propose(fixture.member, (const uint8_t *)"a", 1, request_on_answer, &answer);
	while (!consensus_has_disk_error(fixture.member))
		uv_run(&fixture.loop, UV_RUN_ONCE);
	receive_heartbeat(2, 9);
	expect_answer(&answer, SW_EUNKNOWN);
	assert_int_equal(drain_queue_and_get_leader(), 2);
}

static void a_membership_change_has_an_unknown_outcome_if_the_member_closes(void **state)
{
	int membership_answer = PENDING, barrier_answer = PENDING;

	(void)state;
	start_leader();
	consensus_add_member(fixture.member, 2, "m2", request_on_answer, &membership_answer);
	consensus_barrier(fixture.member, request_on_answer, &barrier_answer);
	expect_answer(&barrier_answer, 0);
	close_all();
	assert_int_equal(membership_answer, SW_EUNKNOWN);
}

static void save_index_on_answer(void *arg, int status, uint64_t index)
{
	assert_int_equal(status, 0);
	*(uint64_t *)arg = index;
}

static void each_proposal_gets_its_own_index_but_barriers_share_an_index(void **state)
{
	uint64_t indexes[4] = {0}, last_applied;

	(void)state;
	start_leader();
	last_applied = consensus_applied_index(fixture.member);
	consensus_barrier(fixture.member, save_index_on_answer, &indexes[0]);
	consensus_propose(fixture.member, (const uint8_t *)"a", 1, save_index_on_answer,
			  &indexes[1]);
	consensus_propose(fixture.member, (const uint8_t *)"b", 1, save_index_on_answer,
			  &indexes[2]);
	consensus_barrier(fixture.member, save_index_on_answer, &indexes[3]);
	while (consensus_count_unanswered(fixture.member) > 0)
		uv_run(&fixture.loop, UV_RUN_ONCE);
	assert_int_equal(indexes[1], last_applied + 1);
	assert_int_equal(indexes[2], last_applied + 2);
	assert_int_equal(indexes[0], last_applied + 3);
	assert_int_equal(indexes[3], last_applied + 3);
}

static void a_large_log_is_replaced_by_a_snapshot(void **state)
{
	struct consensus_options counting_options = options;
	static unsigned n_calls;
	int answer = PENDING;

	(void)state;
	counting_options.fsm.arg = &n_calls;
	counting_options.fsm.on_members_changed = counting_options.fsm.snapshot_end = count_call;
	assert_int_equal(consensus_bootstrap("raft", 1, "m1", NULL), 0);
	assert_int_equal(consensus_open(&fixture.loop, &counting_options, &fixture.member, NULL),
			 0);
	while (!consensus_is_leader(fixture.member))
		uv_run(&fixture.loop, UV_RUN_ONCE);
	assert_int_equal(n_calls, 1); /* on_members_changed has been called */
	/* Create a fake old snapshot, which the member will delete when it takes a new one. */
	assert_int_equal(link("raft/mark", "raft/snap-00000000000000000001"), 0);
	consensus_propose(fixture.member, (const uint8_t *)"a", 1, NULL, NULL);
	/*
	 * Together with the entries above and the barrier below, these proposals reach the 8192
	 * entries that trigger a snapshot. The last 4096 entries then stay in the log.
	 */
	for (int i = 0; i < 8189; i++)
		consensus_propose(fixture.member, (const uint8_t *)"", 0, NULL, NULL);
	consensus_barrier(fixture.member, request_on_answer, &answer);
	expect_answer(&answer, 0);
	for (uint64_t deadline_ms = sw_mono_ms() + 60000;
	     sw_path_exists("raft/snap-00000000000000000001");) {
		assert_true(sw_mono_ms() < deadline_ms);
		uv_run(&fixture.loop, UV_RUN_ONCE);
	}
	assert_int_equal(n_calls, 2); /* snapshot_end has been called too */
	assert_int_equal(reopen(), 0);
	assert_int_equal(fixture.loaded.snapshot.index, 8193);
	assert_int_equal(fixture.loaded.first_index, 8193 - 4096 + 1);
	assert_int_equal(fixture.snapshot_size, 1);
}

static void a_member_stops_when_its_membership_is_revoked(void **state)
{
	int answer = PENDING, membership_answer = PENDING;

	(void)state;
	start_leader();
	consensus_add_member(fixture.member, 2, "m2", request_on_answer, &membership_answer);
	consensus_on_membership_revoked(fixture.member);
	consensus_barrier(fixture.member, request_on_answer, &answer);
	expect_answer(&answer, SW_ENOTLEADER);
	assert_int_equal(fixture.err.code, SW_EREVOKED);
	assert_int_equal(membership_answer, SW_EUNKNOWN);
	assert_false(consensus_is_leader(fixture.member));
	consensus_add_member(fixture.member, 2, "m2", request_on_answer, &answer);
	expect_answer(&answer, SW_ENOTLEADER);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_loss_is_remembered_until_a_recovery, setup_member,
						teardown),
		cmocka_unit_test_setup_teardown(
			recovery_applies_each_entry_once_and_raises_the_index_and_term,
			setup_member, teardown),
		cmocka_unit_test_setup_teardown(a_group_can_be_created_only_in_a_new_directory,
						setup_member, teardown),
		cmocka_unit_test_setup_teardown(each_restore_of_one_backup_begins_at_a_higher_index,
						setup_member, teardown),
		cmocka_unit_test_setup_teardown(
			a_new_group_is_ahead_of_the_old_one_whatever_the_clock_says, setup_member,
			teardown),
		cmocka_unit_test_setup_teardown(creating_a_group_calls_snapshot_end_once,
						setup_member, teardown),
		cmocka_unit_test_setup_teardown(
			startup_and_recovery_fail_if_the_state_machine_refuses_the_snapshot,
			setup_member, teardown),
		cmocka_unit_test_setup_teardown(
			entry_size_is_limited_and_a_barrier_waits_for_earlier_writes, setup_member,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_non_leader_refuses_requests_and_limits_its_request_queue, setup_member,
			teardown),
		cmocka_unit_test_setup_teardown(every_request_is_answered_when_the_member_closes,
						setup_member, teardown),
		cmocka_unit_test_setup_teardown(
			a_follower_limits_queued_frames_and_forgets_a_lost_leader, setup_member,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_proposal_has_an_unknown_outcome_if_the_leader_is_deposed, setup_member,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_membership_change_has_an_unknown_outcome_if_the_member_closes,
			setup_member, teardown),
		cmocka_unit_test_setup_teardown(
			each_proposal_gets_its_own_index_but_barriers_share_an_index, setup_member,
			teardown),
		cmocka_unit_test_setup_teardown(a_large_log_is_replaced_by_a_snapshot, setup_member,
						teardown),
		cmocka_unit_test_setup_teardown(a_member_stops_when_its_membership_is_revoked,
						setup_member, teardown),
	};

	alarm(300); /* kills this program if a polling loop never finishes */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
