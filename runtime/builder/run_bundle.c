/*
 * Writes the OCI bundle for a Dockerfile's RUN instruction: its config.json, and the files that are
 * mounted in /etc (hostname, hosts and resolv.conf). The container's hostname is "buildkitsandbox",
 * as in Docker's BuildKit.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/builder/build.h"
#include "runtime/builder/priority.h"
#include "runtime/builder/run.h"
#include "runtime/container/apparmor.h"
#include "runtime/container/driver.h"
#include "runtime/container/profile.h"
#include "runtime/container/spec.h"
#include "runtime/image/manifest.h"

enum { PIDS_MAX = 16384, RESOLV_CONF_MAX_BYTES = 64 << 10 };

/* Compiling the system call filter takes longer than a short step, so all steps share the result. */
static struct rt_seccomp_cache *seccomp_cache;

static void create_seccomp_cache(void)
{
	seccomp_cache = rt_seccomp_cache_new();
}

static struct rt_seccomp_cache *get_seccomp_cache(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, create_seccomp_cache);
	return seccomp_cache;
}

const char *run_hostname(const struct run *r)
{
	const char *name =
		bld_env_get(r->step->build->options->build_args, "BUILDKIT_SANDBOX_HOSTNAME");

	return sw_is_empty(name) ? "buildkitsandbox" : name;
}

static int write_bundle_file(const struct run *r, const char *name, const char *text, mode_t mode)
{
	sw_autofree char *path = sw_asprintf("%s/%s", r->bundle_dir, name);

	return sw_write_file_nosync(path, text, strlen(text), mode, r->step->err);
}

/*
 * If the command is a heredoc with a #! line, writes the heredoc to a file and mounts that file at
 * the path that BuildKit uses.
 */
static int write_script(struct run *r, const struct bld_root *root)
{
	sw_autofree char *path = sw_asprintf("%s/script", r->bundle_dir);
	int rc;

	if (r->script == NULL)
		return 0;
	rc = write_bundle_file(r, "script", r->script, 0755);
	if (rc == 0)
		run_mounts_add_bind(r, root, take_ptr(&path), r->argv[0],
				    /* read_only */ true);
	return rc;
}

/*
 * Fills in *task, the spec of the container that runs the command. The arguments after `task`
 * provide storage for the parts of the spec.
 */
static void fill_task_spec(struct run *r, Pb__TaskSpec *task, Pb__ContainerSpec *container,
			   Pb__Resources *limits, Pb__Mount *mounts, Pb__Mount **mount_ptrs)
{
	static char *unset_variables[] = {"HOSTNAME"}, *tmpfs_options[] = {"exec"};
	static char *all_capabilities[] = {"ALL"}, *no_new_privileges[] = {"no-new-privileges"};

	pb__task_spec__init(task);
	pb__container_spec__init(container);
	pb__resources__init(limits);
	task->container = container;
	task->limits = limits;
	limits->memory = r->step->build->options->memory;
	limits->nano_cpus = r->step->build->options->nano_cpus;
	limits->pids = PIDS_MAX;
	priority_lower_in_spec(task);
	container->env = unset_variables;
	container->n_env = SW_COUNT(unset_variables);
	if (r->is_unprivileged) {
		container->cap_drop = all_capabilities;
		container->n_cap_drop = SW_COUNT(all_capabilities);
		container->security_opt = no_new_privileges;
		container->n_security_opt = SW_COUNT(no_new_privileges);
	}
	container->entrypoint_set = true;
	container->command_set = true;
	container->entrypoint = r->argv;
	container->n_entrypoint = sw_strv_len(r->argv);
	container->workdir = (char *)bld_image_workdir(r->step->image);
	for (size_t k = 0; k < r->n_mounts; k++) {
		const struct run_mount *m = &r->mounts[k];

		if (m->type != MOUNT_TMPFS)
			continue;
		pb__mount__init(&mounts[k]);
		mounts[k].type = PB__MOUNT_TYPE__MOUNT_TMPFS;
		mounts[k].target = m->target;
		mounts[k].tmpfs_size = m->size;
		mounts[k].read_only = m->read_only;
		mounts[k].tmpfs_options = tmpfs_options;
		mounts[k].n_tmpfs_options = SW_COUNT(tmpfs_options);
		mount_ptrs[container->n_mounts++] = &mounts[k];
	}
	container->mounts = mount_ptrs;
}

static int write_config(struct run *r, const struct bld_root *root, const char *netns,
			bool has_resolv_conf)
{
	struct step *s = r->step;
	sw_autofree char *passwd = bld_root_read_text(root, "/etc/passwd");
	sw_autofree char *group = bld_root_read_text(root, "/etc/group");
	sw_autofree char *json = NULL;
	sw_autofree Pb__Mount *mounts = sw_new_n(Pb__Mount, r->n_mounts + 1);
	sw_autofree Pb__Mount **mount_ptrs = sw_new_n(Pb__Mount *, r->n_mounts + 1);
	struct img_config empty_config = {0};
	struct rt_user user = {0};
	Pb__TaskSpec task;
	Pb__ContainerSpec container;
	Pb__Resources limits;
	struct rt_config_input input = {.id = r->id,
					.hostname = run_hostname(r),
					.task = &task,
					.image_config = &empty_config,
					.user = &user,
					.rootfs = root->path,
					.netns = netns,
					.cgroup = r->cgroup,
					.etc_dir = r->bundle_dir,
					.has_hosts = true,
					.has_resolv_conf = has_resolv_conf,
					.shim_path = s->build->host->shim,
					.env = r->env,
					.mounts = r->binds,
					.n_mounts = r->n_binds,
					.has_cgroup_v2 = rt_has_cgroup_v2(),
					.host_caps = rt_host_caps(),
					.host_open_files_limit = rt_host_open_files_limit(),
					.apparmor_profile = rt_apparmor_profile(),
					.seccomp_cache = get_seccomp_cache()};
	int rc = rt_user_resolve(bld_image_get_run_config_string(s->image, "User"), NULL, passwd,
				 group, &user, s->err);

	fill_task_spec(r, &task, &container, &limits, mounts, mount_ptrs);
	if (rc == 0)
		rc = rt_generate_config_json(&input, &json, s->err);
	if (rc == 0)
		rc = write_bundle_file(r, "config.json", json, 0600);
	rt_user_fini(&user);
	return rc;
}

static int write_hosts(const struct run *r)
{
	sw_autofree char *text =
		sw_asprintf("127.0.0.1\tlocalhost %s\n::1\tlocalhost\n", run_hostname(r));

	for (char *const *host = r->step->build->options->extra_hosts;
	     host != NULL && *host != NULL; host++) {
		sw_autofree char *earlier = text;
		int name_len = (int)strcspn(*host, ":");

		text = sw_asprintf("%s%s\t%.*s\n", earlier,
				   *host + name_len + ((*host)[name_len] != 0), name_len, *host);
	}
	return write_bundle_file(r, "hosts", text, 0644);
}

int run_bundle_write(struct run *r, const struct bld_root *root)
{
	/* `netns` is a namespace's path, "none" for a new namespace, or "" for the host's. */
	const char *netns = "none", *resolv_conf = "";
	sw_autofree char *host_resolv_conf = NULL, *hostname = sw_asprintf("%s\n", run_hostname(r));
	int rc = 0;

	if (sw_streq(r->network, "host"))
		netns = "";
	else if (sw_streq(r->network, "default"))
		rc = r->step->build->host->get_network(r->step->build->host->ctx, &netns,
						       &resolv_conf, r->step->err);
	if (rc < 0)
		return rc;
	if (sw_streq(r->network, "host") && sw_read_file("/etc/resolv.conf", RESOLV_CONF_MAX_BYTES,
							 &host_resolv_conf, NULL, NULL) == 0)
		resolv_conf = host_resolv_conf;
	rc = run_mounts_prepare(r, root, *resolv_conf != 0);
	if (rc == 0)
		rc = write_script(r, root);
	if (rc == 0)
		rc = write_bundle_file(r, "hostname", hostname, 0644);
	if (rc == 0)
		rc = write_hosts(r);
	if (rc == 0 && *resolv_conf != 0)
		rc = write_bundle_file(r, "resolv.conf", resolv_conf, 0644);
	return rc == 0 ? write_config(r, root, netns, *resolv_conf != 0) : rc;
}
