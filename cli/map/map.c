/*
 * Converts between protobuf messages and Docker's JSON. A `struct map` is a table in which each row
 * pairs a JSON path with a field of the message. "Write" means converting to JSON, and "read" means
 * converting from JSON.
 */
#include "cli/map/map.h"

#include "base/assert.h"
#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/output/describe.h"
#include "cli/output/output.h"
#include "proto/enum_names.h"
#include "proto/msg.h"
#include "proto/msg_merge.h"

#include <strings.h>

enum { NS_PER_MS = 1000000, LIST_ENTRIES_MAX = 10000 };

#define FIELD_AT(type, m, offset) (*(type *)((char *)(m) + (offset)))

/* ---- values by path ---- */

/*
 * Returns the member with exactly this name or, failing that, one whose name differs only in case.
 */
static json_t *get_member(const json_t *j, const char *name, size_t name_len)
{
	json_t *value = json_object_getn(j, name, name_len);
	const char *key;

	if (value != NULL)
		return value;
	json_object_foreach ((json_t *)j, key, value) {
		if (strncasecmp(key, name, name_len) == 0 && key[name_len] == 0)
			return value;
	}
	return NULL;
}

json_t *json_at_path(const json_t *j, const char *path)
{
	size_t name_len = strcspn(path, ".");
	json_t *value = get_member(j, path, name_len);

	if (path[name_len] != 0)
		return json_at_path(value, path + name_len + 1);
	return json_is_null(value) ? NULL : value;
}

const char *json_text_at_path(const json_t *j, const char *path)
{
	return json_string_value(json_at_path(j, path)) ?: "";
}

static bool is_set(const json_t *value)
{
	return json_is_true(value) || json_number_value(value) != 0 ||
	       json_string_length(value) > 0 || json_array_size(value) > 0 ||
	       json_object_size(value) > 0;
}

bool is_set_at_path(const json_t *j, const char *path)
{
	return is_set(json_at_path(j, path));
}

static int wrong_type_error(const json_t *found, json_type expected, struct sw_error *err)
{
	static const char *const names[] = {
		[JSON_OBJECT] = "an object",   [JSON_ARRAY] = "a list",  [JSON_STRING] = "a string",
		[JSON_INTEGER] = "an integer", [JSON_REAL] = "a number", [JSON_TRUE] = "a boolean",
		[JSON_FALSE] = "a boolean",    [JSON_NULL] = "null"};

	return sw_fail(err, SW_EINVAL, "expected %s, found %s", names[expected],
		       names[found != NULL ? json_typeof(found) : JSON_NULL]);
}

/* Checks that each parent in `path` is either an object or absent. */
static int check_parents(const json_t *j, const char *path, struct sw_error *err)
{
	size_t name_len = strcspn(path, ".");

	if (j == NULL || json_is_null(j))
		return 0;
	if (!json_is_object(j))
		return wrong_type_error(j, JSON_OBJECT, err);
	return path[name_len] != 0
		       ? check_parents(get_member(j, path, name_len), path + name_len + 1, err)
		       : 0;
}

int check_type_at_path(const json_t *j, const char *path, json_type type, struct sw_error *err)
{
	const json_t *value = json_at_path(j, path);
	int rc = value != NULL && json_typeof(value) != type ? wrong_type_error(value, type, err)
							     : check_parents(j, path, err);

	return rc != 0 ? sw_wrap(err, "%s", path) : 0;
}

void set_json_at_path(json_t *j, const char *path, json_t *owned_value)
{
	size_t name_len = strcspn(path, ".");

	if (path[name_len] == 0) {
		json_object_set_new_nocheck(j, path, owned_value);
		return;
	}
	if (!json_is_object(json_object_getn(j, path, name_len)))
		json_object_setn_new_nocheck(j, path, name_len, json_object());
	set_json_at_path(json_object_getn(j, path, name_len), path + name_len + 1, owned_value);
}

void set_json_text_at_path(json_t *j, const char *path, const char *text)
{
	set_json_at_path(j, path, sanitized_json_string(text));
}

void write_null_or_omit(json_t *j, const char *path, const struct docker_json_context *json_context)
{
	if (json_context->include_unset)
		set_json_at_path(j, path, json_null());
}

json_t *sanitized_json_string(const char *text)
{
	json_t *j = json_string(text);
	sw_autofree char *ascii = NULL;

	if (j != NULL)
		return j;
	ascii = sw_strdup(text);
	for (char *p = ascii; *p != 0; p++)
		if ((unsigned char)*p > 127)
			*p = '?';
	return json_string(ascii);
}

json_t *time_to_json(int64_t ms)
{
	char text[32];

	return json_string(ms != 0 ? sw_time_rfc3339(ms, text) : "0001-01-01T00:00:00Z");
}

json_t *address_to_json(uint32_t address, unsigned prefix_len)
{
	return json_sprintf("%u.%u.%u.%u%s%.0u", address >> 24, address >> 16 & 255,
			    address >> 8 & 255, address & 255, prefix_len != 0 ? "/" : "",
			    prefix_len);
}

static const ProtobufCFieldDescriptor *row_field(const ProtobufCMessage *m,
						 const struct map_row *row)
{
	const ProtobufCFieldDescriptor *f =
		protobuf_c_message_descriptor_get_field_by_name(m->descriptor, row->field);

	SW_ASSERT(f != NULL);
	return f;
}

static bool is_key_value_list(const ProtobufCFieldDescriptor *f)
{
	return f->descriptor == &pb__key_value__descriptor;
}

/* Our .proto files declare an optional field as a oneof with a single member. */
static bool is_optional(const ProtobufCFieldDescriptor *f)
{
	return (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
}

/* ---- writing: from a message to JSON ---- */

/* Returns n * factor, capped at INT64_MAX. */
static json_t *scaled_integer_json(uint64_t n, uint64_t factor)
{
	return json_integer(n <= INT64_MAX / factor ? (json_int_t)(n * factor) : INT64_MAX);
}

static json_t *write_bytes(const ProtobufCBinaryData *b)
{
	sw_autofree char *text = b->len > 0 ? sw_base64(b->data, b->len) : NULL;

	return json_string(text ?: "");
}

/*
 * Our messages use fixed64 for IDs. Fields named *_ms hold either a duration (uint64) or a point in
 * time (int64).
 */
static json_t *write_value(const struct map_row *row, const ProtobufCFieldDescriptor *f,
			   const void *p, const struct docker_json_context *json_context)
{
	switch (f->type) {
	case PROTOBUF_C_TYPE_MESSAGE:
		return FIELD_AT(void *, p, 0) != NULL
			       ? map_to_json(row->map, FIELD_AT(void *, p, 0), json_context)
			       : json_null();
	case PROTOBUF_C_TYPE_STRING:
		return sanitized_json_string(FIELD_AT(char *, p, 0));
	case PROTOBUF_C_TYPE_BYTES:
		return write_bytes(p);
	case PROTOBUF_C_TYPE_ENUM:
		return json_string(docker_enum_name(row->enum_names, FIELD_AT(unsigned, p, 0)));
	case PROTOBUF_C_TYPE_BOOL:
		return json_boolean(FIELD_AT(protobuf_c_boolean, p, 0));
	case PROTOBUF_C_TYPE_DOUBLE:
		return json_real(FIELD_AT(double, p, 0));
	case PROTOBUF_C_TYPE_FIXED64:
		return json_string(FIELD_AT(uint64_t, p, 0) != 0
					   ? sw_id_format(FIELD_AT(uint64_t, p, 0)).text
					   : "");
	case PROTOBUF_C_TYPE_UINT64:
		return scaled_integer_json(FIELD_AT(uint64_t, p, 0),
					   sw_ends_with(f->name, "_ms") ? NS_PER_MS : 1);
	case PROTOBUF_C_TYPE_INT64:
		if (!sw_ends_with(f->name, "_ms"))
			return json_integer(FIELD_AT(int64_t, p, 0));
		return FIELD_AT(int64_t, p, 0) != 0 || (row->flags & MAP_ALWAYS_WRITE) != 0
			       ? time_to_json(FIELD_AT(int64_t, p, 0))
			       : json_null();
	case PROTOBUF_C_TYPE_UINT32:
		return json_integer(FIELD_AT(uint32_t, p, 0));
	default:
		return json_integer(FIELD_AT(int32_t, p, 0));
	}
}

static json_t *write_list(const struct map_row *row, const ProtobufCFieldDescriptor *f,
			  const void *list, size_t n,
			  const struct docker_json_context *json_context)
{
	json_t *j = is_key_value_list(f) ? cli_labels_to_json(list, n) : json_array();

	for (size_t i = 0; !is_key_value_list(f) && i < n; i++)
		json_array_append_new(
			j,
			write_value(row, f, (const char *)list + i * msg_field_type_size(f->type),
				    json_context));
	return j;
}

static void write_row(json_t *j, const struct map_row *row, const ProtobufCMessage *m,
		      const struct docker_json_context *json_context)
{
	const ProtobufCFieldDescriptor *f = row_field(m, row);
	bool write_if_empty = json_context->include_unset || (row->flags & MAP_ALWAYS_WRITE) != 0;
	json_t *value;

	if (f->label == PROTOBUF_C_LABEL_REPEATED) {
		size_t n = FIELD_AT(size_t, m, f->quantifier_offset);

		if (n > 0 || write_if_empty)
			set_json_at_path(j, row->json_path,
					 write_list(row, f, FIELD_AT(void *, m, f->offset), n,
						    json_context));
	} else if (is_optional(f) && FIELD_AT(uint32_t, m, f->quantifier_offset) != f->id) {
		write_null_or_omit(j, row->json_path, json_context);
	} else {
		value = write_value(row, f, (const char *)m + f->offset, json_context);
		if (write_if_empty || is_optional(f) || is_set(value) || json_is_object(value))
			set_json_at_path(j, row->json_path, value);
		else
			json_decref(value);
	}
}

static bool has_row(const struct map *map, const char *field)
{
	for (const struct map_row *row = map->rows; row->json_path != NULL || row->field != NULL;
	     row++)
		if (row->field != NULL && sw_streq(row->field, field))
			return true;
	return false;
}

json_t *map_to_json(const struct map *map, const void *message,
		    const struct docker_json_context *json_context)
{
	const ProtobufCMessage *m = message;
	json_t *j = json_object();

	for (const struct map_row *row = map->rows; row->json_path != NULL || row->field != NULL;
	     row++)
		if (row->json_path != NULL && row->field != NULL)
			write_row(j, row, m, json_context);
	if (map->write != NULL)
		map->write(j, m, json_context);
	/* Extensions are our own fields, which Docker lacks. They have no row in the map. */
	for (unsigned i = 0; json_context->include_extensions && i < m->descriptor->n_fields; i++)
		if (!has_row(map, m->descriptor->fields[i].name))
			describe_add_field_if_missing(j, m, &m->descriptor->fields[i],
						      json_context->include_unset);
	return j;
}

/* ---- reading: from JSON to a message ---- */

/* Sets *ret to the index of `text` in `enum_names`. An empty string selects the first name. */
static int read_enum(const char *const *enum_names, const char *text, int *ret,
		     struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf choices = SW_BUF_INIT(200);

	for (int i = 0; enum_names[i] != NULL; i++) {
		if (*text == 0 || strcasecmp(enum_names[i], text) == 0) {
			*ret = i;
			return 0;
		}
		sw_buf_addf(&choices, "%s%s",
			    i == 0                      ? ""
			    : enum_names[i + 1] != NULL ? ", "
							: " or ",
			    enum_names[i]);
	}
	return sw_fail(err, SW_EINVAL, "expected %s, found \"%.60s\"", sw_buf_str(&choices), text);
}

static int read_text(const struct map_row *row, const ProtobufCFieldDescriptor *f, const char *text,
		     void *p, struct sw_error *err)
{
	ProtobufCBinaryData *bytes = p;

	if (f->type == PROTOBUF_C_TYPE_ENUM)
		return read_enum(row->enum_names, text, p, err);
	if (f->type == PROTOBUF_C_TYPE_BYTES) {
		if (*text != 0 && (bytes->data = sw_unbase64(text, &bytes->len)) == NULL)
			return sw_fail(err, SW_EINVAL, "expected base64");
	} else if (f->label == PROTOBUF_C_LABEL_REPEATED) {
		FIELD_AT(char *, p, 0) = sw_strdup(text);
	} else {
		msg_set_str(p, text);
	}
	return 0;
}

static int read_integer(const ProtobufCFieldDescriptor *f, json_int_t n, void *p,
			struct sw_error *err)
{
	bool is_64_bit = msg_field_type_size(f->type) == sizeof(int64_t);
	bool is_unsigned = f->type == PROTOBUF_C_TYPE_UINT64 || f->type == PROTOBUF_C_TYPE_UINT32;
	json_int_t maximum = is_64_bit     ? INT64_MAX
			     : is_unsigned ? UINT32_MAX
					   : INT32_MAX,
		   minimum = is_unsigned ? 0 : -maximum;

	if (n < minimum || n > maximum)
		return sw_fail(err, SW_EINVAL, "expected a number from %lld to %lld, found %lld",
			       minimum, maximum, n);
	if (is_64_bit)
		FIELD_AT(uint64_t, p, 0) =
			sw_ends_with(f->name, "_ms") ? unit_ns_to_ms(n) : (uint64_t)n;
	else
		FIELD_AT(uint32_t, p, 0) = (uint32_t)n;
	return 0;
}

static int read_message(const struct map_row *row, const ProtobufCFieldDescriptor *f,
			const json_t *j, ProtobufCMessage **p, struct sw_error *err)
{
	bool keep_empty =
		f->label == PROTOBUF_C_LABEL_REPEATED || (row->flags & MAP_KEEP_EMPTY) != 0;
	int rc;

	if (*p == NULL)
		*p = msg_new(f->descriptor);
	rc = map_from_json(row->map, j, *p, err);
	if (rc == 0 && !keep_empty && protobuf_c_message_get_packed_size(*p) == 0)
		msg_free(take_ptr(p));
	return rc;
}

static int read_value(const struct map_row *row, const ProtobufCFieldDescriptor *f, const json_t *j,
		      void *p, struct sw_error *err)
{
	switch (f->type) {
	case PROTOBUF_C_TYPE_MESSAGE:
		return read_message(row, f, j, p, err);
	case PROTOBUF_C_TYPE_STRING:
	case PROTOBUF_C_TYPE_BYTES:
	case PROTOBUF_C_TYPE_ENUM:
		return json_is_string(j) ? read_text(row, f, json_string_value(j), p, err)
					 : wrong_type_error(j, JSON_STRING, err);
	case PROTOBUF_C_TYPE_BOOL:
		FIELD_AT(protobuf_c_boolean, p, 0) = json_is_true(j);
		return json_is_boolean(j) ? 0 : wrong_type_error(j, JSON_TRUE, err);
	case PROTOBUF_C_TYPE_DOUBLE:
		FIELD_AT(double, p, 0) = json_number_value(j);
		return json_is_number(j) ? 0 : wrong_type_error(j, JSON_REAL, err);
	default:
		return json_is_integer(j) ? read_integer(f, json_integer_value(j), p, err)
					  : wrong_type_error(j, JSON_INTEGER, err);
	}
}

static int compare_by_key(const void *a, const void *b)
{
	return strcmp((*(Pb__KeyValue *const *)a)->key, (*(Pb__KeyValue *const *)b)->key);
}

/*
 * Reads a JSON object into a list of keys and values. The list is sorted by key, so that the same
 * keys in a different order do not look like a change.
 */
static int read_key_values(const json_t *j, Pb__KeyValue ***list, size_t *n, struct sw_error *err)
{
	const char *key;
	json_t *value;

	if (!json_is_object(j))
		return wrong_type_error(j, JSON_OBJECT, err);
	json_object_foreach ((json_t *)j, key, value) {
		if (!json_is_string(value) && !json_is_null(value))
			return wrong_type_error(value, JSON_STRING, err);
		msg_kv_set(list, n, key, json_string_value(value));
	}
	if (*n > 1)
		qsort(*list, *n, sizeof **list, compare_by_key);
	return 0;
}

static int read_list(const struct map_row *row, const ProtobufCFieldDescriptor *f, const json_t *j,
		     ProtobufCMessage *m, struct sw_error *err)
{
	void ***list = &FIELD_AT(void **, m, f->offset);
	size_t *n = &FIELD_AT(size_t, m, f->quantifier_offset);
	/* Docker accepts a single string in place of a list, for example in the "Cmd" field. */
	bool is_single_string = json_is_string(j) && f->type == PROTOBUF_C_TYPE_STRING;
	int rc = 0;

	SW_ASSERT(f->type == PROTOBUF_C_TYPE_STRING || f->type == PROTOBUF_C_TYPE_MESSAGE);
	if (json_array_size(j) + json_object_size(j) > LIST_ENTRIES_MAX)
		return sw_fail(err, SW_EINVAL, "expected at most %d entries", LIST_ENTRIES_MAX);
	if (is_key_value_list(f))
		return read_key_values(j, (Pb__KeyValue ***)list, n, err);
	if (!is_single_string && !json_is_array(j))
		return wrong_type_error(j, JSON_ARRAY, err);
	for (size_t i = 0; rc == 0 && i < (is_single_string ? 1 : json_array_size(j)); i++) {
		void *element = NULL;

		rc = read_value(row, f, is_single_string ? j : json_array_get(j, i), &element, err);
		if (element != NULL)
			msg_add(list, n, element);
	}
	return rc;
}

static int read_row(const struct map_row *row, const json_t *j, ProtobufCMessage *m,
		    struct sw_error *err)
{
	const json_t *value = json_at_path(j, row->json_path);
	const ProtobufCFieldDescriptor *f;

	if (value == NULL)
		return check_parents(j, row->json_path, err);
	if (row->unsupported_hint != NULL)
		return is_set(value) ? sw_fail(err, SW_EUNSUPP, "not supported: %s",
					       row->unsupported_hint)
				     : 0;
	if ((row->flags & MAP_IGNORE_NONPOSITIVE) != 0 && json_is_integer(value) &&
	    json_integer_value(value) < 1)
		return 0;
	f = row_field(m, row);
	if (f->label == PROTOBUF_C_LABEL_REPEATED)
		return read_list(row, f, value, m, err);
	if (is_optional(f))
		FIELD_AT(uint32_t, m, f->quantifier_offset) = f->id;
	return read_value(row, f, value, (char *)m + f->offset, err);
}

int map_from_json(const struct map *map, const json_t *j, void *message, struct sw_error *err)
{
	if (!json_is_object(j))
		return wrong_type_error(j, JSON_OBJECT, err);
	for (const struct map_row *row = map->rows; row->json_path != NULL || row->field != NULL;
	     row++)
		if (row->json_path != NULL && (row->flags & MAP_OUTPUT_ONLY) == 0 &&
		    read_row(row, j, message, err) != 0)
			return sw_wrap(err, "%s", row->json_path);
	return map->read != NULL ? map->read(j, message, err) : 0;
}

int map_merge_from_json(const struct map *map, const json_t *j, const void *stored, void *ret,
			struct sw_error *err)
{
	const ProtobufCMessageDescriptor *d = ((const ProtobufCMessage *)stored)->descriptor;
	sw_autojson json_t *stored_json =
		map_to_json(map, stored, &(struct docker_json_context){0});
	sw_automsg ProtobufCMessage *shown_to_client = msg_new(d), *sent_by_client = msg_new(d);
	int rc = map_from_json(map, j, sent_by_client, err);

	if (rc == 0)
		rc = map_from_json(map, stored_json, shown_to_client, err);
	*(void **)ret = rc == 0 ? msg_merge(stored, shown_to_client, sent_by_client) : NULL;
	return rc;
}
