// links: container
/* Lists processes from the real /proc. This process stands for a container's main process. */
#include "base/fs.h"
#include "base/mem.h"
#include "base/process.h"
#include "base/str.h"
#include "proto/msg.h"
#include "runtime/container/processes.h"

#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <sys/mount.h>
#include <sys/socket.h>

#include <cmocka.h>

enum { ARGUMENT_BYTES = 100000 };

static pid_t child;
static int child_fd;

/* The child has a very long command line, and lives until its input is closed. */
static int start_child(void **state)
{
	sw_autofree char *argument = sw_alloc(ARGUMENT_BYTES + 1);
	char *argv[] = {(char *)"/bin/sh", (char *)"-c", (char *)"echo; read line", argument, NULL};
	int fds[2];

	(void)state;
	memset(argument, 'x', ARGUMENT_BYTES);
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds), 0);
	assert_int_equal(sw_spawn(argv, (const int[]){fds[1], fds[1], -1}, 3, &child, NULL), 0);
	close(fds[1]);
	child_fd = fds[0];
	return read(child_fd, &(char){0}, 1) == 1 ? 0 : -1; /* waits until the shell is running */
}

static int stop_child(void **state)
{
	(void)state;
	close(child_fd);
	(void)sw_child_wait(child);
	return 0;
}

static const Pb__TaskProcess *find_process(const Pb__TaskUsage *usage, pid_t pid)
{
	for (size_t i = 0; i < usage->n_process_list; i++)
		if (usage->process_list[i]->pid == (uint32_t)pid)
			return usage->process_list[i];
	return NULL;
}

static void a_process_of_the_same_cgroup_is_listed_with_a_truncated_command(void **state)
{
	static const char start[] = "/bin/sh -c echo; read line xxx";
	sw_automsg Pb__TaskUsage *usage = msg_new(&pb__task_usage__descriptor);
	const Pb__TaskProcess *p;

	(void)state;
	rt_list_processes(getpid(), usage);
	if ((p = find_process(usage, child)) == NULL) {
		fail_msg("the child is not listed");
		return;
	}
	assert_int_equal(p->uid, geteuid());
	assert_int_equal(p->parent_pid, getpid());
	assert_in_range(p->command.len, sizeof start, ARGUMENT_BYTES - 1);
	assert_memory_equal(p->command.data, start, strlen(start));
}

static void the_processes_of_other_cgroups_are_omitted(void **state)
{
	sw_autofree char *cgroup_file = sw_asprintf("/proc/%d/cgroup", child);
	sw_automsg Pb__TaskUsage *usage = msg_new(&pb__task_usage__descriptor);

	(void)state;
	if (unshare(CLONE_NEWNS) != 0)
		skip();
	assert_int_equal(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL), 0);
	/* Any other text makes the child appear to be in another cgroup. */
	assert_int_equal(mount("/proc/version", cgroup_file, NULL, MS_BIND, NULL), 0);
	rt_list_processes(getpid(), usage);
	assert_int_equal(umount(cgroup_file), 0);
	assert_non_null(find_process(usage, getpid()));
	assert_null(find_process(usage, child));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_process_of_the_same_cgroup_is_listed_with_a_truncated_command),
		cmocka_unit_test(the_processes_of_other_cgroups_are_omitted),
	};

	return cmocka_run_group_tests(tests, start_child, stop_child);
}
