/* Formats the merged stack file as JSON or as YAML. */
#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/compose/load.h"

#include <ctype.h>
#include <jansson.h>
#include <strings.h>

enum { OUTPUT_BYTES_MAX = 64 << 20 };

static json_t *to_json(const struct yaml_node *n)
{
	json_t *json;

	if (n->kind == YAML_SCALAR) {
		if (yaml_is_null(n))
			return json_null();
		if (n->print_unquoted) {
			json = json_loads(n->text, JSON_DECODE_ANY, NULL);
			if (json)
				return json;
		}
		return json_string(n->text);
	}
	json = n->kind == YAML_SEQ ? json_array() : json_object();
	for (size_t i = 0; i < n->n_children; i++)
		if (n->kind == YAML_SEQ)
			json_array_append_new(json, to_json(n->items[i]));
		else
			json_object_set_new(json, n->pairs[i].key->text,
					    to_json(n->pairs[i].value));
	return json;
}

char *format_as_json(const struct yaml_node *root)
{
	json_t *json = to_json(root);
	char *text = json_dumps(json, JSON_INDENT(2) | JSON_SORT_KEYS), *with_newline;

	json_decref(json);
	with_newline = sw_asprintf("%s\n", text ? text : "");
	free(text);
	return with_newline;
}

struct printer {
	struct sw_buf out;
	bool has_few_quotes;
};

/* Whether some YAML parser would read the text as a boolean, a null, a number, a time or a date. */
static bool may_have_type(const char *s)
{
	static const char *const keywords[] = {"true", "false", "null", "yes",  "no",   "on", "off",
					       "y",    "n",     "~",    ".inf", ".nan", "<<", "="};
	const char *unsigned_text = s + (*s == '-' || *s == '+');
	size_t n_digits = strspn(unsigned_text, "0123456789");
	double number;

	for (size_t i = 0; i < SW_COUNT(keywords); i++)
		if (strcasecmp(*unsigned_text == '.' ? unsigned_text : s, keywords[i]) == 0)
			return true;
	if (isalpha((unsigned char)*s) || sw_streq(s, "."))
		return false;
	if (unit_parse_float(s, &number) || (n_digits == 4 && unsigned_text[n_digits] == '-'))
		return true;
	return unsigned_text[strspn(unsigned_text, "0123456789_:.")] == 0 &&
	       strchr(s, '.') == strrchr(s, '.');
}

/* Whether the text has nothing that YAML's syntax would take for its own, outside of [] and {}. */
static bool is_plain(const char *s)
{
	for (const char *c = s; *c != 0; c++)
		if (*c < ' ' || *c > '~')
			return false;
	return strchr(" ?:,[]{}#&*!|>'\"%@`", *s) == NULL && sw_skip_prefix(s, "- ") == NULL &&
	       strstr(s, ": ") == NULL && strstr(s, " #") == NULL && !sw_ends_with(s, ":") &&
	       !sw_ends_with(s, " ");
}

/* Whether every YAML parser would read the text as a string even without quotes. */
static bool is_safe_unquoted(const struct printer *p, const char *s)
{
	if (may_have_type(s))
		return false;
	if (p->has_few_quotes)
		return is_plain(s);
	if (!isalpha((unsigned char)*s) && *s != '/')
		return false;
	return s[strspn(s,
			"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./@")] ==
	       0;
}

/*
 * Appends a scalar, in quotes if necessary. `n` is the node that holds `text`, or NULL if `text` is
 * a key.
 */
static void append_scalar(struct printer *p, const struct yaml_node *n, const char *text)
{
	json_t *json;
	char *quoted;

	if (n && yaml_is_null(n)) {
		sw_buf_add_str(&p->out, "null");
		return;
	}
	if ((n && n->print_unquoted) || is_safe_unquoted(p, text)) {
		sw_buf_add_str(&p->out, text);
		return;
	}
	/* A JSON string is also a valid double-quoted YAML string. */
	json = json_string(text);
	quoted = json ? json_dumps(json, JSON_ENCODE_ANY) : NULL;
	sw_buf_add_str(&p->out, quoted ? quoted : "\"\"");
	free(quoted);
	json_decref(json);
}

static int compare_pair_keys(const void *pa, const void *pb)
{
	const struct yaml_pair *a = pa, *b = pb;

	return strcmp(a->key->text, b->key->text);
}

static void append_node(struct printer *p, const struct yaml_node *n, int indent, bool after_dash);

static void append_pairs(struct printer *p, const struct yaml_node *n, int indent, bool after_dash)
{
	sw_autofree struct yaml_pair *sorted =
		sw_memdup(n->pairs, n->n_children * sizeof *n->pairs);

	if (!n->keeps_order)
		qsort(sorted, n->n_children, sizeof *sorted, compare_pair_keys);
	for (size_t i = 0; i < n->n_children; i++) {
		if (i > 0 || !after_dash)
			sw_buf_addf(&p->out, "%*s", indent, "");
		append_scalar(p, NULL, sorted[i].key->text);
		sw_buf_add_char(&p->out, ':');
		append_node(p, sorted[i].value, indent + 2, false);
	}
}

/*
 * Appends a value and a newline. The caller has already begun the line: with "-" if `after_dash` is
 * true, and with "key:" otherwise.
 */
static void append_node(struct printer *p, const struct yaml_node *n, int indent, bool after_dash)
{
	if (n->kind == YAML_SCALAR) {
		sw_buf_add_char(&p->out, ' ');
		append_scalar(p, n, n->text);
		sw_buf_add_char(&p->out, '\n');
	} else if (n->n_children == 0) {
		sw_buf_add_str(&p->out, n->kind == YAML_SEQ ? " []\n" : " {}\n");
	} else if (n->kind == YAML_MAP) {
		sw_buf_add_char(&p->out, after_dash ? ' ' : '\n');
		append_pairs(p, n, indent, after_dash);
	} else {
		sw_buf_add_char(&p->out, '\n');
		for (size_t i = 0; i < n->n_children; i++) {
			sw_buf_addf(&p->out, "%*s-", indent, "");
			append_node(p, n->items[i], indent + 2, true);
		}
	}
}

char *format_as_yaml(const struct yaml_node *root, bool has_few_quotes)
{
	struct printer p = {SW_BUF_INIT(OUTPUT_BYTES_MAX), has_few_quotes};

	if (root->n_children > 0)
		append_pairs(&p, root, 0, false);
	return p.out.len ? sw_buf_take(&p.out) : sw_strdup("{}\n");
}
