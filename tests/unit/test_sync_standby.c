// links: control
// with: lib/msg_text.c
/* Tests what a synchronous standby means for deploys, placement and alerts. The nodes' reports are made up. */
#include "base/str.h"
#include "manager/overview/overview.h"
#include "manager/volumes/standby/sync.h"
#include "manager/volumes/standby/sync_status.h"
#include "proto/standby/sync_state.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/yes_fixture.h"

#define G1           "1073741824"
#define G2           "2147483648"
#define G3           "3221225472"
#define G4           "4294967296"
#define VOLUME(name) "mounts { type: MOUNT_VOLUME source: \"" name "\" target: \"/" name "\" } "
#define SERVICE(name, replicas, mounts, task)                                                    \
	"services { name: " name " replicas: " #replicas " task { container { image: db " mounts \
	"} " task " } } "
#define SYNC(source, size) "volume_policies { source: \"" source "\" sync_size: " size " } "
#define RESERVE(size)      "reservations { memory: " size " } "
#define ON(node)           "placement { constraints: \"node.hostname==" node "\" } "
#define DB                 SERVICE("db", 1, VOLUME("a"), RESERVE(G2))
#define SLOTS(n, size)     SERVICE("db", n, VOLUME("a{{.Task.Slot}}"), "") SYNC("a{{.Task.Slot}}", size)

#define SERVING "primary { is_serving: true holds_members: true } "
#define IN_SYNC(more)                             \
	"standby_id: 2 state: SYNC_BOTH " SERVING \
	"standby { content: CONTENT_CURRENT is_connected: true is_in_sync: true " more " }"
#define AT_40 "standby_id: 2 " SERVING "standby { is_connected: true percent: 40 }"

#define EDIT(type, kind, id, statement)                                  \
	do {                                                             \
		struct store_tx *tx = store_tx_new(w->store, w->now_ms); \
		typeof(type) *it = store_tx_edit(tx, kind, id);          \
		statement;                                               \
		commit(w, tx);                                           \
		store_tx_free(tx);                                       \
	} while (0)
#define EDIT_NODE(id, statement) EDIT(Pb__Node, PB__KIND__KIND_NODE, id, statement)

static struct world *w;
static struct sw_buf said;

/* Three managers with 3 GiB of memory and of space. n3 lacks DRBD. */
static int set_up(void **state)
{
	struct store_tx *tx;

	(void)state;
	said = (struct sw_buf)SW_BUF_INIT(8192);
	w = world_new();
	tx = store_tx_new(w->store, w->now_ms);
	for (int i = 1; i <= 3; i++) {
		sw_autofree char *text = sw_asprintf(
			"id: %d state: NODE_READY role: MANAGER raft_id: %d spec { role: MANAGER } "
			"description { hostname: n%d resources { memory: " G3 " } sync { %s } }",
			i, i, i, i < 3 ? "free_bytes: " G3 : "error: \"install DRBD\"");

		store_tx_create(tx, PB__KIND__KIND_NODE,
				msg_text_read(&pb__node__descriptor, text));
	}
	commit(w, tx);
	store_tx_free(tx);
	leader_begin_term(w->control.env.leader, w->now_ms);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	world_free(w);
	sw_buf_fini(&said);
	return 0;
}

static void assert_contains(const char *text, const char *part)
{
	if (strstr(text, part) == NULL)
		fail_msg("expected \"%s\" in \"%s\"", part, text);
}

/* Returns the error, or else the notes and warnings. */
static const char *deploy(const char *text)
{
	sw_autofree char *whole = sw_asprintf("prune: true spec { name: shop %s }", text);
	sw_automsg Pb__StackApplyRequest *r =
		msg_text_read(&pb__stack_apply_request__descriptor, whole);
	sw_automsg Pb__StackApplyReply *reply = new_stack_apply_reply();

	if (handle_request(w, apply_with_yes, r, reply) != 0)
		return w->err.msg;
	sw_buf_reset(&said);
	for (size_t i = 0; i < reply->n_notes; i++)
		sw_buf_addf(&said, "%s\n", reply->notes[i]);
	for (size_t i = 0; i < reply->n_warnings; i++)
		sw_buf_addf(&said, "%s\n", reply->warnings[i]);
	return sw_buf_str(&said);
}

static const Pb__VolumeGroup *group(void)
{
	return (const Pb__VolumeGroup *)store_next_after(w->store, PB__KIND__KIND_VOLUME_GROUP, 0);
}

static const Pb__Task *task_of(const char *service)
{
	struct store_iter it = {0};
	const Pb__Task *t;

	do
		t = store_next_service_task(w->store, find_service(w, service)->id, &it);
	while (t->desired > PB__TASK_STATE__TASK_RUNNING);
	return t;
}

static void set_disk(const char *text)
{
	sw_autofree char *whole =
		sw_asprintf("id: 9 port: 7800 size: " G2 " is_made: true state_ms: %lld %s",
			    (long long)w->now_ms, text);

	EDIT(Pb__VolumeGroup, PB__KIND__KIND_VOLUME_GROUP, group()->id,
	     (msg_cleanup(&it->sync), it->sync = msg_text_read(&pb__sync_disk__descriptor, whole)));
}

static void start_in_sync(void)
{
	assert_string_equal(deploy(DB SYNC("a", G2)),
			    "a is on one disk until \"swarmctl volume ls\" says \"in sync\". If it "
			    "exists already, its tasks restart once\n");
	run_until_idle(w);
	assert_int_equal(group()->primary_id, 1);
	set_disk(IN_SYNC(""));
}

static void take_down(uint64_t id)
{
	EDIT_NODE(id, (it->state = PB__NODE_STATE__NODE_DOWN, it->state_ms = w->now_ms));
}

static void add_alert(void *arg, const struct volume_alert *alert)
{
	sw_automsg Pb__Problem *p = volume_alert_describe(alert);

	(void)arg;
	sw_buf_addf(&said, "%s: %s (%s)\n", p->title + strlen(p->name) + 1, alert->detail,
		    p->command);
}

static const char *alerts_after(int64_t seconds)
{
	sw_buf_reset(&said);
	volumes_list_alerts(w->store, leader_get_scheduler(w->control.env.leader),
			    w->now_ms + seconds * 1000, add_alert, NULL);
	return sw_buf_str(&said);
}

static void add_verdict(void *arg, const struct sched_node_result *result)
{
	(void)arg;
	sw_buf_addf(&said, "%s\n", result->detail);
}

static const char *explain_wait(const char *service)
{
	run_until_idle(w);
	assert_int_equal(task_of(service)->node_id, 0);
	sw_buf_reset(&said);
	sched_explain(leader_get_scheduler(w->control.env.leader), task_of(service), add_verdict,
		      NULL);
	return sw_buf_str(&said);
}

/* Returns the metrics, the lines of `explain` and the dashboard's summary. */
static const char *displays(void)
{
	sw_automsg Pb__ExplainReply *r = msg_new(&pb__explain_reply__descriptor);
	struct overview *o =
		overview_new(w->store, &(Pb__OverviewRequest)PB__OVERVIEW_REQUEST__INIT);
	sw_automsg Pb__OverviewReply *overview =
		overview_build_reply(o, &(struct overview_context){w->now_ms}, SIZE_MAX);

	overview_free(o);
	sw_buf_reset(&said);
	volumes_write_metrics(w->store, &said);
	volumes_explain(w->store, find_service(w, "db"), w->now_ms, &r->lines, &r->n_lines);
	sw_buf_addf(&said, "%s\n%s", r->lines[0], overview->summary);
	return sw_buf_str(&said);
}

static int remove_node(const char *text)
{
	sw_automsg Pb__NodeRemoveRequest *r =
		msg_text_read(&pb__node_remove_request__descriptor, text);

	return handle_request(w, ctl_tx_for_node_remove, r, &(Pb__IdReply)PB__ID_REPLY__INIT);
}

/* ---- tests ---- */

static void a_new_key_needs_managers_nodes_and_space(void **state)
{
	(void)state;
	assert_contains(deploy(DB SYNC("a", "5")), "x-standby.size: expected 64M to 2048G");
	assert_contains(deploy(DB SYNC("a", G1 " standby_every_ms: 1000")), "but not both");
	assert_string_equal(
		deploy(SERVICE("db", 1, VOLUME("a"), ON("n1")) SYNC("a", G1)),
		"the synchronous standby of a: it needs two nodes, and has only n1: the placement "
		"constraints of db exclude n2; the placement constraints of db exclude n3");
	assert_contains(
		deploy(SERVICE("db", 1, VOLUME("a") VOLUME("b"), "") SYNC("a", G2) SYNC("b", G2)),
		"has none: n1 has room for 3.00 of 4.00 GiB");
	assert_contains(deploy(SLOTS(4, G1)), "other volumes: n1 has room for 3.00 of 4.00 GiB");
	assert_contains(deploy(SLOTS(201, G1)), "a cluster can have at most 200");
	take_down(2);
	assert_contains(deploy(DB SYNC("a", G1)), "only n1: n2 is down; on n3, install DRBD");
	EDIT_NODE(3, it->raft_id = 0);
	assert_contains(deploy(DB SYNC("a", G1)), "needs three managers, and the cluster has 2");
}

static void a_disk_grows_but_does_not_shrink(void **state)
{
	(void)state;
	start_in_sync();
	assert_contains(deploy(DB SYNC("a", G1)),
			"keeps its 2048M: to shrink it, remove x-standby");
	EDIT_NODE(2, it->description->sync->free_bytes = 1 << 30);
	assert_contains(deploy(DB SYNC("a", G4)),
			"the data is on n2: n2 has room for 1.00 of 2.00");
	assert_contains(deploy(DB SYNC("a", G3)), "because it grows");
	take_down(2);
	EDIT_NODE(3, it->raft_id = 0);
	assert_string_equal(deploy(DB SYNC("a", G3)), "");
	assert_contains(deploy(DB), "a goes back to one disk, with no automatic failover");
}

static void left_out_data_is_warned_of(void **state)
{
	(void)state;
	assert_contains(
		deploy(SERVICE("db", 1, VOLUME("a") "mounts { type: MOUNT_VOLUME target: \"/x\" } ",
			       "") SYNC("a", G1)),
		"a will not fail over to its standby once a task has written to data "
		"that is left out");
}

static void a_new_volume_waits_for_a_node_that_can_hold_it(void **state)
{
	(void)state;
	deploy(DB SYNC("a", G2));
	EDIT_NODE(1, it->description->sync->free_bytes = 0);
	EDIT_NODE(2, it->description->sync->free_bytes = 0);
	assert_contains(explain_wait("db"), "on n3, install DRBD");
	assert_contains(task_of("db")->message, "a synchronous volume cannot be made on 3 nodes");
	EDIT_NODE(2, it->description->sync->free_bytes = 2ULL << 30);
	run_until_idle(w);
	assert_int_equal(task_of("db")->node_id, 2);
}

static void room_is_kept_only_against_other_services(void **state)
{
	(void)state;
	start_in_sync();
	deploy(DB SYNC("a", G2) SERVICE("big", 1, "", RESERVE(G2) ON("n2"))
		       SERVICE("small", 1, "", RESERVE(G1) ON("n1")));
	assert_contains(
		explain_wait("big"),
		"1024 of 3072 MiB free (0.00 CPUs and 2048 MiB are reserved for a failover of db)");
	assert_int_equal(task_of("small")->node_id, 1);
	assert_string_equal(alerts_after(0), "");
	set_disk("");
	run_until_idle(w);
	assert_int_equal(task_of("big")->node_id, 2);
	set_disk(IN_SYNC(""));
	assert_contains(alerts_after(0), "not ready for a failover: n2 lacks the CPUs or memory");
}

static void the_room_outlasts_a_takeover(void **state)
{
	(void)state;
	start_in_sync();
	deploy(DB SYNC("a", G2) SERVICE("big", 1, "", RESERVE(G2) ON("n2")));
	set_disk("apart_ms: 1 " IN_SYNC("ask: 1"));
	take_down(1);
	assert_contains(explain_wait("big"), "1024 of 3072 MiB free");
	assert_int_equal(group()->primary_id, 2);
	assert_int_equal(task_of("db")->node_id, 2);
}

static void two_disks_are_shown_only_while_that_is_so(void **state)
{
	(void)state;
	start_in_sync();
	assert_contains(displays(), "swarm_volume_disks{volume=\"a\"} 2");
	assert_contains(displays(), "data: a on n1; two disks; standby on n2, in sync");
	assert_contains(displays(), "The only synchronous volume is on two disks.");
	take_down(2);
	assert_contains(displays(), "swarm_volume_disks{volume=\"a\"} 1");
	assert_contains(displays(), "data: a on n1; one disk; n2 is down");
	assert_contains(displays(), "The only synchronous volume is not on two disks.");
	assert_string_equal(alerts_after(29), "");
	assert_string_equal(alerts_after(30),
			    "is on one disk: n2 is down; no other node can be the standby: on n3, "
			    "install DRBD (swarmctl node ls)\n");
}

static void a_first_copy_alerts_only_if_it_is_stuck(void **state)
{
	(void)state;
	start_in_sync();
	set_disk("generation: 1 " AT_40);
	assert_string_equal(alerts_after(600), "");
	assert_contains(alerts_after(3600), "is on one disk: n2 is at 40 %");
	set_disk("generation: 2 " AT_40);
	assert_contains(alerts_after(30), "is on one disk: n2 is at 40 %");
}

static void alerts_give_the_cause(void **state)
{
	static const char *const cases[][2] = {
		{IN_SYNC("error: full"), "is on two disks, but has an error: on n2: full"},
		{IN_SYNC("image_error: denied"), "lacks an image of its tasks: on n2: denied"},
		{"standby_id: 2 primary { error: bad } standby { error: full }",
		 "on n1: bad; on n2: full"},
		{"state: SYNC_IN_DOUBT primary { is_stranger: true }",
		 "any node may have the newest"},
		{"standby_id: 2 state: SYNC_IN_DOUBT",
		 "that is absent (swarmctl volume promote a)"},
		{"standby_id: 2 primary { is_broken: true }",
		 "has not failed over: n1 can't use its disk; n2 has no complete copy"},
		{"standby_id: 2 both_until_ms: 1 primary { is_broken: true } standby { content: "
		 "CONTENT_PAST }",
		 "n2 may lack the latest writes"},
	};

	(void)state;
	start_in_sync();
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		set_disk(cases[i][0]);
		assert_contains(alerts_after(30), cases[i][1]);
	}
	set_disk(IN_SYNC(""));
	EDIT_NODE(2, it->spec->availability = PB__AVAILABILITY__PAUSE);
	assert_contains(alerts_after(0), "not ready for a failover: n2 is drained or paused");
	EDIT(Pb__VolumeGroup, PB__KIND__KIND_VOLUME_GROUP, group()->id,
	     msg_free(&take_ptr(&it->sync)->base));
	EDIT_NODE(1, (msg_set_str(&it->description->sync->error, "no module"), it->raft_id = 0));
	assert_contains(alerts_after(30), "is on one disk: not set up yet; on n1, no module");
	assert_contains(alerts_after(0), "needs three managers");
}

static void removing_nodes_does_not_give_up_the_standbys_half(void **state)
{
	(void)state;
	start_in_sync();
	for (uint64_t id = 1; id <= 2; id++) {
		take_down(id);
		EDIT_NODE(id, it->raft_id = 0);
	}
	assert_int_equal(remove_node("ref: n2"), SW_EPRECOND);
	assert_contains(w->err.msg, "is the standby of a, and may have its only copy");
	assert_int_equal(remove_node("ref: n1"), SW_EPRECOND);
	assert_contains(w->err.msg, "will wait until you adopt, promote or restore another copy");
}

static void a_promotion_names_a_member_that_has_not_reached_the_standby(void **state)
{
	sw_automsg Pb__VolumeReply *reply = msg_new(&pb__volume_reply__descriptor);
	sw_automsg Pb__VolumePromoteRequest *r =
		msg_text_read(&pb__volume_promote_request__descriptor, "volume: a");

	(void)state;
	start_in_sync();
	deploy(DB SERVICE("web", 1, VOLUME("a") VOLUME("b"), "") SYNC("a", G2));
	run_until_idle(w);
	assert_int_equal(group()->n_members, 2);
	EDIT(Pb__VolumeGroup, PB__KIND__KIND_VOLUME_GROUP, group()->id,
	     it->sync->standby =
		     msg_text_read(&pb__sync_report__descriptor, "content: CONTENT_CURRENT"));
	take_down(1);
	assert_int_equal(handle_request(w, ctl_tx_for_volume_promote, r, reply), 0);
	assert_contains(reply->question, "b was added after that, and may start empty");
}

static void report(uint64_t node_id, const char *text)
{
	sw_automsg Pb__SyncReport *r = msg_text_read(&pb__sync_report__descriptor, text);

	r->disk_id = group()->sync->id;
	r->turn = group()->sync->turn;
	EDIT(Pb__VolumeGroup, PB__KIND__KIND_VOLUME_GROUP, group()->id,
	     sync_apply_report(tx, it, node_id, r));
}

static void checks_are_stored_and_raise_alerts(void **state)
{
	sw_autofree char *reason = NULL;

	(void)state;
	start_in_sync();
	report(1, "checks { tally: 8 }");
	report(2, "content: CONTENT_CURRENT checks { tally: 9 }");
	report(1, "is_broken: true checks { tally: 7 went_back: true }");
	assert_int_equal(group()->sync->audit->primary_tally, 8);
	assert_contains(alerts_after(0),
			"\"swarmctl volume adopt a n1\" continues with that, and a promotion with "
			"the data on n2. The other copy is kept (swarmctl volume promote a)");
	EDIT(Pb__VolumeGroup, PB__KIND__KIND_VOLUME_GROUP, group()->id, it->sync->generation = 1);
	report(2, "checks { forgotten_tally: 0x200000005 }");
	report(2, "checks { forgotten_tally: 0x100000005 }");
	assert_int_equal(group()->sync->audit->primary_tally, 0x100000005);

	set_disk(IN_SYNC(""));
	report(2, "checks { differs: true }");
	assert_int_equal(group()->sync->state, PB__SYNC_STATE__SYNC_ALONE);
	assert_contains(alerts_after(0), "had two copies that differed");
	assert_null(strstr(alerts_after(86400), "differed"));

	reason = group_explain_one_disk(group(), NULL, NULL);
	assert_string_equal(reason, "its own node has been removed");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_new_key_needs_managers_nodes_and_space),
		TEST(a_disk_grows_but_does_not_shrink),
		TEST(left_out_data_is_warned_of),
		TEST(a_new_volume_waits_for_a_node_that_can_hold_it),
		TEST(room_is_kept_only_against_other_services),
		TEST(the_room_outlasts_a_takeover),
		TEST(two_disks_are_shown_only_while_that_is_so),
		TEST(a_first_copy_alerts_only_if_it_is_stuck),
		TEST(alerts_give_the_cause),
		TEST(checks_are_stored_and_raise_alerts),
		TEST(a_promotion_names_a_member_that_has_not_reached_the_standby),
		TEST(removing_nodes_does_not_give_up_the_standbys_half),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
