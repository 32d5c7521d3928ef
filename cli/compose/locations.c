/*
 * Records where each service, network, volume, secret and config is defined in the stack file. If a
 * manager rejects one of these objects, the error message can then point to its definition.
 */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/convert.h"

static const struct {
	const char *key;
	const char *kind; /* as it appears in error messages, such as "service web: ..." */
} sections[] = {
	{"services", "service"}, {"networks", "network"}, {"volumes", "volume"},
	{"secrets", "secret"},   {"configs", "config"},
};

static size_t count_pairs(const struct yaml_node *map)
{
	return map != NULL && map->kind == YAML_MAP ? map->n_children : 0;
}

static void record_position(struct compose_loader *l, const char *section_key, const char *kind,
			    const char *name, const struct yaml_node *key_node,
			    struct compose_object_position *ret)
{
	struct compose_path section_path = {NULL, section_key, 0},
			    path = {&section_path, key_node->text, 0};

	*ret = (struct compose_object_position){
		.kind_and_name = sw_asprintf("%s %s", kind, name),
		.position = diag_format_position(l->diag, key_node, &path),
	};
}

/* A message such as "service web: x-http ..." points at that key. */
static void record_keys(struct compose_loader *l, const char *name, const struct yaml_pair *service,
			struct compose_result *ret)
{
	struct compose_path services_path = {NULL, "services", 0},
			    path = {&services_path, service->key->text, 0};

	for (size_t i = 0; i < count_pairs(service->value); i++) {
		const struct yaml_node *key = service->value->pairs[i].key;

		ret->object_positions[ret->n_object_positions++] = (struct compose_object_position){
			.kind_and_name = sw_asprintf("service %s: %s", name, key->text),
			.position = diag_format_position(l->diag, key, &path),
		};
	}
}

void loader_collect_object_positions(struct compose_loader *l, const char *stack_name,
				     const struct yaml_node *root, struct compose_result *ret)
{
	struct converter c = {.loader = l, .stack_name = stack_name};
	size_t n_objects = 0;

	for (size_t k = 0; k < SW_COUNT(sections); k++) {
		const struct yaml_node *map = yaml_get(root, sections[k].key);

		for (size_t i = 0; i < count_pairs(map); i++)
			n_objects += 1 + count_pairs(map->pairs[i].value);
	}
	ret->object_positions = sw_new_n(struct compose_object_position, n_objects + 1);
	for (size_t k = 0; k < SW_COUNT(sections); k++) {
		const struct yaml_node *map = yaml_get(root, sections[k].key);

		for (size_t i = 0; map && map->kind == YAML_MAP && i < map->n_children; i++) {
			const struct yaml_pair *pair = &map->pairs[i];
			bool is_service = sw_streq(sections[k].key, "services");
			/* Services can't have an explicit `name`, but other objects can. */
			sw_autofree char *name = object_full_name(
				&c, is_service ? NULL : pair->value, pair->key->text);

			record_position(l, sections[k].key, sections[k].kind, name, pair->key,
					&ret->object_positions[ret->n_object_positions++]);
			if (is_service)
				record_keys(l, name, pair, ret);
		}
	}
}

const char *compose_position_for_error(const struct compose_result *r, const char *message)
{
	const char *position = NULL;
	size_t longest_match = 0;

	for (size_t i = 0; i < r->n_object_positions; i++) {
		size_t prefix_len = strlen(r->object_positions[i].kind_and_name);
		const char *rest = sw_skip_prefix(message, r->object_positions[i].kind_and_name);

		if (rest && (*rest == ':' || *rest == ' ') && prefix_len > longest_match) {
			position = r->object_positions[i].position;
			longest_match = prefix_len;
		}
	}
	return position;
}
