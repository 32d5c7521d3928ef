/*
 * extends: merges a service with its base service, which may be in the same file or a different
 * one.
 */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/load.h"

/*
 * Services that can be extended: those of the current document, or of a file that `extends` names.
 */
struct base_file {
	struct base_file *next;
	const struct scope *outer; /* the scope that it was read in, which provides its variables */
	const char *path;          /* NULL for the current document */
	struct yaml_node *docs;    /* expanded; a service is checked when it is extended */
	struct sw_strmap resolved; /* name -> service without `extends` */
};

/* The chain of services being extended, used to detect cycles. */
struct chain {
	const struct chain *parent;
	const struct base_file *file;
	const char *name;
	size_t length;
};

static struct yaml_node *resolve_extends(struct load *l, struct base_file *f, const char *name,
					 const struct yaml_node *from, const struct chain *parent);

/* ---- services in other files ---- */

static struct base_file *open_file(struct load *l, const struct base_file *referrer,
				   const struct yaml_node *file)
{
	const struct scope *outer = referrer->path ? referrer->outer : scope_of(l, file);
	sw_autofree char *path = load_local_path(l, file), *dir = NULL;
	struct yaml_node *raw = yaml_new(l->pool, YAML_SEQ, file);
	struct base_file *f;

	if (path == NULL)
		return NULL;
	dir = scope_folder(path);
	for (f = l->base_files; f; f = f->next)
		if (f->outer == outer && sw_streq(f->path, path))
			return f;
	f = yaml_pool_alloc(l->pool, sizeof *f);
	f->next = l->base_files;
	f->outer = outer;
	f->path = yaml_pool_str(l->pool, path, strlen(path));
	f->docs = yaml_new(l->pool, YAML_SEQ, file);
	l->base_files = f;
	document_read(l, scope_new(l, outer, dir), path, file, raw);
	for (size_t i = 0; i < raw->n; i++) {
		struct yaml_node *root = document_expand(l, raw->items[i]);

		if (root)
			yaml_push(l->pool, f->docs, root);
	}
	f->docs->damaged = f->docs->n == 0;
	return f;
}

/* Checks only this service, so that errors in the file's other services are ignored. */
static struct yaml_node *checked_service(struct load *l, const struct yaml_node *root,
					 const char *name)
{
	const struct yaml_pair *services = yaml_get_pair(root, "services");
	const struct yaml_pair *service = services ? yaml_get_pair(services->value, name) : NULL;
	struct yaml_node *standalone, *map;

	if (service == NULL)
		return NULL;
	standalone = yaml_new(l->pool, YAML_MAP, root);
	map = yaml_new(l->pool, YAML_MAP, services->value);
	yaml_put(l->pool, map, service->key, service->value);
	yaml_put(l->pool, standalone, services->key, map);
	document_check(l, standalone);
	return yaml_get(yaml_get(standalone, "services"), name);
}

static struct yaml_node *find_definition(struct load *l, const struct base_file *f,
					 const char *name)
{
	struct yaml_node *found = NULL;

	for (size_t i = 0; i < f->docs->n; i++) {
		struct yaml_node *service = f->path ? checked_service(l, f->docs->items[i], name)
						    : yaml_get(f->docs->items[i], name);

		if (service && service->kind == YAML_MAP)
			found = found ? merge_services(l, found, service) : service;
	}
	return found;
}

/* ---- one service ---- */

static size_t tree_weight(const struct yaml_node *n)
{
	size_t sum = yaml_weight(n);

	for (size_t i = 0; n->kind != YAML_SCALAR && i < n->n; i++)
		sum += tree_weight(n->kind == YAML_SEQ ? n->items[i] : n->pairs[i].value);
	return sum;
}

static bool is_circular_or_too_long(struct load *l, const struct chain *chain,
				    const struct yaml_node *origin)
{
	for (const struct chain *parent = chain->parent; parent; parent = parent->parent)
		if (parent->file == chain->file && sw_streq(parent->name, chain->name)) {
			diag_at(l->diag, DIAG_ERROR, origin, NULL,
				"circular extends: service %.60s extends itself", chain->name);
			return true;
		}
	if (chain->length > LOAD_EXTENDS_MAX)
		diag_at(l->diag, DIAG_ERROR, origin, NULL, "extends more than %d services in a row",
			LOAD_EXTENDS_MAX);
	return chain->length > LOAD_EXTENDS_MAX;
}

/*
 * Returns the service merged with its base. If the base is missing, reports that and marks the
 * service `damaged`, which suppresses follow-up errors.
 */
static struct yaml_node *extend_service(struct load *l, struct base_file *f,
					struct yaml_node *service, const struct chain *current)
{
	const struct yaml_node *extends = yaml_get(service, "extends");
	const struct yaml_node *file = yaml_get(extends, "file"),
			       *name = yaml_get(extends, "service");
	struct yaml_node *base = NULL;

	if (extends == NULL || extends->reset) {
		yaml_remove(service, "extends");
		return service;
	}
	if (file)
		f = open_file(l, f, file);
	if (name && f)
		base = resolve_extends(l, f, name->text, name, current);
	if (base && load_count_values(l, 0, extends) &&
	    load_count_values(l, tree_weight(base), extends))
		service = merge_services(l, base, service);
	service->damaged |= base == NULL;
	yaml_remove(service, "extends");
	return service;
}

static struct yaml_node *resolve_extends(struct load *l, struct base_file *f, const char *name,
					 const struct yaml_node *from, const struct chain *parent)
{
	const struct chain current = {parent, f, name, parent ? parent->length + 1 : 1};
	struct yaml_node *service = sw_strmap_get(&f->resolved, name);

	if (service)
		return service;
	service = find_definition(l, f, name);
	if (service == NULL) {
		if (!f->docs->damaged)
			diag_at(l->diag, DIAG_ERROR, from, NULL,
				"extends service \"%.60s\", which is not in %s", name,
				f->path ? diag_source_name(l->diag, f->docs->items[0]->file)
					: "this file");
		return NULL;
	}
	if (is_circular_or_too_long(l, &current, from))
		return NULL;
	service = extend_service(l, f, service, &current);
	sw_strmap_set(&f->resolved, name, service);
	return service;
}

void extends_apply(struct load *l, struct yaml_node *root)
{
	struct yaml_node *services = yaml_get(root, "services");
	struct base_file current = {.docs = yaml_new(l->pool, YAML_SEQ, root)};

	if (services == NULL || services->kind != YAML_MAP)
		return;
	yaml_push(l->pool, current.docs, services);
	current.docs->damaged = services->damaged || root->damaged;
	for (size_t i = 0; i < services->n; i++) {
		struct yaml_pair *pair = &services->pairs[i];
		struct yaml_node *service =
			pair->value->kind == YAML_MAP && yaml_get(pair->value, "extends")
				? resolve_extends(l, &current, pair->key->text, pair->key, NULL)
				: NULL;

		if (service)
			pair->value = service;
	}
	sw_strmap_fini(&current.resolved, NULL);
}

void extends_free_files(struct load *l)
{
	for (struct base_file *f = l->base_files; f; f = f->next)
		sw_strmap_fini(&f->resolved, NULL);
}
