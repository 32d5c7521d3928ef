// links: leader
/*
 * Tests the orchestrators with scenarios from SwarmKit, Docker's implementation of swarm mode. The
 * scenarios are read from sched/orchestrator.json in SW_CASES_DIR. A scenario creates one
 * service, "web", and then runs a series of steps, each with an action ("do") and its expected
 * result ("expect"). `deviations` lists the scenarios that we deliberately run in a modified form.
 *
 * The fixture (struct world) runs the leader's logic with simulated agents. Its helpers
 * count_running and count_tasks take a node ID as their second argument; 0 means all nodes.
 */
#include "base/str.h"
#include "tests/unit/cases.h"
#include "tests/unit/leader_fixture.h"

#include <jansson.h>

static const struct {
	const char *name, *reason;
} deviations[] = {
	/*
	 * This scenario has a placement constraint on node.name, a key that we don't support. Our
	 * version (add_constraint) uses node.role instead.
	 */
	{"update-placement-only-keeps-tasks", "node.name is not a valid constraint key"},
};

struct scenario_run {
	struct world *world;
	uint64_t old_task_ids[64]; /* the tasks that were running before the step */
	size_t n_old_tasks;
	uint64_t n_stored_tasks_before; /* including tasks that have ended */
	const json_t *step;
};

static bool is_deviation(const char *name)
{
	for (size_t i = 0; i < SW_COUNT(deviations); i++)
		if (sw_streq(deviations[i].name, name))
			return true;
	return false;
}

static const Pb__Service *web_service(struct world *w)
{
	return store_service(w->store, web_service_id(w));
}

/* A node's ID is the number in its name: 2 for "node2". */
static uint64_t node_id_from_name(const char *name)
{
	const char *digits = name + strcspn(name, "0123456789");

	return strtoull(digits, NULL, 10);
}

static size_t list_running_tasks(struct world *w, uint64_t *ids, size_t max)
{
	struct store_iter it = {0};
	size_t n = 0;

	for (const Pb__Task *t;
	     (t = store_next_service_task(w->store, web_service_id(w), &it)) != NULL && n < max;)
		if (task_counts_as_replica(t) && t->state == PB__TASK_STATE__TASK_RUNNING)
			ids[n++] = t->id;
	return n;
}

static uint64_t count_stored_tasks(struct world *w)
{
	struct store_iter it = {0};
	uint64_t n = 0;

	while (store_next_service_task(w->store, web_service_id(w), &it) != NULL)
		n++;
	return n;
}

/* ---- the service ---- */

static void create_service(struct scenario_run *r, const json_t *service)
{
	struct world *w = r->world;
	const json_t *restart = json_object_get(service, "restart");
	const char *condition = json_string_value(json_object_get(restart, "condition"));
	bool global = sw_streq(json_string_value(json_object_get(service, "mode")) != NULL
				       ? json_string_value(json_object_get(service, "mode"))
				       : "",
			       "global");
	struct store_tx *tx;
	Pb__Revision *rev;

	new_service(w, global ? PB__SERVICE_MODE__GLOBAL : PB__SERVICE_MODE__REPLICATED,
		    (uint64_t)json_integer_value(json_object_get(service, "replicas")), 0);
	tx = store_tx_new(w->store, wall_ms(w));
	rev = store_tx_edit(tx, PB__KIND__KIND_REVISION, web_service(w)->revision_id);
	if (restart != NULL) {
		Pb__RestartPolicy *p = sw_new(Pb__RestartPolicy);

		pb__restart_policy__init(p);
		p->condition = sw_streq(condition, "none") ? PB__RESTART_CONDITION__RESTART_NONE
			       : sw_streq(condition, "on-failure")
				       ? PB__RESTART_CONDITION__RESTART_ON_FAILURE
				       : PB__RESTART_CONDITION__RESTART_ANY;
		if (json_object_get(restart, "delay_ms") != NULL) {
			p->_delay_case = PB__RESTART_POLICY___DELAY_DELAY_MS;
			p->delay_ms =
				(uint64_t)json_integer_value(json_object_get(restart, "delay_ms"));
		}
		rev->task->restart = p;
	}
	if (json_object_get(service, "task_history_limit") != NULL)
		((Pb__Cluster *)store_tx_edit(tx, PB__KIND__KIND_CLUSTER, 1))->task_history_limit =
			(int32_t)json_integer_value(json_object_get(service, "task_history_limit"));
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 1000);
}

/* ---- steps ---- */

static void update_image(struct scenario_run *r, const json_t *action)
{
	const json_t *update_config = json_object_get(action, "update");
	const char *order = json_string_value(json_object_get(update_config, "order"));
	struct store_tx *tx;

	begin_update(r->world, json_string_value(json_object_get(action, "image")),
		     (uint64_t)json_integer_value(json_object_get(update_config, "parallelism")),
		     order != NULL && sw_streq(order, "start-first") ? PB__UPDATE_ORDER__START_FIRST
								     : PB__UPDATE_ORDER__STOP_FIRST,
		     PB__FAILURE_ACTION__FAILURE_PAUSE);
	edit_service(r->world, &tx)->spec->update->delay_ms =
		(uint64_t)json_integer_value(json_object_get(update_config, "delay_ms"));
	assert_int_equal(commit(r->world, tx), 0);
}

/*
 * Adds a revision that differs from the current one only in placement. The two revisions therefore
 * belong to the same "family". `family_id` is the ID of the family's first revision.
 */
static void add_constraint(struct scenario_run *r)
{
	struct store_tx *tx;
	Pb__Service *s = edit_service(r->world, &tx);
	Pb__Revision *new_rev =
		msg_clone_of(Pb__Revision, store_revision(r->world->store, s->revision_id));

	new_rev->family_id = new_rev->id;
	new_rev->id = sw_id_new(&r->world->rand);
	new_rev->version = 0;
	new_rev->task->placement = sw_new(Pb__Placement);
	pb__placement__init(new_rev->task->placement);
	msg_add_str(&new_rev->task->placement->constraints,
		    &new_rev->task->placement->n_constraints, "node.role==worker");
	s->revision_id = new_rev->id;
	store_tx_create(tx, PB__KIND__KIND_REVISION, new_rev);
	assert_int_equal(commit(r->world, tx), 0);
}

/*
 * Reports the exit of one running task. If `exit_spec` names a slot, the task in that slot is
 * chosen.
 */
static void end_task(struct scenario_run *r, const json_t *exit_spec)
{
	bool failed = sw_streq(json_string_value(json_object_get(exit_spec, "state")), "failed");
	json_int_t slot = json_integer_value(json_object_get(exit_spec, "slot"));
	struct store_iter it = {0};

	for (const Pb__Task *t;
	     (t = store_next_service_task(r->world->store, web_service_id(r->world), &it)) !=
	     NULL;) {
		Pb__TaskStatus s = PB__TASK_STATUS__INIT;

		if (!task_counts_as_replica(t) || t->state != PB__TASK_STATE__TASK_RUNNING ||
		    (slot != 0 && t->slot != slot))
			continue;
		s.task_id = t->id;
		s.state = failed ? PB__TASK_STATE__TASK_FAILED : PB__TASK_STATE__TASK_COMPLETE;
		s.exit_code = failed;
		leader_record_status(r->world->leader, t->node_id, &s);
		return;
	}
}

/* Sets the node's availability and state. Pass NULL to leave either one unchanged. */
static void update_node(struct scenario_run *r, uint64_t id, const char *availability,
			const char *state)
{
	struct store_tx *tx = store_tx_new(r->world->store, wall_ms(r->world));
	Pb__Node *n = store_tx_edit(tx, PB__KIND__KIND_NODE, id);

	if (availability != NULL)
		n->spec->availability = sw_streq(availability, "drain") ? PB__AVAILABILITY__DRAIN
					: sw_streq(availability, "pause")
						? PB__AVAILABILITY__PAUSE
						: PB__AVAILABILITY__ACTIVE;
	assert_int_equal(commit(r->world, tx), 0);
	if (state != NULL)
		r->world->node_is_silent[id] = sw_streq(state, "down");
}

static void run_action(struct scenario_run *r)
{
	const json_t *action = json_object_get(r->step, "do"), *value;
	const char *key;

	r->n_old_tasks = list_running_tasks(r->world, r->old_task_ids, SW_COUNT(r->old_task_ids));
	r->n_stored_tasks_before = count_stored_tasks(r->world);
	json_object_foreach ((json_t *)action, key, value) {
		const char *node_name;
		json_t *setting;

		if (sw_streq(key, "image"))
			update_image(r, action);
		else if (sw_streq(key, "constraints"))
			add_constraint(r);
		else if (sw_streq(key, "task_exit"))
			end_task(r, value);
		else if (sw_streq(key, "stop_never_acknowledged"))
			r->world->tasks_never_stop = true;
		else if (sw_streq(key, "drain_node"))
			update_node(r, node_id_from_name(json_string_value(value)), "drain", NULL);
		else if (sw_streq(key, "undrain_node"))
			update_node(r, node_id_from_name(json_string_value(value)), "active", NULL);
		else if (sw_streq(key, "availability"))
			json_object_foreach ((json_t *)value, node_name, setting)
				update_node(r, node_id_from_name(node_name),
					    json_string_value(setting), NULL);
		else if (sw_streq(key, "state"))
			json_object_foreach ((json_t *)value, node_name, setting)
				update_node(r, node_id_from_name(node_name), NULL,
					    json_string_value(setting));
		else /* the remaining keys need no action of their own */
			assert_true(sw_streq(key, "registry_auth") || sw_streq(key, "update") ||
				    sw_streq(key, "task_timeout_ms"));
	}
}

/* ---- expectations ---- */

static int64_t expected_int(const struct scenario_run *r, const char *key, int64_t fallback)
{
	const json_t *value = json_object_get(json_object_get(r->step, "expect"), key);

	return value != NULL ? json_integer_value(value) : fallback;
}

static const char *expected_string(const struct scenario_run *r, const char *key)
{
	return json_string_value(json_object_get(json_object_get(r->step, "expect"), key));
}

/*
 * Runs long enough for the service to settle. Along the way, checks that enough tasks keep running,
 * and that updated tasks start far enough apart.
 */
static void settle(struct scenario_run *r)
{
	int64_t min_running = expected_int(r, "min_running", 0),
		min_gap_ms = expected_int(r, "min_gap_ms", 0);
	uint64_t duration_ms = r->world->tasks_never_stop ? 400000 : 12000, last_start_ms = 0;
	size_t n_running_before = r->world->tasks_never_stop ? 0 : count_running(r->world, 0);
	const char *image = expected_string(r, "all_images");
	size_t previous_n_updated =
		image != NULL ? count_tasks(r->world, 0, image, PB__TASK_STATE__TASK_RUNNING) : 0;

	if (expected_int(r, "max_unavailable", 0) > 0)
		min_running = (int64_t)n_running_before - expected_int(r, "max_unavailable", 0);
	for (uint64_t ms = 0; ms < duration_ms; ms += 10) {
		run_for_ms(r->world, 10);
		assert_true((int64_t)count_running(r->world, 0) >= min_running);
		size_t n_updated = image != NULL ? count_tasks(r->world, 0, image,
							       PB__TASK_STATE__TASK_RUNNING)
						 : 0;
		if (n_updated > previous_n_updated && last_start_ms != 0)
			assert_true(ms - last_start_ms >= (uint64_t)min_gap_ms);
		last_start_ms = n_updated > previous_n_updated ? ms : last_start_ms;
		previous_n_updated = n_updated;
	}
}

static uint64_t count_replacements(const struct scenario_run *r)
{
	return count_stored_tasks(r->world) - r->n_stored_tasks_before;
}

/* Returns true if every task that was running before the step is still running. */
static bool old_tasks_are_running(const struct scenario_run *r)
{
	for (size_t i = 0; i < r->n_old_tasks; i++) {
		const Pb__Task *t = store_task(r->world->store, r->old_task_ids[i]);

		if (t == NULL || !task_counts_as_replica(t) ||
		    t->state != PB__TASK_STATE__TASK_RUNNING)
			return false;
	}
	return true;
}

/* If the step's expectation `key` names a node, checks that the node is running `count` tasks. */
static void expect_running_on_node(const struct scenario_run *r, const char *key, size_t count)
{
	if (expected_string(r, key) != NULL)
		assert_int_equal(
			count_running(r->world, node_id_from_name(expected_string(r, key))), count);
}

static void expect_restart_delay(struct scenario_run *r)
{
	int64_t delay_ms = expected_int(r, "replacement_after_ms_at_least", 0);

	if (delay_ms == 0)
		return;
	/* During the delay, the replacement task is ready but has not been started. */
	run_for_ms(r->world, 60);
	assert_int_equal(count_tasks(r->world, 0, NULL, PB__TASK_STATE__TASK_READY), 1);
	assert_int_equal(count_running(r->world, 0), r->n_old_tasks - 1);
}

static void check_step(struct scenario_run *r)
{
	const char *image = expected_string(r, "all_images");

	expect_restart_delay(r);
	settle(r);
	if (image != NULL)
		assert_int_equal(count_tasks(r->world, 0, image, PB__TASK_STATE__TASK_RUNNING),
				 r->n_old_tasks);
	assert_int_equal(count_running(r->world, 0),
			 expected_int(r, "running", (int64_t)count_running(r->world, 0)));
	if (json_object_get(json_object_get(r->step, "expect"), "same_task_ids") != NULL ||
	    json_object_get(json_object_get(r->step, "expect"), "no_task_moves_back") != NULL)
		assert_true(old_tasks_are_running(r));
	assert_int_equal(count_replacements(r),
			 expected_int(r, "replacements", (int64_t)count_replacements(r)));
	expect_running_on_node(r, "task_gone_from", 0);
	expect_running_on_node(r, "tasks_leave", 0);
	expect_running_on_node(r, "task_on", 1);
	expect_running_on_node(r, "task_stays_on", 1);
	assert_int_equal(count_stored_tasks(r->world),
			 expected_int(r, "task_records", (int64_t)count_stored_tasks(r->world)));
}

static void swarmkit_scenarios_have_the_same_outcome(void **state)
{
	sw_autofree char *path = sw_asprintf("%s/sched/orchestrator.json", SW_CASES_DIR);
	json_t *root = json_load_file(path, 0, NULL), *scenario, *step;
	size_t scenario_index, step_index;

	(void)state;
	if (root == NULL)
		skip_for_missing_path(path);
	assert_true(json_array_size(json_object_get(root, "cases")) > 0);
	json_array_foreach (json_object_get(root, "cases"), scenario_index, scenario) {
		struct scenario_run r = {.world = world_new()};
		const char *name = json_string_value(json_object_get(scenario, "name"));

		print_message("%s%s\n", name, is_deviation(name) ? " (differs on purpose)" : "");
		create_service(&r, json_object_get(scenario, "service"));
		json_array_foreach (json_object_get(scenario, "steps"), step_index, step) {
			r.step = step;
			run_action(&r);
			check_step(&r);
		}
		world_free(r.world);
	}
	json_decref(root);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(swarmkit_scenarios_have_the_same_outcome),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
