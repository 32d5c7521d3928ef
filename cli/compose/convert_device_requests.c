/* Converts the ways in which a service can ask for GPUs and other counted devices. */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/convert_options.h"
#include "proto/container/device_request.h"

/* `gpus: all` is short for `gpus: [{count: all}]`. */
struct yaml_node *normalize_gpus(struct schema_checker *c, struct yaml_node *n,
				 const struct compose_path *path)
{
	struct yaml_node *list, *request;

	(void)path;
	if (n->kind != YAML_SCALAR || yaml_is_null(n))
		return n;
	list = yaml_new(c->pool, YAML_SEQ, n);
	request = yaml_new(c->pool, YAML_MAP, n);
	yaml_set(c->pool, request, "count", yaml_new_string(c->pool, n->text, n));
	yaml_append_item(c->pool, list, request);
	return list;
}

static char **texts_of(const struct yaml_node *list)
{
	char **texts = NULL;

	for (size_t i = 0; list != NULL && i < list->n_children; i++)
		texts = sw_strv_add(texts, list->items[i]->text);
	return texts;
}

static void convert_request(struct converter *c, Pb__TaskSpec *out, const struct yaml_node *item,
			    const struct compose_path *path)
{
	const char *count = yaml_get_text(item, "count");
	sw_auto(device_request) struct device_request request = {
		.driver = yaml_get_text(item, "driver"),
		.capabilities = texts_of(yaml_get(item, "capabilities")),
		.ids = texts_of(yaml_get(item, "device_ids")),
		.count = count != NULL ? DEVICE_COUNT_ALL : DEVICE_COUNT_UNSET,
	};
	struct sw_error err;

	if (count != NULL && strcasecmp(count, "all") != 0 && !sw_streq(count, "-1") &&
	    !sw_parse_i64(count, 1, INT64_MAX, &request.count))
		converter_report_error(c, yaml_get(item, "count"), path, "count",
				       "must be a number from 1, or all, not \"%.60s\"", count);
	else if (device_request_reserve(&request, out, &err) != 0)
		converter_report_error(c, item, path, NULL, "%s", err.msg);
}

static void convert_requests(struct converter *c, Pb__TaskSpec *out, const struct yaml_node *map,
			     const char *key, const struct compose_path *path)
{
	const struct yaml_node *list = yaml_get(map, key);
	struct compose_path key_path = {path, key, 0};

	for (size_t i = 0; list != NULL && i < list->n_children; i++) {
		struct compose_path item_path = {&key_path, NULL, list->items[i]->source_index};

		convert_request(c, out, list->items[i], &item_path);
	}
}

void convert_device_requests(struct converter *c, Pb__TaskSpec *out,
			     const struct yaml_node *service, const struct compose_path *path)
{
	const struct yaml_node *resources = yaml_get(yaml_get(service, "deploy"), "resources");
	const struct yaml_node *devices = yaml_get(service, "devices");
	const char *visible =
		yaml_get_text(yaml_get(service, "environment"), "NVIDIA_VISIBLE_DEVICES");
	struct compose_path deploy_path = {path, "deploy", 0};
	struct compose_path resources_path = {&deploy_path, "resources", 0};
	struct compose_path reservations_path = {&resources_path, "reservations", 0};

	convert_requests(c, out, yaml_get(resources, "reservations"), "devices",
			 &reservations_path);
	convert_requests(c, out, service, "gpus", path);
	for (size_t i = 0; devices != NULL && i < devices->n_children; i++)
		if (device_is_cdi_name(devices->items[i]->text))
			device_reserve_by_cdi_name(devices->items[i]->text, out);
	if (sw_streq(yaml_get_text(service, "runtime") ?: "", "nvidia"))
		device_reserve_for_nvidia_runtime(visible ?: "all", out);
}
