#include "manager/http/traefik_labels.h"

#include "base/mem.h"
#include "base/str.h"

#include <ctype.h>
#include <strings.h>

#define ROOT "traefik."

void traefik_labels_fini(struct traefik_labels *labels)
{
	sw_strmap_fini(&labels->map, NULL);
}

static char *make_lowercase(char *s)
{
	for (char *c = s; *c != 0; c++)
		*c = (char)tolower((unsigned char)*c);
	return s;
}

/* Iterates over the container's labels, and then over the service's. */
static const Pb__KeyValue *next_label(const Pb__ServiceSpec *spec, size_t *position)
{
	const Pb__ContainerSpec *c = spec->task != NULL ? spec->task->container : NULL;
	size_t n_inner = c != NULL ? c->n_labels : 0;

	while (*position < n_inner + spec->n_labels) {
		size_t i = (*position)++;
		const Pb__KeyValue *kv = i < n_inner ? c->labels[i] : spec->labels[i - n_inner];

		if (strncasecmp(kv->key, ROOT, strlen(ROOT)) == 0)
			return kv;
	}
	return NULL;
}

bool traefik_labels_are_equal(const Pb__ServiceSpec *a, const Pb__ServiceSpec *b)
{
	size_t position_in_a = 0, position_in_b = 0;

	for (;;) {
		const Pb__KeyValue *of_a = next_label(a, &position_in_a);
		const Pb__KeyValue *of_b = next_label(b, &position_in_b);

		if (of_a == NULL || of_b == NULL)
			return of_a == of_b;
		if (!sw_streq(of_a->key, of_b->key) || !sw_streq(of_a->value, of_b->value))
			return false;
	}
}

size_t traefik_count_labels(const Pb__ServiceSpec *spec, const char *prefix)
{
	size_t position = 0, n = 0;

	for (const Pb__KeyValue *kv; (kv = next_label(spec, &position)) != NULL;)
		n += strncasecmp(kv->key + strlen(ROOT), prefix, strlen(prefix)) == 0;
	return n;
}

void traefik_labels_read(struct traefik_labels *labels, const Pb__ServiceSpec *spec)
{
	size_t position = 0;

	for (const Pb__KeyValue *kv; (kv = next_label(spec, &position)) != NULL;) {
		sw_autofree char *key = make_lowercase(sw_strdup(kv->key + strlen(ROOT)));

		sw_strmap_set(&labels->map, key, kv->value);
	}
}

bool traefik_is_enabled(const struct traefik_labels *labels)
{
	return traefik_is_true(sw_strmap_get(&labels->map, "enable"));
}

static struct traefik_section find_prefix(const struct sw_strmap *map, const char *prefix)
{
	size_t first = 0, n = 0;

	for (size_t end = map->n_entries; first < end;) {
		size_t middle = (first + end) / 2;

		if (strcmp(map->entries[middle].key, prefix) < 0)
			first = middle + 1;
		else
			end = middle;
	}
	while (first + n < map->n_entries &&
	       sw_skip_prefix(map->entries[first + n].key, prefix) != NULL)
		n++;
	return (struct traefik_section){n > 0 ? &map->entries[first] : NULL, n, strlen(prefix)};
}

struct traefik_section traefik_find_section(const struct traefik_labels *labels, const char *kind,
					    const char *name)
{
	bool has_provider = sw_ends_with(name, "@docker") || sw_ends_with(name, "@swarm");
	sw_autofree char *prefix = make_lowercase(
		sw_asprintf("%s%.*s.", kind, (int)strcspn(name, has_provider ? "@" : ""), name));

	return find_prefix(&labels->map, prefix);
}

const char *traefik_option(const struct traefik_section *section, const char *name)
{
	for (size_t i = 0; i < section->n; i++)
		if (sw_streq(section->entries[i].key + section->prefix_len, name))
			return section->entries[i].value;
	return NULL;
}

char **traefik_section_names(const struct traefik_labels *labels, const char *kind)
{
	struct traefik_section all = find_prefix(&labels->map, kind);
	char **names = NULL;

	for (size_t i = 0; i < all.n; i++) {
		const char *start = all.entries[i].key + all.prefix_len;
		sw_autofree char *name = sw_strndup(start, strcspn(start, "."));

		if (!sw_strv_has(names, name))
			names = sw_strv_add(names, name);
	}
	return names;
}

char **traefik_split_list(const char *text)
{
	char **items = NULL;
	size_t n_items = 0, cap = 0;

	while (text != NULL && *(text += strspn(text, ", \t\r\n")) != 0) {
		size_t n = strcspn(text, ",");

		while (n > 1 && isspace((unsigned char)text[n - 1]))
			n--;
		sw_grow(items, cap, n_items + 2);
		items[n_items++] = sw_strndup(text, n);
		items[n_items] = NULL;
		text += n;
	}
	return items;
}

bool traefik_is_true(const char *value)
{
	return value != NULL && (strcasecmp(value, "true") == 0 || sw_streq(value, "1"));
}

bool traefik_is_false(const char *value)
{
	return value != NULL && (strcasecmp(value, "false") == 0 || sw_streq(value, "0"));
}
