/**
 * Builds a task's OCI bundle and network settings with the agent's own code, and describes them as
 * text. The test image has two users, named "one" and "two". There are two volumes, shop_v and
 * shop_w, and each contains directories named "one" and "two".
 */
#pragma once

#include "proto/types.pb-c.h"

/**
 * Setup and teardown for cmocka. If mounting is not permitted, all of the program's tests are
 * skipped.
 */
int bundle_setup(void **state);
int bundle_teardown(void **state);
/**
 * Returns one line per setting, or the error if the agent rejects the task. The caller frees the
 * result.
 */
char **bundle_describe(const Pb__Revision *revision);
