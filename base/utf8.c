#include "base/utf8.h"

#include "base/json.h"
#include "base/str.h"

#include <openssl/asn1.h>

/* Jansson does the check: it refuses to create a JSON string from invalid UTF-8. */
static bool is_utf8(const char *text, size_t n)
{
	sw_autojson json_t *j = json_stringn(text, n);

	return j != NULL;
}

int sw_utf8_check(const char *text, const char *description, struct sw_error *err)
{
	return is_utf8(text, strlen(text))
		       ? 0
		       : sw_fail(err, SW_EINVAL, "%s is not valid UTF-8", description);
}

int sw_utf8_check_args(char *const *args, size_t n, const char *description, struct sw_error *err)
{
	for (size_t i = 0; i < n; i++)
		if (!is_utf8(args[i], strlen(args[i])))
			return sw_fail(err, SW_EINVAL, "argument %zu of %s is not valid UTF-8",
				       i + 1, description);
	return 0;
}

int sw_utf8_check_variable(const char *env_entry, struct sw_error *err)
{
	size_t name_len = strcspn(env_entry, "=");

	if (!is_utf8(env_entry, name_len))
		return sw_fail(err, SW_EINVAL, "a variable's name is not valid UTF-8");
	if (!is_utf8(env_entry + name_len, strlen(env_entry + name_len)))
		return sw_fail(err, SW_EINVAL, "variable %.*s is not valid UTF-8", (int)name_len,
			       env_entry);
	return 0;
}

uint32_t sw_utf8_first(const char *text, size_t *ret_len)
{
	unsigned long code;
	int n = UTF8_getc((const unsigned char *)text, (int)strnlen(text, 4), &code);

	*ret_len = n > 0 ? (size_t)n : 1;
	return n > 0 ? (uint32_t)code : (unsigned char)*text;
}
