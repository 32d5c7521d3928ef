#include "cli/docker/query.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/map/map.h"
#include "proto/image/registry_login.h"

#include <regex.h>
#include <strings.h>

enum { PATTERN_LEN_MAX = 300, PATTERN_OPERATORS_MAX = 8 };
/*
 * Limits on the number of values for one filter key. They are needed because every value is
 * compared with every object, and all other clients have to wait for those comparisons.
 */
enum { VALUES_PER_KEY_MAX = 2000, PATTERNS_PER_KEY_MAX = 32 };

/* ---- filters ---- */

/*
 * Whether a regular expression is safe to run. Backreferences, nested repetitions and empty
 * alternatives ("||") are refused, because they can make the C library's regex engine take
 * exponential time or memory.
 */
static bool is_safe_pattern(const char *pattern)
{
	unsigned n_operators = 0;

	for (const char *p = pattern; *p != 0; p++) {
		if (*p == '{' || (*p == '\\' && p[1] != '.' && p[1] != '-' && p[1] != '/'))
			return false;
		if (strchr("*+", *p) != NULL && p > pattern && strchr("*+?)", p[-1]) != NULL)
			return false;
		if (p[0] == '|' && p[1] == '|')
			return false;
		n_operators += strchr("*+?^$(", *p) != NULL;
	}
	return n_operators <= PATTERN_OPERATORS_MAX && strlen(pattern) <= PATTERN_LEN_MAX;
}

static int add_value(json_t *list, const struct query_filter *f, const char *value,
		     struct sw_error *err)
{
	size_t max = f->match == FILTER_PATTERN ? PATTERNS_PER_KEY_MAX : VALUES_PER_KEY_MAX;

	if (json_array_size(list) == max)
		return sw_fail(err, SW_EINVAL, "invalid filter '%s': expected at most %zu values",
			       f->key, max);
	if (value == NULL)
		return sw_fail(err, SW_EINVAL, "invalid filter '%s': expected strings", f->key);
	if (f->match == FILTER_PATTERN && !is_safe_pattern(value))
		return sw_fail(err, SW_EINVAL,
			       "invalid filter '%s=%.60s': the pattern is too complex", f->key,
			       value);
	json_array_append_new(list, json_string(value));
	return 0;
}

static int add_values(json_t *list, const struct query_filter *f, json_t *values,
		      struct sw_error *err)
{
	const char *value;
	json_t *unused;

	if (!json_is_array(values) && !json_is_object(values))
		return sw_fail(err, SW_EINVAL, "invalid filter '%s': expected a list", f->key);
	for (size_t i = 0; i < json_array_size(values); i++)
		if (add_value(list, f, json_string_value(json_array_get(values, i)), err) != 0)
			return err->code;
	/* Docker clients may also send the list ["web"] in the form {"web": true}. */
	json_object_foreach (values, value, unused) {
		if (add_value(list, f, value, err) != 0)
			return err->code;
	}
	return 0;
}

int filters_parse(const char *text, const struct query_filter *known_filters, json_t **ret,
		  struct sw_error *err)
{
	sw_autojson json_t *input = sw_is_empty(text) ? json_object() : json_loads(text, 0, NULL);
	sw_autojson json_t *filters = json_object();
	const char *key;
	json_t *values;

	if (!json_is_object(input))
		return sw_fail(
			err, SW_EINVAL,
			"invalid filter: expected a JSON object, such as {\"name\":[\"web\"]}");
	json_object_foreach (input, key, values) {
		const struct query_filter *f = known_filters;

		while (f->key != NULL && !sw_streq(f->key, key))
			f++;
		if (f->key == NULL)
			return sw_fail(err, SW_EINVAL, "invalid filter '%.60s'", key);
		json_object_set_new(filters, key, json_array());
		if (add_values(json_object_get(filters, key), f, values, err) != 0)
			return err->code;
	}
	*ret = take_ptr(&filters);
	return 0;
}

const char *filters_value(const json_t *filters, const char *key, size_t i)
{
	return json_string_value(json_array_get(json_object_get(filters, key), i));
}

static bool value_matches(enum filter_match match, const char *filter_value, const char *text)
{
	regex_t pattern;
	bool found;

	if (match != FILTER_PATTERN)
		return match == FILTER_PREFIX ? sw_skip_prefix(text, filter_value) != NULL
					      : sw_streq(text, filter_value);
	if (strpbrk(filter_value, ".[\\()*+?|^$") == NULL)
		return strstr(text, filter_value) != NULL;
	if (regcomp(&pattern, filter_value, REG_EXTENDED | REG_NOSUB) != 0)
		return false;
	found = regexec(&pattern, text, 0, NULL, 0) == 0;
	regfree(&pattern);
	return found;
}

bool filters_match(const json_t *filters, const char *key, enum filter_match match,
		   const char *text)
{
	size_t i = 0;

	for (const char *value; (value = filters_value(filters, key, i)) != NULL; i++)
		if (value_matches(match, value, text))
			return true;
	return i == 0;
}

bool filters_match_bool(const json_t *filters, const char *key, bool value)
{
	const char *text = filters_value(filters, key, 0);

	return text == NULL || query_parse_flag(text) == value;
}

bool filters_match_labels(const json_t *filters, const char *key, const json_t *labels)
{
	const char *label;

	for (size_t i = 0; (label = filters_value(filters, key, i)) != NULL; i++) {
		size_t label_key_len = strcspn(label, "=");
		const char *value =
			json_string_value(json_object_getn(labels, label, label_key_len));

		if (value == NULL ||
		    (label[label_key_len] != 0 && !sw_streq(value, label + label_key_len + 1)))
			return false;
	}
	return true;
}

bool filters_match_object(const json_t *filters, const struct query_filter *known_filters,
			  const json_t *object)
{
	for (const struct query_filter *f = known_filters; f->key != NULL; f++) {
		if (f->json_path == NULL)
			continue;
		if (f->match == FILTER_NOT_LABEL) {
			if (filters_value(filters, f->key, 0) != NULL &&
			    filters_match_labels(filters, f->key,
						 json_at_path(object, f->json_path)))
				return false;
			continue;
		}
		if (f->match == FILTER_LABEL
			    ? !filters_match_labels(filters, f->key,
						    json_at_path(object, f->json_path))
			    : !filters_match(filters, f->key, f->match,
					     json_text_at_path(object, f->json_path)))
			return false;
	}
	return true;
}

/* ---- single values ---- */

bool query_parse_flag(const char *text)
{
	static const char *const false_words[] = {"", "0", "no", "false", "none"};

	for (size_t i = 0; text != NULL && i < SW_COUNT(false_words); i++)
		if (strcasecmp(text, false_words[i]) == 0)
			return false;
	return text != NULL;
}

bool query_parse_time(const char *text, int64_t *ret_ms)
{
	char *end;
	double seconds = strtod(text ?: "", &end);

	/* The upper bound keeps the time within a 64-bit count of nanoseconds. */
	if (*end != 0 || !(seconds >= 0 && seconds < 9e9))
		return false;
	*ret_ms = (int64_t)(seconds * 1000);
	return true;
}

int credentials_from_auth_config(const json_t *auth_config, char **ret, struct sw_error *err)
{
	const char *user = json_text_at_path(auth_config, "username");
	const char *token = json_text_at_path(auth_config, "identitytoken");

	if (is_set_at_path(auth_config, "registrytoken"))
		return sw_fail(err, SW_EUNSUPP,
			       "registry tokens are not supported: "
			       "log in with a username and a password or access token");
	if (*token != 0)
		*ret = credentials_encode(REGISTRY_IDENTITY_TOKEN_USER, token);
	else if (*user != 0)
		*ret = credentials_encode(user, json_text_at_path(auth_config, "password"));
	else
		*ret = sw_strdup("");
	return 0;
}

json_t *query_decode_json_header(const char *header)
{
	const char *encoded = header ?: "";
	sw_autofree char *base64 =
		sw_asprintf("%s%.*s", encoded, (int)(-strlen(encoded) % 4), "===");
	sw_autofree char *text = NULL;
	size_t n;

	/* Translate the URL-safe alphabet to the standard one. */
	for (char *p = base64; (p = strpbrk(p, "-_")) != NULL;)
		*p = *p == '-' ? '+' : '/';
	text = sw_unbase64(base64, &n);
	return text != NULL ? json_loadb(text, n, 0, NULL) : NULL;
}

/* As in Docker, an invalid header is ignored. */
int query_parse_registry_auth(const char *header, char **ret, struct sw_error *err)
{
	sw_autojson json_t *auth_config = query_decode_json_header(header);

	return credentials_from_auth_config(auth_config, ret, err);
}
