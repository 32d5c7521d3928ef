/* Converts protobuf messages to JSON for swarmctl's `inspect` commands. */
#include "cli/output/describe.h"

#include "base/buf.h"
#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "proto/task_state.h"
#include "proto/types.pb-c.h"

#include <ctype.h>

enum { MAX_DEPTH = 12 };

/*
 * Converts a field name to Docker's style: service_id → ServiceID, created_ms → CreatedAt.
 */
static char *json_field_name(const char *field)
{
	struct sw_buf b = {.max = 128};
	bool at_word_start = true;

	for (const char *p = field; *p != 0; p++) {
		if (sw_streq(p, "_ms") &&
		    (sw_ends_with(field, "created_ms") || sw_ends_with(field, "updated_ms") ||
		     sw_ends_with(field, "expires_ms") || sw_ends_with(field, "state_ms") ||
		     sw_ends_with(field, "format_upgrade_ms") || sw_streq(field, "backup_ms") ||
		     sw_streq(field, "checked_ms"))) {
			sw_buf_add_str(&b, "At");
			break;
		}
		if (at_word_start && sw_streq(p, "id")) {
			sw_buf_add_str(&b, "ID");
			break;
		}
		if (*p == '_') {
			at_word_start = true;
			continue;
		}
		sw_buf_add_char(&b, at_word_start ? (char)toupper((unsigned char)*p) : *p);
		at_word_start = false;
	}
	return sw_buf_take(&b);
}

static json_t *describe_message(const ProtobufCMessage *m, int depth, bool include_unset);

static json_t *describe_enum(const ProtobufCEnumDescriptor *d, int value)
{
	static const char *const prefixes[] = {
		"TASK_",   "NODE_REASON_", "NODE_",      "REASON_", "SUCCESSOR_",  "BLOCK_",
		"HEALTH_", "PLACEMENT_",   "REBALANCE_", "HTTP_",   "CERTIFICATE_"};
	const ProtobufCEnumValue *e = protobuf_c_enum_descriptor_get_value(d, value);
	struct sw_buf b = {.max = 64};
	const char *s = e != NULL ? e->name : "UNKNOWN";
	json_t *json;

	/* Remove the enum's prefix, so that TASK_RUNNING becomes "running". */
	for (size_t i = 0; i < SW_COUNT(prefixes); i++) {
		const char *rest = sw_skip_prefix(s, prefixes[i]);

		if (rest != NULL) {
			s = rest;
			break;
		}
	}
	if (d == &pb__rebalance__descriptor && value == PB__REBALANCE__REBALANCE_ON_JOIN)
		s = "on-join"; /* as in stack files and options */
	for (; *s != 0; s++)
		sw_buf_add_char(&b, (char)tolower((unsigned char)*s));
	json = json_string(sw_buf_str(&b));
	sw_buf_fini(&b);
	return json;
}

static json_t *describe_time(int64_t ms)
{
	char text[32];

	return json_string(sw_time_rfc3339(ms, text));
}

/*
 * Converts the value at `p`, or returns NULL if it is unset. By convention in our .proto files, a
 * fixed64 is an ID, a fixed32 is an IPv4 address, and an int64 whose name ends in "_ms" is a point
 * in time. A uint32 whose name ends in "format_version" is shown as MAJOR.MINOR, such as 0.2.
 */
static json_t *describe_value(const ProtobufCFieldDescriptor *f, const void *p, int depth,
			      bool include_unset)
{
	const ProtobufCBinaryData *bytes = p;
	uint64_t number;

	switch (f->type) {
	case PROTOBUF_C_TYPE_STRING:
		return (*(char *const *)p)[0] != 0 ? json_string(*(char *const *)p) : NULL;
	case PROTOBUF_C_TYPE_BYTES: {
		if (bytes->len == 0)
			return NULL;
		sw_autofree char *text = sw_base64(bytes->data, bytes->len);
		return json_string(text);
	}
	case PROTOBUF_C_TYPE_MESSAGE:
		return *(ProtobufCMessage *const *)p != NULL
			       ? describe_message(*(ProtobufCMessage *const *)p, depth + 1,
						  include_unset)
			       : NULL;
	case PROTOBUF_C_TYPE_FIXED64:
		number = *(const uint64_t *)p;
		return number != 0 ? json_string(sw_id_format(number).text) : NULL;
	case PROTOBUF_C_TYPE_INT64:
		number = (uint64_t) * (const int64_t *)p;
		if (number != 0 && sw_ends_with(f->name, "_ms"))
			return describe_time((int64_t)number);
		return number != 0 ? json_integer((json_int_t)number) : NULL;
	case PROTOBUF_C_TYPE_UINT64:
	case PROTOBUF_C_TYPE_SINT64:
		number = *(const uint64_t *)p;
		return number != 0 ? json_integer((json_int_t)number) : NULL;
	case PROTOBUF_C_TYPE_DOUBLE:
		return *(const double *)p != 0 ? json_real(*(const double *)p) : NULL;
	case PROTOBUF_C_TYPE_BOOL:
		return *(const protobuf_c_boolean *)p ? json_true() : NULL;
	case PROTOBUF_C_TYPE_ENUM:
		return describe_enum(f->descriptor, *(const int *)p);
	case PROTOBUF_C_TYPE_FIXED32: {
		uint32_t ipv4 = *(const uint32_t *)p;
		sw_autofree char *text = sw_asprintf("%u.%u.%u.%u", ipv4 >> 24, ipv4 >> 16 & 255,
						     ipv4 >> 8 & 255, ipv4 & 255);
		return ipv4 != 0 ? json_string(text) : NULL;
	}
	case PROTOBUF_C_TYPE_UINT32:
		number = *(const uint32_t *)p;
		if (sw_ends_with(f->name, "format_version") && number != 0)
			return json_string(format_version_text((uint32_t)number).text);
		return number != 0 ? json_integer((json_int_t)number) : NULL;
	default:
		return *(const int32_t *)p != 0 ? json_integer(*(const int32_t *)p) : NULL;
	}
}

/* The value to show for an unset field. */
static json_t *describe_unset(const ProtobufCFieldDescriptor *f)
{
	switch (f->type) {
	case PROTOBUF_C_TYPE_MESSAGE:
		return json_null();
	case PROTOBUF_C_TYPE_BOOL:
		return json_false();
	case PROTOBUF_C_TYPE_STRING:
	case PROTOBUF_C_TYPE_BYTES:
	case PROTOBUF_C_TYPE_FIXED64:
	case PROTOBUF_C_TYPE_FIXED32:
		return json_string("");
	default:
		return json_integer(0);
	}
}

/* Lists of KeyValue, such as labels, become objects; other lists become arrays. */
static json_t *describe_list(const ProtobufCFieldDescriptor *f, const char *p, size_t n, int depth,
			     bool include_unset)
{
	bool is_map =
		f->type == PROTOBUF_C_TYPE_MESSAGE && f->descriptor == &pb__key_value__descriptor;
	json_t *json = is_map ? json_object() : json_array();

	for (size_t i = 0; i < n; i++, p += msg_field_type_size(f->type)) {
		if (is_map) {
			const Pb__KeyValue *kv = *(Pb__KeyValue *const *)p;

			json_object_set_new(json, kv->key, json_string(kv->value));
			continue;
		}
		json_t *value = describe_value(f, p, depth, include_unset);
		json_array_append_new(json, value != NULL ? value : json_string(""));
	}
	return json;
}

static void add_field(json_t *object, const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f,
		      int depth, bool include_unset)
{
	const char *p = (const char *)m + f->offset;
	sw_autofree char *name = json_field_name(f->name);
	json_t *value = NULL;

	if (f->label == PROTOBUF_C_LABEL_REPEATED) {
		size_t n = *(const size_t *)((const char *)m + f->quantifier_offset);

		if (n > 0 || include_unset)
			value = describe_list(f, *(char *const *)p, n, depth, include_unset);
	} else if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0) {
		value = describe_value(f, p, depth, include_unset);
	} else if (*(const uint32_t *)((const char *)m + f->quantifier_offset) == f->id) {
		/* The selected member of a oneof is shown even if it is zero. */
		value = describe_value(f, p, depth, include_unset);
		value = value != NULL ? value : describe_unset(f);
	}
	/* Docker writes an object's version as {"Index": N}. */
	if (sw_streq(f->name, "version") && depth == 0 && value != NULL)
		value = json_pack("{so}", "Index", value);
	if (value == NULL && include_unset)
		value = describe_unset(f);
	if (value != NULL)
		json_object_set_new(object, name, value);
}

static json_t *describe_message(const ProtobufCMessage *m, int depth, bool include_unset)
{
	const ProtobufCMessageDescriptor *d = m->descriptor;
	json_t *object = json_object();

	if (depth > MAX_DEPTH)
		return object;
	for (unsigned i = 0; i < d->n_fields; i++)
		add_field(object, m, &d->fields[i], depth, include_unset);
	return object;
}

json_t *describe_object(const ProtobufCMessage *m, bool include_unset)
{
	return describe_message(m, 0, include_unset);
}

void describe_add_field_if_missing(json_t *object, const ProtobufCMessage *m,
				   const ProtobufCFieldDescriptor *f, bool include_unset)
{
	json_t *added = json_object();

	/* Depth 1 avoids the special format of a top-level "version" field. */
	add_field(added, m, f, 1, include_unset);
	json_object_update_missing_new(object, added);
}
