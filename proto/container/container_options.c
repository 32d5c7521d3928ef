#include "proto/container/container_options.h"

#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "proto/container/seccomp_profile.h"
#include "proto/msg.h"

enum { NANO = 1000000000 };

/* ---- tmpfs ---- */

static bool is_tmpfs_option(const char *option)
{
	static char *const flags[] = {
		"exec",     "suid",       "dev",         "sync",          "async",    "dirsync",
		"mand",     "nomand",     "atime",       "noatime",       "diratime", "nodiratime",
		"relatime", "norelatime", "strictatime", "nostrictatime", "private",  "rprivate",
		"shared",   "rshared",    "slave",       "rslave",        "noswap",   "inode32",
		"inode64",  NULL};
	static const struct {
		const char *prefix, *suffixes;
	} numbers[] = {{"uid=", ""},
		       {"gid=", ""},
		       {"size=", "%"},
		       {"nr_inodes=", "kKmMgG"},
		       {"nr_blocks=", "kKmMgG"}};

	for (size_t i = 0; i < SW_COUNT(numbers); i++) {
		const char *value = sw_skip_prefix(option, numbers[i].prefix);
		size_t n = value != NULL ? strspn(value, "0123456789") : 0;

		if (n > 0 && n <= 10)
			return value[n] == 0 ||
			       (value[n + 1] == 0 && strchr(numbers[i].suffixes, value[n]) != NULL);
	}
	return sw_strv_has(flags, option);
}

static int refuse_tmpfs_option(const char *option, struct sw_error *err)
{
	return sw_fail(err, SW_EINVAL,
		       "invalid option \"%.60s\"; expected size=BYTES, mode=OCTAL, uid=NUMBER, "
		       "gid=NUMBER or a flag such as ro or exec",
		       option);
}

static void remove_tmpfs_option(Pb__Mount *m, const char *option)
{
	size_t n_kept = 0;

	for (size_t i = 0; i < m->n_tmpfs_options; i++) {
		if (sw_streq(m->tmpfs_options[i], option))
			free(m->tmpfs_options[i]);
		else
			m->tmpfs_options[n_kept++] = m->tmpfs_options[i];
	}
	m->n_tmpfs_options = n_kept;
}

static bool parse_mode(const char *text, uint32_t *ret)
{
	char *end;
	unsigned long mode = strtoul(text, &end, 8);

	*ret = (uint32_t)(mode & 07777);
	return end != text && *end == 0 && mode == *ret;
}

int tmpfs_parse_options(Pb__Mount *m, const char *text, struct sw_error *err)
{
	static char *const default_flags[] = {"noexec", "nosuid", "nodev", NULL};
	static char *const neutral[] = {"", "rw", "defaults", NULL};
	sw_autostrv char **options = sw_strv_split(text, ',');

	for (char **option = options; *option != NULL; option++) {
		const char *size = sw_skip_prefix(*option, "size=");
		const char *mode_text = sw_skip_prefix(*option, "mode=");
		uint32_t mode;
		int64_t bytes;

		if (size != NULL && unit_parse_bytes(size, 1024, &bytes))
			m->tmpfs_size = (uint64_t)bytes;
		else if (mode_text != NULL && parse_mode(mode_text, &mode))
			m->tmpfs_mode = mode;
		else if (sw_streq(*option, "ro"))
			m->read_only = true;
		else if (sw_strv_has(default_flags, *option))
			remove_tmpfs_option(m, *option + strlen("no"));
		else if (is_tmpfs_option(*option))
			msg_add_str(&m->tmpfs_options, &m->n_tmpfs_options, *option);
		else if (!sw_strv_has(neutral, *option))
			return refuse_tmpfs_option(*option, err);
	}
	return 0;
}

/* ---- devices and limits ---- */

static bool parse_device_number(const char *text, int *ret)
{
	int64_t number = DEVICE_NUMBER_ANY;
	bool valid = sw_streq(text, "*") || sw_parse_i64(text, 0, INT32_MAX, &number);

	*ret = (int)number;
	return valid;
}

int device_rule_parse(const char *text, struct device_rule *ret, struct sw_error *err)
{
	sw_autofree char *copy = sw_strdup(text);
	char *access = copy;
	const char *type = strsep(&access, " ");
	const char *major = strsep(&access, ":");
	const char *minor = strsep(&access, " ");

	*ret = (struct device_rule){.type = *type};
	if (sw_is_empty(access) || strlen(type) != 1 || strchr("abc", *type) == NULL ||
	    !parse_device_number(major, &ret->major) || !parse_device_number(minor, &ret->minor) ||
	    strlen(access) >= sizeof ret->access || access[strspn(access, "rwm")] != 0)
		return sw_fail(
			err, SW_EINVAL,
			"invalid device rule \"%.60s\"; expected a form such as \"c 189:* rwm\"",
			text);
	memcpy(ret->access, access, strlen(access) + 1);
	return 0;
}

int cpuset_parse(const char *text, struct cpuset *ret, struct sw_error *err)
{
	sw_autostrv char **ranges = sw_strv_split(text, ',');

	*ret = (struct cpuset){0};
	for (char **range = ranges; *range != NULL; range++) {
		char *last_text = *range;
		const char *first_text = strsep(&last_text, "-");
		uint64_t first, last;

		if (!sw_parse_u64(first_text, CPUSET_SIZE - 1, &first) ||
		    !sw_parse_u64(last_text ?: first_text, CPUSET_SIZE - 1, &last) || last < first)
			return sw_fail(err, SW_EINVAL,
				       "invalid cpuset \"%.60s\"; expected a list such as 0-2,5",
				       text);
		for (; first <= last; first++)
			ret->has[first] = true;
	}
	return 0;
}

uint64_t cpu_quota_to_nano_cpus(uint32_t quota_us, uint64_t period_us)
{
	period_us = period_us ?: CPU_PERIOD_DEFAULT_US;
	return ((uint64_t)quota_us * NANO + period_us - 1) / period_us;
}

uint64_t cpu_quota_of(const Pb__Resources *limits)
{
	uint64_t period_us = limits->cpu_period_us ?: CPU_PERIOD_DEFAULT_US;
	uint64_t quota_us =
		limits->nano_cpus / NANO * period_us + limits->nano_cpus % NANO * period_us / NANO;

	return quota_us > CPU_PERIOD_MIN_US ? quota_us : CPU_PERIOD_MIN_US;
}

int check_swap_limit(const Pb__Resources *limits, struct sw_error *err)
{
	if (limits->memory_swap == 0 || limits->memory_swap == -1)
		return 0;
	if (limits->memory == 0)
		return sw_fail(err, SW_EINVAL,
			       "a limit on memory and swap needs a memory limit too");
	if (limits->memory_swap < 0 || (uint64_t)limits->memory_swap < limits->memory)
		return sw_fail(err, SW_EINVAL,
			       "the limit on memory and swap together is below the memory limit");
	return 0;
}

bool annotation_is_reserved(const char *key)
{
	static const char *const prefixes[] = {"swarm.", "run.oci.", "org.systemd.",
					       "module.wasm."};

	for (size_t i = 0; i < SW_COUNT(prefixes); i++)
		if (sw_skip_prefix(key, prefixes[i]) != NULL)
			return true;
	return false;
}

/* ---- a whole spec ---- */

static int check_range(const char *what, uint64_t value, unsigned min, unsigned max,
		       struct sw_error *err)
{
	if (value == 0 || (value >= min && value <= max))
		return 0;
	return sw_fail(err, SW_EINVAL, "%s is %llu: expected %u to %u", what,
		       (unsigned long long)value, min, max);
}

static int check_limits(const Pb__Resources *limits, struct sw_error *err)
{
	const Pb__BlockIo *io = limits->block_io;
	struct cpuset cpus;
	int rc = check_swap_limit(limits, err)
			 ?: check_range("the CPU period", limits->cpu_period_us, CPU_PERIOD_MIN_US,
					CPU_PERIOD_MAX_US, err);

	if (rc == 0 && !sw_is_empty(limits->cpuset))
		rc = cpuset_parse(limits->cpuset, &cpus, err);
	if (rc != 0 || io == NULL)
		return rc;
	for (size_t i = 0; rc == 0 && i < io->n_device_weights; i++)
		rc = check_range("a device's I/O weight", io->device_weights[i]->value,
				 BLOCK_IO_WEIGHT_MIN, BLOCK_IO_WEIGHT_MAX, err);
	return rc
		       ?: check_range("the I/O weight", io->weight, BLOCK_IO_WEIGHT_MIN,
				      BLOCK_IO_WEIGHT_MAX, err);
}

static int check_mount(const Pb__Mount *m, struct sw_error *err)
{
	static char *const recursion_modes[] = {"", "disabled", "writable", "readonly", NULL};

	for (size_t i = 0; i < m->n_tmpfs_options; i++)
		if (!is_tmpfs_option(m->tmpfs_options[i]))
			return refuse_tmpfs_option(m->tmpfs_options[i], err);
	if (!sw_strv_has(recursion_modes, m->recursive))
		return sw_fail(err, SW_EINVAL,
			       "recursive is \"%.60s\": expected disabled, writable or readonly",
			       m->recursive);
	if ((m->type == PB__MOUNT_TYPE__MOUNT_IMAGE) != (*m->image != 0))
		return sw_fail(err, SW_EINVAL,
			       "a mount names an image if, and only if, its type is image");
	return 0;
}

int task_check_options(const Pb__TaskSpec *task, struct sw_error *err)
{
	const Pb__ContainerSpec *c = task->container;
	struct device_rule rule;

	for (size_t i = 0; i < c->n_mounts; i++)
		if (check_mount(c->mounts[i], err) != 0) {
			sw_wrap(err, "mount at %.100s", c->mounts[i]->target);
			return SW_EINVAL;
		}
	for (size_t i = 0; i < c->n_device_cgroup_rules; i++)
		if (device_rule_parse(c->device_cgroup_rules[i], &rule, err) != 0)
			return SW_EINVAL;
	for (size_t i = 0; i < c->n_annotations; i++)
		if (annotation_is_reserved(c->annotations[i]->key))
			return sw_fail(err, SW_EINVAL,
				       "the annotation %.100s is reserved for the node",
				       c->annotations[i]->key);
	if (*c->uts_mode != 0 && !sw_streq(c->uts_mode, "host"))
		return sw_fail(err, SW_EINVAL, "uts mode \"%.60s\": expected \"host\"",
			       c->uts_mode);
	if (*c->uts_mode != 0 && (*c->hostname != 0 || *c->domainname != 0))
		return sw_fail(
			err, SW_EINVAL,
			"uts mode \"host\" can't be combined with a host name or domain name");
	if (*c->seccomp_profile != 0 && seccomp_profile_check(c->seccomp_profile, NULL, err) != 0)
		return SW_EINVAL;
	return task->limits != NULL ? check_limits(task->limits, err) : 0;
}
