/*
 * Renders Go-style templates. A template is evaluated as it is parsed, with limits on the nesting
 * depth and the amount of work. As in Go, `dot` is the current value, which a template refers to
 * as ".".
 */
#include "base/template.h"

#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/template_functions.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

/*
 * Work is counted in steps. An action ({{...}}) costs one step, and so does a list element. Text
 * costs one step for every BYTES_PER_STEP bytes.
 */
enum { MAX_STEPS = 1 << 20, BYTES_PER_STEP = 64, MAX_VARIABLES = 32 };

struct variable {
	const char *name; /* points to the leading $ in the template's text */
	json_t *value;
};

/* The variables on the left of := or = in an assignment. */
struct assignees {
	const char *names[2];
	size_t n;
	bool declares; /* the operator is := rather than = */
};

/* The state of one evaluation. */
struct eval {
	const char *begin;                      /* the template's text */
	const char *p;                          /* the current position in the text */
	const struct template_options *options; /* set only by template_render_strict */
	struct sw_buf *out;
	struct sw_error *err;
	unsigned depth;
	size_t n_steps;
	bool skipping;                            /* inside a branch that is not taken */
	const json_t *root;                       /* the template's data */
	struct variable variables[MAX_VARIABLES]; /* those in scope, innermost last */
	size_t n_variables;
};

static int eval_block(struct eval *e, const json_t *dot, const char **ret_keyword);

/* Fails with a message that begins with "template:LINE:COLUMN: ". */
static int fail_at(struct eval *e, const char *fmt, ...)
{
	unsigned line = 1, column = 1;
	char message[160];
	va_list ap;

	for (const char *c = e->begin; c < e->p; c++) {
		line += *c == '\n';
		column = *c == '\n' ? 1 : column + 1;
	}
	va_start(ap, fmt);
	vsnprintf(message, sizeof message, fmt, ap);
	va_end(ap);
	if (e->options != NULL)
		return sw_fail(e->err, SW_EINVAL, "template:%u:%u: %s", line, column, message);
	return sw_fail(e->err, SW_EINVAL, "template:%u:%u: %s near \"%.20s\"", line, column,
		       message, e->p);
}

/*
 * Whether the template is only being checked for errors. In that mode, null stands for an unknown
 * value.
 */
static bool is_check_only(const struct eval *e)
{
	return e->options != NULL && e->options->check_only;
}

static void skip_spaces(struct eval *e)
{
	while (isspace((unsigned char)*e->p))
		e->p++;
}

/* ---- variables ---- */

/* The length of the variable name at `p`, including the $. */
static size_t variable_name_length(const char *p)
{
	size_t n = 1;

	while (isalnum((unsigned char)p[n]) || p[n] == '_')
		n++;
	return n;
}

/* If the variable is not in scope, sets the error and returns NULL. */
static struct variable *find_variable(struct eval *e, const char *name)
{
	size_t n = variable_name_length(name);

	for (size_t i = e->n_variables; i-- > 0;)
		if (variable_name_length(e->variables[i].name) == n &&
		    strncmp(e->variables[i].name, name, n) == 0)
			return &e->variables[i];
	e->p = name;
	fail_at(e, "undefined variable \"%.*s\"", (int)n, name);
	return NULL;
}

/* Drops all variables except those that belong to enclosing scopes. */
static void end_scope(struct eval *e, size_t n_outer_variables)
{
	while (e->n_variables > n_outer_variables)
		json_decref(e->variables[--e->n_variables].value);
}

/*
 * Reads the start of an assignment, such as "$a =" or "$a, $b :=". If the text is not an
 * assignment, nothing is consumed.
 */
static struct assignees read_assignees(struct eval *e)
{
	struct assignees assignees = {0};
	const char *start;

	skip_spaces(e);
	for (start = e->p; *e->p == '$' && assignees.n < SW_COUNT(assignees.names);
	     skip_spaces(e)) {
		assignees.names[assignees.n++] = e->p;
		e->p += variable_name_length(e->p);
		skip_spaces(e);
		assignees.declares = sw_skip_prefix(e->p, ":=") != NULL;
		if (assignees.declares || *e->p == '=') {
			e->p += assignees.declares ? 2 : 1;
			return assignees;
		}
		if (*e->p != ',')
			break;
		e->p++;
	}
	e->p = start;
	return (struct assignees){0};
}

/* Declares or assigns a variable. The caller keeps its reference to `value`. */
static int set_variable(struct eval *e, const char *name, bool declares, json_t *value)
{
	struct variable *v;

	if (declares && e->n_variables == MAX_VARIABLES) {
		e->p = name;
		return fail_at(e, "too many variables");
	}
	if (declares) {
		e->variables[e->n_variables++] = (struct variable){name, json_incref(value)};
		return 0;
	}
	if ((v = find_variable(e, name)) == NULL)
		return SW_EINVAL;
	if (e->skipping && !is_check_only(e))
		return 0;
	/*
	 * When the template is only being checked, we can't tell which branches will be taken, so
	 * the variable's value is unknown from here on.
	 */
	value = is_check_only(e) ? json_null() : json_incref(value);
	json_decref(v->value);
	v->value = value;
	return 0;
}

/* ---- expressions ---- */

static int eval_pipeline(struct eval *e, const json_t *dot, json_t **ret);

/*
 * Whether the JSON object represents a Go struct rather than a map (such as labels). An object
 * counts as a struct if all its keys begin with a capital letter. The difference matters because a
 * template may refer to a missing map key, but not to a missing struct field.
 */
static bool is_go_struct(const json_t *v)
{
	const char *key;
	json_t *element;

	if (!json_is_object(v) || json_object_size(v) == 0)
		return false;
	json_object_foreach ((json_t *)v, key, element)
		if (!isupper((unsigned char)key[0]))
			return false;
	return true;
}

/* Called when `v` lacks the field `name`. Returns 0 if the field is allowed to be missing. */
static int handle_missing_field(struct eval *e, const json_t *v, const char *name)
{
	if (e->options == NULL && !e->skipping && is_go_struct(v))
		return fail_at(e, "can't evaluate field %.64s", name);
	if (json_is_null(v) && is_check_only(e))
		return 0; /* the value is not known yet */
	if (e->options == NULL || (e->skipping && !is_check_only(e)))
		return 0;
	return fail_at(e, "can't evaluate field %.64s", name);
}

/* Follows a path such as .Spec.Name, starting at the value `from`. The path may be empty. */
static int eval_field_path(struct eval *e, const json_t *from, json_t **ret)
{
	const json_t *v = from;

	while (*e->p == '.') {
		char name[128];
		size_t n = 0;

		while (n < sizeof name - 1 &&
		       (isalnum((unsigned char)e->p[n + 1]) || e->p[n + 1] == '_'))
			n++;
		if (n == 0) {
			e->p++;
			break;
		}
		memcpy(name, e->p + 1, n);
		name[n] = 0;
		const json_t *next = json_is_object(v) ? json_object_get(v, name) : NULL;

		if (next == NULL && handle_missing_field(e, v, name) != 0)
			return SW_EINVAL;
		v = next != NULL ? next : is_check_only(e) ? json_null() : NULL;
		e->p += n + 1;
	}
	*ret = v != NULL ? json_incref((json_t *)v) : json_null();
	return 0;
}

static int eval_string(struct eval *e, json_t **ret)
{
	struct sw_buf b = SW_BUF_INIT(TEMPLATE_MAX_STRING_BYTES);
	char quote = *e->p++;

	for (; *e->p != 0 && *e->p != quote; e->p++) {
		char c = *e->p;

		if (c == '\\' && quote == '"' && e->p[1] != 0) {
			c = *++e->p;
			c = c == 'n' ? '\n' : c == 't' ? '\t' : c == 'r' ? '\r' : c;
		}
		sw_buf_add_char(&b, c);
	}
	if (*e->p == quote) {
		e->p++;
		*ret = template_new_string(sw_buf_str(&b), b.len);
		sw_buf_fini(&b);
		return 0;
	}
	sw_buf_fini(&b);
	return fail_at(e, "unterminated quoted string");
}

/* Parses the literal `true` or `false` into *ret. Returns whether it found one. */
static bool eval_boolean(struct eval *e, json_t **ret)
{
	const char *after_true = sw_skip_prefix(e->p, "true"),
		   *after_false = sw_skip_prefix(e->p, "false");
	const char *rest = after_true != NULL ? after_true : after_false;

	if (rest == NULL || isalnum((unsigned char)*rest))
		return false;
	e->p = rest;
	*ret = json_boolean(after_true != NULL);
	return true;
}

/* Evaluates a variable and any fields after it. A lone $ refers to the template's data. */
static int eval_variable(struct eval *e, json_t **ret)
{
	size_t name_len = variable_name_length(e->p);
	const struct variable *variable = name_len > 1 ? find_variable(e, e->p) : NULL;

	if (name_len > 1 && variable == NULL)
		return SW_EINVAL;
	e->p += name_len;
	return eval_field_path(e, variable != NULL ? variable->value : e->root, ret);
}

static int eval_parentheses(struct eval *e, const json_t *dot, json_t **ret)
{
	sw_autojson json_t *v = NULL;
	int rc;

	e->p++;
	if ((rc = eval_pipeline(e, dot, &v)) != 0)
		return rc;
	if (*e->p != ')')
		return fail_at(e, "unclosed left paren");
	e->p++;
	/* In check-only mode, `v` is only a placeholder, so any field name is accepted. */
	return eval_field_path(e, is_check_only(e) && *e->p == '.' ? json_null() : v, ret);
}

static int eval_operand(struct eval *e, const json_t *dot, json_t **ret)
{
	char *end;

	if (*e->p == '"' || *e->p == '`')
		return eval_string(e, ret);
	if (*e->p == '.')
		return eval_field_path(e, dot, ret);
	if (*e->p == '$')
		return eval_variable(e, ret);
	if (eval_boolean(e, ret))
		return 0;
	if (*e->p == '(')
		return eval_parentheses(e, dot, ret);
	if (isdigit((unsigned char)*e->p) || *e->p == '-') {
		long long v = strtoll(e->p, &end, 10);

		if (end == e->p)
			return fail_at(e, "bad number syntax");
		e->p = end;
		*ret = json_integer(v);
		return 0;
	}
	return fail_at(e, "expected a value");
}

/* Whether `name` is one of the extra functions that the caller lists in template_options. */
static bool is_extra_function(const struct eval *e, const char *name)
{
	const char *const *extra = e->options != NULL ? e->options->extra_function_names : NULL;

	while (extra != NULL && *extra != NULL && !sw_streq(*extra, name))
		extra++;
	return extra != NULL && *extra != NULL;
}

static int call_extra_function(struct eval *e, const char *name, json_t *const *args, size_t n_args,
			       json_t **ret)
{
	struct sw_error err = {0};

	if (n_args != 1 ||
	    !(json_is_string(args[0]) || (json_is_null(args[0]) && is_check_only(e))))
		return fail_at(e, "%s: expected one string", name);
	if (e->skipping || is_check_only(e)) {
		*ret = json_string("");
		return 0;
	}
	if (e->options->lookup(e->options->arg, name, json_string_value(args[0]), ret, &err) == 0)
		return 0;
	return fail_at(e, "%s", err.msg);
}

/* The number of steps that it takes to process `v`. */
static size_t value_cost(const json_t *v)
{
	return json_string_length(v) / BYTES_PER_STEP + json_array_size(v);
}

static int apply_function(struct eval *e, const char *name, json_t *const *args, size_t n_args,
			  json_t **ret)
{
	const struct template_function *f = template_find_function(name);

	if (is_extra_function(e, name))
		return call_extra_function(e, name, args, n_args, ret);
	if (f == NULL)
		return fail_at(e, "function \"%s\" not defined", name);
	if (n_args < f->min_args || n_args > f->max_args)
		return fail_at(e, "wrong number of args for %s", name);
	for (size_t i = 0; i < n_args; i++) {
		if (json_string_length(args[i]) > TEMPLATE_MAX_STRING_BYTES)
			return fail_at(e, "an argument of %s is too long", name);
		e->n_steps += value_cost(args[i]);
	}
	if (e->n_steps > MAX_STEPS)
		return fail_at(e, "too complex to evaluate");
	if ((*ret = f->call(args, n_args)) != NULL) {
		e->n_steps += value_cost(*ret);
		return 0;
	}
	if (!e->skipping && !is_check_only(e))
		return fail_at(e, "invalid arguments for %s", name);
	/* When skipping or only checking, the arguments may be placeholders, so don't fail. */
	*ret = json_null();
	return 0;
}

static bool is_end_of_arguments(const char *p)
{
	return *p == 0 || strchr("|)}", *p) != NULL || sw_skip_prefix(p, "-}}") != NULL;
}

/* `piped_value` is the value from the left of a |, or NULL. It becomes the last argument. */
static int eval_call(struct eval *e, const json_t *dot, json_t *piped_value, json_t **ret)
{
	const char *begin = e->p, *end;
	json_t *args[TEMPLATE_MAX_ARGS + 1];
	char name[32];
	size_t n_args = 0, name_len = 0;
	int rc = 0;

	while (name_len < sizeof name - 1 && isalpha((unsigned char)e->p[name_len]))
		name_len++;
	memcpy(name, e->p, name_len);
	name[name_len] = 0;
	e->p += name_len;
	for (skip_spaces(e); rc == 0 && n_args < TEMPLATE_MAX_ARGS && !is_end_of_arguments(e->p);
	     skip_spaces(e))
		if ((rc = eval_operand(e, dot, &args[n_args])) == 0)
			n_args++;
	if (rc == 0 && piped_value != NULL)
		args[n_args++] = json_incref(piped_value);
	end = e->p;
	if (rc == 0) {
		e->p = begin; /* the position for error messages */
		rc = apply_function(e, name, args, n_args, ret);
		e->p = end;
	}
	for (size_t i = 0; i < n_args; i++)
		json_decref(args[i]);
	return rc;
}

static int eval_pipeline(struct eval *e, const json_t *dot, json_t **ret)
{
	json_t *v = NULL;
	int rc;

	if (++e->depth > TEMPLATE_MAX_DEPTH || ++e->n_steps > MAX_STEPS)
		return fail_at(e, "nested too deeply, or too complex");
	for (;;) {
		json_t *next = NULL;

		skip_spaces(e);
		if (v == NULL && eval_boolean(e, &next))
			rc = 0;
		else if (isalpha((unsigned char)*e->p))
			rc = eval_call(e, dot, v, &next);
		else
			rc = v == NULL ? eval_operand(e, dot, &next)
				       : fail_at(e, "expected a function");
		json_decref(v);
		if (rc != 0)
			return rc;
		v = next;
		skip_spaces(e);
		if (*e->p != '|')
			break;
		e->p++;
	}
	e->depth--;
	*ret = v;
	return 0;
}

/* ---- actions ---- */

/* Evaluates a pipeline and assigns its value to the variable in `assignees`, if there is one. */
static int eval_assignment(struct eval *e, const json_t *dot, const struct assignees *assignees,
			   json_t **ret)
{
	sw_autojson json_t *v = NULL;
	int rc;

	if (assignees->n > 1) {
		e->p = assignees->names[0];
		return fail_at(e, "only range can declare two variables");
	}
	if ((rc = eval_pipeline(e, dot, &v)) != 0 ||
	    (assignees->n == 1 &&
	     (rc = set_variable(e, assignees->names[0], assignees->declares, v)) != 0))
		return rc;
	*ret = take_ptr(&v);
	return 0;
}

static int read_action_end(struct eval *e)
{
	skip_spaces(e);
	if (strncmp(e->p, "-}}", 3) == 0) {
		e->p += 3;
		skip_spaces(e);
		return 0;
	}
	if (strncmp(e->p, "}}", 2) != 0)
		return fail_at(e, "expected }}");
	e->p += 2;
	return 0;
}

/* Evaluates a block if `is_taken` is set, and otherwise only parses it. */
static int eval_branch(struct eval *e, const json_t *dot, bool is_taken, const char **ret_keyword)
{
	bool was_skipping = e->skipping;
	int rc;

	e->skipping = was_skipping || !is_taken;
	rc = eval_block(e, dot, ret_keyword);
	e->skipping = was_skipping;
	return rc;
}

/*
 * Evaluates the condition of an `if` or `else if`. If an earlier branch was taken, the condition is
 * only parsed.
 */
static int eval_condition(struct eval *e, const json_t *dot, bool earlier_branch_taken, bool *ret)
{
	const struct assignees assignees = read_assignees(e);
	bool was_skipping = e->skipping;
	json_t *v;
	int rc;

	e->skipping = was_skipping || earlier_branch_taken;
	rc = eval_assignment(e, dot, &assignees, &v);
	e->skipping = was_skipping;
	if (rc != 0)
		return rc;
	*ret = template_is_true(v);
	json_decref(v);
	return read_action_end(e);
}

static int eval_if(struct eval *e, const json_t *dot)
{
	const char *keyword = "";
	bool any_taken = false, is_true;
	int rc;

	do {
		if ((rc = eval_condition(e, dot, any_taken, &is_true)) != 0 ||
		    (rc = eval_branch(e, dot, is_true && !any_taken, &keyword)) != 0)
			return rc;
		any_taken |= is_true;
	} while (sw_streq(keyword, "else if"));
	if (sw_streq(keyword, "else"))
		rc = eval_branch(e, dot, !any_taken, &keyword);
	return rc == 0 && !sw_streq(keyword, "end") ? fail_at(e, "{{if}} without {{end}}") : rc;
}

static int eval_with(struct eval *e, const json_t *dot)
{
	const struct assignees assignees = read_assignees(e);
	const char *keyword = "";
	json_t *v;
	bool is_true;
	int rc = eval_assignment(e, dot, &assignees, &v);

	if (rc != 0)
		return rc;
	is_true = template_is_true(v);
	rc = read_action_end(e);
	if (rc == 0)
		rc = eval_branch(e, v, is_true, &keyword);
	if (rc == 0 && sw_streq(keyword, "else"))
		rc = eval_branch(e, dot, !is_true, &keyword);
	json_decref(v);
	return rc == 0 && !sw_streq(keyword, "end") ? fail_at(e, "{{with}} without {{end}}") : rc;
}

static int compare_keys(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

/*
 * Returns the keys of `v` in sorted order, which is how Go's `range` visits them. Returns NULL if
 * `v` is not a map.
 */
static char **sorted_keys(json_t *v)
{
	size_t n = 0;
	const char *key;
	char **keys;
	json_t *element;

	if (!json_is_object(v))
		return NULL;
	keys = sw_new_n(char *, json_object_size(v) + 1);
	json_object_foreach (v, key, element)
		keys[n++] = (char *)key;
	qsort(keys, n, sizeof *keys, compare_keys);
	return keys;
}

/*
 * Evaluates the body of a loop once. If the loop has one variable, it receives the element. If the
 * loop has two, they receive the key (or index) and the element.
 */
static int eval_iteration(struct eval *e, const struct assignees *assignees, json_t *key,
			  json_t *element, bool is_taken, const char **ret_keyword)
{
	size_t n_outer_variables = e->n_variables;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < assignees->n && (is_taken || assignees->declares); i++)
		rc = set_variable(e, assignees->names[i], assignees->declares,
				  i + 1 < assignees->n ? key : element);
	if (rc == 0)
		rc = eval_branch(e, element, is_taken, ret_keyword);
	end_scope(e, n_outer_variables);
	return rc;
}

static int eval_range(struct eval *e, const json_t *dot)
{
	const struct assignees assignees = read_assignees(e);
	sw_autojson json_t *v = NULL;
	sw_autofree char **keys = NULL;
	const char *keyword = "", *body;
	size_t n_iterations = 0;
	int rc;

	if ((rc = eval_pipeline(e, dot, &v)) != 0 || (rc = read_action_end(e)) != 0)
		return rc;
	body = e->p;
	if (!e->skipping && !is_check_only(e)) {
		keys = sorted_keys(v);
		n_iterations = keys != NULL ? json_object_size(v) : json_array_size(v);
	}
	for (size_t i = 0; i < n_iterations && rc == 0; i++) {
		sw_autojson json_t *key = keys != NULL
						  ? template_new_string(keys[i], strlen(keys[i]))
						  : json_integer((json_int_t)i);

		e->p = body;
		rc = eval_iteration(e, &assignees, key,
				    keys != NULL ? json_object_get(v, keys[i])
						 : json_array_get(v, i),
				    true, &keyword);
	}
	if (n_iterations == 0) /* the body must still be parsed, to find its end */
		rc = eval_iteration(e, &assignees, json_null(), json_null(), false, &keyword);
	if (rc == 0 && sw_streq(keyword, "else"))
		rc = eval_branch(e, dot, n_iterations == 0, &keyword);
	return rc == 0 && !sw_streq(keyword, "end") ? fail_at(e, "{{range}} without {{end}}") : rc;
}

/* Prints a pipeline's value, unless it is assigned to a variable. */
static int eval_output(struct eval *e, const json_t *dot)
{
	const struct assignees assignees = read_assignees(e);
	sw_autojson json_t *v = NULL;
	int rc = eval_assignment(e, dot, &assignees, &v);

	if (rc != 0)
		return rc;
	if (!e->skipping && assignees.n == 0)
		template_format(v, e->out, 0);
	return read_action_end(e);
}

static const char *read_keyword(struct eval *e)
{
	static const char *const keywords[] = {"if", "with", "range", "else", "end"};

	for (size_t i = 0; i < SW_COUNT(keywords); i++) {
		const char *rest = sw_skip_prefix(e->p, keywords[i]);

		if (rest == NULL || isalnum((unsigned char)*rest))
			continue;
		e->p = rest;
		return keywords[i];
	}
	return NULL;
}

static bool accept_keyword(struct eval *e, const char *expected)
{
	const char *start = e->p, *keyword = read_keyword(e);

	if (keyword != NULL && sw_streq(keyword, expected))
		return true;
	e->p = start;
	return false;
}

static int skip_comment(struct eval *e)
{
	const char *end = strstr(e->p + 2, "*/");

	if (end == NULL)
		return fail_at(e, "unclosed comment");
	e->p = end + 2;
	return read_action_end(e);
}

static int eval_action(struct eval *e, const json_t *dot, const char **ret_keyword)
{
	static const struct {
		const char *keyword;
		int (*eval)(struct eval *e, const json_t *dot);
	} control_structures[] = {{"if", eval_if}, {"with", eval_with}, {"range", eval_range}};
	size_t n_outer_variables = e->n_variables;
	const char *keyword;
	int rc;

	if (e->p[0] == '-' && isspace((unsigned char)e->p[1]))
		e->p++;
	skip_spaces(e);
	if (e->p[0] == '/' && e->p[1] == '*')
		return skip_comment(e);
	keyword = read_keyword(e);
	if (keyword == NULL)
		return eval_output(e, dot);
	for (size_t i = 0; i < SW_COUNT(control_structures); i++) {
		if (!sw_streq(keyword, control_structures[i].keyword))
			continue;
		rc = control_structures[i].eval(e, dot);
		end_scope(e, n_outer_variables);
		return rc;
	}
	*ret_keyword = keyword;
	skip_spaces(e);
	if (sw_streq(keyword, "else") && accept_keyword(e, "if")) {
		*ret_keyword = "else if";
		return 0;
	}
	return read_action_end(e);
}

/*
 * Evaluates up to the end of the text or the next {{else}} or {{end}}. Sets *ret_keyword to the
 * keyword that ended the block: "else", "else if", "end", or "" at the end of the text.
 */
static int eval_block(struct eval *e, const json_t *dot, const char **ret_keyword)
{
	size_t n_outer_variables = e->n_variables;
	int rc = 0;

	*ret_keyword = "";
	if (++e->depth > TEMPLATE_MAX_DEPTH)
		return fail_at(e, "nested too deeply");
	while (rc == 0 && *e->p != 0 && **ret_keyword == 0) {
		const char *action = strstr(e->p, "{{");
		size_t text_len = action != NULL ? (size_t)(action - e->p) : strlen(e->p);

		e->n_steps += 1 + text_len / BYTES_PER_STEP;
		if (e->out->overflow)
			return fail_at(e, "the result is too long");
		if (e->n_steps > MAX_STEPS)
			return fail_at(e, "too complex to evaluate");
		if (!e->skipping) {
			size_t trimmed_len = text_len;

			/* "{{- " trims the preceding whitespace. */
			if (action != NULL && action[2] == '-' && isspace((unsigned char)action[3]))
				while (trimmed_len > 0 &&
				       isspace((unsigned char)e->p[trimmed_len - 1]))
					trimmed_len--;
			sw_buf_add(e->out, e->p, trimmed_len);
		}
		e->p += text_len;
		if (action == NULL)
			break;
		e->p += 2;
		rc = eval_action(e, dot, ret_keyword);
	}
	end_scope(e, n_outer_variables);
	e->depth--;
	return rc;
}

static int eval_template(struct eval *e, const json_t *data)
{
	const char *keyword = "";
	int rc = eval_block(e, data, &keyword);

	if (rc == 0 && *keyword != 0)
		rc = fail_at(e, "unexpected {{%s}}", keyword);
	if (rc == 0 && e->out->overflow)
		rc = fail_at(e, "the result is longer than %zu bytes", e->out->max);
	return rc;
}

int template_render(const char *text, const json_t *data, struct sw_buf *out, struct sw_error *err)
{
	struct sw_error local_err = {0};
	struct eval e = {.begin = text,
			 .p = text,
			 .out = out,
			 .err = err != NULL ? err : &local_err,
			 .root = data};

	return eval_template(&e, data);
}

int template_render_strict(const char *text, const struct template_options *options,
			   const json_t *data, struct sw_buf *out, struct sw_error *err)
{
	struct sw_error local_err = {0};
	struct eval e = {.begin = text,
			 .p = text,
			 .options = options,
			 .out = out,
			 .err = err != NULL ? err : &local_err,
			 .root = data};

	return eval_template(&e, data);
}
