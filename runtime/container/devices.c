#include "runtime/container/devices.h"

#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "proto/container/container_options.h"

#include <dirent.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

enum { ANY = DEVICE_NUMBER_ANY, DEPTH_MAX = 8 };

/* Docker's rules: any device node may be created, but only these devices can be opened. */
static const struct {
	const char *type;
	int major, minor;
	const char *access;
} default_rules[] = {
	{"c", ANY, ANY, "m"},   {"b", ANY, ANY, "m"}, {"c", 1, 3, "rwm"}, /* null */
	{"c", 1, 5, "rwm"},                                               /* zero */
	{"c", 1, 7, "rwm"},                                               /* full */
	{"c", 1, 8, "rwm"},                                               /* random */
	{"c", 1, 9, "rwm"},                                               /* urandom */
	{"c", 5, 0, "rwm"},                                               /* tty */
	{"c", 5, 1, "rwm"},                                               /* console */
	{"c", 5, 2, "rwm"},                                               /* ptmx */
	{"c", 136, ANY, "rwm"},                                           /* pts */
	{"c", 10, 200, "rwm"}, /* net/tun, which VPN images create themselves */
};

/* The container has its own. */
static char *const private_paths[] = {"/dev/console", "/dev/mqueue", "/dev/ptmx",
				      "/dev/pts",     "/dev/shm",    NULL};

struct devices {
	const Pb__ContainerSpec *spec;
	json_t *nodes, *rules;
	const char *access; /* for the devices that are being added */
	size_t n_found;
};

static void add_rule(json_t *rules, const char *type, int major, int minor, const char *access)
{
	json_array_append_new(
		rules, json_pack("{s:b, s:s, s:o*, s:o*, s:s}", "allow", 1, "type", type, "major",
				 major != ANY ? json_integer(major) : NULL, "minor",
				 minor != ANY ? json_integer(minor) : NULL, "access", access));
}

static bool is_device(const struct stat *st)
{
	return S_ISCHR(st->st_mode) || S_ISBLK(st->st_mode);
}

static void add_node(struct devices *d, const char *target, const struct stat *st)
{
	const char *type = S_ISCHR(st->st_mode) ? "c" : "b";

	json_array_append_new(
		d->nodes, json_pack("{s:s, s:s, s:i, s:i, s:i, s:i, s:i}", "path", target, "type",
				    type, "major", (int)major(st->st_rdev), "minor",
				    (int)minor(st->st_rdev), "fileMode", (int)(st->st_mode & 07777),
				    "uid", (int)st->st_uid, "gid", (int)st->st_gid));
	if (!d->spec->privileged)
		add_rule(d->rules, type, (int)major(st->st_rdev), (int)minor(st->st_rdev),
			 d->access);
	d->n_found++;
}

static const char *target_of(const Pb__Device *device)
{
	return *device->target != 0 ? device->target : device->source;
}

/* Whether the container has something else at `target`. A node must not be made inside a mount. */
static bool is_taken(const Pb__ContainerSpec *spec, const char *target)
{
	for (size_t i = 0; i < spec->n_mounts; i++)
		if (sw_path_equal(spec->mounts[i]->target, target))
			return true;
	for (size_t i = 0; i < spec->n_devices; i++)
		if (sw_path_equal(target_of(spec->devices[i]), target))
			return true;
	return sw_strv_has(private_paths, target);
}

static void add_directory(struct devices *d, const char *source_dir, const char *target_dir,
			  int depth)
{
	DIR *dir = depth < DEPTH_MAX ? opendir(source_dir) : NULL;

	for (struct dirent *e; dir != NULL && (e = readdir(dir)) != NULL;) {
		sw_autofree char *source = sw_path_resolve(source_dir, e->d_name);
		sw_autofree char *target = sw_path_resolve(target_dir, e->d_name);
		struct stat st;

		if (*e->d_name == '.' || is_taken(d->spec, target) || lstat(source, &st) < 0)
			continue;
		if (S_ISDIR(st.st_mode))
			add_directory(d, source, target, depth + 1);
		else if (is_device(&st))
			add_node(d, target, &st);
	}
	if (dir != NULL)
		closedir(dir);
}

/* A directory below /dev, such as /dev/dri, stands for the devices in it. */
static int add_requested(struct devices *d, const Pb__Device *device, struct sw_error *err)
{
	struct stat st;
	bool exists = stat(device->source, &st) == 0;

	d->access = *device->permissions != 0 ? device->permissions : "rwm";
	d->n_found = 0;
	if (strspn(d->access, "rwm") != strlen(d->access))
		return sw_fail(err, SW_EINVAL,
			       "device %s: permissions \"%s\" may only contain r, w and m",
			       device->source, d->access);
	if (exists && is_device(&st))
		add_node(d, target_of(device), &st);
	else if (exists && sw_path_is_within(device->source, "/dev") &&
		 !sw_path_equal(device->source, "/dev"))
		add_directory(d, device->source, target_of(device), 0);
	if (d->n_found == 0)
		return sw_fail(err, SW_ENOTFOUND, "device %s does not exist on this node",
			       device->source);
	return 0;
}

/* The type "a" becomes two rules, because cgroup v1 would ignore its numbers and its access. */
static int add_requested_rule(json_t *rules, const char *text, struct sw_error *err)
{
	struct device_rule rule;
	int rc = device_rule_parse(text, &rule, err);

	if (rc == 0 && rule.type != 'b')
		add_rule(rules, "c", rule.major, rule.minor, rule.access);
	if (rc == 0 && rule.type != 'c')
		add_rule(rules, "b", rule.major, rule.minor, rule.access);
	return rc;
}

int rt_devices_add(const Pb__ContainerSpec *spec, json_t *nodes, json_t *rules,
		   struct sw_error *err)
{
	struct devices d = {.spec = spec, .nodes = nodes, .rules = rules};
	int rc = 0;

	json_array_append_new(rules,
			      json_pack("{s:b, s:s}", "allow", spec->privileged, "access", "rwm"));
	for (size_t i = 0; !spec->privileged && i < SW_COUNT(default_rules); i++)
		add_rule(rules, default_rules[i].type, default_rules[i].major,
			 default_rules[i].minor, default_rules[i].access);
	for (size_t i = 0; rc == 0 && i < spec->n_devices; i++)
		rc = add_requested(&d, spec->devices[i], err);
	for (size_t i = 0; rc == 0 && i < spec->n_device_cgroup_rules; i++)
		rc = add_requested_rule(rules, spec->device_cgroup_rules[i], err);
	if (spec->privileged && !is_taken(spec, "/dev"))
		add_directory(&d, "/dev", "/dev", 0);
	return rc;
}
