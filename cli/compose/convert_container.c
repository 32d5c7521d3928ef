/* Converts the container settings of a service: commands, environment, files and privileges. */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/convert.h"
#include "cli/compose/convert_options.h"
#include "cli/compose/spec.h"
#include "proto/container/device_request.h"
#include "proto/msg.h"

#include <stddef.h>

#define FIELD_OFFSET(name) offsetof(Pb__ContainerSpec, name)

/* A key whose value is copied verbatim, with the offset of its field in the spec. */
struct verbatim_key {
	const char *key;
	size_t offset;
};

static const struct verbatim_key text_keys[] = {
	{"working_dir", FIELD_OFFSET(workdir)},
	{"user", FIELD_OFFSET(user)},
	{"hostname", FIELD_OFFSET(hostname)},
	{"domainname", FIELD_OFFSET(domainname)},
	{"stop_signal", FIELD_OFFSET(stop_signal)},
	{"pid", FIELD_OFFSET(pid_mode)},
	{"ipc", FIELD_OFFSET(ipc_mode)},
	{"userns_mode", FIELD_OFFSET(userns_mode)},
	{"cgroup", FIELD_OFFSET(cgroupns_mode)},
	{"cgroupns_mode", FIELD_OFFSET(cgroupns_mode)},
	{"isolation", FIELD_OFFSET(isolation)},
};

static const struct verbatim_key bool_keys[] = {
	{"tty", FIELD_OFFSET(tty)},
	{"stdin_open", FIELD_OFFSET(stdin_open)},
	{"read_only", FIELD_OFFSET(read_only)},
	{"privileged", FIELD_OFFSET(privileged)},
};

static const struct {
	const char *key;
	size_t offset, count_offset;
} list_keys[] = {
	{"group_add", FIELD_OFFSET(group_add), FIELD_OFFSET(n_group_add)},
	{"extra_hosts", FIELD_OFFSET(extra_hosts), FIELD_OFFSET(n_extra_hosts)},
	{"dns", FIELD_OFFSET(dns), FIELD_OFFSET(n_dns)},
	{"dns_search", FIELD_OFFSET(dns_search), FIELD_OFFSET(n_dns_search)},
	{"dns_opt", FIELD_OFFSET(dns_options), FIELD_OFFSET(n_dns_options)},
	{"cap_add", FIELD_OFFSET(cap_add), FIELD_OFFSET(n_cap_add)},
	{"cap_drop", FIELD_OFFSET(cap_drop), FIELD_OFFSET(n_cap_drop)},
	{"command", FIELD_OFFSET(command), FIELD_OFFSET(n_command)},
	{"entrypoint", FIELD_OFFSET(entrypoint), FIELD_OFFSET(n_entrypoint)},
};

static void copy_verbatim_values(Pb__ContainerSpec *out, const struct yaml_node *service)
{
	char *spec_bytes = (char *)out;

	for (size_t i = 0; i < SW_COUNT(text_keys); i++) {
		const char *text = yaml_get_text(service, text_keys[i].key);

		if (text)
			msg_set_str((char **)(void *)(spec_bytes + text_keys[i].offset), text);
	}
	for (size_t i = 0; i < SW_COUNT(bool_keys); i++)
		*(protobuf_c_boolean *)(void *)(spec_bytes + bool_keys[i].offset) =
			convert_bool(service, bool_keys[i].key);
	for (size_t i = 0; i < SW_COUNT(list_keys); i++)
		convert_strings(service, list_keys[i].key,
				(char ***)(void *)(spec_bytes + list_keys[i].offset),
				(size_t *)(void *)(spec_bytes + list_keys[i].count_offset));
}

static int compare_strings(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

static void convert_environment(Pb__ContainerSpec *out, const struct yaml_node *service)
{
	const struct yaml_node *map = yaml_get(service, "environment");

	for (size_t i = 0; map && map->kind == YAML_MAP && i < map->n_children; i++) {
		const struct yaml_node *value = map->pairs[i].value;
		bool name_only = yaml_is_null(value);
		sw_autofree char *variable =
			sw_asprintf("%s%s%s", map->pairs[i].key->text, name_only ? "" : "=",
				    name_only ? "" : value->text);

		msg_add_str(&out->env, &out->n_env, variable);
	}
	if (out->n_env > 1)
		qsort(out->env, out->n_env, sizeof *out->env, compare_strings);
}

static void convert_healthcheck(struct converter *c, Pb__ContainerSpec *out,
				const struct yaml_node *service, const struct compose_path *path)
{
	const struct yaml_node *node = yaml_get(service, "healthcheck"),
			       *test = yaml_get(node, "test");
	struct compose_path key_path = {path, "healthcheck", 0};
	Pb__Healthcheck *health;

	if (node == NULL)
		return;
	health = NEW_MESSAGE(Pb__Healthcheck, PB__HEALTHCHECK__INIT);
	out->healthcheck = health;
	convert_strings(node, "test", &health->test, &health->n_test);
	if (convert_bool(node, "disable")) {
		/* An override file often disables a test that the base file has. */
		while (health->n_test > 0)
			free(health->test[--health->n_test]);
		msg_add_str(&health->test, &health->n_test, "NONE");
	} else if (health->n_test > 0 && !sw_streq(health->test[0], "NONE") &&
		   !sw_streq(health->test[0], "CMD") && !sw_streq(health->test[0], "CMD-SHELL")) {
		converter_report_error(c, test, &key_path, "test",
				       "must begin with NONE, CMD or CMD-SHELL, not \"%.60s\"",
				       health->test[0]);
	}
	health->interval_ms = convert_duration_ms(node, "interval");
	health->timeout_ms = convert_duration_ms(node, "timeout");
	health->start_period_ms = convert_duration_ms(node, "start_period");
	health->start_interval_ms = convert_duration_ms(node, "start_interval");
	health->retries = (uint32_t)convert_uint(c, node, "retries", 0, 1000000, &key_path);
}

char *convert_use_of_file(struct converter *c, const char *kind, const char *source,
			  const struct yaml_node *node, const struct compose_path *path)
{
	const struct yaml_node *definitions = yaml_get(c->root, kind);
	const struct yaml_node *definition = yaml_get(definitions, source);
	struct sw_strmap *used_names =
		sw_streq(kind, "secrets") ? &c->used_secrets : &c->used_configs;

	if (definition == NULL) {
		/* Stay silent if an earlier error may explain the missing definition. */
		if (!node->had_errors && (definitions == NULL || !definitions->had_errors))
			converter_report_error(c, node, path, NULL,
					       "undefined %.*s \"%.60s\"; "
					       "declare it under the top-level \"%s\" key",
					       (int)strlen(kind) - 1 /* drop the "s" */, kind,
					       source, kind);
		return NULL;
	}
	if (!c->is_unselected)
		sw_strmap_set(used_names, source,
			      (void *)c /* dummy value: the map is used as a set */);
	return object_full_name(c, definition, source);
}

/*
 * Converts a service's references to secrets or configs; `kind` is "secrets" or "configs". The
 * default target is `target_prefix` followed by the source's name.
 */
static void convert_file_refs(struct converter *c, const struct yaml_node *service,
			      const char *kind, const char *target_prefix, Pb__FileRef ***out,
			      size_t *n_out, const struct compose_path *path)
{
	const struct yaml_node *list = yaml_get(service, kind);
	struct compose_path key_path = {path, kind, 0};

	for (size_t i = 0; list && i < list->n_children; i++) {
		const struct yaml_node *ref = list->items[i];
		const char *source = yaml_get_text(ref, "source"),
			   *target = yaml_get_text(ref, "target");
		const char *uid = yaml_get_text(ref, "uid"), *gid = yaml_get_text(ref, "gid");
		sw_autofree char *full_name = NULL, *default_target = NULL;
		struct compose_path item_path = {&key_path, NULL, ref->source_index};
		Pb__FileRef *file;

		if (source == NULL) {
			if (!ref->had_errors)
				converter_report_error(c, ref, &item_path, NULL,
						       "source is required");
			continue;
		}
		full_name = convert_use_of_file(c, kind, source, ref, &item_path);
		if (full_name == NULL)
			continue;
		default_target = sw_asprintf("%s%s", target_prefix, source);
		file = NEW_MESSAGE(Pb__FileRef, PB__FILE_REF__INIT);
		msg_set_str(&file->name, full_name);
		msg_set_str(&file->target, target && *target ? target : default_target);
		msg_set_str(&file->uid, uid && *uid ? uid : "0");
		msg_set_str(&file->gid, gid && *gid ? gid : "0");
		file->mode = (uint32_t)convert_uint(c, ref, "mode", 0444 /* default */, 07777,
						    &item_path);
		msg_add(out, n_out, file);
	}
}

static int compare_ulimit_names(const void *pa, const void *pb)
{
	Pb__Ulimit *const *a = pa, *const *b = pb;

	return strcmp((*a)->name, (*b)->name);
}

static void convert_ulimits(struct converter *c, Pb__ContainerSpec *out,
			    const struct yaml_node *service, const struct compose_path *path)
{
	const struct yaml_node *map = yaml_get(service, "ulimits");
	struct compose_path key_path = {path, "ulimits", 0};

	for (size_t i = 0; map && map->kind == YAML_MAP && i < map->n_children; i++) {
		const struct yaml_node *limits = map->pairs[i].value;
		struct compose_path item_path = {&key_path, map->pairs[i].key->text, 0};
		Pb__Ulimit *u = NEW_MESSAGE(Pb__Ulimit, PB__ULIMIT__INIT);

		msg_set_str(&u->name, map->pairs[i].key->text);
		u->soft = convert_int(limits, "soft", 0);
		u->hard = convert_int(limits, "hard", 0);
		/* -1 means unlimited. */
		if (!limits->had_errors && u->hard != -1 && (u->soft == -1 || u->soft > u->hard))
			converter_report_error(c, limits, &item_path, NULL,
					       "the soft limit exceeds the hard limit");
		msg_add(&out->ulimits, &out->n_ulimits, u);
	}
	if (out->n_ulimits > 1)
		qsort(out->ulimits, out->n_ulimits, sizeof *out->ulimits, compare_ulimit_names);
}

static void convert_devices(struct converter *c, Pb__ContainerSpec *out,
			    const struct yaml_node *service, const struct compose_path *path)
{
	const struct yaml_node *list = yaml_get(service, "devices");
	struct compose_path key_path = {path, "devices", 0};

	for (size_t i = 0; list && i < list->n_children; i++) {
		struct compose_path item_path = {&key_path, NULL, list->items[i]->source_index};
		struct sw_error err = {0};
		Pb__Device *d;

		if (device_is_cdi_name(list->items[i]->text))
			continue; /* see convert_device_requests */
		if (spec_parse_device(list->items[i]->text, &d, &err))
			converter_report_error(c, list->items[i], &item_path, NULL, "%s", err.msg);
		else
			msg_add(&out->devices, &out->n_devices, d);
	}
}

static void convert_pull_policy(struct converter *c, Pb__ContainerSpec *out,
				const struct yaml_node *service, const struct compose_path *path)
{
	/*
 * From index 3 on, the policies mean "missing" to a node: each deploy looks the tag up anew, and
 * builds are done by then.
 */
	static const char *const policies[] = {"missing",        "always", "never",
					       "if_not_present", "build",  "refresh",
					       "daily",          "weekly", NULL};
	const char *text = yaml_get_text(service, "pull_policy");
	int policy_index;

	if (text == NULL)
		return;
	policy_index = sw_skip_prefix(text, "every_") != NULL
			       ? 0
			       : convert_enum(c, service, "pull_policy", policies, path);
	msg_set_str(&out->pull_policy, policies[policy_index >= 3 ? 0 : policy_index]);
}

void convert_container(struct converter *c, Pb__ContainerSpec *out, const struct yaml_node *service,
		       const struct compose_path *path)
{
	const struct yaml_node *command = yaml_get(service, "command"),
			       *entrypoint = yaml_get(service, "entrypoint");
	int64_t oom_score_adj = convert_int(service, "oom_score_adj", 0);

	copy_verbatim_values(out, service);
	/*
	 * Docker takes an empty command for an absent one. Beside an entrypoint the flag has no effect,
	 * and stays set, because a change to it would replace the running tasks.
	 */
	out->command_set =
		command && command->kind == YAML_SEQ && out->n_command + out->n_entrypoint > 0;
	out->entrypoint_set = entrypoint && entrypoint->kind == YAML_SEQ;
	convert_environment(out, service);
	convert_key_values(service, "labels", &out->labels, &out->n_labels);
	msg_kv_set(&out->labels, &out->n_labels, "com.docker.stack.namespace", c->stack_name);
	sort_pairs_by_key(out->labels, out->n_labels);
	convert_key_values(service, "sysctls", &out->sysctls, &out->n_sysctls);
	if (yaml_get_text(service, "stop_grace_period")) {
		out->_stop_grace_case = PB__CONTAINER_SPEC___STOP_GRACE_STOP_GRACE_MS;
		out->stop_grace_ms = convert_duration_ms(service, "stop_grace_period");
	}
	if (yaml_get_text(service, "init")) {
		out->_init_case = PB__CONTAINER_SPEC___INIT_INIT;
		out->init = convert_bool(service, "init");
	}
	out->shm_size = convert_byte_size(service, "shm_size");
	if (oom_score_adj < -1000 || oom_score_adj > 1000)
		converter_report_error(c, yaml_get(service, "oom_score_adj"), path, "oom_score_adj",
				       "must be from -1000 to 1000, not %lld",
				       (long long)oom_score_adj);
	else
		out->oom_score_adj = (int32_t)oom_score_adj;
	convert_healthcheck(c, out, service, path);
	convert_mounts(c, out, service, path);
	convert_file_refs(c, service, "secrets", "", &out->secrets, &out->n_secrets, path);
	convert_secret_env(c, out, service, path);
	convert_file_refs(c, service, "configs", "/", &out->configs, &out->n_configs, path);
	convert_ulimits(c, out, service, path);
	convert_devices(c, out, service, path);
	if (!c->is_unselected) /* this reads the file of a seccomp profile */
		convert_options(c, out, service, path);
	convert_pull_policy(c, out, service, path);
}
