#include "cli/adopt/stack_file_yaml.h"

#include "base/str.h"
#include "base/units.h"
#include "base/utf8.h"

#include <ctype.h>
#include <strings.h>

enum { SIMPLE_KEY_MAX_BYTES = 1000 }; /* YAML looks no further than 1024 characters for a colon */

static bool is_plain(const char *s)
{
	if ((!isalpha((unsigned char)*s) && *s != '/') || strcasecmp(s, "null") == 0 ||
	    unit_parse_bool(s, &(bool){0}) || unit_parse_float(s, &(double){0}))
		return false;
	while (isalnum((unsigned char)*s) || (*s != 0 && strchr("_-./@", *s) != NULL))
		s++;
	return *s == 0;
}

/* Whether YAML forbids the character, or takes it for a line break. */
static bool is_unprintable(uint32_t code)
{
	return code < ' ' || (code >= 0x7f && code < 0xa0) || code == 0x2028 || code == 0x2029 ||
	       (code >= 0xfeff && code <= 0xffff);
}

/* Variables are not expanded in keys, so a dollar sign is doubled only in values. */
static void append_text(struct sw_buf *out, const char *s, bool is_value)
{
	if (is_plain(s)) {
		sw_buf_add_str(out, s);
		return;
	}
	sw_buf_add_char(out, '"');
	for (size_t n; *s != 0; s += n) {
		uint32_t code = sw_utf8_first(s, &n);

		if (code == '\n') {
			sw_buf_add_str(out, "\\n");
		} else if (is_unprintable(code)) {
			sw_buf_addf(out, "\\u%04x", (unsigned)code);
		} else {
			if (code == '"' || code == '\\')
				sw_buf_add_char(out, '\\');
			if (code == '$' && is_value)
				sw_buf_add_char(out, '$');
			sw_buf_add(out, s, n);
		}
	}
	sw_buf_add_char(out, '"');
}

static void append_members(struct sw_buf *out, const json_t *object, int indent, bool after_dash);

/* Continues a line that ends with `key` and a colon, or with a dash if `key` is NULL. */
static void append_value(struct sw_buf *out, const char *key, const json_t *value, int indent)
{
	if (json_object_size(value) > 0) {
		sw_buf_add_char(out, key == NULL ? ' ' : '\n');
		append_members(out, value, indent, key == NULL);
	} else if (json_array_size(value) > 0) {
		sw_buf_add_char(out, '\n');
		for (size_t i = 0; i < json_array_size(value); i++) {
			sw_buf_addf(out, "%*s-", indent, "");
			append_value(out, NULL, json_array_get(value, i), indent + 2);
		}
	} else if (json_is_string(value)) {
		sw_buf_add_char(out, ' ');
		append_text(out, json_string_value(value), /* is_value */ true);
		sw_buf_add_char(out, '\n');
	} else if (json_is_null(value)) { /* only for a variable whose key ends with "=" */
		sw_buf_add_str(out, " # empty, even if your shell has this variable\n");
	} else if (key != NULL && sw_streq(key, "mode") && json_integer_value(value) > 0) {
		sw_buf_addf(out, " 0%llo\n", (unsigned long long)json_integer_value(value));
	} else {
		sw_autofree char *text =
			json_dumps(value, JSON_ENCODE_ANY | JSON_REAL_PRECISION(9));

		sw_buf_addf(out, " %s\n", text);
	}
}

static void append_members(struct sw_buf *out, const json_t *object, int indent, bool after_dash)
{
	const char *key;
	json_t *value;

	json_object_foreach ((json_t *)object, key, value) {
		/* An escape takes up to 6 bytes. */
		bool is_long = strlen(key) * 6 > SIMPLE_KEY_MAX_BYTES;

		sw_buf_addf(out, "%*s%s", after_dash ? 0 : indent, "", is_long ? "? " : "");
		after_dash = false;
		append_text(out, key, /* is_value */ false);
		if (is_long)
			sw_buf_addf(out, "\n%*s", indent, "");
		sw_buf_add_char(out, ':');
		append_value(out, key, value, indent + 2);
	}
}

void stack_file_append_yaml(struct sw_buf *out, const json_t *object)
{
	append_members(out, object, 0, /* after_dash */ false);
}
