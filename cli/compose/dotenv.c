#include "cli/compose/dotenv.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

enum { VALUE_BYTES_MAX = 1 << 20, VARIABLES_MAX = 10000 };

struct parser {
	const char *text, *pos;
	const struct interpolate_env *env;
	struct sw_strmap *variables;
	size_t value_bytes; /* total size of the values */
	struct dotenv_position *error_pos;
	struct sw_error *err;
};

/* Looks up a variable in the environment first, and then among those defined on earlier lines. */
static const char *dotenv_lookup(void *arg, const char *name)
{
	const struct parser *parser = arg;
	const char *from_env = parser->env->getenv(parser->env->arg, name);

	return from_env != NULL ? from_env : sw_strmap_get(parser->variables, name);
}

static int fail_at(struct parser *parser, const char *pos, const char *message)
{
	*parser->error_pos = (struct dotenv_position){1, 1};
	for (const char *p = parser->text; p < pos; p++) {
		if (*p == '\n')
			*parser->error_pos =
				(struct dotenv_position){parser->error_pos->line + 1, 1};
		else if (((unsigned char)*p & 0xc0) != 0x80) /* count characters, not bytes */
			parser->error_pos->col++;
	}
	return sw_fail(parser->err, SW_EINVAL, "%s", message);
}

static void skip_blanks(struct parser *parser)
{
	while (*parser->pos == ' ' || *parser->pos == '\t' || *parser->pos == '\r')
		parser->pos++;
}

static void skip_line(struct parser *parser)
{
	parser->pos += strcspn(parser->pos, "\n");
}

/*
 * Expands the variables in `text`. Returns an unchanged copy if that fails, for example because of
 * a stray dollar sign.
 */
static char *expand_variables(struct parser *parser, const char *text)
{
	const struct interpolate_env env = {.getenv = dotenv_lookup, .arg = parser};
	struct sw_error ignored;
	char *value;

	return interpolate(text, &env, &value, &ignored) == 0 ? value : sw_strdup(text);
}

/* Returns the character that `c` stands for after a backslash. */
static char unescape(char c)
{
	switch (c) {
	case 'n':
		return '\n';
	case 'r':
		return '\r';
	case 't':
		return '\t';
	default:
		return c;
	}
}

static int parse_quoted(struct parser *parser, char quote, char **ret)
{
	struct sw_buf b = SW_BUF_INIT(VALUE_BYTES_MAX);
	const char *start = parser->pos;

	for (parser->pos++; *parser->pos != quote; parser->pos++) {
		if (*parser->pos == 0) {
			sw_buf_fini(&b);
			return fail_at(parser, start, "this quote is not closed");
		}
		if (quote == '"' && *parser->pos == '\\' && parser->pos[1] != 0) {
			parser->pos++;
			if (*parser->pos == '$')
				sw_buf_add_str(&b, "$$"); /* expand_variables turns this into $ */
			else
				sw_buf_add_char(&b, unescape(*parser->pos));
		} else {
			sw_buf_add_char(&b, *parser->pos);
		}
	}
	parser->pos++;
	*ret = quote == '"' ? expand_variables(parser, sw_buf_str(&b)) : sw_strdup(sw_buf_str(&b));
	sw_buf_fini(&b);
	skip_blanks(parser);
	if (*parser->pos != 0 && *parser->pos != '\n' && *parser->pos != '#') {
		free(*ret);
		return fail_at(parser, parser->pos, "unexpected text after the closing quote");
	}
	return 0;
}

static char *parse_unquoted(struct parser *parser)
{
	const char *start = parser->pos, *end = start;

	while (*end != 0 && *end != '\n' && !(*end == '#' && isspace((unsigned char)end[-1])))
		end++;
	while (end > start && isspace((unsigned char)end[-1]))
		end--;
	sw_autofree char *text = sw_strndup(start, (size_t)(end - start));

	return expand_variables(parser, text);
}

static size_t name_length(const char *p)
{
	size_t n = 0;

	while (isalnum((unsigned char)p[n]) || (p[n] != 0 && strchr("_.-", p[n]) != NULL))
		n++;
	return n;
}

static int parse_line(struct parser *parser)
{
	const char *start = parser->pos, *after_export = sw_skip_prefix(start, "export ");
	sw_autofree char *name = NULL;
	char *value = NULL;
	int rc = 0;

	parser->pos = after_export != NULL ? after_export : parser->pos;
	skip_blanks(parser);
	name = sw_strndup(parser->pos, name_length(parser->pos));
	parser->pos += strlen(name);
	skip_blanks(parser);
	if (*name == 0 || (*parser->pos != '=' && *parser->pos != 0 && *parser->pos != '\n' &&
			   *parser->pos != '#'))
		return fail_at(parser, start, "expected NAME=VALUE");
	if (parser->variables->n_entries >= VARIABLES_MAX)
		return fail_at(parser, start, "more than 10000 variables");
	if (*parser->pos != '=') {
		value = sw_strdup(parser->env->getenv(parser->env->arg, name));
	} else {
		parser->pos++;
		skip_blanks(parser);
		if (*parser->pos == '"' || *parser->pos == '\'')
			rc = parse_quoted(parser, *parser->pos, &value);
		else
			value = parse_unquoted(parser);
	}
	if (rc != 0 || value == NULL)
		return rc;
	parser->value_bytes += strlen(value);
	free(sw_strmap_set(parser->variables, name, value));
	return parser->value_bytes <= VALUE_BYTES_MAX
		       ? 0
		       : fail_at(parser, start, "the total size of the values exceeds 1 MB");
}

int dotenv_parse(const char *text, const struct interpolate_env *env, struct sw_strmap *variables,
		 struct dotenv_position *error_pos, struct sw_error *err)
{
	struct parser parser = {
		.env = env, .variables = variables, .error_pos = error_pos, .err = err};
	int rc = 0;

	/* Skip a UTF-8 byte order mark. */
	parser.text = parser.pos = strncmp(text, "\xef\xbb\xbf", 3) == 0 ? text + 3 : text;

	while (rc == 0 && *parser.pos != 0) {
		skip_blanks(&parser);
		if (*parser.pos != '#' && *parser.pos != '\n' && *parser.pos != 0)
			rc = parse_line(&parser);
		skip_line(&parser);
		parser.pos += *parser.pos == '\n';
	}
	return rc;
}
