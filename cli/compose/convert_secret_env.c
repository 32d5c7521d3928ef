/* Converts `x-secret-env`, which gives a service secrets as variables (proto/container/secret_env.h). */
#include "base/dotenv.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/convert.h"
#include "proto/container/secret_env.h"
#include "proto/msg.h"

const char *secret_env_item_source(const struct yaml_node *item)
{
	const char *equals_sign = strchr(item->text, '=');

	return equals_sign != NULL ? equals_sign + 1 : item->text;
}

/* Returns "" for an env file. The caller frees the result. */
static char *item_variable(const struct yaml_node *item)
{
	const char *equals_sign = strchr(item->text, '=');

	return sw_strndup(item->text, equals_sign != NULL ? (size_t)(equals_sign - item->text) : 0);
}

/* Returns NULL after an error. */
static Pb__FileRef *convert_item(struct converter *c, const struct yaml_node *item,
				 const struct compose_path *path)
{
	const char *source = secret_env_item_source(item);
	bool is_env_file = source == item->text;
	sw_autofree char *variable = item_variable(item);

	if (*source == 0 || (!is_env_file && !dotenv_is_name(variable))) {
		converter_report_error(
			c, item, path, NULL,
			"expected SECRET or NAME=SECRET, where NAME has only letters, "
			"digits, underscores, dots and hyphens");
		return NULL;
	}
	sw_autofree char *name = convert_use_of_file(c, "secrets", source, item, path);

	if (name == NULL)
		return NULL;
	Pb__FileRef *ref = msg_new(&pb__file_ref__descriptor);

	ref->as_env = true;
	msg_set_str(&ref->name, name);
	msg_set_str(&ref->variable, variable);
	return ref;
}

void convert_secret_env(struct converter *c, Pb__ContainerSpec *out,
			const struct yaml_node *service, const struct compose_path *path)
{
	const struct yaml_node *list = yaml_get(service, "x-secret-env");
	const struct compose_path list_path = {path, "x-secret-env", 0};

	for (size_t i = 0; list != NULL && i < list->n_children; i++) {
		const struct compose_path item_path = {&list_path, NULL,
						       list->items[i]->source_index};
		Pb__FileRef *ref = convert_item(c, list->items[i], &item_path);

		if (ref != NULL)
			msg_add(&out->secrets, &out->n_secrets, ref);
	}
}

static void check_item(struct converter *c, const Pb__SecretSpec *secret,
		       const struct yaml_node *item, const struct compose_path *path)
{
	sw_auto(secret_env) struct secret_env env = {0};
	sw_autofree char *variable = item_variable(item);
	Pb__FileRef ref = PB__FILE_REF__INIT;
	struct sw_error err;

	ref.as_env = true;
	ref.name = (char *)secret_env_item_source(item);
	ref.variable = variable;
	if (secret_env_add(&env, &ref, secret, &err) != 0)
		converter_report_error(c, item, path, NULL, "%s", err.msg);
}

/* A report quotes its line of the file. So it points at the use, and not at the secret's `content`. */
void convert_check_secret_env(struct converter *c, const char *key, const Pb__SecretSpec *secret)
{
	const struct yaml_node *services = yaml_get(c->root, "services");
	const struct compose_path services_path = {NULL, "services", 0};

	for (size_t i = 0; services != NULL && i < services->n_children; i++) {
		const struct yaml_pair *service = &services->pairs[i];
		const struct yaml_node *list = yaml_get(service->value, "x-secret-env");
		const struct compose_path service_path = {&services_path, service->key->text, 0};
		const struct compose_path path = {&service_path, "x-secret-env", 0};

		for (size_t k = 0; list != NULL && k < list->n_children; k++)
			if (sw_streq(secret_env_item_source(list->items[k]), key))
				check_item(c, secret, list->items[k], &path);
	}
}
