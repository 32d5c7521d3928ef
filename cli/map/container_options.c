/* Converts the options of a container that need more than a row: limits, devices and seccomp. */
#include "cli/map/container_options.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/convert_options.h"
#include "proto/container/container_options.h"
#include "proto/container/device_request.h"
#include "proto/container/seccomp_profile.h"
#include "proto/msg.h"

/* Docker's name for the default runtime. Here it stands for whichever the node has. */
#define DEFAULT_RUNTIME "runc"

/* ---- limits ---- */

static const struct map_row rate_rows[] = {{"Path", "path"}, {"Rate", "value"}, {0}};
static const struct map rate_map = {rate_rows};
static const struct map_row weight_rows[] = {{"Path", "path"}, {"Weight", "value"}, {0}};
static const struct map weight_map = {weight_rows};

static const struct map_row block_io_rows[] = {
	{"BlkioWeight", "weight"},
	{"BlkioWeightDevice", "device_weights", .map = &weight_map},
	{"BlkioDeviceReadBps", "read_bps", .map = &rate_map},
	{"BlkioDeviceWriteBps", "write_bps", .map = &rate_map},
	{"BlkioDeviceReadIOps", "read_iops", .map = &rate_map},
	{"BlkioDeviceWriteIOps", "write_iops", .map = &rate_map},
	{0},
};
static const struct map block_io_map = {block_io_rows};

static void write_limits(json_t *j, const void *message,
			 const struct docker_json_context *json_context)
{
	const Pb__Resources *limits = message;

	if (limits->block_io != NULL)
		json_object_update_new(j,
				       map_to_json(&block_io_map, limits->block_io, json_context));
	if (limits->cpu_period_us != 0 && limits->nano_cpus != 0)
		set_json_at_path(j, "CpuQuota", json_integer((json_int_t)cpu_quota_of(limits)));
}

static int read_limits(const json_t *j, void *message, struct sw_error *err)
{
	json_int_t quota_us = json_integer_value(json_at_path(j, "CpuQuota"));
	sw_automsg Pb__BlockIo *io = msg_new(&pb__block_io__descriptor);
	int rc = map_from_json(&block_io_map, j, io, err);
	Pb__Resources *limits = message;

	if (pb__block_io__get_packed_size(io) > 0) {
		msg_cleanup(&limits->block_io);
		limits->block_io = take_ptr(&io);
	}
	if (limits->cpu_period_us == CPU_PERIOD_DEFAULT_US)
		limits->cpu_period_us = 0;
	if (quota_us > 0 && quota_us <= INT32_MAX)
		limits->nano_cpus =
			cpu_quota_to_nano_cpus((uint32_t)quota_us, limits->cpu_period_us);
	return rc;
}

static const struct map_row container_limits_rows[] = {
	{"Memory", "memory", MAP_ALWAYS_WRITE},
	{"MemorySwap", "memory_swap"},
	{"NanoCpus", "nano_cpus", MAP_ALWAYS_WRITE},
	{"CpuPeriod", "cpu_period_us", MAP_IGNORE_NONPOSITIVE},
	{"CpuShares", "cpu_shares", MAP_IGNORE_NONPOSITIVE},
	{"CpusetCpus", "cpuset"},
	{"PidsLimit", "pids", MAP_IGNORE_NONPOSITIVE},
	{0},
};
static const char *const limit_hook_paths[] = {"CpuQuota",
					       "BlkioWeight",
					       "BlkioWeightDevice",
					       "BlkioDeviceReadBps",
					       "BlkioDeviceWriteBps",
					       "BlkioDeviceReadIOps",
					       "BlkioDeviceWriteIOps",
					       NULL};
const struct map container_limits_map = {container_limits_rows, write_limits, read_limits,
					 limit_hook_paths};

/* ---- mounts ---- */

/* If several are set, the first counts. */
static const struct {
	const char *path, *mode;
	bool needs_read_only;
} recursion_flags[] = {
	{"BindOptions.NonRecursive", "disabled", false},
	{"BindOptions.ReadOnlyForceRecursive", "readonly", true},
	{"BindOptions.ReadOnlyNonRecursive", "writable", true},
};

void write_mount_options(json_t *j, const void *message,
			 const struct docker_json_context *json_context)
{
	const Pb__Mount *m = message;

	(void)json_context;
	for (size_t i = 0; i < SW_COUNT(recursion_flags); i++)
		if (sw_streq(m->recursive, recursion_flags[i].mode))
			set_json_at_path(j, recursion_flags[i].path, json_true());
	if (m->n_tmpfs_options > 0)
		set_json_at_path(j, "TmpfsOptions.Options", json_array());
	for (size_t i = 0; i < m->n_tmpfs_options; i++) {
		sw_autostrv char **parts = sw_strv_split(m->tmpfs_options[i], '=');

		json_array_append_new(json_at_path(j, "TmpfsOptions.Options"),
				      json_pack("[ss*]", parts[0], parts[1]));
	}
	if (m->type == PB__MOUNT_TYPE__MOUNT_IMAGE) {
		json_object_del(j, "VolumeOptions");
		set_json_text_at_path(j, "Source", m->image);
		set_json_text_at_path(j, "ImageOptions.Subpath", m->subpath);
	}
}

int read_mount_options(const json_t *j, void *message, struct sw_error *err)
{
	const json_t *options = json_at_path(j, "TmpfsOptions.Options");
	int rc = check_type_at_path(j, "TmpfsOptions.Options", JSON_ARRAY, err);
	Pb__Mount *m = message;

	for (size_t i = 0; i < SW_COUNT(recursion_flags) && *m->recursive == 0; i++)
		if (is_set_at_path(j, recursion_flags[i].path) &&
		    (m->read_only || !recursion_flags[i].needs_read_only))
			msg_set_str(&m->recursive, recursion_flags[i].mode);
	if (m->type == PB__MOUNT_TYPE__MOUNT_IMAGE) {
		msg_set_str(&m->image, m->source);
		msg_set_str(&m->source, "");
		msg_set_str(&m->subpath, json_text_at_path(j, "ImageOptions.Subpath"));
		m->read_only = true;
	}
	for (size_t i = 0; rc == 0 && i < json_array_size(options); i++) {
		const char *name = json_string_value(json_array_get(json_array_get(options, i), 0));
		const char *value =
			json_string_value(json_array_get(json_array_get(options, i), 1));
		sw_autofree char *option = NULL;

		if (name == NULL)
			return sw_fail(err, SW_EINVAL,
				       "TmpfsOptions.Options: expected [NAME] or [NAME, VALUE]");
		option = sw_asprintf("%s%s%s", name, value != NULL ? "=" : "", value ?: "");
		rc = tmpfs_parse_options(m, option, err);
	}
	return rc;
}

/* ---- seccomp ---- */

static int set_seccomp_profile(Pb__ContainerSpec *c, const char *text, struct sw_error *err)
{
	sw_autofree char *compact = NULL;
	int rc = seccomp_profile_check(text, &compact, err);

	if (rc == 0)
		msg_set_str(&c->seccomp_profile, compact);
	return rc;
}

void write_service_seccomp(json_t *j, const Pb__ContainerSpec *c)
{
	sw_autofree char *encoded = NULL;

	if (*c->seccomp_profile == 0)
		return;
	encoded = sw_base64(c->seccomp_profile, strlen(c->seccomp_profile));
	set_json_at_path(j, "Privileges.Seccomp",
			 json_pack("{ssss}", "Mode", "custom", "Profile", encoded));
}

int read_service_seccomp(const json_t *j, Pb__ContainerSpec *c, struct sw_error *err)
{
	sw_autofree char *decoded = NULL, *text = NULL;
	size_t len = 0;

	if (!is_set_at_path(j, "Privileges.Seccomp.Profile"))
		return 0;
	decoded = sw_unbase64(json_text_at_path(j, "Privileges.Seccomp.Profile"), &len);
	if (decoded == NULL)
		return sw_fail(err, SW_EINVAL, "Privileges.Seccomp.Profile: expected base64");
	text = sw_strndup(decoded, len);
	return set_seccomp_profile(c, text, err);
}

/* Docker's clients replace the file's name in "seccomp=FILE" with its content. */
static int take_seccomp_option(Pb__ContainerSpec *c, struct sw_error *err)
{
	size_t n_kept = 0;
	int rc = 0;

	for (size_t i = 0; i < c->n_security_opt; i++) {
		const char *profile = seccomp_option_profile(c->security_opt[i]);

		if (profile == NULL) {
			c->security_opt[n_kept++] = c->security_opt[i];
			continue;
		}
		rc = rc ?: set_seccomp_profile(c, profile, err);
		free(c->security_opt[i]);
	}
	c->n_security_opt = n_kept;
	return rc;
}

/* ---- devices ---- */

static char **texts_of(const json_t *list)
{
	char **texts = NULL;

	for (size_t i = 0; i < json_array_size(list); i++)
		texts = sw_strv_add(texts, json_string_value(json_array_get(list, i)) ?: "");
	return texts;
}

static int read_device_request(const json_t *j, Pb__TaskSpec *task, struct sw_error *err)
{
	/* "Capabilities" lists alternatives, so meeting the first is enough. */
	sw_auto(device_request) struct device_request request = {
		.driver = json_text_at_path(j, "Driver"),
		.capabilities = texts_of(json_array_get(json_at_path(j, "Capabilities"), 0)),
		.ids = texts_of(json_at_path(j, "DeviceIDs")),
		.count = json_integer_value(json_at_path(j, "Count")),
	};

	if (is_set_at_path(j, "Options"))
		return sw_fail(err, SW_EUNSUPP, "devices take no options");
	if (request.count == DEVICE_COUNT_UNSET && request.ids == NULL)
		return sw_fail(err, SW_EINVAL, "expected a Count or DeviceIDs");
	return device_request_reserve(&request, task, err);
}

int read_host_options(const json_t *host_config, Pb__TaskSpec *task, struct sw_error *err)
{
	const json_t *requests = json_at_path(host_config, "DeviceRequests");
	const char *visible = "all";

	for (size_t i = 0; i < json_array_size(requests); i++)
		if (read_device_request(json_array_get(requests, i), task, err) != 0)
			return sw_wrap(err, "HostConfig.DeviceRequests");
	for (size_t i = 0; i < task->container->n_env; i++)
		visible = sw_skip_prefix(task->container->env[i], "NVIDIA_VISIBLE_DEVICES=")
				  ?: visible;
	if (sw_streq(json_text_at_path(host_config, "Runtime"), "nvidia"))
		device_reserve_for_nvidia_runtime(visible, task);
	else if (is_set_at_path(host_config, "Runtime") &&
		 !sw_streq(json_text_at_path(host_config, "Runtime"), DEFAULT_RUNTIME))
		return sw_fail(err, SW_EUNSUPP,
			       "HostConfig.Runtime: not supported: set the runtime in the node's "
			       "agent.conf");
	return take_seccomp_option(task->container, err);
}

void write_host_options(json_t *host_config, const Pb__ContainerSpec *c, const Pb__Task *t)
{
	sw_autojson json_t *ids = json_array();

	set_json_text_at_path(host_config, "Runtime", DEFAULT_RUNTIME);
	set_json_text_at_path(host_config, "Isolation", "");
	if (*c->seccomp_profile != 0)
		json_array_append_new(json_at_path(host_config, "SecurityOpt"),
				      json_sprintf("seccomp=%s", c->seccomp_profile));
	for (size_t i = 0; i < t->n_generic_resources; i++) {
		const Pb__GenericResource *g = t->generic_resources[i];

		if (device_is_cdi_kind(g->kind))
			json_array_append_new(ids, json_sprintf("%s=%s", g->kind, g->value));
	}
	if (json_array_size(ids) > 0)
		set_json_at_path(host_config, "DeviceRequests",
				 json_pack("[{sssO}]", "Driver", "cdi", "DeviceIDs", ids));
}
