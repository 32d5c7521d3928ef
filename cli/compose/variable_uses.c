/*
 * Lists the variables that each service uses, so that the leader can tell when one loses its value.
 * It looks at the merged tree, so a value that a later file has replaced does not count.
 */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/load.h"
#include "proto/condition/spec_diagnoses.h"
#include "proto/container/variable_use.h"
#include "proto/msg.h"

enum { USES_MAX_BYTES = 256 * 1024 }; /* further uses go unguarded, since terms have a limit */

struct collector {
	const struct compose_loader *loader;
	Pb__VariableUse *uses;
	size_t n_bytes;
	const char *service;
	struct sw_strmap seen; /* a set of this service's entries, each after its state */
};

static void add_use(struct collector *c, const char *name, bool is_filled, const char *setting)
{
	sw_autofree char *entry = variable_use_format(c->service, name, is_filled ? NULL : setting);
	sw_autofree char *key = sw_asprintf("%d%s", is_filled, entry);

	if (c->n_bytes > USES_MAX_BYTES || sw_strmap_set(&c->seen, key, c) != NULL)
		return;
	c->n_bytes += strlen(entry);
	if (is_filled)
		msg_add_str(&c->uses->filled, &c->uses->n_filled, entry);
	else
		msg_add_str(&c->uses->empty, &c->uses->n_empty, entry);
}

static bool is_in_env_file(const struct scope *s, const char *name)
{
	return s != NULL &&
	       (!sw_is_empty(sw_strmap_get(&s->vars, name)) || is_in_env_file(s->outer, name));
}

/* A value in the shell is often meant for one deploy, as in "DEBUG=1 swarmctl up", but a password never is. */
static void add_defaulted_use(struct collector *c, const struct scope *scope, const char *name,
			      const char *setting)
{
	sw_autofree char *prefixed = sw_asprintf(DEFAULTED_PREFIX "%s", name);
	bool is_filled = !sw_is_empty(scope_get_var(scope, name));
	bool is_lasting = is_in_env_file(scope, name) ||
			  name_has_word(name, "password passwd pass pw secret token key");

	if (!is_filled || is_lasting)
		add_use(c, prefixed, is_filled, setting);
}

/* `n` may be NULL. The depth is bounded by YAML_DEPTH_MAX. */
static void collect_node(struct collector *c, const struct yaml_node *n, const char *setting)
{
	if (n == NULL)
		return;
	for (const struct yaml_variable *v = n->variables; v != NULL; v = v->next)
		add_use(c, v->name, v->is_filled, setting);
	for (const struct yaml_variable *v = n->defaulted; v != NULL; v = v->next)
		add_defaulted_use(c, scope_of_yaml_node(c->loader, n), v->name, setting);
	for (size_t i = 0; n->kind != YAML_SCALAR && i < n->n_children; i++)
		collect_node(c, n->kind == YAML_SEQ ? n->items[i] : n->pairs[i].value, setting);
}

static void collect_pairs(struct collector *c, const struct yaml_node *map, const char *prefix)
{
	for (size_t i = 0; map != NULL && map->kind == YAML_MAP && i < map->n_children; i++) {
		sw_autofree char *setting = sw_asprintf("%s%s", prefix, map->pairs[i].key->text);

		collect_node(c, map->pairs[i].value, setting);
	}
}

static void collect_setting(struct collector *c, const struct yaml_pair *pair)
{
	const char *key = pair->key->text;

	if (sw_streq(key, "environment"))
		collect_pairs(c, pair->value, SETTING_OF_VARIABLE);
	else if (sw_streq(key, "labels"))
		collect_pairs(c, pair->value, SETTING_OF_LABEL);
	else if (sw_streq(key, "command") || sw_streq(key, "entrypoint"))
		collect_node(c, pair->value, SETTING_COMMAND);
	else
		collect_node(c, pair->value, sw_streq(key, "image") ? SETTING_IMAGE : NULL);
}

/* What a top-level definition uses counts for each service that refers to it. */
static void collect_objects(struct collector *c, const struct compose_loader *l,
			    const struct yaml_node *references, const struct yaml_node *section)
{
	for (size_t i = 0; references != NULL && i < references->n_children; i++) {
		const char *key = references->kind == YAML_MAP
					  ? references->pairs[i].key->text
					  : yaml_get_text(references->items[i], "source");
		const struct yaml_node *object = key != NULL ? yaml_get(section, key) : NULL;
		const struct yaml_node *variable = yaml_get(object, "environment");

		collect_node(c, object, NULL);
		if (variable == NULL)
			continue;
		const char *value = scope_get_var(scope_of_yaml_node(l, variable), variable->text);

		add_use(c, variable->text, !sw_is_empty(value), NULL);
	}
}

static bool is_deployed_setting(const struct compose_loader *l, const char *key)
{
	return sw_streq(key, "build") ? l->options->build_images : !sw_streq(key, "develop");
}

static void collect_service(struct collector *c, const struct compose_loader *l,
			    const struct yaml_node *root, const struct yaml_node *service)
{
	static const char *const kinds[] = {"secrets", "configs", "volumes", "networks"};

	for (size_t i = 0; service->kind == YAML_MAP && i < service->n_children; i++)
		if (is_deployed_setting(l, service->pairs[i].key->text))
			collect_setting(c, &service->pairs[i]);
	for (size_t i = 0; i < SW_COUNT(kinds); i++)
		collect_objects(c, l, yaml_get(service, kinds[i]), yaml_get(root, kinds[i]));
	sw_strmap_fini(&c->seen, NULL);
	c->seen = (struct sw_strmap){0};
}

Pb__VariableUse *loader_list_variable_uses(const struct compose_loader *l,
					   const struct yaml_node *root)
{
	const struct yaml_node *services = yaml_get(root, "services");
	sw_automsg Pb__VariableUse *uses = msg_new(&pb__variable_use__descriptor);
	struct collector c = {.loader = l, .uses = uses};

	for (size_t i = 0; services != NULL && i < services->n_children; i++) {
		const struct yaml_pair *service = &services->pairs[i];
		sw_autofree char *name = sw_asprintf("%s_%s", l->stack_name, service->key->text);

		c.service = name;
		if (loader_selects_service(l, service->key->text))
			collect_service(&c, l, root, service->value);
	}
	return c.n_bytes > 0 ? take_ptr(&uses) : NULL;
}
