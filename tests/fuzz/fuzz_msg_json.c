// links: proto
// seeds: samples choices
// mutations: 8000
/*
 * Fuzzes JSON requests to the Control API. Random bytes would rarely form valid field names, so the
 * input bytes select fields and values instead. Any accepted request must survive a round trip.
 */
#include "base/assert.h"
#include "base/mem.h"
#include "proto/control.pb-c.h"
#include "proto/msg.h"
#include "proto/msg_json.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

struct input {
	const uint8_t *next, *end;
};

/* Consumes a byte of input to pick a number below `n`. Returns 0 once the input is used up. */
static unsigned choose(struct input *in, size_t n)
{
	return in->next < in->end ? (unsigned)(*in->next++ % n) : 0;
}

static json_t *make_scalar(struct input *in)
{
	static const char *const values[] = {"null",
					     "true",
					     "0",
					     "-1",
					     "4294967296",
					     "0.5",
					     "\"\"",
					     "\"UDP\"",
					     "\"1node10000000\"",
					     "\"18446744073709551615\"",
					     "{\"x\":1}",
					     "[[]]"};
	char text[24] = "";

	if (choose(in, 2) == 0)
		return json_loads(values[choose(in, SW_COUNT(values))], JSON_DECODE_ANY, NULL);
	for (size_t i = 0, n = choose(in, sizeof text); i < n; i++)
		text[i] = (char)choose(in, 256);
	return msg_json_string(text);
}

static json_t *make_value(struct input *in, const ProtobufCMessageDescriptor *desc)
{
	json_t *object;

	if (desc == NULL || desc->n_fields == 0 || choose(in, 8) == 7)
		return make_scalar(in);
	object = json_object();
	while (choose(in, 4) != 0) {
		const ProtobufCFieldDescriptor *f = &desc->fields[choose(in, desc->n_fields)];
		const ProtobufCMessageDescriptor *nested_desc =
			f->type == PROTOBUF_C_TYPE_MESSAGE ? f->descriptor : NULL;
		json_t *value = choose(in, 2) == 0 ? make_value(in, nested_desc) : json_array();

		while (json_is_array(value) && choose(in, 2) != 0)
			json_array_append_new(value, make_value(in, nested_desc));
		json_object_set_new(object, f->name, value);
	}
	return object;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
	struct input in = {data, data + n};
	const ProtobufCMessageDescriptor *desc =
		pb__control__descriptor.methods[choose(&in, pb__control__descriptor.n_methods)]
			.input;
	sw_autojson json_t *request = make_value(&in, desc);
	struct sw_error err;
	sw_automsg ProtobufCMessage *m = msg_from_json(desc, request, &err);

	if (m != NULL) {
		sw_autojson json_t *encoded = msg_to_json(m);
		sw_automsg ProtobufCMessage *decoded = msg_from_json(desc, encoded, &err);

		SW_ASSERT(decoded != NULL && msg_equal(m, decoded));
	}
	return 0;
}
