// links: agent_task
/* Tests the files, labels and environment variables that are generated for a container. */
#include "agent/task/task.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

/* A task of the service "web", with a network address and no other settings. */
static struct {
	struct tasks_env tasks_env; /* what a task needs from the rest of the agent */
	char *node_address;
	Pb__TaskNetwork network, *networks[1];
	Pb__Task pb_task; /* the task as the manager describes it */
	Pb__TaskAssignment assignment;
	Pb__ContainerSpec container;
	Pb__TaskSpec spec;
	Pb__Revision revision;
	struct task task; /* the agent's own state for the task */
} fixture;

static int setup(void **state)
{
	(void)state;
	memset(&fixture, 0, sizeof fixture);
	pb__task_network__init(&fixture.network);
	pb__task__init(&fixture.pb_task);
	pb__task_assignment__init(&fixture.assignment);
	pb__container_spec__init(&fixture.container);
	pb__task_spec__init(&fixture.spec);
	pb__revision__init(&fixture.revision);
	fixture.node_address = (char *)"192.168.77.1";
	fixture.tasks_env = (struct tasks_env){.address = &fixture.node_address, .arch = "x86_64"};
	fixture.network.address = 0x0a000102; /* 10.0.1.2 */
	fixture.networks[0] = &fixture.network;
	fixture.pb_task.networks = fixture.networks;
	fixture.pb_task.n_networks = 1;
	fixture.pb_task.id = 5;
	fixture.pb_task.slot = 2;
	fixture.assignment.task = &fixture.pb_task;
	fixture.assignment.service_name = (char *)"web";
	fixture.spec.container = &fixture.container;
	fixture.revision.task = &fixture.spec;
	fixture.task = (struct task){.env = &fixture.tasks_env,
				     .id = 5,
				     .assignment = &fixture.assignment,
				     .revision = &fixture.revision};
	return 0;
}

static void an_inherited_host_name_replaces_only_the_default(void **state)
{
	(void)state;
	fixture.task.hostname_is_id = true;
	fixture.task.status.named_after_id = 0x0123456789abcdef;
	sw_autofree char *inherited = task_hostname(&fixture.task, "");
	sw_autofree char *requested = task_hostname(&fixture.task, "mq");

	assert_string_equal(inherited, "0123456789ab");
	assert_string_equal(requested, "mq");
}

static void the_hosts_file_lists_the_container_and_its_extra_hosts(void **state)
{
	char *extra_hosts[] = {(char *)"db:10.9.9.9", (char *)"me:host-gateway",
			       (char *)"no-colon"};
	sw_autofree char *text = NULL;

	(void)state;
	fixture.container.domainname = (char *)"example.org";
	fixture.container.extra_hosts = extra_hosts;
	fixture.container.n_extra_hosts = SW_COUNT(extra_hosts);
	text = task_hosts_file(&fixture.task, "web2");
	assert_non_null(strstr(text, "127.0.0.1\tlocalhost\n"));
	assert_non_null(strstr(text, "\n10.0.1.2\tweb2.example.org web2\n"));
	assert_non_null(strstr(text, "\n10.9.9.9\tdb\n"));
	assert_non_null(strstr(text, "\n192.168.77.1\tme\n"));
	assert_null(strstr(text, "no-colon"));
}

static void resolv_conf_uses_embedded_dns_except_on_the_host_network(void **state)
{
	static const struct {
		const char *network_mode, *expected;
	} rows[] = {
		{"", "nameserver 127.0.0.11\nsearch corp\noptions ndots:0 attempts:5 rotate\n"},
		{"host", "nameserver 10.9.9.9\nsearch corp\noptions ndots:0 rotate\n"},
	};
	char *dns[] = {(char *)"10.9.9.9"}, *search[] = {(char *)"corp"},
	     *options[] = {(char *)"rotate"};

	(void)state;
	fixture.container.dns = dns;
	fixture.container.dns_search = search;
	fixture.container.dns_options = options;
	fixture.container.n_dns = fixture.container.n_dns_search = fixture.container.n_dns_options =
		1;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *text = NULL;

		fixture.spec.network_mode = (char *)rows[i].network_mode;
		text = task_resolv_conf(&fixture.task);
		assert_string_equal(text, rows[i].expected);
	}
}

static void the_system_resolv_conf_is_copied_only_on_the_host_network(void **state)
{
	sw_autofree char *default_conf = task_resolv_conf(&fixture.task), *host_network_conf = NULL,
			 *system_conf = NULL;

	(void)state;
	assert_string_equal(default_conf, "nameserver 127.0.0.11\noptions ndots:0 attempts:5\n");
	fixture.spec.network_mode = (char *)"host";
	host_network_conf = task_resolv_conf(&fixture.task);
	if (sw_read_file("/etc/resolv.conf", 1 << 16, &system_conf, NULL, NULL) == 0)
		assert_string_equal(host_network_conf, system_conf);
	else
		assert_null(host_network_conf);
}

static void search_domains_and_options_are_added_to_the_system_resolv_conf(void **state)
{
	char *search[] = {(char *)"corp"}, *options[] = {(char *)"rotate"};
	sw_autofree char *system_conf = NULL, *expected = NULL, *text = NULL;

	(void)state;
	fixture.spec.network_mode = (char *)"host";
	system_conf = task_resolv_conf(&fixture.task);
	expected = sw_asprintf("%s\nsearch corp\noptions rotate\n", system_conf ?: "");
	fixture.container.dns_search = search;
	fixture.container.dns_options = options;
	fixture.container.n_dns_search = fixture.container.n_dns_options = 1;
	text = task_resolv_conf(&fixture.task);
	assert_non_null(text);
	assert_string_equal(text, expected);
}

static void template_placeholders_describe_the_task_its_service_and_its_node(void **state)
{
	Pb__KeyValue *labels[2] = {0};
	struct placeholder_values values;

	(void)state;
	fixture.pb_task.service_id = 6;
	fixture.pb_task.node_id = 7;
	fixture.assignment.node_hostname = (char *)"n1";
	fixture.assignment.service_labels = labels;
	fixture.assignment.n_service_labels = SW_COUNT(labels);
	values = task_placeholder_values(&fixture.task);
	assert_int_equal(values.task_id, 5);
	assert_int_equal(values.service_id, 6);
	assert_int_equal(values.node_id, 7);
	assert_int_equal(values.slot, 2);
	assert_string_equal(values.service_name, "web");
	assert_string_equal(values.node_hostname, "n1");
	assert_string_equal(values.os, "linux");
	assert_string_equal(values.arch, "x86_64");
	assert_ptr_equal(values.service_labels, labels);
	assert_int_equal(values.n_service_labels, SW_COUNT(labels));
}

static void containers_have_the_same_labels_as_in_docker(void **state)
{
	sw_autofree char *id_label =
		sw_asprintf("com.docker.swarm.task.id=%s", sw_id_format(5).text);
	sw_autofree char *name_label =
		sw_asprintf("com.docker.swarm.task.name=web.2.%s", sw_id_format(5).text);
	char **labels = task_labels(&fixture.task);

	(void)state;
	assert_true(sw_strv_has(labels, id_label));
	assert_true(sw_strv_has(labels, name_label));
	assert_true(sw_strv_has(labels, "com.docker.swarm.service.name=web"));
	sw_strv_free(labels);
}

static void each_kind_of_generic_resource_becomes_one_environment_variable(void **state)
{
	static const struct {
		const char *kind, *value;
		int64_t amount;
	} rows[] = {{"gpu", "u1", 0}, {"fpga-card", "", 3}, {"gpu", "u2", 0}};
	Pb__GenericResource resources[SW_COUNT(rows)], *resource_pointers[SW_COUNT(rows)];
	char **env;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		pb__generic_resource__init(&resources[i]);
		resources[i].kind = (char *)rows[i].kind;
		resources[i].value = (char *)rows[i].value;
		resources[i].amount = rows[i].amount;
		resource_pointers[i] = &resources[i];
	}
	fixture.pb_task.generic_resources = resource_pointers;
	fixture.pb_task.n_generic_resources = SW_COUNT(rows);
	env = task_resource_env_vars(&fixture.task);
	assert_int_equal(sw_strv_len(env), 2);
	assert_string_equal(env[0], "DOCKER_RESOURCE_GPU=u1,u2");
	assert_string_equal(env[1], "DOCKER_RESOURCE_FPGA-CARD=3");
	sw_strv_free(env);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(an_inherited_host_name_replaces_only_the_default, setup),
		cmocka_unit_test_setup(the_hosts_file_lists_the_container_and_its_extra_hosts,
				       setup),
		cmocka_unit_test_setup(resolv_conf_uses_embedded_dns_except_on_the_host_network,
				       setup),
		cmocka_unit_test_setup(
			search_domains_and_options_are_added_to_the_system_resolv_conf, setup),
		cmocka_unit_test_setup(the_system_resolv_conf_is_copied_only_on_the_host_network,
				       setup),
		cmocka_unit_test_setup(
			template_placeholders_describe_the_task_its_service_and_its_node, setup),
		cmocka_unit_test_setup(containers_have_the_same_labels_as_in_docker, setup),
		cmocka_unit_test_setup(
			each_kind_of_generic_resource_becomes_one_environment_variable, setup),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
