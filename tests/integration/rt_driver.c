/*
 * A minimal stand-in for the agent. runtime.sh uses it to test the container runtime:
 *
 *	rt_driver DIR SHIM RUNTIME load FILE | pull NAME | images
 *	rt_driver DIR SHIM RUNTIME run ID IMAGE MEMORY_BYTES COMMAND…
 *		prints "running", waits, and prints "exit ID CODE [oom] REASON"
 *	rt_driver DIR SHIM RUNTIME wait
 *		adopts existing containers, waits for them to exit, and removes them
 *
 * Further options come from environment variables:
 *
 *	RT_CGROUP	the parent cgroup
 *	RT_MIRROR	a mirror of Docker Hub
 *	RT_USER		the container's user
 *	RT_INIT		if set, the container gets an init process
 *	RT_VOLUME	if set, a volume is mounted at /etc
 *	RT_EXEC*	see exec_in_container
 */
#include "base/mem.h"
#include "base/str.h"
#include "runtime/container/process.h"
#include "runtime/image/archive.h"
#include "runtime/image/pull.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>

enum { STOP_GRACE_MS = 100 };

struct driver {
	uv_loop_t loop;
	struct rt *rt;
	struct img_store *images;
	struct vol_store *volumes;
	int n_containers; /* the event loop stops when this count drops to 0 */
	int exit_status;
};

/* Always returns 1, for use as the exit status. */
static int print_error(const struct sw_error *err)
{
	printf("error: %s\n", err->msg);
	fflush(stdout);
	return 1;
}

static void container_on_removed(struct rt_container *c, const struct sw_error *err, void *ctx)
{
	struct driver *d = ctx;

	if (err != NULL)
		d->exit_status = print_error(err);
	printf("removed %s\n", rt_container_id(c));
	if (--d->n_containers == 0)
		uv_stop(&d->loop);
}

static void container_on_exit(struct rt_container *c, const struct rt_exit *e, void *ctx)
{
	struct driver *d = ctx;
	struct sw_error err;

	printf("exit %s %d %s%s%s\n", rt_container_id(c), e->code, e->oom_killed ? "oom " : "",
	       e->status_lost ? "lost " : "", e->reason);
	fflush(stdout);
	if (rt_remove(c, container_on_removed, d, &err) < 0)
		d->exit_status = print_error(&err);
}

static void exec_on_end(const struct rt_process_result *result, void *ctx)
{
	struct sw_error err;

	printf("exec %d %s %s\n", result->code, result->started ? "started" : "not started",
	       result->reason);
	fflush(stdout);
	(void)!rt_kill(ctx, SIGKILL, &err);
}

/*
 * Types an `exit` command into the terminal, and prints the terminal's output. The exit status is
 * 20 plus the user ID, so that the test can tell which user ran the shell.
 */
static void exec_on_terminal(int fd, void *ctx)
{
	char buf[4096];
	ssize_t n;

	(void)ctx;
	(void)!write(fd, "exit $(($(id -u) + 20))\n", 24);
	while ((n = read(fd, buf, sizeof buf)) > 0)
		(void)!write(1, buf, (size_t)n);
	close(fd);
}

/*
 * Runs the shell script RT_EXEC in the container, and then kills the container.
 *
 *	RT_EXEC_PLAIN	if set, RT_EXEC is a program to run without a shell
 *	RT_EXEC_USER	the user that runs the script
 *	RT_EXEC_TTY	if set, the script gets a terminal
 *	RT_EXEC_STOP	if set, the script is stopped as soon as it prints something
 */
static void exec_in_container(struct rt_container *c)
{
	static const struct rt_process_ops ops = {exec_on_terminal, exec_on_end};
	char *argv[] = {(char *)"sh", (char *)"-c", getenv("RT_EXEC"), NULL};
	char *no_shell_argv[] = {getenv("RT_EXEC"), NULL};
	char *env[] = {(char *)"FROM_EXEC=yes", NULL};
	struct rt_process_spec spec = {.argv = getenv("RT_EXEC_PLAIN") != NULL ? no_shell_argv
									       : argv,
				       .env = env,
				       .user = getenv("RT_EXEC_USER"),
				       .tty = getenv("RT_EXEC_TTY") != NULL,
				       .rows = 33,
				       .columns = 77,
				       .stdin_fd = -1,
				       .stdout_fd = 1,
				       .stderr_fd = 2};
	struct rt_process *p;
	struct sw_error err;
	bool should_stop = getenv("RT_EXEC_STOP") != NULL;
	int output_pipe[2] = {-1, -1};
	char byte;

	if (should_stop && pipe(output_pipe) == 0)
		spec.stdout_fd = output_pipe[1];
	if (rt_process_start(c, &spec, &ops, c, &p, &err) < 0) {
		print_error(&err);
		(void)!rt_kill(c, SIGKILL, &err);
	} else if (should_stop) {
		close(output_pipe[1]);
		(void)!read(output_pipe[0], &byte, 1);
		rt_process_stop(p, STOP_GRACE_MS);
	}
}

static void container_on_started(struct rt_container *c, const struct sw_error *err, void *ctx)
{
	struct driver *d = ctx;
	struct sw_error call_err;

	if (err == NULL) {
		printf("running %s %d\n", rt_container_id(c), (int)rt_container_pid(c));
		fflush(stdout);
		if (getenv("RT_EXEC") != NULL)
			exec_in_container(c);
		return;
	}
	d->exit_status = print_error(err);
	if (rt_remove(c, container_on_removed, d, &call_err) < 0)
		print_error(&call_err);
}

static void container_on_created(struct rt_container *c, const struct sw_error *err, void *ctx)
{
	struct driver *d = ctx;
	struct sw_error call_err;

	if (err != NULL) {
		d->exit_status = print_error(err);
		if (rt_remove(c, container_on_removed, d, &call_err) < 0)
			print_error(&call_err);
		return;
	}
	if (rt_start(c, container_on_started, d, &call_err) < 0)
		d->exit_status = print_error(&call_err);
}

/* `argv` is ID IMAGE MEMORY_BYTES COMMAND… */
static int run_container(struct driver *d, char **argv)
{
	Pb__TaskSpec task = PB__TASK_SPEC__INIT;
	Pb__ContainerSpec container = PB__CONTAINER_SPEC__INIT;
	Pb__Resources limits = PB__RESOURCES__INIT;
	Pb__Mount volume = PB__MOUNT__INIT, *mounts[] = {&volume};
	struct rt_file secret = {
		.path = "/run/secrets/key", .data = "opensesame", .size = 10, .mode = 0400};
	struct rt_spec spec = {.id = argv[0],
			       .image = argv[1],
			       .task = &task,
			       .netns = "none",
			       .hosts = "127.0.0.1 localhost\n",
			       .files = &secret,
			       .n_files = 1};
	struct rt_container *c;
	struct sw_error err;

	task.container = &container;
	task.limits = &limits;
	limits.memory = strtoull(argv[2], NULL, 10);
	limits.pids = 64;
	volume.type = PB__MOUNT_TYPE__MOUNT_VOLUME;
	volume.source = (char *)"vol";
	volume.target = (char *)"/etc";
	container.mounts = mounts;
	container.n_mounts = getenv("RT_VOLUME") != NULL;
	container._init_case = PB__CONTAINER_SPEC___INIT_INIT;
	container.init = getenv("RT_INIT") != NULL;
	container.user = getenv("RT_USER") != NULL ? getenv("RT_USER") : (char *)"";
	container.command = argv + 3;
	while (container.command[container.n_command] != NULL)
		container.n_command++;
	d->n_containers = 1;
	if (rt_create(d->rt, &spec, container_on_created, d, &c, &err) < 0)
		return print_error(&err);
	return 0;
}

static void image_on_pulled(struct img_pull *p, const char *id, const struct sw_error *err,
			    void *ctx)
{
	struct driver *d = ctx;

	(void)p;
	if (err != NULL)
		d->exit_status = print_error(err);
	else
		printf("pulled %s\n", id);
	uv_stop(&d->loop);
}

static int pull_image(struct driver *d, const char *name)
{
	static struct img_registry_host mirror;
	static char *urls[2];
	struct img_puller_options options = {.registries.hosts = &mirror};
	struct img_puller *puller;
	struct sw_error err;

	if (getenv("RT_MIRROR") != NULL) {
		urls[0] = getenv("RT_MIRROR");
		mirror = (struct img_registry_host){.host = "docker.io", .mirrors = urls};
		options.registries.n_hosts = 1;
	}
	puller = img_puller_new(&d->loop, d->images, &options);
	if (img_pull(puller, name, NULL, image_on_pulled, d, &err) < 0)
		return print_error(&err);
	uv_run(&d->loop, UV_RUN_DEFAULT);
	return d->exit_status;
}

static int load_image(struct driver *d, const char *path)
{
	sw_autoclose int fd = open(path, O_RDONLY | O_CLOEXEC);
	struct sw_error err;
	char **ids = NULL;

	if (img_load(d->images, fd, &ids, NULL, &err) < 0)
		return print_error(&err);
	for (char **id = ids; id != NULL && *id != NULL; id++)
		printf("loaded %s\n", *id);
	sw_strv_free(ids);
	return 0;
}

static int list_images(struct driver *d)
{
	struct img_image **images;
	struct sw_error err;
	size_t n;

	if (img_store_list(d->images, &images, &n, &err) < 0)
		return print_error(&err);
	for (size_t i = 0; i < n; i++)
		printf("%s %s\n", images[i]->id,
		       images[i]->names != NULL ? images[i]->names[0] : "-");
	return 0;
}

int main(int argc, char **argv)
{
	static struct driver d;
	struct rt_options options = {
		.ctx = &d, .on_exit = container_on_exit, .cgroup_parent = getenv("RT_CGROUP")};
	struct sw_error err;
	char *dir, *images_dir, *volumes_dir, *run_dir;

	if (argc < 5)
		return 2;
	signal(SIGPIPE, SIG_IGN);
	dir = argv[1];
	images_dir = sw_asprintf("%s/images", dir);
	volumes_dir = sw_asprintf("%s/volumes", dir);
	run_dir = sw_asprintf("%s/run", dir);
	uv_loop_init(&d.loop);
	if (img_store_open(images_dir, &d.images, &err) < 0 ||
	    vol_store_open(volumes_dir, &d.volumes, &err) < 0)
		return print_error(&err);
	if (sw_streq(argv[4], "load"))
		return load_image(&d, argv[5]);
	if (sw_streq(argv[4], "pull"))
		return pull_image(&d, argv[5]);
	if (sw_streq(argv[4], "images"))
		return list_images(&d);
	options.state_dir = dir;
	options.run_dir = run_dir;
	options.shim = argv[2];
	options.runtime = argv[3];
	if (rt_open(&d.loop, &options, d.images, d.volumes, &d.rt, &err) < 0)
		return print_error(&err);
	for (struct rt_container *c = rt_next_container(d.rt, NULL); c != NULL;
	     c = rt_next_container(d.rt, c)) {
		printf("found %s %s\n", rt_container_id(c), rt_state_name(rt_state_of(c)));
		d.n_containers++;
	}
	fflush(stdout);
	if (sw_streq(argv[4], "run") && run_container(&d, argv + 5) != 0)
		return 1;
	uv_run(&d.loop, UV_RUN_DEFAULT);
	return d.exit_status;
}
