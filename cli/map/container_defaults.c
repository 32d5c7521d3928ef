/*
 * Completes a container's JSON. A template of Docker's CLI fails on a key that is left out, and so
 * does many a script. Tools also compare the defaults with what they expect.
 */
#include "base/assert.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "cli/map/container_parts.h"
#include "proto/container/protected_paths.h"

enum { DEFAULT_SHM_BYTES = 64 << 20, FIELDS_PER_ROW_MAX = 12 };

/* Each row has an object's path, a value as JSON, and the fields that have it unless they are set. */
static const struct {
	const char *object, *value, *fields[FIELDS_PER_ROW_MAX + 1];
} unset_fields[] = {
	{NULL,
	 "\"\"",
	 {"AppArmorProfile", "HostnamePath", "HostsPath", "ResolvConfPath", "MountLabel",
	  "ProcessLabel"}},
	{NULL, "null", {"ExecIDs"}},
	{NULL, "{\"Name\":\"overlay2\",\"Data\":null}", {"GraphDriver"}},
	{"Config", "null", {"OnBuild"}},
	{"HostConfig",
	 "\"\"",
	 {"Cgroup", "CgroupParent", "ContainerIDFile", "CpusetCpus", "CpusetMems", "UTSMode",
	  "VolumeDriver"}},
	{"HostConfig",
	 "0",
	 {"BlkioWeight", "CpuCount", "CpuPercent", "CpuPeriod", "CpuQuota", "CpuRealtimePeriod",
	  "CpuRealtimeRuntime", "CpuShares", "IOMaximumBandwidth", "IOMaximumIOps",
	  "MemoryReservation", "MemorySwap"}},
	{"HostConfig", "false", {"OomKillDisable", "PublishAllPorts"}},
	{"HostConfig",
	 "null",
	 {"Binds", "BlkioDeviceReadBps", "BlkioDeviceReadIOps", "BlkioDeviceWriteBps",
	  "BlkioDeviceWriteIOps", "BlkioWeightDevice", "DeviceCgroupRules", "DeviceRequests",
	  "Links", "MemorySwappiness", "PidsLimit", "VolumesFrom"}},
	{"HostConfig", "[0,0]", {"ConsoleSize"}},
	{"NetworkSettings", "\"\"", {"Bridge", "LinkLocalIPv6Address"}},
	{"NetworkSettings", "0", {"LinkLocalIPv6PrefixLen"}},
	{"NetworkSettings", "false", {"HairpinMode"}},
	{"NetworkSettings", "null", {"SecondaryIPAddresses", "SecondaryIPv6Addresses"}},
};

static void write_unset_fields(json_t *j)
{
	for (size_t i = 0; i < SW_COUNT(unset_fields); i++) {
		json_t *object = unset_fields[i].object != NULL
					 ? json_object_get(j, unset_fields[i].object)
					 : j;
		sw_autojson json_t *value =
			json_loads(unset_fields[i].value, JSON_DECODE_ANY, NULL);

		SW_ASSERT(object != NULL && value != NULL);
		for (const char *const *field = unset_fields[i].fields; *field != NULL; field++)
			if (json_object_get(object, *field) == NULL)
				json_object_set(object, *field, value);
	}
}

static void write_protected_paths(json_t *host_config, const Pb__ContainerSpec *spec)
{
	sw_autojson json_t *paths = protected_paths_json();

	if (!container_has_protected_paths(spec))
		json_object_update_new(paths, json_pack("{snsn}", "MaskedPaths", "ReadonlyPaths"));
	json_object_update_missing(host_config, paths);
}

json_t *protected_paths_json(void)
{
	return json_pack("{soso}", "MaskedPaths",
			 sw_json_strings(masked_paths, SW_COUNT(masked_paths)), "ReadonlyPaths",
			 sw_json_strings(read_only_paths, SW_COUNT(read_only_paths)));
}

void write_container_defaults(json_t *j, const Pb__Container *c)
{
	const Pb__ContainerSpec *spec = c->revision->task->container;
	json_t *host_config = json_object_get(j, "HostConfig");
	json_int_t memory = json_integer_value(json_object_get(host_config, "Memory"));

	if (!is_set_at_path(host_config, "ShmSize"))
		set_json_at_path(host_config, "ShmSize", json_integer(DEFAULT_SHM_BYTES));
	if (!is_set_at_path(host_config, "IpcMode"))
		set_json_text_at_path(host_config, "IpcMode", "private");
	if (!is_set_at_path(host_config, "MemorySwap") && memory <= INT64_MAX / 2)
		set_json_at_path(host_config, "MemorySwap", json_integer(2 * memory));
	if (is_swarm_mode_task(c))
		set_json_text_at_path(host_config, "Isolation", "default");
	if (*spec->workdir == '/') {
		sw_autofree char *clean = sw_path_clean(spec->workdir);

		set_json_text_at_path(j, "Config.WorkingDir", clean);
	}
	write_protected_paths(host_config, spec);
	write_unset_fields(j);
}
