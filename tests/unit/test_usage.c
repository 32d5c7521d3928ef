// links: container
/* Tests how CPU, memory and network usage are read from the kernel's statistics files. */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/container/container_internal.h"
#include "runtime/container/driver.h"
#include "runtime/container/usage.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

static void traffic_is_summed_over_all_interfaces_except_loopback(void **state)
{
	static const char text[] =
		"Inter-|   Receive                                                |  Transmit\n"
		" face |bytes    packets errs drop fifo frame compressed multicast|bytes    "
		"packets "
		"errs drop fifo colls carrier compressed\n"
		"    lo:    1000      10    0    0    0     0          0         0     1000      "
		"10 "
		"   0    0    0     0       0          0\n"
		"  eth0:    2000      20    0    0    0     0          0         0       30       "
		"3 "
		"   0    0    0     0       0          0\n"
		"  lo1:5 1 0 0 0 0 0 0 7 1 0 0 0 0 0 0\n"
		"  wg:100 1 0 0 0 0 0 0 200 1 0 0 0 0 0 0\n"
		"no name\n"
		"1 1 0 0 0 0 0 0 1\n"
		"broken: 12 13\n";
	uint64_t received_bytes, sent_bytes;

	(void)state;
	rt_usage_parse_net_dev(text, NULL, &received_bytes, &sent_bytes);
	assert_int_equal(received_bytes, 2105);
	assert_int_equal(sent_bytes, 237);
	rt_usage_parse_net_dev(text, (const char *const[]){"lo1", "w", NULL}, &received_bytes,
			       &sent_bytes);
	assert_int_equal(received_bytes, 2000);
	assert_int_equal(sent_bytes, 30);
	rt_usage_parse_net_dev("", NULL, &received_bytes, &sent_bytes);
	assert_int_equal(received_bytes + sent_bytes, 0);
}

static void block_io_is_summed_over_all_devices(void **state)
{
	static const char *const texts[] = {
		"8:0 rbytes=1 wbytes=20 rios=5 wios=5 dbytes=7\n8:16 rbytes=2 wbytes=30\n",
		"8:0 Read 1\n8:0 Write 20\n8:0 Total 21\n8:16 Read 2\n8:16 Write 30\nTotal 53\n"};
	uint64_t read_bytes, written_bytes;

	(void)state;
	for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
		rt_usage_parse_io(texts[i], &read_bytes, &written_bytes);
		assert_int_equal(read_bytes, 3);
		assert_int_equal(written_bytes, 50);
	}
}

static void a_field_name_must_be_a_whole_word_at_the_start_of_a_line(void **state)
{
	static const char text[] = "cache 1\ntotal_inactive_file 22\ninactive_file 3\nusage_usec 4";

	(void)state;
	assert_int_equal(rt_usage_parse_field(text, "inactive_file"), 3);
	assert_int_equal(rt_usage_parse_field(text, "total_inactive_file"), 22);
	assert_int_equal(rt_usage_parse_field(text, "usage_usec"), 4);
	assert_int_equal(rt_usage_parse_field(text, "usage"), 0);
	assert_int_equal(rt_usage_parse_field("file_dirty 1\nfile 2", "file"), 2);
	assert_int_equal(rt_usage_parse_field("", "cache"), 0);
}

static void only_a_process_with_its_own_namespace_has_network_counters(void **state)
{
	struct rt_usage u;
	int ready_pipe[2];
	char byte;
	pid_t pid;

	(void)state;
	if (geteuid() != 0)
		skip();
	rt_read_usage("c", getpid(), &u);
	assert_false(u.has_own_netns);
	assert_int_equal(u.received_bytes + u.sent_bytes, 0);
	assert_int_equal(pipe(ready_pipe), 0);
	pid = fork();
	if (pid == 0) {
		if (unshare(CLONE_NEWNET) == 0)
			(void)!write(ready_pipe[1], "x", 1);
		pause();
	}
	assert_int_equal(read(ready_pipe[0], &byte, 1), 1);
	rt_read_usage("c", pid, &u);
	kill(pid, SIGKILL);
	waitpid(pid, NULL, 0);
	assert_true(u.has_own_netns);
	assert_int_equal(u.received_bytes + u.sent_bytes, 0);
}

/* ---- cgroups, simulated by one directory for each controller ---- */

enum { EXITED_PID = INT32_MAX };

static bool uses_cgroup_v2;

bool rt_has_cgroup_v2(void)
{
	return uses_cgroup_v2;
}

char *rt_own_cgroup(const char *id, pid_t pid, const char *controller)
{
	assert_string_equal(id, "c");
	return pid != EXITED_PID ? sw_strdup(controller) : NULL;
}

static void an_exited_process_has_zero_usage(void **state)
{
	struct rt_usage u;

	(void)state;
	memset(&u, 1, sizeof u);
	rt_read_usage("c", EXITED_PID, &u);
	assert_false(u.has_own_netns);
	assert_int_equal(u.memory_bytes | u.memory_limit_bytes | u.cpu_ns | u.n_processes |
				 u.received_bytes | u.sent_bytes,
			 0);
}

static void both_cgroup_versions_are_read(void **state)
{
	static const struct {
		bool is_v2;
		const char *script; /* creates the files, or edits those left by the previous row */
		uint64_t memory_bytes, memory_limit_bytes, cpu_ns;
	} rows[] = {
		{false,
		 "mkdir memory cpuacct pids; echo 4 >pids/pids.current; "
		 "echo 5 >cpuacct/cpuacct.usage; echo usage_usec 6 >cpuacct/cpu.stat; "
		 "cd memory; printf 'inactive_file 1\ntotal_inactive_file 2' >memory.stat; "
		 "echo 100 >memory.usage_in_bytes; echo 200 >memory.current; "
		 "echo 300 >memory.limit_in_bytes; echo 400 >memory.max",
		 98, 300, 5},
		{true, "", 199, 400, 6000},
		{false, "echo 9223372036854771712 >memory/memory.limit_in_bytes", 98, 0, 5},
		{true, "echo max >memory/memory.max; echo 0 >memory/memory.current", 0, 0, 6000},
	};
	char dir[] = "/tmp/test_usage.XXXXXX";
	struct rt_usage u;

	(void)state;
	assert_int_equal(chdir(mkdtemp(dir)), 0);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		uses_cgroup_v2 = rows[i].is_v2;
		assert_int_equal(system(rows[i].script), 0);
		rt_read_usage("c", getpid(), &u);
		assert_int_equal(u.memory_bytes, rows[i].memory_bytes);
		assert_int_equal(u.memory_limit_bytes, rows[i].memory_limit_bytes);
		assert_int_equal(u.cpu_ns, rows[i].cpu_ns);
		assert_int_equal(u.n_processes, 4);
	}
	assert_int_equal(
		system("cd memory; echo slab_reclaimable 7 >memory.stat; "
		       "echo 8 >memory.kmem.usage_in_bytes; cd ..; mkdir cpu; "
		       "echo user_usec 20000 >cpu/cpu.stat; echo user 3 >cpuacct/cpuacct.stat"),
		0);
	for (int version = 1; version <= 2; version++) {
		struct rt_usage_details details;

		uses_cgroup_v2 = version == 2;
		rt_read_usage_details("c", getpid(), &details);
		assert_int_equal(details.kernel_cache_bytes, uses_cgroup_v2 ? 7 : 8);
		assert_int_equal(details.cpu_user_ns, uses_cgroup_v2 ? 20000000 : 30000000);
		free(details.memory_stat);
	}
	assert_int_equal(chdir("/") ?: sw_remove_tree(dir, NULL), 0);
}

static void the_peak_counts_only_after_running_out_of_memory(void **state)
{
	char dir[] = "/tmp/test_usage.XXXXXX";
	const struct rt_container c = {.record.memory_cgroup = dir};
	struct rt_usage u;

	(void)state;
	uses_cgroup_v2 = true;
	assert_int_equal(chdir(mkdtemp(dir)), 0);
	assert_int_equal(system("echo usage_usec 6 >cpu.stat; echo 400 >memory.max"), 0);
	rt_read_final_usage(&c, &(struct rt_exit){.oom_killed = true}, &u);
	assert_int_equal(u.memory_bytes, 400);
	assert_int_equal(system("echo 390 >memory.peak"), 0);
	rt_read_final_usage(&c, &(struct rt_exit){.oom_killed = true}, &u);
	assert_int_equal(u.memory_bytes, 390);
	rt_read_final_usage(&c, &(struct rt_exit){.code = 1}, &u);
	assert_int_equal(u.memory_bytes, 0);
	assert_int_equal(u.cpu_ns, 6000);
	assert_int_equal(chdir("/") ?: sw_remove_tree(dir, NULL), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(traffic_is_summed_over_all_interfaces_except_loopback),
		cmocka_unit_test(only_a_process_with_its_own_namespace_has_network_counters),
		cmocka_unit_test(a_field_name_must_be_a_whole_word_at_the_start_of_a_line),
		cmocka_unit_test(block_io_is_summed_over_all_devices),
		cmocka_unit_test(an_exited_process_has_zero_usage),
		cmocka_unit_test(both_cgroup_versions_are_read),
		cmocka_unit_test(the_peak_counts_only_after_running_out_of_memory),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
