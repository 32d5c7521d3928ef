// links: control
/*
 * Tests that tasks are placed on the nodes that hold their volumes. A constraint that forces a task
 * elsewhere is obeyed, with a warning.
 *
 * Each replica of a service has a number, called its slot. For each node that has a copy of a
 * volume, the store records which slots use that copy.
 */
#include "manager/data/copies.h"
#include "tests/unit/control_fixture.h"

static void record_start(struct store_tx *tx, const Pb__Task *t)
{
	copies_record_status(tx, t, &(Pb__TaskStatus){.state = PB__TASK_STATE__TASK_RUNNING});
}

static void add_node(struct world *w, uint64_t id, const char *hostname)
{
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	Pb__Node *n = sw_new(Pb__Node);

	pb__node__init(n);
	n->id = id;
	n->state = PB__NODE_STATE__NODE_READY;
	n->spec = sw_new(Pb__NodeSpec);
	pb__node_spec__init(n->spec);
	n->description = sw_new(Pb__NodeDescription);
	pb__node_description__init(n->description);
	msg_set_str(&n->description->hostname, hostname);
	store_tx_create(tx, PB__KIND__KIND_NODE, n);
	commit(w, tx);
	store_tx_free(tx);
}

/*
 * Returns the spec of the service "db", which mounts a volume named "pgdata". `constraint` may be
 * NULL.
 */
static Pb__ServiceSpec *database_spec(const char *constraint)
{
	Pb__ServiceSpec *s = new_service("db", "postgres");
	Pb__Mount *m = sw_new(Pb__Mount);

	pb__mount__init(m);
	m->type = PB__MOUNT_TYPE__MOUNT_VOLUME;
	msg_set_str(&m->source, "pgdata");
	msg_set_str(&m->target, "/data");
	msg_add(&s->task->container->mounts, &s->task->container->n_mounts, m);
	if (constraint != NULL) {
		s->task->placement = sw_new(Pb__Placement);
		pb__placement__init(s->task->placement);
		msg_add_str(&s->task->placement->constraints, &s->task->placement->n_constraints,
			    constraint);
	}
	return s;
}

/* Creates a task in the service's only slot, and assigns the task to the node. */
static void place_task(struct world *w, uint64_t service_id, uint64_t task_id, uint64_t node_id)
{
	struct store_tx *tx = store_tx_new(w->store, w->now_ms++);
	Pb__Task *t = sw_new(Pb__Task);

	pb__task__init(t);
	t->id = task_id;
	t->service_id = service_id;
	t->revision_id = store_service(w->store, service_id)->revision_id;
	t->slot = 1;
	t->node_id = node_id;
	t->state = PB__TASK_STATE__TASK_ASSIGNED;
	t->desired = PB__TASK_STATE__TASK_RUNNING;
	store_tx_create(tx, PB__KIND__KIND_TASK, t);
	commit(w, tx);
	store_tx_free(tx);
}

/*
 * Marks the task as running and records where its volume is, as if its node had reported that the
 * task started.
 */
static void start_task(struct world *w, uint64_t task_id)
{
	struct store_tx *tx = store_tx_new(w->store, w->now_ms++);
	Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, task_id);

	record_start(tx, t);
	t->state = PB__TASK_STATE__TASK_RUNNING;
	commit(w, tx);
	store_tx_free(tx);
}

/*
 * Gives the service a new constraint, and checks the resulting warning. `expected` is NULL if the
 * update must cause no warning.
 */
static void expect_update_warning(struct world *w, uint64_t service_id, const char *constraint,
				  const char *expected)
{
	Pb__ServiceUpdateRequest request = PB__SERVICE_UPDATE_REQUEST__INIT;
	Pb__IdReply *reply = sw_new(Pb__IdReply);

	pb__id_reply__init(reply);
	request.id = service_id;
	request.spec = database_spec(constraint);
	assert_int_equal(handle_request(w, ctl_tx_for_service_update, &request, reply), 0);
	assert_int_equal(reply->n_warnings, expected != NULL);
	if (expected != NULL)
		assert_string_equal(reply->warnings[0], expected);
	msg_free(&request.spec->base);
	msg_free(&reply->base);
}

/* Creates the nodes n1 and n2 and the service "db", but no task. Returns the service's ID. */
static uint64_t create_database(struct world *w)
{
	Pb__ServiceCreateRequest request = PB__SERVICE_CREATE_REQUEST__INIT;
	Pb__IdReply reply = PB__ID_REPLY__INIT;

	add_node(w, 1, "n1");
	add_node(w, 2, "n2");
	leader_begin_term(w->control.env.leader, w->now_ms);
	request.spec = database_spec(NULL);
	assert_int_equal(handle_request(w, ctl_tx_for_service_create, &request, &reply), 0);
	assert_int_equal(reply.n_warnings, 0);
	msg_free(&request.spec->base);
	return reply.id;
}

/*
 * Checks that n2 is recorded as the location of the data. Two constraints are tried, and only the
 * one that excludes n2 should cause a warning.
 */
static void expect_data_on_n2(struct world *w, uint64_t service_id)
{
	expect_update_warning(w, service_id, "node.hostname == n2", NULL);
	expect_update_warning(
		w, service_id, "node.hostname == n1",
		"service db: the placement constraints exclude n2, which holds volume "
		"\"pgdata\", so the service will start elsewhere with an empty volume; to keep its "
		"files, allow n2");
}

static void a_constraint_that_excludes_the_node_with_the_data_causes_a_warning(void **state)
{
	struct world *w = world_new();
	uint64_t service_id = create_database(w);

	(void)state;
	place_task(w, service_id, 77, 2);
	start_task(w, 77);
	expect_data_on_n2(w, service_id);
	world_free(w);
}

/*
 * Node n1 loses contact before it can report that its task has started. The report arrives after
 * the task has been replaced by one on n2.
 */
static void a_late_report_does_not_change_the_recorded_data_location(void **state)
{
	struct world *w = world_new();
	uint64_t service_id = create_database(w);

	(void)state;
	place_task(w, service_id, 77, 1);
	place_task(w, service_id, 78, 2);
	start_task(w, 78);
	start_task(w, 77);
	expect_data_on_n2(w, service_id);
	world_free(w);
}

/* Records that the node has a local volume named "pgdata", last used at the given time. */
static void add_volume_copy(struct world *w, uint64_t node_id, int64_t last_used_at_ms)
{
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	Pb__VolumeCopy *c = sw_new(Pb__VolumeCopy);

	pb__volume_copy__init(c);
	c->id = 100 + node_id;
	c->node_id = node_id;
	c->last_used_ms = last_used_at_ms;
	msg_set_str(&c->name, "pgdata");
	store_tx_create(tx, PB__KIND__KIND_VOLUME_COPY, c);
	commit(w, tx);
	store_tx_free(tx);
}

static void a_task_goes_to_the_node_that_used_its_volume_most_recently(void **state)
{
	(void)state;
	for (uint64_t most_recent_node_id = 1; most_recent_node_id <= 2; most_recent_node_id++) {
		uint64_t other_node_id = most_recent_node_id == 1 ? 2 : 1;
		struct world *w = world_new();
		Pb__ServiceCreateRequest request = PB__SERVICE_CREATE_REQUEST__INIT;
		Pb__IdReply reply = PB__ID_REPLY__INIT;
		struct store_iter it = {0};
		const Pb__Task *t;

		add_node(w, 1, "n1");
		add_node(w, 2, "n2");
		add_volume_copy(w, most_recent_node_id, 20);
		add_volume_copy(w, other_node_id, 10);
		leader_begin_term(w->control.env.leader, w->now_ms);
		request.spec = database_spec(NULL);
		request.spec->replicas = 1;
		assert_int_equal(handle_request(w, ctl_tx_for_service_create, &request, &reply), 0);
		msg_free(&request.spec->base);
		run_until_idle(w);
		t = store_next_service_task(w->store, reply.id, &it);
		assert_non_null(t);
		assert_int_equal(t->node_id, most_recent_node_id);
		world_free(w);
	}
}

/* Records, in a single transaction, that a task in each given slot has started on the node. */
static void record_task_starts(struct world *w, uint64_t service_id, const uint32_t *slots,
			       size_t n_slots, uint64_t node_id)
{
	struct store_tx *tx = store_tx_new(w->store, w->now_ms++);
	Pb__Task t = PB__TASK__INIT;

	t.service_id = service_id;
	t.revision_id = store_service(w->store, service_id)->revision_id;
	t.node_id = node_id;
	for (size_t i = 0; i < n_slots; i++) {
		t.slot = slots[i];
		record_start(tx, &t);
	}
	commit(w, tx);
	store_tx_free(tx);
}

static void several_slots_can_leave_a_node_in_one_transaction(void **state)
{
	struct world *w = world_new();
	uint64_t service_id = create_database(w);
	struct store_iter it = {0};
	const Pb__VolumeCopy *copy;

	(void)state;
	record_task_starts(w, service_id, (uint32_t[]){1, 2, 3}, 3, /* node_id */ 1);
	record_task_starts(w, service_id, (uint32_t[]){1, 3}, 2, /* node_id */ 2);
	do
		copy = store_next_volume_copy(w->store, "pgdata", &it);
	while (copy->node_id != 1);
	assert_int_equal(copy->n_users, 1);
	assert_int_equal(copy->users[0]->slot, 2);
	world_free(w);
}

static void only_the_last_location_of_a_slot_in_a_transaction_is_kept(void **state)
{
	struct world *w = world_new();
	uint64_t service_id = create_database(w);
	struct store_iter it = {0};
	struct store_tx *tx;

	(void)state;
	place_task(w, service_id, 77, 1);
	place_task(w, service_id, 78, 2);
	tx = store_tx_new(w->store, w->now_ms++);
	record_start(tx, store_task(w->store, 77));
	record_start(tx, store_task(w->store, 78));
	commit(w, tx);
	store_tx_free(tx);
	for (const Pb__VolumeCopy *c;
	     (c = store_next_volume_copy(w->store, "pgdata", &it)) != NULL;)
		assert_int_equal(c->n_users, c->node_id == 2 ? 1 : 0);
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			a_constraint_that_excludes_the_node_with_the_data_causes_a_warning),
		cmocka_unit_test(a_late_report_does_not_change_the_recorded_data_location),
		cmocka_unit_test(a_task_goes_to_the_node_that_used_its_volume_most_recently),
		cmocka_unit_test(several_slots_can_leave_a_node_in_one_transaction),
		cmocka_unit_test(only_the_last_location_of_a_slot_in_a_transaction_is_kept),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
