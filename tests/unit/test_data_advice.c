// links: control
// with: lib/msg_text.c
/* Tests the history of a project's data, and what Swarm advises once there are two sets of data. */
#include "base/id.h"
#include "manager/data/undo_log.h"
#include "manager/volumes/data/listing.h"
#include "manager/volumes/requests.h"
#include "proto/data/volume_group.h"
#include "proto/deploy/risk.h"
#include "tests/unit/data_fixture.h"

#define DB_WITH(image, volume)                                                        \
	"services { name: shop_db replicas: 1 update { monitor_ms: 1 } task { " ON_N1 \
	" container { image: \"" image "\" " VOLUME_AT(volume, "/data") " } } } "
#define DB(volume) DB_WITH("pg:15", volume)
#define KEEP       "To keep what is in use, and delete nothing: swarmctl volume forget "
#define RETURN     "To return to the other, with the release that had it: swarmctl stack rollback shop "
#define COPY       "To replace what is in use with a copy of the other: swarmctl volume carry "
#define DAY_MS     (24 * 3600 * INT64_C(1000))

/* Returns a line for each pair of sets, each choice and each leftover. */
static const char *stack_data(void)
{
	sw_automsg Pb__DataListReply *list = msg_new(&pb__data_list_reply__descriptor);

	listing_add_stack(w->store, "shop", w->now_ms, list);
	sw_buf_reset(&said);
	for (size_t i = 0; i < list->n_two_sets; i++) {
		const Pb__TwoSets *sets = list->two_sets[i];

		sw_buf_addf(&said, "%s by %s, %s by %s\n", sets->mounted->name,
			    sets->mounted->image, sets->other->name, sets->other->image);
		for (size_t k = 0; k < sets->n_choices; k++)
			sw_buf_addf(&said, "%s: %s\n", sets->choices[k]->label,
				    sets->choices[k]->command);
	}
	for (size_t i = 0; i < list->n_items; i++)
		if (list->items[i]->leftover != NULL)
			sw_buf_addf(&said, "%s: %s\n", list->items[i]->leftover->reason,
				    list->items[i]->leftover->remove_command);
	return sw_buf_str(&said);
}

/* Returns a line for each risk. Data counts as written unless a node has said otherwise. */
static const char *plan(const char *options, const char *services)
{
	sw_autofree char *text = sw_asprintf("prune: true %s risk_terms { } spec { name: shop %s }",
					     options, services);
	sw_automsg Pb__StackApplyRequest *r =
		msg_text_read(&pb__stack_apply_request__descriptor, text);
	sw_automsg Pb__StackApplyReply *reply = new_stack_apply_reply();
	struct store_tx *draft = store_tx_new(w->store, ++w->now_ms);

	assert_int_equal(
		ctl_tx_for_stack_apply(&w->control, draft, &r->base, &reply->base, &w->err), 0);
	store_tx_free(draft);
	sw_buf_reset(&said);
	for (size_t i = 0; i < reply->risk_report->n_risks; i++) {
		const Pb__Risk *risk = reply->risk_report->risks[i];

		sw_buf_addf(&said, "%s%s: %s\n", risk_code(risk->kind),
			    risk->can_carry ? ", can carry" : "", risk->advice);
	}
	return sw_buf_str(&said);
}

static void carry(const char *text)
{
	sw_automsg Pb__VolumeCarryReply *reply = msg_new(&pb__volume_carry_reply__descriptor);

	if (request(ctl_tx_for_volume_carry, &pb__volume_carry_request__descriptor, text, reply) !=
	    0)
		fail_msg("%s", w->err.msg);
}

static void apply(struct store_tx *owned_tx)
{
	commit(w, owned_tx);
	store_tx_free(owned_tx);
}

static void record_restore(const char *name)
{
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);
	const struct undo_log_change change = {"shop", PB__DATA_CHANGE_KIND__CHANGE_RESTORE,
					       (uint64_t)w->now_ms, "ann"};
	Pb__ReplacedData piece = PB__REPLACED_DATA__INIT;

	piece.name = (char *)name;
	undo_log_add(tx, &change, &piece);
	undo_log_add(tx, &change, &piece);
	apply(tx);
}

/* ---- advice ---- */

static void after_a_major_upgrade_no_choice_copies_the_old_files(void **state)
{
	(void)state;
	up(DB("pg15"));
	assert_has(plan("", DB_WITH("pg:17", "pg17")),
		   "hidden-data, can carry: if pg:17 can read the files that pg:15 wrote");
	up(DB_WITH("pg:17", "pg17"));
	assert_has(stack_data(), "pg17 by pg:17, pg15 by pg:15\n" KEEP "pg15\n" RETURN
				 "1\nleft behind by shop_db");
}

static void after_a_mistake_is_undone_a_copy_is_only_one_of_the_choices(void **state)
{
	(void)state;
	up(DB("live"));
	assert_string_equal(plan("", DB("oops")), "hidden-data, can carry: \n");
	up(DB("oops"));
	assert_has(plan("", DB("live")), "hidden-data: nothing is deleted");
	up(DB("live"));
	assert_has(stack_data(),
		   "live by pg:15, oops by pg:15\n" KEEP "oops\n" RETURN "2\n" COPY "oops\n");
}

static void a_carry_over_written_data_is_a_risk(void **state)
{
	(void)state;
	up(DB("va"));
	assert_string_equal(plan("carry_data: true", DB("vb")), "");
	up(DB("vb"));
	assert_has(plan("carry_data: true", DB("vb")),
		   "replaces-data: to continue with those files");
}

static void a_carry_by_hand_names_the_image_that_wrote_the_files(void **state)
{
	sw_automsg Pb__VolumeCarryReply *reply = msg_new(&pb__volume_carry_reply__descriptor);

	(void)state;
	up(DB("pg15"));
	up(DB_WITH("pg:17", "pg17"));
	assert_int_equal(request(ctl_tx_for_volume_carry, &pb__volume_carry_request__descriptor,
				 "name: pg15 dry_run: true", reply),
			 0);
	assert_int_equal(reply->n_warnings, 1);
	assert_has(reply->warnings[0],
		   "pg15 was written by pg:15, but shop_db has the image pg:17");
}

#define APP(image)                                                                     \
	"services { name: shop_app replicas: 1 update { monitor_ms: 1 } task { " ON_N1 \
	" container { image: \"" image "\" " VOLUME_AT("files", "/files") " } } } "

static void no_rollback_is_offered_that_gives_other_data_an_older_program(void **state)
{
	(void)state;
	up(DB("va") APP("app:1"));
	up(DB("vb") APP("app:1"));
	assert_has(stack_data(), RETURN "1\n");
	up(DB("vb") APP("app:2"));
	assert_has(stack_data(), "To return to the other, mount it again, and deploy");
}

#define DB_ON(node, volume)                                                                 \
	"services { name: shop_db replicas: 1 update { monitor_ms: 1 } task { placement { " \
	"constraints: \"" node "\" } container { image: pg " VOLUME_AT(volume, "/data")     \
		VOLUME_AT(volume "_logs", "/logs") " } } } "

static void a_carry_does_not_take_a_service_away_from_its_other_data(void **state)
{
	(void)state;
	up(DB_ON("node.hostname==n1", "va"));
	up(DB_ON("node.hostname==n2", "vb"));
	up(DB_ON("node.hostname!=none", "vb"));
	assert_has(
		stack_data(),
		"A copy is not possible now: shop_db also has vb_logs, which is on another node. "
		"First run: swarmctl volume move vb_logs n1");
}

static void a_restore_ends_the_offer_to_carry(void **state)
{
	(void)state;
	up(DB("va"));
	up(DB("vb"));
	record_restore("vb");
	assert_has(deploy_stack("carry_data: true", "shop", DB("vb")), "nothing is copied");
	assert_has(stack_data(), KEEP "va");
}

static void so_does_a_dismissal(void **state)
{
	sw_automsg Pb__IdReply *reply = msg_new(&pb__id_reply__descriptor);

	(void)state;
	up(DB("va"));
	up(DB("vb"));
	assert_int_equal(request(ctl_tx_for_volume_forget, &pb__ref__descriptor, "ref: va", reply),
			 0);
	assert_has(deploy_stack("carry_data: true", "shop", DB("vb")), "nothing is copied");
}

static void an_offer_that_stands_is_taken_once(void **state)
{
	(void)state;
	up(DB("va"));
	up(DB("vb"));
	assert_has(deploy_stack("carry_data: true", "shop", DB("vb")), "vb gets a copy of va");
	assert_has(deploy_stack("carry_data: true", "shop", DB("vb")), "nothing is copied");
}

/* ---- leftovers ---- */

static int release(const char *name)
{
	sw_autofree char *text = sw_asprintf("ref: \"%s@%s\"", name, sw_id_format(1).text);
	sw_automsg Pb__IdReply *reply = msg_new(&pb__id_reply__descriptor);

	return request(ctl_tx_for_volume_remove, &pb__ref__descriptor, text, reply);
}

static void only_unmounted_data_leaves_its_group(void **state)
{
	(void)state;
	up(DB("va"));
	deploy_stack("carry_data: true", "shop", DB("vb"));
	assert_int_equal(release("vb"), SW_ENOTFOUND);
	up(DB("va"));
	assert_int_equal(release("va"), SW_ENOTFOUND);
	assert_int_equal(ctl_check_copy_unused(&w->control, "vb", 1, &w->err), SW_EPRECOND);
	assert_int_equal(release("vb"), 0);
	assert_int_equal(ctl_check_copy_unused(&w->control, "vb", 1, &w->err), 0);
	assert_lacks(stack_data(), "volume rm");
}

/* ---- the history ---- */

static void kept_data_is_listed_with_the_change_that_made_it(void **state)
{
	Pb__VolumeReport report = PB__VOLUME_REPORT__INIT;

	(void)state;
	up(DB("va"));
	up(DB("vb"));
	carry("name: va");
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);

	report.node_id = 1;
	report.group_id = copies_find_group(tx, "vb")->id;
	report.kept = (char *[]){"vb.kept-1"};
	report.n_kept = 1;
	volumes_apply_report(tx, &report);
	apply(tx);
	assert_has(stack_data(), "replaced by a carry (d1): swarmctl volume rm vb.kept-1\n");
}

static void a_change_keeps_the_generation_that_ran_before_it(void **state)
{
	(void)state;
	up(DB("va"));
	record_restore("va");
	for (int i = 0; i < 12; i++)
		up(i % 2 == 0 ? DB("vb") : DB("vc"));
	assert_has(stack_data(), KEEP "va\n" RETURN "1\n");
}

static void expire_after(int64_t days)
{
	w->now_ms += days * DAY_MS;
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	undo_log_expire(tx);
	if (!store_tx_is_empty(tx))
		commit(w, tx);
	store_tx_free(tx);
}

static void the_history_is_bounded_and_outlives_its_stack_for_a_while(void **state)
{
	sw_automsg Pb__StackRemoveReply *reply = msg_new(&pb__stack_remove_reply__descriptor);

	(void)state;
	up(DB("va"));
	record_restore("va");
	assert_int_equal(store_count(w->store, PB__KIND__KIND_DATA_CHANGE), 1);
	for (int i = 0; i < 60; i++)
		record_restore("va");
	assert_int_equal(store_count(w->store, PB__KIND__KIND_DATA_CHANGE), 50);
	assert_int_equal(request(ctl_tx_for_stack_remove, &pb__ref__descriptor, "ref: shop", reply),
			 0);
	expire_after(200);
	expire_after(89);
	assert_int_equal(store_count(w->store, PB__KIND__KIND_DATA_CHANGE), 50);
	expire_after(2);
	assert_int_equal(store_count(w->store, PB__KIND__KIND_DATA_CHANGE), 0);
}

#define CURRENT(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CURRENT(after_a_major_upgrade_no_choice_copies_the_old_files),
		CURRENT(after_a_mistake_is_undone_a_copy_is_only_one_of_the_choices),
		CURRENT(a_carry_over_written_data_is_a_risk),
		CURRENT(a_carry_by_hand_names_the_image_that_wrote_the_files),
		CURRENT(no_rollback_is_offered_that_gives_other_data_an_older_program),
		CURRENT(a_carry_does_not_take_a_service_away_from_its_other_data),
		CURRENT(a_restore_ends_the_offer_to_carry),
		CURRENT(so_does_a_dismissal),
		CURRENT(an_offer_that_stands_is_taken_once),
		CURRENT(only_unmounted_data_leaves_its_group),
		CURRENT(kept_data_is_listed_with_the_change_that_made_it),
		CURRENT(a_change_keeps_the_generation_that_ran_before_it),
		CURRENT(the_history_is_bounded_and_outlives_its_stack_for_a_while),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
