// links: control
// with: lib/msg_text.c
/*
 * Tests that a task stays with its data, for each way of keeping data. Stacks are deployed on three
 * nodes, whose agents obey at once. They report that paths under /nfs are on a file server, and
 * that the image "pg" has a VOLUME.
 */
#include "base/str.h"
#include "manager/data/copies.h"
#include "proto/task_state.h"
#include "proto/volume_name.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/control_fixture.h"

#define MOUNT(source, more) "mounts { source: \"" source "\" target: \"/d\" " more " } "
#define DIRECTORY(source)   MOUNT(source, "create_host_path: true")
#define READ_ONLY(source)   MOUNT(source, "create_host_path: true read_only: true")
#define VOLUME(name)        MOUNT(name, "type: MOUNT_VOLUME")
#define TASK(mounts, more)  "task { container { image: pg " mounts "} " more " } "
#define POLICY(value)       "labels { key: \"swarm.anonymous-volumes\" value: " value " } "
#define BRIDGE              "networks { name: back } "
#define ON(node)            "placement { constraints: \"node.hostname==" node "\" } "
#define HOST_PORT           "ports { target: 80 published: 80 mode: PUBLISH_HOST } "
#define START_FIRST         "update { parallelism: 1 order: START_FIRST } "
#define deploy(...)         deploy_services((const char *[]){__VA_ARGS__, NULL})

static struct {
	struct world *w;
	const char *stack;
	unsigned n_deploys;
	bool renew, is_unchanged;
	uint64_t written_node_id; /* where a container has changed the project's files */
	char warnings[2000];
} f;

static void edit_node(uint64_t id, const char *text)
{
	struct store_tx *tx = store_tx_new(f.w->store, f.w->now_ms);

	if (store_node(f.w->store, id) == NULL) {
		Pb__Node *n = msg_text_read(&pb__node__descriptor, "state: NODE_READY spec { }");

		n->id = id;
		store_tx_create(tx, PB__KIND__KIND_NODE, n);
	}
	msg_text_edit(store_tx_edit(tx, PB__KIND__KIND_NODE, id), text);
	commit(f.w, tx);
	store_tx_free(tx);
}

static int set_up(void **state)
{
	(void)state;
	memset(&f, 0, sizeof f);
	f.w = world_new();
	f.stack = "s";
	edit_node(1, "description { hostname: n1 }");
	edit_node(2, "description { hostname: n2 }");
	edit_node(3, "description { hostname: n3 }");
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	world_free(f.w);
	return 0;
}

static void report(const Pb__Task *t)
{
	const Pb__ContainerSpec *c = store_revision(f.w->store, t->revision_id)->task->container;
	Pb__TaskStatus status = PB__TASK_STATUS__INIT;
	Pb__TaskData data = PB__TASK_DATA__INIT;
	uint32_t unbound[4];

	data.unbound_mounts = unbound;
	data.unchanged_mounts = &(uint32_t){0};
	data.n_unchanged_mounts = t->node_id != f.written_node_id;
	data.has_anonymous_volumes = sw_streq(c->image, "pg");
	for (uint32_t i = 0; i < c->n_mounts; i++)
		if (sw_skip_prefix(c->mounts[i]->source, "/nfs") != NULL)
			unbound[data.n_unbound_mounts++] = i;
	status.task_id = t->id;
	status.data = &data;
	status.state = t->desired > PB__TASK_STATE__TASK_RUNNING ? PB__TASK_STATE__TASK_SHUTDOWN
								 : t->desired;
	leader_record_status(f.w->control.env.leader, t->node_id, &status);
}

static void settle(void)
{
	for (int second = 0; second < 30; second++) {
		struct store_iter it = {0};

		f.w->now_ms += 1000;
		for (uint64_t id = 1; id <= 3; id++)
			leader_record_heartbeat(f.w->control.env.leader, id, (uint64_t)f.w->now_ms);
		run_until_idle(f.w);
		for (const struct store_object *t;
		     (t = store_next(f.w->store, PB__KIND__KIND_TASK, &it)) != NULL;)
			if (task_holds_resources((const Pb__Task *)t))
				report((const Pb__Task *)t);
	}
}

/* Each deploy replaces all tasks, unless f.is_unchanged is set. */
static void deploy_services(const char *const *services)
{
	sw_automsg Pb__StackApplyRequest *r =
		msg_text_read(&pb__stack_apply_request__descriptor, "prune: true spec { }");
	sw_automsg Pb__StackApplyReply *reply = new_stack_apply_reply();

	f.n_deploys += !f.is_unchanged;
	r->renew_anonymous_volumes = f.renew;
	msg_set_str(&r->spec->name, f.stack);
	if (sw_streq(f.stack, "s"))
		msg_text_edit(r->spec, "networks { name: back driver: bridge }");
	for (; *services != NULL; services++) {
		Pb__ServiceSpec *s = new_service("db", "pg");

		msg_text_edit(s, *services);
		s->task->force_update = f.n_deploys;
		msg_add(&r->spec->services, &r->spec->n_services, s);
	}
	if (handle_request(f.w, ctl_tx_for_stack_apply, r, reply) != 0)
		fail_msg("%s", f.w->err.msg);
	assert_in_range(reply->n_warnings, 0, 2);
	(void)snprintf(f.warnings, sizeof f.warnings, "%s%s",
		       reply->n_warnings > 0 ? reply->warnings[0] : "",
		       reply->n_warnings > 1 ? reply->warnings[1] : "");
	settle();
}

static int call(build_tx_fn method, const char *ref)
{
	sw_automsg Pb__IdReply *reply = msg_new(&pb__id_reply__descriptor);
	int rc = handle_request(f.w, method, &(Pb__Ref){.ref = (char *)ref}, reply);

	settle();
	return rc;
}

static void set_drained(uint64_t node_id, bool drained)
{
	edit_node(node_id,
		  drained ? "spec { availability: DRAIN }" : "spec { availability: ACTIVE }");
	settle();
}

static const Pb__Task *task_of(const char *service, uint32_t slot)
{
	static const Pb__Task none = PB__TASK__INIT;
	const Pb__Service *s = find_service(f.w, service);
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(f.w->store, s->id, &it)) != NULL;)
		if (t->slot == slot && task_counts_as_replica(t) &&
		    t->revision_id == s->revision_id)
			return t;
	fail_msg("%s.%u has no current task", service, slot);
	return &none;
}

/* Returns 0 if the service's first task is waiting. */
static uint64_t node_of(const char *service)
{
	const Pb__Task *t = task_of(service, 1);

	assert_int_equal(t->state, t->node_id != 0 ? PB__TASK_STATE__TASK_RUNNING
						   : PB__TASK_STATE__TASK_PENDING);
	return t->node_id;
}

static void expect_text(const char *text, const char *part)
{
	if (strstr(text, part) == NULL)
		fail_msg("\"%s\" lacks \"%s\"", text, part);
}

static size_t count_left_behind(Pb__Kind kind)
{
	struct store_iter it = {0};
	size_t n = 0;

	for (const struct store_object *o; (o = store_next(f.w->store, kind, &it)) != NULL;)
		n += kind == PB__KIND__KIND_EVENT
			     ? sw_streq(((const Pb__Event *)o)->action, "left_behind")
			     : copy_left_behind_by(f.w->store, (const Pb__VolumeCopy *)o) != NULL;
	return n;
}

static void each_kind_of_data_holds_its_task_as_firmly_as_documented(void **state)
{
	static const struct {
		const char *service;
		enum hold hold;
	} rows[] = {
		{TASK(VOLUME("v"), ""), HOLD_HARD},
		{TASK(DIRECTORY("/srv/d"), ""), HOLD_HARD},
		{TASK(DIRECTORY("/srv/d"), "") HOST_PORT START_FIRST, HOLD_HARD},
		{TASK(MOUNT("/srv/d", ""), ""), HOLD_SOFT},
		{TASK(MOUNT("/srv/d", ""), "") HOST_PORT, HOLD_SOFT},
		{TASK(MOUNT("v", "type: MOUNT_VOLUME driver_opts { key: o value: \"rw,bind\" } "
				 "driver_opts { key: device value: \"/srv/d\" }"),
		      ""),
		 HOLD_SOFT},
		{POLICY("wait"), HOLD_HARD},
		{POLICY("keep"), HOLD_SOFT},
		{POLICY("wait") "task { container { image: stateless } }", HOLD_NONE},
		{"", HOLD_NONE},
		{TASK(DIRECTORY("/nfs/d"), ""), HOLD_NONE},
		{TASK(DIRECTORY("/var/log"), ""), HOLD_NONE},
		{TASK(READ_ONLY("/srv/d"), ""), HOLD_NONE},
		{TASK(MOUNT("/srv/d", "create_host_path: true cache: true"), ""), HOLD_NONE},
	};

	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		uint64_t home;

		print_message("%s\n", rows[i].service);
		deploy(rows[i].service);
		home = node_of("db");
		deploy(rows[i].service);
		assert_int_equal(node_of("db") == home, rows[i].hold != HOLD_NONE);
		home = node_of("db");
		set_drained(home, true);
		assert_int_equal(node_of("db") == 0, rows[i].hold == HOLD_HARD);
		assert_int_equal(count_left_behind(PB__KIND__KIND_EVENT),
				 rows[i].hold == HOLD_SOFT);
		assert_int_equal(count_left_behind(PB__KIND__KIND_VOLUME_COPY),
				 rows[i].hold == HOLD_SOFT);
		set_drained(home, false);
		assert_int_equal(node_of("db") == home, rows[i].hold == HOLD_HARD);
		tear_down(state);
		set_up(state);
	}
}

#define SEEDED                                     \
	MOUNT("/var/lib/swarm/projects/s/files/d", \
	      "create_host_path: true project { shared: true }")

static void a_seeded_directory_holds_its_task_once_it_is_written_to(void **state)
{
	sw_automsg Pb__Task *first = NULL;

	(void)state;
	deploy(TASK(SEEDED, ""));
	deploy(TASK(SEEDED, ""));
	assert_int_equal(node_of("db"), 1);
	first = msg_clone_of(Pb__Task, task_of("db", 1));
	set_drained(1, true);
	assert_int_equal(node_of("db"), 2);
	assert_int_equal(count_left_behind(PB__KIND__KIND_VOLUME_COPY), 0);
	f.written_node_id = 1; /* as it stopped */
	report(first);
	settle();
	assert_int_equal(count_left_behind(PB__KIND__KIND_VOLUME_COPY), 1);
	deploy(TASK(SEEDED, ""));
	assert_int_equal(node_of("db"), 2);
	f.written_node_id = 2;
	settle();
	set_drained(2, true);
	assert_int_equal(node_of("db"), 0);
}

static void a_client_that_knows_no_project_mounts_leaves_them_in_place(void **state)
{
	uint64_t task_id;

	(void)state;
	deploy(TASK(SEEDED, ""));
	task_id = task_of("db", 1)->id;
	f.is_unchanged = true;
	deploy(TASK(MOUNT("/var/lib/swarm/projects/s/files/d", ""), ""));
	assert_int_equal(task_of("db", 1)->id, task_id);
}

static void forgetting_a_directory_ends_the_wait_or_the_notice(void **state)
{
	(void)state;
	deploy(TASK(DIRECTORY("/srv/it's/"), ""));
	set_drained(1, true);
	expect_text(task_of("db", 1)->message,
		    "its directory \"/srv/it's\" is on n1, which is drained");
	expect_text(task_of("db", 1)->message, "swarmctl volume forget '/srv/it'\\''s'");
	assert_int_equal(call(ctl_tx_for_volume_forget, "/srv//it's/"), 0);
	assert_int_equal(node_of("db"), 2);
	deploy(TASK(DIRECTORY("/srv/it's"), ON("n3")));
	expect_text(f.warnings, "constraints exclude n2, which holds directory");
	assert_int_equal(count_left_behind(PB__KIND__KIND_VOLUME_COPY), 1);
	assert_int_equal(call(ctl_tx_for_volume_forget, "/srv/it's"), 0);
	assert_int_equal(count_left_behind(PB__KIND__KIND_VOLUME_COPY), 0);
}

static void locations_are_learned_from_tasks_that_are_already_running(void **state)
{
	struct store_iter it = {0};
	struct store_tx *tx;

	(void)state;
	deploy(TASK(VOLUME("v"), ""), "name: web " TASK(DIRECTORY("/srv/d"), ""));
	tx = store_tx_new(f.w->store, f.w->now_ms);
	for (const struct store_object *o;
	     (o = store_next(f.w->store, PB__KIND__KIND_VOLUME_COPY, &it)) != NULL;)
		store_tx_remove(tx, PB__KIND__KIND_VOLUME_COPY, o->id);
	commit(f.w, tx);
	store_tx_free(tx);
	settle();
	set_drained(node_of("db"), true);
	set_drained(node_of("web"), true);
	assert_int_equal(node_of("db") + node_of("web"), 0);
}

static void a_record_can_be_dropped_and_made_again_in_one_transaction(void **state)
{
	uint32_t first_mount = 0;
	Pb__TaskData data = {.n_unbound_mounts = 1, .unbound_mounts = &first_mount};
	const Pb__TaskStatus status = {.state = PB__TASK_STATE__TASK_RUNNING, .data = &data};
	struct store_tx *tx;

	(void)state;
	deploy(TASK(DIRECTORY("/srv/d"), ""));
	tx = store_tx_new(f.w->store, f.w->now_ms);
	copies_record_status(tx, task_of("db", 1), &status);
	assert_null(copies_next(tx, "/srv/d", &(struct copy_iter){0}));
	data.n_unbound_mounts = 0;
	copies_record_status(tx, task_of("db", 1), &status);
	commit(f.w, tx);
	store_tx_free(tx);
	assert_non_null(store_next_volume_copy(f.w->store, "/srv/d", &(struct store_iter){0}));
}

static void a_chain_of_sharing_services_goes_to_the_node_that_suits_them_all(void **state)
{
	for (uint64_t seed = 1; seed <= 12; seed++) { /* IDs decide which service is placed first */
		sw_rand_init(&f.w->rand, seed);
		deploy("name: a " TASK(READ_ONLY("/srv/d/static"), ""),
		       "name: b replicas: 2 " TASK(DIRECTORY("/srv/d"), BRIDGE),
		       "name: c " TASK(VOLUME("v"), BRIDGE), "name: d " TASK(VOLUME("v"), ON("n3")),
		       "name: e " TASK(DIRECTORY("/srv/dd"), ""));
		assert_string_equal(f.warnings, "");
		assert_int_equal(node_of("a"), 3);
		assert_int_equal(node_of("b"), 3);
		assert_int_equal(task_of("b", 2)->node_id, 3);
		assert_int_equal(node_of("c"), 3);
		assert_int_equal(node_of("e"), 1);
		tear_down(state);
		set_up(state);
	}
}

static void services_on_a_bridge_move_together_or_wait_together(void **state)
{
	(void)state;
	deploy(TASK("", BRIDGE), "name: web " TASK("", BRIDGE));
	assert_int_equal(node_of("web"), node_of("db"));
	set_drained(node_of("db"), true);
	assert_int_equal(node_of("web"), 2);
	assert_int_equal(node_of("db"), 2);
	deploy(TASK(VOLUME("v"), BRIDGE), "name: web " TASK("", BRIDGE));
	set_drained(2, true);
	expect_text(task_of("web", 1)->message,
		    "it must run beside db, whose volume \"v\" is on n2");
}

static void another_stack_joins_a_directory_or_a_bridge(void **state)
{
	(void)state;
	deploy(TASK(DIRECTORY("/srv/d"), BRIDGE ON("n2")));
	f.stack = "other";
	deploy("name: a " TASK(DIRECTORY("/srv/d"), ""), "name: b " TASK("", BRIDGE));
	assert_int_equal(node_of("a"), 2);
	assert_int_equal(node_of("b"), 2);
}

static void recorded_locations_and_constraints_win_over_sharing(void **state)
{
	(void)state;
	deploy(TASK(VOLUME("v"), ON("n1")), "name: web " TASK(VOLUME("w"), ON("n2")));
	deploy(TASK(VOLUME("v"), BRIDGE), "name: web " TASK(VOLUME("w"), BRIDGE));
	expect_text(f.warnings, "service web: it shares bridge network \"back\" with db");
	assert_int_equal(node_of("db"), 1);
	assert_int_equal(node_of("web"), 2);
	deploy(TASK(VOLUME("v"), BRIDGE), "name: web " TASK("", BRIDGE ON("n3")));
	expect_text(f.warnings, "keep them on different nodes");
	assert_int_equal(node_of("web"), 3);
	deploy(TASK(VOLUME("v"), BRIDGE), "name: web replicas: 3 " TASK("", BRIDGE) HOST_PORT);
	expect_text(f.warnings, "its replicas need several nodes");
	assert_int_equal(node_of("web") * task_of("web", 2)->node_id * task_of("web", 3)->node_id,
			 6);
}

static void replicas_that_share_a_directory_on_a_file_server_are_spread(void **state)
{
	unsigned nodes = 0;

	(void)state;
	deploy("replicas: 4 " TASK(DIRECTORY("/nfs/d"), ""),
	       "name: web " TASK(DIRECTORY("/nfs/d"), ""));
	for (uint32_t slot = 1; slot <= 4; slot++)
		nodes |= 1U << task_of("db", slot)->node_id;
	assert_int_equal(nodes, 2 | 4 | 8);
}

static void each_replica_finds_its_data_after_the_service_is_renamed(void **state)
{
	uint64_t homes[4] = {0};

	(void)state;
	deploy("replicas: 3 " TASK(DIRECTORY("/srv/d"), ""),
	       "name: one " TASK(VOLUME("v"), ON("n3")));
	for (uint32_t slot = 1; slot <= 3; slot++)
		homes[slot] = task_of("db", slot)->node_id;
	assert_int_equal(homes[1] * homes[2] * homes[3], 6);
	deploy("name: renamed replicas: 3 " TASK(DIRECTORY("/srv/d"), ""),
	       "name: two " TASK(VOLUME("v"), ""));
	for (uint32_t slot = 1; slot <= 3; slot++)
		assert_int_equal(task_of("renamed", slot)->node_id, homes[slot]);
	assert_int_equal(node_of("two"), 3);
}

static void risky_changes_draw_a_warning(void **state)
{
	(void)state;
	deploy(TASK(VOLUME("v"), "") START_FIRST);
	expect_text(f.warnings, "the old and the new task write to volume \"v\" at the same time");
	deploy(POLICY("wait") START_FIRST);
	expect_text(f.warnings, "write to anonymous volume");
	expect_text(f.warnings, "has no volume at /d, but its files are in \"v\"");
	deploy(TASK(DIRECTORY("/home/a/data"), ""));
	assert_string_equal(f.warnings, "");
	deploy(TASK(DIRECTORY("/home/b/data"), ""));
	expect_text(f.warnings, "its files are in \"/home/a/data\" on n1");
}

static void anonymous_volumes_are_kept_from_the_deploy_that_asks_for_it_onward(void **state)
{
	sw_autofree char *volume = NULL;

	(void)state;
	deploy("");
	deploy(POLICY("wait"));
	assert_int_equal(node_of("db"), 1);
	deploy(""); /* as an older client would */
	assert_int_equal(node_of("db"), 1);
	set_drained(1, true);
	volume = anonymous_volume_name(sw_id_format(find_service(f.w, "db")->id).text, 7);
	assert_int_equal(call(ctl_tx_for_volume_remove, volume), SW_EPRECOND);
	assert_int_equal(call(ctl_tx_for_service_remove, "db"), 0);
	assert_int_equal(store_count(f.w->store, PB__KIND__KIND_VOLUME_COPY), 0);
}

static void renewing_replaces_only_the_tasks_with_anonymous_volumes_and_only_once(void **state)
{
	const char *db = POLICY("wait"), *web = "name: web task { container { image: stateless } }";
	uint64_t db_id, web_id;

	(void)state;
	deploy(db, web);
	db_id = task_of("db", 1)->id;
	web_id = task_of("web", 1)->id;
	f.is_unchanged = f.renew = true;
	deploy(db, web);
	assert_int_not_equal(task_of("db", 1)->id, db_id);
	assert_int_equal(task_of("web", 1)->id, web_id);
	db_id = task_of("db", 1)->id;
	f.renew = false;
	deploy(db, web);
	assert_int_equal(task_of("db", 1)->id, db_id);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(each_kind_of_data_holds_its_task_as_firmly_as_documented),
		TEST(forgetting_a_directory_ends_the_wait_or_the_notice),
		TEST(a_seeded_directory_holds_its_task_once_it_is_written_to),
		TEST(a_client_that_knows_no_project_mounts_leaves_them_in_place),
		TEST(locations_are_learned_from_tasks_that_are_already_running),
		TEST(a_record_can_be_dropped_and_made_again_in_one_transaction),
		TEST(a_chain_of_sharing_services_goes_to_the_node_that_suits_them_all),
		TEST(services_on_a_bridge_move_together_or_wait_together),
		TEST(another_stack_joins_a_directory_or_a_bridge),
		TEST(recorded_locations_and_constraints_win_over_sharing),
		TEST(replicas_that_share_a_directory_on_a_file_server_are_spread),
		TEST(each_replica_finds_its_data_after_the_service_is_renamed),
		TEST(risky_changes_draw_a_warning),
		TEST(anonymous_volumes_are_kept_from_the_deploy_that_asks_for_it_onward),
		TEST(renewing_replaces_only_the_tasks_with_anonymous_volumes_and_only_once),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
