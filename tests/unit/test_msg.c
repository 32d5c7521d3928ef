// links: proto
// with: lib/msg_text.c
/* Tests how messages are decoded, copied and merged. */
#include "base/mem.h"
#include "proto/local.pb-c.h"
#include "proto/msg.h"
#include "proto/msg_merge.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { FEW_ENTRIES = 100, MANY_ENTRIES = 500 * 1000 };

/*
 * In a BuildEntries message, an empty entry takes two bytes on the wire but about 100 bytes in
 * memory.
 */
static void a_small_message_cannot_decode_into_a_huge_one(void **state)
{
	static uint8_t encoded[2 * MANY_ENTRIES];
	Pb__BuildEntries *m;

	(void)state;
	for (size_t i = 0; i < MANY_ENTRIES; i++)
		encoded[2 * i] = 2 << 3 | 2; /* field 2, length-delimited; the length is 0 */
	m = msg_unpack(&pb__build_entries__descriptor, encoded, 2 * FEW_ENTRIES);
	assert_non_null(m);
	assert_int_equal(m->n_entries, FEW_ENTRIES);
	msg_free(&m->base);
	assert_null(msg_unpack(&pb__build_entries__descriptor, encoded, sizeof encoded));
}

static void unknown_fields_survive_merges_and_full_copies(void **state)
{
	Pb__ContainerSpec empty = PB__CONTAINER_SPEC__INIT;
	sw_automsg Pb__ContainerSpec *c = msg_new(&pb__container_spec__descriptor);

	(void)state;
	/* This mount has only the unknown fields 2046 and 2047. */
	msg_add(&c->mounts, &c->n_mounts,
		msg_unpack(&pb__mount__descriptor, "\xf0\x7f\1\xf8\x7f\2", 6));
	sw_automsg Pb__ContainerSpec *known_fields_copy = msg_clone(&c->base),
				     *full_copy = msg_clone_with_unknown_fields(&c->base);
	sw_automsg ProtobufCMessage *merged = msg_merge(&c->base, &empty.base, &empty.base);

	assert_int_equal(known_fields_copy->mounts[0]->base.n_unknown_fields, 0);
	assert_true(msg_equal(&full_copy->base, &c->base) && msg_equal(merged, &c->base));
	assert_false(msg_equal(&known_fields_copy->base, &c->base) || msg_equal(NULL, &c->base));
	assert_true(msg_equal(NULL, NULL));
}

static void a_copy_owns_every_string_in_a_list(void **state)
{
	char *env[] = {(char *)protobuf_c_empty_string, NULL};
	Pb__ContainerSpec c = PB__CONTAINER_SPEC__INIT;
	sw_automsg Pb__ContainerSpec *copy = NULL;

	(void)state;
	c.env = env;
	c.n_env = SW_COUNT(env);
	copy = msg_clone(&c.base);
	assert_ptr_equal(copy->image, protobuf_c_empty_string);
	for (size_t i = 0; i < SW_COUNT(env); i++) {
		assert_ptr_not_equal(copy->env[i], env[i]);
		assert_string_equal(copy->env[i], "");
	}
}

static void messages_of_different_types_are_not_equal(void **state)
{
	Pb__Mount mount = PB__MOUNT__INIT;
	Pb__Ulimit ulimit = PB__ULIMIT__INIT;

	(void)state;
	assert_false(msg_equal(&mount.base, &ulimit.base));
	assert_false(msg_equal(&mount.base, NULL));
}

static void the_heap_size_includes_strings_bytes_and_lists(void **state)
{
	sw_automsg Pb__Cluster *c =
		msg_text_read(&pb__cluster__descriptor, "webhooks { } webhooks { }");
	size_t size_before = msg_heap_size(&c->base);

	(void)state;
	c->ca_cert = (ProtobufCBinaryData){1000, sw_alloc(1000)};
	c->webhooks[1]->url = sw_asprintf("%01000d", 0);
	assert_in_range(msg_heap_size(&c->base) - size_before, 2000, 2100);
}

static void empty_values_use_no_heap_memory_but_list_items_do(void **state)
{
	sw_automsg Pb__Cluster *empty = msg_new(&pb__cluster__descriptor);
	sw_automsg Pb__Cluster *copy = msg_clone(&empty->base);
	sw_automsg Pb__ContainerSpec *c = msg_new(&pb__container_spec__descriptor);
	const size_t overhead = 16; /* bytes per allocation */

	(void)state;
	assert_int_equal(msg_heap_size(&copy->base), sizeof *copy + overhead);
	assert_null(copy->ca_cert.data);
	assert_null(copy->webhooks);
	msg_set_str(&c->image, "");
	assert_int_equal(msg_heap_size(&c->base), sizeof *c + overhead);
	msg_add_str(&c->env, &c->n_env, "A=1");
	assert_int_equal(msg_heap_size(&c->base),
			 sizeof *c + sizeof(char *) + sizeof "A=1" + 3 * overhead);
}

static void the_later_of_two_duplicate_keys_wins(void **state)
{
	sw_automsg Pb__Mount *m = msg_text_read(
		&pb__mount__descriptor, "labels { key: \"a\" } labels { key: \"a\" value: \"1\" }");

	(void)state;
	assert_string_equal(msg_kv_get(m->labels, m->n_labels, "a"), "1");
	msg_kv_set(&m->labels, &m->n_labels, "a", "2");
	assert_string_equal(msg_kv_get(m->labels, 2, "a"), "2");
}

static void a_merge_keeps_fields_that_the_client_cannot_see(void **state)
{
	/*
	 * A client reads a message, edits it and sends it back, but sees only the fields that it
	 * knows about. The columns are: the stored message, what the client saw, what the client
	 * sent back, and the expected result of the merge.
	 */
	static const char *const cases[][4] = {
		{"replicas: 1 max_concurrent: 2", "replicas: 1", "", "max_concurrent: 2"},
		{"", "", "schedule { keep_failed: 0 }", "schedule { keep_failed: 0 }"},
		{"", "", "schedule { }", "schedule { }"},
		{"schedule { keep_failed: 1 }", "schedule { keep_failed: 1 }", "", ""},
		{"schedule { keep_failed: 1 suspend: true }", "schedule { keep_failed: 1 }", "",
		 "schedule { suspend: true }"},
		{"ports { target: 1 } ports { target: 2 }",
		 "ports { target: 1 } ports { target: 2 }",
		 "ports { target: 2 } ports { target: 1 }",
		 "ports { target: 1 } ports { target: 2 }"},
		{"ports { target: 1 } ports { target: 2 interface: \"a\" }",
		 "ports { target: 1 } ports { target: 2 }",
		 "ports { target: 3 } ports { target: 2 published: 9 }",
		 "ports { target: 3 } ports { target: 2 published: 9 interface: \"a\" }"},
		{"ports { published: 1 interface: \"a\" } ports { published: 2 }",
		 "ports { published: 1 } ports { published: 2 }", "ports { published: 1 }",
		 "ports { published: 1 interface: \"a\" }"},
		{"ports { interface: \"a\" } ports { target: 2 }", "ports { target: 2 }",
		 "ports { target: 2 published: 9 }", "ports { target: 2 published: 9 }"},
		{"task { container { ulimits { name: \"a\" hard: 2 } } }",
		 "task { container { ulimits { name: \"a\" } } }",
		 "task { container { ulimits { name: \"a\" soft: 1 } } }",
		 "task { container { ulimits { name: \"a\" soft: 1 hard: 2 } } }"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_automsg ProtobufCMessage *merged = NULL;
		ProtobufCMessage *messages[4];

		for (int k = 0; k < 4; k++)
			messages[k] = msg_text_read(&pb__service_spec__descriptor, cases[i][k]);
		merged = msg_merge(messages[0], messages[1], messages[2]);
		if (!msg_equal(merged, messages[3]))
			fail_msg("case %zu: expected %s", i, cases[i][3]);
		for (int k = 0; k < 4; k++)
			msg_free(messages[k]);
	}
}

static void the_text_parser_handles_escaped_backslashes(void **state)
{
	sw_automsg Pb__ImageRef *m =
		msg_text_read(&pb__image_ref__descriptor, "ref: \"a\\\\nb\\nc\\\\\\nd\\\"\"");

	(void)state;
	assert_string_equal(m->ref, "a\\nb\nc\\\nd\"");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_small_message_cannot_decode_into_a_huge_one),
		cmocka_unit_test(unknown_fields_survive_merges_and_full_copies),
		cmocka_unit_test(a_copy_owns_every_string_in_a_list),
		cmocka_unit_test(messages_of_different_types_are_not_equal),
		cmocka_unit_test(the_heap_size_includes_strings_bytes_and_lists),
		cmocka_unit_test(empty_values_use_no_heap_memory_but_list_items_do),
		cmocka_unit_test(the_later_of_two_duplicate_keys_wins),
		cmocka_unit_test(a_merge_keeps_fields_that_the_client_cannot_see),
		cmocka_unit_test(the_text_parser_handles_escaped_backslashes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
