/*
 * Generates a container's OCI config.json, with the same defaults as Docker. The input (struct
 * rt_config_input) consists of the task's spec, the image's configuration, the prepared bind
 * mounts, and facts about the host.
 */
#include "runtime/container/spec.h"

#include "base/buf.h"
#include "base/json.h"
#include "base/json_shape.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "base/utf8.h"
#include "proto/container/container_options.h"
#include "proto/container/protected_paths.h"
#include "proto/container/seccomp_profile.h"
#include "runtime/container/devices.h"
#include "runtime/container/limits.h"
#include "runtime/container/profile.h"
#include "runtime/device/cdi.h"

#include <stdio.h>
#include <sys/utsname.h>

#define DEFAULT_PATH_ENV "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

enum {
	DEFAULT_SHM_BYTES = 64 << 20,
	DEFAULT_NOFILE_SOFT = 1024,
	DEFAULT_NOFILE_HARD = 524288,
	PATH_DEPTH_MAX = 2048,
	ANNOTATION_BYTES_MAX = 4 << 20, /* more than any task's spec can need */
};

/*
 * Every container gets these mounts, in this order. In privileged containers, the sysfs and cgroup
 * mounts are made writable.
 */
static const struct {
	const char *target, *type, *source, *options;
} base_mounts[] = {
	{"/proc", "proc", "proc", "nosuid,noexec,nodev"},
	{"/dev", "tmpfs", "tmpfs", "nosuid,strictatime,mode=755,size=65536k"},
	{"/dev/pts", "devpts", "devpts", "nosuid,noexec,newinstance,ptmxmode=0666,mode=0620,gid=5"},
	{"/sys", "sysfs", "sysfs", "nosuid,noexec,nodev,ro"},
	{"/sys/fs/cgroup", "cgroup", "cgroup", "ro,nosuid,noexec,nodev,relatime"},
	{"/dev/mqueue", "mqueue", "mqueue", "nosuid,noexec,nodev"},
};

/* The config.json that is being built. */
struct config_draft {
	const struct rt_config_input *input;
	const Pb__ContainerSpec *spec;
	json_t *mounts;
};

/* Where --init mounts its program. In /dev it leaves no trace, but a mount may hide it. */
static const char *init_path(const struct config_draft *d)
{
	for (size_t i = 0; i < d->spec->n_mounts; i++)
		if (sw_path_equal(d->spec->mounts[i]->target, "/dev"))
			return "/.swarm-init";
	return "/dev/.swarm-init";
}

static json_t *split_options(const char *s)
{
	char **items = sw_strv_split(s, ',');
	json_t *array = sw_json_strings((const char *const *)items, sw_strv_len(items));

	sw_strv_free(items);
	return array;
}

static void add_mount(const struct config_draft *d, const char *target, const char *type,
		      const char *source, json_t *options)
{
	sw_autofree char *clean = sw_path_clean(target);

	json_array_append_new(d->mounts,
			      json_pack("{s:s, s:s, s:s, s:o}", "destination", clean, "type", type,
					"source", source, "options", options));
}

bool rt_mount_has_recursion(const Pb__ContainerSpec *spec, const char *target, const char *mode)
{
	for (size_t i = 0; i < spec->n_mounts; i++)
		if (sw_streq(spec->mounts[i]->recursive, mode) &&
		    sw_path_equal(spec->mounts[i]->target, target))
			return true;
	return false;
}

static void add_bind(const struct config_draft *d, const struct rt_mount *m)
{
	const char *propagation = sw_is_empty(m->propagation) ? "rprivate" : m->propagation;
	bool is_recursive = !rt_mount_has_recursion(d->spec, m->target, "disabled");
	bool covers_submounts =
		m->covers_submounts || rt_mount_has_recursion(d->spec, m->target, "readonly");

	/* In crun, a recursive propagation mode would make the mount itself recursive. */
	if (!is_recursive && *propagation == 'r')
		propagation++;
	add_mount(d, m->target, "bind", m->source,
		  json_pack("[s, s, s, s*]", is_recursive ? "rbind" : "bind", propagation,
			    m->read_only ? "ro" : "rw", covers_submounts ? "rro" : NULL));
}

/* ---- the "process" section ---- */

/* Adds or replaces a NAME=value entry. */
static void env_set(char ***env, const char *entry)
{
	size_t prefix_len = strcspn(entry, "=") + 1;

	for (char **e = *env; e != NULL && *e != NULL; e++) {
		if (strncmp(*e, entry, prefix_len) != 0)
			continue;
		free(*e);
		*e = sw_strdup(entry);
		return;
	}
	*env = sw_strv_add(*env, entry);
}

static void env_unset(char **env, const char *name)
{
	size_t name_len = strlen(name), n_kept = 0;

	for (char **e = env; e != NULL && *e != NULL; e++) {
		if (strncmp(*e, name, name_len) == 0 && (*e)[name_len] == '=')
			free(*e);
		else
			env[n_kept++] = *e;
	}
	if (env != NULL)
		env[n_kept] = NULL;
}

static bool env_has_entry_with_prefix(char *const *env, const char *prefix)
{
	for (; env != NULL && *env != NULL; env++)
		if (strncmp(*env, prefix, strlen(prefix)) == 0)
			return true;
	return false;
}

/*
 * Variables come from the image, the spec, secrets and d->input->env, in that order. Later values
 * replace earlier ones.
 */
static json_t *build_environment(const struct config_draft *d)
{
	const struct rt_config_input *input = d->input;
	char **env = NULL;
	sw_autofree char *hostname = sw_asprintf("HOSTNAME=%s", input->hostname);
	sw_autofree char *home = sw_asprintf("HOME=%s", input->user->home);
	json_t *array;

	env_set(&env, DEFAULT_PATH_ENV);
	env_set(&env, hostname);
	if (d->spec->tty)
		env_set(&env, "TERM=xterm");
	for (char **e = input->image_config->env; e != NULL && *e != NULL; e++)
		env_set(&env, *e);
	for (size_t i = 0; i < d->spec->n_env; i++) {
		if (strchr(d->spec->env[i], '=') != NULL)
			env_set(&env, d->spec->env[i]);
		else
			env_unset(env, d->spec->env[i]); /* a bare name unsets the variable */
	}
	for (char *const *e = input->secret_env; e != NULL && *e != NULL; e++)
		env_set(&env, *e);
	for (char *const *e = input->env; e != NULL && *e != NULL; e++)
		env_set(&env, *e);
	if (!env_has_entry_with_prefix(env, "HOME="))
		env_set(&env, home);
	array = sw_json_strings((const char *const *)env, sw_strv_len(env));
	sw_strv_free(env);
	return array;
}

/* Appends the elements of the array `owned_items` to `array`, and frees `owned_items`. */
static void extend_array(json_t *array, json_t *owned_items)
{
	json_array_extend(array, owned_items);
	json_decref(owned_items);
}

/*
 * Combines the entrypoint and the command. If the spec sets an entrypoint, the image's command is
 * ignored, unless that entrypoint is an empty list.
 */
static int build_process_args(const struct config_draft *d, json_t **ret, struct sw_error *err)
{
	const Pb__ContainerSpec *c = d->spec;
	bool sets_entrypoint = c->entrypoint_set || c->n_entrypoint > 0;
	bool sets_command = c->command_set || c->n_command > 0;
	bool use_init = c->_init_case == PB__CONTAINER_SPEC___INIT_INIT && c->init;
	json_t *args = json_array();
	size_t n_init_args;

	if (use_init)
		extend_array(args, json_pack("[s, s, s]", init_path(d), "init", "--"));
	n_init_args = json_array_size(args);
	if (sets_entrypoint)
		extend_array(args,
			     sw_json_strings((const char *const *)c->entrypoint, c->n_entrypoint));
	else
		extend_array(args, sw_json_strings(
					   (const char *const *)d->input->image_config->entrypoint,
					   sw_strv_len(d->input->image_config->entrypoint)));
	/* An entrypoint of one empty string means none. */
	if (json_array_size(args) == n_init_args + 1 &&
	    json_string_length(json_array_get(args, n_init_args)) == 0)
		json_array_remove(args, n_init_args);
	if (sets_command)
		extend_array(args, sw_json_strings((const char *const *)c->command, c->n_command));
	else if (c->n_entrypoint == 0)
		extend_array(args, sw_json_strings((const char *const *)d->input->image_config->cmd,
						   sw_strv_len(d->input->image_config->cmd)));
	if (json_array_size(args) == n_init_args) {
		json_decref(args);
		return sw_fail(err, SW_EINVAL,
			       "no command: neither the service nor the image specifies one");
	}
	*ret = args;
	return 0;
}

static void add_rlimit(json_t *rlimits, const char *type, int64_t soft, int64_t hard)
{
	json_array_append_new(rlimits, json_pack("{s:s, s:I, s:I}", "type", type, "soft",
						 (json_int_t)soft, "hard", (json_int_t)hard));
}

/*
 * Applies systemd's default limits on open files, as Docker does, unless the spec sets its own.
 * Without a default, containers would inherit this daemon's very high limit. Some programs close
 * every possible descriptor at startup, which would then take seconds.
 */
static void add_default_open_file_limit(const struct config_draft *d, json_t *rlimits)
{
	int64_t hard = d->input->host_open_files_limit < DEFAULT_NOFILE_HARD
			       ? (int64_t)d->input->host_open_files_limit
			       : DEFAULT_NOFILE_HARD;

	for (size_t i = 0; i < d->spec->n_ulimits; i++)
		if (sw_streq(d->spec->ulimits[i]->name, "nofile"))
			return;
	add_rlimit(rlimits, "RLIMIT_NOFILE",
		   hard < DEFAULT_NOFILE_SOFT ? hard : DEFAULT_NOFILE_SOFT, hard);
}

static int build_rlimits(const struct config_draft *d, json_t *process, struct sw_error *err)
{
	static const char *const ulimit_names[] = {
		"as",   "core",   "cpu",   "data", "fsize",  "locks",  "memlock",    "msgqueue",
		"nice", "nofile", "nproc", "rss",  "rtprio", "rttime", "sigpending", "stack",
	};
	json_t *rlimits = json_array();

	for (size_t i = 0; i < d->spec->n_ulimits; i++) {
		const Pb__Ulimit *u = d->spec->ulimits[i];
		char rlimit_type[40] = "RLIMIT_";
		size_t k = 0;

		while (k < SW_COUNT(ulimit_names) && !sw_streq(ulimit_names[k], u->name))
			k++;
		if (k == SW_COUNT(ulimit_names)) {
			json_decref(rlimits);
			return sw_fail(err, SW_EINVAL, "unknown ulimit \"%s\"", u->name);
		}
		for (size_t j = 0; ulimit_names[k][j] != 0; j++)
			rlimit_type[strlen("RLIMIT_") + j] = (char)(ulimit_names[k][j] - 'a' + 'A');
		add_rlimit(rlimits, rlimit_type, u->soft, u->hard);
	}
	add_default_open_file_limit(d, rlimits);
	json_object_set_new(process, "rlimits", rlimits);
	return 0;
}

static bool has_security_opt(const struct config_draft *d, const char *wanted)
{
	for (size_t i = 0; i < d->spec->n_security_opt; i++) {
		const char *option = d->spec->security_opt[i];
		size_t key_len = strcspn(option, ":=");

		if (strncmp(option, wanted, key_len) != 0)
			continue;
		/* "seccomp:unconfined" and "seccomp=unconfined" are the same. */
		if (option[key_len] == 0 ? wanted[key_len] == 0
					 : wanted[key_len] == '=' && sw_streq(option + key_len + 1,
									      wanted + key_len + 1))
			return true;
	}
	return false;
}

static int build_process(const struct config_draft *d, const json_t *caps, json_t **ret,
			 struct sw_error *err)
{
	const struct rt_user *u = d->input->user;
	const char *cwd =
		*d->spec->workdir != 0 ? d->spec->workdir : d->input->image_config->workdir;
	json_t *args = NULL, *groups = json_array(), *process;
	bool is_root = u->uid == 0;
	int rc = build_process_args(d, &args, err);

	if (rc < 0) {
		json_decref(groups);
		return rc;
	}
	for (size_t i = 0; i < u->n_groups; i++)
		json_array_append_new(groups, json_integer(u->groups[i]));
	process = json_pack("{s:b, s:{s:I, s:I, s:o}, s:o, s:o, s:s, s:b}", "terminal",
			    (int)d->spec->tty, "user", "uid", (json_int_t)u->uid, "gid",
			    (json_int_t)u->gid, "additionalGids", groups, "args", args, "env",
			    build_environment(d), "cwd", sw_is_empty(cwd) ? "/" : cwd,
			    "noNewPrivileges",
			    has_security_opt(d, "no-new-privileges") ||
				    has_security_opt(d, "no-new-privileges=true"));
	if (d->spec->tty && d->spec->n_console_size == 2)
		json_object_set_new(process, "consoleSize",
				    json_pack("{s:I, s:I}", "height",
					      (json_int_t)d->spec->console_size[0], "width",
					      (json_int_t)d->spec->console_size[1]));
	/*
	 * A non-root user starts with no capabilities. Only the bounding set is filled in; it
	 * limits the capabilities that the user can gain by running a setuid program.
	 */
	json_t *cap_sets = json_object();
	json_object_set(cap_sets, "bounding", (json_t *)caps);
	if (is_root) {
		json_object_set(cap_sets, "effective", (json_t *)caps);
		json_object_set(cap_sets, "permitted", (json_t *)caps);
	}
	json_object_set_new(process, "capabilities", cap_sets);
	if (d->input->apparmor_profile != NULL && !d->spec->privileged &&
	    !has_security_opt(d, "apparmor=unconfined"))
		json_object_set_new(process, "apparmorProfile",
				    json_string(d->input->apparmor_profile));
	/*
	 * Set oomScoreAdj even if it is 0, because otherwise containers would inherit this daemon's
	 * protection from the OOM killer.
	 */
	json_object_set_new(process, "oomScoreAdj", json_integer(d->spec->oom_score_adj));
	rc = build_rlimits(d, process, err);
	if (rc < 0) {
		json_decref(process);
		return rc;
	}
	*ret = process;
	return 0;
}

/* ---- the "mounts" section ---- */

static size_t path_depth(const char *path)
{
	sw_autofree char *clean = sw_path_clean(path);
	size_t n = 0;

	for (const char *p = clean; *p != 0; p++)
		n += *p == '/' && p[1] != 0;
	return n;
}

static void add_tmpfs_mount(const struct config_draft *d, const Pb__Mount *m)
{
	static const char *const restrictions[] = {"nosuid", "nodev", "noexec"};
	json_t *requested =
		sw_json_strings((const char *const *)m->tmpfs_options, m->n_tmpfs_options);
	json_t *opts = json_array();
	char option[64];

	/* In crun, a later "exec" does not undo "noexec". */
	for (size_t i = 0; i < SW_COUNT(restrictions); i++)
		if (!sw_json_has_text(requested, restrictions[i] + strlen("no")))
			json_array_append_new(opts, json_string(restrictions[i]));
	json_array_append_new(opts, json_string("rprivate"));

	snprintf(option, sizeof option, "mode=%o", m->tmpfs_mode != 0 ? m->tmpfs_mode : 01777);
	json_array_append_new(opts, json_string(option));
	if (m->tmpfs_size != 0) {
		snprintf(option, sizeof option, "size=%llu", (unsigned long long)m->tmpfs_size);
		json_array_append_new(opts, json_string(option));
	}
	extend_array(opts, requested);
	if (m->read_only)
		json_array_append_new(opts, json_string("ro"));
	add_mount(d, m->target, "tmpfs", "tmpfs", opts);
}

/*
 * Adds the mounts that the task asks for. Shallow targets are mounted first, so that /a does not
 * hide /a/b. The tmpfs mounts come from d->spec. All other mounts, including volumes, have already
 * been prepared as bind mounts in d->input.
 */
static void add_requested_mounts(const struct config_draft *d)
{
	size_t n_remaining = d->input->n_mounts;

	for (size_t i = 0; i < d->spec->n_mounts; i++)
		n_remaining += d->spec->mounts[i]->type == PB__MOUNT_TYPE__MOUNT_TMPFS;
	for (size_t depth = 0; n_remaining > 0 && depth < PATH_DEPTH_MAX; depth++) {
		for (size_t i = 0; i < d->spec->n_mounts; i++) {
			const Pb__Mount *m = d->spec->mounts[i];

			if (m->type != PB__MOUNT_TYPE__MOUNT_TMPFS ||
			    path_depth(m->target) != depth)
				continue;
			add_tmpfs_mount(d, m);
			n_remaining--;
		}
		for (size_t i = 0; i < d->input->n_mounts; i++) {
			const struct rt_mount *m = &d->input->mounts[i];

			if (path_depth(m->target) != depth)
				continue;
			add_bind(d, m);
			n_remaining--;
		}
	}
}

static void add_etc_mount(const struct config_draft *d, const char *name)
{
	sw_autofree char *source = sw_asprintf("%s/%s", d->input->etc_dir, name);
	sw_autofree char *target = sw_asprintf("/etc/%s", name);

	add_bind(d, &(struct rt_mount){source, target, d->spec->read_only});
}

static void build_mounts(const struct config_draft *d)
{
	uint64_t shm_size = d->spec->shm_size != 0 ? d->spec->shm_size : DEFAULT_SHM_BYTES;
	char shm_options[96];

	for (size_t i = 0; i < SW_COUNT(base_mounts); i++) {
		sw_autofree char *opts = sw_strdup(base_mounts[i].options);
		char *ro = strstr(opts, ",ro");

		/*
		 * If the container is privileged, make the mount writable: drop "ro" from the end
		 * of the options, or change "ro" at the start to "rw".
		 */
		if (d->spec->privileged && ro != NULL && ro[3] == 0)
			*ro = 0;
		if (d->spec->privileged && sw_skip_prefix(opts, "ro,") != NULL)
			opts[1] = 'w';
		add_mount(d, base_mounts[i].target, base_mounts[i].type, base_mounts[i].source,
			  split_options(opts));
	}
	if (sw_streq(d->spec->ipc_mode, "host")) {
		add_bind(d, &(struct rt_mount){"/dev/shm", "/dev/shm"});
	} else if (!sw_streq(d->spec->ipc_mode, "none")) {
		snprintf(shm_options, sizeof shm_options, "nosuid,noexec,nodev,mode=1777,size=%llu",
			 (unsigned long long)shm_size);
		add_mount(d, "/dev/shm", "tmpfs", "shm", split_options(shm_options));
	}
	add_etc_mount(d, "hostname");
	if (d->input->has_hosts)
		add_etc_mount(d, "hosts");
	if (d->input->has_resolv_conf)
		add_etc_mount(d, "resolv.conf");
	/* Our helper program, swarm-shim, also serves as the init process. */
	if (d->spec->_init_case == PB__CONTAINER_SPEC___INIT_INIT && d->spec->init)
		add_bind(d, &(struct rt_mount){(char *)d->input->shim_path, (char *)init_path(d),
					       .read_only = true});
	add_requested_mounts(d);
}

/* ---- the "linux" section ---- */

static json_t *build_namespaces(const struct config_draft *d)
{
	json_t *namespaces = json_pack("[{s:s}]", "type", "mount");

	if (!sw_streq(d->spec->uts_mode, "host"))
		json_array_append_new(namespaces, json_pack("{s:s}", "type", "uts"));
	if (!sw_streq(d->spec->pid_mode, "host"))
		json_array_append_new(namespaces, json_pack("{s:s}", "type", "pid"));
	if (!sw_streq(d->spec->ipc_mode, "host"))
		json_array_append_new(namespaces, json_pack("{s:s}", "type", "ipc"));
	if (sw_streq(d->spec->cgroupns_mode, "private") ||
	    (*d->spec->cgroupns_mode == 0 && d->input->has_cgroup_v2))
		json_array_append_new(namespaces, json_pack("{s:s}", "type", "cgroup"));
	if (sw_streq(d->input->netns, "none"))
		json_array_append_new(namespaces, json_pack("{s:s}", "type", "network"));
	else if (*d->input->netns != 0)
		json_array_append_new(namespaces, json_pack("{s:s, s:s}", "type", "network", "path",
							    d->input->netns));
	return namespaces;
}

/*
 * Returns the propagation mode for the container's root, or NULL if no bind mount needs one.
 * Without a mode for the root, the OCI runtime makes all mounts private, which would defeat a bind
 * mount's own propagation mode.
 */
static const char *root_propagation(const struct config_draft *d)
{
	const char *propagation = NULL;

	for (size_t i = 0; i < d->input->n_mounts; i++) {
		const char *mode = d->input->mounts[i].propagation;

		if (mode == NULL)
			continue;
		if (sw_streq(mode, "shared") || sw_streq(mode, "rshared"))
			return "rshared";
		if (sw_streq(mode, "slave") || sw_streq(mode, "rslave"))
			propagation = "rslave";
	}
	return propagation;
}

/* As in Docker, a profile of the container's own applies even if it is privileged. */
static int add_seccomp(const struct config_draft *d, const json_t *caps, json_t *linux_config,
		       struct sw_error *err)
{
	struct utsname host = {0};
	json_t *profile;

	if (*d->spec->seccomp_profile != 0) {
		uname(&host);
		profile = seccomp_profile_to_oci(
			d->spec->seccomp_profile,
			&(struct seccomp_target){host.machine, host.release, caps}, err);
	} else if (d->spec->privileged || has_security_opt(d, "seccomp=unconfined")) {
		return 0;
	} else {
		profile = rt_seccomp_profile(caps);
	}
	return json_object_set_new(linux_config, "seccomp", profile) == 0 ? 0 : SW_EINVAL;
}

static int build_linux(const struct config_draft *d, const json_t *caps, json_t **ret,
		       struct sw_error *err)
{
	json_t *resources = rt_limits_to_oci(d->input->task->limits, d->input->has_swap);
	json_t *devices = json_array(), *rules = json_array();
	json_t *sysctls = json_object(), *linux_config;
	int rc = rt_devices_add(d->spec, devices, rules, err);

	if (rc < 0) {
		json_decref(resources);
		json_decref(devices);
		json_decref(rules);
		json_decref(sysctls);
		return rc;
	}
	json_object_set_new(resources, "devices", rules);
	if (*d->input->netns != 0) { /* Docker's defaults for a private network namespace */
		json_object_set_new(sysctls, "net.ipv4.ip_unprivileged_port_start",
				    json_string("0"));
		json_object_set_new(sysctls, "net.ipv4.ping_group_range",
				    json_string("0 2147483647"));
	}
	for (size_t i = 0; i < d->spec->n_sysctls; i++)
		json_object_set_new(sysctls, d->spec->sysctls[i]->key,
				    json_string(d->spec->sysctls[i]->value));
	linux_config = json_pack("{s:s, s:o, s:o, s:o, s:o}", "cgroupsPath", d->input->cgroup,
				 "namespaces", build_namespaces(d), "resources", resources,
				 "devices", devices, "sysctl", sysctls);
	if (root_propagation(d) != NULL)
		json_object_set_new(linux_config, "rootfsPropagation",
				    json_string(root_propagation(d)));
	if (container_has_protected_paths(d->spec)) {
		json_object_set_new(linux_config, "maskedPaths",
				    sw_json_strings(masked_paths, SW_COUNT(masked_paths)));
		json_object_set_new(linux_config, "readonlyPaths",
				    sw_json_strings(read_only_paths, SW_COUNT(read_only_paths)));
	}
	*ret = linux_config;
	return add_seccomp(d, caps, linux_config, err);
}

/*
 * Checks that all text destined for config.json is valid UTF-8. The image's configuration needs no
 * check, because it was parsed from JSON.
 */
static int check_encoding(const struct config_draft *d, struct sw_error *err)
{
	const Pb__ContainerSpec *c = d->spec;
	const struct rt_config_input *input = d->input;
	sw_autojson json_t *env = build_environment(d);
	int rc = sw_utf8_check_args(c->entrypoint, c->n_entrypoint, "the entrypoint", err)
		?: sw_utf8_check_args(c->command, c->n_command, "the command", err)
		?: sw_utf8_check(c->workdir, "the working directory", err)
		?: sw_utf8_check(c->domainname, "the domain name", err);

	for (size_t i = 0; rc == 0 && i < json_array_size(env); i++)
		rc = sw_utf8_check_variable(json_string_value(json_array_get(env, i)), err);
	for (size_t i = 0; rc == 0 && i < c->n_mounts; i++)
		rc = sw_utf8_check(c->mounts[i]->target, "a mount's target", err);
	for (size_t i = 0; rc == 0 && i < input->n_mounts; i++)
		rc = sw_utf8_check(input->mounts[i].source, "a mount's source", err)
			     ?: sw_utf8_check(input->mounts[i].target, "a mount's target", err);
	for (size_t i = 0; rc == 0 && i < c->n_devices; i++)
		rc = sw_utf8_check(c->devices[i]->source, "a device's source", err)
			     ?: sw_utf8_check(c->devices[i]->target, "a device's target", err);
	for (size_t i = 0; rc == 0 && i < c->n_sysctls; i++)
		rc = sw_utf8_check(c->sysctls[i]->key, "a sysctl's name", err)
			     ?: sw_utf8_check(c->sysctls[i]->value, "a sysctl's value", err);
	return rc;
}

static int check_spec(const struct config_draft *d, struct sw_error *err)
{
	const struct {
		const char *key, *value;
	} modes[] = {{"pid", d->spec->pid_mode},
		     {"ipc", d->spec->ipc_mode},
		     {"userns", d->spec->userns_mode},
		     {"cgroup", d->spec->cgroupns_mode}};

	/* Reject modes of the form "container:ID". */
	for (size_t i = 0; i < SW_COUNT(modes); i++)
		if (strchr(modes[i].value, ':') != NULL)
			return sw_fail(
				err, SW_EUNSUPP,
				"%s mode \"%s\": only \"host\" and \"private\" are supported",
				modes[i].key, modes[i].value);
	for (size_t i = 0; i < d->spec->n_mounts; i++)
		if (d->spec->mounts[i]->target[0] != '/')
			return sw_fail(err, SW_EINVAL, "mount target \"%s\" is not absolute",
				       d->spec->mounts[i]->target);
	return task_check_options(d->input->task, err) ?: check_encoding(d, err);
}

static bool sets_home(const struct config_draft *d)
{
	bool is_set = env_has_entry_with_prefix(d->input->image_config->env, "HOME=");

	for (size_t i = 0; i < d->spec->n_env; i++) {
		const char *rest = sw_skip_prefix(d->spec->env[i], "HOME");

		if (rest != NULL && (*rest == 0 || *rest == '='))
			is_set = *rest == '=';
	}
	return is_set || env_has_entry_with_prefix(d->input->secret_env, "HOME=");
}

static void add_annotations(const struct config_draft *d, json_t *config)
{
	json_t *annotations = json_object();
	struct sw_buf groups = SW_BUF_INIT(ANNOTATION_BYTES_MAX);
	json_t *seccomp = json_object_get(json_object_get(config, "linux"), "seccomp");
	sw_autofree char *bpf_program =
		seccomp != NULL && d->input->seccomp_cache != NULL
			? rt_seccomp_cache_get(d->input->seccomp_cache, seccomp)
			: NULL;

	for (size_t i = 0; i < d->spec->n_annotations; i++)
		json_object_set_new_nocheck(annotations, d->spec->annotations[i]->key,
					    json_string_nocheck(d->spec->annotations[i]->value));
	if (json_object_get(config, "hooks") != NULL)
		json_object_set_new(annotations, "run.oci.hooks.stderr",
				    json_string(d->input->hook_log));
	if (bpf_program != NULL) {
		json_object_set_new(annotations, RT_SECCOMP_BPF_ANNOTATION,
				    json_string_nocheck(bpf_program));
		/*
		 * crun would parse the rules only to ignore them. What is left refuses every call,
		 * so no container runs unconfined if the annotation is overlooked.
		 */
		if (sw_streq(json_string_value(json_object_get(seccomp, "defaultAction")),
			     "SCMP_ACT_ERRNO"))
			json_object_del(seccomp, "syscalls");
	}
	for (size_t i = 0; i < d->spec->n_group_add; i++)
		sw_buf_addf(&groups, "%s%s", i > 0 ? ":" : "", d->spec->group_add[i]);
	if (groups.len > 0)
		json_object_set_new(annotations, RT_GROUP_ADD_ANNOTATION,
				    json_string(sw_buf_str(&groups)));
	if (sets_home(d))
		json_object_set_new(annotations, RT_SETS_HOME_ANNOTATION, json_string("true"));
	if (json_object_size(annotations) > 0)
		json_object_set(config, "annotations", annotations);
	json_decref(annotations);
	sw_buf_fini(&groups);
}

int rt_generate_config_json(const struct rt_config_input *input, char **ret, struct sw_error *err)
{
	struct config_draft d = {
		.input = input, .spec = input->task->container, .mounts = json_array()};
	json_t *caps = NULL, *process = NULL, *linux_config = NULL, *config;
	int rc = check_spec(&d, err);

	if (rc == 0)
		rc = rt_resolve_caps(d.spec->cap_add, d.spec->n_cap_add, d.spec->cap_drop,
				     d.spec->n_cap_drop, d.spec->privileged, input->host_caps,
				     &caps, err);
	if (rc == 0)
		rc = build_process(&d, caps, &process, err);
	if (rc == 0)
		rc = build_linux(&d, caps, &linux_config, err);
	if (rc == 0) {
		build_mounts(&d);
		config = json_pack("{s:s, s:O, s:{s:s, s:b}, s:s, s:O, s:O}", "ociVersion", "1.0.2",
				   "process", process, "root", "path", input->rootfs, "readonly",
				   d.spec->read_only, "hostname", input->hostname, "mounts",
				   d.mounts, "linux", linux_config);
		if (*d.spec->domainname != 0)
			json_object_set_new(config, "domainname", json_string(d.spec->domainname));
		if (sw_streq(d.spec->uts_mode, "host"))
			json_object_del(config, "hostname");
		cdi_apply_edits(config, input->device_edits);
		add_annotations(&d, config);
		*ret = json_dumps(config, JSON_COMPACT);
		json_decref(config);
		if (*ret == NULL)
			rc = sw_fail(err, SW_EINVAL,
				     "the container's spec contains text that is not valid UTF-8");
	}
	json_decref(caps);
	json_decref(process);
	json_decref(linux_config);
	json_decref(d.mounts);
	return rc;
}
