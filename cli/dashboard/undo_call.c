#include "cli/dashboard/undo_call.h"

#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "proto/msg_json.h"

#include <inttypes.h>

/* The key is text, because JavaScript's numbers have only 53 bits. */
static int read_request(const json_t *request, struct dashboard_undo *ret, struct sw_error *err)
{
	const json_t *key = json_object_get(request, "key");
	json_int_t number = json_integer_value(json_object_get(request, "number"));

	ret->stack = json_string_value(json_object_get(request, "stack"));
	if (sw_is_empty(ret->stack) || number <= 0)
		return sw_fail(err, SW_EINVAL, "expected a stack, and the number of an entry");
	ret->number = (uint64_t)number;
	if (key == NULL)
		return 0;
	bool is_number =
		sw_parse_u64(json_string_value(key) ?: "", UINT64_MAX, &ret->confirmed_key);

	if (!is_number || ret->confirmed_key == 0)
		return sw_fail(err, SW_EINVAL, "key: expected that of a plan");
	return 0;
}

json_t *dashboard_undo(const struct dashboard_config *config, const json_t *request,
		       struct sw_error *err)
{
	struct dashboard_undo undo = {0};

	if (read_request(request, &undo, err) != 0)
		return NULL;
	int rc = config->undo(config->arg, &undo, err);
	sw_autofree char *text = undo.text;

	if (rc != 0)
		return NULL;
	return json_pack("{so so sI}", "text", msg_json_string(text ?: ""), "key",
			 json_sprintf("%" PRIu64, undo.key), "new_number",
			 (json_int_t)undo.new_number);
}
