// links: control
// with: lib/msg_text.c
/*
 * Tests what the leader does when the nodes' inventories disagree with its records, and how groups
 * form and split. n1 is a manager; n2 and n3 are workers.
 */
#include "base/str.h"
#include "manager/data/claims.h"
#include "manager/data/copies.h"
#include "manager/volumes/members.h"
#include "manager/volumes/requests.h"
#include "proto/format_version.h"
#include "proto/task_state.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/control_fixture.h"

enum { N_NODES = 3 };

static unsigned down_node;

static void settle(struct world *w)
{
	for (unsigned id = 1; id <= N_NODES; id++)
		if (id != down_node)
			leader_record_heartbeat(w->control.env.leader, id, (uint64_t)w->now_ms);
	run_until_idle(w);
}

static void lose_node(struct world *w, unsigned id)
{
	down_node = id;
	for (int i = 0; i < 40; i++, w->now_ms += 250)
		settle(w);
}

static void finish(struct world *w, struct store_tx *tx)
{
	commit(w, tx);
	store_tx_free(tx);
	settle(w);
}

/* `names` is a list such as "db ~cache db.kept-1", where "~" marks an empty volume. "db+" says
 * that db is gone, and kept as db.kept-1. */
static void report(struct world *w, unsigned id, const char *names, uint64_t lineage,
		   uint64_t epoch)
{
	sw_autofree char *text = sw_asprintf(
		"hostname: \"n%u\" address: \"192.0.2.%u\" format_version: %u resources { "
		"nano_cpus: 1000000000 } data { is_complete: true }",
		id, id, newest_supported_format);
	sw_automsg Pb__NodeDescription *d = msg_text_read(&pb__node_description__descriptor, text);
	sw_autostrv char **words = sw_strv_split(names, ' ');

	for (char **name = words; *name != NULL && **name != 0; name++) {
		Pb__HeldData *item = msg_new(&pb__held_data__descriptor);

		item->is_empty = **name == '~';
		item->is_gone = sw_ends_with(*name, "+");
		msg_set_str(&item->kept_suffix, item->is_gone ? ".kept-1" : "");
		(*name)[strcspn(*name, "+")] = 0;
		item->key = held_data_key(*name + item->is_empty);
		item->lineage = lineage;
		item->epoch = epoch;
		msg_add(&d->data->items, &d->data->n_items, item);
	}
	leader_record_description(w->control.env.leader, id, d);
	settle(w);
}

static int set_up(void **state)
{
	struct world *w = *state = world_new();
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	down_node = 0;
	for (unsigned id = 1; id <= N_NODES; id++) {
		Pb__Node *n = msg_text_read(&pb__node__descriptor, "spec { }");

		n->id = id;
		n->raft_id = id == 1;
		n->manager_format_version = newest_supported_format;
		store_tx_create(tx, PB__KIND__KIND_NODE, n);
	}
	commit(w, tx);
	store_tx_free(tx);
	for (unsigned id = 1; id <= N_NODES; id++)
		report(w, id, "", 0, 0);
	return 0;
}

static int tear_down(void **state)
{
	world_free(*state);
	return 0;
}

/* Creates or updates a service with one replica. `node` may be NULL. */
static void put_service(struct world *w, const char *name, const char *volumes, const char *node)
{
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);
	Pb__ServiceSpec *s = new_service(name, "image");
	sw_autostrv char **words = sw_strv_split(volumes, ' ');
	int change;

	for (char **volume = words; *volume != NULL; volume++) {
		sw_autofree char *text = sw_asprintf(
			"type: MOUNT_VOLUME source: \"%s\" target: \"/%s\"", *volume, *volume);

		msg_add(&s->task->container->mounts, &s->task->container->n_mounts,
			msg_text_read(&pb__mount__descriptor, text));
	}
	if (node != NULL) {
		s->task->placement = msg_new(&pb__placement__descriptor);
		msg_add(&s->task->placement->constraints, &s->task->placement->n_constraints,
			sw_asprintf("node.hostname==%s", node));
	}
	s->task->force_update = (uint64_t)w->now_ms;
	ctl_put_service(&w->control, tx, s, 0, &change);
	finish(w, tx);
}

static const Pb__Task *newest_task(struct world *w, const char *service)
{
	const Pb__Task *newest = NULL;
	struct store_iter it = {0};

	for (const Pb__Task *t;
	     (t = store_next_service_task(w->store, find_service(w, service)->id, &it)) != NULL;)
		if (task_counts_as_replica(t) &&
		    (newest == NULL || t->created_ms > newest->created_ms))
			newest = t;
	assert_non_null(newest);
	return newest;
}

/* Plays the agents: tasks that should stop do so, and those that have a node start. */
static void run_tasks(struct world *w)
{
	for (int round = 0; round < 4; round++) {
		struct store_iter it = {0};

		for (const struct store_object *o;
		     (o = store_next(w->store, PB__KIND__KIND_TASK, &it)) != NULL;) {
			const Pb__Task *t = (const Pb__Task *)o;
			Pb__TaskStatus status = PB__TASK_STATUS__INIT;

			status.task_id = t->id;
			status.state = t->desired > PB__TASK_STATE__TASK_RUNNING
					       ? PB__TASK_STATE__TASK_SHUTDOWN
					       : t->desired;
			if (t->node_id != down_node)
				leader_record_status(w->control.env.leader, t->node_id, &status);
		}
		w->now_ms += 300;
		settle(w);
	}
}

static void expect_text(const char *text, const char *part)
{
	if (strstr(text, part) == NULL)
		fail_msg("expected \"%s\" in: %s", part, text);
}

static void expect_wait(struct world *w, const char *service, const char *reason)
{
	assert_int_equal(newest_task(w, service)->node_id, 0);
	expect_text(newest_task(w, service)->message, reason);
}

static int forget(struct world *w, const char *name)
{
	Pb__Ref request = PB__REF__INIT;
	int rc;

	request.ref = (char *)name;
	rc = handle_request(w, ctl_tx_for_volume_forget, &request, NULL);
	settle(w);
	return rc;
}

/* Answers the question with yes, and checks that it contains `question`. */
static int adopt(struct world *w, const char *name, const char *node, const char *kept,
		 const char *question)
{
	Pb__VolumeAdoptRequest r = PB__VOLUME_ADOPT_REQUEST__INIT;
	sw_automsg Pb__VolumeReply *reply = msg_new(&pb__volume_reply__descriptor);
	uint64_t index = w->log_index;
	int rc;

	r.volume = (char *)name;
	r.node = (char *)node;
	r.kept = (char *)kept;
	if ((rc = handle_request(w, ctl_tx_for_volume_adopt, &r, reply)) != 0)
		return rc;
	assert_int_equal(w->log_index, index);
	expect_text(reply->n_warnings > 0 ? reply->warnings[0] : reply->question, question);
	r.confirmed_node_id = reply->node_id;
	rc = handle_request(w, ctl_tx_for_volume_adopt, &r, reply);
	settle(w);
	return rc;
}

static const Pb__VolumeGroup *group_of(struct world *w, const char *name)
{
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	const Pb__VolumeGroup *g = copies_find_group(tx, name);

	store_tx_free(tx);
	return g;
}

/* Makes the volume's group, as its first move would, with a complete standby on n3. */
static void make_group(struct world *w, const char *name)
{
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);
	sw_auto(gathering) struct gathering x = {0};
	sw_automsg Pb__VolumeGroup *g = NULL;

	assert_int_equal(members_gather(tx, name, &x, &w->err), 0);
	g = row_load(tx, members_unite(tx, &x));
	for (size_t i = 0; i < g->n_members; i++)
		g->members[i]->is_established = true;
	row_need_mirror(g, 3)->instant_ms = w->now_ms;
	row_need_mirror(g, 3)->expires_ms = INT64_MAX / 2;
	row_save(tx, g);
	finish(w, tx);
}

static void start_on_n2(struct world *w, const char *service, const char *volumes)
{
	put_service(w, service, volumes, "n2");
	run_tasks(w);
	report(w, 2, volumes, 0, 0);
	put_service(w, service, volumes, NULL);
	run_tasks(w);
	assert_int_equal(newest_task(w, service)->node_id, 2);
}

/* ---- claims ---- */

static void a_workers_claim_makes_a_task_wait_until_it_is_adopted(void **state)
{
	struct world *w = *state;

	report(w, 3, "db uploads", 0, 0);
	put_service(w, "app", "db uploads", NULL);
	expect_wait(w, "app",
		    "would start empty, but n3 has data under that name. To continue with it, run: "
		    "swarmctl volume adopt db n3");
	assert_int_equal(adopt(w, "db", "n2", "", ""), SW_ENOTFOUND);
	expect_text(w->err.msg, "n2 has no data as db");
	assert_int_equal(adopt(w, "db", "", "", "uploads as it is on n3"), 0);
	assert_int_equal(newest_task(w, "app")->node_id, 3);
	assert_int_equal(group_of(w, "db")->n_members, 2);
}

static void a_managers_claim_draws_a_task_unless_there_is_another(void **state)
{
	struct world *w = *state;

	put_service(w, "load", "x", "n1");
	report(w, 1, "db logs", 0, 0);
	report(w, 3, "logs", 0, 0);
	put_service(w, "db", "db", NULL);
	assert_int_equal(newest_task(w, "db")->node_id, 1);
	put_service(w, "logs", "logs", NULL);
	expect_wait(w, "logs", "n1, n3 have data under that name");
	assert_int_equal(adopt(w, "logs", "", "", ""), SW_EINVAL);
	expect_text(w->err.msg, "n1 and n3 both have data as logs: name the node");
}

static void a_task_that_can_only_go_to_the_worker_with_its_data_does(void **state)
{
	struct world *w = *state;

	report(w, 3, "db", 0, 0);
	put_service(w, "db", "db", "n3");
	assert_int_equal(newest_task(w, "db")->node_id, 3);
}

static void a_claim_outlasts_its_nodes_absence_and_an_empty_volume_is_none(void **state)
{
	struct world *w = *state;

	report(w, 2, "~db", 0, 0);
	report(w, 3, "db", 0, 0);
	put_service(w, "db", "db", NULL);
	lose_node(w, 3);
	expect_wait(w, "db", "n3, which is down, has data under that name. To start with an empty");
	assert_int_equal(forget(w, "db"), 0);
	assert_int_not_equal(newest_task(w, "db")->node_id, 0);
}

static void forgotten_data_stops_nothing_until_it_is_written_anew(void **state)
{
	struct world *w = *state;

	report(w, 3, "db", 0, 0);
	put_service(w, "db", "db", NULL);
	expect_wait(w, "db", "To start with an empty volume, run: swarmctl volume forget db");
	assert_int_equal(forget(w, "db"), 0);
	assert_int_not_equal(newest_task(w, "db")->node_id, 0);
	assert_int_equal(forget(w, "db"), SW_ENOTFOUND);
	report(w, 3, "", 0, 0);
	assert_int_equal(store_node(w->store, 3)->n_forgotten_data, 0);
}

static void the_last_copy_of_a_forgotten_volume_is_offered_unless_it_was_removed(void **state)
{
	struct world *w = *state;
	sw_automsg Pb__IdReply *reply = msg_new(&pb__id_reply__descriptor);
	Pb__Ref remove = PB__REF__INIT;

	report(w, 3, "db+ db.kept-1", 0, 0);
	put_service(w, "db", "db", NULL);
	expect_wait(w, "db",
		    "n3 has an older copy. To continue from that, run: swarmctl volume adopt db n3 "
		    "--from db.kept-1");
	assert_int_equal(adopt(w, "db", "n3", "db.kept-1", "db.kept-1 on n3 becomes db"), 0);
	assert_int_equal(newest_task(w, "db")->node_id, 3);

	start_on_n2(w, "app", "logs");
	put_service(w, "app", "other", NULL);
	run_tasks(w);
	report(w, 2, "logs+ logs.kept-1 other", 0, 0);
	assert_int_equal(handle_request(w, ctl_tx_for_service_remove,
					&(Pb__Ref){.base = remove.base, .ref = "app"}, reply),
			 0);
	run_tasks(w);
	remove.ref = "logs";
	assert_int_equal(handle_request(w, ctl_tx_for_volume_remove, &remove, &reply), 0);
	put_service(w, "fresh", "logs", NULL);
	assert_int_not_equal(newest_task(w, "fresh")->node_id, 0);
}

static void constraints_do_not_part_a_task_from_its_data(void **state)
{
	struct world *w = *state;

	start_on_n2(w, "db", "db");
	uint64_t old_id = newest_task(w, "db")->id;

	put_service(w, "db", "db", "n3");
	run_tasks(w);
	assert_int_equal(store_task(w->store, old_id)->state, PB__TASK_STATE__TASK_RUNNING);
	expect_wait(w, "db",
		    "is on n2, which its constraints exclude. To bring it along, run: "
		    "swarmctl volume move db");
	assert_int_equal(forget(w, "db"), 0);
	assert_int_equal(newest_task(w, "db")->node_id, 3);
}

static void a_volume_that_has_vanished_is_not_made_anew(void **state)
{
	struct world *w = *state;

	start_on_n2(w, "db", "db");
	report(w, 2, "", 0, 0);
	put_service(w, "db", "db", NULL);
	run_tasks(w);
	expect_wait(w, "db", "its volume \"db\" is missing on n2. To start with an empty volume");
	report(w, 3, "db", 0, 0);
	expect_wait(w, "db", "swarmctl volume adopt db n3");
}

static void a_later_epoch_elsewhere_outranks_the_recorded_copy(void **state)
{
	struct world *w = *state;

	start_on_n2(w, "db", "db");
	report(w, 2, "db", 77, 1);
	report(w, 3, "db", 77, 4);
	put_service(w, "db", "db", NULL);
	run_tasks(w);
	expect_wait(w, "db", "has newer data on n3 than on n2");
	assert_int_equal(adopt(w, "db", "n3", "", "The current data on n2"), 0);
	assert_int_equal(group_of(w, "db")->members[0]->lineage, 77);
	assert_int_equal(group_of(w, "db")->members[0]->epoch, 5);
	assert_true(group_find_mirror(group_of(w, "db"), 2)->was_primary);
}

static void a_live_copy_beats_a_mirror_that_reported_first(void **state)
{
	struct world *w = *state;
	Pb__VolumeReport r = PB__VOLUME_REPORT__INIT;
	struct store_tx *tx;

	start_on_n2(w, "db", "db");
	make_group(w, "db");
	r.node_id = 3;
	r.group_id = group_of(w, "db")->id;
	r.transition = group_of(w, "db")->transition;
	r.newer_epoch = 2;
	tx = store_tx_new(w->store, w->now_ms);
	volumes_apply_report(tx, &r);
	finish(w, tx);
	assert_int_equal(group_of(w, "db")->newer->node_id, 3);
	report(w, 1, "db", group_of(w, "db")->members[0]->lineage, 2);
	assert_int_equal(group_of(w, "db")->newer->node_id, 1);
}

static void no_task_gets_data_until_restored_managers_have_heard_the_nodes(void **state)
{
	struct world *w = *state;
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	volumes_distrust_records(tx);
	finish(w, tx);
	report(w, 1, "", 0, 0);
	report(w, 2, "", 0, 0);
	put_service(w, "db", "db", NULL);
	expect_wait(w, "db", "waiting for n3 to say what data it has");
	lose_node(w, 3);
	assert_int_not_equal(newest_task(w, "db")->node_id, 0);
}

static void count_rival(void *arg, const Pb__Service *service, const Pb__VolumeCopy *used,
			const Pb__Node *rival)
{
	assert_string_equal(service->spec->name, "db");
	assert_int_equal(used->node_id, 2);
	assert_int_equal(rival->id, 3);
	++*(int *)arg;
}

static void data_that_turns_up_later_is_pointed_out_until_it_is_forgotten(void **state)
{
	struct world *w = *state;
	int n_rivals = 0;

	start_on_n2(w, "db", "db");
	report(w, 3, "db", 0, 0);
	claims_list_rivals(w->store, count_rival, &n_rivals);
	assert_int_equal(n_rivals, 1);
	assert_int_equal(forget(w, "db"), 0);
	claims_list_rivals(w->store, count_rival, &n_rivals);
	assert_int_equal(n_rivals, 1);
	put_service(w, "db", "db", NULL);
	run_tasks(w);
	assert_int_equal(newest_task(w, "db")->node_id, 2);
}

static void an_empty_copy_does_not_go_along_in_place_of_files(void **state)
{
	struct world *w = *state;

	start_on_n2(w, "app", "db uploads");
	make_group(w, "db");
	report(w, 1, "db ~uploads", 0, 0);
	assert_int_equal(adopt(w, "db", "n1", "",
			       "stays on n2. The tasks will wait until you run: swarmctl volume "
			       "move uploads n1"),
			 0);
	assert_int_equal(group_of(w, "db")->primary_id, 1);
	assert_int_equal(group_of(w, "uploads")->primary_id, 2);
	run_tasks(w);
	expect_wait(w, "app", "are on different nodes");
}

static void an_adoption_keeps_what_each_member_had_on_its_own_node(void **state)
{
	struct world *w = *state;

	start_on_n2(w, "app", "db");
	report(w, 3, "uploads", 0, 0);
	report(w, 1, "db uploads", 0, 0);
	put_service(w, "app", "db uploads", NULL);
	assert_int_equal(adopt(w, "uploads", "n1", "", "db as it is on n1. The current data on n2"),
			 0);
	assert_true(group_find_mirror(group_of(w, "db"), 2)->was_primary);
	assert_null(group_find_mirror(group_of(w, "db"), 3));
}

static void kept_data_is_put_back_with_what_was_kept_beside_it(void **state)
{
	struct world *w = *state;
	const Pb__VolumeGroup *g;

	start_on_n2(w, "app", "db uploads");
	report(w, 2, "db uploads db.kept-1 uploads.kept-1 db.kept-2", 0, 0);
	assert_int_equal(adopt(w, "db", "", "uploads.kept-1", ""), SW_EINVAL);
	expect_text(w->err.msg, "expected db.kept-NUMBER");
	assert_int_equal(adopt(w, "db", "", "db.kept-1", "uploads.kept-1 on n2 becomes uploads"),
			 0);
	g = group_of(w, "db");
	assert_string_equal(group_find_member(g, "uploads")->kept_name, "uploads.kept-1");
	assert_int_equal(adopt(w, "db", "", "db.kept-2", "uploads as it is on n2"), 0);
	g = group_of(w, "db");
	assert_int_equal(group_find_member(g, "db")->origin, PB__ORIGIN__ORIGIN_KEPT);
	assert_int_equal(group_find_member(g, "uploads")->origin, PB__ORIGIN__ORIGIN_FOUND);
}

/* ---- groups ---- */

static void a_one_off_container_forms_no_group(void **state)
{
	struct world *w = *state;
	struct store_tx *tx;

	start_on_n2(w, "shop", "shop_db");
	make_group(w, "shop_db");
	put_service(w, "blog", "blog_db", "n2");
	put_service(w, "du", "shop_db blog_db", "n2");
	tx = store_tx_new(w->store, w->now_ms);
	((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, find_service(w, "du")->id))
		->one_off = true;
	finish(w, tx);
	run_tasks(w);
	assert_int_equal(newest_task(w, "du")->state, PB__TASK_STATE__TASK_RUNNING);
	assert_int_equal(group_of(w, "shop_db")->n_members, 1);
	assert_null(group_of(w, "blog_db"));
}

static void a_group_splits_when_its_members_are_no_longer_used_together(void **state)
{
	struct world *w = *state;

	start_on_n2(w, "shop", "a b");
	make_group(w, "a");
	put_service(w, "blog", "b", NULL);
	run_tasks(w);
	assert_ptr_equal(group_of(w, "a"), group_of(w, "b"));
	put_service(w, "shop", "a", NULL);
	run_tasks(w);
	assert_int_equal(group_of(w, "a")->n_members, 1);
	assert_int_equal(group_of(w, "b")->n_members, 1);
	assert_true(group_has_complete_mirror(group_of(w, "a")));
	assert_true(group_has_complete_mirror(group_of(w, "b")));
}

static void a_standby_can_be_promoted_right_after_a_volume_was_added(void **state)
{
	struct world *w = *state;
	Pb__VolumePromoteRequest r = PB__VOLUME_PROMOTE_REQUEST__INIT;
	sw_automsg Pb__VolumeReply *reply = msg_new(&pb__volume_reply__descriptor);

	start_on_n2(w, "app", "db");
	make_group(w, "db");
	put_service(w, "app", "db cache", NULL);
	run_tasks(w);
	lose_node(w, 2);
	r.volume = "db";
	assert_int_equal(handle_request(w, ctl_tx_for_volume_promote, &r, reply), 0);
	expect_text(reply->question, "cache was added after that, and may start empty");
	r.confirmed_node_id = 3;
	assert_int_equal(handle_request(w, ctl_tx_for_volume_promote, &r, reply), 0);
	settle(w);
	assert_int_equal(group_find_member(group_of(w, "db"), "db")->origin,
			 PB__ORIGIN__ORIGIN_MIRROR);
	assert_int_equal(group_find_member(group_of(w, "db"), "cache")->origin,
			 PB__ORIGIN__ORIGIN_EMPTY);
}

static void a_task_goes_on_waiting_for_a_removed_node(void **state)
{
	struct world *w = *state;
	Pb__NodeRemoveRequest r = PB__NODE_REMOVE_REQUEST__INIT;
	Pb__IdReply reply = PB__ID_REPLY__INIT;

	start_on_n2(w, "db", "db");
	lose_node(w, 2);
	r.ref = "n2";
	assert_int_equal(handle_request(w, ctl_tx_for_node_remove, &r, &reply), SW_EPRECOND);
	expect_text(w->err.msg, "that mount them will wait until you adopt");
	r.force = true;
	assert_int_equal(handle_request(w, ctl_tx_for_node_remove, &r, &reply), 0);
	run_tasks(w);
	expect_wait(w, "db", "has been removed. To start with an empty volume elsewhere");
	report(w, 3, "db", 0, 0); /* its disk has been put into another host */
	run_tasks(w);
	expect_wait(w, "db", "swarmctl volume adopt db n3");
	assert_int_equal(adopt(w, "db", "n3", "", "n3"), 0);
	assert_int_equal(group_of(w, "db")->primary_id, 3);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(a_workers_claim_makes_a_task_wait_until_it_is_adopted),
		TEST(a_managers_claim_draws_a_task_unless_there_is_another),
		TEST(a_task_that_can_only_go_to_the_worker_with_its_data_does),
		TEST(a_claim_outlasts_its_nodes_absence_and_an_empty_volume_is_none),
		TEST(forgotten_data_stops_nothing_until_it_is_written_anew),
		TEST(the_last_copy_of_a_forgotten_volume_is_offered_unless_it_was_removed),
		TEST(constraints_do_not_part_a_task_from_its_data),
		TEST(a_volume_that_has_vanished_is_not_made_anew),
		TEST(a_later_epoch_elsewhere_outranks_the_recorded_copy),
		TEST(a_live_copy_beats_a_mirror_that_reported_first),
		TEST(no_task_gets_data_until_restored_managers_have_heard_the_nodes),
		TEST(data_that_turns_up_later_is_pointed_out_until_it_is_forgotten),
		TEST(an_empty_copy_does_not_go_along_in_place_of_files),
		TEST(an_adoption_keeps_what_each_member_had_on_its_own_node),
		TEST(kept_data_is_put_back_with_what_was_kept_beside_it),
		TEST(a_one_off_container_forms_no_group),
		TEST(a_group_splits_when_its_members_are_no_longer_used_together),
		TEST(a_standby_can_be_promoted_right_after_a_volume_was_added),
		TEST(a_task_goes_on_waiting_for_a_removed_node),
	};

	alarm(300);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
