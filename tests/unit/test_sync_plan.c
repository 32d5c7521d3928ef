// links: proto
// with: ../agent/volume/standby/sync_plan.c ../agent/volume/data/plan.c lib/msg_text.c
/* Tests the decisions about a half that tests/sim/failover_sim.c has no model for. */
#include "agent/volume/standby/sync_plan.h"
#include "base/mem.h"
#include "base/str.h"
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

/* ---- a standby that DRBD calls up to date ---- */

#define RECENT "can_compare: true compared_ms: 999999999 "

struct standby {
	Pb__VolumeDuty *duty;
	Pb__SyncRecord *record;
	struct sync_node n;
};

static void standby_fini(struct standby *s)
{
	msg_free(&s->duty->base);
	msg_free(&s->record->base);
}

static void take(struct standby *s, enum sync_step step)
{
	Pb__SyncRecord *old = s->record;

	assert_int_equal(sync_plan_step(&s->n, 1), step);
	s->n.record = s->record = sync_plan_record_for(&s->n, step);
	sync_plan_end_step(&s->n, step, /* has_succeeded */ true);
	msg_free(&old->base);
}

static bool says_in_sync(const struct standby *s)
{
	sw_automsg Pb__SyncReport *r = sync_plan_report(&s->n);

	return r->is_in_sync;
}

static struct standby flushed_standby(const char *disk, const char *record)
{
	sw_autofree char *duty_text =
		sw_asprintf("group { primary_id: 1 sync { id: 7 standby_id: 2 %s } }", disk);
	sw_autofree char *record_text = sw_asprintf("disk_id: 7 flushed_uuids: 5 %s", record);
	struct standby s = {msg_text_read(&pb__volume_duty__descriptor, duty_text),
			    msg_text_read(&pb__sync_record__descriptor, record_text)};

	s.n = (struct sync_node){2, 7, .has_heard = true, s.duty, s.record, .now_ms = 1000000000};
	s.n.drbd = (struct drbd_state){.exists = true,
				       .is_in_sync = true,
				       .link = LINK_CONNECTED,
				       .content = PB__SYNC_CONTENT__CONTENT_CURRENT,
				       .size = 1 << 20,
				       .read_kib = DRBD_COUNTER_MAX};
	assert_false(says_in_sync(&s));
	take(&s, SYNC_FLUSH);
	return s;
}

static void halves_are_compared_when_there_is_a_reason(void **state)
{
	static const struct {
		const char *disk, *record;
		enum sync_step step;
		bool counts_meanwhile;
	} cases[] = {
		{"audit {}", RECENT, SYNC_WAIT, true},
		{"", "crash_ms: 5", SYNC_WAIT, true}, /* the peer may run release 0.3 */
		{"audit {}", "can_compare: true", SYNC_COMPARE, true},
		{"audit {}", "can_compare: true compared_ms: 395200000", SYNC_COMPARE, true},
		{"audit {}", "can_compare: true compared_ms: 9000000000", SYNC_COMPARE, true},
		{"audit {}", RECENT "crash_ms: 5", SYNC_COMPARE, false},
		{"audit {} primary { checks { crash_ms: 5 } }", RECENT, SYNC_COMPARE, true},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_auto(standby) struct standby s = flushed_standby(cases[i].disk, cases[i].record);

		take(&s, cases[i].step);
		assert_int_equal(says_in_sync(&s), cases[i].counts_meanwhile);
		if (cases[i].step != SYNC_COMPARE)
			continue;
		s.n.drbd.read_kib = 1020; /* it has broken off before the last block */
		take(&s, SYNC_COMPARE);
		s.n.drbd.read_kib += 1024;
		take(&s, SYNC_APPROVE);
		take(&s, SYNC_WAIT);
		assert_true(says_in_sync(&s));
	}
}

static void a_half_that_differs_as_the_primary_is_lost_waits_for_an_operator(void **state)
{
	sw_auto(standby) struct standby s =
		flushed_standby("audit {} state: SYNC_BOTH", "can_compare: true");
	sw_automsg Pb__SyncReport *r = NULL;

	(void)state;
	take(&s, SYNC_COMPARE);
	s.n.drbd.has_unequal_blocks = true;
	s.n.drbd.is_in_sync = false;
	s.n.drbd.link = LINK_WAITING;
	take(&s, SYNC_SAVE);
	take(&s, SYNC_DISCONNECT);
	s.n.drbd.link = LINK_OFF;
	take(&s, SYNC_WAIT);
	r = sync_plan_report(&s.n);
	assert_true(r->checks->differs);
	assert_int_equal(r->content, PB__SYNC_CONTENT__CONTENT_PAST);
	assert_int_equal(r->ask, 0);
}

static void a_standby_is_heard_when_the_managers_have_gone_back_too(void **state)
{
	sw_auto(standby) struct standby s = flushed_standby("audit { primary_tally: 9 }", RECENT);
	sw_automsg Pb__SyncRecord *record =
		msg_text_read(&pb__sync_record__descriptor,
			      "disk_id: 7 can_compare: true tally: 3 link { port: 1 }");
	struct sync_node primary = connected_primary(s.duty, record), running;
	Pb__SyncDisk *row = s.duty->group->sync;
	Pb__SyncReport *report;

	(void)state;
	row->audit->primary_tally = 3;
	take(&s, SYNC_WAIT);
	report = sync_plan_report(&s.n);
	assert_int_equal(report->checks->forgotten_tally, 9);

	s.duty->link = msg_clone(&record->link->base);
	primary.drbd.link = LINK_OFF;
	primary.drbd.content = PB__SYNC_CONTENT__CONTENT_CURRENT;
	primary.tally.is_set = true;
	assert_int_equal(sync_plan_step(&primary, 1), SYNC_WAIT);
	running = primary; /* one that merely loses its link does not wait */
	running.drbd.link = LINK_CONNECTED;
	assert_int_equal(sync_plan_step(&running, 1), SYNC_WAIT);
	running.drbd.link = LINK_OFF;
	assert_int_equal(sync_plan_step(&running, 1), SYNC_CONNECT);
	row->standby = report;
	assert_int_equal(sync_plan_step(&primary, 1), SYNC_CONNECT);
	row->audit->primary_tally = report->checks->forgotten_tally;
	assert_int_equal(sync_plan_step(&primary, 1), SYNC_WAIT);
	assert_true(sync_plan_went_back(&primary));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_half_that_failed_under_a_primary_is_not_trusted_after_a_reboot),
		cmocka_unit_test(a_stuck_handshake_is_broken_off),
		cmocka_unit_test(a_standby_is_heard_when_the_managers_have_gone_back_too),
		cmocka_unit_test(halves_are_compared_when_there_is_a_reason),
		cmocka_unit_test(a_half_that_differs_as_the_primary_is_lost_waits_for_an_operator),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
