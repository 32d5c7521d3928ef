/*
 * Filters are matched against the rows that are about to be printed, which are JSON objects. A
 * filter has the form KEY=PATTERN. A string field matches if it starts with the pattern. If the
 * string is wrapped in a one-element array, the pattern may appear anywhere in it. Fields that can
 * be matched but are not printed go in a nested object named FilterOnly.
 */
#include "cli/output/filter.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"

#include <ctype.h>
#include <strings.h>

enum { MAX_KEY_LIST_BYTES = 4096 };

/* Compares a field's name with a filter key, ignoring case and any dashes or dots in the key. */
static bool key_equals(const char *field, const char *key, size_t key_len)
{
	size_t field_pos = 0;

	for (size_t key_pos = 0; key_pos < key_len; key_pos++) {
		if (key[key_pos] == '-' || key[key_pos] == '.')
			continue;
		if (field[field_pos] == 0 ||
		    strncasecmp(&field[field_pos++], &key[key_pos], 1) != 0)
			return false;
	}
	return field[field_pos] == 0;
}

/*
 * The keys "label" and "node.label" both refer to LabelMap, the field that holds the row's labels.
 */
static bool key_selects_field(const char *field, const char *key, size_t key_len)
{
	if (sw_streq(field, "LabelMap"))
		return key_equals("label", key, key_len) || key_equals("nodelabel", key, key_len);
	return key_equals(field, key, key_len);
}

static bool labels_match(const json_t *labels, const char *pattern)
{
	size_t key_len = strcspn(pattern, "=");
	sw_autofree char *key = sw_strndup(pattern, key_len);
	const json_t *value = json_object_get(labels, key);

	return value != NULL &&
	       (pattern[key_len] == 0 || sw_streq(json_string_value(value), pattern + key_len + 1));
}

static bool any_item_contains(const json_t *list, const char *pattern)
{
	for (size_t i = 0; i < json_array_size(list); i++)
		if (strstr(json_string_value(json_array_get(list, i)) ?: "", pattern) != NULL)
			return true;
	return false;
}

static bool row_matches_one_filter(const json_t *row, const char *filter)
{
	size_t key_len = strcspn(filter, "=");
	const char *pattern = filter[key_len] == '=' ? filter + key_len + 1 : "", *field;
	json_t *value = json_object_get(row, "FilterOnly");

	if (value != NULL && row_matches_one_filter(value, filter))
		return true;
	json_object_foreach ((json_t *)row, field, value) {
		if (!key_selects_field(field, filter, key_len))
			continue;
		if (json_is_object(value))
			return labels_match(value, pattern);
		if (json_is_array(value))
			return any_item_contains(value, pattern);
		if (json_is_string(value))
			return strncasecmp(json_string_value(value), pattern, strlen(pattern)) == 0;
	}
	return false;
}

static bool have_same_key(const char *a, const char *b)
{
	size_t key_len = strcspn(a, "=");

	return key_len == strcspn(b, "=") && strncmp(a, b, key_len) == 0;
}

/*
 * If several filters have the same key, only one of them has to match. Label filters are the
 * exception: they must all match.
 */
bool filter_row_matches(const json_t *row, const char *const *filters, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		bool is_label = key_selects_field("LabelMap", filters[i], strcspn(filters[i], "="));
		bool matched = false;

		for (size_t k = 0; !matched && k < n; k++)
			matched = (is_label ? k == i : have_same_key(filters[i], filters[k])) &&
				  row_matches_one_filter(row, filters[k]);
		if (!matched)
			return false;
	}
	return true;
}

bool filter_key_is_known(const json_t *row, const char *filter)
{
	size_t key_len = strcspn(filter, "=");
	const char *field;
	json_t *value;

	json_object_foreach ((json_t *)row, field, value) {
		if (sw_streq(field, "FilterOnly") ? filter_key_is_known(value, filter)
						  : key_selects_field(field, filter, key_len))
			return true;
	}
	return false;
}

/* Appends a field's name as a filter key: "DesiredState" becomes "desired-state". */
static void append_as_key(struct sw_buf *b, const char *field)
{
	for (const char *c = field; *c != 0; c++) {
		if (sw_is_camel_case_boundary(field, (size_t)(c - field)))
			sw_buf_add_char(b, '-');
		sw_buf_add_char(b, (char)tolower((unsigned char)*c));
	}
}

char *filter_valid_keys_text(const json_t *row)
{
	struct sw_buf b = SW_BUF_INIT(MAX_KEY_LIST_BYTES);
	const char *field;
	json_t *value;

	json_object_foreach ((json_t *)row, field, value) {
		if (sw_streq(field, "Labels") || sw_streq(field, "FilterOnly"))
			continue;
		if (b.len > 0)
			sw_buf_add_str(&b, ", ");
		append_as_key(&b, sw_streq(field, "LabelMap") ? "Label" : field);
	}
	return sw_buf_take(&b);
}
