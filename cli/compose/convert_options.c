#include "cli/compose/convert_options.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/spec.h"
#include "proto/container/container_options.h"
#include "proto/container/seccomp_profile.h"
#include "proto/msg.h"

enum { SECCOMP_FILE_MAX_BYTES = 1 << 20 };

const char *seccomp_option_profile(const char *option)
{
	const char *value =
		sw_skip_prefix(option, "seccomp=") ?: sw_skip_prefix(option, "seccomp:");

	return sw_is_empty(value) || sw_streq(value, "unconfined") || sw_streq(value, "builtin")
		       ? NULL
		       : value;
}

static void read_seccomp_file(struct converter *c, Pb__ContainerSpec *out, const char *file,
			      const struct yaml_node *item, const struct compose_path *path)
{
	sw_autofree char *absolute = scope_resolve_path(scope_of_yaml_node(c->loader, item), file);
	sw_autofree char *text = NULL, *compact = NULL;
	struct sw_error err = {0};
	size_t len;

	if (loader_read_text(c->loader, absolute, SECCOMP_FILE_MAX_BYTES, &text, &len, &err) != 0)
		converter_report_error(c, item, path, NULL, "%s", err.msg);
	else if (seccomp_profile_check(text, &compact, &err) != 0)
		converter_report_error(c, item, path, NULL, "%s: %s", file, err.msg);
	else
		msg_set_str(&out->seccomp_profile, compact);
}

/* Of several seccomp options the last one counts, so that an override file can change it. */
static void convert_security_options(struct converter *c, Pb__ContainerSpec *out,
				     const struct yaml_node *service,
				     const struct compose_path *path)
{
	const struct yaml_node *list = yaml_get(service, "security_opt");
	struct compose_path key_path = {path, "security_opt", 0};

	for (size_t i = 0; list != NULL && i < list->n_children; i++) {
		const struct yaml_node *item = list->items[i];
		struct compose_path item_path = {&key_path, NULL, item->source_index};
		const char *file = seccomp_option_profile(item->text);

		if (sw_skip_prefix(item->text, "seccomp") != NULL)
			msg_set_str(&out->seccomp_profile, "");
		if (file != NULL)
			read_seccomp_file(c, out, file, item, &item_path);
		else
			msg_add_str(&out->security_opt, &out->n_security_opt, item->text);
	}
}

static void convert_annotations(struct converter *c, Pb__ContainerSpec *out,
				const struct yaml_node *service, const struct compose_path *path)
{
	const struct yaml_node *map = yaml_get(service, "annotations");
	struct compose_path key_path = {path, "annotations", 0};

	for (size_t i = 0; map != NULL && map->kind == YAML_MAP && i < map->n_children; i++) {
		const struct yaml_node *key = map->pairs[i].key, *value = map->pairs[i].value;
		struct compose_path item_path = {&key_path, key->text, 0};

		if (annotation_is_reserved(key->text))
			diag_report(c->loader->diag, DIAG_WARNING, key, &item_path,
				    "has no effect: the name is reserved for the node");
		else
			msg_kv_set(&out->annotations, &out->n_annotations, key->text,
				   yaml_is_null(value) ? "" : value->text);
	}
	sort_pairs_by_key(out->annotations, out->n_annotations);
}

static void convert_device_rules(struct converter *c, Pb__ContainerSpec *out,
				 const struct yaml_node *service, const struct compose_path *path)
{
	const struct yaml_node *list = yaml_get(service, "device_cgroup_rules");
	struct compose_path key_path = {path, "device_cgroup_rules", 0};

	for (size_t i = 0; list != NULL && i < list->n_children; i++) {
		const struct yaml_node *item = list->items[i];
		struct compose_path item_path = {&key_path, NULL, item->source_index};
		struct device_rule rule;
		struct sw_error err;

		if (device_rule_parse(item->text, &rule, &err) != 0)
			converter_report_error(c, item, &item_path, NULL, "%s", err.msg);
		else
			msg_add_str(&out->device_cgroup_rules, &out->n_device_cgroup_rules,
				    item->text);
	}
}

static void convert_uts(struct converter *c, Pb__ContainerSpec *out,
			const struct yaml_node *service, const struct compose_path *path)
{
	const char *mode = yaml_get_text(service, "uts");

	if (sw_is_empty(mode))
		return;
	if (!sw_streq(mode, "host"))
		converter_report_error(c, yaml_get(service, "uts"), path, "uts",
				       "\"%.60s\": expected \"host\" or an empty value", mode);
	else if (*out->hostname != 0 || *out->domainname != 0)
		converter_report_error(c, yaml_get(service, "uts"), path, "uts",
				       "can't be combined with hostname or domainname");
	msg_set_str(&out->uts_mode, mode);
}

void convert_options(struct converter *c, Pb__ContainerSpec *out, const struct yaml_node *service,
		     const struct compose_path *path)
{
	convert_security_options(c, out, service, path);
	convert_annotations(c, out, service, path);
	convert_device_rules(c, out, service, path);
	convert_uts(c, out, service, path);
}

static void convert_recursion(struct converter *c, Pb__Mount *m, const struct yaml_node *bind,
			      const struct compose_path *path)
{
	static const char *const modes[] = {"enabled", "writable", "disabled", "readonly", NULL};
	struct compose_path bind_path = {path, "bind", 0};
	const char *mode = modes[convert_enum(c, bind, "recursive", modes, &bind_path)];

	if (sw_streq(mode, "readonly") && !m->read_only)
		diag_report(c->loader->diag, DIAG_WARNING, yaml_get(bind, "recursive"), &bind_path,
			    "\"recursive: readonly\" has no effect without \"read_only: true\"");
	else if (sw_streq(mode, "disabled") || (m->read_only && !sw_streq(mode, "enabled")))
		msg_set_str(&m->recursive, mode);
}

void convert_special_mount(struct converter *c, Pb__Mount *m, const struct yaml_node *entry,
			   const struct compose_path *path)
{
	const struct yaml_node *options = yaml_get(entry, "image");
	sw_autofree char *image = NULL;
	struct sw_error err;

	convert_recursion(c, m, yaml_get(entry, "bind"), path);
	if (m->type != PB__MOUNT_TYPE__MOUNT_IMAGE) {
		if (options != NULL)
			converter_report_error(
				c, options, path, NULL,
				"image options are incompatible with this type of mount");
	} else if (*m->source == 0) {
		converter_report_error(c, entry, path, NULL, "an image mount needs a source");
	} else if (spec_normalize_image(m->source, &image, &err) != 0) {
		converter_report_error(c, yaml_get(entry, "source"), path, "source", "%s", err.msg);
	} else {
		msg_set_str(&m->image, image);
		msg_set_str(&m->source, "");
		msg_set_str(&m->subpath, yaml_get_text(options, "subpath") ?: "");
		m->read_only = true;
	}
}
