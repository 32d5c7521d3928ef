// links: proto
// with: ../agent/volume/sync_plan.c ../agent/volume/plan.c lib/msg_text.c
/* Tests the decisions about a half that tests/sim/failover_sim.c has no model for. */
#include "agent/volume/sync_plan.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define DUTY "group { primary_id: 1 sync { id: 7 standby_id: 2 is_made: true state: SYNC_BOTH } }"

static struct sync_node connected_primary(const Pb__VolumeDuty *duty, const Pb__SyncRecord *record)
{
	return (struct sync_node){
		1,    7,      .has_heard = true,
		duty, record, .drbd = {.exists = true, .is_primary = true, .link = LINK_CONNECTED}};
}

static void a_half_that_failed_under_a_primary_is_not_trusted_after_a_reboot(void **state)
{
	sw_automsg Pb__VolumeDuty *duty = msg_text_read(&pb__volume_duty__descriptor, DUTY);
	sw_automsg Pb__SyncRecord *old = msg_text_read(&pb__sync_record__descriptor, "disk_id: 7");
	sw_automsg Pb__SyncRecord *failed = NULL, *resynced = NULL;
	sw_automsg Pb__SyncReport *report = NULL;
	struct sync_node n = connected_primary(duty, old);

	(void)state;
	n.drbd.has_failed = true;
	assert_int_equal(sync_plan_step(&n, 1), SYNC_SAVE);
	failed = sync_plan_record(&n);
	n.record = failed;

	n.drbd = (struct drbd_state){.exists = true, .content = PB__SYNC_CONTENT__CONTENT_CURRENT};
	assert_int_equal(sync_plan_step(&n, 1), SYNC_WAIT);
	report = sync_plan_report(&n);
	assert_true(report->is_broken);
	assert_int_equal(report->ask, 0);
	assert_int_equal(report->content, PB__SYNC_CONTENT__CONTENT_PARTIAL);

	n.drbd.is_in_sync = true;
	resynced = sync_plan_record(&n);
	assert_false(resynced->is_behind);
}

static void a_stuck_handshake_is_broken_off(void **state)
{
	sw_automsg Pb__VolumeDuty *duty = msg_text_read(&pb__volume_duty__descriptor, DUTY);
	sw_automsg Pb__SyncRecord *record =
		msg_text_read(&pb__sync_record__descriptor, "disk_id: 7");
	struct sync_node n = connected_primary(duty, record);

	(void)state;
	n.drbd.content = PB__SYNC_CONTENT__CONTENT_CURRENT;
	assert_int_equal(sync_plan_step(&n, 1), SYNC_WAIT);
	n.is_stuck = true;
	assert_int_equal(sync_plan_step(&n, 1), SYNC_DISCONNECT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_half_that_failed_under_a_primary_is_not_trusted_after_a_reboot),
		cmocka_unit_test(a_stuck_handshake_is_broken_off),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
