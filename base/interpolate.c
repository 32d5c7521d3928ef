#include "base/interpolate.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"

#include <ctype.h>

enum { NESTING_MAX = 16, RESULT_BYTES_MAX = 1 << 20 };

struct interpolation {
	const struct interpolate_env *env;
	const char *last_brace; /* the text's last "}", which closes a word in any case */
	int depth;
	/*
	 * A "word" is the text after an operator, as in ${NAME:-word}. This flag is true while we
	 * parse a word whose result will be discarded. Unset variables in such a word are ignored.
	 */
	bool in_unused_word;
};

static int expand_string(struct interpolation *state, const char **cursor, bool inside_braces,
			 struct sw_buf *out, struct sw_error *err);

/* The message quotes nothing, since the text may be a password. */
static int fail_invalid_syntax(struct sw_error *err)
{
	return sw_fail(err, SW_EINVAL, "invalid interpolation; write $$ for a literal dollar sign");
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

static const char *lookup_variable(struct interpolation *state, const char *name, size_t name_len)
{
	sw_autofree char *name_copy = sw_strndup(name, name_len);

	return state->env->getenv(state->env->arg, name_copy);
}

static void record_unset(struct interpolation *state, const char *name, size_t name_len)
{
	sw_autofree char *name_copy = sw_strndup(name, name_len);

	if (state->env->unset_names && !sw_strv_has(*state->env->unset_names, name_copy))
		*state->env->unset_names = sw_strv_add(*state->env->unset_names, name_copy);
}

void interpolate_uses_fini(struct interpolate_uses *uses)
{
	sw_strv_free(uses->filled);
	sw_strv_free(uses->empty);
	sw_strv_free(uses->defaulted);
}

static void record_outcome(struct interpolation *state, const char *name, bool gave_text)
{
	struct interpolate_uses *uses = state->env->uses;

	if (uses == NULL || state->in_unused_word)
		return;
	sw_autofree char *name_copy = sw_strndup(name, name_length(name));
	bool has_value = !sw_is_empty(state->env->getenv(state->env->arg, name_copy));
	char ***list = has_value ? &uses->filled : &uses->empty;

	if ((has_value || !gave_text) && !sw_strv_has(*list, name_copy))
		*list = sw_strv_add(*list, name_copy);
	const char *op = name + name_length(name);
	bool has_default = op[*op == ':'] == '-' && name[-1] == '{';

	if (has_default && gave_text && !sw_strv_has(uses->defaulted, name_copy))
		uses->defaulted = sw_strv_add(uses->defaulted, name_copy);
}

/* The variable's name is followed by its operator and word, if any, which reach up to `end`. */
static void report_use(const struct interpolate_env *env, const char *name, const char *end)
{
	if (env->on_variable == NULL)
		return;
	size_t name_len = name_length(name);
	sw_autofree char *name_copy = sw_strndup(name, name_len);
	sw_autofree char *rest = sw_strndup(name + name_len, (size_t)(end - name) - name_len);
	const char *op = rest + (*rest == ':');

	env->on_variable(env->arg, name_copy, *op, op + (*op != 0));
}

/*
 * Expands an expression such as ${NAME:-word}, with `*cursor` just past NAME. The operator
 * determines what is appended to `out`: the variable's value, the word, or nothing.
 */
static int expand_operator(struct interpolation *state, const char **cursor, const char *name,
			   size_t name_len, struct sw_buf *out, struct sw_error *err)
{
	const char *value = lookup_variable(state, name, name_len);
	bool has_colon = **cursor == ':';
	char op = (*cursor)[has_colon];
	bool is_set = value && (!has_colon || *value);
	struct sw_buf word = SW_BUF_INIT(RESULT_BYTES_MAX);
	bool was_in_unused_word = state->in_unused_word;
	int rc;

	if (op == 0 || strchr("-?+", op) == NULL)
		return fail_invalid_syntax(err);
	*cursor += has_colon + 1;
	state->in_unused_word = was_in_unused_word || (op == '+' ? !is_set : is_set);
	rc = expand_string(state, cursor, /* inside_braces */ true, &word, err);
	state->in_unused_word = was_in_unused_word;
	if (rc == 0 && **cursor != '}')
		rc = fail_invalid_syntax(err);
	if (rc == 0 && op == '?' && !is_set && !state->in_unused_word)
		rc = sw_fail(err, SW_EINVAL, "required variable %.*s is missing a value%s%s",
			     (int)name_len, name, word.len ? ": " : "", sw_buf_str(&word));
	if (rc == 0 && op == '+')
		sw_buf_add_str(out, is_set ? sw_buf_str(&word) : "");
	else if (rc == 0)
		sw_buf_add_str(out, is_set ? value : sw_buf_str(&word));
	sw_buf_fini(&word);
	return rc;
}

static int expand_variable(struct interpolation *state, const char **cursor, struct sw_buf *out,
			   struct sw_error *err)
{
	const char *name, *value;
	bool has_brace = (*cursor)[1] == '{';
	size_t name_len, len_before = out->len;

	name = *cursor + 1 + has_brace;
	name_len = name_length(name);
	if (name_len == 0)
		return fail_invalid_syntax(err);
	*cursor = name + name_len;
	if (!has_brace || **cursor == '}') {
		value = lookup_variable(state, name, name_len);
		if (value == NULL && !state->in_unused_word)
			record_unset(state, name, name_len);
		sw_buf_add_str(out, value ? value : "");
		record_outcome(state, name, /* gave_text */ out->len > len_before);
		report_use(state->env, name, *cursor);
		*cursor += has_brace;
		return 0;
	}
	if (++state->depth > NESTING_MAX)
		return sw_fail(err, SW_EINVAL, "variables are nested more than %d levels deep",
			       NESTING_MAX);
	int rc = expand_operator(state, cursor, name, name_len, out, err);

	state->depth--;
	if (rc != 0)
		return rc;
	record_outcome(state, name, /* gave_text */ out->len > len_before);
	report_use(state->env, name, *cursor);
	++*cursor;
	return 0;
}

static bool is_plain_character(const struct interpolate_env *env, const char *p, bool inside_braces)
{
	if (*p != '$')
		return true;
	if (p[1] == '$' || p[1] == '{')
		return false;
	if (inside_braces && !env->compose_rules)
		return true;
	return name_length(p + 1) == 0 && !env->refuse_stray_dollars;
}

/*
 * Expands the text up to the end of the string or, if `inside_braces` is true, up to the closing
 * brace.
 */
static int expand_string(struct interpolation *state, const char **cursor, bool inside_braces,
			 struct sw_buf *out, struct sw_error *err)
{
	const char *last_brace =
		inside_braces && state->env->compose_rules ? state->last_brace : NULL;
	size_t n_open = 0;

	while (**cursor &&
	       !(inside_braces && **cursor == '}' && (n_open == 0 || *cursor == last_brace))) {
		int rc = 0;

		if (is_plain_character(state->env, *cursor, inside_braces)) {
			if (last_brace)
				n_open = n_open + (**cursor == '{') - (**cursor == '}');
			sw_buf_add_char(out, *(*cursor)++);
		} else if ((*cursor)[1] == '$') {
			sw_buf_add_char(out, '$');
			*cursor += 2;
		} else {
			rc = expand_variable(state, cursor, out, err);
		}
		if (rc)
			return rc;
		if (out->overflow)
			return sw_fail(err, SW_ETOOBIG, "the value is larger than 1 MB");
	}
	return 0;
}

int interpolate(const char *text, const struct interpolate_env *env, char **ret,
		struct sw_error *err)
{
	struct interpolation state = {.env = env, .last_brace = strrchr(text, '}')};
	struct sw_buf out = SW_BUF_INIT(RESULT_BYTES_MAX);
	int rc = expand_string(&state, &text, /* inside_braces */ false, &out, err);

	if (rc) {
		sw_buf_fini(&out);
		return rc;
	}
	*ret = sw_buf_take(&out);
	return 0;
}
