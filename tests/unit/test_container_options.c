// links: container
// with: lib/msg_text.c
/* Tests seccomp profiles, and the limits that the agent writes. Plain files stand in for cgroups. */
#include "proto/container/seccomp_profile.h"
#include "proto/grant.h"
#include "proto/msg.h"
#include "runtime/container/limits.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/json_file_fixture.h"

static const char all_limits[] =
	"memory: 100 memory_swap: 150 block_io { weight: 1000 device_weights { path: disk value: "
	"10 } read_bps { path: disk value: 1 } "
	"write_bps { path: disk value: 2 } read_iops { path: disk value: 3 } write_iops { path: "
	"disk value: 4 } }";

/* `expected` is the error, or else the warnings. */
static void write_limits(const char *text, bool is_v2, int code, const char *expected)
{
	sw_automsg Pb__Resources *limits = msg_text_read(&pb__resources__descriptor, text);
	sw_auto(sw_buf) struct sw_buf warnings = SW_BUF_INIT(1000);
	struct sw_error err;

	assert_int_equal(
		rt_limits_write(limits, &(struct rt_cgroups){is_v2, ".", "."}, &warnings, &err),
		code);
	assert_string_equal(code != 0 ? err.msg : sw_buf_str(&warnings), expected);
}

static void each_cgroup_version_gets_its_own_files(void **state)
{
	static const char *const files[][2] = {
		{"memory.memsw.limit_in_bytes", "150\n"},
		{"blkio.bfq.weight", "1000\n"},
		{"blkio.weight_device", "240:9 10\n"},
		{"blkio.throttle.read_bps_device", "240:9 1\n"},
		{"blkio.throttle.write_bps_device", "240:9 2\n"},
		{"blkio.throttle.read_iops_device", "240:9 3\n"},
		{"blkio.throttle.write_iops_device", "240:9 4\n"},
		{"memory.swap.max", "50\n"},
		{"io.weight", "10000\n240:9 1\n"},
		{"io.max", "240:9 rbps=1\n240:9 wbps=2\n240:9 riops=3\n240:9 wiops=4\n"},
	};

	(void)state;
	if (mknod("disk", S_IFBLK, makedev(240, 9)) != 0)
		skip();
	write_limits(all_limits, true, SW_EUNSUPP,
		     "blkio_config: this node can't limit the rate of disk (is it a whole disk?)");
	for (size_t i = 0; i < SW_COUNT(files); i++)
		put_file(files[i][0], "");
	write_limits(all_limits, false, 0, "");
	write_limits(all_limits, true, 0, "");
	for (size_t i = 0; i < SW_COUNT(files); i++) {
		sw_autofree char *text = NULL;

		assert_int_equal(sw_read_file(files[i][0], 1000, &text, NULL, NULL), 0);
		assert_string_equal(text, files[i][1]);
	}
}

static void what_a_node_lacks_is_reported(void **state)
{
	struct sw_error err;

	(void)state;
	write_limits("memory: 1 memory_swap: 2 block_io { weight: 10 }", true, 0,
		     "memswap_limit: this node's kernel can't limit swap; blkio_config: this "
		     "node's I/O scheduler has no weights");
	write_limits("block_io { read_bps { path: x value: 1 } }", true, SW_ENOTFOUND,
		     "blkio_config: this node has no block device x");
	write_limits("block_io { read_bps { path: x value: 1 } best_effort: true }", true, 0,
		     "blkio_config: this node has no block device x");
	put_file("online", "0-2,4\n");
	assert_int_equal(rt_limits_check_cpuset("1,4", "online", &err), 0);
	assert_int_equal(rt_limits_check_cpuset("2-4", "online", &err), SW_EPRECOND);
	assert_string_equal(err.msg, "cpuset is 2-4, but this node has only the CPUs 0-2,4");
}

#define LOG "'action': 'SCMP_ACT_LOG'"

static void a_profile_is_fitted_to_the_host_and_the_container(void **state)
{
	sw_autojson json_t *caps = parse_json("['CAP_A']");
	sw_autofree char *text = double_quoted(
		"{'defaultAction': 'SCMP_ACT_ERRNO', 'defaultErrnoRet': 38, 'archMap': ["
		"{'architecture': 'SCMP_ARCH_X86_64', 'subArchitectures': null},"
		"{'architecture': 'SCMP_ARCH_AARCH64', 'subArchitectures': ['SCMP_ARCH_ARM']}],"
		"'syscalls': [{'name': 'a', " LOG ", 'args': [{'op': 'SCMP_CMP_EQ'}]},"
		"{'names': ['b'], " LOG ", 'includes': {'caps': ['CAP_A'], 'minKernel': '6.9'}},"
		"{'name': 'c', " LOG ", 'includes': {'caps': ['CAP_A', 'CAP_B']}},"
		"{'name': 'd', " LOG ", 'excludes': {'caps': ['CAP_A', 'CAP_B']}},"
		"{'name': 'e', " LOG ", 'includes': {'minKernel': '6.11'}},"
		"{'name': 'f', " LOG ", 'includes': {'arches': ['amd64']}},"
		"{'name': 'g', " LOG
		", 'includes': {'arches': ['arm', 'arm64']}, 'excludes': {}}]}");
	sw_autojson json_t *oci = seccomp_profile_to_oci(
		text, &(struct seccomp_target){"aarch64", "6.10.1-2", caps}, NULL);

	(void)state;
	expect_json(oci, "{'defaultAction': 'SCMP_ACT_ERRNO', 'defaultErrnoRet': 38,"
			 "'architectures': ['SCMP_ARCH_AARCH64', 'SCMP_ARCH_ARM'], 'syscalls': ["
			 "{'names': ['a'], " LOG
			 ", 'args': [{'op': 'SCMP_CMP_EQ', 'index': 0, 'value': 0}]},"
			 "{'names': ['b'], " LOG "}, {'names': ['g'], " LOG "}]}");
}

static void bad_profiles_are_refused(void **state)
{
	static const char *const cases[][2] = {
		{"[]", "expected an object"},
		{"{}", "defaultAction: a value is required"},
		{"{'defaultAction': 'SCMP_ACT_NOTIFY'}", "not supported"},
		{"{'defaultAction': 'SCMP_ACT_LOG', 'syscall': []}",
		 "\"syscall\" is not supported"},
		{"{'defaultAction': 'SCMP_ACT_LOG', 'syscalls': [{'names': [1]}]}",
		 "names: expected text"},
	};
	sw_autofree char *huge =
		sw_asprintf("{\"defaultAction\": \"SCMP_ACT_LOG\", \"comment\": \"%*s\"}",
			    SECCOMP_PROFILE_MAX_BYTES, "");
	struct sw_error err;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_autofree char *text = double_quoted(cases[i][0]);

		assert_int_equal(seccomp_profile_check(text, NULL, &err), SW_EINVAL);
		assert_non_null(strstr(err.msg, cases[i][1]));
	}
	assert_int_equal(seccomp_profile_check(huge, NULL, &err), SW_EINVAL);
	assert_string_equal(err.msg, "the seccomp profile is larger than 64 KiB");
}

static void profiles_and_device_rules_need_grants(void **state)
{
	sw_automsg Pb__ContainerSpec *c = msg_text_read(
		&pb__container_spec__descriptor, "seccomp_profile: x device_cgroup_rules: x");
	char *const grants[] = {"devices=/dev/*", "unconfined", "devices"};

	(void)state;
	assert_string_equal(find_ungranted_privilege(c, grants, 1), "unconfined");
	assert_string_equal(find_ungranted_privilege(c, grants, 2), "devices");
	assert_null(find_ungranted_privilege(c, grants, 3));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST_IN_DIRECTORY(each_cgroup_version_gets_its_own_files),
		TEST_IN_DIRECTORY(what_a_node_lacks_is_reported),
		cmocka_unit_test(a_profile_is_fitted_to_the_host_and_the_container),
		cmocka_unit_test(bad_profiles_are_refused),
		cmocka_unit_test(profiles_and_device_rules_need_grants),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
