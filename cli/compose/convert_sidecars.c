/*
 * Converts `network_mode: service:X` and `volumes_from: [X]`. Both make X an anchor of the service
 * and, as in Compose, one of its dependencies.
 */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/convert.h"
#include "proto/msg.h"

bool network_mode_is_shared(const char *mode)
{
	return sw_skip_prefix(mode, "service:") != NULL ||
	       sw_skip_prefix(mode, "container:") != NULL;
}

/* Whether Compose would give this name to the service's first container. */
static bool has_container_name(const struct converter *c, const struct yaml_pair *service,
			       const char *name)
{
	const char *dash = c->loader->options->compatibility ? "_" : "-";
	sw_autofree char *generated =
		sw_asprintf("%s%s%s%s1", c->stack_name, dash, service->key->text, dash);

	return sw_streq(yaml_get_text(service->value, "container_name") ?: generated, name);
}

/* Resolves NAME, service:NAME or container:NAME. Reports an error at `origin` if it can't. */
static Pb__ServiceSpec *resolve(struct converter *c, const char *ref,
				const struct yaml_node *origin, const struct compose_path *path)
{
	const struct yaml_node *services = yaml_get(c->root, "services");
	const char *container = sw_skip_prefix(ref, "container:"),
		   *key = sw_skip_prefix(ref, "service:") ?: ref;

	for (size_t i = 0; i < c->spec->n_services; i++)
		if (container != NULL ? has_container_name(c, &services->pairs[i], container)
				      : sw_streq(services->pairs[i].key->text, key))
			return c->spec->services[i];
	if (container != NULL)
		converter_report_error(
			c, origin, path, NULL,
			"no service has the container_name \"%.60s\"; add that container's service "
			"to this project, for example with \"include\"",
			container);
	else if (!services->had_errors)
		converter_report_error(
			c, origin, path, NULL,
			"service \"%.60s\" is undefined, or its profile is not active", key);
	return NULL;
}

static void ensure_dependency(Pb__ServiceSpec *out, const char *name)
{
	Pb__Dependency *d;

	for (size_t i = 0; i < out->n_depends_on; i++)
		if (sw_streq(out->depends_on[i]->service, name))
			return;
	d = NEW_MESSAGE(Pb__Dependency, PB__DEPENDENCY__INIT);
	msg_set_str(&d->service, name);
	msg_add(&out->depends_on, &out->n_depends_on, d);
}

static bool is_global(const Pb__ServiceSpec *s)
{
	return s->mode == PB__SERVICE_MODE__GLOBAL || s->mode == PB__SERVICE_MODE__GLOBAL_JOB;
}

/* Returns NULL after an error. */
static Pb__Anchor *add_anchor(struct converter *c, Pb__ServiceSpec *out, const char *ref,
			      const struct yaml_node *origin, const struct compose_path *path)
{
	Pb__ServiceSpec *target = resolve(c, ref, origin, path);
	Pb__Anchor *anchor;

	if (target == NULL)
		return NULL;
	if (target == out || (is_global(out) && !is_global(target))) {
		converter_report_error(
			c, origin, path, NULL, "%s",
			target == out
				? "a service can't refer to itself"
				: "a global service can only refer to another global service");
		return NULL;
	}
	target->has_sidecars = true;
	ensure_dependency(out, target->name);
	anchor = NEW_MESSAGE(Pb__Anchor, PB__ANCHOR__INIT);
	msg_set_str(&anchor->service, target->name);
	msg_add(&out->task->anchors, &out->task->n_anchors, anchor);
	return anchor;
}

static void convert_network_mode(struct converter *c, Pb__ServiceSpec *out,
				 const struct yaml_node *service, const struct compose_path *path)
{
	static const char *const anchor_keys[] = {"ports",      "hostname", "dns",
						  "dns_search", "dns_opt",  "extra_hosts"};
	const struct yaml_node *mode = yaml_get(service, "network_mode");
	Pb__Anchor *anchor = mode != NULL && network_mode_is_shared(mode->text)
				     ? add_anchor(c, out, mode->text, mode,
						  &(struct compose_path){path, "network_mode", 0})
				     : NULL;

	if (anchor == NULL)
		return;
	anchor->network = true;
	for (size_t i = 0; i < SW_COUNT(anchor_keys); i++) {
		const struct yaml_node *value = yaml_get(service, anchor_keys[i]);
		bool is_error = sw_streq(anchor_keys[i], "ports");

		if (value != NULL && (value->kind != YAML_SEQ || value->n_children > 0))
			diag_report(c->loader->diag, is_error ? DIAG_ERROR : DIAG_WARNING, value,
				    &(struct compose_path){path, anchor_keys[i], 0},
				    "%s with \"network_mode: %.60s\"; set it on that service",
				    is_error ? "can't be combined" : "has no effect", mode->text);
	}
}

static void convert_volumes_from(struct converter *c, Pb__ServiceSpec *out,
				 const struct yaml_node *service, const struct compose_path *path)
{
	const struct yaml_node *list = yaml_get(service, "volumes_from");
	struct compose_path key_path = {path, "volumes_from", 0};

	for (size_t i = 0; list != NULL && i < list->n_children; i++) {
		const struct yaml_node *item = list->items[i];
		bool read_only = sw_ends_with(item->text, ":ro");
		size_t suffix_len =
			read_only || sw_ends_with(item->text, ":rw") ? strlen(":ro") : 0;
		sw_autofree char *ref = sw_strndup(item->text, strlen(item->text) - suffix_len);
		Pb__Anchor *anchor =
			add_anchor(c, out, ref, item,
				   &(struct compose_path){&key_path, NULL, item->source_index});

		if (anchor != NULL) {
			anchor->volumes = true;
			anchor->read_only = read_only;
		}
	}
}

void convert_sidecars(struct converter *c)
{
	const struct yaml_node *services = yaml_get(c->root, "services");
	struct compose_path services_path = {NULL, "services", 0};

	for (size_t i = 0; i < c->spec->n_services; i++) {
		struct compose_path path = {&services_path, services->pairs[i].key->text, 0};

		convert_network_mode(c, c->spec->services[i], services->pairs[i].value, &path);
		convert_volumes_from(c, c->spec->services[i], services->pairs[i].value, &path);
	}
}
