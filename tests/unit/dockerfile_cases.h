/*
 * Loads Dockerfile test cases that come from BuildKit's tests. They are JSON files under
 * SW_CASES_DIR. A test is skipped if its file is missing.
 */
#pragma once

#include "base/mem.h"
#include "base/str.h"
#include "tests/unit/cases.h"

#include <jansson.h>

static inline json_t *load_cases(const char *name)
{
	sw_autofree char *path = sw_asprintf("%s/dockerfile/%s", SW_CASES_DIR, name);
	json_t *json = json_load_file(path, 0, NULL);

	if (json == NULL)
		skip_for_missing_path(path);
	return json;
}

static inline const char *string_field(const json_t *test_case, const char *key)
{
	return json_string_value(json_object_get(test_case, key));
}
