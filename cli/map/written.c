#include "cli/map/written.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/map/map.h"

/* Viewers can read the stored text, so nothing that may hold a password belongs here. */
static const char *const kept_paths[] = {
	"AttachStdin",
	"AttachStdout",
	"AttachStderr",
	"StopTimeout",
	"Volumes",
	"ExposedPorts",
	"NetworkDisabled",
	"MacAddress",
	"HostConfig.Binds",
	"HostConfig.Tmpfs",
	"HostConfig.PortBindings",
	"HostConfig.PublishAllPorts",
	"HostConfig.NetworkMode",
	"HostConfig.RestartPolicy.Name",
	"HostConfig.VolumesFrom",
	"HostConfig.DeviceRequests",
	"HostConfig.DeviceCgroupRules",
	"HostConfig.Runtime",
	"HostConfig.Isolation",
	"HostConfig.ContainerIDFile",
	"HostConfig.CpuQuota",
	"HostConfig.CpuPeriod",
};

/* The spec's mounts begin with those of HostConfig.Mounts. This key holds their number. */
#define MOUNT_COUNT "MountCount"
/* This key holds, by network, the endpoints' settings that are kept. */
#define ENDPOINTS "Endpoints"

static void keep(json_t *written, const json_t *request, const char *path)
{
	json_t *value = json_at_path(request, path);

	if (is_set_at_path(request, path) ||
	    (json_is_integer(value) && sw_streq(path, "StopTimeout")))
		set_json_at_path(written, path, json_deep_copy(value));
}

static void keep_endpoints(json_t *written, const json_t *request)
{
	sw_autojson json_t *kept = json_object();
	const char *network;
	json_t *endpoint;

	json_object_foreach (json_at_path(request, "NetworkingConfig.EndpointsConfig"), network,
			     endpoint) {
		sw_autojson json_t *settings = json_object();

		keep(settings, endpoint, "DriverOpts");
		keep(settings, endpoint, "MacAddress");
		keep(settings, endpoint, "IPAMConfig.LinkLocalIPs");
		if (json_object_size(settings) > 0)
			json_object_set(kept, sw_streq(network, "default") ? "bridge" : network,
					settings);
	}
	if (json_object_size(kept) > 0)
		json_object_set(written, ENDPOINTS, kept);
}

char *written_from_request(const json_t *request, char *const *unread_paths)
{
	sw_autojson json_t *written =
		json_pack("{sI}", MOUNT_COUNT,
			  (json_int_t)json_array_size(json_at_path(request, "HostConfig.Mounts")));

	for (size_t i = 0; i < SW_COUNT(kept_paths); i++)
		keep(written, request, kept_paths[i]);
	keep_endpoints(written, request);
	for (; unread_paths != NULL && *unread_paths != NULL; unread_paths++) {
		const char *field = sw_skip_prefix(*unread_paths, "HostConfig.");

		if (field != NULL && strchr(field, '.') == NULL)
			keep(written, request, *unread_paths);
	}
	return json_dumps(written, JSON_COMPACT | JSON_SORT_KEYS);
}

char *written_after_update(const char *written, const json_t *request)
{
	sw_autojson json_t *j = json_loads(written, 0, NULL) ?: json_object();

	if (is_set_at_path(request, "HostConfig.NanoCpus"))
		json_object_del(json_object_get(j, "HostConfig"), "CpuQuota");
	keep(j, request, "HostConfig.CpuQuota");
	keep(j, request, "HostConfig.CpuPeriod");
	keep(j, request, "HostConfig.RestartPolicy.Name");
	return json_dumps(j, JSON_COMPACT | JSON_SORT_KEYS);
}

char *written_with_dns_names(const char *written, const char *network, char *const *names)
{
	sw_autojson json_t *j = json_loads(written, 0, NULL) ?: json_object();
	sw_autofree char *path = sw_asprintf(ENDPOINTS ".%s.DNSNames", network);
	json_t *list = json_array();

	for (; *names != NULL; names++)
		json_array_append_new(list, sanitized_json_string(*names));
	set_json_at_path(j, path, list);
	return json_dumps(j, JSON_COMPACT | JSON_SORT_KEYS);
}

json_int_t written_cpu_quota(const char *written)
{
	sw_autojson json_t *j = json_loads(written, 0, NULL);

	return json_integer_value(json_at_path(j, "HostConfig.CpuQuota"));
}

void written_restore(json_t *container, const char *written)
{
	static const char *const flags[] = {"AttachStdin", "AttachStdout", "AttachStderr"};
	sw_autojson json_t *j = json_loads(written, 0, NULL);
	json_t *config = json_at_path(container, "Config"),
	       *host_config = json_at_path(container, "HostConfig");
	json_t *mounts = json_at_path(host_config, "Mounts");

	if (!json_is_object(j))
		return;
	size_t n_mounts = (size_t)json_integer_value(json_object_get(j, MOUNT_COUNT));

	while (json_array_size(mounts) > n_mounts)
		json_array_remove(mounts, json_array_size(mounts) - 1);
	if (n_mounts == 0)
		json_object_del(host_config, "Mounts");
	for (size_t i = 0; i < SW_COUNT(flags); i++)
		json_object_set(config, flags[i], json_false());
	json_object_update_new(host_config, json_pack("{sns{}sb}", "Binds", "PortBindings",
						      "PublishAllPorts", false));
	json_object_update_recursive(host_config, json_object_get(j, "HostConfig"));
	/* The spec has a quota as a number of CPUs, and Docker refuses a request with both. */
	if (json_integer_value(json_at_path(j, "HostConfig.CpuQuota")) > 0)
		json_object_set_new(host_config, "NanoCpus", json_integer(0));
	json_object_del(j, "HostConfig");
	json_object_del(j, MOUNT_COUNT);
	json_object_del(j, ENDPOINTS);
	/* The objects that are merged here are shared with the image. */
	json_object_set_new(config, "Volumes", json_deep_copy(json_object_get(config, "Volumes")));
	json_object_update_recursive(config, j);
}

void written_restore_endpoints(json_t *networks, const char *written)
{
	sw_autojson json_t *j = json_loads(written, 0, NULL);
	const char *network;
	json_t *settings;

	json_object_foreach (json_object_get(j, ENDPOINTS), network, settings)
		json_object_update_recursive(json_object_get(networks, network), settings);
}

/* ---- single values: {PATH: [as written, as shown]} ---- */

/* Docker reads back a restart window of 0, and leaves out every other zero. */
static bool is_worth_keeping(const json_t *value, const char *path)
{
	return json_is_true(value) || json_integer_value(value) > 0 ||
	       (json_is_integer(value) && sw_ends_with(path, ".Window"));
}

char *written_values_from_request(const json_t *request, const json_t *shown,
				  const char *const *paths, const char *previous)
{
	sw_autojson json_t *values = json_loads(previous, 0, NULL) ?: json_object();

	for (; *paths != NULL; paths++) {
		json_t *value = json_at_path(request, *paths),
		       *shown_value = json_at_path(shown, *paths);

		if (!is_worth_keeping(value, *paths))
			continue;
		if (json_equal(value, shown_value))
			json_object_del(values, *paths);
		else
			json_object_set_new(values, *paths, json_pack("[OO?]", value, shown_value));
	}
	if (*previous == 0 && json_object_size(values) == 0)
		return sw_strdup("");
	return json_dumps(values, JSON_COMPACT | JSON_SORT_KEYS);
}

void written_restore_values(json_t *shown, const char *written)
{
	sw_autojson json_t *values = *written != 0 ? json_loads(written, 0, NULL) : NULL;
	const char *path;
	json_t *pair;

	json_object_foreach (values, path, pair) {
		const json_t *then = json_array_get(pair, 1), *now = json_at_path(shown, path);

		if (json_is_null(then) ? !is_set_at_path(shown, path) : json_equal(then, now))
			set_json_at_path(shown, path, json_incref(json_array_get(pair, 0)));
	}
}
