// links: control
/*
 * Tests one-off tasks, which are started by `run` and `stack run`. Such a task either has its own
 * spec or copies the spec of a service. Each test uses a `struct world`, which holds a manager's
 * store.
 */
#include "tests/unit/control_fixture.h"

static void a_one_off_command_becomes_a_job(void **state)
{
	struct world *w = world_new();
	Pb__ServiceRunRequest request = PB__SERVICE_RUN_REQUEST__INIT;
	Pb__IdReply reply = PB__ID_REPLY__INIT;
	char *command[] = {(char *)"migrate"};
	const Pb__Service *s;

	(void)state;
	deploy_successfully(w, new_stack("web:1", "k1"));
	request.ref = (char *)"shop_web";
	request.command = command;
	request.n_command = 1;
	assert_int_equal(handle_request(w, ctl_tx_for_service_run, &request, &reply), 0);
	s = store_service(w->store, reply.id);
	assert_true(s->one_off && s->stack_id == find_service(w, "shop_web")->stack_id);
	assert_int_equal(s->spec->mode, PB__SERVICE_MODE__REPLICATED_JOB);
	assert_string_equal(s->spec->task->container->command[0], "migrate");
	assert_int_equal(s->spec->task->restart->condition, PB__RESTART_CONDITION__RESTART_NONE);
	/* Deploying the stack with --prune does not remove the job. */
	Pb__StackSpec *spec = new_stack("web:1", "k1");
	Pb__StackApplyReply *apply_reply = new_stack_apply_reply();
	assert_int_equal(try_deploy(w, spec, /* prune */ true, /* dry_run */ false, apply_reply),
			 0);
	assert_false(store_service(w->store, reply.id)->removing);
	msg_free(&spec->base);
	msg_free(&apply_reply->base);
	world_free(w);
}

/* Connections to the service must not reach the one-off task. */
static void a_one_off_task_inherits_no_aliases_or_ports_from_its_service(void **state)
{
	struct world *w = world_new();
	Pb__NetworkCreateRequest network_request = PB__NETWORK_CREATE_REQUEST__INIT;
	Pb__NetworkSpec network_spec = PB__NETWORK_SPEC__INIT;
	Pb__ServiceCreateRequest create_request = PB__SERVICE_CREATE_REQUEST__INIT;
	Pb__ServiceRunRequest request = PB__SERVICE_RUN_REQUEST__INIT;
	Pb__NetworkAttachment *attachment = sw_new(Pb__NetworkAttachment);
	Pb__PortConfig *port = sw_new(Pb__PortConfig);
	Pb__IdReply reply = PB__ID_REPLY__INIT;
	const Pb__Service *s;

	(void)state;
	network_request.spec = &network_spec;
	network_spec.name = (char *)"net";
	assert_int_equal(handle_request(w, ctl_tx_for_network_create, &network_request, &reply), 0);
	create_request.spec = new_service("web", "web:1");
	pb__network_attachment__init(attachment);
	msg_set_str(&attachment->name, "net");
	msg_add_str(&attachment->aliases, &attachment->n_aliases, "api");
	msg_add(&create_request.spec->task->networks, &create_request.spec->task->n_networks,
		attachment);
	pb__port_config__init(port);
	port->target = port->published = 80;
	msg_add(&create_request.spec->ports, &create_request.spec->n_ports, port);
	assert_int_equal(handle_request(w, ctl_tx_for_service_create, &create_request, &reply), 0);
	msg_free(&create_request.spec->base);
	request.ref = (char *)"web";
	assert_int_equal(handle_request(w, ctl_tx_for_service_run, &request, &reply), 0);
	s = store_service(w->store, reply.id);
	assert_int_equal(s->spec->n_ports, 0);
	assert_int_equal(s->spec->task->n_networks, 1);
	assert_int_equal(s->spec->task->networks[0]->n_aliases, 0);
	world_free(w);
}

/* A network that is not attachable can be used only by services. */
static void a_task_with_its_own_spec_joins_only_attachable_networks(void **state)
{
	struct world *w = world_new();
	Pb__ServiceRunRequest request = PB__SERVICE_RUN_REQUEST__INIT;
	Pb__NetworkCreateRequest network_request = PB__NETWORK_CREATE_REQUEST__INIT;
	Pb__NetworkSpec network_spec = PB__NETWORK_SPEC__INIT;
	Pb__ServiceSpec spec = PB__SERVICE_SPEC__INIT;
	Pb__TaskSpec task = PB__TASK_SPEC__INIT;
	Pb__ContainerSpec container = PB__CONTAINER_SPEC__INIT;
	Pb__NetworkAttachment attachment = PB__NETWORK_ATTACHMENT__INIT,
			      *attachments[] = {&attachment};
	Pb__IdReply reply = PB__ID_REPLY__INIT;
	const Pb__Service *s;

	(void)state;
	network_request.spec = &network_spec;
	network_spec.name = (char *)"backend";
	network_spec.driver = (char *)"overlay";
	assert_int_equal(handle_request(w, ctl_tx_for_network_create, &network_request, &reply), 0);
	network_spec.name = (char *)"shared";
	network_spec.attachable = true;
	assert_int_equal(handle_request(w, ctl_tx_for_network_create, &network_request, &reply), 0);
	container.image = (char *)"tool:1";
	task.container = &container;
	task.networks = attachments;
	task.n_networks = 1;
	spec.task = &task;
	request.spec = &spec;
	attachment.name = (char *)"backend";
	assert_int_equal(handle_request(w, ctl_tx_for_service_run, &request, &reply), SW_EPRECOND);
	assert_non_null(strstr(w->err.msg, "network backend is for services only"));
	attachment.name = (char *)"shared";
	assert_int_equal(handle_request(w, ctl_tx_for_service_run, &request, &reply), 0);
	s = store_service(w->store, reply.id);
	assert_true(s->one_off && s->stack_id == 0);
	assert_memory_equal(s->spec->name, "run_", 4);
	assert_int_equal(s->spec->mode, PB__SERVICE_MODE__REPLICATED_JOB);
	assert_int_equal(s->spec->task->restart->condition, PB__RESTART_CONDITION__RESTART_NONE);
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_one_off_command_becomes_a_job),
		cmocka_unit_test(a_one_off_task_inherits_no_aliases_or_ports_from_its_service),
		cmocka_unit_test(a_task_with_its_own_spec_joins_only_attachable_networks),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
