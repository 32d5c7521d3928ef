/*
 * Builds the environment of a service: the variables from its env files, overridden by those under
 * its `environment` key.
 */
#include "base/dotenv.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/load.h"
#include "proto/container/variable_use.h"

#include <ctype.h>

enum { ENV_FILE_BYTES_MAX = 1 << 20, ENV_FILE_LINES_MAX = 10000 };

struct env_reader {
	struct compose_loader *loader;
	/* A stack file's directory and variables, used to resolve the current env file. */
	const struct scope *scope;
	const struct yaml_node *environment; /* the service's `environment`; may be NULL */
	bool reads_labels;                   /* and not the environment */
	bool is_raw;                         /* take all values literally */
	struct sw_strmap file_variables;     /* the variables read so far: name -> char * */
};

/*
 * Looks up a variable that an env file refers to. The stack file's variables (from the shell and
 * from .env) are searched first, and then the service's `environment`.
 */
static const char *env_lookup(void *arg, const char *name)
{
	const struct env_reader *r = arg;
	const char *value = scope_get_var(r->scope, name);

	return value ? value : yaml_get_text(r->environment, name);
}

/* ---- raw env files (`docker stack deploy`, or `format: raw`): values are taken literally ---- */

static bool has_space(const char *s)
{
	for (; *s; s++)
		if (isspace((unsigned char)*s))
			return true;
	return false;
}

static int parse_raw_line(struct env_reader *r, char *line, struct sw_error *err)
{
	char *equals_sign;
	const char *value;

	while (isspace((unsigned char)*line))
		line++;
	if (*line == 0 || *line == '#')
		return 0;
	if (sw_skip_prefix(line, "export "))
		line += strlen("export ");
	equals_sign = strchr(line, '=');
	if (equals_sign)
		*equals_sign = 0;
	if (*line == 0 || has_space(line))
		return sw_fail(err, SW_EINVAL, "\"%.60s\" is not a variable name", line);
	value = equals_sign ? equals_sign + 1 : scope_get_var(r->scope, line);
	if (value)
		free(sw_strmap_set(&r->file_variables, line, sw_strdup(value)));
	return 0;
}

static int parse_raw(struct env_reader *r, char *text, struct dotenv_position *error_pos,
		     struct sw_error *err)
{
	char *line = text, *next;
	int rc = 0;

	for (*error_pos = (struct dotenv_position){0, 1}; line && rc == 0; line = next) {
		size_t len;

		next = strchr(line, '\n');
		if (next)
			*next++ = 0;
		len = strlen(line);
		if (len > 0 && line[len - 1] == '\r')
			line[len - 1] = 0;
		if (++error_pos->line > ENV_FILE_LINES_MAX)
			return sw_fail(err, SW_ETOOBIG, "more than %d lines", ENV_FILE_LINES_MAX);
		rc = parse_raw_line(r, line, err);
	}
	return rc;
}

/* ---- the service's environment ---- */

static void note_file(struct env_reader *r, struct yaml_node *item, const char *file,
		      bool has_content)
{
	sw_autofree char *name = sw_asprintf(ENV_FILE_PREFIX "%s", file);

	yaml_add_variable(r->loader->pool, item, name, has_content);
}

static void read_env_file(struct env_reader *r, struct yaml_node *item,
			  const struct compose_path *path)
{
	const char *file = item->kind == YAML_SCALAR ? item->text : yaml_get_text(item, "path"),
		   *required_text = yaml_get_text(item, "required");
	const char *format = yaml_get_text(item, "format");
	bool is_optional = required_text && sw_streq(required_text, "false");
	sw_auto(interpolate_uses) struct interpolate_uses uses = {0};
	const struct interpolate_env env = {.getenv = env_lookup,
					    .arg = r,
					    .compose_rules = r->loader->options->compose_rules,
					    .uses = &uses};
	sw_autofree char *absolute_path = NULL, *text = NULL;
	struct dotenv_position error_pos = {0};
	struct sw_error err = {0};
	size_t len = 0;
	int rc;

	if (file == NULL || r->loader->options->skip_env_files)
		return;
	r->scope = scope_of_yaml_node(r->loader, item);
	absolute_path = scope_resolve_path(r->scope, file);
	rc = loader_read_text(r->loader, absolute_path, ENV_FILE_BYTES_MAX, &text, &len, &err);
	note_file(r, item, file, /* has_content */ rc == 0 && text[strspn(text, " \t\r\n")] != 0);
	if (rc == SW_ENOTFOUND && is_optional)
		return;
	if (rc == SW_ENOTFOUND && r->loader->options->compose_rules)
		sw_fail(&err, rc, "%s file %s not found", item->kind == YAML_MAP ? "env" : "label",
			absolute_path);
	if (rc == 0)
		rc = r->is_raw || (format && sw_streq(format, "raw"))
			     ? parse_raw(r, text, &error_pos, &err)
			     : scope_parse_env_file(r->scope, absolute_path, text, &env,
						    &r->file_variables, &error_pos, &err);
	yaml_add_variables(r->loader->pool, item, &uses);
	if (rc == 0 && !r->reads_labels && r->file_variables.n_entries > 0)
		loader_note_env_file(r->loader, absolute_path);
	if (rc && error_pos.line)
		diag_report(r->loader->diag, DIAG_ERROR, item, path, "%s:%u:%u: %s", file,
			    error_pos.line, error_pos.col, err.msg);
	else if (rc)
		diag_report(r->loader->diag, DIAG_ERROR, item, path, "%s", err.msg);
}

static struct yaml_node *new_value(struct yaml_pool *pool, const char *name, const char *value,
				   const struct yaml_node *origin)
{
	struct yaml_node *n = yaml_new_string(pool, value, origin);

	n->variables = n->defaulted = NULL; /* the value takes the place of whatever those gave */
	yaml_add_variable(pool, n, name, /* is_filled */ *value != 0);
	return n;
}

/*
 * Returns the value of an `environment` entry. A name without a value is looked up in the shell's
 * environment and in .env. Under the rules of `docker stack deploy`, an empty value counts as no
 * value.
 */
static struct yaml_node *resolve_value(const struct env_reader *r, const struct yaml_pair *pair)
{
	bool has_no_value = yaml_is_null(pair->value) ||
			    (r->loader->uses_stack_deploy_rules && *pair->value->text == 0);
	struct yaml_pool *pool = r->loader->pool;
	const char *name = pair->key->text;

	/* `adopt` writes an empty value as the key "NAME=", which getenv may take for NAME. */
	if (!has_no_value || strchr(name, '=') != NULL)
		return pair->value;
	const char *value = scope_get_var(scope_of_yaml_node(r->loader, pair->value), name);

	if (value != NULL)
		return new_value(pool, name, value, pair->value);
	if (pair->value->variables == NULL)
		yaml_add_variable(pool, pair->value, name, /* is_filled */ false);
	return pair->value;
}

/* People expect `env_file` to give its values to the ${NAME} under `environment` too. */
static void mark_variables_of_files(const struct env_reader *r, struct yaml_node *value)
{
	for (const struct yaml_variable *v = value->variables; v != NULL; v = v->next) {
		if (v->is_filled || sw_is_empty(sw_strmap_get(&r->file_variables, v->name)))
			continue;
		struct yaml_variable *marked = yaml_pool_alloc(r->loader->pool, sizeof *marked);

		*marked = (struct yaml_variable){value->variables, v->name, .is_in_env_file = true};
		value->variables = marked;
	}
}

void resolve_service_environment(struct compose_loader *l, struct yaml_node *service,
				 const struct compose_path *path)
{
	struct yaml_node *files = yaml_get(service, "env_file"), *merged;
	const struct yaml_node *environment = yaml_get(service, "environment");
	bool environment_is_reset = environment != NULL && environment->has_reset_tag;
	struct env_reader r = {
		.loader = l, .environment = environment, .is_raw = l->uses_stack_deploy_rules};
	struct compose_path key_path = {path, "env_file", 0};
	struct sw_strmap all_variables = {0};
	size_t n_values = 0;
	bool is_within_limit;

	if ((files == NULL || files->has_reset_tag || l->options->skip_env_files) &&
	    (environment == NULL || environment_is_reset))
		return;
	for (size_t i = 0; files && files->kind == YAML_SEQ && i < files->n_children; i++) {
		struct compose_path item_path = {&key_path, NULL, files->items[i]->source_index};

		read_env_file(&r, files->items[i], &item_path);
	}
	for (size_t i = 0; i < r.file_variables.n_entries; i++)
		sw_strmap_set(&all_variables, r.file_variables.entries[i].key,
			      new_value(l->pool, r.file_variables.entries[i].key,
					r.file_variables.entries[i].value, files));
	for (size_t i = 0; environment && !environment_is_reset && environment->kind == YAML_MAP &&
			   i < environment->n_children;
	     i++) {
		mark_variables_of_files(&r, environment->pairs[i].value);
		sw_strmap_set(&all_variables, environment->pairs[i].key->text,
			      resolve_value(&r, &environment->pairs[i]));
	}
	for (size_t i = 0; i < all_variables.n_entries; i++)
		n_values += yaml_node_value_count(all_variables.entries[i].value);
	merged = yaml_new(l->pool, YAML_MAP, environment ? environment : files);
	merged->has_override_tag =
		environment_is_reset || (environment && environment->has_override_tag);
	/* The variables count toward the limit on the stack's size (YAML_VALUES_MAX). */
	is_within_limit = loader_add_to_value_count(l, n_values, merged);
	for (size_t i = 0; is_within_limit && i < all_variables.n_entries; i++)
		yaml_append_pair(l->pool, merged,
				 yaml_new_string(l->pool, all_variables.entries[i].key,
						 all_variables.entries[i].value),
				 all_variables.entries[i].value);
	yaml_set(l->pool, service, "environment", merged);
	sw_strmap_fini(&r.file_variables, free);
	sw_strmap_fini(&all_variables, NULL);
}

void resolve_label_files(struct compose_loader *l, struct yaml_node *service,
			 const struct compose_path *path)
{
	const struct yaml_node *files = yaml_get(service, "label_file"),
			       *own = yaml_get(service, "labels");
	struct compose_path key_path = {path, "label_file", 0};
	struct env_reader r = {.loader = l, .reads_labels = true};
	struct yaml_node *labels;

	if (files == NULL || files->has_reset_tag || l->options->skip_env_files)
		return;
	labels = yaml_new(l->pool, YAML_MAP, files);
	for (size_t i = 0; i < files->n_children; i++)
		read_env_file(&r, files->items[i], &key_path);
	for (size_t i = 0; own && !own->has_reset_tag && i < own->n_children; i++)
		yaml_append_pair(l->pool, labels, own->pairs[i].key, own->pairs[i].value);
	for (size_t i = 0; i < r.file_variables.n_entries; i++) {
		struct yaml_node *value =
			yaml_new_string(l->pool, r.file_variables.entries[i].value, files);

		if (!loader_add_to_value_count(l, yaml_node_value_count(value), files))
			break;
		if (yaml_get(own, r.file_variables.entries[i].key) == NULL)
			yaml_append_pair(
				l->pool, labels,
				yaml_new_string(l->pool, r.file_variables.entries[i].key, files),
				value);
	}
	yaml_set(l->pool, service, "labels", labels);
	yaml_remove(service, "label_file");
	sw_strmap_fini(&r.file_variables, free);
}
