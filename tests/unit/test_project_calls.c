// links: control
// with: lib/msg_text.c
// wraps: rpc_stream_peer rpc_stream_reply
/* Tests who gets a project's keys, and which trees the nodes are told to keep. */
#include "base/str.h"
#include "proto/project.pb-c.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/control_fixture.h"

#define TREE(digit) "\"00000000000000000000000000000000000000000000000000000000000000" digit "\""

static struct world *world;
static struct rpc_peer caller;
static void *last_reply;

__typeof__(rpc_stream_peer) __wrap_rpc_stream_peer;
__typeof__(rpc_stream_reply) __wrap_rpc_stream_reply;

const struct rpc_peer *__wrap_rpc_stream_peer(const struct rpc_stream *s)
{
	(void)s;
	return &caller;
}

void __wrap_rpc_stream_reply(struct rpc_stream *s, const ProtobufCMessage *m)
{
	(void)s;
	msg_free(last_reply);
	last_reply = msg_clone(m);
}

static const void *call(uint64_t node_id, const ProtobufCMessage *request)
{
	caller.node_id = node_id;
	for (const struct rpc_method *m = control_project_methods; m->path != NULL; m++)
		if (m->request_type == request->descriptor)
			m->handle(NULL, request, &world->control);
	return last_reply;
}

static int deploy(const char *tree, char key)
{
	sw_autofree char *text =
		sw_asprintf("project { key: %ckkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk } spec { name: s "
			    "services { name: a replicas: 1 task { "
			    "container { image: i mounts { source: "
			    "\"/var/lib/swarm/projects/s/files/a\" target: \"/a\" read_only: true "
			    "project { tree: %s } } } } } }",
			    key, tree);
	sw_automsg Pb__StackApplyRequest *r =
		msg_text_read(&pb__stack_apply_request__descriptor, text);
	sw_automsg Pb__StackApplyReply *reply = new_stack_apply_reply();
	int rc = handle_request(world, ctl_tx_for_stack_apply, r, reply);

	for (uint64_t id = 1; id <= 3; id++)
		leader_record_heartbeat(world->control.env.leader, id, (uint64_t)world->now_ms);
	run_until_idle(world);
	return rc;
}

static int set_up(void **state)
{
	struct store_tx *tx;

	(void)state;
	world = world_new();
	tx = store_tx_new(world->store, world->now_ms);
	for (uint64_t id = 1; id <= 3; id++) {
		Pb__Node *n =
			msg_text_read(&pb__node__descriptor,
				      "state: NODE_READY spec { } description { peer_port: 1 }");

		n->id = id;
		n->role = id == 3 ? PB__NODE_ROLE__MANAGER : PB__NODE_ROLE__WORKER;
		store_tx_create(tx, PB__KIND__KIND_NODE, n);
	}
	commit(world, tx);
	store_tx_free(tx);
	return deploy(TREE("01"), 'a');
}

static int tear_down(void **state)
{
	(void)state;
	msg_free(take_ptr(&last_reply));
	world_free(world);
	return 0;
}

static void only_the_tasks_node_gets_a_key_and_not_the_projects(void **state)
{
	const Pb__Task *t =
		(const Pb__Task *)store_next_after(world->store, PB__KIND__KIND_TASK, 0);
	const struct store_object *project =
		store_find_by_name(world->store, PB__KIND__KIND_PROJECT, "s");
	sw_automsg Pb__Project *listed =
		(Pb__Project *)ctl_redacted_copy(PB__KIND__KIND_PROJECT, project);
	Pb__ProjectLocateRequest request = PB__PROJECT_LOCATE_REQUEST__INIT;
	const Pb__ProjectLocateReply *reply;

	(void)state;
	request.task_id = t->id;
	reply = call(t->node_id, &request.base);
	assert_int_equal(reply->n_keys, 1);
	assert_memory_not_equal(reply->keys[0].data, ((const Pb__Project *)project)->key.data, 32);
	reply = call(t->node_id % 3 + 1, &request.base);
	assert_int_equal(reply->n_keys, 0);
	assert_int_equal(listed->key.len, 0);
	assert_int_equal(deploy(TREE("02"), 'b'), SW_EPRECOND);
}

static void the_manager_and_one_worker_keep_what_a_rollback_needs(void **state)
{
	sw_automsg Pb__ProjectTreesRequest *request =
		msg_text_read(&pb__project_trees_request__descriptor,
			      "stored: " TREE("02") " stored: " TREE("99"));

	(void)state;
	assert_int_equal(deploy(TREE("02"), 'a') ?: deploy(TREE("03"), 'a') ?: deploy(TREE("04"), 'a'), 0);
	for (uint64_t id = 1; id <= 3; id++) {
		const Pb__ProjectTreesReply *reply = call(id, &request->base);

		assert_int_equal(reply->n_wanted, id == 2 ? 0 : 4);
		assert_int_equal(reply->n_unused, 1);
		assert_string_equal(reply->unused[0], request->stored[1]);
	}
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(only_the_tasks_node_gets_a_key_and_not_the_projects),
		TEST(the_manager_and_one_worker_keep_what_a_rollback_needs),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
