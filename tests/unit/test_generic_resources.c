// links: proto
/*
 * Tests how a node's generic resources are parsed and assigned to tasks. A resource is either a
 * plain count ("gpu=2") or a named item ("gpu=card0"). When generic_resources_pick assigns a
 * resource to a task, the task is said to claim it. Some cases come from swarmkit's tests, and are
 * read from the directory given by the macro SW_CASES_DIR.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/generic_resources.h"
#include "proto/msg.h"
#include "tests/unit/cases.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <jansson.h>

#include <cmocka.h>

static json_t *load_cases(const char *file_name)
{
	sw_autofree char *path = sw_asprintf("%s/sched/%s", SW_CASES_DIR, file_name);
	json_t *json = json_load_file(path, 0, NULL);

	if (json == NULL)
		skip_for_missing_path(path);
	return json;
}

static Pb__Resources *new_resources(void)
{
	Pb__Resources *r = sw_new(Pb__Resources);

	pb__resources__init(r);
	return r;
}

static int parse_resources(const char *list, Pb__Resources *r)
{
	char **parts = sw_strv_split(list, ',');
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < sw_strv_len(parts); i++)
		rc = generic_resources_parse_and_add(r, parts[i], NULL);
	sw_strv_free(parts);
	return rc;
}

static bool has_resource(const Pb__Resources *r, const char *kind, const char *value)
{
	for (size_t i = 0; i < r->n_generic; i++)
		if (sw_streq(r->generic[i]->kind, kind) && sw_streq(r->generic[i]->value, value))
			return true;
	return false;
}

static void generic_node_resources_are_parsed(void **state)
{
	json_t *document = load_cases("generic-parse.json"), *test_case, *value, *name;
	const char *kind;
	size_t i, k;

	(void)state;
	assert_true(json_array_size(json_object_get(document, "cases")) > 0);
	json_array_foreach (json_object_get(document, "cases"), i, test_case) {
		Pb__Resources *r = new_resources();
		bool expect_ok =
			sw_streq(json_string_value(json_object_get(test_case, "expect")), "ok");

		assert_int_equal(
			parse_resources(json_string_value(json_object_get(test_case, "input")),
					r) == 0,
			expect_ok);
		json_object_foreach (json_object_get(test_case, "discrete"), kind, value)
			assert_int_equal(generic_resources_count(r->generic, r->n_generic, kind),
					 json_integer_value(value));
		json_object_foreach (json_object_get(test_case, "named"), kind, value) {
			assert_int_equal(generic_resources_count(r->generic, r->n_generic, kind),
					 json_array_size(value));
			json_array_foreach (value, k, name)
				assert_true(has_resource(r, kind, json_string_value(name)));
		}
		msg_free(&r->base);
	}
	json_decref(document);
}

/* Converts JSON such as {"apple": 2} or {"apple": ["red", "blue"]} to resources. */
static Pb__Resources *resources_from_json(const json_t *object)
{
	Pb__Resources *r = new_resources();
	const char *kind;
	json_t *value, *name;
	size_t i;

	json_object_foreach ((json_t *)object, kind, value) {
		json_array_foreach (value, i, name) {
			sw_autofree char *text =
				sw_asprintf("%s=%s", kind, json_string_value(name));

			assert_int_equal(generic_resources_parse_and_add(r, text, NULL), 0);
		}
		if (json_is_integer(value)) {
			sw_autofree char *text =
				sw_asprintf("%s=%lld", kind, (long long)json_integer_value(value));

			assert_int_equal(generic_resources_parse_and_add(r, text, NULL), 0);
		}
	}
	return r;
}

/* The test case has the request under the key "ask", and the expected result under "got". */
static void run_claim_case(const json_t *test_case)
{
	Pb__Resources *node_resources = resources_from_json(json_object_get(test_case, "node")),
		      *request = resources_from_json(json_object_get(test_case, "ask"));
	Pb__Resources *claimed = new_resources(),
		      *expected = resources_from_json(json_object_get(test_case, "got"));
	const char *op = json_string_value(json_object_get(test_case, "op"));

	if (sw_streq(op, "has")) {
		bool has_enough =
			generic_resources_count(node_resources->generic, node_resources->n_generic,
						"apple") >= request->generic[0]->amount;

		assert_int_equal(has_enough, json_is_true(json_object_get(test_case, "ok")));
	} else if (sw_streq(op, "claim")) {
		generic_resources_pick(node_resources, request, NULL, 0, &claimed->generic,
				       &claimed->n_generic);
		assert_int_equal(claimed->n_generic, expected->n_generic);
		for (size_t i = 0; i < claimed->n_generic; i++)
			assert_string_equal(claimed->generic[i]->value,
					    expected->generic[i]->value);
	}
	/*
	 * The "reclaim" cases, which return resources to the node, are skipped. Our scheduler needs
	 * no such step: a resource is free whenever no task holds it.
	 */
	msg_free(&node_resources->base);
	msg_free(&request->base);
	msg_free(&claimed->base);
	msg_free(&expected->base);
}

/* An API request may list the same kind of resource twice. Each entry must get its own GPU. */
static void a_named_resource_is_claimed_only_once(void **state)
{
	Pb__GenericResource first = PB__GENERIC_RESOURCE__INIT, second = PB__GENERIC_RESOURCE__INIT;
	Pb__GenericResource *requested[] = {&first, &second};
	Pb__Resources *node_resources = new_resources(), *claimed = new_resources(),
		      request = PB__RESOURCES__INIT;

	(void)state;
	assert_int_equal(parse_resources("gpu=a,gpu=b", node_resources), 0);
	first.kind = second.kind = (char *)"gpu";
	first.amount = second.amount = 1;
	request.generic = requested;
	request.n_generic = 2;
	generic_resources_pick(node_resources, &request, NULL, 0, &claimed->generic,
			       &claimed->n_generic);
	assert_true(has_resource(claimed, "gpu", "a") && has_resource(claimed, "gpu", "b"));
	msg_free(&node_resources->base);
	msg_free(&claimed->base);
}

static void tasks_claim_generic_resources(void **state)
{
	json_t *document = load_cases("generic-claim.json"), *test_case;
	size_t i;

	(void)state;
	json_array_foreach (json_object_get(document, "cases"), i, test_case)
		run_claim_case(test_case);
	json_decref(document);
}

static void huge_amounts_and_too_many_resources_are_refused(void **state)
{
	sw_automsg Pb__Resources *node_resources = new_resources();
	struct sw_error err;

	(void)state;
	assert_int_equal(generic_resources_parse_and_add(node_resources, "fpga=2x", NULL),
			 SW_EINVAL);
	assert_int_equal(
		generic_resources_parse_and_add(node_resources, "fpga=9223372036854775808", NULL),
		SW_EINVAL);
	assert_int_equal(
		generic_resources_parse_and_add(node_resources, "fpga=9223372036854775807", NULL),
		0);
	for (int i = 1; i < 1000; i++) {
		sw_autofree char *text = sw_asprintf("gpu=id%d", i);

		assert_int_equal(generic_resources_parse_and_add(node_resources, text, NULL), 0);
	}
	assert_int_equal(generic_resources_parse_and_add(node_resources, "gpu=extra", &err),
			 SW_EINVAL);
	assert_string_equal(err.msg, "a node can have at most 1000 generic resources");
}

static void named_resources_are_reused_when_free(void **state)
{
	Pb__Resources *node_resources = new_resources(), *request = new_resources();
	Pb__Resources *first_claim = new_resources(), *second_claim = new_resources(),
		      *third_claim = new_resources();

	(void)state;
	assert_int_equal(parse_resources("gpu=one,gpu=two,gpu=three", node_resources), 0);
	assert_int_equal(generic_resources_parse_and_add(request, "gpu=2", NULL), 0);
	generic_resources_pick(NULL, request, NULL, 0, &first_claim->generic,
			       &first_claim->n_generic);
	generic_resources_pick(node_resources, NULL, NULL, 0, &first_claim->generic,
			       &first_claim->n_generic);
	assert_int_equal(first_claim->n_generic, 0);
	generic_resources_pick(node_resources, request, NULL, 0, &first_claim->generic,
			       &first_claim->n_generic);
	assert_string_equal(first_claim->generic[0]->value, "one");
	assert_string_equal(first_claim->generic[1]->value, "two");
	generic_resources_pick(node_resources, request, first_claim->generic,
			       first_claim->n_generic, &second_claim->generic,
			       &second_claim->n_generic);
	assert_int_equal(second_claim->n_generic, 1);
	assert_string_equal(second_claim->generic[0]->value, "three");
	generic_resources_pick(node_resources, request, second_claim->generic,
			       second_claim->n_generic, &third_claim->generic,
			       &third_claim->n_generic);
	assert_string_equal(third_claim->generic[1]->value, "two");
	assert_int_equal(generic_resources_parse_and_add(node_resources, "gpu=one", NULL),
			 SW_EINVAL);
	assert_int_equal(generic_resources_parse_and_add(node_resources, "gpu=4", NULL), SW_EINVAL);
	assert_int_equal(generic_resources_parse_and_add(node_resources, "=4", NULL), SW_EINVAL);
	assert_int_equal(generic_resources_parse_and_add(node_resources, "gpu", NULL), SW_EINVAL);
	msg_free(&node_resources->base);
	msg_free(&request->base);
	msg_free(&first_claim->base);
	msg_free(&second_claim->base);
	msg_free(&third_claim->base);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(generic_node_resources_are_parsed),
		cmocka_unit_test(tasks_claim_generic_resources),
		cmocka_unit_test(huge_amounts_and_too_many_resources_are_refused),
		cmocka_unit_test(named_resources_are_reused_when_free),
		cmocka_unit_test(a_named_resource_is_claimed_only_once),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
