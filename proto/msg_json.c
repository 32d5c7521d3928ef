/*
 * Converts protobuf-c messages to and from JSON. The protobuf-c library stores a "quantifier"
 * beside some fields. For a repeated field, it is the number of elements. For a oneof, it
 * identifies the member that is set. All our fixed64 fields are object IDs.
 */
#include "proto/msg_json.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

#include <inttypes.h>

/* The largest integer that JavaScript represents exactly. */
#define MAX_SAFE_INTEGER ((INT64_C(1) << 53) - 1)

/* If the text is not valid UTF-8, its non-ASCII bytes are replaced with "?". */
json_t *msg_json_string(const char *text)
{
	json_t *json = json_string(text);
	sw_autofree char *ascii = json == NULL ? sw_strdup(text) : NULL;

	for (char *p = ascii; p != NULL && *p != 0; p++)
		if ((*p & 0x80) != 0)
			*p = '?';
	return json ?: json_string(ascii);
}

static json_t *value_to_json(const ProtobufCFieldDescriptor *f, const void *p)
{
	const ProtobufCBinaryData *bytes = p;
	const ProtobufCMessage *const *message = p;
	const uint64_t *as_unsigned = p;
	const int64_t *as_signed = p;
	const ProtobufCEnumValue *enum_value;
	sw_autofree char *base64 = NULL;

	switch (f->type) {
	case PROTOBUF_C_TYPE_STRING:
		return msg_json_string(*(char *const *)p);
	case PROTOBUF_C_TYPE_BYTES:
		base64 = sw_base64(bytes->data, bytes->len);
		return json_string(base64);
	case PROTOBUF_C_TYPE_MESSAGE:
		return *message != NULL ? msg_to_json(*message) : NULL;
	case PROTOBUF_C_TYPE_BOOL:
		return json_boolean(*(const protobuf_c_boolean *)p);
	case PROTOBUF_C_TYPE_DOUBLE:
		return json_real(*(const double *)p);
	case PROTOBUF_C_TYPE_ENUM:
		enum_value = protobuf_c_enum_descriptor_get_value(f->descriptor, *(const int *)p);
		return enum_value != NULL ? json_string(enum_value->name)
					  : json_integer(*(const int *)p);
	case PROTOBUF_C_TYPE_FIXED64:
		return *as_unsigned != 0 ? json_string(sw_id_format(*as_unsigned).text)
					 : json_string("");
	case PROTOBUF_C_TYPE_UINT64:
		return *as_unsigned <= MAX_SAFE_INTEGER ? json_integer(*as_signed)
							: json_sprintf("%" PRIu64, *as_unsigned);
	case PROTOBUF_C_TYPE_INT64:
	case PROTOBUF_C_TYPE_SINT64:
		return *as_signed >= -MAX_SAFE_INTEGER && *as_signed <= MAX_SAFE_INTEGER
			       ? json_integer(*as_signed)
			       : json_sprintf("%" PRId64, *as_signed);
	case PROTOBUF_C_TYPE_UINT32:
	case PROTOBUF_C_TYPE_FIXED32:
		return json_integer(*(const uint32_t *)p);
	default:
		return json_integer(*(const int32_t *)p);
	}
}

json_t *msg_to_json(const ProtobufCMessage *m)
{
	json_t *object = json_object();

	for (unsigned i = 0; i < m->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];
		const void *p = (const char *)m + f->offset,
			   *quantifier = (const char *)m + f->quantifier_offset;
		json_t *value = NULL;

		if (f->label == PROTOBUF_C_LABEL_REPEATED) {
			value = json_array();
			for (size_t k = 0; k < *(const size_t *)quantifier; k++)
				json_array_append_new(
					value,
					value_to_json(f, *(char *const *)p +
								 k * msg_field_type_size(f->type)));
		} else if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0 ||
			   *(const uint32_t *)quantifier == f->id) {
			value = value_to_json(f, p);
		}
		if (value != NULL)
			json_object_set_new(object, f->name, value);
	}
	return object;
}

static bool integer_from_json(const json_t *json, int64_t min, int64_t max, size_t size, void *p)
{
	int64_t n = json_integer_value(json);

	if (!json_is_integer(json) || n < min || n > max)
		return false;
	if (size == sizeof n)
		*(int64_t *)p = n;
	else
		*(uint32_t *)p = (uint32_t)n;
	return true;
}

/*
 * Parses a scalar into the field at `p`. Returns NULL on success, or else a description of the
 * expected value.
 */
static const char *scalar_from_json(const ProtobufCFieldDescriptor *f, const json_t *json, void *p)
{
	const char *text = json_string_value(json);
	ProtobufCBinaryData *bytes = p;
	const ProtobufCEnumValue *enum_value;

	switch (f->type) {
	case PROTOBUF_C_TYPE_STRING:
		*(char **)p = sw_strdup(text);
		return text != NULL ? NULL : "a string";
	case PROTOBUF_C_TYPE_BYTES:
		return text != NULL && (*text == 0 ||
					(bytes->data = sw_unbase64(text, &bytes->len)) != NULL)
			       ? NULL
			       : "base64";
	case PROTOBUF_C_TYPE_BOOL:
		*(protobuf_c_boolean *)p = json_is_true(json);
		return json_is_boolean(json) ? NULL : "true or false";
	case PROTOBUF_C_TYPE_DOUBLE:
		*(double *)p = json_number_value(json);
		return json_is_number(json) ? NULL : "a number";
	case PROTOBUF_C_TYPE_ENUM:
		enum_value =
			protobuf_c_enum_descriptor_get_value_by_name(f->descriptor, text ?: "");
		*(int *)p = enum_value != NULL ? enum_value->value : 0;
		return enum_value != NULL ? NULL : "the name of an enum value";
	case PROTOBUF_C_TYPE_FIXED64:
		return text != NULL && (*text == 0 || sw_id_parse(text, p)) ? NULL : "an ID";
	case PROTOBUF_C_TYPE_UINT64:
		return (text != NULL ? sw_parse_u64(text, UINT64_MAX, p)
				     : integer_from_json(json, 0, INT64_MAX, 8, p))
			       ? NULL
			       : "an unsigned integer";
	case PROTOBUF_C_TYPE_INT64:
	case PROTOBUF_C_TYPE_SINT64:
		return (text != NULL ? sw_parse_i64(text, INT64_MIN, INT64_MAX, p)
				     : integer_from_json(json, INT64_MIN, INT64_MAX, 8, p))
			       ? NULL
			       : "an integer";
	case PROTOBUF_C_TYPE_UINT32:
	case PROTOBUF_C_TYPE_FIXED32:
		return integer_from_json(json, 0, UINT32_MAX, 4, p) ? NULL
								    : "an unsigned 32-bit integer";
	default:
		return integer_from_json(json, INT32_MIN, INT32_MAX, 4, p) ? NULL
									   : "a 32-bit integer";
	}
}

static int value_from_json(const ProtobufCFieldDescriptor *f, const json_t *json, void *p,
			   struct sw_error *err)
{
	const char *expected;

	if (f->type == PROTOBUF_C_TYPE_MESSAGE)
		return (*(void **)p = msg_from_json(f->descriptor, json, err)) != NULL ? 0
										       : SW_EINVAL;
	expected = scalar_from_json(f, json, p);
	return expected == NULL ? 0 : sw_fail(err, SW_EINVAL, "expected %s", expected);
}

static int field_from_json(ProtobufCMessage *m, const ProtobufCFieldDescriptor *f,
			   const json_t *json, struct sw_error *err)
{
	void *p = (char *)m + f->offset, *quantifier = (char *)m + f->quantifier_offset;
	size_t element_size = msg_field_type_size(f->type);

	if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
		if (*(uint32_t *)quantifier != 0)
			return sw_fail(err, SW_EINVAL,
				       "another field in the same oneof is already set");
		*(uint32_t *)quantifier = f->id;
	}
	if (f->label != PROTOBUF_C_LABEL_REPEATED)
		return value_from_json(f, json, p, err);
	if (!json_is_array(json))
		return sw_fail(err, SW_EINVAL, "expected an array");
	*(void **)p =
		json_array_size(json) > 0 ? sw_alloc(json_array_size(json) * element_size) : NULL;
	for (size_t *n = quantifier; *n < json_array_size(json); ++*n)
		if (value_from_json(f, json_array_get(json, *n), *(char **)p + *n * element_size,
				    err) != 0)
			return SW_EINVAL;
	return 0;
}

void *msg_from_json(const ProtobufCMessageDescriptor *d, const json_t *object, struct sw_error *err)
{
	sw_automsg ProtobufCMessage *m = msg_new(d);

	if (!json_is_object(object)) {
		sw_fail(err, SW_EINVAL, "expected an object");
		return NULL;
	}
	for (void *it = json_object_iter((json_t *)object); it != NULL;
	     it = json_object_iter_next((json_t *)object, it)) {
		const char *name = json_object_iter_key(it);
		const ProtobufCFieldDescriptor *f =
			protobuf_c_message_descriptor_get_field_by_name(d, name);
		int rc = f != NULL ? field_from_json(m, f, json_object_iter_value(it), err)
				   : sw_fail(err, SW_EINVAL, "%s has no such field", d->short_name);

		if (rc != 0) {
			sw_wrap(err, "%s", name);
			return NULL;
		}
	}
	return take_ptr(&m);
}
