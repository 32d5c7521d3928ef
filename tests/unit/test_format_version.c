// links: store
/*
 * Tests format versions. A cluster uses the newest format version that all of its nodes support. A
 * `struct format_requirement` gives the oldest format version in which a field may be stored. A
 * requirement that names no field applies to the whole message.
 */
#include "base/mem.h"
#include "base/str.h"
#include "manager/store/store.h"
#include "proto/format_version.h"
#include "proto/msg.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

static void a_field_that_is_too_new_is_found_at_any_depth(void **state)
{
	static const struct format_requirement requirements[] = {
		{FORMAT_VERSION(0, 1), &pb__service_spec__descriptor, "name"},
		{FORMAT_VERSION(0, 3), &pb__port_config__descriptor, "host_ip"},
		{FORMAT_VERSION(0, 4), &pb__schedule__descriptor, NULL},
		{0},
	};
	Pb__Service *s = sw_new(Pb__Service);
	Pb__PortConfig *port = sw_new(Pb__PortConfig);

	(void)state;
	pb__service__init(s);
	s->spec = sw_new(Pb__ServiceSpec);
	pb__service_spec__init(s->spec);
	msg_set_str(&s->spec->name, "web");
	pb__port_config__init(port);
	msg_add(&s->spec->ports, &s->spec->n_ports, port);
	assert_null(format_find_unsupported(requirements, FORMAT_VERSION(0, 2), &s->base));
	msg_set_str(&port->host_ip, "10.0.0.1");
	assert_ptr_equal(format_find_unsupported(requirements, FORMAT_VERSION(0, 2), &s->base),
			 &requirements[1]);
	assert_null(format_find_unsupported(requirements, FORMAT_VERSION(0, 3), &s->base));
	s->spec->schedule = sw_new(Pb__Schedule);
	pb__schedule__init(s->spec->schedule);
	assert_ptr_equal(format_find_unsupported(requirements, FORMAT_VERSION(0, 3), &s->base),
			 &requirements[2]);
	assert_null(format_find_unsupported(requirements, FORMAT_VERSION(1, 0), &s->base));
	msg_free(&s->base);
}

static void a_field_that_is_too_new_is_found_even_if_it_is_set_to_zero(void **state)
{
	static const struct format_requirement requirements[] = {
		{FORMAT_VERSION(0, 2), &pb__restart_policy__descriptor, "delay_ms"},
		{0},
	};
	Pb__RestartPolicy p = PB__RESTART_POLICY__INIT;

	(void)state;
	assert_null(format_find_unsupported(requirements, FORMAT_VERSION(0, 1), &p.base));
	p._delay_case = PB__RESTART_POLICY___DELAY_DELAY_MS;
	assert_non_null(format_find_unsupported(requirements, FORMAT_VERSION(0, 1), &p.base));
}

/*
 * If agents' reports were checked against the format version, a new field from an upgraded agent
 * could make all of the leader's writes fail.
 */
static void agent_reports_are_exempt_from_the_format_check(void **state)
{
	static const struct format_requirement requirements[] = {
		{FORMAT_VERSION(0, 2), &pb__resources__descriptor, "pids"},
		{0},
	};
	Pb__NodeDescription d = PB__NODE_DESCRIPTION__INIT;
	Pb__Resources r = PB__RESOURCES__INIT;
	Pb__Node n = PB__NODE__INIT;

	(void)state;
	r.pids = 1;
	d.resources = &r;
	n.description = &d;
	assert_null(format_find_unsupported(requirements, FORMAT_VERSION(0, 1), &n.base));
	assert_non_null(format_find_unsupported(requirements, FORMAT_VERSION(0, 1), &r.base));
}

enum { LAST_KIND_OF_OLDEST_FORMAT = PB__KIND__KIND_NEWER_IMAGE };

/*
 * Object kinds that are newer than the oldest supported format need a row in
 * `format_requirements`. The test also checks that this release supports every version in that
 * table.
 */
static void every_new_object_kind_has_a_format_version(void **state)
{
	uint32_t newest_in_table = FORMAT_VERSION_FIRST;
	unsigned major, minor;

	(void)state;
	for (const struct format_requirement *row = format_requirements; row->min_version != 0;
	     row++)
		newest_in_table =
			row->min_version > newest_in_table ? row->min_version : newest_in_table;
	assert_true(newest_in_table <= newest_supported_format);
	assert_int_equal(sscanf(SW_VERSION, "%u.%u", &major, &minor), 2);
	assert_true(FORMAT_VERSION(major, minor) >= newest_supported_format);
	for (int kind = LAST_KIND_OF_OLDEST_FORMAT + 1; kind < STORE_KIND_COUNT; kind++) {
		const struct format_requirement *row = format_requirements;

		while (row->min_version != 0 &&
		       (row->message != store_kinds[kind].descriptor || row->field != NULL))
			row++;
		assert_int_not_equal(row->min_version, 0);
	}
}

static void a_node_supports_a_format_only_if_its_agent_and_manager_both_do(void **state)
{
	Pb__NodeDescription d = PB__NODE_DESCRIPTION__INIT;
	Pb__Node n = PB__NODE__INIT;

	(void)state;
	assert_int_equal(format_version_of_node(&n), 0);
	n.description = &d;
	assert_int_equal(format_version_of_node(&n), FORMAT_VERSION_FIRST);
	d.format_version = FORMAT_VERSION(0, 3);
	assert_int_equal(format_version_of_node(&n), FORMAT_VERSION(0, 3));
	n.raft_id = 1; /* makes the node a manager */
	n.manager_format_version = FORMAT_VERSION(0, 2);
	assert_int_equal(format_version_of_node(&n), FORMAT_VERSION(0, 2));
	n.manager_format_version = FORMAT_VERSION(0, 4);
	assert_int_equal(format_version_of_node(&n), FORMAT_VERSION(0, 3));
}

static void the_first_unmet_requirement_in_the_table_is_returned(void **state)
{
	static const struct format_requirement requirements[] = {
		{FORMAT_VERSION(0, 2), &pb__mount__descriptor, "cache"},
		{FORMAT_VERSION(0, 3), &pb__mount__descriptor, "cache"},
		{0},
	};
	Pb__Mount m = PB__MOUNT__INIT;

	(void)state;
	m.cache = true;
	assert_ptr_equal(format_find_unsupported(requirements, FORMAT_VERSION(0, 1), &m.base),
			 &requirements[0]);
	assert_ptr_equal(format_find_unsupported(requirements, FORMAT_VERSION(0, 2), &m.base),
			 &requirements[1]);
}

static void the_error_for_an_unsupported_format_names_the_required_release(void **state)
{
	Pb__Cluster c = PB__CLUSTER__INIT;
	struct sw_error err;

	(void)state;
	assert_int_equal(format_check_program_not_too_old(0, NULL, &err), 0);
	assert_int_equal(format_check_program_not_too_old(0, &c, &err), 0);
	c.format_version = FORMAT_VERSION(1, 2);
	assert_int_equal(format_check_program_not_too_old(FORMAT_VERSION(1, 2), &c, &err), 0);
	assert_int_equal(format_check_program_not_too_old(FORMAT_VERSION(1, 1), &c, &err),
			 SW_EPRECOND);
	assert_non_null(strstr(err.msg, "release 1.2 or later"));
}

static void a_field_that_is_too_new_is_found_in_any_list_item(void **state)
{
	static const struct format_requirement requirements[] = {
		{FORMAT_VERSION(0, 2), &pb__mount__descriptor, "cache"}, {0}};
	Pb__Mount first = PB__MOUNT__INIT, second = PB__MOUNT__INIT, *mounts[] = {&first, &second};
	Pb__ContainerSpec c = PB__CONTAINER_SPEC__INIT;

	(void)state;
	c.mounts = mounts;
	c.n_mounts = 2;
	first.read_only = true;
	assert_null(format_find_unsupported(requirements, FORMAT_VERSION(0, 1), &c.base));
	second.cache = true;
	assert_non_null(format_find_unsupported(requirements, FORMAT_VERSION(0, 1), &c.base));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_field_that_is_too_new_is_found_at_any_depth),
		cmocka_unit_test(a_field_that_is_too_new_is_found_even_if_it_is_set_to_zero),
		cmocka_unit_test(agent_reports_are_exempt_from_the_format_check),
		cmocka_unit_test(every_new_object_kind_has_a_format_version),
		cmocka_unit_test(a_node_supports_a_format_only_if_its_agent_and_manager_both_do),
		cmocka_unit_test(the_first_unmet_requirement_in_the_table_is_returned),
		cmocka_unit_test(the_error_for_an_unsupported_format_names_the_required_release),
		cmocka_unit_test(a_field_that_is_too_new_is_found_in_any_list_item),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
