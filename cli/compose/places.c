/* Records the position of each object in the file, for errors that only a manager can detect. */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/convert.h"

static const struct {
	const char *key, *kind; /* `kind` is the first word of the managers' messages */
} kinds[] = {
	{"services", "service"}, {"networks", "network"}, {"volumes", "volume"},
	{"secrets", "secret"},   {"configs", "config"},
};

static void record_place(struct load *l, const char *section, const char *kind, const char *name,
			 const struct yaml_node *key, struct compose_place *ret)
{
	struct compose_path top = {NULL, section, 0}, path = {&top, key->text, 0};

	*ret = (struct compose_place){
		.what = sw_asprintf("%s %s", kind, name),
		.where = diag_place(l->diag, key, &path),
	};
}

void load_places(struct load *l, const char *stack, const struct yaml_node *root,
		 struct compose_result *ret)
{
	struct convert c = {.load = l, .stack = stack};
	size_t n = 0;

	for (size_t k = 0; k < SW_COUNT(kinds); k++) {
		const struct yaml_node *map = yaml_get(root, kinds[k].key);

		n += map && map->kind == YAML_MAP ? map->n : 0;
	}
	ret->places = sw_new_n(struct compose_place, n + 1);
	for (size_t k = 0; k < SW_COUNT(kinds); k++) {
		const struct yaml_node *map = yaml_get(root, kinds[k].key);

		for (size_t i = 0; map && map->kind == YAML_MAP && i < map->n; i++) {
			const struct yaml_pair *p = &map->pairs[i];
			/* A service (k == 0) has no `name` key. */
			sw_autofree char *name =
				convert_name(&c, k > 0 ? p->value : NULL, p->key->text);

			record_place(l, kinds[k].key, kinds[k].kind, name, p->key,
				     &ret->places[ret->n_places++]);
		}
	}
}

const char *compose_place_of(const struct compose_result *r, const char *message)
{
	const char *place = NULL;
	size_t longest = 0;

	for (size_t i = 0; i < r->n_places; i++) {
		size_t n = strlen(r->places[i].what);
		const char *rest = sw_after(message, r->places[i].what);

		if (rest && (*rest == ':' || *rest == ' ') && n > longest) {
			place = r->places[i].where;
			longest = n;
		}
	}
	return place;
}
