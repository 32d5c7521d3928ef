// links: proto
/* Tests how protobuf messages are converted to and from JSON. */
#include "base/mem.h"
#include "base/str.h"
#include "proto/control.pb-c.h"
#include "proto/msg.h"
#include "proto/msg_json.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void *make_filled_message(const ProtobufCMessageDescriptor *d, int byte);

static void fill_value(const ProtobufCFieldDescriptor *f, void *value, int byte)
{
	const ProtobufCEnumDescriptor *enum_type = f->descriptor;

	if (f->type == PROTOBUF_C_TYPE_MESSAGE)
		*(void **)value = make_filled_message(f->descriptor, byte);
	else if (f->type == PROTOBUF_C_TYPE_STRING)
		*(char **)value = sw_strdup("\"ü\n");
	else if (f->type == PROTOBUF_C_TYPE_BYTES)
		*(ProtobufCBinaryData *)value = (ProtobufCBinaryData){2, sw_memdup("\0\xff", 2)};
	else if (f->type == PROTOBUF_C_TYPE_ENUM)
		*(int *)value = enum_type->values[enum_type->n_values - 1].value;
	else
		memset(value, byte, msg_field_type_size(f->type));
}

/*
 * Returns a message with all its fields set. In a oneof, only the first field is set. Every byte of
 * a numeric field is set to `byte`.
 */
static void *make_filled_message(const ProtobufCMessageDescriptor *d, int byte)
{
	char *m = msg_new(d);

	for (const ProtobufCFieldDescriptor *f = d->fields;
	     f != NULL && f < d->fields + d->n_fields; f++) {
		void *p = m + f->offset, *count_or_case = m + f->quantifier_offset;

		if (f->label == PROTOBUF_C_LABEL_REPEATED) {
			*(char **)p = sw_alloc(2 * msg_field_type_size(f->type));
			for (size_t *n = count_or_case; *n < 2; ++*n)
				fill_value(f, *(char **)p + *n * msg_field_type_size(f->type),
					   byte);
		} else if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0) {
			fill_value(f, p, byte);
		} else if (*(uint32_t *)count_or_case == 0) {
			*(uint32_t *)count_or_case = f->id;
			fill_value(f, p, byte);
		}
	}
	return m;
}

static void expect_round_trip(ProtobufCMessage *owned_msg)
{
	sw_automsg ProtobufCMessage *m = owned_msg;
	sw_automsg ProtobufCMessage *copy = msg_clone(m);
	sw_autojson json_t *j = msg_to_json(copy);
	struct sw_error err = {0};
	sw_automsg ProtobufCMessage *decoded = msg_from_json(m->descriptor, j, &err);

	if (decoded == NULL || !msg_equal(m, decoded))
		fail_msg("%s: %s", m->descriptor->name, err.msg);
}

static void every_message_of_the_api_survives_a_round_trip(void **state)
{
	(void)state;
	/* Each method has two message types: its request and its reply. */
	for (unsigned i = 0; i < 2 * pb__control__descriptor.n_methods; i++) {
		const ProtobufCMethodDescriptor *method = &pb__control__descriptor.methods[i / 2];
		const ProtobufCMessageDescriptor *d = i % 2 == 0 ? method->input : method->output;

		expect_round_trip(msg_new(d));
		for (int byte = 0; byte <= 0xfe; byte += 0x7f)
			expect_round_trip(make_filled_message(d, byte));
	}
}

/* Strings must be valid UTF-8, and JavaScript's integers are exact only below 2^53. */
static void javascript_can_read_every_value(void **state)
{
	Pb__Ulimit u = {PROTOBUF_C_MESSAGE_INIT(&pb__ulimit__descriptor), (char *)"a\xff", -1,
			INT64_MAX};
	sw_autojson json_t *j = msg_to_json(&u.base);
	sw_autofree char *text = json_dumps(j, JSON_COMPACT);

	(void)state;
	assert_string_equal(text, "{\"name\":\"a?\",\"soft\":-1,\"hard\":\"9223372036854775807\"}");
}

static void signed_numbers_too_large_for_javascript_become_strings(void **state)
{
	static const char *const cases[] = {
		"{\"name\":\"\",\"soft\":-9007199254740991,\"hard\":9007199254740991}",
		"{\"name\":\"\",\"soft\":\"-9007199254740992\",\"hard\":\"9007199254740992\"}",
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_autojson json_t *in = json_loads(cases[i], 0, NULL);
		sw_automsg ProtobufCMessage *m = msg_from_json(&pb__ulimit__descriptor, in, NULL);
		sw_autojson json_t *out = msg_to_json(m);

		assert_true(json_equal(in, out));
	}
}

static void an_unknown_enum_value_is_shown_as_a_number(void **state)
{
	Pb__Mount m = PB__MOUNT__INIT;
	sw_autojson json_t *json = NULL;

	(void)state;
	m.type = (Pb__MountType)99;
	json = msg_to_json(&m.base);
	assert_int_equal(json_integer_value(json_object_get(json, "type")), 99);
}

static void errors_name_the_field(void **state)
{
	static const char *const cases[][2] = {
		{"[]", "expected an object"},
		{"{\"data\":1}", "data: expected base64"},
		{"{\"start\":{\"env\":\"a\"}}", "start: env: expected an array"},
		{"{\"start\":{\"tty\":1}}", "start: tty: expected true or false"},
		{"{\"start\":{\"location\":{\"task_id\":\"x\"}}}",
		 "start: location: task_id: expected an ID"},
		{"{\"size\":{\"rows\":-1}}", "size: rows: expected an unsigned 32-bit integer"},
		{"{\"size\":{\"rows\":\"1\"}}", "size: rows: expected an unsigned 32-bit integer"},
		{"{\"x\":1}", "x: ExecRequest has no such field"},
		{"{\"data\":\"!\"}", "data: expected base64"},
		{"{\"start\":{},\"data\":\"\"}",
		 "data: another field in the same oneof is already set"},
		{"{\"start\":{\"env\":[\"a\",1]}}", "start: env: expected a string"},
		{"{\"start\":{\"location\":{\"task_id\":7}}}",
		 "start: location: task_id: expected an ID"},
		{"{\"size\":{\"rows\":4294967296}}",
		 "size: rows: expected an unsigned 32-bit integer"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_autojson json_t *j = json_loads(cases[i][0], 0, NULL);
		struct sw_error err;

		assert_null(msg_from_json(&pb__exec_request__descriptor, j, &err));
		assert_string_equal(err.msg, cases[i][1]);
	}
}

static void numbers_must_fit_their_fields(void **state)
{
	static const struct {
		const ProtobufCMessageDescriptor *type;
		const char *json, *error;
	} cases[] = {
		{&pb__update_config__descriptor, "{\"max_failure_ratio\":\"1\"}",
		 "max_failure_ratio: expected a number"},
		{&pb__resources__descriptor, "{\"memory\":\"1k\"}",
		 "memory: expected an unsigned integer"},
		{&pb__resources__descriptor, "{\"memory\":-1}",
		 "memory: expected an unsigned integer"},
		{&pb__ulimit__descriptor, "{\"soft\":1.5}", "soft: expected an integer"},
		{&pb__ulimit__descriptor, "{\"soft\":\"x\"}", "soft: expected an integer"},
		{&pb__container_spec__descriptor, "{\"oom_score_adj\":2147483648}",
		 "oom_score_adj: expected a 32-bit integer"},
		{&pb__container_spec__descriptor, "{\"oom_score_adj\":-2147483649}",
		 "oom_score_adj: expected a 32-bit integer"},
		{&pb__container_spec__descriptor, "{\"oom_score_adj\":2147483647}", ""},
		{&pb__container_spec__descriptor, "{\"oom_score_adj\":-2147483648}", ""},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_autojson json_t *json = json_loads(cases[i].json, 0, NULL);
		struct sw_error err = {0};
		sw_automsg ProtobufCMessage *m = msg_from_json(cases[i].type, json, &err);

		assert_string_equal(m != NULL ? "" : err.msg, cases[i].error);
	}
}

static void large_numbers_stay_exact_and_unknown_enum_names_are_refused(void **state)
{
	sw_autojson json_t *in = json_pack("{sI sI}", "memory", (1LL << 53) - 1, "pids", 1LL << 53);
	sw_automsg ProtobufCMessage *m = msg_from_json(&pb__resources__descriptor, in, NULL);
	sw_autojson json_t *out = msg_to_json(m), *mount = json_pack("{ss}", "type", "bind");

	(void)state;
	assert_true(json_equal(json_object_get(out, "memory"), json_object_get(in, "memory")));
	assert_true(json_is_string(json_object_get(out, "pids")));
	assert_null(msg_from_json(&pb__mount__descriptor, mount, NULL));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_message_of_the_api_survives_a_round_trip),
		cmocka_unit_test(javascript_can_read_every_value),
		cmocka_unit_test(signed_numbers_too_large_for_javascript_become_strings),
		cmocka_unit_test(an_unknown_enum_value_is_shown_as_a_number),
		cmocka_unit_test(errors_name_the_field),
		cmocka_unit_test(numbers_must_fit_their_fields),
		cmocka_unit_test(large_numbers_stay_exact_and_unknown_enum_names_are_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
