/*
 * Gives each service its DNS aliases, as Compose does. The aliases come from the service's
 * `container_name` and from the `links` of other services. A link alias applies only on the
 * networks that the two services share.
 */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/convert.h"
#include "proto/msg.h"
#include "proto/service_state.h"
#include "proto/stack_index.h"

/* Records which service each DNS name refers to on each network. */
struct name_table {
	struct converter *converter;
	const struct yaml_node *services; /* in the same order as the spec's services */
	struct sw_strmap owners;          /* "<network> <name>" -> the service that owns the name */
};

/*
 * Assigns `name` to `service` on one network. If another service owns the name there, reports an
 * error at `origin`, the YAML node that the name came from.
 */
static void claim_name(struct name_table *names, const struct yaml_pair *service,
		       Pb__NetworkAttachment *attachment, const char *name,
		       const struct yaml_node *origin, const struct compose_path *path)
{
	sw_autofree char *key = sw_asprintf("%s %s", attachment->name, name);
	const struct yaml_pair *owner = sw_strmap_get(&names->owners, key);

	if (owner == service)
		return;
	if (owner != NULL && sw_streq(yaml_get_text(owner->value, "container_name") ?: "", name)) {
		converter_report_error(names->converter, origin, path, NULL,
				       "container name \"%.60s\" is already in use by service %s",
				       name, owner->key->text);
		return;
	}
	if (owner != NULL) {
		converter_report_error(names->converter, origin, path, NULL,
				       "\"%.60s\" already refers to service %s on the same network",
				       name, owner->key->text);
		return;
	}
	sw_strmap_set(&names->owners, key, (void *)service);
	if (!sw_streq(name, service->key->text))
		msg_add_str(&attachment->aliases, &attachment->n_aliases, name);
}

static Pb__NetworkAttachment *find_attachment(const Pb__ServiceSpec *s, const char *network_name)
{
	for (size_t i = 0; i < s->task->n_networks; i++)
		if (sw_streq(s->task->networks[i]->name, network_name))
			return s->task->networks[i];
	return NULL;
}

static void add_container_name(struct name_table *names, size_t service_index,
			       const struct compose_path *path)
{
	const struct yaml_pair *service = &names->services->pairs[service_index];
	const struct yaml_node *name = yaml_get(service->value, "container_name");
	const Pb__ServiceSpec *s = names->converter->spec->services[service_index];
	struct compose_path key_path = {path, "container_name", 0};
	const struct compose_loader *l = names->converter->loader;

	/* Two services may be alternatives with one name, as long as only one is started. */
	if (!loader_selects_service(l, service->key->text) ||
	    (l->options->starts_nothing && l->options->skip_env_files))
		return;
	for (size_t k = 0; name && *name->text && k < s->task->n_networks; k++)
		claim_name(names, service, s->task->networks[k], name->text, name, &key_path);
}

/* Handles one item of `links`, which has the form SERVICE or SERVICE:ALIAS. */
static void add_link(struct name_table *names, size_t service_index, const struct yaml_node *link,
		     const struct compose_path *path)
{
	const Pb__ServiceSpec *linking_spec = names->converter->spec->services[service_index],
			      *target_spec;
	size_t target_len = strcspn(link->text, ":");
	sw_autofree char *target_name = sw_strndup(link->text, target_len);
	const struct yaml_pair *target = yaml_get_pair(names->services, target_name);

	if (target == NULL) {
		if (!names->services->had_errors)
			converter_report_error(names->converter, link, path, NULL,
					       "undefined service \"%.60s\"", target_name);
		return;
	}
	if (link->text[target_len] == 0 || link->text[target_len + 1] == 0)
		return;
	target_spec = names->converter->spec->services[target - names->services->pairs];
	for (size_t k = 0; k < target_spec->task->n_networks; k++)
		if (find_attachment(linking_spec, target_spec->task->networks[k]->name))
			claim_name(names, target, target_spec->task->networks[k],
				   link->text + target_len + 1, link, path);
}

void convert_aliases(struct converter *c)
{
	struct name_table names = {.converter = c, .services = yaml_get(c->root, "services")};
	struct compose_path services_path = {NULL, "services", 0};

	/* Claim each service's own name first, so that no alias can take it. */
	for (size_t i = 0; i < c->spec->n_services; i++) {
		const struct yaml_pair *service = &names.services->pairs[i];
		const Pb__ServiceSpec *s = c->spec->services[i];

		if (!loader_selects_service(c->loader, service->key->text))
			continue;
		for (size_t k = 0; k < s->task->n_networks; k++)
			claim_name(&names, service, s->task->networks[k], service->key->text, NULL,
				   NULL);
	}
	for (size_t i = 0; i < c->spec->n_services; i++) {
		const struct yaml_pair *service = &names.services->pairs[i];
		const struct yaml_node *links = yaml_get(service->value, "links");
		struct compose_path path = {&services_path, service->key->text, 0},
				    links_path = {&path, "links", 0};

		add_container_name(&names, i, &path);
		for (size_t k = 0; links && k < links->n_children; k++) {
			struct compose_path item_path = {&links_path, NULL,
							 links->items[k]->source_index};

			add_link(&names, i, links->items[k], &item_path);
		}
	}
	sw_strmap_fini(&names.owners, NULL);
}

/* A job with a schedule may not start for days, so nothing waits for it without saying so. */
static void add_link_dependency(Pb__ServiceSpec *s, const Pb__ServiceSpec *target)
{
	if (target == NULL || target == s || target->schedule != NULL)
		return;
	for (size_t i = 0; i < s->n_depends_on; i++)
		if (sw_streq(s->depends_on[i]->service, target->name))
			return;
	Pb__Dependency *d = msg_new(&pb__dependency__descriptor);

	msg_set_str(&d->service, target->name);
	d->restart = d->is_link = true;
	msg_add(&s->depends_on, &s->n_depends_on, d);
}

void convert_link_dependencies(struct converter *c)
{
	const struct yaml_node *services = yaml_get(c->root, "services");
	sw_auto(stack_index) struct stack_index index = stack_index_make(c->spec);
	const Pb__ServiceSpec *cyclic;

	for (size_t i = 0; i < c->spec->n_services; i++) {
		const struct yaml_node *links = yaml_get(services->pairs[i].value, "links");

		for (size_t k = 0; links != NULL && k < links->n_children; k++) {
			const char *link = links->items[k]->text;
			sw_autofree char *name = sw_asprintf("%s_%.*s", c->stack_name,
							     (int)strcspn(link, ":"), link);

			add_link_dependency(c->spec->services[i], stack_index_find(&index, name));
		}
	}
	/* Compose refuses links that form a cycle, but release 0.4 has deployed them. */
	free(stack_index_order(&index, &cyclic));
	for (size_t i = 0; cyclic != NULL && i < c->spec->n_services; i++)
		spec_drop_links(c->spec->services[i]);
}
