// links: store
// with: lib/msg_text.c
/*
 * Tests the event log. Each event is written in the same transaction as the change that it
 * describes. Event IDs increase over time, and the size of the log is bounded.
 */
#include "base/mem.h"
#include "base/str.h"
#include "manager/store/events.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

struct fixture {
	struct store *store;
	struct sw_rand rand;
	uint64_t applied_index; /* the index of the last applied Raft entry */
	int64_t now_ms;
};

static int setup(void **state)
{
	struct fixture *f = sw_new(struct fixture);

	f->store = store_new();
	f->now_ms = 1700000000000;
	sw_rand_init(&f->rand, 1);
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	store_free(f->store);
	free(f);
	return 0;
}

static void commit(struct fixture *f, struct store_tx *tx)
{
	sw_autofree uint8_t *packed = NULL;
	struct sw_error err;
	size_t len;

	events_record_changes(tx, &f->rand);
	events_trim(tx);
	len = store_tx_pack(tx, &packed);
	assert_int_equal(store_apply(f->store, ++f->applied_index, packed, len, &err), 0);
	store_tx_free(tx);
	f->now_ms += 10;
}

static void add_secret(struct store_tx *tx, uint64_t id)
{
	Pb__Secret *s = sw_new(Pb__Secret);
	sw_autofree char *name = sw_asprintf("s%llu", (unsigned long long)id);

	pb__secret__init(s);
	s->id = id;
	s->spec = sw_new(Pb__SecretSpec);
	pb__secret_spec__init(s->spec);
	msg_set_str(&s->spec->name, name);
	store_tx_create(tx, PB__KIND__KIND_SECRET, s);
}

static const Pb__Event *last_event(const struct fixture *f)
{
	struct store_iter it = {0};
	const struct store_object *object, *last = NULL;

	while ((object = store_next(f->store, PB__KIND__KIND_EVENT, &it)) != NULL)
		last = object;
	return (const Pb__Event *)last;
}

static void creations_and_removals_produce_events(void **state)
{
	struct fixture *f = *state;
	struct store_tx *tx = store_tx_new(f->store, f->now_ms);

	add_secret(tx, 7);
	commit(f, tx);
	assert_string_equal(last_event(f)->kind, "secret");
	assert_string_equal(last_event(f)->action, "create");
	assert_string_equal(last_event(f)->name, "s7");
	assert_int_equal(last_event(f)->object_id, 7);
	tx = store_tx_new(f->store, f->now_ms);
	store_tx_remove(tx, PB__KIND__KIND_SECRET, 7);
	commit(f, tx);
	assert_string_equal(last_event(f)->action, "remove");
	assert_int_equal(store_count(f->store, PB__KIND__KIND_EVENT), 2);
}

static void events_keep_their_order_when_the_clock_is_set_back(void **state)
{
	struct fixture *f = *state;

	for (uint64_t id = 1; id <= 5; id++) {
		struct store_tx *tx = store_tx_new(f->store, f->now_ms);

		add_secret(tx, id);
		commit(f, tx);
		assert_int_equal(last_event(f)->object_id, id);
		f->now_ms -= 3600 * 1000;
	}
}

static void an_event_gives_the_state_and_message_of_a_service_update(void **state)
{
	struct fixture *f = *state;
	struct store_tx *tx = store_tx_new(f->store, f->now_ms);
	Pb__Service *s =
		msg_text_read(&pb__service__descriptor, "id: 7 spec { name: web task { } }");

	store_tx_create(tx, PB__KIND__KIND_SERVICE, s);
	commit(f, tx);
	tx = store_tx_new(f->store, f->now_ms);
	msg_text_edit(store_tx_edit(tx, PB__KIND__KIND_SERVICE, 7),
		      "update { state: UPDATE_RUNNING }");
	commit(f, tx);
	assert_string_equal(last_event(f)->message, "UPDATE_RUNNING");
	tx = store_tx_new(f->store, f->now_ms);
	msg_text_edit(store_tx_edit(tx, PB__KIND__KIND_SERVICE, 7),
		      "update { state: UPDATE_PAUSED message: why }");
	commit(f, tx);
	assert_string_equal(last_event(f)->message, "UPDATE_PAUSED: why");
}

static void the_event_for_an_unhealthy_or_failed_task_gives_the_reason(void **state)
{
	struct fixture *f = *state;
	struct store_tx *tx = store_tx_new(f->store, f->now_ms);
	Pb__Task *t = sw_new(Pb__Task), *edited;

	pb__task__init(t);
	t->id = 9;
	t->slot = 3;
	t->state = PB__TASK_STATE__TASK_RUNNING;
	store_tx_create(tx, PB__KIND__KIND_TASK, t);
	commit(f, tx);
	assert_int_equal(store_count(f->store, PB__KIND__KIND_EVENT), 0);
	tx = store_tx_new(f->store, f->now_ms);
	edited = store_tx_edit(tx, PB__KIND__KIND_TASK, 9);
	edited->health = PB__TASK_HEALTH__HEALTH_HEALTHY;
	commit(f, tx);
	assert_int_equal(store_count(f->store, PB__KIND__KIND_EVENT), 0);
	tx = store_tx_new(f->store, f->now_ms);
	edited = store_tx_edit(tx, PB__KIND__KIND_TASK, 9);
	edited->health = PB__TASK_HEALTH__HEALTH_UNHEALTHY;
	msg_set_str(&edited->message, "unhealthy: no");
	commit(f, tx);
	assert_string_equal(last_event(f)->action, "unhealthy");
	assert_string_equal(last_event(f)->message, "unhealthy: no");
	tx = store_tx_new(f->store, f->now_ms);
	edited = store_tx_edit(tx, PB__KIND__KIND_TASK, 9);
	edited->desired = PB__TASK_STATE__TASK_SHUTDOWN;
	commit(f, tx);
	assert_int_equal(store_count(f->store, PB__KIND__KIND_EVENT), 1);
	f->now_ms += 10;
	tx = store_tx_new(f->store, f->now_ms);
	edited = store_tx_edit(tx, PB__KIND__KIND_TASK, 9);
	edited->state = PB__TASK_STATE__TASK_FAILED;
	msg_set_str(&edited->message, "exit 3");
	commit(f, tx);
	assert_string_equal(last_event(f)->action, "fail");
	assert_string_equal(last_event(f)->message, "exit 3");
	assert_string_equal(last_event(f)->name, "?.3"); /* the task has no service */
}

static void the_event_of_an_exit_says_when_the_next_try_is(void **state)
{
	struct fixture *f = *state;
	struct store_tx *tx = store_tx_new(f->store, f->now_ms);

	store_tx_create(
		tx, PB__KIND__KIND_TASK,
		msg_text_read(&pb__task__descriptor,
			      "id: 9 state: TASK_RUNNING desired: TASK_RUNNING restarts: 7"));
	commit(f, tx);
	tx = store_tx_new(f->store, f->now_ms);
	Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, 9);

	msg_text_edit(t, "restarts: 8 restarting: true "
			 "message: \"non-zero exit (1); restart 8 has a delay of 131.7 s\"");
	t->last_exit_ms = f->now_ms;
	commit(f, tx);
	assert_string_equal(last_event(f)->action, "exit");
	assert_string_equal(last_event(f)->message,
			    "non-zero exit (1); the next try is in 2 minutes");
}

static void excess_events_in_a_transaction_are_summarized(void **state)
{
	struct fixture *f = *state;
	struct store_tx *tx = store_tx_new(f->store, f->now_ms);
	struct store_iter it = {0};
	const struct store_object *object;
	bool has_summary = false;

	for (uint64_t id = 1; id <= EVENTS_PER_TX_MAX + 25; id++)
		add_secret(tx, id);
	commit(f, tx);
	assert_int_equal(store_count(f->store, PB__KIND__KIND_EVENT), EVENTS_PER_TX_MAX + 1);
	while ((object = store_next(f->store, PB__KIND__KIND_EVENT, &it)) != NULL)
		has_summary |=
			strcmp(((const Pb__Event *)object)->message, "25 more events omitted") == 0;
	assert_true(has_summary);
}

/* The log is not trimmed until it holds more than EVENTS_TO_KEEP + 200 events. */
static void events_are_trimmed_in_batches(void **state)
{
	struct fixture *f = *state;

	for (uint64_t id = 1; id <= EVENTS_TO_KEEP + 201; id++) {
		struct store_tx *tx = store_tx_new(f->store, f->now_ms);

		add_secret(tx, id);
		commit(f, tx);
		assert_int_equal(store_count(f->store, PB__KIND__KIND_EVENT), id);
	}
	commit(f, store_tx_new(f->store, f->now_ms));
	assert_int_equal(store_count(f->store, PB__KIND__KIND_EVENT), EVENTS_TO_KEEP);
}

static void the_oldest_events_are_removed(void **state)
{
	struct fixture *f = *state;
	const Pb__Event *first;
	struct store_iter it = {0};

	for (uint64_t id = 1; id <= EVENTS_TO_KEEP + 1000; id++) {
		struct store_tx *tx = store_tx_new(f->store, f->now_ms);

		add_secret(tx, id);
		commit(f, tx);
		assert_true(store_count(f->store, PB__KIND__KIND_EVENT) <= EVENTS_TO_KEEP + 300);
	}
	first = (const Pb__Event *)store_next(f->store, PB__KIND__KIND_EVENT, &it);
	assert_true(first->object_id > 500);
	assert_int_equal(last_event(f)->object_id, EVENTS_TO_KEEP + 1000);
}

/*
 * A generation is a deployed version of a stack. The `actor` field names the operator who deployed
 * that version.
 */
static void editing_a_stack_generation_keeps_its_original_actor(void **state)
{
	struct fixture *f = *state;
	struct store_tx *tx = store_tx_new(f->store, f->now_ms);
	Pb__StackGeneration *generation = sw_new(Pb__StackGeneration);

	pb__stack_generation__init(generation);
	generation->id = 1;
	store_tx_create(tx, PB__KIND__KIND_STACK_GENERATION, generation);
	events_set_actor(tx, "ann");
	commit(f, tx);
	tx = store_tx_new(f->store, f->now_ms);
	generation = store_tx_edit(tx, PB__KIND__KIND_STACK_GENERATION, 1);
	generation->failed = true;
	events_set_actor(tx, "bob");
	commit(f, tx);
	assert_string_equal(store_stack_generation(f->store, 1)->actor, "ann");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(events_keep_their_order_when_the_clock_is_set_back,
						setup, teardown),
		cmocka_unit_test_setup_teardown(creations_and_removals_produce_events, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			an_event_gives_the_state_and_message_of_a_service_update, setup, teardown),
		cmocka_unit_test_setup_teardown(
			the_event_for_an_unhealthy_or_failed_task_gives_the_reason, setup,
			teardown),
		cmocka_unit_test_setup_teardown(the_event_of_an_exit_says_when_the_next_try_is,
						setup, teardown),
		cmocka_unit_test_setup_teardown(excess_events_in_a_transaction_are_summarized,
						setup, teardown),
		cmocka_unit_test_setup_teardown(events_are_trimmed_in_batches, setup, teardown),
		cmocka_unit_test_setup_teardown(the_oldest_events_are_removed, setup, teardown),
		cmocka_unit_test_setup_teardown(editing_a_stack_generation_keeps_its_original_actor,
						setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
