/*
 * Merges several files, with later ones taking precedence. A table defines the merge rule for each
 * path.
 */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/load.h"
#include "cli/compose/spec.h"
#include "proto/msg.h"

enum rule {
	RULE_REPLACE, /* replaced as a whole */
	RULE_BY_KEY,  /* list of objects: an item replaces another with the same identity */
	RULE_UNIQUE,  /* lists are appended, and then only the last item of each identity is kept */
	RULE_MERGED,  /* likewise, but items with the same identity are merged */
	RULE_LOGGING, /* merged deeply if the driver is the same, replaced otherwise */
};

struct merge_row {
	/* Whether the row applies under the rules of `docker stack deploy`, of Compose, or both. */
	enum { BOTH, STACKS, COMPOSE } rules;
	const char *path; /* from the root; * matches any name */
	enum rule rule;
	/* Returns a string that is equal for items that count as the same. The caller frees it. */
	char *(*identity)(const struct yaml_node *item);
	int (*order)(const void *a, const void *b); /* order of the merged items, as in Docker */
};

static const char *text_or_default(const struct yaml_node *item, const char *key,
				   const char *fallback)
{
	const char *s = yaml_get_text(item, key);

	return s ? s : fallback;
}

static char *published_identity(const struct yaml_node *item)
{
	const char *published = yaml_get_text(item, "published");

	return sw_asprintf("%s/%s/%s", published ? "published" : "target",
			   published ? published : text_or_default(item, "target", ""),
			   text_or_default(item, "protocol", "tcp"));
}

static char *port_identity(const struct yaml_node *item)
{
	const char *ip = text_or_default(item, "host_ip", "");

	return sw_asprintf(
		"%s|%s|%s|%s|%s", sw_streq(ip, "0.0.0.0") ? "" : ip,
		text_or_default(item, "x-interface", ""), text_or_default(item, "published", ""),
		text_or_default(item, "target", ""), text_or_default(item, "protocol", "tcp"));
}

static char *target_identity(const struct yaml_node *item)
{
	return sw_strdup(text_or_default(item, "target", ""));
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

/* A secret or config is identified by its target, relative to the default folder. */
static char *file_identity(const struct yaml_node *item, const char *folder)
{
	const char *target = text_or_default(item, "target", text_or_default(item, "source", ""));
	const char *name = sw_after(target, folder);

	return sw_strdup(name ? name : target);
}

static char *secret_identity(const struct yaml_node *item)
{
	return file_identity(item, "/run/secrets/");
}

static char *config_identity(const struct yaml_node *item)
{
	return file_identity(item, "/");
}

static char *device_identity(const struct yaml_node *item)
{
	struct sw_error ignored; /* reported again when the devices are checked */
	Pb__Device *d;
	char *target;

	if (spec_device(item->text, &d, &ignored) != 0)
		return sw_strdup(item->text);
	target = sw_strdup(d->target);
	msg_free(&d->base);
	return target;
}

static int compare_text(const void *a, const void *b, const char *key)
{
	return strcmp(text_or_default(*(struct yaml_node *const *)a, key, ""),
		      text_or_default(*(struct yaml_node *const *)b, key, ""));
}

static int by_source(const void *a, const void *b)
{
	return compare_text(a, b, "source");
}

static int by_target(const void *a, const void *b)
{
	return compare_text(a, b, "target");
}

static int by_published(const void *pa, const void *pb)
{
	const char *a = text_or_default(*(struct yaml_node *const *)pa, "published", "0");
	const char *b = text_or_default(*(struct yaml_node *const *)pb, "published", "0");
	long x = strtol(a, NULL, 10), y = strtol(b, NULL, 10);

	return x < y ? -1 : x > y ? 1 : by_target(pa, pb);
}

/* By default mappings are merged by key, lists are appended, and single values replaced. */
static const struct merge_row rows[] = {
	{BOTH, "services.*.command", RULE_REPLACE},
	{BOTH, "services.*.entrypoint", RULE_REPLACE},
	{BOTH, "services.*.healthcheck.test",
	 RULE_REPLACE}, /* a mix of two commands would be meaningless */
	{BOTH, "services.*.ulimits.*", RULE_REPLACE},
	{BOTH, "services.*.logging", RULE_LOGGING},

	{STACKS, "networks.*", RULE_REPLACE},
	{STACKS, "volumes.*", RULE_REPLACE},
	{STACKS, "secrets.*", RULE_REPLACE},
	{STACKS, "configs.*", RULE_REPLACE},
	{STACKS, "services.*.networks.*.aliases", RULE_REPLACE},
	{STACKS, "services.*.ports", RULE_BY_KEY, published_identity, by_published},
	{STACKS, "services.*.volumes", RULE_BY_KEY, target_identity, by_target},
	{STACKS, "services.*.secrets", RULE_BY_KEY, source_identity, by_source},
	{STACKS, "services.*.configs", RULE_BY_KEY, source_identity, by_source},

	{COMPOSE, "networks.*.ipam.config", RULE_MERGED, subnet_identity},
	{COMPOSE, "services.*.ports", RULE_UNIQUE, port_identity},
	{COMPOSE, "services.*.volumes", RULE_UNIQUE, target_identity},
	{COMPOSE, "services.*.devices", RULE_UNIQUE, device_identity},
	{COMPOSE, "services.*.secrets", RULE_UNIQUE, secret_identity},
	{COMPOSE, "services.*.configs", RULE_UNIQUE, config_identity},
	{COMPOSE, "services.*.env_file", RULE_UNIQUE, path_identity},
};

/* Compares the path with the pattern key by key, beginning with the innermost. */
static bool path_matches(const struct compose_path *path, const char *pattern)
{
	size_t end = strlen(pattern), start;

	for (; path != NULL && path->key != NULL; path = path->up) {
		for (start = end; start > 0 && pattern[start - 1] != '.';)
			start--;
		if (strncmp(pattern + start, "*", end - start) != 0 &&
		    (strlen(path->key) != end - start ||
		     strncmp(pattern + start, path->key, end - start) != 0))
			return false;
		if (start == 0)
			return path->up == NULL;
		end = start - 1;
	}
	return false;
}

static const struct merge_row *find_row(const struct load *l, const struct compose_path *path)
{
	for (size_t i = 0; i < SW_COUNT(rows); i++)
		if (rows[i].rules != (l->stack_rules ? COMPOSE : STACKS) &&
		    path_matches(path, rows[i].path))
			return &rows[i];
	return NULL;
}

static struct yaml_node *shallow_copy(struct yaml_pool *pool, const struct yaml_node *n)
{
	struct yaml_node *result = yaml_new(pool, n->kind, n);

	for (size_t i = 0; i < n->n; i++)
		if (n->kind == YAML_SEQ)
			yaml_push(pool, result, n->items[i]);
		else
			yaml_put(pool, result, n->pairs[i].key, n->pairs[i].value);
	result->damaged = n->damaged;
	result->override = n->override;
	return result;
}

static struct yaml_node *merge_by_key(struct yaml_pool *pool, const struct yaml_node *base,
				      const struct yaml_node *override, const struct merge_row *row)
{
	struct yaml_node *result = shallow_copy(pool, base);
	struct sw_strmap slots = {0}; /* identity -> address of the item in base->items */

	for (size_t i = base->n; i-- > 0;) {
		sw_autofree char *id = row->identity(result->items[i]);

		sw_strmap_set(&slots, id, &base->items[i]);
	}
	for (size_t i = 0; i < override->n; i++) {
		sw_autofree char *id = row->identity(override->items[i]);
		struct yaml_node **slot = sw_strmap_get(&slots, id);

		if (slot)
			result->items[slot - base->items] = override->items[i];
		else
			yaml_push(pool, result, override->items[i]);
	}
	if (result->n > 1)
		qsort(result->items, result->n, sizeof *result->items, row->order);
	sw_strmap_fini(&slots, NULL);
	return result;
}

static bool has_text(const struct yaml_node *list, size_t n, const struct yaml_node *item)
{
	for (size_t i = 0; item->kind == YAML_SCALAR && i < n; i++)
		if (list->items[i]->kind == YAML_SCALAR &&
		    sw_streq(list->items[i]->text, item->text))
			return true;
	return false;
}

/* Skips items that the list already has, because a repeated mount or device would be refused. */
static struct yaml_node *merge_lists(struct yaml_pool *pool, const struct yaml_node *base,
				     const struct yaml_node *override)
{
	struct yaml_node *result = shallow_copy(pool, base);

	for (size_t i = 0; i < override->n; i++)
		if (!has_text(base, base->n, override->items[i]))
			yaml_push(pool, result, override->items[i]);
	return result;
}

static struct yaml_node *merge_value(struct load *l, const struct compose_path *path,
				     struct yaml_node *base, struct yaml_node *override);

static struct yaml_node *merge_maps(struct load *l, const struct compose_path *path,
				    const struct yaml_node *base, const struct yaml_node *override)
{
	struct yaml_node *result = shallow_copy(l->pool, base);

	result->damaged |= override->damaged;
	for (size_t i = 0; i < override->n; i++) {
		struct yaml_pair *pair = &override->pairs[i], *old;
		struct compose_path child_path = {path, pair->key->text, 0};

		old = yaml_get_pair(result, pair->key->text);
		if (old && (pair->value->reset || old->value->reset))
			old->value = pair->value; /* !reset also applies to earlier files */
		else if (old)
			old->value = merge_value(l, &child_path, old->value, pair->value);
		else
			yaml_put(l->pool, result, pair->key, pair->value);
	}
	return result;
}

static struct yaml_node *merge_deep(struct load *l, const struct compose_path *path,
				    struct yaml_node *base, struct yaml_node *override)
{
	if (base->kind != override->kind || base->kind == YAML_SCALAR)
		return override;
	return base->kind == YAML_SEQ ? merge_lists(l->pool, base, override)
				      : merge_maps(l, path, base, override);
}

static struct yaml_node *merge_logging(struct load *l, const struct compose_path *path,
				       struct yaml_node *base, struct yaml_node *override)
{
	const char *a = yaml_get_text(base, "driver"), *b = yaml_get_text(override, "driver");

	return a && b && !sw_streq(a, b) ? override : merge_deep(l, path, base, override);
}

/* Limits the total work, because malicious files could otherwise take hours to merge. */
static bool exceeds_limit(struct load *l, const struct yaml_node *base,
			  const struct yaml_node *override)
{
	bool already_exceeded = l->compared > LOAD_COMPARISONS_MAX;

	l->compared += base->n * (override->n + 100); /* the base is also copied */
	if (!already_exceeded && l->compared > LOAD_COMPARISONS_MAX)
		diag_at(l->diag, DIAG_ERROR, override, NULL,
			"the files are too large to be merged: %zu values here with %zu of others",
			override->n, base->n);
	return l->compared > LOAD_COMPARISONS_MAX;
}

/*
 * A null does not replace a list or a mapping, because commenting out the contents of `deploy:`
 * leaves a null.
 */
static bool is_noop_override(const struct yaml_node *base, const struct yaml_node *override)
{
	return base->kind != YAML_SCALAR &&
	       (yaml_is_null(override) ||
		(base->kind == YAML_MAP && override->synthetic && override->n == 0));
}

static struct yaml_node *merge_value(struct load *l, const struct compose_path *path,
				     struct yaml_node *base, struct yaml_node *override)
{
	const struct merge_row *row = find_row(l, path);

	if (override->override)
		return override;
	if (is_noop_override(base, override))
		return base;
	if (exceeds_limit(l, base, override))
		return override;
	if (row == NULL)
		return merge_deep(l, path, base, override);
	switch (row->rule) {
	case RULE_BY_KEY:
		return base->kind == YAML_SEQ && override->kind == YAML_SEQ
			       ? merge_by_key(l->pool, base, override, row)
			       : override;
	case RULE_UNIQUE:
	case RULE_MERGED:
		return merge_deep(l, path, base, override);
	case RULE_LOGGING:
		return merge_logging(l, path, base, override);
	case RULE_REPLACE:
		break;
	}
	return override;
}

struct yaml_node *merge_files(struct load *l, struct yaml_node *base, struct yaml_node *override)
{
	return merge_maps(l, NULL, base, override);
}

struct yaml_node *merge_services(struct load *l, struct yaml_node *base, struct yaml_node *override)
{
	const struct compose_path top = {NULL, "services", 0}, path = {&top, "", 0};

	return merge_maps(l, &path, base, override);
}

/* Keeps one item per identity, at the position of the first. */
static void deduplicate(struct load *l, const struct compose_path *path, struct yaml_node *list,
			const struct merge_row *row)
{
	struct sw_strmap slots = {0}; /* identity -> address of the item in list->items */
	size_t kept = 0;

	for (size_t i = 0; i < list->n; i++) {
		struct yaml_node *item = list->items[i], **slot;
		sw_autofree char *id = row->identity(item);

		slot = sw_strmap_get(&slots, id);
		if (slot == NULL) {
			sw_strmap_set(&slots, id, &list->items[kept]);
			list->items[kept++] = item;
		} else {
			*slot = row->rule == RULE_MERGED ? merge_maps(l, path, *slot, item) : item;
		}
	}
	list->n = kept;
	sw_strmap_fini(&slots, NULL);
}

static void finalize_value(struct load *l, const struct compose_path *path, struct yaml_node *n)
{
	const struct merge_row *row = n->kind == YAML_SEQ ? find_row(l, path) : NULL;
	size_t kept = 0;

	n->override = false;
	for (size_t i = 0; n->kind == YAML_SEQ && i < n->n; i++) {
		struct compose_path child_path = {path, NULL, i};

		finalize_value(l, &child_path, n->items[i]);
	}
	if (row && (row->rule == RULE_UNIQUE || row->rule == RULE_MERGED))
		deduplicate(l, path, n, row);
	if (n->kind != YAML_MAP)
		return;
	for (size_t i = 0; i < n->n; i++) {
		struct compose_path child_path = {path, n->pairs[i].key->text, 0};

		if (n->pairs[i].value->reset)
			continue;
		finalize_value(l, &child_path, n->pairs[i].value);
		n->pairs[kept++] = n->pairs[i];
	}
	n->n = kept;
}

void merge_finalize(struct load *l, struct yaml_node *root)
{
	finalize_value(l, NULL, root);
}
