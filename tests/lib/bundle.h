/**
 * Runs the agent's own code to describe a task's OCI bundle and network settings. The test image
 * has users named "one" and "two", and the volumes shop_v and shop_w have folders with the same
 * names.
 */
#pragma once

#include "proto/types.pb-c.h"

/**
 * Setup and teardown for cmocka. The setup skips the whole program if mounting is not permitted.
 */
int bundle_setup(void **state);
int bundle_teardown(void **state);
/** Returns one line per setting, or the reason for a refusal. The caller frees the result. */
char **bundle_describe(const Pb__Revision *revision);
