#include "cli/compose/interpolate.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"

#include <ctype.h>

enum { NESTING_MAX = 16, RESULT_MAX = 1 << 20 };

struct walk {
	const struct interpolate_env *env;
	int depth;
	bool skip; /* inside an unused branch, where missing variables are not errors */
};

static int expand_string(struct walk *w, const char **s, bool braced, struct sw_buf *out,
			 struct sw_error *err);

static int invalid_syntax(const char *start, struct sw_error *err)
{
	return sw_fail(err, SW_EINVAL,
		       "invalid interpolation at \"%.60s\"; write $$ for a literal dollar sign",
		       start);
}

static size_t name_length(const char *s)
{
	size_t n = 0;

	if (!isalpha((unsigned char)*s) && *s != '_')
		return 0;
	while (isalnum((unsigned char)s[n]) || s[n] == '_')
		n++;
	return n;
}

static const char *lookup_variable(struct walk *w, const char *name, size_t n)
{
	sw_autofree char *copy = sw_strndup(name, n);

	return w->env->getenv(w->env->arg, copy);
}

static void record_unset(struct walk *w, const char *name, size_t n)
{
	sw_autofree char *copy = sw_strndup(name, n);

	if (w->env->unset && !sw_strv_has(*w->env->unset, copy))
		*w->env->unset = sw_strv_add(*w->env->unset, copy);
}

/*
 * Parses the operator and the word that follow "${NAME", and appends either the variable's value or
 * the word.
 */
static int expand_operator(struct walk *w, const char *start, const char **cursor, const char *name,
			   size_t name_len, struct sw_buf *out, struct sw_error *err)
{
	const char *value = lookup_variable(w, name, name_len);
	bool colon = **cursor == ':';
	char op = (*cursor)[colon];
	bool present = value && (!colon || *value);
	struct sw_buf word = SW_BUF_INIT(RESULT_MAX);
	bool was_skipping = w->skip;
	int rc;

	if (op == 0 || strchr("-?+", op) == NULL)
		return invalid_syntax(start, err);
	*cursor += colon + 1;
	w->skip = was_skipping || (op == '-' && present) || (op == '+' && !present);
	rc = expand_string(w, cursor, true, &word, err);
	w->skip = was_skipping;
	if (rc == 0 && **cursor != '}')
		rc = invalid_syntax(start, err);
	if (rc == 0 && op == '?' && !present && !w->skip)
		rc = sw_fail(err, SW_EINVAL, "required variable %.*s is missing a value%s%s",
			     (int)name_len, name, word.len ? ": " : "", sw_buf_str(&word));
	if (rc == 0 && op == '+')
		sw_buf_adds(out, present ? sw_buf_str(&word) : "");
	else if (rc == 0)
		sw_buf_adds(out, present ? value : sw_buf_str(&word));
	sw_buf_fini(&word);
	return rc;
}

static int expand_variable(struct walk *w, const char **cursor, struct sw_buf *out,
			   struct sw_error *err)
{
	const char *start = *cursor, *name, *value;
	bool brace = (*cursor)[1] == '{';
	size_t n;

	name = *cursor + 1 + brace;
	n = name_length(name);
	if (n == 0)
		return invalid_syntax(start, err);
	*cursor = name + n;
	if (!brace || **cursor == '}') {
		value = lookup_variable(w, name, n);
		if (value == NULL && !w->skip)
			record_unset(w, name, n);
		sw_buf_adds(out, value ? value : "");
		*cursor += brace;
		return 0;
	}
	if (++w->depth > NESTING_MAX)
		return sw_fail(err, SW_EINVAL, "variables nested more than %d deep", NESTING_MAX);
	int rc = expand_operator(w, start, cursor, name, n, out, err);

	w->depth--;
	if (rc == 0)
		++*cursor;
	return rc;
}

/* Reads to the end of the string or, if `braced`, up to the closing brace. */
static int expand_string(struct walk *w, const char **cursor, bool braced, struct sw_buf *out,
			 struct sw_error *err)
{
	while (**cursor && !(braced && **cursor == '}')) {
		int rc = 0;

		if (**cursor != '$' || (braced && (*cursor)[1] != '$' && (*cursor)[1] != '{')) {
			sw_buf_addc(out, *(*cursor)++);
		} else if ((*cursor)[1] == '$') {
			sw_buf_addc(out, '$');
			*cursor += 2;
		} else {
			rc = expand_variable(w, cursor, out, err);
		}
		if (rc)
			return rc;
		if (out->overflow)
			return sw_fail(err, SW_ETOOBIG, "the value is larger than 1 MB");
	}
	return 0;
}

int interpolate(const char *s, const struct interpolate_env *env, char **ret, struct sw_error *err)
{
	struct walk w = {.env = env};
	struct sw_buf out = SW_BUF_INIT(RESULT_MAX);
	int rc = expand_string(&w, &s, false, &out, err);

	if (rc) {
		sw_buf_fini(&out);
		return rc;
	}
	*ret = sw_buf_take(&out);
	return 0;
}
