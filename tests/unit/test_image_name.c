// links: proto
/* Tests how image names are normalized, pinned to a digest, shortened and matched. */
#include "proto/image_name.h"

#include "base/mem.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define DIGEST1 "sha256:0000000000000000000000000000000000000000000000000000000000000001"
#define DIGEST2 "sha256:0000000000000000000000000000000000000000000000000000000000000002"

static void assert_equal_and_free(char *actual, const char *expected)
{
	assert_string_equal(actual, expected);
	free(actual);
}

static void full_names_have_a_host_a_namespace_and_a_tag(void **state)
{
	(void)state;
	assert_equal_and_free(image_full_name("app"), "docker.io/library/app:latest");
	assert_equal_and_free(image_full_name("app:1@" DIGEST1), "docker.io/library/app:1");
	assert_equal_and_free(image_full_name("shop/app"), "docker.io/shop/app:latest");
	assert_equal_and_free(image_full_name("docker.io/app:1"), "docker.io/library/app:1");
	assert_equal_and_free(image_full_name("index.docker.io/shop/app"),
			      "docker.io/shop/app:latest");
	assert_equal_and_free(image_full_name("reg:5000/app"), "reg:5000/app:latest");
	assert_equal_and_free(image_full_name("localhost/app:2"), "localhost/app:2");
}

static void pinning_keeps_the_tag_and_replaces_the_digest(void **state)
{
	(void)state;
	assert_equal_and_free(image_pin_to_digest("app", DIGEST1), "app:latest@" DIGEST1);
	assert_equal_and_free(image_pin_to_digest("reg:5000/app", DIGEST1),
			      "reg:5000/app:latest@" DIGEST1);
	assert_equal_and_free(image_pin_to_digest("app:1@" DIGEST1, DIGEST2), "app:1@" DIGEST2);
}

static void names_are_shortened_for_display(void **state)
{
	(void)state;
	assert_equal_and_free(image_display_name("app:1@" DIGEST1), "app:1");
	assert_equal_and_free(image_display_name("reg:5000/app@" DIGEST1), "reg:5000/app@" DIGEST1);
	/* "Familiar name" is Docker's term for a name without the default host and namespace. */
	assert_equal_and_free(image_familiar_name("docker.io/library/app"), "app");
	assert_equal_and_free(image_familiar_name("docker.io/library/a/b"), "library/a/b");
	assert_equal_and_free(image_familiar_name("docker.io/shop/app"), "shop/app");
	assert_equal_and_free(image_familiar_name("reg:5000/app"), "reg:5000/app");
}

static void different_spellings_of_a_name_compare_equal(void **state)
{
	(void)state;
	assert_true(image_equal_ignoring_digest("app", "docker.io/library/app:latest@" DIGEST1));
	assert_false(image_equal_ignoring_digest("app:1", "app:2"));
	assert_false(image_equal_ignoring_digest("app", "reg:5000/app"));
}

static void the_registry_host_is_taken_from_a_name_or_url(void **state)
{
	(void)state;
	assert_equal_and_free(image_registry_host("app.v2:1"), "docker.io");
	assert_equal_and_free(image_registry_host("index.docker.io/app"), "docker.io");
	assert_equal_and_free(image_registry_host("ghcr.io/shop/app"), "ghcr.io");
	assert_equal_and_free(image_host_from_registry_url("https://index.docker.io/v1/"),
			      "docker.io");
	assert_equal_and_free(image_host_from_registry_url("http://reg:5000/v2"), "reg:5000");
	assert_equal_and_free(image_host_from_registry_url(""), "docker.io");
}

static void a_pattern_may_omit_the_digest_and_the_tag(void **state)
{
	(void)state;
	assert_true(image_matches("reg:5000/app:1@" DIGEST1, "reg:5000/app"));
	assert_true(image_matches("app:1@" DIGEST1, "a*:1"));
	assert_false(image_matches("app:1", "app:2"));
	assert_false(image_matches("shop/app", "*app"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(full_names_have_a_host_a_namespace_and_a_tag),
		cmocka_unit_test(pinning_keeps_the_tag_and_replaces_the_digest),
		cmocka_unit_test(names_are_shortened_for_display),
		cmocka_unit_test(different_spellings_of_a_name_compare_equal),
		cmocka_unit_test(the_registry_host_is_taken_from_a_name_or_url),
		cmocka_unit_test(a_pattern_may_omit_the_digest_and_the_tag),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
