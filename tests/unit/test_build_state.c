// links: build
/* Tests the image configuration that the builder maintains during a build. */
#include "base/mem.h"
#include "base/str.h"
#include "runtime/builder/image.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

/*
 * Tools that show an image's history pair each step with the next layer. A step that adds no layer
 * must be marked "empty_layer", so that they skip it.
 */
static void the_history_marks_steps_without_a_layer(void **state)
{
	struct bld_image image;
	struct sw_error err;
	size_t n_layers = 0, i;
	json_t *step;

	(void)state;
	assert_int_equal(bld_image_init(&image, NULL, 0, "amd64", &err), 0);
	bld_image_record_step(&image, "COPY a /", "2026-01-02T00:00:00Z", "sha256:1");
	bld_image_record_step(&image, "ENV A=1", "2026-01-02T00:00:00Z", NULL);
	bld_image_record_step(&image, "COPY b /", "2026-01-02T00:00:00Z", "sha256:2");
	json_array_foreach (json_object_get(image.oci_config, "history"), i, step)
		n_layers += !json_is_true(json_object_get(step, "empty_layer"));
	assert_int_equal(i, 3);
	assert_int_equal(n_layers, 2);
	assert_int_equal(sw_strv_len(image.layers), 2);
	bld_image_fini(&image);
}

static void a_later_build_argument_overrides_the_environment(void **state)
{
	static const char config[] = "{\"config\":{\"Env\":[\"A=image\"]}}";
	struct bld_image image;
	struct sw_error err;
	char **env;

	(void)state;
	assert_int_equal(bld_image_init(&image, config, sizeof config - 1, "amd64", &err), 0);
	bld_env_set(&image.arg_vars, "A", "argument");
	bld_env_set(&image.arg_vars, "B", "argument");
	assert_string_equal(bld_image_get_var(&image, "A"), "argument");
	assert_string_equal(bld_image_get_var(&image, "B"), "argument");
	assert_null(bld_image_get_var(&image, "C"));
	env = bld_image_env(&image);
	assert_string_equal(bld_env_get(env, "A"), "argument");
	assert_string_equal(bld_env_get(env, "B"), "argument");
	assert_non_null(bld_env_get(env, "PATH"));
	sw_strv_free(env);
	bld_image_fini(&image);
}

static void a_configuration_must_be_a_json_object(void **state)
{
	struct bld_image image;

	(void)state;
	assert_int_equal(bld_image_init(&image, "[]", 2, NULL, NULL), SW_ECORRUPT);
	assert_int_equal(bld_image_init(&image, "{", 1, NULL, NULL), SW_ECORRUPT);
}

static void entries_that_are_not_strings_are_skipped(void **state)
{
	static const char config[] =
		"{\"config\":{\"Env\":[1,\"PATH=/bin\"],\"Shell\":[1,\"bash\"],"
		"\"OnBuild\":[1,\"USER u\"]}}";
	sw_autostrv char **env = NULL, **shell = NULL, **triggers = NULL;
	struct bld_image image;

	(void)state;
	assert_int_equal(bld_image_init(&image, config, sizeof config - 1, NULL, NULL), 0);
	assert_string_equal(bld_image_get_var(&image, "PATH"), "/bin");
	assert_string_equal(bld_image_workdir(&image), "/");
	bld_env_set(&image.arg_vars, "PATH", "/argument");
	env = bld_image_env(&image);
	assert_int_equal(sw_strv_len(env), 1);
	assert_string_equal(env[0], "PATH=/argument");
	shell = bld_image_shell(&image);
	assert_string_equal(shell[0], "bash");
	triggers = bld_image_take_onbuild_triggers(&image);
	assert_string_equal(triggers[0], "USER u");
	assert_null(bld_image_take_onbuild_triggers(&image));
	bld_image_fini(&image);
}

/* The builder records the variables that are used but not set, so that it can warn about them. */
static void at_most_100_unset_variables_are_remembered(void **state)
{
	struct bld_image image;

	(void)state;
	assert_int_equal(bld_image_init(&image, NULL, 0, "amd64", NULL), 0);
	for (int i = 0; i < 101; i++)
		assert_null(bld_image_get_var(&image, "UNSET"));
	assert_int_equal(sw_strv_len(image.unset_vars), 100);
	bld_image_fini(&image);
}

static void a_step_with_invalid_utf8_is_still_added_to_the_history(void **state)
{
	struct bld_image image;
	json_t *step;

	(void)state;
	assert_int_equal(bld_image_init(&image, NULL, 0, "amd64", NULL), 0);
	bld_image_record_step(&image, "COPY caf\xe9 /", "2026-01-02T00:00:00Z", "sha256:1");
	step = json_array_get(json_object_get(image.oci_config, "history"), 0);
	assert_non_null(step);
	assert_string_equal(json_string_value(json_object_get(step, "created_by")), "COPY caf? /");
	bld_image_fini(&image);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_history_marks_steps_without_a_layer),
		cmocka_unit_test(a_later_build_argument_overrides_the_environment),
		cmocka_unit_test(a_configuration_must_be_a_json_object),
		cmocka_unit_test(entries_that_are_not_strings_are_skipped),
		cmocka_unit_test(at_most_100_unset_variables_are_remembered),
		cmocka_unit_test(a_step_with_invalid_utf8_is_still_added_to_the_history),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
