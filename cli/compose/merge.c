/*
 * Merges several stack files, with later ones taking precedence. The `merge_policies` table defines
 * the strategy for each key path, such as "services.*.ports".
 */
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "cli/compose/load.h"
#include "cli/compose/port_ranges.h"
#include "cli/compose/spec.h"
#include "proto/msg.h"

/*
 * Two list items have the same "identity" if they configure the same port, mount or other object.
 */
enum merge_strategy {
	MERGE_REPLACE,        /* replace the old value entirely */
	MERGE_REPLACE_ITEMS,  /* replace old items that have the same identity, then sort */
	MERGE_KEEP_LAST_ITEM, /* concatenate, then keep the last item of each identity */
	MERGE_COMBINE_ITEMS,  /* concatenate, then merge items with the same identity */
	MERGE_LOGGING,        /* deep-merge if the log driver is the same; otherwise replace */
};

struct merge_policy {
	/*
	 * The files that this policy applies to. If a stack's first file declares version 3.x, all
	 * of the stack's files follow the rules of `docker stack deploy`. Otherwise they follow
	 * Compose's rules.
	 */
	enum { ALL_FILES, STACK_DEPLOY_FILES, COMPOSE_FILES } applies_to;
	const char *path; /* a key path from the root, in which * matches any key */
	enum merge_strategy strategy;
	/*
	 * Returns a list item's identity as a string, which the caller frees. Items with the same
	 * identity count as duplicates.
	 */
	char *(*identity)(const struct yaml_node *item);
	int (*compare)(const void *a, const void *b); /* sorts the merged items as Docker does */
};

static const char *text_or_default(const struct yaml_node *item, const char *key,
				   const char *fallback)
{
	const char *s = yaml_get_text(item, key);

	return s ? s : fallback;
}

static char *stack_deploy_port_identity(const struct yaml_node *item)
{
	const char *published = yaml_get_text(item, "published");

	return sw_asprintf("%u/%s/%s/%s", item->extra_ports, published ? "published" : "target",
			   published ? published : text_or_default(item, "target", ""),
			   text_or_default(item, "protocol", "tcp"));
}

static char *compose_port_identity(const struct yaml_node *item)
{
	const char *ip = text_or_default(item, "host_ip", "");

	return sw_asprintf(
		"%u|%s|%s|%s|%s|%s", item->extra_ports, sw_streq(ip, "0.0.0.0") ? "" : ip,
		text_or_default(item, "x-interface", ""), text_or_default(item, "published", ""),
		text_or_default(item, "target", ""), text_or_default(item, "protocol", "tcp"));
}

static char *target_identity(const struct yaml_node *item)
{
	return sw_path_clean(text_or_default(item, "target", ""));
}

static char *source_identity(const struct yaml_node *item)
{
	return sw_strdup(text_or_default(item, "source", ""));
}

static char *subnet_identity(const struct yaml_node *item)
{
	return sw_strdup(text_or_default(item, "subnet", ""));
}

static char *path_identity(const struct yaml_node *item)
{
	return sw_strdup(text_or_default(item, "path", ""));
}

/* A secret or config is identified by its target path, which may be relative to `default_dir`. */
static char *secret_or_config_identity(const struct yaml_node *item, const char *default_dir)
{
	const char *target = text_or_default(item, "target", text_or_default(item, "source", ""));

	return sw_path_resolve(default_dir, target);
}

static char *secret_identity(const struct yaml_node *item)
{
	return secret_or_config_identity(item, "/run/secrets/");
}

static char *config_identity(const struct yaml_node *item)
{
	return secret_or_config_identity(item, "/");
}

/* An item of `x-secret-env` is identified by its variable, or else by its env file. */
static char *secret_env_identity(const struct yaml_node *item)
{
	return sw_strndup(item->text, strcspn(item->text, "=") + 1);
}

static char *device_identity(const struct yaml_node *item)
{
	struct sw_error ignored; /* the error is reported later, by convert_devices */
	Pb__Device *d;
	char *target;

	if (spec_parse_device(item->text, &d, &ignored) != 0)
		return sw_strdup(item->text);
	target = sw_path_clean(d->target);
	msg_free(&d->base);
	return target;
}

static int compare_by_key(const void *a, const void *b, const char *key)
{
	return strcmp(text_or_default(*(struct yaml_node *const *)a, key, ""),
		      text_or_default(*(struct yaml_node *const *)b, key, ""));
}

static int compare_by_source(const void *a, const void *b)
{
	return compare_by_key(a, b, "source");
}

static int compare_by_target(const void *a, const void *b)
{
	return compare_by_key(a, b, "target");
}

static int compare_by_published_port(const void *pa, const void *pb)
{
	const char *a = text_or_default(*(struct yaml_node *const *)pa, "published", "0");
	const char *b = text_or_default(*(struct yaml_node *const *)pb, "published", "0");
	long port_a = strtol(a, NULL, 10), port_b = strtol(b, NULL, 10);

	return port_a < port_b ? -1 : port_a > port_b ? 1 : compare_by_target(pa, pb);
}

/* By default, mappings are merged by key, lists are concatenated, and scalars are replaced. */
static const struct merge_policy merge_policies[] = {
	{ALL_FILES, "services.*.command", MERGE_REPLACE},
	{ALL_FILES, "services.*.entrypoint", MERGE_REPLACE},
	/* Concatenating two test commands would be meaningless. */
	{ALL_FILES, "services.*.healthcheck.test", MERGE_REPLACE},
	{ALL_FILES, "services.*.x-swarm-before-backup.command", MERGE_REPLACE},
	/* A file for production must not also serve the names for development. */
	{ALL_FILES, "services.*.x-http", MERGE_REPLACE},
	{ALL_FILES, "services.*.x-secret-env", MERGE_KEEP_LAST_ITEM, secret_env_identity},
	{ALL_FILES, "services.*.ulimits.*", MERGE_REPLACE},
	{ALL_FILES, "services.*.logging", MERGE_LOGGING},

	{STACK_DEPLOY_FILES, "networks.*", MERGE_REPLACE},
	{STACK_DEPLOY_FILES, "volumes.*", MERGE_REPLACE},
	{STACK_DEPLOY_FILES, "secrets.*", MERGE_REPLACE},
	{STACK_DEPLOY_FILES, "configs.*", MERGE_REPLACE},
	{STACK_DEPLOY_FILES, "services.*.networks.*.aliases", MERGE_REPLACE},
	{STACK_DEPLOY_FILES, "services.*.ports", MERGE_REPLACE_ITEMS, stack_deploy_port_identity,
	 compare_by_published_port},
	{STACK_DEPLOY_FILES, "services.*.volumes", MERGE_REPLACE_ITEMS, target_identity,
	 compare_by_target},
	{STACK_DEPLOY_FILES, "services.*.secrets", MERGE_REPLACE_ITEMS, source_identity,
	 compare_by_source},
	{STACK_DEPLOY_FILES, "services.*.configs", MERGE_REPLACE_ITEMS, source_identity,
	 compare_by_source},

	{COMPOSE_FILES, "networks.*.ipam.config", MERGE_COMBINE_ITEMS, subnet_identity},
	{COMPOSE_FILES, "services.*.ports", MERGE_KEEP_LAST_ITEM, compose_port_identity},
	{COMPOSE_FILES, "services.*.volumes", MERGE_KEEP_LAST_ITEM, target_identity},
	{COMPOSE_FILES, "services.*.devices", MERGE_KEEP_LAST_ITEM, device_identity},
	{COMPOSE_FILES, "services.*.secrets", MERGE_KEEP_LAST_ITEM, secret_identity},
	{COMPOSE_FILES, "services.*.configs", MERGE_KEEP_LAST_ITEM, config_identity},
	{COMPOSE_FILES, "services.*.env_file", MERGE_KEEP_LAST_ITEM, path_identity},
};

/* Compares the path with the pattern one key at a time, beginning with the innermost. */
static bool path_matches(const struct compose_path *path, const char *pattern)
{
	size_t end = strlen(pattern), start;

	for (; path != NULL && path->key != NULL; path = path->parent) {
		for (start = end; start > 0 && pattern[start - 1] != '.';)
			start--;
		if (strncmp(pattern + start, "*", end - start) != 0 &&
		    (strlen(path->key) != end - start ||
		     strncmp(pattern + start, path->key, end - start) != 0))
			return false;
		if (start == 0)
			return path->parent == NULL;
		end = start - 1;
	}
	return false;
}

static const struct merge_policy *find_policy(const struct compose_loader *l,
					      const struct compose_path *path)
{
	for (size_t i = 0; i < SW_COUNT(merge_policies); i++)
		if (merge_policies[i].applies_to !=
			    (l->uses_stack_deploy_rules ? COMPOSE_FILES : STACK_DEPLOY_FILES) &&
		    path_matches(path, merge_policies[i].path))
			return &merge_policies[i];
	return NULL;
}

static struct yaml_node *shallow_copy(struct yaml_pool *pool, const struct yaml_node *n)
{
	struct yaml_node *result = yaml_new(pool, n->kind, n);

	for (size_t i = 0; i < n->n_children; i++)
		if (n->kind == YAML_SEQ)
			yaml_append_item(pool, result, n->items[i]);
		else
			yaml_append_pair(pool, result, n->pairs[i].key, n->pairs[i].value);
	result->had_errors = n->had_errors;
	result->has_override_tag = n->has_override_tag;
	return result;
}

static char *with_host_ip(const char *identity, const struct yaml_node *item)
{
	return sw_asprintf("%s\n%s", identity, text_or_default(item, "host_ip", ""));
}

static struct yaml_node *replace_items_and_sort(struct yaml_pool *pool,
						const struct yaml_node *base,
						const struct yaml_node *override,
						const struct merge_policy *policy)
{
	struct yaml_node *result = shallow_copy(pool, base);
	/* identity -> address of the item in base->items */
	struct sw_strmap slot_by_identity = {0};

	for (size_t i = base->n_children; i-- > 0;) {
		sw_autofree char *identity = policy->identity(result->items[i]);
		sw_autofree char *exact = with_host_ip(identity, result->items[i]);

		sw_strmap_set(&slot_by_identity, identity, &base->items[i]);
		sw_strmap_set(&slot_by_identity, exact, &base->items[i]);
	}
	for (size_t i = 0; i < override->n_children; i++) {
		sw_autofree char *identity = policy->identity(override->items[i]);
		sw_autofree char *exact = with_host_ip(identity, override->items[i]);
		struct yaml_node **slot = sw_strmap_get(&slot_by_identity, exact)
						  ?: sw_strmap_get(&slot_by_identity, identity);
		const struct yaml_node *current = slot ? result->items[slot - base->items] : NULL;

		/* One file's entries for a port on two addresses don't replace each other. */
		if (slot && (current == *slot ||
			     sw_streq(text_or_default(current, "host_ip", ""),
				      text_or_default(override->items[i], "host_ip", ""))))
			result->items[slot - base->items] = override->items[i];
		else
			yaml_append_item(pool, result, override->items[i]);
	}
	if (result->n_children > 1)
		qsort(result->items, result->n_children, sizeof *result->items, policy->compare);
	sw_strmap_fini(&slot_by_identity, NULL);
	return result;
}

static bool contains_scalar(const struct yaml_node *list, size_t n_items,
			    const struct yaml_node *item)
{
	for (size_t i = 0; item->kind == YAML_SCALAR && i < n_items; i++)
		if (list->items[i]->kind == YAML_SCALAR &&
		    sw_streq(list->items[i]->text, item->text))
			return true;
	return false;
}

/*
 * Concatenates the lists, but skips scalars that `base` already has, because a repeated mount or
 * device would be an error.
 */
static struct yaml_node *merge_lists(struct yaml_pool *pool, const struct yaml_node *base,
				     const struct yaml_node *override)
{
	struct yaml_node *result = shallow_copy(pool, base);

	for (size_t i = 0; i < override->n_children; i++)
		if (!contains_scalar(base, base->n_children, override->items[i]))
			yaml_append_item(pool, result, override->items[i]);
	return result;
}

static struct yaml_node *merge_value(struct compose_loader *l, const struct compose_path *path,
				     struct yaml_node *base, struct yaml_node *override);

static struct yaml_node *merge_maps(struct compose_loader *l, const struct compose_path *path,
				    const struct yaml_node *base, const struct yaml_node *override)
{
	struct yaml_node *result = shallow_copy(l->pool, base);

	result->had_errors |= override->had_errors;
	for (size_t i = 0; i < override->n_children; i++) {
		struct yaml_pair *pair = &override->pairs[i], *old;
		struct compose_path child_path = {path, pair->key->text, 0};

		old = yaml_get_pair(result, pair->key->text);
		/*
		 * The tag !reset deletes a key, but the deletion is left to merge_finalize. Our
		 * result may itself be used as an override, and must then still carry the tag.
		 */
		if (old && (pair->value->has_reset_tag || old->value->has_reset_tag))
			old->value = pair->value;
		else if (old)
			old->value = merge_value(l, &child_path, old->value, pair->value);
		else
			yaml_append_pair(l->pool, result, pair->key, pair->value);
	}
	return result;
}

static struct yaml_node *merge_deep(struct compose_loader *l, const struct compose_path *path,
				    struct yaml_node *base, struct yaml_node *override)
{
	if (base->kind != override->kind || base->kind == YAML_SCALAR)
		return override;
	return base->kind == YAML_SEQ ? merge_lists(l->pool, base, override)
				      : merge_maps(l, path, base, override);
}

static struct yaml_node *merge_logging(struct compose_loader *l, const struct compose_path *path,
				       struct yaml_node *base, struct yaml_node *override)
{
	const char *base_driver = yaml_get_text(base, "driver"),
		   *override_driver = yaml_get_text(override, "driver");

	return base_driver && override_driver && !sw_streq(base_driver, override_driver)
		       ? override
		       : merge_deep(l, path, base, override);
}

/* Limits the total work, because malicious files could otherwise take hours to merge. */
static bool exceeds_work_limit(struct compose_loader *l, const struct yaml_node *base,
			       const struct yaml_node *override)
{
	bool already_exceeded = l->n_comparisons > LOAD_COMPARISONS_MAX;

	/* Copying one item of `base` counts as 100 comparisons. */
	l->n_comparisons += base->n_children * (override->n_children + 100);
	if (!already_exceeded && l->n_comparisons > LOAD_COMPARISONS_MAX)
		diag_report(l->diag, DIAG_ERROR, override, NULL,
			    "the files are too large to be merged (entries in this value: %zu; "
			    "entries in the value that it overrides: %zu)",
			    override->n_children, base->n_children);
	return l->n_comparisons > LOAD_COMPARISONS_MAX;
}

/*
 * Whether `override` should be ignored because it is null. A null never replaces a list or a
 * mapping, because nulls are often accidental. For example, `deploy:` is null if all of its
 * contents are commented out.
 *
 * By this point, the loader has expanded some nulls (such as a network with no settings) into empty
 * mappings and marked them `from_short_form`. Those mappings count as nulls too.
 */
static bool is_noop_override(const struct yaml_node *base, const struct yaml_node *override)
{
	return base->kind != YAML_SCALAR &&
	       (yaml_is_null(override) ||
		(base->kind == YAML_MAP && override->from_short_form && override->n_children == 0));
}

static struct yaml_node *merge_value(struct compose_loader *l, const struct compose_path *path,
				     struct yaml_node *base, struct yaml_node *override)
{
	const struct merge_policy *policy = find_policy(l, path);

	if (override->has_override_tag)
		return override;
	if (is_noop_override(base, override))
		return base;
	if (exceeds_work_limit(l, base, override))
		return override;
	if (policy == NULL)
		return merge_deep(l, path, base, override);
	if (policy->identity == stack_deploy_port_identity && base->kind == YAML_SEQ &&
	    override->kind == YAML_SEQ) {
		base = port_ranges_split(l->pool, base, override);
		override = port_ranges_split(l->pool, override, base);
	}
	switch (policy->strategy) {
	case MERGE_REPLACE_ITEMS:
		return base->kind == YAML_SEQ && override->kind == YAML_SEQ
			       ? replace_items_and_sort(l->pool, base, override, policy)
			       : override;
	case MERGE_KEEP_LAST_ITEM:
	case MERGE_COMBINE_ITEMS:
		return merge_deep(l, path, base, override);
	case MERGE_LOGGING:
		return merge_logging(l, path, base, override);
	case MERGE_REPLACE:
		break;
	}
	return override;
}

struct yaml_node *merge_files(struct compose_loader *l, struct yaml_node *base,
			      struct yaml_node *override)
{
	return merge_maps(l, NULL, base, override);
}

struct yaml_node *merge_services(struct compose_loader *l, struct yaml_node *base,
				 struct yaml_node *override)
{
	/* The service's name is left empty, because every policy matches any service name. */
	const struct compose_path services_path = {NULL, "services", 0},
				  path = {&services_path, "", 0};

	return merge_maps(l, &path, base, override);
}

/* Keeps one item per identity, at the position where that identity first appears. */
static void deduplicate(struct compose_loader *l, const struct compose_path *path,
			struct yaml_node *list, const struct merge_policy *policy)
{
	/* identity -> address of the item in list->items */
	struct sw_strmap slot_by_identity = {0};
	size_t n_kept = 0;

	for (size_t i = 0; i < list->n_children; i++) {
		struct yaml_node *item = list->items[i], **slot;
		bool is_unexpanded =
			l->options->no_interpolation && strchr(item->text, '$') != NULL;
		sw_autofree char *identity =
			is_unexpanded ? sw_strdup(item->text) : policy->identity(item);

		slot = sw_strmap_get(&slot_by_identity, identity);
		if (slot == NULL) {
			sw_strmap_set(&slot_by_identity, identity, &list->items[n_kept]);
			list->items[n_kept++] = item;
		} else {
			*slot = policy->strategy == MERGE_COMBINE_ITEMS
					? merge_maps(l, path, *slot, item)
					: item;
		}
	}
	list->n_children = n_kept;
	sw_strmap_fini(&slot_by_identity, NULL);
}

static void finalize_value(struct compose_loader *l, const struct compose_path *path,
			   struct yaml_node *n)
{
	const struct merge_policy *policy = n->kind == YAML_SEQ ? find_policy(l, path) : NULL;
	size_t n_kept = 0;

	n->has_override_tag = false;
	for (size_t i = 0; n->kind == YAML_SEQ && i < n->n_children; i++) {
		struct compose_path child_path = {path, NULL, i};

		finalize_value(l, &child_path, n->items[i]);
	}
	if (policy && policy->identity == compose_port_identity)
		*n = *port_ranges_split(l->pool, n, n);
	if (policy &&
	    (policy->strategy == MERGE_KEEP_LAST_ITEM || policy->strategy == MERGE_COMBINE_ITEMS))
		deduplicate(l, path, n, policy);
	if (n->kind != YAML_MAP)
		return;
	for (size_t i = 0; i < n->n_children; i++) {
		struct compose_path child_path = {path, n->pairs[i].key->text, 0};

		if (n->pairs[i].value->has_reset_tag)
			continue;
		finalize_value(l, &child_path, n->pairs[i].value);
		n->pairs[n_kept++] = n->pairs[i];
	}
	n->n_children = n_kept;
}

void merge_finalize(struct compose_loader *l, struct yaml_node *root)
{
	finalize_value(l, NULL, root);
}
