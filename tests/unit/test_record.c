// links: container
/*
 * Tests how a container's record is saved and loaded. The record holds the settings that the agent
 * needs in order to take over the container after the agent restarts.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/container/container.h"
#include "runtime/container/record.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static char dir[64];

static int setup(void **state)
{
	(void)state;
	snprintf(dir, sizeof dir, "/tmp/test_record.XXXXXX");
	return mkdtemp(dir) != NULL ? 0 : -1;
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	return sw_remove_tree(dir, &err);
}

static void a_record_survives_saving_and_loading(void **state)
{
	static char *labels[] = {(char *)"a=1", (char *)"b=2", NULL};
	Pb__ContainerSpec container = PB__CONTAINER_SPEC__INIT;
	Pb__TaskSpec task = PB__TASK_SPEC__INIT;
	Pb__Mount m = PB__MOUNT__INIT, *mounts[] = {&m};
	const struct rt_spec spec = {.task = &task, .labels = labels};
	struct rt_record saved = {0}, loaded = {0};
	struct sw_error err;

	(void)state;
	task.container = &container;
	container.stop_signal = (char *)"SIGINT";
	container._stop_grace_case = PB__CONTAINER_SPEC___STOP_GRACE_STOP_GRACE_MS;
	container.stop_grace_ms = 90000;
	m.type = PB__MOUNT_TYPE__MOUNT_VOLUME;
	m.source = (char *)"data";
	container.mounts = mounts;
	container.n_mounts = 1;
	assert_int_equal(rt_record_from_spec(&saved, &spec, 1000, 3, &err), 0);
	saved.image_id = sw_strdup("sha256:1");
	saved.health =
		(struct rt_health_config){.argv = sw_strv_add(NULL, "check"), .interval_ms = 7};
	assert_int_equal(rt_record_save(dir, &saved, &err), 0);
	assert_int_equal(rt_record_save_cgroup(dir, "/sys/fs/cgroup/x", &err), 0);
	assert_int_equal(rt_record_load(dir, &loaded, &err), 0);
	assert_int_equal(loaded.grace_ms, 90000);
	assert_int_equal(loaded.stop_signal, SIGINT);
	assert_string_equal(loaded.image_id, "sha256:1");
	assert_int_equal(strlen(saved.boot_id), 36);
	assert_string_equal(loaded.boot_id, saved.boot_id);
	assert_string_equal(loaded.memory_cgroup, "/sys/fs/cgroup/x");
	assert_int_equal(sw_strv_len(loaded.labels), 2);
	assert_string_equal(loaded.labels[1], "b=2");
	assert_string_equal(loaded.volumes[0], "data");
	assert_string_equal(loaded.health.argv[0], "check");
	assert_int_equal(loaded.health.interval_ms, 7);
	rt_record_fini(&saved);
	rt_record_fini(&loaded);
}

static void every_health_check_setting_from_the_image_is_saved(void **state)
{
	const struct img_config image = {.health_test = (char *[]){"CMD-SHELL", "check", NULL},
					 .shell = (char *[]){"bash", "-c", NULL},
					 .health_interval_ms = 1,
					 .health_timeout_ms = 2,
					 .health_start_period_ms = 3,
					 .health_start_interval_ms = 4,
					 .health_retries = 5};
	struct rt_record saved = {.health = rt_health_merge(NULL, &image)}, loaded = {0};
	const struct rt_health_config *h = &loaded.health;

	(void)state;
	assert_int_equal(rt_record_save(dir, &saved, NULL) ?: rt_record_load(dir, &loaded, NULL),
			 0);
	assert_true(sw_strv_len(h->argv) == 3 && sw_streq(h->argv[0], "bash"));
	assert_true(h->interval_ms == 1 && h->timeout_ms == 2 && h->retries == 5);
	assert_true(h->start_period_ms == 3 && h->start_interval_ms == 4);
	rt_record_fini(&saved);
	rt_record_fini(&loaded);
}

static void a_health_check_needs_a_known_type_and_a_command(void **state)
{
	char *no_command[] = {"CMD-SHELL", NULL}, *unknown_type[] = {"OTHER", "check", NULL};
	const struct img_config image = {.health_test = (char *[]){"CMD-SHELL", "check", NULL},
					 .shell = (char *[]){NULL},
					 .health_interval_ms = UINT64_MAX};
	struct rt_health_config health = rt_health_merge(NULL, &image);

	(void)state;
	/* The image's check is valid. Its shell is empty, so the default shell is used. */
	assert_int_equal(sw_strv_len(health.argv), 3);
	assert_string_equal(health.argv[0], "/bin/sh");
	assert_int_equal(health.interval_ms, 365ULL * 24 * 3600 * 1000); /* capped at a year */
	rt_health_config_fini(&health);
	assert_null(rt_health_to_json(&health));
	assert_null(rt_health_merge(NULL, &(struct img_config){.health_test = no_command}).argv);
	assert_null(rt_health_merge(NULL, &(struct img_config){.health_test = unknown_type}).argv);
}

static void bind_mounts_and_anonymous_volumes_are_not_recorded_as_volumes(void **state)
{
	Pb__Mount bind = PB__MOUNT__INIT, anonymous = PB__MOUNT__INIT;
	Pb__ContainerSpec container = PB__CONTAINER_SPEC__INIT;
	const Pb__TaskSpec task = {.container = &container};
	struct rt_record r = {0};

	(void)state;
	bind.type = PB__MOUNT_TYPE__MOUNT_BIND;
	bind.source = "/host";
	bind.propagation = "rshared";
	anonymous.type = PB__MOUNT_TYPE__MOUNT_VOLUME;
	container.mounts = (Pb__Mount *[]){&bind, &anonymous};
	container.n_mounts = 2;
	assert_int_equal(rt_record_from_spec(&r, &(struct rt_spec){.task = &task}, 50, 2, NULL), 0);
	assert_null(r.volumes);
	assert_true(r.has_shared_mounts);
	assert_int_equal(r.log_max_size, 50);
	assert_int_equal(r.log_max_files, 2);
	rt_record_fini(&r);
}

static void write_file(const char *name, const char *text)
{
	sw_autofree char *path = sw_asprintf("%s/%s", dir, name);

	assert_int_equal(sw_write_file_nosync(path, text, strlen(text), 0600, NULL), 0);
}

static void a_record_from_an_earlier_release_is_loaded(void **state)
{
	struct rt_record r = {0};

	(void)state;
	write_file("container.json", "{\"memory_cgroup\": \"/old\", \"labels\": [1, \"a=1\"], "
				     "\"health\": {\"argv\": [1, \"check\"]}}");
	assert_int_equal(rt_record_load(dir, &r, NULL), 0);
	assert_string_equal(r.memory_cgroup, "/old");
	assert_string_equal(r.labels[0], "a=1");
	assert_string_equal(r.health.argv[0], "check");
	rt_record_fini(&r);
}

/* A complete exit file holds three numbers: the exit code, the signal number and the exit time. */
static void an_exit_file_is_trusted_only_if_it_is_complete(void **state)
{
	const struct rt_record r = {.memory_cgroup = dir};
	struct rt_exit nonzero_exit = {0}, oom_exit = {0}, truncated_exit = {0};

	(void)state;
	write_file("exit", "3 0 1234\n");
	write_file("memory.events", "oom 1\n");
	rt_record_read_exit(dir, &r, &nonzero_exit);
	assert_false(nonzero_exit.oom_killed || nonzero_exit.status_lost);
	assert_string_equal(nonzero_exit.reason, "");
	write_file("memory.oom_control", "oom_kill 1\n");
	rt_record_read_exit(dir, &r, &oom_exit);
	assert_true(oom_exit.oom_killed);
	write_file("exit", "0 0");
	rt_record_read_exit(dir, &r, &truncated_exit);
	assert_true(truncated_exit.status_lost);
	assert_int_equal(truncated_exit.code, 137);
}

static void listing_containers_skips_the_dot_entries(void **state)
{
	sw_autostrv char **ids = NULL;

	(void)state;
	write_file("web", "");
	assert_int_equal(rt_record_list(dir, &ids, NULL), 0);
	assert_int_equal(sw_strv_len(ids), 1); /* "web", but not "." or ".." */
	assert_true(rt_record_list("/no/such/directory", &ids, NULL) < 0);
}

static void the_default_grace_period_is_ten_seconds(void **state)
{
	Pb__ContainerSpec container = PB__CONTAINER_SPEC__INIT;
	const Pb__TaskSpec task = {.container = &container};
	struct rt_record r = {0};

	(void)state;
	assert_int_equal(rt_record_from_spec(&r, &(struct rt_spec){.task = &task}, 1, 1, NULL), 0);
	assert_int_equal(r.grace_ms, 10000);
	rt_record_fini(&r);
}

/*
 * JSON can't represent an argument that is not UTF-8. If the record were saved anyway, a restarted
 * agent would silently run the health check without that argument.
 */
static void a_health_check_that_is_not_utf8_is_refused(void **state)
{
	const struct rt_record r = {.health.argv = (char *[]){"check", "\xe9", NULL}};

	(void)state;
	assert_int_equal(rt_record_save(dir, &r, NULL), SW_EINVAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_record_survives_saving_and_loading, setup,
						teardown),
		cmocka_unit_test_setup_teardown(every_health_check_setting_from_the_image_is_saved,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_health_check_needs_a_known_type_and_a_command,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			bind_mounts_and_anonymous_volumes_are_not_recorded_as_volumes, setup,
			teardown),
		cmocka_unit_test_setup_teardown(a_record_from_an_earlier_release_is_loaded, setup,
						teardown),
		cmocka_unit_test_setup_teardown(an_exit_file_is_trusted_only_if_it_is_complete,
						setup, teardown),
		cmocka_unit_test_setup_teardown(listing_containers_skips_the_dot_entries, setup,
						teardown),
		cmocka_unit_test_setup_teardown(the_default_grace_period_is_ten_seconds, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_health_check_that_is_not_utf8_is_refused, setup,
						teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
