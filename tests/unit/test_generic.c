// links: proto
/*
 * Tests generic resources against the reference implementation's cases: node options, and the
 * resources that tasks are given.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/generic.h"
#include "proto/msg.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <jansson.h>

#include <cmocka.h>

static json_t *load_cases(const char *name)
{
	sw_autofree char *path = sw_asprintf("%s/sched/%s", SW_CASES, name);
	json_t *j = json_load_file(path, 0, NULL);

	if (j == NULL)
		print_message("skipped: the reference cases were not found (%s)\n", name);
	return j;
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
		rc = generic_parse_and_add(r, parts[i], NULL);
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
	json_t *root = load_cases("generic-parse.json"), *c, *value, *name;
	const char *kind;
	size_t i, k;

	(void)state;
	if (root == NULL)
		skip();
	assert_true(json_array_size(json_object_get(root, "cases")) > 0);
	json_array_foreach (json_object_get(root, "cases"), i, c) {
		Pb__Resources *r = new_resources();
		bool ok = sw_streq(json_string_value(json_object_get(c, "expect")), "ok");

		assert_int_equal(
			parse_resources(json_string_value(json_object_get(c, "input")), r) == 0,
			ok);
		json_object_foreach (json_object_get(c, "discrete"), kind, value)
			assert_int_equal(generic_count(r->generic, r->n_generic, kind),
					 json_integer_value(value));
		json_object_foreach (json_object_get(c, "named"), kind, value) {
			assert_int_equal(generic_count(r->generic, r->n_generic, kind),
					 json_array_size(value));
			json_array_foreach (value, k, name)
				assert_true(has_resource(r, kind, json_string_value(name)));
		}
		msg_free(&r->base);
	}
	json_decref(root);
}

/* Converts JSON such as {"apple": 2} or {"apple": ["red", "blue"]}. */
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

			assert_int_equal(generic_parse_and_add(r, text, NULL), 0);
		}
		if (json_is_integer(value)) {
			sw_autofree char *text =
				sw_asprintf("%s=%lld", kind, (long long)json_integer_value(value));

			assert_int_equal(generic_parse_and_add(r, text, NULL), 0);
		}
	}
	return r;
}

static void run_claim_case(const json_t *c)
{
	Pb__Resources *node = resources_from_json(json_object_get(c, "node")),
		      *request = resources_from_json(json_object_get(c, "ask"));
	Pb__Resources *got = new_resources(),
		      *want = resources_from_json(json_object_get(c, "got"));
	const char *op = json_string_value(json_object_get(c, "op"));

	if (sw_streq(op, "has")) {
		bool ok = generic_count(node->generic, node->n_generic, "apple") >=
			  request->generic[0]->amount;

		assert_int_equal(ok, json_is_true(json_object_get(c, "ok")));
	} else if (sw_streq(op, "claim")) {
		generic_claim(node, request, NULL, 0, &got->generic, &got->n_generic);
		assert_int_equal(got->n_generic, want->n_generic);
		for (size_t i = 0; i < got->n_generic; i++)
			assert_string_equal(got->generic[i]->value, want->generic[i]->value);
	}
	/*
	 * The "reclaim" cases are skipped: we do not store which resources are in use, but compute
	 * that from the tasks.
	 */
	msg_free(&node->base);
	msg_free(&request->base);
	msg_free(&got->base);
	msg_free(&want->base);
}

/* A client of the API may list a kind twice. */
static void a_named_resource_is_claimed_once(void **state)
{
	Pb__GenericResource first = PB__GENERIC_RESOURCE__INIT, second = PB__GENERIC_RESOURCE__INIT;
	Pb__GenericResource *list[] = {&first, &second};
	Pb__Resources *node = new_resources(), *got = new_resources(),
		      request = PB__RESOURCES__INIT;

	(void)state;
	assert_int_equal(parse_resources("gpu=a,gpu=b", node), 0);
	first.kind = second.kind = (char *)"gpu";
	first.amount = second.amount = 1;
	request.generic = list;
	request.n_generic = 2;
	generic_claim(node, &request, NULL, 0, &got->generic, &got->n_generic);
	assert_true(has_resource(got, "gpu", "a") && has_resource(got, "gpu", "b"));
	msg_free(&node->base);
	msg_free(&got->base);
}

static void tasks_claim_generic_resources(void **state)
{
	json_t *root = load_cases("generic-claim.json"), *c;
	size_t i;

	(void)state;
	if (root == NULL)
		skip();
	json_array_foreach (json_object_get(root, "cases"), i, c)
		run_claim_case(c);
	json_decref(root);
}

static void amounts_and_the_number_of_resources_are_limited(void **state)
{
	sw_automsg Pb__Resources *node = new_resources();
	struct sw_error err;

	(void)state;
	assert_int_equal(generic_parse_and_add(node, "fpga=2x", NULL), SW_EINVAL);
	assert_int_equal(generic_parse_and_add(node, "fpga=9223372036854775808", NULL), SW_EINVAL);
	assert_int_equal(generic_parse_and_add(node, "fpga=9223372036854775807", NULL), 0);
	for (int i = 1; i < 1000; i++) {
		sw_autofree char *text = sw_asprintf("gpu=id%d", i);

		assert_int_equal(generic_parse_and_add(node, text, NULL), 0);
	}
	assert_int_equal(generic_parse_and_add(node, "gpu=extra", &err), SW_EINVAL);
	assert_string_equal(err.msg, "more than 1000 generic resources");
}

static void named_resources_are_reused_when_free(void **state)
{
	Pb__Resources *node = new_resources(), *want = new_resources();
	Pb__Resources *a = new_resources(), *b = new_resources(), *c = new_resources();

	(void)state;
	assert_int_equal(parse_resources("gpu=one,gpu=two,gpu=three", node), 0);
	assert_int_equal(generic_parse_and_add(want, "gpu=2", NULL), 0);
	generic_claim(NULL, want, NULL, 0, &a->generic, &a->n_generic);
	generic_claim(node, NULL, NULL, 0, &a->generic, &a->n_generic);
	assert_int_equal(a->n_generic, 0);
	generic_claim(node, want, NULL, 0, &a->generic, &a->n_generic);
	assert_string_equal(a->generic[0]->value, "one");
	assert_string_equal(a->generic[1]->value, "two");
	generic_claim(node, want, a->generic, a->n_generic, &b->generic, &b->n_generic);
	assert_int_equal(b->n_generic, 1);
	assert_string_equal(b->generic[0]->value, "three");
	generic_claim(node, want, b->generic, b->n_generic, &c->generic, &c->n_generic);
	assert_string_equal(c->generic[1]->value, "two");
	assert_int_equal(generic_parse_and_add(node, "gpu=one", NULL), SW_EINVAL);
	assert_int_equal(generic_parse_and_add(node, "gpu=4", NULL), SW_EINVAL);
	assert_int_equal(generic_parse_and_add(node, "=4", NULL), SW_EINVAL);
	assert_int_equal(generic_parse_and_add(node, "gpu", NULL), SW_EINVAL);
	msg_free(&node->base);
	msg_free(&want->base);
	msg_free(&a->base);
	msg_free(&b->base);
	msg_free(&c->base);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(generic_node_resources_are_parsed),
		cmocka_unit_test(tasks_claim_generic_resources),
		cmocka_unit_test(amounts_and_the_number_of_resources_are_limited),
		cmocka_unit_test(named_resources_are_reused_when_free),
		cmocka_unit_test(a_named_resource_is_claimed_once),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
