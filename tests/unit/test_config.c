// links: container
/*
 * Tests a container's OCI config.json: AppArmor, seccomp and path masking are on by default, and
 * security_opt can disable AppArmor and seccomp independently.
 */
#include "base/mem.h"
#include "base/str.h"
#include "runtime/container/spec.h"

#include <jansson.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static json_t *generate_config(Pb__ContainerSpec *container)
{
	char *cmd[] = {(char *)"sh", NULL};
	Pb__TaskSpec task = PB__TASK_SPEC__INIT;
	const struct img_config image = {.cmd = cmd};
	struct rt_user user = {.home = (char *)"/"};
	const struct rt_config_input input = {.id = "id",
					      .hostname = "host",
					      .task = &task,
					      .image_config = &image,
					      .user = &user,
					      .rootfs = "/merged",
					      .netns = "none",
					      .cgroup = "/swarm/id",
					      .etc_dir = "/etc",
					      .shim_path = "/bin/shim",
					      .apparmor_profile = "docker-default"};
	sw_autofree char *text = NULL;
	struct sw_error err;
	json_t *config;

	task.container = container;
	assert_int_equal(rt_generate_config_json(&input, &text, &err), 0);
	config = json_loads(text, 0, NULL);
	assert_non_null(config);
	return config;
}

static const char *apparmor_profile(const json_t *config)
{
	return json_string_value(
		json_object_get(json_object_get(config, "process"), "apparmorProfile"));
}

static void a_container_is_confined_by_default(void **state)
{
	Pb__ContainerSpec container = PB__CONTAINER_SPEC__INIT;
	json_t *config = generate_config(&container),
	       *linux_section = json_object_get(config, "linux");

	(void)state;
	assert_string_equal(apparmor_profile(config), "docker-default");
	assert_non_null(json_object_get(linux_section, "seccomp"));
	assert_true(json_array_size(json_object_get(linux_section, "maskedPaths")) > 0);
	assert_true(json_array_size(json_object_get(linux_section, "readonlyPaths")) > 0);
	json_decref(config);
}

static void apparmor_and_seccomp_can_be_disabled_separately(void **state)
{
	char *security_options[] = {(char *)"apparmor=unconfined"};
	Pb__ContainerSpec container = PB__CONTAINER_SPEC__INIT;
	json_t *config;

	(void)state;
	container.security_opt = security_options;
	container.n_security_opt = 1;
	config = generate_config(&container);
	assert_null(apparmor_profile(config));
	assert_non_null(json_object_get(json_object_get(config, "linux"), "seccomp"));
	json_decref(config);
	security_options[0] = (char *)"seccomp:unconfined";
	config = generate_config(&container);
	assert_non_null(apparmor_profile(config));
	assert_null(json_object_get(json_object_get(config, "linux"), "seccomp"));
	json_decref(config);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_container_is_confined_by_default),
		cmocka_unit_test(apparmor_and_seccomp_can_be_disabled_separately),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
