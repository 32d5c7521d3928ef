#include "base/template_functions.h"

#include "base/mem.h"
#include "base/str.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

/* ---- values ---- */

bool template_is_true(const json_t *v)
{
	if (json_is_string(v))
		return json_string_length(v) > 0;
	if (json_is_array(v))
		return json_array_size(v) > 0;
	if (json_is_object(v))
		return json_object_size(v) > 0;
	if (json_is_number(v))
		return json_number_value(v) != 0;
	return json_is_true(v);
}

static char *dump_json(const json_t *v)
{
	char *s = v != NULL ? json_dumps(v, JSON_COMPACT | JSON_ENCODE_ANY) : NULL;

	return s != NULL ? s : sw_strdup("null");
}

void template_format(const json_t *v, struct sw_buf *b, unsigned depth)
{
	const char *key;
	json_t *element;
	size_t i;

	if (depth > TEMPLATE_MAX_DEPTH || v == NULL || json_is_null(v)) {
		sw_buf_add_str(b, "<no value>");
	} else if (json_is_string(v)) {
		sw_buf_add(b, json_string_value(v), json_string_length(v));
	} else if (json_is_array(v)) {
		sw_buf_add_char(b, '[');
		json_array_foreach (v, i, element) {
			sw_buf_add_str(b, i > 0 ? " " : "");
			template_format(element, b, depth + 1);
		}
		sw_buf_add_char(b, ']');
	} else if (json_is_object(v)) {
		bool first = true;

		sw_buf_add_str(b, "map[");
		json_object_foreach ((json_t *)v, key, element) {
			sw_buf_addf(b, "%s%s:", first ? "" : " ", key);
			template_format(element, b, depth + 1);
			first = false;
		}
		sw_buf_add_char(b, ']');
	} else {
		sw_autofree char *s = dump_json(v);

		sw_buf_add_str(b, s);
	}
}

static char *value_text(const json_t *v)
{
	struct sw_buf b = SW_BUF_INIT(TEMPLATE_MAX_STRING_BYTES);

	template_format(v, &b, 0);
	return sw_buf_take(&b);
}

/* ---- functions ---- */

json_t *template_new_string(const char *s, size_t n)
{
	/* Skip the UTF-8 check, because templates can include binary secrets and configs. */
	json_t *v = json_stringn_nocheck(s, n);

	return v != NULL ? v : json_string("");
}

static json_t *change_case(const json_t *v, int (*convert)(int), bool first_letters_only)
{
	sw_autofree char *s = value_text(v);

	for (size_t i = 0; s[i] != 0; i++)
		if (!first_letters_only || i == 0 || s[i - 1] == ' ')
			s[i] = (char)convert((unsigned char)s[i]);
	return template_new_string(s, strlen(s));
}

static json_t *fn_upper(json_t *const *args, size_t n)
{
	(void)n;
	return change_case(args[0], toupper, false);
}

static json_t *fn_lower(json_t *const *args, size_t n)
{
	(void)n;
	return change_case(args[0], tolower, false);
}

static json_t *fn_title(json_t *const *args, size_t n)
{
	(void)n;
	return change_case(args[0], toupper, true);
}

static json_t *fn_json(json_t *const *args, size_t n)
{
	sw_autofree char *s = dump_json(args[0]);

	(void)n;
	return template_new_string(s, strlen(s));
}

static json_t *fn_println(json_t *const *args, size_t n)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(TEMPLATE_MAX_STRING_BYTES);

	for (size_t i = 0; i < n; i++) {
		sw_buf_add_str(&b, i > 0 ? " " : "");
		template_format(args[i], &b, 0);
	}
	sw_buf_add_char(&b, '\n');
	return template_new_string(sw_buf_str(&b), b.len);
}

static json_t *fn_print(json_t *const *args, size_t n)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(TEMPLATE_MAX_STRING_BYTES);

	for (size_t i = 0; i < n; i++) {
		bool needs_space =
			i > 0 && !json_is_string(args[i]) && !json_is_string(args[i - 1]);

		sw_buf_add_str(&b, needs_space ? " " : "");
		template_format(args[i], &b, 0);
	}
	return template_new_string(sw_buf_str(&b), b.len);
}

/*
 * Formats one printf argument and appends it to `b`. A missing argument is passed as NULL. The text
 * at `p` begins with a format specifier such as "%-5s", whose final letter is called the verb.
 * Verbs other than %d, %f and %q are treated as %s. Returns the text that follows the specifier.
 */
static const char *append_printf_arg(const char *p, const json_t *v, struct sw_buf *b)
{
	char c_format[16] = "%";
	/* Scan the % and its flags, then measure the width and the precision. */
	size_t flags_end = 1 + strspn(p + 1, "-+ 0"),
	       width_len = strspn(p + flags_end, "0123456789");
	size_t precision_len = p[flags_end + width_len] == '.'
				       ? 1 + strspn(p + flags_end + width_len + 1, "0123456789")
				       : 0;
	size_t verb_index = flags_end + width_len + precision_len;
	sw_autofree char *text = NULL, *formatted = NULL;

	if (flags_end + width_len > 6 || precision_len > 4 || p[verb_index] == 0) {
		sw_buf_add_str(b, "%!(BADFORMAT)");
		return p + verb_index;
	}
	memcpy(c_format, p, verb_index); /* everything before the verb */
	if (v == NULL) {
		sw_buf_addf(b, "%%!%c(MISSING)", p[verb_index]);
	} else if (p[verb_index] == 'd' && json_is_integer(v)) {
		snprintf(c_format + verb_index, sizeof c_format - verb_index, "lld");
		formatted = sw_asprintf(c_format, (long long)json_integer_value(v));
	} else if (p[verb_index] == 'f' && json_is_number(v)) {
		snprintf(c_format + verb_index, sizeof c_format - verb_index, "f");
		formatted = sw_asprintf(c_format, json_number_value(v));
	} else if (p[verb_index] == 'q') {
		formatted = dump_json(v);
	} else {
		snprintf(c_format + verb_index, sizeof c_format - verb_index, "s");
		text = value_text(v);
		formatted = sw_asprintf(c_format, text);
	}
	sw_buf_add_str(b, formatted != NULL ? formatted : "");
	return p + verb_index + 1;
}

static json_t *fn_printf(json_t *const *args, size_t n)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(TEMPLATE_MAX_STRING_BYTES);
	sw_autofree char *format = value_text(args[0]);
	size_t next_arg = 1;

	for (const char *p = format; *p != 0;) {
		if (*p != '%') {
			sw_buf_add_char(&b, *p++);
		} else if (p[1] == '%') {
			sw_buf_add_char(&b, '%');
			p += 2;
		} else {
			p = append_printf_arg(p, next_arg < n ? args[next_arg] : NULL, &b);
			next_arg++;
		}
	}
	return template_new_string(sw_buf_str(&b), b.len);
}

static json_t *fn_join(json_t *const *args, size_t n)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(TEMPLATE_MAX_STRING_BYTES);
	json_t *element;
	size_t i;

	(void)n;
	json_array_foreach (args[0], i, element) {
		if (i > 0)
			template_format(args[1], &b, 0);
		template_format(element, &b, 0);
	}
	return template_new_string(sw_buf_str(&b), b.len);
}

static json_t *fn_split(json_t *const *args, size_t n)
{
	sw_autofree char *s = value_text(args[0]);
	sw_autofree char *sep = value_text(args[1]);
	json_t *list = json_array();
	const char *p = s;

	(void)n;
	for (const char *match; sep[0] != 0 && (match = strstr(p, sep)) != NULL;
	     p = match + strlen(sep))
		json_array_append_new(list, template_new_string(p, (size_t)(match - p)));
	json_array_append_new(list, template_new_string(p, strlen(p)));
	return list;
}

static json_t *fn_truncate(json_t *const *args, size_t n)
{
	sw_autofree char *s = value_text(args[0]);
	json_int_t max = json_integer_value(args[1]);
	size_t len = strlen(s);

	(void)n;
	return template_new_string(s, max >= 0 && (size_t)max < len ? (size_t)max : len);
}

static json_t *fn_pad(json_t *const *args, size_t n)
{
	sw_autofree char *s = value_text(args[0]);
	json_int_t requested_left = n > 1 ? json_integer_value(args[1]) : 0;
	json_int_t requested_right = n > 2 ? json_integer_value(args[2]) : 0;
	int n_left = requested_left > 0 && requested_left < 200 ? (int)requested_left : 0;
	int n_right = requested_right > 0 && requested_right < 200 ? (int)requested_right : 0;
	sw_autofree char *padded =
		s[0] == 0 ? sw_strdup("") : sw_asprintf("%*s%s%*s", n_left, "", s, n_right, "");

	return template_new_string(padded, strlen(padded));
}

static json_t *fn_len(json_t *const *args, size_t n)
{
	(void)n;
	return json_integer((json_int_t)(json_is_array(args[0])    ? json_array_size(args[0])
					 : json_is_object(args[0]) ? json_object_size(args[0])
								   : json_string_length(args[0])));
}

static json_t *fn_index(json_t *const *args, size_t n)
{
	json_t *v = args[0];

	for (size_t i = 1; i < n; i++)
		v = json_is_array(v) ? json_array_get(v, (size_t)json_integer_value(args[i]))
		    : json_is_string(args[i]) ? json_object_get(v, json_string_value(args[i]))
					      : NULL;
	return v != NULL ? json_incref(v) : json_string("");
}

static json_t *fn_slice(json_t *const *args, size_t n)
{
	size_t length =
		json_is_array(args[0]) ? json_array_size(args[0]) : json_string_length(args[0]);
	size_t from = n > 1 ? (size_t)json_integer_value(args[1]) : 0;
	size_t to = n > 2 ? (size_t)json_integer_value(args[2]) : length;
	json_t *list;

	if (from > to || to > length)
		return NULL;
	if (!json_is_array(args[0]))
		return json_is_string(args[0])
			       ? template_new_string(json_string_value(args[0]) + from, to - from)
			       : NULL;
	list = json_array();
	for (size_t i = from; i < to; i++)
		json_array_append(list, json_array_get(args[0], i));
	return list;
}

/*
 * Returns left < right as a JSON boolean, or left <= right if `or_equal` is set. Only two numbers
 * or two strings can be compared; other values give NULL.
 */
static json_t *less_than(const json_t *left, const json_t *right, bool or_equal)
{
	if (or_equal && json_equal(left, right))
		return json_true();
	if (json_is_number(left) && json_is_number(right))
		return json_boolean(json_number_value(left) < json_number_value(right));
	if (json_is_string(left) && json_is_string(right))
		return json_boolean(strcmp(json_string_value(left), json_string_value(right)) < 0);
	return NULL;
}

static json_t *fn_lt(json_t *const *args, size_t n)
{
	(void)n;
	return less_than(args[0], args[1], false);
}

static json_t *fn_le(json_t *const *args, size_t n)
{
	(void)n;
	return less_than(args[0], args[1], true);
}

static json_t *fn_gt(json_t *const *args, size_t n)
{
	(void)n;
	return less_than(args[1], args[0], false);
}

static json_t *fn_ge(json_t *const *args, size_t n)
{
	(void)n;
	return less_than(args[1], args[0], true);
}

/* True if the first argument equals any of the others. */
static json_t *fn_eq(json_t *const *args, size_t n)
{
	for (size_t i = 1; i < n; i++)
		if (json_equal(args[0], args[i]))
			return json_true();
	return json_false();
}

static json_t *fn_ne(json_t *const *args, size_t n)
{
	(void)n;
	return json_boolean(!json_equal(args[0], args[1]));
}

static json_t *fn_not(json_t *const *args, size_t n)
{
	(void)n;
	return json_boolean(!template_is_true(args[0]));
}

/* `and` and `or` return the first argument that decides the result, or the last one. */
static json_t *fn_and(json_t *const *args, size_t n)
{
	size_t i = 0;

	while (i + 1 < n && template_is_true(args[i]))
		i++;
	return json_incref(args[i]);
}

static json_t *fn_or(json_t *const *args, size_t n)
{
	size_t i = 0;

	while (i + 1 < n && !template_is_true(args[i]))
		i++;
	return json_incref(args[i]);
}

static const struct template_function functions[] = {
	{"json", 1, 1, fn_json},
	{"upper", 1, 1, fn_upper},
	{"lower", 1, 1, fn_lower},
	{"title", 1, 1, fn_title},
	{"join", 2, 2, fn_join},
	{"split", 2, 2, fn_split},
	{"truncate", 2, 2, fn_truncate},
	{"pad", 1, 3, fn_pad},
	{"print", 0, TEMPLATE_MAX_ARGS, fn_print},
	{"printf", 1, TEMPLATE_MAX_ARGS, fn_printf},
	{"println", 0, TEMPLATE_MAX_ARGS, fn_println},
	{"and", 1, TEMPLATE_MAX_ARGS, fn_and},
	{"or", 1, TEMPLATE_MAX_ARGS, fn_or},
	{"len", 1, 1, fn_len},
	{"index", 2, TEMPLATE_MAX_ARGS, fn_index},
	{"slice", 1, 3, fn_slice},
	{"lt", 2, 2, fn_lt},
	{"le", 2, 2, fn_le},
	{"gt", 2, 2, fn_gt},
	{"ge", 2, 2, fn_ge},
	{"eq", 2, TEMPLATE_MAX_ARGS, fn_eq},
	{"ne", 2, 2, fn_ne},
	{"not", 1, 1, fn_not},
};

const struct template_function *template_find_function(const char *name)
{
	for (size_t i = 0; i < SW_COUNT(functions); i++)
		if (sw_streq(functions[i].name, name))
			return &functions[i];
	return NULL;
}
