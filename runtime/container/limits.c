#include "runtime/container/limits.h"

#include "base/fs.h"
#include "base/str.h"
#include "proto/container/container_options.h"

#include <fcntl.h>
#include <inttypes.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

enum {
	CPU_SHARES_MIN = 2,
	CPU_SHARES_MAX = 262144,
	V2_WEIGHT_MAX = 10000,
	CPU_LIST_MAX_BYTES = 8192
};

static void set_number(json_t *object, const char *key, uint64_t value)
{
	json_object_set_new(object, key, json_integer((json_int_t)value));
}

json_t *rt_limits_to_oci(const Pb__Resources *limits, bool host_has_swap)
{
	sw_autojson json_t *memory = json_object(), *cpu = json_object();
	json_t *resources = json_object();

	if (limits == NULL)
		return resources;
	if (limits->memory != 0) {
		set_number(memory, "limit", limits->memory);
		/* As in Docker, allow as much swap as memory. "swap" limits the two combined. */
		if (host_has_swap && limits->memory_swap == 0)
			set_number(memory, "swap", limits->memory * 2);
		json_object_set(resources, "memory", memory);
	}
	if (limits->nano_cpus != 0)
		set_number(cpu, "quota", cpu_quota_of(limits));
	if (limits->nano_cpus != 0 || limits->cpu_period_us != 0)
		set_number(cpu, "period", limits->cpu_period_us ?: CPU_PERIOD_DEFAULT_US);
	if (limits->cpu_shares != 0) /* cgroup v1 clamps the value by itself, but v2 does not */
		set_number(cpu, "shares",
			   MIN(MAX(limits->cpu_shares, CPU_SHARES_MIN), CPU_SHARES_MAX));
	if (!sw_is_empty(limits->cpuset))
		json_object_set_new(cpu, "cpus", json_string(limits->cpuset));
	if (json_object_size(cpu) > 0)
		json_object_set(resources, "cpu", cpu);
	if (limits->pids != 0)
		json_object_set_new(resources, "pids",
				    json_pack("{s:I}", "limit", (json_int_t)limits->pids));
	return resources;
}

int rt_limits_check_cpuset(const char *cpuset, const char *online_path, struct sw_error *err)
{
	sw_autofree char *text = NULL;
	struct cpuset wanted, online;

	if (*cpuset == 0 || sw_read_file(online_path, CPU_LIST_MAX_BYTES, &text, NULL, NULL) != 0)
		return 0;
	text[strcspn(text, "\n")] = 0;
	if (cpuset_parse(cpuset, &wanted, err) != 0)
		return SW_EINVAL;
	if (cpuset_parse(text, &online, NULL) != 0)
		return 0; /* the kernel decides */
	for (size_t cpu = 0; cpu < CPUSET_SIZE; cpu++)
		if (wanted.has[cpu] && !online.has[cpu])
			return sw_fail(err, SW_EPRECOND,
				       "cpuset is %.100s, but this node has only the CPUs %.100s",
				       cpuset, text);
	return 0;
}

static bool write_setting(const char *dir, const char *file, char *owned_text)
{
	sw_autofree char *text = owned_text;
	sw_autofree char *path = dir != NULL ? sw_asprintf("%s/%s", dir, file) : NULL;
	sw_autoclose int fd = path != NULL ? open(path, O_WRONLY | O_APPEND | O_CLOEXEC) : -1;

	return fd >= 0 && sw_write_all(fd, text, strlen(text)) == 0;
}

static void warn(struct sw_buf *warnings, const char *text)
{
	if (strstr(sw_buf_str(warnings), text) == NULL)
		sw_buf_addf(warnings, "%s%s", warnings->len > 0 ? "; " : "", text);
}

static bool write_swap(const Pb__Resources *limits, const struct rt_cgroups *cgroups)
{
	uint64_t total = (uint64_t)limits->memory_swap;

	if (cgroups->is_v2)
		return write_setting(cgroups->memory, "memory.swap.max",
				     sw_asprintf("%" PRIu64 "\n", total - limits->memory));
	return write_setting(cgroups->memory, "memory.memsw.limit_in_bytes",
			     sw_asprintf("%" PRIu64 "\n", total));
}

/* `device` is "MAJOR:MINOR ", or "" for all devices. */
static bool write_weight(const struct rt_cgroups *cgroups, const char *device, uint64_t weight)
{
	static const char *const files[][2] = {
		{"blkio.bfq.weight", "blkio.weight"},
		{"blkio.bfq.weight_device", "blkio.weight_device"},
		{"io.bfq.weight", "io.weight"},
	};
	const char *const *file = files[cgroups->is_v2 ? 2 : *device != 0];
	uint64_t scaled = 1 + (weight - BLOCK_IO_WEIGHT_MIN) * (V2_WEIGHT_MAX - 1) /
				      (BLOCK_IO_WEIGHT_MAX - BLOCK_IO_WEIGHT_MIN);

	return weight == 0 ||
	       write_setting(cgroups->io, file[0],
			     sw_asprintf("%s%" PRIu64 "\n", device, weight)) ||
	       write_setting(
		       cgroups->io, file[1],
		       sw_asprintf("%s%" PRIu64 "\n", device, cgroups->is_v2 ? scaled : weight));
}

struct device_limits {
	Pb__BlockDeviceLimit **items;
	size_t n;
	const char *v1_file, *v2_key; /* NULL for weights */
};

#define NO_WEIGHTS "blkio_config: this node's I/O scheduler has no weights"

static int write_device_limit(const struct rt_cgroups *cgroups, const struct device_limits *list,
			      const Pb__BlockDeviceLimit *limit, struct sw_buf *warnings,
			      struct sw_error *err)
{
	sw_autofree char *device = NULL;
	bool written = true;
	struct stat st;

	if (stat(limit->path, &st) != 0 || !S_ISBLK(st.st_mode))
		return sw_fail(err, SW_ENOTFOUND,
			       "blkio_config: this node has no block device %.100s", limit->path);
	if (limit->value == 0)
		return 0;
	device = sw_asprintf("%u:%u ", major(st.st_rdev), minor(st.st_rdev));
	if (list->v1_file != NULL && cgroups->is_v2)
		written = write_setting(
			cgroups->io, "io.max",
			sw_asprintf("%s%s=%" PRIu64 "\n", device, list->v2_key, limit->value));
	else if (list->v1_file != NULL)
		written = write_setting(cgroups->io, list->v1_file,
					sw_asprintf("%s%" PRIu64 "\n", device, limit->value));
	else if (!write_weight(cgroups, device, limit->value))
		warn(warnings, NO_WEIGHTS);
	if (written)
		return 0;
	return sw_fail(
		err, SW_EUNSUPP,
		"blkio_config: this node can't limit the rate of %.100s (is it a whole disk?)",
		limit->path);
}

static int write_block_io(const Pb__BlockIo *io, const struct rt_cgroups *cgroups,
			  struct sw_buf *warnings, struct sw_error *err)
{
	const struct device_limits lists[] = {
		{io->device_weights, io->n_device_weights},
		{io->read_bps, io->n_read_bps, "blkio.throttle.read_bps_device", "rbps"},
		{io->write_bps, io->n_write_bps, "blkio.throttle.write_bps_device", "wbps"},
		{io->read_iops, io->n_read_iops, "blkio.throttle.read_iops_device", "riops"},
		{io->write_iops, io->n_write_iops, "blkio.throttle.write_iops_device", "wiops"},
	};
	struct sw_error problem;

	if (!write_weight(cgroups, "", io->weight))
		warn(warnings, NO_WEIGHTS);
	for (const struct device_limits *list = lists; list < lists + SW_COUNT(lists); list++) {
		for (size_t i = 0; i < list->n; i++) {
			if (write_device_limit(cgroups, list, list->items[i], warnings, &problem) ==
			    0)
				continue;
			if (!io->best_effort)
				return sw_fail(err, problem.code, "%s", problem.msg);
			warn(warnings, problem.msg);
		}
	}
	return 0;
}

int rt_limits_write(const Pb__Resources *limits, const struct rt_cgroups *cgroups,
		    struct sw_buf *warnings, struct sw_error *err)
{
	if (limits->memory_swap > 0 && !write_swap(limits, cgroups))
		warn(warnings, "memswap_limit: this node's kernel can't limit swap");
	return limits->block_io != NULL ? write_block_io(limits->block_io, cgroups, warnings, err)
					: 0;
}

void rt_limits_lift_swap(const struct rt_cgroups *cgroups)
{
	(void)write_setting(cgroups->memory,
			    cgroups->is_v2 ? "memory.swap.max" : "memory.memsw.limit_in_bytes",
			    sw_strdup(cgroups->is_v2 ? "max\n" : "-1\n"));
}

void rt_limits_lift_pids(const char *cgroup)
{
	(void)write_setting(cgroup, "pids.max", sw_strdup("max\n"));
}

void rt_limits_lift_cpu(const char *cgroup, bool is_v2)
{
	(void)write_setting(cgroup, is_v2 ? "cpu.max" : "cpu.cfs_quota_us",
			    sw_strdup(is_v2 ? "max\n" : "-1\n"));
}

bool rt_host_has_swap(void)
{
	sw_autofree char *text = NULL;
	struct sw_error ignored;

	if (sw_read_file("/proc/swaps", 65536, &text, NULL, &ignored) < 0)
		return false;
	/* The first line is a header; each further line is a swap area. */
	char *first_newline = strchr(text, '\n');

	return first_newline != NULL && first_newline[1] != 0;
}
