/* Parses the comma-separated fields of a Docker option such as --mount. */
#include "cli/compose/spec_fields.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"

#include <ctype.h>

/* Parses one CSV field: either bare, or in double quotes, where "" stands for one quote. */
static int parse_field(const char **cursor, struct sw_buf *b, struct sw_error *err)
{
	const char *p = *cursor;

	if (*p != '"') {
		for (; *p && *p != ','; p++)
			sw_buf_add_char(b, *p);
		*cursor = p;
		return 0;
	}
	for (p++; *p; p++) {
		if (*p == '"' && p[1] == '"')
			p++;
		else if (*p == '"')
			break;
		sw_buf_add_char(b, *p);
	}
	if (*p != '"' || (p[1] && p[1] != ','))
		return sw_fail(err, SW_EINVAL, "mismatched quotes in \"%.100s\"", *cursor);
	*cursor = p + 1;
	return 0;
}

static bool has_surrounding_space(const char *s)
{
	size_t n = strlen(s);

	return n > 0 && (isspace((unsigned char)s[0]) || isspace((unsigned char)s[n - 1]));
}

static int emit_field(const char *field, option_field_fn on_field, void *arg, struct sw_error *err)
{
	sw_autofree char *key = sw_strdup(field);
	char *value = strchr(key, '=');

	if (value)
		*value++ = 0;
	if (*key == 0)
		return sw_fail(err, SW_EINVAL, "a key is missing in \"%.100s\"", field);
	if (has_surrounding_space(key))
		return sw_fail(err, SW_EINVAL,
			       "invalid option \"%s\": option should not have whitespace", key);
	if (value && has_surrounding_space(value))
		return sw_fail(err, SW_EINVAL,
			       "invalid value for \"%s\": value should not have whitespace", key);
	return on_field(arg, key, value, err);
}

int for_each_option_field(const char *s, option_field_fn on_field, void *arg, struct sw_error *err)
{
	size_t option_len = strlen(s);

	for (;;) {
		struct sw_buf b = SW_BUF_INIT(option_len);
		int rc = parse_field(&s, &b, err);

		if (rc == 0)
			rc = emit_field(sw_buf_str(&b), on_field, arg, err);
		sw_buf_fini(&b);
		if (rc)
			return rc;
		if (*s == 0)
			return 0;
		s++;
	}
}
