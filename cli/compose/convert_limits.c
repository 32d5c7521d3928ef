/* Converts the limits that stand directly under a service, such as `mem_limit` and `cpuset`. */
#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/compose/convert_options.h"
#include "proto/container/container_options.h"
#include "proto/msg.h"

/* Replaces a duration such as "50ms" with its number of microseconds. */
struct yaml_node *normalize_microseconds(struct schema_checker *c, struct yaml_node *n,
					 const struct compose_path *path)
{
	sw_autofree char *text = NULL;
	int64_t ns;

	(void)path;
	if (n->kind != YAML_SCALAR || !unit_parse_duration(n->text, &ns))
		return n;
	text = sw_asprintf("%lld", (long long)(ns / 1000));
	return yaml_new_string(c->pool, text, n);
}

/* Returns 0, which stands for the default, if the key is missing or out of range. */
static uint32_t convert_range(struct converter *c, const struct yaml_node *map, const char *key,
			      int min, int max, const struct compose_path *path)
{
	int64_t value = convert_int(map, key, 0);

	if (value == 0 || (value >= min && value <= max))
		return (uint32_t)value;
	converter_report_error(c, yaml_get(map, key), path, key, "must be from %d to %d, not %lld",
			       min, max, (long long)value);
	return 0;
}

static void convert_memory(struct converter *c, Pb__Resources *out, const struct yaml_node *service,
			   const struct compose_path *path)
{
	uint64_t memory = convert_byte_size(service, "mem_limit");
	const char *swap = yaml_get_text(service, "memswap_limit");
	struct sw_error err;

	if (memory != 0 && out->memory != 0 && memory != out->memory)
		converter_report_error(c, yaml_get(service, "mem_limit"), path, "mem_limit",
				       "differs from deploy.resources.limits.memory");
	out->memory = memory ?: out->memory;
	if (swap == NULL)
		return;
	if (sw_streq(swap, "-1"))
		out->memory_swap = out->memory != 0 ? -1 : 0;
	else if (!unit_parse_bytes(swap, 1024, &out->memory_swap))
		converter_report_error(c, yaml_get(service, "memswap_limit"), path, "memswap_limit",
				       "must be a size such as 50M, or -1, not \"%.60s\"", swap);
	else if (check_swap_limit(out, &err) != 0)
		converter_report_error(c, yaml_get(service, "memswap_limit"), path, "memswap_limit",
				       "%s", err.msg);
}

static void convert_cpu(struct converter *c, Pb__Resources *out, const struct yaml_node *service,
			const struct compose_path *path)
{
	uint32_t period_us =
		convert_range(c, service, "cpu_period", CPU_PERIOD_MIN_US, CPU_PERIOD_MAX_US, path);
	bool is_unlimited = convert_int(service, "cpu_quota", 0) == -1;
	uint32_t quota_us = is_unlimited ? 0
					 : convert_range(c, service, "cpu_quota", CPU_PERIOD_MIN_US,
							 INT32_MAX, path);
	uint64_t nano_cpus = cpu_quota_to_nano_cpus(quota_us, period_us);
	struct sw_error err;
	struct cpuset cpus;

	if (nano_cpus != 0 && out->nano_cpus != 0 && nano_cpus != out->nano_cpus)
		converter_report_error(c, yaml_get(service, "cpu_quota"), path, "cpu_quota",
				       "amounts to %g CPUs, but cpus is %g",
				       (double)nano_cpus / 1e9, (double)out->nano_cpus / 1e9);
	out->nano_cpus = nano_cpus ?: out->nano_cpus;
	out->cpu_period_us = period_us != CPU_PERIOD_DEFAULT_US ? period_us : 0;
	out->cpu_shares = convert_uint(c, service, "cpu_shares", 0, INT32_MAX, path);
	msg_set_str(&out->cpuset, yaml_get_text(service, "cpuset") ?: "");
	if (*out->cpuset != 0 && cpuset_parse(out->cpuset, &cpus, &err) != 0)
		converter_report_error(c, yaml_get(service, "cpuset"), path, "cpuset", "%s",
				       err.msg);
}

static void convert_device_limits(struct converter *c, const struct yaml_node *config,
				  const char *key, Pb__BlockDeviceLimit ***out, size_t *n_out,
				  const struct compose_path *path)
{
	const struct yaml_node *list = yaml_get(config, key);
	struct compose_path key_path = {path, key, 0};

	for (size_t i = 0; list != NULL && i < list->n_children; i++) {
		const struct yaml_node *item = list->items[i];
		struct compose_path item_path = {&key_path, NULL, item->source_index};
		Pb__BlockDeviceLimit *limit = msg_new(&pb__block_device_limit__descriptor);

		msg_set_str(&limit->path, yaml_get_text(item, "path") ?: "");
		limit->value = convert_byte_size(item, "rate")
				       ?: convert_range(c, item, "weight", BLOCK_IO_WEIGHT_MIN,
							BLOCK_IO_WEIGHT_MAX, &item_path);
		msg_add(out, n_out, limit);
	}
}

static void convert_block_io(struct converter *c, Pb__Resources *out,
			     const struct yaml_node *service, const struct compose_path *path)
{
	const struct yaml_node *config = yaml_get(service, "blkio_config");
	struct compose_path key_path = {path, "blkio_config", 0};
	Pb__BlockIo *io;

	if (config == NULL || config->n_children == 0)
		return;
	out->block_io = io = msg_new(&pb__block_io__descriptor);
	/* Release 0.1 ignored the key, so a stack that it deployed may name disks that don't exist. */
	io->best_effort = !c->loader->options->compose_rules;
	io->weight = convert_range(c, config, "weight", BLOCK_IO_WEIGHT_MIN, BLOCK_IO_WEIGHT_MAX,
				   &key_path);
	convert_device_limits(c, config, "weight_device", &io->device_weights,
			      &io->n_device_weights, &key_path);
	convert_device_limits(c, config, "device_read_bps", &io->read_bps, &io->n_read_bps,
			      &key_path);
	convert_device_limits(c, config, "device_write_bps", &io->write_bps, &io->n_write_bps,
			      &key_path);
	convert_device_limits(c, config, "device_read_iops", &io->read_iops, &io->n_read_iops,
			      &key_path);
	convert_device_limits(c, config, "device_write_iops", &io->write_iops, &io->n_write_iops,
			      &key_path);
}

void convert_limits(struct converter *c, Pb__TaskSpec *out, const struct yaml_node *service,
		    const struct compose_path *path)
{
	Pb__Resources *limits = out->limits ?: msg_new(&pb__resources__descriptor);

	convert_memory(c, limits, service, path);
	convert_cpu(c, limits, service, path);
	convert_block_io(c, limits, service, path);
	if (out->limits != NULL || pb__resources__get_packed_size(limits) > 0)
		out->limits = limits;
	else
		msg_free(&limits->base);
}
