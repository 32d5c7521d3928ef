// links: proto
// seeds: samples seccomp
// seeds: strings tests/unit/test_container_options.c
// mutations: 8000
/* Fuzzes seccomp profiles, tmpfs options, device rules, device names and lists of CPUs. */
#include "base/mem.h"
#include "proto/container/container_options.h"
#include "proto/container/device_request.h"
#include "proto/container/seccomp_profile.h"
#include "proto/msg.h"

#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
	sw_autofree char *text = sw_strndup((const char *)data, n);
	sw_automsg Pb__Mount *mount = msg_new(&pb__mount__descriptor);
	sw_automsg Pb__TaskSpec *task = msg_new(&pb__task_spec__descriptor);
	sw_autojson json_t *oci =
		seccomp_profile_to_oci(text, &(struct seccomp_target){"x86_64", "6.1"}, NULL);
	struct device_rule rule;
	struct cpuset cpus;

	if (oci == NULL && seccomp_profile_check(text, NULL, NULL) == 0)
		__builtin_trap();
	if (cpuset_parse(text, &cpus, NULL) == 0 && memchr(cpus.has, true, sizeof cpus.has) == NULL)
		__builtin_trap();
	(void)!tmpfs_parse_options(mount, text, NULL);
	(void)!device_rule_parse(text, &rule, NULL);
	device_reserve_for_nvidia_runtime(text, task);
	return 0;
}
