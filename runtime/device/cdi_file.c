#include "runtime/device/cdi_file.h"

#include "base/json_shape.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/container/device_request.h"

#include <yaml.h>

enum { DEPTH_MAX = 16, FULL_NAME_MAX = 200 };

static char *const hook_names[] = {"createContainer",
				   "createRuntime",
				   "startContainer",
				   "prestart",
				   "poststart",
				   "poststop",
				   NULL};

static const struct sw_shape node_shape[] = {
	{"path", SW_SHAPE_TEXT, SW_SHAPE_REQUIRED},
	{"hostPath", SW_SHAPE_TEXT},
	{"type"}, /* this and the numbers may be from an earlier boot, so they are not used */
	{"major"},
	{"minor"},
	{"fileMode", SW_SHAPE_NUMBER, .max = UINT32_MAX},
	{"permissions", SW_SHAPE_TEXT},
	{"uid", SW_SHAPE_NUMBER, .max = UINT32_MAX},
	{"gid", SW_SHAPE_NUMBER, .max = UINT32_MAX},
	{0},
};
static const struct sw_shape mount_shape[] = {
	{"hostPath", SW_SHAPE_TEXT, SW_SHAPE_REQUIRED},
	{"containerPath", SW_SHAPE_TEXT, SW_SHAPE_REQUIRED},
	{"type", SW_SHAPE_TEXT},
	{"options", SW_SHAPE_TEXT, SW_SHAPE_LIST},
	{0},
};
static const struct sw_shape hook_shape[] = {
	{"hookName", SW_SHAPE_TEXT, SW_SHAPE_REQUIRED, .choices = hook_names},
	{"path", SW_SHAPE_TEXT, SW_SHAPE_REQUIRED},
	{"args", SW_SHAPE_TEXT, SW_SHAPE_LIST},
	{"env", SW_SHAPE_TEXT, SW_SHAPE_LIST},
	{"timeout", SW_SHAPE_NUMBER, .max = INT32_MAX},
	{0},
};
static const struct sw_shape edits_shape[] = {
	{"env", SW_SHAPE_TEXT, SW_SHAPE_LIST},
	{"deviceNodes", SW_SHAPE_OBJECT, SW_SHAPE_LIST, node_shape},
	{"mounts", SW_SHAPE_OBJECT, SW_SHAPE_LIST, mount_shape},
	{"hooks", SW_SHAPE_OBJECT, SW_SHAPE_LIST, hook_shape},
	{"additionalGids", SW_SHAPE_NUMBER, SW_SHAPE_LIST, .max = UINT32_MAX},
	{0},
};
static const struct sw_shape device_shape[] = {
	{"name", SW_SHAPE_TEXT, SW_SHAPE_REQUIRED},
	{"annotations"},
	{"containerEdits", SW_SHAPE_ANY, SW_SHAPE_REQUIRED},
	{0},
};
static const struct sw_shape file_shape[] = {
	{"cdiVersion", SW_SHAPE_TEXT, SW_SHAPE_REQUIRED},
	{"kind", SW_SHAPE_TEXT, SW_SHAPE_REQUIRED},
	{"annotations"},
	{"devices", SW_SHAPE_OBJECT, SW_SHAPE_REQUIRED | SW_SHAPE_LIST, device_shape},
	{"containerEdits"},
	{0},
};

/* ---- YAML ---- */

struct reader {
	yaml_parser_t parser;
	yaml_event_t event; /* the current one */
};

static bool advance(struct reader *r)
{
	yaml_event_delete(&r->event);
	return yaml_parser_parse(&r->parser, &r->event) != 0;
}

/* Scalars stay text, because only the shapes tell a device named 0 from a number. */
static json_t *read_scalar(const yaml_event_t *event)
{
	static char *const nulls[] = {"", "~", "null", NULL};
	const char *text = (const char *)event->data.scalar.value;

	if (event->data.scalar.style == YAML_PLAIN_SCALAR_STYLE && sw_strv_has(nulls, text))
		return json_null();
	return json_string(text);
}

/* Reads the value that begins with the current event. Returns NULL after an error. */
static json_t *read_value(struct reader *r, int depth)
{
	bool is_list = r->event.type == YAML_SEQUENCE_START_EVENT;
	sw_autojson json_t *value = NULL;

	if (r->event.type == YAML_SCALAR_EVENT)
		return read_scalar(&r->event);
	if (depth == DEPTH_MAX || (!is_list && r->event.type != YAML_MAPPING_START_EVENT))
		return NULL;
	value = is_list ? json_array() : json_object();
	while (advance(r)) {
		sw_autojson json_t *item = NULL;

		if (r->event.type == (is_list ? YAML_SEQUENCE_END_EVENT : YAML_MAPPING_END_EVENT))
			return take_ptr(&value);
		item = read_value(r, depth + 1);
		if (is_list ? json_array_append(value, item) != 0
			    : !json_is_string(item) || !advance(r) ||
				      json_object_set_new(value, json_string_value(item),
							  read_value(r, depth + 1)) != 0)
			break;
	}
	return NULL;
}

static json_t *parse_yaml(const char *text, size_t len, struct sw_error *err)
{
	struct reader r = {0};
	json_t *document;

	if (yaml_parser_initialize(&r.parser) == 0)
		abort(); /* out of memory, as in sw_alloc */
	yaml_parser_set_input_string(&r.parser, (const unsigned char *)text, len);
	while (advance(&r) && (r.event.type == YAML_STREAM_START_EVENT ||
			       r.event.type == YAML_DOCUMENT_START_EVENT))
		continue;
	document = read_value(&r, 0);
	if (document == NULL)
		sw_fail(err, SW_EINVAL, "line %zu: %s", r.parser.mark.line + 1,
			r.parser.problem ?: "expected plain data, without aliases");
	yaml_event_delete(&r.event);
	yaml_parser_delete(&r.parser);
	return document;
}

/* ---- the document ---- */

static json_t *parse_json(const char *text, size_t len, struct sw_error *err)
{
	json_error_t syntax;
	json_t *document = json_loadb(text, len, 0, &syntax);

	if (document == NULL)
		sw_fail(err, SW_EINVAL, "line %d: %s", syntax.line, syntax.text);
	return document;
}

int cdi_check_edits(json_t *edits, struct sw_error *err)
{
	json_t *item;
	size_t i;

	if (sw_shape_check(edits, edits_shape, err) != 0)
		return SW_EINVAL;
	json_array_foreach (json_object_get(edits, "env"), i, item) {
		if (strchr(json_string_value(item), '=') == NULL)
			return sw_fail(err, SW_EINVAL, "env: expected NAME=VALUE");
	}
	json_array_foreach (json_object_get(edits, "deviceNodes"), i, item) {
		const char *access = sw_json_text(item, "permissions");

		if (access[strspn(access, "rwm")] != 0 && !sw_streq(access, "none"))
			return sw_fail(err, SW_EINVAL,
				       "permissions: expected the letters r, w and m");
	}
	return 0;
}

json_t *cdi_file_parse(const char *text, size_t len, bool is_yaml, struct sw_error *err)
{
	sw_autojson json_t *file =
		is_yaml ? parse_yaml(text, len, err) : parse_json(text, len, err);
	json_t *device;
	size_t i;

	if (file == NULL || sw_shape_check(file, file_shape, err) != 0)
		return NULL;
	json_object_update_missing_new(file, json_pack("{s{}}", "containerEdits"));
	if (cdi_check_edits(json_object_get(file, "containerEdits"), err) != 0)
		return NULL;
	json_array_foreach (json_object_get(file, "devices"), i, device) {
		sw_autofree char *name = sw_asprintf("%s=%s", sw_json_text(file, "kind"),
						     sw_json_text(device, "name"));

		if (!device_is_cdi_name(name) || strlen(name) > FULL_NAME_MAX) {
			sw_fail(err, SW_EINVAL, "invalid kind or name in \"%.80s\"", name);
			return NULL;
		}
	}
	return take_ptr(&file);
}
